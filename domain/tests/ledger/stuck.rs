//! Tests the recovery of stuck withdrawals: fee bumps (RBF), CPFP, cancellations, nonce gaps and
//! reorgs.
//!
//! On most chains a signed transaction stays valid regardless of what the log records. A
//! replacement or cancellation therefore spends the same UTXOs or account nonce, and the chain
//! decides which one takes effect. The funds stay locked until then.
//!
//! An *attempt* is one transaction built for a transfer, numbered from 1. A *return* is an attempt
//! that pays no recipient: a cancellation or a CPFP child. Helpers identify a transfer by its
//! number `n`. Funded accounts start with 1 800 000 base units.

use crate::{
    commands::*, genesis::*, governance::apply_user_change, institution::suspend, ledger::*,
    names::*, policy::enact,
};
use std::collections::BTreeSet;
use strongroom_domain::{
    AddressPath, Amount, Branch, Bytes, Command, Digest, ErrorCode, FreezeId, Network, Priority,
    ProposalId, RecordedEntry, Refusal, Spends, UserId, WalletId,
    account::LedgerAccount,
    freeze::{self, FreezeScope},
    governance::{Role, UserChange},
    policy::{LimitPer, RuleEffect, Velocity, VelocityLimit},
    proposal::{CancelOnChain, ForeignTransaction, RaiseMaxFee, Subject},
    transfer::{
        AttemptAuthorized, AttemptRefused, AttemptSigned, AttemptsExpired, CanceledOnChain,
        Confirmed, ReturnAuthorized, ReturnPurpose,
    },
    wallet::{Balance, Funds, OutPoint, Utxo},
};
use uuid::Uuid;

/// Returns a txid that is unique to this attempt of transfer `n`.
pub(crate) fn transaction_id(n: u8, attempt: u32) -> String {
    Digest::sha256(&[n, u8::try_from(attempt).unwrap()]).to_string()
}

fn wallet_of(ledger: &TestLedger, n: u8) -> WalletId {
    ledger.state.transfers[&transfer(n)].request().unwrap().intent.wallet
}

fn attempt_with_fee(ledger: &TestLedger, n: u8, attempt: u32, fee: u128) -> AttemptAuthorized {
    let fee = Amount::new(fee);
    AttemptAuthorized { fee, ..attempt_of(wallet_of(ledger, n), attempt) }
}

/// Builds the command that authorizes an attempt to pay the recipient, with the given fee.
pub(crate) fn authorize_payment(ledger: &TestLedger, n: u8, attempt: u32, fee: u128) -> Command {
    let Command::AuthorizeAttempt { transfer, spends, .. } = ledger.attempt(n, attempt) else {
        unreachable!()
    };
    Command::AuthorizeAttempt {
        transfer,
        attempt: attempt_with_fee(ledger, n, attempt, fee),
        spends,
    }
}

/// Builds the command that authorizes a cancellation or CPFP child as an attempt of transfer `n`.
pub(crate) fn authorize_return(
    ledger: &TestLedger,
    n: u8,
    attempt: u32,
    returns: ReturnPurpose,
    fee: u128,
) -> Command {
    let returned = ReturnAuthorized { returns, attempt: attempt_with_fee(ledger, n, attempt, fee) };
    Command::AuthorizeReturn { transfer: transfer(n), returned }
}

/// Builds the command that records an attempt as signed, with its [`transaction_id`].
pub(crate) fn sign(n: u8, attempt: u32) -> Command {
    let signed = AttemptSigned {
        attempt,
        raw: Bytes(vec![n; 8]),
        transaction: transaction_id(n, attempt).into(),
    };
    Command::RecordSigned { transfer: transfer(n), signed }
}

/// Returns an attempt's single change output.
pub(crate) fn change(n: u8, attempt: u32, amount: u128) -> Vec<Utxo> {
    let outpoint = OutPoint { txid: transaction_id(n, attempt).into(), vout: 0 };
    let path = AddressPath { branch: Branch::Change, index: 0 };
    vec![Utxo::new(outpoint, Amount::new(amount), path)]
}

/// Builds the confirmation of an attempt that paid 1 000. `cpfp` is the attempt number of its CPFP
/// child, if any.
pub(crate) fn confirm_attempt(
    n: u8,
    attempt: u32,
    cpfp: Option<u32>,
    fee: u128,
    change: Vec<Utxo>,
) -> Command {
    let confirmed = Confirmed {
        attempt,
        cpfp,
        transaction: transaction_id(n, attempt).into(),
        vout: 0,
        block: block(n),
        paid: Amount::new(1_000),
        fee: Amount::new(fee),
        executed_in: None,
    };
    Command::ConfirmTransfer { transfer: transfer(n), confirmed, change }
}

/// Builds the confirmation of a cancellation attempt.
pub(crate) fn canceled(n: u8, attempt: u32, fee: u128, change: Vec<Utxo>) -> Command {
    let transaction = transaction_id(n, attempt);
    let fee = Amount::new(fee);
    let canceled_on_chain =
        CanceledOnChain { attempt, transaction: transaction.into(), block: block(n), fee };
    Command::ConfirmCancellation { transfer: transfer(n), canceled_on_chain, change }
}

fn proposal_id(n: u8) -> ProposalId {
    ProposalId(Uuid::from_u128(0x7000 + u128::from(n)))
}

/// Builds proposal `n`, which is numbered independently of the transfers.
pub(crate) fn propose(ledger: &TestLedger, n: u8, subject: Subject) -> Command {
    let expires_at = ledger.in_an_hour();
    Command::Propose { proposal: proposal_id(n), subject, initiator: INITIATOR, expires_at }
}

/// Returns the subject of a proposal to raise transfer `n`'s max fee.
pub(crate) fn raise(n: u8, max_fee: u128) -> Subject {
    RaiseMaxFee { transfer: transfer(n), max_fee: Amount::new(max_fee) }.into()
}

/// Returns the subject of a proposal to cancel transfer `n` on chain.
pub(crate) fn cancel_on_chain(n: u8) -> Subject {
    CancelOnChain { transfer: transfer(n), excluded_by: None }.into()
}

/// Returns the subject of a proposal to end transfer `n` because a foreign transaction (one made
/// with the wallet's key outside Strongroom) has spent its UTXOs or account nonce.
pub(crate) fn excluded(n: u8, transaction: String, utxos: Vec<OutPoint>) -> Subject {
    let excluded_by =
        Some(ForeignTransaction { transaction: transaction.into(), utxos, next_nonce: None });
    CancelOnChain { transfer: transfer(n), excluded_by }.into()
}

