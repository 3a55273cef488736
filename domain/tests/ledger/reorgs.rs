//! Tests UTXO accounting across reorgs: a UTXO that reappears is counted once, and with its
//! original amount.
//!
//! A UTXO is *reserved* while an in-flight transfer spends it. Reverting a confirmed transfer
//! restores its reservation.

use crate::{commands::*, ledger::*, names::*, stuck::revert_transfer};
use strongroom_domain::{
    Command, DepositId, ErrorCode, Network, Spends, deposit::DepositSeen, wallet::OutPoint,
};

/// Returns the outpoint of transfer 1's change.
fn change() -> OutPoint {
    OutPoint { txid: txid(0x81), vout: 1 }
}

/// Returns a ledger with two confirmed transfers, of which the second spent the first one's change.
fn ledger_with_spent_change() -> TestLedger {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.execute(signed(1, 1)).unwrap();
    ledger.execute(confirm(1, 1, 1_000, Some(598_600))).unwrap();
    ledger.approve_transfer(2, LTC_WALLET, 1_000);
    let attempt = attempt_of(LTC_WALLET, 1);
    let spends = Spends::Utxos(vec![change()]);
    ledger.execute(Command::AuthorizeAttempt { transfer: transfer(2), attempt, spends }).unwrap();
    ledger.execute(signed(2, 1)).unwrap();
    ledger.execute(confirm(2, 1, 1_000, Some(597_200))).unwrap();
    ledger
}

#[test]
fn a_reserved_utxo_cannot_return_with_another_amount() {
    let mut ledger = TestLedger::with_wallets();
    let deposit = ledger.deposit(LTC_WALLET, 1, 600_000);
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    let (_, seen) = seen(LTC_WALLET, 1, 600_001);
    ledger.refused(Command::SeeDeposit { deposit, seen }, ErrorCode::DepositState);
    ledger.deposit(LTC_WALLET, 1, 600_000);
}

#[test]
fn change_that_a_finalized_transfer_spent_does_not_return() {
    let mut ledger = ledger_with_spent_change();
    let funds =
        |ledger: &TestLedger| ledger.state.wallets[&LTC_WALLET].active().unwrap().funds.clone();
    let before = funds(&ledger);
    ledger.execute(Command::FinalizeTransfers([transfer(2)].into())).unwrap();
    ledger.execute(revert_transfer(1)).unwrap();
    ledger.execute(confirm(1, 1, 1_000, Some(598_600))).unwrap();
    assert_eq!(funds(&ledger), before);
}

#[test]
fn a_restored_reservation_cannot_take_a_free_utxo() {
    let mut ledger = ledger_with_spent_change();
    // The spent outpoint is reported as a deposit, which makes it a free UTXO. Restoring transfer
    // 2's reservation would then count it twice.
    let seen = DepositSeen { locator: change().to_string(), ..seen(LTC_WALLET, 9, 5_000).1 };
    let deposit = DepositId::derive(Network::LITECOIN_REGTEST, &seen.locator);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    ledger.refused(revert_transfer(2), ErrorCode::WalletReserved);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    ledger.execute(revert_transfer(2)).unwrap();
}
