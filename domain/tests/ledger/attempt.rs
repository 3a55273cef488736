//! Tests of attempts, the numbered transactions that signers are authorized to sign for a transfer.
//!
//! All attempts of a transfer spend the same UTXOs (Litecoin) or use the same nonce (Ethereum), so
//! at most one can confirm. A signature may exist without being in the log, so a transfer can fail
//! only after every signer named in an attempt has *abstained*: promised that it has not signed and
//! never will.

use crate::{commands::*, ledger::*, names::*};
use strongroom_domain::{
    Amount, Command, ErrorCode, Spends,
    transfer::{Abstention, AttemptRefused},
    wallet::Funds,
};
use strongroom_domain_testkit::names::any_failure;

/// The client's LTC balance that isn't locked.
fn available(ledger: &TestLedger) -> u128 {
    ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().available().units()
}

fn status(ledger: &TestLedger, n: u8) -> &'static str {
    ledger.state.transfers[&transfer(n)].name()
}

#[test]
fn attempts_are_sequential_and_spend_the_same_inputs() {
    let mut ledger = TestLedger::funded();
    ledger.refused(ledger.attempt(1, 1), ErrorCode::TransferState);
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.refused(ledger.attempt(1, 1), ErrorCode::TransferState);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.refused(ledger.attempt(1, 2), ErrorCode::AttemptState);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    assert_eq!(ledger.execute(ledger.attempt(1, 1)), Ok(vec![]), "the command is idempotent");
    ledger.refused(ledger.attempt(1, 3), ErrorCode::AttemptState);
    let Command::AuthorizeAttempt { transfer, attempt, .. } = ledger.attempt(1, 2) else {
        unreachable!()
    };
    let Funds::Utxos(utxos) = &ledger.state.wallets[&LTC_WALLET].active().unwrap().funds else {
        unreachable!()
    };
    let other = Spends::Utxos(utxos.free.keys().take(1).cloned().collect());
    ledger.refused(
        Command::AuthorizeAttempt { transfer, attempt, spends: other },
        ErrorCode::WalletReserved,
    );
    ledger.execute(ledger.attempt(1, 2)).unwrap();
    // Signers sign only the latest attempt.
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::AttemptState);
    assert_eq!(ledger.authorized(1, 2), Ok(()));
}

#[test]
fn an_attempt_names_its_wallets_key_and_exactly_enough_participants() {
    let mut ledger = TestLedger::funded();
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    let wrong = |signers: Vec<u8>| {
        let Command::AuthorizeAttempt { transfer, mut attempt, spends } = ledger.attempt(1, 1)
        else {
            unreachable!()
        };
        attempt.signers = signers.into_iter().map(signer).collect();
        Command::AuthorizeAttempt { transfer, attempt, spends }
    };
    let commands = [vec![], vec![1], vec![1, 1], vec![1, 4], vec![1, 2, 3]].map(wrong);
    for command in commands {
        ledger.refused(command, ErrorCode::AttemptState);
    }
    let Command::AuthorizeAttempt { transfer, attempt, spends } = ledger.attempt(1, 1) else {
        unreachable!()
    };
    let mut other = attempt.clone();
    other.key = TOKEN_KEY;
    let spend = spends.clone();
    ledger.refused(
        Command::AuthorizeAttempt { transfer, attempt: other, spends: spend },
        ErrorCode::KeyState,
    );
    let mut other = attempt;
    other.fee = Amount::new(1_001);
    ledger
        .refused(Command::AuthorizeAttempt { transfer, attempt: other, spends }, ErrorCode::MaxFee);
}