/// Like [`excluded`], where foreign transactions have used all account nonces below `next`.
fn skipping(n: u8, next: u64) -> Subject {
    let transaction = txid(9);
    let utxos = Vec::new();
    let next_nonce = Some(next);
    let excluded_by = Some(ForeignTransaction { transaction, utxos, next_nonce });
    CancelOnChain { transfer: transfer(n), excluded_by }.into()
}

/// Builds the report that a reorg reverted transfer `n`.
pub(crate) fn revert_transfer(n: u8) -> Command {
    Command::RevertTransfer { transfer: transfer(n) }
}

fn finalize(n: u8) -> Command {
    Command::FinalizeTransfers([transfer(n)].into())
}

pub(crate) fn propose_and_approve(ledger: &mut TestLedger, n: u8, subject: Subject) {
    ledger.execute(propose(ledger, n, subject)).unwrap();
    ledger.approve(proposal_id(n), &[ANN, BEN]);
}

/// Approves a withdrawal of 1 000 with a max fee of 1 000, and broadcasts its first attempt with a
/// fee of 500.
fn pay_and_broadcast(ledger: &mut TestLedger, n: u8, wallet: WalletId) {
    ledger.approve_transfer(n, wallet, 1_000);
    ledger.execute(authorize_payment(ledger, n, 1, 500)).unwrap();
    ledger.execute(sign(n, 1)).unwrap();
    ledger.execute(broadcast(n, 1)).unwrap();
}

fn status(ledger: &TestLedger, n: u8) -> &'static str {
    ledger.state.transfers[&transfer(n)].name()
}

/// Returns the state of the Ethereum wallet's funds.
fn balance(ledger: &TestLedger) -> &Balance {
    ledger.state.wallets[&ETH_WALLET].active().unwrap().funds.balance().unwrap()
}

/// Returns the total and the locked balance of the client's account in this wallet's asset.
fn total_and_locked(ledger: &TestLedger, wallet: WalletId) -> (u128, u128) {
    let account = if wallet == LTC_WALLET { LTC_ACCOUNT } else { ETH_ACCOUNT };
    let active_account = ledger.state.accounts[&account].active().unwrap();
    (active_account.total.units(), active_account.locked().units())
}

/// Runs a fee bump, a CPFP and two cancellations, using transfer numbers from `n` to `n + 5`.
pub(crate) fn run_scenario(ledger: &mut TestLedger, n: u8) {
    // The withdrawal is replaced, but the original transaction confirms.
    pay_and_broadcast(ledger, n, LTC_WALLET);
    ledger.execute(authorize_payment(ledger, n, 2, 600)).unwrap();
    ledger.execute(sign(n, 2)).unwrap();
    ledger.execute(confirm_attempt(n, 1, None, 500, change(n, 1, 7_000))).unwrap();
    // A CPFP child gets the withdrawal confirmed.
    pay_and_broadcast(ledger, n + 1, LTC_WALLET);
    ledger
        .execute(authorize_return(ledger, n + 1, 2, ReturnPurpose::Cpfp { parent: 1 }, 500))
        .unwrap();
    ledger.execute(sign(n + 1, 2)).unwrap();
    ledger.execute(confirm_attempt(n + 1, 1, Some(2), 1_000, change(n + 1, 2, 6_000))).unwrap();
    // The max fee is raised, but then the withdrawal is canceled.
    pay_and_broadcast(ledger, n + 2, ETH_WALLET);
    propose_and_approve(ledger, n + 2, raise(n + 2, 2_000));
    propose_and_approve(ledger, n + 3, cancel_on_chain(n + 2));
    ledger.execute(authorize_return(ledger, n + 2, 2, ReturnPurpose::Cancellation, 900)).unwrap();
    ledger.execute(sign(n + 2, 2)).unwrap();
    ledger.execute(broadcast(n + 2, 2)).unwrap();
    ledger.execute(canceled(n + 2, 2, 800, Vec::new())).unwrap();
    // An unsigned withdrawal is canceled on chain, because a later one waits for its account nonce.
    ledger.start_signing(n + 4, ETH_WALLET, 1_000);
    ledger.start_signing(n + 5, ETH_WALLET, 1_000);
    ledger.execute(authorize_return(ledger, n + 4, 2, ReturnPurpose::Cancellation, 900)).unwrap();
    ledger.execute(sign(n + 4, 2)).unwrap();
    ledger.execute(canceled(n + 4, 2, 700, Vec::new())).unwrap();
    ledger.execute(sign(n + 5, 1)).unwrap();
    ledger.execute(confirm_attempt(n + 5, 1, None, 400, Vec::new())).unwrap();
}

/// Returns a log with the events of [`run_scenario`], a reorg, a finalization and skipped nonces.
pub(crate) fn history() -> Vec<RecordedEntry> {
    let mut ledger = TestLedger::funded();
    run_scenario(&mut ledger, 1);
    pay_and_broadcast(&mut ledger, 9, ETH_WALLET);
    let confirm = || confirm_attempt(9, 1, None, 400, Vec::new());
    for command in [confirm(), revert_transfer(9), confirm(), finalize(9)] {
        ledger.execute(command).unwrap();
    }
    pay_and_broadcast(&mut ledger, 10, ETH_WALLET);
    propose_and_approve(&mut ledger, 10, skipping(10, 40));
    ledger.history
}

/// Builds the report that all of transfer `n`'s transactions have expired on chain.
fn expire_attempts(n: u8) -> Command {
    Command::ExpireAttempts { transfer: transfer(n), expired: AttemptsExpired { block: block(n) } }
}

/// Returns a ledger with a withdrawal that a quorum canceled on Tron, which has no cancellation
/// transaction, so the withdrawal ended only when its attempts expired.
pub(crate) fn attempts_expired() -> TestLedger {
    let mut ledger = TestLedger::on(Network::TRON_NILE);
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    ledger.refused(expire_attempts(1), ErrorCode::TransferState);
    propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
    ledger.refused(
        authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900),
        ErrorCode::AttemptState,
    );
    ledger.execute(expire_attempts(1)).unwrap();
    ledger
}

