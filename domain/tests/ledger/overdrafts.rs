//! Tests that a client whose deposit a reorg has removed isn't paid with other clients' funds.
//!
//! If the client's remaining balance doesn't cover the reverted deposit, because it is locked for
//! withdrawals, the account gets an *overdraft*. A withdrawal that was already signed is then
//! recorded as *unfunded*, and is canceled on chain.

use crate::{commands::*, genesis, ledger::*, names::*, stuck};
use strongroom_domain::{
    Amount, Command, ErrorCode, FreezeId, Spends, WalletId,
    freeze::{self, FreezeScope},
    governance::Role,
    transfer::ReturnPurpose,
};
use uuid::Uuid;

/// Returns a ledger in which withdrawals 1 and 2 await approval, and lock 1,500,000 of 1,800,000.
fn with_open_withdrawals(wallet: WalletId) -> TestLedger {
    let mut config = genesis::governance();
    config.users.push(genesis::user(OLA, &[Role::SecurityOfficer], &[]));
    let mut ledger = TestLedger::new(config).create_wallets().fund();
    for (n, amount) in [(1, 499_000), (2, 999_000)] {
        ledger.run(ledger.request(n, wallet, amount));
    }
    ledger
}

/// Reverts a deposit of 600,000. The wallet can still pay either withdrawal.
fn reorg(ledger: &mut TestLedger, wallet: WalletId) {
    ledger.run(Command::RevertDeposit { deposit: seen(wallet, 3, 600_000).0 });
}

#[test]
fn a_withdrawal_approved_after_the_reorg_waits_until_the_deposit_returns() {
    for wallet in [LTC_WALLET, ETH_WALLET] {
        let mut ledger = with_open_withdrawals(wallet);
        reorg(&mut ledger, wallet);
        ledger.approve(transfer_proposal(1), &[ANN, BEN]);
        ledger.refused(ledger.attempt(1, 1), ErrorCode::AccountOverdraft);
        ledger.deposit(wallet, 3, 600_000);
        ledger.run(ledger.attempt(1, 1));
        assert_eq!(ledger.authorized(1, 1), Ok(()));
    }
}

#[test]
fn signers_sign_only_the_cancellation_of_an_attempt_from_before_the_reorg() {
    for wallet in [LTC_WALLET, ETH_WALLET] {
        let mut ledger = with_open_withdrawals(wallet);
        ledger.approve(transfer_proposal(1), &[ANN, BEN]);
        ledger.run(ledger.attempt(1, 1));
        reorg(&mut ledger, wallet);
        assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::AccountOverdraft);
        ledger.run(stuck::authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900));
        assert_eq!(ledger.authorized(1, 2), Ok(()));
    }
}

#[test]
fn a_batch_does_not_pay_an_overdrawn_member() {
    let mut ledger = with_open_withdrawals(LTC_WALLET);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    let Command::AuthorizeAttempt { attempt, spends: Spends::Utxos(utxos), .. } =
        ledger.attempt(1, 1)
    else {
        unreachable!()
    };
    let batch =
        Command::AuthorizeBatch { batch: transfer(9), members: vec![transfer(1)], attempt, utxos };
    let mut formed = ledger.clone();
    formed.run(batch.clone());
    reorg(&mut formed, LTC_WALLET);
    assert_eq!(formed.authorized(9, 1).unwrap_err().code, ErrorCode::AccountOverdraft);
    reorg(&mut ledger, LTC_WALLET);
    ledger.refused(batch, ErrorCode::AccountOverdraft);
}

/// Otherwise the client couldn't withdraw what is theirs without depositing more.
#[test]
fn a_released_hold_repays_the_overdraft() {
    let mut ledger = with_open_withdrawals(ETH_WALLET);
    reorg(&mut ledger, ETH_WALLET);
    ledger.run(Command::CancelProposal { proposal: transfer_proposal(2), user: INITIATOR });
    let account = ledger.state.accounts[&ETH_ACCOUNT].active().unwrap();
    assert_eq!((account.total, account.overdraft), (Amount::new(1_200_000), Amount::ZERO));
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.run(ledger.attempt(1, 1));
    assert_eq!(ledger.authorized(1, 1), Ok(()));
}

/// Returns a ledger in which the signed withdrawal 1 is marked for cancellation.
pub(crate) fn unfunded(wallet: WalletId) -> TestLedger {
    let mut ledger = with_open_withdrawals(wallet);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.run(stuck::authorize_payment(&ledger, 1, 1, 500));
    ledger.run(stuck::sign(1, 1));
    let record = Command::RecordUnfunded { transfer: transfer(1) };
    ledger.refused(record.clone(), ErrorCode::TransferState);
    reorg(&mut ledger, wallet);
    ledger.refused(stuck::authorize_payment(&ledger, 1, 2, 900), ErrorCode::AccountOverdraft);
    ledger.run(record.clone());
    assert_eq!(ledger.execute(record), Ok(vec![]));
    ledger
}

#[test]
fn a_signed_payment_is_canceled_without_a_quorum_even_if_the_deposit_then_returns() {
    for wallet in [LTC_WALLET, ETH_WALLET] {
        let mut ledger = unfunded(wallet);
        let (freeze, scope) = (FreezeId(Uuid::from_u128(1)), FreezeScope::Client(CLIENT));
        let reason = "double spend".to_owned();
        ledger.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
        ledger.run(stuck::authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900));
        assert_eq!(ledger.authorized(1, 2), Ok(()));
        ledger.deposit(wallet, 3, 600_000);
        assert_eq!(ledger.authorized(1, 2), Ok(()));
    }
}

#[test]
fn a_payment_that_wins_against_its_cancellation_is_not_canceled_after_a_reorg() {
    let mut ledger = unfunded(ETH_WALLET);
    let mut confirm = stuck::confirm_attempt(1, 1, None, 500, Vec::new());
    let Command::ConfirmTransfer { confirmed, .. } = &mut confirm else { unreachable!() };
    confirmed.paid = Amount::new(499_000);
    ledger.run(confirm);
    ledger.deposit(ETH_WALLET, 3, 600_000);
    ledger.run(stuck::revert_transfer(1));
    let cancel = stuck::authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900);
    ledger.refused(cancel, ErrorCode::TransferState);
}

/// If the payment confirms despite its cancellation, only a child can end the transfer.
#[test]
fn an_unfunded_withdrawal_bumps_its_child_but_gets_no_first_one() {
    let mut ledger = unfunded(LTC_WALLET);
    ledger.refused(stuck::child(&ledger, 2, 1, 100), ErrorCode::TransferState);

    let mut ledger = with_open_withdrawals(LTC_WALLET);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.run(stuck::authorize_payment(&ledger, 1, 1, 500));
    ledger.run(stuck::sign(1, 1));
    ledger.run(stuck::child(&ledger, 2, 1, 100));
    ledger.run(stuck::sign(1, 2));
    reorg(&mut ledger, LTC_WALLET);
    ledger.refused(stuck::child(&ledger, 3, 2, 200), ErrorCode::AccountOverdraft);
    ledger.run(Command::RecordUnfunded { transfer: transfer(1) });
    ledger.run(stuck::child(&ledger, 3, 2, 200));
    assert_eq!(ledger.authorized(1, 3), Ok(()));
}