#[test]
fn a_utxo_or_account_nonce_is_reserved_only_once() {
    let mut ledger = TestLedger::funded();
    for (first, second, wallet) in [(1, 2, LTC_WALLET), (3, 4, ETH_WALLET)] {
        ledger.approve_transfer(first, wallet, 1_000);
        ledger.approve_transfer(second, wallet, 1_000);
        let Command::AuthorizeAttempt { spends, .. } = ledger.attempt(first, 1) else {
            unreachable!()
        };
        ledger.execute(ledger.attempt(first, 1)).unwrap();
        let Command::AuthorizeAttempt { transfer, attempt, .. } = ledger.attempt(second, 1) else {
            unreachable!()
        };
        let steal = Command::AuthorizeAttempt { transfer, attempt, spends };
        ledger.refused(steal, ErrorCode::WalletReserved);
        ledger.execute(ledger.attempt(second, 1)).unwrap();
    }
    ledger.approve_transfer(5, LTC_WALLET, 1_000);
    let Command::AuthorizeAttempt { transfer, attempt, .. } = ledger.attempt(5, 1) else {
        unreachable!()
    };
    for spends in [Spends::Utxos(vec![]), Spends::AccountNonce(0)] {
        let attempt = attempt.clone();
        let command = Command::AuthorizeAttempt { transfer, attempt, spends: spends.clone() };
        let code = match spends {
            Spends::Utxos(_) => ErrorCode::WalletReserved,
            Spends::AccountNonce(_) | Spends::Balance => ErrorCode::WalletState,
        };
        ledger.refused(command, code);
    }
}

#[test]
fn a_wallet_pays_no_more_than_it_has() {
    let mut ledger = TestLedger::funded();
    // A reorg reverts a deposit after both transfers are approved, so the wallet can't cover the
    // second.
    ledger.start_signing(1, ETH_WALLET, 900_000);
    ledger.execute(signed(1, 1)).unwrap();
    ledger.approve_transfer(2, ETH_WALLET, 890_000);
    let deposit = seen(ETH_WALLET, 3, 600_000).0;
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    ledger.refused(ledger.attempt(2, 1), ErrorCode::WalletFunds);
}

#[test]
fn a_signers_refusal_is_recorded_once_for_the_current_attempt() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    let refuse = |attempt| Command::RecordRefusal {
        transfer: transfer(1),
        refused: AttemptRefused {
            attempt,
            signer: signer(1),
            code: ErrorCode::SignerIntentMismatch,
            reason: any_failure(),
        },
    };
    ledger.refused(refuse(2), ErrorCode::AttemptState);
    assert_eq!(ledger.execute(refuse(1)).unwrap().len(), 1);
    assert_eq!(ledger.execute(refuse(1)), Ok(vec![]));
}

#[test]
fn signing_broadcast_and_confirmation_are_ordered_and_idempotent() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.refused(broadcast(1, 1), ErrorCode::TransferState);
    ledger.refused(confirm(1, 1, 1_000, None), ErrorCode::TransferState);
    ledger.refused(signed(1, 2), ErrorCode::AttemptState);
    ledger.execute(signed(1, 1)).unwrap();
    assert_eq!(ledger.execute(signed(1, 1)), Ok(vec![]));
    // Once an attempt is signed, the next must pay a higher fee. This one pays the same.
    ledger.refused(ledger.attempt(1, 2), ErrorCode::AttemptState);
    ledger.refused(fail(1), ErrorCode::TransferState);
    ledger.refused(broadcast(1, 2), ErrorCode::AttemptState);
    ledger.execute(broadcast(1, 1)).unwrap();
    assert_eq!(ledger.execute(broadcast(1, 1)), Ok(vec![]));
    ledger.refused(confirm(1, 2, 1_000, None), ErrorCode::AttemptState);
    ledger.execute(confirm(1, 1, 1_000, None)).unwrap();
    assert_eq!(ledger.execute(confirm(1, 1, 1_000, None)), Ok(vec![]));
    ledger.refused(fail(1), ErrorCode::TransferState);
    ledger.refused(signed(9, 1), ErrorCode::TransferState);
}

#[test]
fn only_the_approved_withdrawal_can_confirm() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.execute(signed(1, 1)).unwrap();
    ledger.refused(confirm(1, 1, 999, None), ErrorCode::AmountInvalid);
    ledger.refused(confirm(1, 1, 1_001, None), ErrorCode::AmountInvalid);
    let Command::ConfirmTransfer { transfer, mut confirmed, change } = confirm(1, 1, 1_000, None)
    else {
        unreachable!()
    };
    confirmed.fee = Amount::new(1_001);
    ledger.refused(Command::ConfirmTransfer { transfer, confirmed, change }, ErrorCode::MaxFee);
}