#[test]
fn an_uncancelable_withdrawal_ends_when_its_transactions_expire() {
    let ledger = attempts_expired();
    assert_eq!(
        (status(&ledger, 1), total_and_locked(&ledger, ETH_WALLET)),
        ("failed", (600_000, 0))
    );
    assert!(!ledger.state.wallets[&ETH_WALLET].active().unwrap().funds.has_reservations());
    assert!(ledger.state.proposals.values().all(|proposal| proposal.votes().is_none()));
    // An unsigned withdrawal needs no quorum to end this way.
    let mut ledger = TestLedger::on(Network::TRON_NILE);
    ledger.start_signing(1, ETH_WALLET, 1_000);
    ledger.execute(expire_attempts(1)).unwrap();
    // Transactions on Ethereum never expire.
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, ETH_WALLET, 1_000);
    ledger.refused(expire_attempts(1), ErrorCode::TransferState);
}

/// A compromised server could withhold each signature and report the attempt as expired. Where
/// transactions expire within minutes, it could then use a daily limit five times in an hour.
#[test]
fn a_withdrawal_that_has_expired_still_counts_toward_limits() {
    let mut ledger = TestLedger::on(Network::TRON_NILE);
    let max = VelocityLimit::Amount {
        asset: Network::TRON_NILE.native_asset(),
        units: Amount::new(50_000),
    };
    let a_day = RuleEffect::Velocity(Velocity { window_s: 86_400, per: LimitPer::Wallet, max });
    let proposal = ProposalId(Uuid::from_u128(0x9a));
    enact(&mut ledger, proposal, |policy| policy.rules.push(rule("a-day", a_day)));
    ledger.start_signing(1, ETH_WALLET, 50_000);
    ledger.execute(expire_attempts(1)).unwrap();
    for n in 2..=5 {
        ledger.wait(660);
        ledger.execute(ledger.request(n, ETH_WALLET, 50_000)).unwrap();
        assert_eq!(status(&ledger, n), "refused");
    }
    ledger.wait(90_000);
    ledger.start_signing(6, ETH_WALLET, 50_000);
}

/// Otherwise a compromised server could cite a real but unrelated transaction to release the funds
/// of a withdrawal that is still valid.
#[test]
fn a_foreign_transaction_cannot_end_a_withdrawal_on_tron() {
    let mut ledger = TestLedger::on(Network::TRON_NILE);
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    let others = propose(&ledger, 1, excluded(1, txid(9).to_string(), Vec::new()));
    ledger.refused(others, ErrorCode::TransferState);
}

#[test]
fn the_history_covers_every_recovery_event() {
    let events = history().into_iter().flat_map(|recorded| recorded.events);
    let kinds: BTreeSet<_> = events.map(|(_, event)| event.kind()).collect();
    for kind in [
        "transfer.return_authorized",
        "transfer.max_fee_raised",
        "transfer.cancellation_approved",
        "transfer.canceled_on_chain",
        "transfer.confirmed",
        "account.hold_raised",
        "wallet.reservation_raised",
        "transfer.reverted",
        "transfer.finalized",
        "wallet.reservation_restored",
        "wallet.account_nonces_skipped",
    ] {
        assert!(kinds.contains(kind), "{kind}");
    }
}

#[test]
fn any_signed_transaction_can_confirm_and_its_fee_is_charged() {
    for (winner, fee) in [(1, 500), (2, 600)] {
        let mut ledger = TestLedger::funded();
        pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
        ledger.execute(authorize_payment(&ledger, 1, 2, 600)).unwrap();
        // An unsigned attempt can't confirm.
        ledger.refused(confirm_attempt(1, 2, None, 600, Vec::new()), ErrorCode::AttemptState);
        ledger.execute(sign(1, 2)).unwrap();
        // The losing transaction's change doesn't exist.
        let other = change(1, 3 - winner, 7_000);
        ledger.refused(confirm_attempt(1, winner, None, fee, other), ErrorCode::WalletState);
        ledger.execute(confirm_attempt(1, winner, None, fee, change(1, winner, 7_000))).unwrap();
        assert_eq!(status(&ledger, 1), "confirmed");
        assert_eq!(total_and_locked(&ledger, LTC_WALLET), (1_800_000 - 1_000 - fee, 0));
    }
}

/// The signed transaction could still confirm, so the funds stay locked.
#[test]
fn a_withdrawal_with_a_signed_attempt_never_fails() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
    ledger.execute(authorize_payment(&ledger, 1, 2, 600)).unwrap();
    ledger.refused(ledger.fail(1), ErrorCode::TransferState);
    assert_eq!(total_and_locked(&ledger, LTC_WALLET), (1_800_000, 2_000));
}

#[test]
fn only_its_quorum_can_raise_a_withdrawals_max_fee() {
    let mut ledger = TestLedger::funded();
    for (n, wallet) in [(1, LTC_WALLET), (2, ETH_WALLET)] {
        pay_and_broadcast(&mut ledger, n, wallet);
        ledger.refused(authorize_payment(&ledger, n, 2, 1_500), ErrorCode::MaxFee);
        // The max fee must be higher than before, and the policy must allow it.
        ledger.refused(propose(&ledger, n, raise(n, 1_000)), ErrorCode::MaxFee);
        ledger.refused(propose(&ledger, n, raise(n, 1_000_000)), ErrorCode::MaxFee);
        ledger.execute(propose(&ledger, n, raise(n, 2_000))).unwrap();
        ledger.approve(proposal_id(n), &[ANN]);
        ledger.refused(authorize_payment(&ledger, n, 2, 1_500), ErrorCode::MaxFee);
        assert_eq!(total_and_locked(&ledger, wallet).1, 2_000);
        ledger.approve(proposal_id(n), &[BEN]);
        assert_eq!(total_and_locked(&ledger, wallet).1, 3_000);
        ledger.execute(authorize_payment(&ledger, n, 2, 1_500)).unwrap();
        assert_eq!(
            ledger.authorized(n, 2),
            Ok(()),
            "users approved the payment and its new max fee"
        );
        ledger.execute(sign(n, 2)).unwrap();
        ledger.execute(confirm_attempt(n, 2, None, 1_400, Vec::new())).unwrap();
        assert_eq!(total_and_locked(&ledger, wallet), (1_800_000 - 2_400, 0));
    }
}

/// Returns a ledger with the approved transfer 1, whose fee is subtracted from its amount.
fn approved_with_subtracted_fee(wallet: WalletId, amount: u128) -> TestLedger {
    let mut ledger = TestLedger::funded();
    let mut request = ledger.request(1, wallet, amount);
    let Command::RequestTransfer { intent, .. } = &mut request else { unreachable!() };
    intent.subtract_fee = true;
    ledger.execute(request).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger
}

