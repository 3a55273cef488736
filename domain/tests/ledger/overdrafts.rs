//! Tests that a client whose deposit a reorg has removed isn't paid with other clients' funds.

use crate::{commands::*, ledger::*, names::*, stuck};
use strongroom_domain::{Amount, Command, ErrorCode, Spends, WalletId, transfer::ReturnPurpose};

/// Returns a ledger in which withdrawals 1 and 2 await approval, and lock 1,500,000 of 1,800,000.
fn with_open_withdrawals(wallet: WalletId) -> TestLedger {
    let mut ledger = TestLedger::funded();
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