/// Requires a valid abstention from exactly the signers that any attempt named, here 1 and 3.
#[test]
fn a_transfer_fails_only_once_all_named_signers_have_abstained() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    let abstain = |n: u8| abstention(1, signer(n));
    let forged = Abstention { signature: abstain(3).signature, ..abstain(1) };
    let other = Abstention { signer: signer(3), ..abstention(2, signer(3)) };
    for invalid in [
        vec![],
        vec![abstain(1)],
        vec![abstain(1), abstain(1)],
        // A threshold of abstentions isn't enough: 2 was never named, and 1 and 3 may have signed.
        vec![abstain(1), abstain(2)],
        vec![abstain(1), abstain(2), abstain(3)],
        vec![forged, abstain(3)],
        vec![abstain(1), other],
    ] {
        ledger.refused(fail_with(1, invalid), ErrorCode::TransferAbstentions);
    }
    // A second attempt adds signer 2 to those that must abstain.
    let mut again = ledger.clone();
    let Command::AuthorizeAttempt { transfer, mut attempt, spends } = again.attempt(1, 2) else {
        unreachable!()
    };
    attempt.signers = vec![signer(1), signer(2)];
    again.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
    again.refused(fail_with(1, vec![abstain(1), abstain(2)]), ErrorCode::TransferAbstentions);
    again.execute(fail_with(1, vec![abstain(1), abstain(2), abstain(3)])).unwrap();
    ledger.execute(fail_with(1, vec![abstain(1), abstain(3)])).unwrap();
    assert_eq!(status(&ledger, 1), "failed");
}

/// Its funds and nonce are released, and its approvals are voided so that they can't be reused.
#[test]
fn a_failed_transfer_releases_its_reservations() {
    let mut ledger = TestLedger::funded();
    for (n, wallet) in [(1, LTC_WALLET), (2, ETH_WALLET)] {
        ledger.approve_transfer(n, wallet, 1_000);
        if n == 1 {
            ledger.execute(ledger.attempt(n, 1)).unwrap();
        }
        ledger.execute(ledger.fail(n)).unwrap();
        assert_eq!(status(&ledger, n), "failed");
        assert_eq!(ledger.state.proposals[&transfer_proposal(n)].name(), "voided");
        assert!(ledger.authorized(n, 1).is_err());
        ledger.refused(ledger.attempt(n, 1), ErrorCode::TransferState);
    }
    assert_eq!(available(&ledger), 1_800_000);
    // The next transfer uses the nonce that was released.
    ledger.start_signing(3, ETH_WALLET, 1_000);
    ledger.execute(ledger.fail(3)).unwrap();
    ledger.start_signing(4, ETH_WALLET, 1_000);
    let Funds::Balance(balance) = &ledger.state.wallets[&ETH_WALLET].active().unwrap().funds else {
        unreachable!()
    };
    assert_eq!(balance.reserved[&transfer(4)].account_nonce, Some(0));
    assert_eq!(balance.lowest_nonce(), 1);
}

#[test]
fn a_bitcoin_family_transaction_cannot_fail_on_chain() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.execute(signed(1, 1)).unwrap();
    ledger.refused(fail_on_chain(1, 1), ErrorCode::TransferState);
    ledger.execute(broadcast(1, 1)).unwrap();
    ledger.refused(fail_on_chain(1, 1), ErrorCode::TransferState);
    ledger.execute(confirm(1, 1, 1_000, None)).unwrap();
}

#[test]
fn a_transfer_that_fails_on_chain_is_charged_its_fee() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, ETH_WALLET, 1_000);
    ledger.refused(fail_on_chain(1, 1), ErrorCode::TransferState);
    ledger.execute(signed(1, 1)).unwrap();
    ledger.refused(fail_on_chain(1, 2), ErrorCode::AttemptState);
    ledger.execute(fail_on_chain(1, 1)).unwrap();
    assert_eq!(status(&ledger, 1), "failed");
    let account = ledger.state.accounts[&ETH_ACCOUNT].active().unwrap();
    assert_eq!((account.total.units(), account.locked().units()), (1_799_700, 0));
    let Funds::Balance(balance) = &ledger.state.wallets[&ETH_WALLET].active().unwrap().funds else {
        unreachable!()
    };
    assert_eq!((balance.balance_in(ETH).amount.units(), balance.lowest_nonce()), (1_799_700, 1));
}