#[test]
fn a_fee_bump_reduces_the_amount_received_if_the_fee_is_subtracted() {
    for wallet in [LTC_WALLET, ETH_WALLET] {
        let mut ledger = approved_with_subtracted_fee(wallet, 2_500);
        ledger.execute(authorize_payment(&ledger, 1, 1, 500)).unwrap();
        ledger.execute(sign(1, 1)).unwrap();
        // A CPFP child would spend other clients' change.
        let cpfp = authorize_return(&ledger, 1, 2, ReturnPurpose::Cpfp { parent: 1 }, 300);
        ledger.refused(cpfp, ErrorCode::AttemptState);
        ledger.refused(propose(&ledger, 1, raise(1, 2_500)), ErrorCode::MaxFee);
        propose_and_approve(&mut ledger, 1, raise(1, 2_000));
        assert_eq!(
            total_and_locked(&ledger, wallet),
            (1_800_000, 2_500),
            "all of it is held already"
        );
        ledger.execute(authorize_payment(&ledger, 1, 2, 1_500)).unwrap();
        assert_eq!(ledger.authorized(1, 2), Ok(()));
        ledger.execute(sign(1, 2)).unwrap();
        ledger.execute(confirm_attempt(1, 2, None, 1_500, Vec::new())).unwrap();
        assert_eq!(total_and_locked(&ledger, wallet), (1_800_000 - 2_500, 0));
    }
}

/// A payment to a contract can use more gas than its cancellation, and nodes compare gas prices
/// rather than total fees. On UTXO chains, the cancellation's total fee must be higher.
#[test]
fn a_cancellation_on_an_account_may_cost_less_than_the_withdrawal() {
    let mut ledger = TestLedger::funded();
    for (n, wallet) in [(1, LTC_WALLET), (2, ETH_WALLET)] {
        pay_and_broadcast(&mut ledger, n, wallet);
        propose_and_approve(&mut ledger, n, cancel_on_chain(n));
    }
    let cancel =
        |ledger: &TestLedger, n| authorize_return(ledger, n, 2, ReturnPurpose::Cancellation, 400);
    ledger.refused(cancel(&ledger, 1), ErrorCode::AttemptState);
    ledger.execute(cancel(&ledger, 2)).unwrap();
}

#[test]
fn an_uncovered_higher_max_fee_is_refused_when_proposed_and_at_the_last_approval() {
    let mut ledger = TestLedger::funded();
    ledger.execute(ledger.request(1, LTC_WALLET, 999_000)).unwrap();
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    ledger.execute(propose(&ledger, 1, raise(1, 2_000))).unwrap();
    // This request locks the rest of the account's balance.
    ledger.execute(ledger.request(2, LTC_WALLET, 799_000)).unwrap();
    ledger.refused(propose(&ledger, 2, raise(1, 2_000)), ErrorCode::AccountOverdraw);
    ledger.approve(proposal_id(1), &[ANN]);
    let last = ledger.vote(proposal_id(1), BEN, strongroom_domain::approval_message::Vote::Approve);
    ledger.refused(last, ErrorCode::AccountOverdraw);
}

#[test]
fn a_canceled_withdrawal_is_refunded_except_for_the_fee() {
    for (wallet, back) in [(LTC_WALLET, 9_000), (ETH_WALLET, 0)] {
        let mut ledger = TestLedger::funded();
        pay_and_broadcast(&mut ledger, 1, wallet);
        let cancel = authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900);
        ledger.refused(cancel.clone(), ErrorCode::TransferState);
        propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
        ledger.refused(authorize_payment(&ledger, 1, 2, 900), ErrorCode::TransferState);
        ledger.execute(cancel).unwrap();
        assert_eq!(ledger.authorized(1, 2), Ok(()));
        ledger.execute(sign(1, 2)).unwrap();
        let utxos = if back > 0 { change(1, 2, back) } else { Vec::new() };
        ledger.refused(canceled(1, 1, 500, Vec::new()), ErrorCode::AttemptState);
        ledger.execute(canceled(1, 2, 800, utxos)).unwrap();
        assert_eq!(status(&ledger, 1), "canceled_on_chain");
        assert_eq!(total_and_locked(&ledger, wallet), (1_800_000 - 800, 0));
        assert_eq!(ledger.state.proposals[&transfer_proposal(1)].name(), "voided");
        assert_eq!(ledger.state.proposals[&proposal_id(1)].name(), "fulfilled");
    }
}

/// Builds the command that authorizes a CPFP child of transfer 1.
pub(crate) fn child(ledger: &TestLedger, attempt: u32, parent: u32, fee: u128) -> Command {
    authorize_return(ledger, 1, attempt, ReturnPurpose::Cpfp { parent }, fee)
}

#[test]
fn after_a_cancellation_signers_bump_a_child_but_sign_no_first_one() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
    propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
    ledger.refused(child(&ledger, 2, 1, 200), ErrorCode::TransferState);

    for parent in [1, 2] {
        let mut ledger = TestLedger::funded();
        pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
        ledger.execute(child(&ledger, 2, 1, 100)).unwrap();
        ledger.execute(sign(1, 2)).unwrap();
        propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
        ledger.execute(child(&ledger, 3, parent, 200)).unwrap();
        assert_eq!(ledger.authorized(1, 3), Ok(()));
    }
}

#[test]
fn a_child_that_lost_its_approval_is_signed_once_the_transfer_is_being_canceled() {
    let mut ledger = TestLedger::with_officers();
    pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
    ledger.run(child(&ledger, 2, 1, 100));
    ledger.run(suspend(OLA, BEN));
    assert_eq!(ledger.authorized(1, 2).unwrap_err().code, ErrorCode::SignerQuorum);
    ledger.refused(child(&ledger, 3, 1, 200), ErrorCode::SignerQuorum);
    ledger.run(propose(&ledger, 1, cancel_on_chain(1)));
    ledger.approve(proposal_id(1), &[ANN, CAT]);
    assert_eq!(ledger.authorized(1, 2), Ok(()));
    ledger.run(suspend(OLA, CAT));
    assert_eq!(ledger.authorized(1, 2).unwrap_err().code, ErrorCode::SignerQuorum);
}

#[test]
fn signers_refuse_a_pending_fee_bump_once_a_cancellation_is_approved() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
    ledger.run(authorize_payment(&ledger, 1, 2, 900));
    propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
    assert_eq!(ledger.authorized(1, 2).unwrap_err().code, ErrorCode::TransferState);
}

#[test]
fn after_a_cancellation_a_suspension_or_freeze_stops_only_a_first_child() {
    let (freeze, reason) = (FreezeId(Uuid::from_u128(1)), "fraud".to_owned());
    let scope = FreezeScope::Client(CLIENT);
    let frozen = Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason });
    for (obstacle, code) in
        [(suspend(OLA, BEN), ErrorCode::SignerQuorum), (frozen, ErrorCode::Frozen)]
    {
        let mut childless = TestLedger::with_officers();
        pay_and_broadcast(&mut childless, 1, LTC_WALLET);
        let mut ledger = childless.clone();
        ledger.run(child(&ledger, 2, 1, 100));
        ledger.run(sign(1, 2));
        for (ledger, attempt) in [(&mut childless, 2), (&mut ledger, 3)] {
            ledger.run(obstacle.clone());
            let (child, cancel) =
                (child(ledger, attempt, 1, 200), propose(ledger, 1, cancel_on_chain(1)));
            ledger.refused(child, code);
            ledger.run(cancel);
            ledger.approve(proposal_id(1), &[ANN, CAT]);
        }
        childless.refused(child(&childless, 2, 1, 200), ErrorCode::TransferState);
        ledger.run(child(&ledger, 3, 1, 200));
        assert_eq!(ledger.authorized(1, 3), Ok(()));
    }
}

#[test]
fn a_reverted_payment_gets_no_child_while_another_transfer_spends_its_change() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
    let utxos = change(1, 1, 7_000);
    let spends = Spends::Utxos(vec![utxos[0].outpoint.clone()]);
    ledger.run(confirm_attempt(1, 1, None, 500, utxos));
    let mut unspent = ledger.clone();
    unspent.run(revert_transfer(1));
    unspent.run(child(&unspent, 2, 1, 100));

    ledger.approve_transfer(2, LTC_WALLET, 1_000);
    let attempt = attempt_with_fee(&ledger, 2, 1, 500);
    ledger.run(Command::AuthorizeAttempt { transfer: transfer(2), attempt, spends });
    ledger.run(revert_transfer(1));
    ledger.refused(child(&ledger, 2, 1, 100), ErrorCode::AttemptState);
}

#[test]
fn a_canceled_withdrawal_that_confirms_first_is_paid_once() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
    ledger.execute(authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900)).unwrap();
    ledger.execute(sign(1, 2)).unwrap();
    ledger.execute(confirm_attempt(1, 1, None, 450, Vec::new())).unwrap();
    ledger.refused(canceled(1, 2, 900, Vec::new()), ErrorCode::TransferState);
    assert_eq!(total_and_locked(&ledger, ETH_WALLET), (1_800_000 - 1_450, 0));
    assert_eq!(ledger.state.proposals[&transfer_proposal(1)].name(), "fulfilled");
    assert_eq!(ledger.state.proposals[&proposal_id(1)].name(), "voided");
}

#[test]
fn a_withdrawal_without_an_attempt_cannot_be_canceled_on_chain() {
    let mut ledger = TestLedger::funded();
    ledger.approve_transfer(1, LTC_WALLET, 1_000);
    ledger.refused(propose(&ledger, 1, cancel_on_chain(1)), ErrorCode::TransferState);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    ledger.execute(propose(&ledger, 1, cancel_on_chain(1))).unwrap();
}

#[test]
fn a_cancellation_fills_a_nonce_gap() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, ETH_WALLET, 1_000);
    pay_and_broadcast(&mut ledger, 2, ETH_WALLET);
    ledger.refused(ledger.fail(1), ErrorCode::NonceGap);
    let cancel = authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900);
    ledger.execute(cancel.clone()).unwrap();
    assert_eq!(ledger.execute(cancel), Ok(vec![]), "the command is idempotent");
    assert_eq!(ledger.authorized(1, 2), Ok(()), "it has no recipient, so needs no quorum");
    ledger.execute(sign(1, 2)).unwrap();
    ledger.execute(canceled(1, 2, 900, Vec::new())).unwrap();
    assert_eq!(total_and_locked(&ledger, ETH_WALLET), (1_800_000 - 900, 2_000));
    let balance = balance(&ledger);
    assert!(balance.addresses().all(|(_, account)| account.released.is_empty()));
}

#[test]
fn signers_cancel_an_unsigned_withdrawal_without_a_quorum() {
    for wallet in [LTC_WALLET, ETH_WALLET] {
        let mut ledger = TestLedger::funded();
        ledger.start_signing(1, wallet, 1_000);
        ledger.execute(authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900)).unwrap();
        assert_eq!(ledger.authorized(1, 2), Ok(()), "it has no recipient, so needs no quorum");
        ledger.refused(ledger.fail(1), ErrorCode::TransferState);
        ledger.execute(sign(1, 2)).unwrap();
        ledger.execute(canceled(1, 2, 800, Vec::new())).unwrap();
        assert_eq!(total_and_locked(&ledger, wallet), (1_800_000 - 800, 0));
    }
}

#[test]
fn a_nonce_is_released_only_if_it_leaves_no_gap() {
    let mut ledger = TestLedger::funded();
    ledger.start_signing(1, ETH_WALLET, 1_000);
    ledger.execute(ledger.fail(1)).unwrap();
    ledger.start_signing(2, ETH_WALLET, 1_000);
    pay_and_broadcast(&mut ledger, 3, ETH_WALLET);
    // Transfer 3 has the next nonce, so failing transfer 2 would leave a gap.
    ledger.refused(ledger.fail(2), ErrorCode::NonceGap);
}

#[test]
fn a_reverted_withdrawal_stays_held_until_its_chain_decides() {
    for (wallet, back) in [(LTC_WALLET, 7_000), (ETH_WALLET, 0)] {
        let mut ledger = TestLedger::funded();
        pay_and_broadcast(&mut ledger, 1, wallet);
        let before = ledger.state.wallets[&wallet].clone();
        let utxos = if back > 0 { change(1, 1, back) } else { Vec::new() };
        let confirm = confirm_attempt(1, 1, None, 450, utxos);
        ledger.execute(confirm.clone()).unwrap();
        assert_eq!(total_and_locked(&ledger, wallet), (1_800_000 - 1_450, 0));
        ledger.execute(revert_transfer(1)).unwrap();
        assert_eq!(status(&ledger, 1), "broadcast");
        assert_eq!(
            total_and_locked(&ledger, wallet),
            (1_800_000, 1_450),
            "the funds are locked again"
        );
        if wallet == LTC_WALLET {
            assert_eq!(ledger.state.wallets[&wallet], before, "there is no change to spend");
        }
        ledger.authorized(1, 1).unwrap_err();
        ledger.execute(confirm).unwrap();
        assert_eq!(total_and_locked(&ledger, wallet), (1_800_000 - 1_450, 0));
        ledger.execute(finalize(1)).unwrap();
        assert_eq!(status(&ledger, 1), "confirmed");
        ledger.refused(revert_transfer(1), ErrorCode::TransferState);
    }
}

/// Confirms the first attempt of transfer 1 with a fee of 450, and reverts it.
fn confirm_and_undo(ledger: &mut TestLedger) {
    ledger.run(confirm_attempt(1, 1, None, 450, Vec::new()));
    ledger.run(revert_transfer(1));
}

#[test]
fn a_reverted_withdrawal_is_bumped_within_a_max_fee_that_can_be_raised() {
    for wallet in [LTC_WALLET, ETH_WALLET] {
        let mut ledger = TestLedger::funded();
        let (before, _) = total_and_locked(&ledger, wallet);
        pay_and_broadcast(&mut ledger, 1, wallet);
        let reserved = ledger.state.wallets[&wallet].clone();
        confirm_and_undo(&mut ledger);
        confirm_and_undo(&mut ledger);
        ledger.refused(authorize_payment(&ledger, 1, 2, 1_001), ErrorCode::MaxFee);
        ledger.run(authorize_payment(&ledger, 1, 2, 1_000));
        assert_eq!(ledger.authorized(1, 2), Ok(()));
        assert_eq!(total_and_locked(&ledger, wallet), (before, 2_000));
        assert_eq!(ledger.state.wallets[&wallet], reserved);
        propose_and_approve(&mut ledger, 1, raise(1, 2_000));
        ledger.run(authorize_payment(&ledger, 1, 3, 1_500));
        assert_eq!(ledger.authorized(1, 3), Ok(()));
        ledger.run(sign(1, 3));
        ledger.run(confirm_attempt(1, 3, None, 1_500, Vec::new()));
        assert_eq!(total_and_locked(&ledger, wallet), (before - 2_500, 0));
    }
}

#[test]
fn later_withdrawals_that_use_up_a_limit_and_the_balance_do_not_block_a_reverted_one() {
    let mut ledger = TestLedger::on(Network::ETHEREUM_DEV);
    let max = VelocityLimit::Amount { asset: ETH, units: Amount::new(598_550) };
    let a_day = RuleEffect::Velocity(Velocity { window_s: 86_400, per: LimitPer::Wallet, max });
    let proposal = ProposalId(Uuid::from_u128(0x9a));
    enact(&mut ledger, proposal, |policy| policy.rules.push(rule("a-day", a_day)));
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    confirm_and_undo(&mut ledger);
    ledger.approve_transfer(2, ETH_WALLET, 597_550);
    ledger.run(authorize_payment(&ledger, 1, 2, 600));
    assert_eq!(ledger.authorized(1, 2), Ok(()));
    ledger.run(sign(1, 2));
    ledger.run(confirm_attempt(1, 2, None, 600, Vec::new()));
    assert_eq!(total_and_locked(&ledger, ETH_WALLET), (598_550, 598_550));
    assert_eq!(ledger.debit_balance(LedgerAccount::Overdraft(ETH_ACCOUNT)), 150);
    // Another reorg brings back the cheaper attempt, which repays the overdraft.
    ledger.run(revert_transfer(1));
    ledger.run(confirm_attempt(1, 1, None, 450, Vec::new()));
    assert_eq!(total_and_locked(&ledger, ETH_WALLET), (598_550, 598_550));
    assert!(ledger.state.overdrawn_accounts.is_empty());
}

#[test]
fn an_invented_reorg_allows_no_attempt_that_was_forbidden_before() {
    let mut ledger = TestLedger::with_officers();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    let mut canceling = ledger.clone();
    propose_and_approve(&mut canceling, 1, cancel_on_chain(1));
    let mut tron = TestLedger::on(Network::TRON_NILE);
    pay_and_broadcast(&mut tron, 1, ETH_WALLET);
    for mut barred in [canceling, tron] {
        for _ in 0..2 {
            confirm_and_undo(&mut barred);
            barred.refused(authorize_payment(&barred, 1, 2, 600), ErrorCode::TransferState);
            barred.refused(propose(&barred, 2, raise(1, 2_000)), ErrorCode::TransferState);
        }
    }
    confirm_and_undo(&mut ledger);
    let (attempt, spends) = (attempt_with_fee(&ledger, 1, 2, 600), Spends::AccountNonce(1));
    let next_nonce = Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends };
    ledger.refused(next_nonce, ErrorCode::WalletReserved);
    ledger.run(suspend(OLA, BEN));
    ledger.run(authorize_payment(&ledger, 1, 2, 600));
    assert_eq!(ledger.authorized(1, 2).unwrap_err().code, ErrorCode::SignerQuorum);
}

#[test]
fn a_withdrawals_change_is_added_only_once() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
    let utxos = change(1, 1, 7_000);
    let twice = || confirm_attempt(1, 1, None, 450, [utxos.clone(), utxos.clone()].concat());
    ledger.refused(twice(), ErrorCode::WalletState);
    ledger.execute(confirm_attempt(1, 1, None, 450, utxos.clone())).unwrap();
    // A reorg removes the change while another transfer has reserved it.
    ledger.approve_transfer(2, LTC_WALLET, 1_000);
    let spends = Spends::Utxos(vec![utxos[0].outpoint.clone()]);
    let transfer = transfer(2);
    let attempt = attempt_of(LTC_WALLET, 1);
    ledger.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
    ledger.execute(revert_transfer(1)).unwrap();
    ledger.refused(twice(), ErrorCode::WalletState);
}

/// After the reorg, a different attempt with a higher fee confirms.
#[test]
fn the_client_pays_a_higher_fee_after_a_reorg() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    ledger.execute(authorize_payment(&ledger, 1, 2, 600)).unwrap();
    ledger.execute(sign(1, 2)).unwrap();
    ledger.execute(confirm_attempt(1, 1, None, 500, Vec::new())).unwrap();
    ledger.execute(revert_transfer(1)).unwrap();
    ledger.execute(confirm_attempt(1, 2, None, 600, Vec::new())).unwrap();
    assert_eq!(total_and_locked(&ledger, ETH_WALLET), (1_800_000 - 1_600, 0));
    assert_eq!(ledger.debit_balance(LedgerAccount::Fees(ETH_WALLET)), 0);
    assert_eq!(balance(&ledger).balance_in(ETH).amount, Amount::new(1_800_000 - 1_600));
}

/// After the reorg, a different attempt confirms that subtracts a lower fee and so pays the
/// recipient more.
#[test]
fn the_client_pays_a_higher_amount_after_a_reorg() {
    let mut ledger = approved_with_subtracted_fee(ETH_WALLET, 1_900);
    for (attempt, fee) in [(1, 500), (2, 900)] {
        ledger.execute(authorize_payment(&ledger, 1, attempt, fee)).unwrap();
        ledger.execute(sign(1, attempt)).unwrap();
    }
    ledger.execute(confirm_attempt(1, 2, None, 300, Vec::new())).unwrap();
    ledger.execute(revert_transfer(1)).unwrap();
    assert_eq!(total_and_locked(&ledger, ETH_WALLET), (1_800_000, 1_300));
    let mut first = confirm_attempt(1, 1, None, 400, Vec::new());
    let Command::ConfirmTransfer { confirmed, .. } = &mut first else { unreachable!() };
    confirmed.paid = Amount::new(1_400);
    ledger.execute(first).unwrap();
    assert_eq!(total_and_locked(&ledger, ETH_WALLET), (1_800_000 - 1_800, 0));
    assert_eq!(ledger.debit_balance(LedgerAccount::Fees(ETH_WALLET)), 0);
}

#[test]
fn each_reorg_locks_what_the_client_was_last_charged() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    ledger.execute(authorize_payment(&ledger, 1, 2, 600)).unwrap();
    ledger.execute(sign(1, 2)).unwrap();
    for (attempt, fee) in [(1, 500), (2, 600)] {
        ledger.execute(confirm_attempt(1, attempt, None, fee, Vec::new())).unwrap();
        ledger.execute(revert_transfer(1)).unwrap();
        assert_eq!(
            total_and_locked(&ledger, ETH_WALLET),
            (1_800_000, 1_000 + fee),
            "after attempt {attempt}"
        );
        assert_eq!(ledger.debit_balance(LedgerAccount::Fees(ETH_WALLET)), 0);
    }
}

#[test]
fn a_quorum_can_cancel_a_reverted_withdrawal() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    ledger.execute(confirm_attempt(1, 1, None, 500, Vec::new())).unwrap();
    ledger.execute(revert_transfer(1)).unwrap();
    let cancel = authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900);
    ledger.refused(cancel.clone(), ErrorCode::TransferState);
    propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
    ledger.execute(cancel).unwrap();
    assert_eq!(ledger.authorized(1, 2), Ok(()));
    ledger.execute(sign(1, 2)).unwrap();
    ledger.execute(canceled(1, 2, 800, Vec::new())).unwrap();
    assert_eq!(total_and_locked(&ledger, ETH_WALLET), (1_800_000 - 800, 0));
}

#[test]
fn a_quorum_ends_a_withdrawal_whose_nonce_a_foreign_transaction_used() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    pay_and_broadcast(&mut ledger, 2, ETH_WALLET);
    let foreign = || excluded(1, txid(9).to_string(), Vec::new());
    // The transfer's own transaction, a malformed txid, and an unknown transfer.
    for wrong in [
        excluded(1, transaction_id(1, 1), Vec::new()),
        excluded(1, "0x12".to_owned(), Vec::new()),
        excluded(3, txid(9).to_string(), Vec::new()),
    ] {
        ledger.refused(propose(&ledger, 1, wrong), ErrorCode::TransferState);
    }
    ledger.execute(propose(&ledger, 1, foreign())).unwrap();
    ledger.approve(proposal_id(1), &[ANN]);
    assert_eq!(status(&ledger, 1), "broadcast", "one approval is not enough");
    ledger.approve(proposal_id(1), &[BEN]);
    assert_eq!(status(&ledger, 1), "failed");
    assert_eq!(
        total_and_locked(&ledger, ETH_WALLET),
        (1_800_000, 2_000),
        "only the second payment holds money"
    );
    assert_eq!(ledger.state.proposals[&transfer_proposal(1)].name(), "voided");
    assert_eq!(ledger.state.proposals[&proposal_id(1)].name(), "fulfilled");
    // The nonce is used up, so a new withdrawal gets the next unused one.
    assert_eq!(balance(&ledger).lowest_nonce(), 2);
    pay_and_broadcast(&mut ledger, 3, ETH_WALLET);
    assert_eq!(balance(&ledger).reserved[&transfer(3)].account_nonce, Some(2));
}

#[test]
fn a_quorum_ends_a_withdrawal_whose_utxos_a_foreign_transaction_spent() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
    let utxos =
        |ledger: &TestLedger| ledger.state.wallets[&LTC_WALLET].active().unwrap().funds.clone();
    let Funds::Utxos(before) = utxos(&ledger) else { unreachable!() };
    let lost: Vec<_> = before.reserved[&transfer(1)].keys().cloned().collect();
    let other = before.free.keys().next().unwrap().clone();
    for wrong in [Vec::new(), vec![other]] {
        ledger.refused(
            propose(&ledger, 1, excluded(1, txid(9).to_string(), wrong)),
            ErrorCode::WalletReserved,
        );
    }
    propose_and_approve(&mut ledger, 1, excluded(1, txid(9).to_string(), lost));
    assert_eq!(status(&ledger, 1), "failed");
    assert_eq!(total_and_locked(&ledger, LTC_WALLET), (1_800_000, 0));
    let Funds::Utxos(after) = utxos(&ledger) else { unreachable!() };
    assert_eq!(after.free, before.free, "the spent UTXOs are not released");
}

#[test]
fn withdrawals_skip_nonces_that_foreign_transactions_used() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    propose_and_approve(&mut ledger, 1, skipping(1, 5));
    pay_and_broadcast(&mut ledger, 2, ETH_WALLET);
    assert_eq!(balance(&ledger).reserved[&transfer(2)].account_nonce, Some(5));
}

#[test]
fn the_approval_of_a_cancellation_ends_with_its_withdrawal() {
    for ending in [fail_on_chain(1, 1), confirm_attempt(1, 1, None, 450, Vec::new())] {
        for (has_expired, expected) in [(false, "voided"), (true, "expired")] {
            let mut ledger = TestLedger::funded();
            pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
            propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
            if has_expired {
                ledger.wait(7_200);
                ledger.execute(Command::ExpireProposal { proposal: proposal_id(1) }).unwrap();
            }
            ledger.execute(ending.clone()).unwrap();
            assert_eq!(ledger.state.proposals[&proposal_id(1)].name(), expected);
        }
    }
}

#[test]
fn a_cancellation_can_be_repeated_if_its_approval_expired() {
    let mut ledger = TestLedger::funded();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
    ledger.execute(authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900)).unwrap();
    ledger.wait(7_200);
    let refusal = ledger.authorized(1, 2).unwrap_err();
    assert_eq!(refusal.code, ErrorCode::SignerExpired);
    let Refusal { code, reason } = refusal;
    let refused = AttemptRefused { attempt: 2, signer: signer(4), code, reason };
    ledger.execute(Command::RecordRefusal { transfer: transfer(1), refused }).unwrap();
    propose_and_approve(&mut ledger, 2, cancel_on_chain(1));
    assert_eq!(ledger.authorized(1, 2), Ok(()));
    let attempts = ledger.state.transfers[&transfer(1)].attempts().unwrap();
    assert!(attempts.refused.is_empty(), "signers are asked again");
    assert_eq!(ledger.state.proposals[&proposal_id(1)].name(), "voided");
}

/// Returns a ledger with a low-priority withdrawal that was sped up after its first attempt.
pub(crate) fn sped_up() -> TestLedger {
    let mut ledger = TestLedger::funded();
    let mut request = ledger.request(1, ETH_WALLET, 1_000);
    let Command::RequestTransfer { intent, .. } = &mut request else { unreachable!() };
    intent.priority = Priority::Low;
    ledger.run(request);
    ledger.approve(transfer_proposal(1), &[ANN, BEN]);
    let speed_up = |user| Command::SpeedUpTransfer { transfer: transfer(1), user };
    ledger.refused(speed_up(INITIATOR), ErrorCode::TransferState);
    ledger.run(authorize_payment(&ledger, 1, 1, 500));
    ledger.refused(speed_up(AUDITOR), ErrorCode::RoleMissing);
    ledger.run(speed_up(INITIATOR));
    assert_eq!(ledger.execute(speed_up(INITIATOR)), Ok(vec![]), "the bump is still pending");
    ledger
}

#[test]
fn a_speed_up_requests_one_bump_within_the_max_fee() {
    let mut ledger = sped_up();
    let urgency = |ledger: &TestLedger| {
        let attempts = ledger.state.transfers[&transfer(1)].attempts().unwrap();
        (attempts.priority(), attempts.is_bump_requested())
    };
    assert_eq!(urgency(&ledger), (Priority::High, true));
    ledger.refused(authorize_payment(&ledger, 1, 2, 1_001), ErrorCode::MaxFee);
    ledger.run(authorize_payment(&ledger, 1, 2, 1_000));
    assert_eq!(urgency(&ledger), (Priority::High, false));
    assert_eq!(ledger.authorized(1, 2), Ok(()), "the approval still matches");
}

#[test]
fn a_speed_up_survives_reauthorizing_the_same_transaction() {
    let mut ledger = sped_up();
    let mut again = authorize_payment(&ledger, 1, 1, 500);
    let Command::AuthorizeAttempt { attempt, .. } = &mut again else { unreachable!() };
    attempt.attempt = 2;
    ledger.run(again);
    assert!(ledger.state.transfers[&transfer(1)].attempts().unwrap().is_bump_requested());
}

#[test]
fn a_quorum_cancels_a_payment_whose_client_or_destination_stays_frozen() {
    let (network, address) = (LTC.network(), address("rltc1qexchange"));
    for (scope, can_cancel) in [
        (FreezeScope::Destination { network, address }, true),
        (FreezeScope::Client(CLIENT), true),
        (FreezeScope::Wallet(LTC_WALLET), false),
        (FreezeScope::Everything, false),
    ] {
        let mut ledger = TestLedger::with_officers();
        pay_and_broadcast(&mut ledger, 1, LTC_WALLET);
        let (freeze, reason) = (FreezeId(Uuid::from_u128(1)), "fraud".to_owned());
        ledger.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
        let cancel = authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 700);
        ledger.refused(cancel.clone(), ErrorCode::Frozen);
        propose_and_approve(&mut ledger, 1, cancel_on_chain(1));
        assert_eq!(ledger.execute(cancel).is_ok(), can_cancel);
        assert_eq!(ledger.authorized(1, 2).is_ok(), can_cancel);
    }
}

/// The vote may have come from a stolen key, and a fee bump would complete the theft.
#[test]
fn a_payment_that_needs_a_suspended_approver_is_canceled_but_not_bumped() {
    let mut ledger = TestLedger::with_officers();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    ledger.run(suspend(OLA, BEN));
    ledger.run(authorize_payment(&ledger, 1, 2, 600));
    assert_eq!(ledger.authorized(1, 2).unwrap_err().code, ErrorCode::SignerQuorum);
    ledger.run(propose(&ledger, 1, cancel_on_chain(1)));
    ledger.approve(proposal_id(1), &[ANN, CAT]);
    ledger.run(authorize_return(&ledger, 1, 3, ReturnPurpose::Cancellation, 700));
    ledger.authorized(1, 3).unwrap();
}

/// Otherwise its funds, and on Ethereum all later nonces, would stay locked.
#[test]
fn a_payment_can_be_canceled_after_its_approvers_are_replaced() {
    let mut ledger = TestLedger::with_officers();
    pay_and_broadcast(&mut ledger, 1, ETH_WALLET);
    let [eve, fay] = [0xe1, 0xe2].map(|n| UserId(Uuid::from_u128(n)));
    let enroll = |id| UserChange::Enroll(user(id, &[Role::Approver], &["treasury"]));
    let remove = |user| UserChange::Remove { user };
    for (n, change) in (1..).zip([enroll(eve), enroll(fay), remove(CAT), remove(DAN), remove(BEN)])
    {
        apply_user_change(&mut ledger, n, change);
    }
    ledger.run(propose(&ledger, 1, cancel_on_chain(1)));
    ledger.approve(proposal_id(1), &[eve, fay]);
    ledger.run(authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 700));
    ledger.authorized(1, 2).unwrap();
}
