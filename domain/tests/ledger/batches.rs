//! Tests of batches, in which one transaction pays several approved transfers (its *members*) and
//! they share the fee.
//!
//! A batch is itself a transfer, with attempts of its own. Members leave it only together, after
//! every named signer has *abstained* (promised never to sign it). Here members are numbered from
//! 1, and each pays 1 000.
//!
//! Imported helpers take a transfer number and an attempt number. `authorize_payment` also takes
//! the fee, and `authorize_return` authorizes an attempt that pays the wallet itself.

use crate::{
    commands::*,
    ledger::*,
    names::*,
    stuck::{
        authorize_payment, authorize_return, cancel_on_chain, canceled, change, revert_transfer,
        sign, transaction_id,
    },
};
use strongroom_domain::{
    Amount, Command, ErrorCode, Event, FreezeId, Intent, ProposalId, Spends, Stream,
    account::LedgerAccount,
    attestation::AttestedFact,
    freeze::{self, FreezeScope},
    missing_observers,
    policy::Destination,
    proposal::{CancelOnChain, ForeignTransaction, RaiseMaxFee, Subject},
    reasons,
    transfer::{AttemptAuthorized, AttemptFound, Confirmed, ReturnPurpose, Stopped, Transfer},
    wallet::OutPoint,
};
use strongroom_domain_testkit::subsidies::{gas_station, subsidize};
use uuid::Uuid;

/// The batch's transfer number.
pub(crate) const BATCH: u8 = 0x70;
const OTHER_BATCH: u8 = 0x71;
/// The client's initial LTC balance.
const DEPOSITED: u128 = 1_800_000;
const OTHER_PAYEE: &str = "rltc1qother";

/// A funded ledger whose policy also allowlists [`OTHER_PAYEE`] and makes the client's account the
/// gas station.
fn with_two_destinations() -> TestLedger {
    let mut ledger = TestLedger::with_officers();
    crate::policy::enact(&mut ledger, ProposalId(Uuid::from_u128(0xb2)), |policy| {
        let network = LTC.network();
        let other = Destination {
            network,
            address: address(OTHER_PAYEE),
            label: label("other"),
            calls: Vec::new(),
        };
        policy.destinations.push(other);
        policy.gas_station.insert(network, gas_station(LTC_ACCOUNT));
    });
    // Wait out the new destination's cooling-off period.
    ledger.wait(3_600);
    ledger
}

/// Requests and approves transfer `n`.
fn approve(ledger: &mut TestLedger, n: u8, intent: Intent) {
    let proposal = transfer_proposal(n);
    let expires_at = ledger.in_an_hour();
    ledger
        .execute(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at })
        .unwrap();
    ledger.approve(proposal, &[ANN, BEN]);
}

/// Approves a transfer for each max fee. The first one pays [`OTHER_PAYEE`].
fn approved(max_fees: &[u128]) -> TestLedger {
    let mut ledger = with_two_destinations();
    for (n, max_fee) in (1..).zip(max_fees) {
        let usual = Intent { max_fee: Amount::new(*max_fee), ..intent(n, LTC_WALLET, 1_000) };
        let destination = if n == 1 { address(OTHER_PAYEE) } else { usual.destination.clone() };
        approve(&mut ledger, n, Intent { destination, ..usual });
    }
    ledger
}

/// The UTXO of one of the fixture's deposits (1 to 3), worth 600 000.
fn utxo(deposit: u8) -> OutPoint {
    OutPoint { txid: txid(deposit), vout: 0 }
}

/// Forms a batch and authorizes its first attempt, which spends `utxo`.
fn batch_spending(batch: u8, members: &[u8], fee: u128, utxo: OutPoint) -> Command {
    Command::AuthorizeBatch {
        batch: transfer(batch),
        members: members.iter().copied().map(transfer).collect(),
        attempt: AttemptAuthorized { fee: Amount::new(fee), ..attempt_of(LTC_WALLET, 1) },
        utxos: vec![utxo],
    }
}

/// Forms [`BATCH`], spending the first deposit.
pub(crate) fn batch(members: &[u8], fee: u128) -> Command {
    batch_spending(BATCH, members, fee, utxo(1))
}

/// Three members with a max fee of 1 000, in a batch whose first attempt costs 500.
fn signing() -> TestLedger {
    let mut ledger = approved(&[1_000; 3]);
    ledger.execute(batch(&[1, 2, 3], 500)).unwrap();
    ledger
}

#[test]
fn each_member_counts_once_toward_the_fee_budget() {
    let mut ledger = approved(&[1_000; 3]);
    crate::policy::enact(&mut ledger, ProposalId(Uuid::from_u128(0xb3)), |policy| {
        policy.withdrawal_fees_per_day.insert(LTC.network(), Amount::new(2_500));
    });
    ledger.refused(batch(&[1, 2, 3], 500), ErrorCode::Budget);
    ledger.run(batch(&[1, 2], 500));
    assert_eq!(crate::withdrawal_fees::counted(&ledger, LTC), 2_000);
    ledger.run(sign(BATCH, 1));
    ledger.run(confirm_batch(1, 2_000, 500));
    assert_eq!(crate::withdrawal_fees::counted(&ledger, LTC), 500);
}

/// Confirms an attempt of [`BATCH`]. The rest of its input returns as change.
pub(crate) fn confirm_batch(attempt: u32, paid: u128, fee: u128) -> Command {
    let confirmed = Confirmed {
        attempt,
        cpfp: None,
        transaction: transaction_id(BATCH, attempt).into(),
        vout: 0,
        block: block(BATCH),
        paid: Amount::new(paid),
        fee: Amount::new(fee),
        executed_in: None,
    };
    let change = change(BATCH, attempt, 600_000 - paid - fee);
    Command::ConfirmTransfer { transfer: transfer(BATCH), confirmed, change }
}

fn finalize(n: u8) -> Command {
    Command::FinalizeTransfers([transfer(n)].into())
}

/// Returns a fresh proposal ID, and the command that opens it.
fn propose(ledger: &TestLedger, subject: Subject) -> (ProposalId, Command) {
    let proposal =
        ProposalId(Uuid::from_u128(0x7000 + u128::from(ledger.state.head.position.get())));
    (
        proposal,
        Command::Propose {
            proposal,
            subject,
            initiator: INITIATOR,
            expires_at: ledger.in_an_hour(),
        },
    )
}

/// Proposes and approves `subject`.
fn propose_and_approve(ledger: &mut TestLedger, subject: Subject) {
    let (proposal, command) = propose(ledger, subject);
    ledger.execute(command).unwrap();
    ledger.approve(proposal, &[ANN, BEN]);
}

/// Freezes [`OTHER_PAYEE`], the destination of member 1 only.
fn freeze_first_member(ledger: &mut TestLedger) {
    let freeze = FreezeId(Uuid::from_u128(0xf1));
    let scope = FreezeScope::Destination { network: LTC.network(), address: address(OTHER_PAYEE) };
    let reason = "a report of theft".to_owned();
    ledger.execute(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason })).unwrap();
}

/// The state names of members 1 to 3.
fn states(ledger: &TestLedger) -> [&'static str; 3] {
    [1, 2, 3].map(|n| ledger.state.transfers[&transfer(n)].name())
}

/// Confirmed member `n`'s share of the batch's fee.
fn fee_of(ledger: &TestLedger, n: u8) -> u128 {
    let Transfer::Confirmed(payment) = &ledger.state.transfers[&transfer(n)] else {
        panic!("unpaid")
    };
    payment.confirmed.fee.units()
}

/// Checks how much the client has spent and has locked, and that the custody account matches the
/// wallet's UTXOs.
#[track_caller]
fn check_ledger_balances(ledger: &TestLedger, spent: u128, held: u128) {
    let account = ledger.state.accounts[&LTC_ACCOUNT].active().unwrap();
    assert_eq!((account.total.units(), account.locked().units()), (DEPOSITED - spent, held));
    let funds = ledger.state.wallets[&LTC_WALLET].active().unwrap().funds.total(LTC);
    let custody = ledger.debit_balance(LedgerAccount::Custody(LTC_WALLET));
    assert_eq!(u128::try_from(custody).unwrap(), funds.units());
}

/// The types of transfer `n`'s events, in order.
fn event_kinds(ledger: &TestLedger, n: u8) -> Vec<&'static str> {
    let events = ledger.history.iter().flat_map(|recorded| &recorded.events);
    let own = events.filter(|(stream, _)| *stream == Stream::Transfer(transfer(n)));
    own.map(|(_, event)| event.kind()).collect()
}

/// A log with the batch command and every batch event.
pub(crate) fn everything() -> TestLedger {
    let mut ledger = signing();
    ledger.execute(ledger.fail(BATCH)).unwrap();
    ledger
}

#[test]
fn a_member_has_the_events_of_a_single_withdrawal() {
    let mut ledger = signing();
    ledger.authorized(BATCH, 1).unwrap();
    let intent = &ledger.state.transfers[&transfer(BATCH)].request().unwrap().intent;
    assert_eq!((intent.account, intent.fee_account), (None, None));
    for step in [sign(BATCH, 1), broadcast(BATCH, 1), confirm_batch(1, 3_000, 500)] {
        ledger.execute(step).unwrap();
    }
    assert_eq!([1, 2, 3].map(|n| fee_of(&ledger, n)), [167, 167, 166]);
    check_ledger_balances(&ledger, 3_500, 0);
    ledger.execute(finalize(BATCH)).unwrap();
    let expected = "requested approved batched attempt_authorized attempt_signed attempt_broadcast \
                    confirmed finalized";
    assert_eq!(event_kinds(&ledger, 2).join(" ").replace("transfer.", ""), expected);
    assert!(ledger.state.open_transfers.is_empty() && ledger.state.opened_at.is_empty());
}

/// The fee is split evenly, except that no share exceeds its member's max fee.
#[test]
fn no_member_pays_more_than_its_max_fee() {
    for (fee, shares) in [(3, [1, 1, 1]), (901, [400, 100, 401]), (1_600, [1_000, 100, 500])] {
        let mut ledger = approved(&[1_000, 100, 500]);
        ledger.refused(batch(&[1, 2, 3], 1_601), ErrorCode::MaxFee);
        for step in [batch(&[1, 2, 3], fee), sign(BATCH, 1), confirm_batch(1, 3_000, fee)] {
            ledger.execute(step).unwrap();
        }
        assert_eq!([1, 2, 3].map(|n| fee_of(&ledger, n)), shares);
        check_ledger_balances(&ledger, 3_000 + fee, 0);
    }
}

#[test]
fn only_simple_approved_withdrawals_join() {
    let mut ledger = approved(&[1_000; 2]);
    approve(&mut ledger, 3, Intent { subtract_fee: true, ..intent(3, LTC_WALLET, 5_000) });
    ledger.approve_transfer(4, ETH_WALLET, 1_000);
    ledger.execute(ledger.request(5, LTC_WALLET, 1_000)).unwrap();
    ledger.approve_transfer(6, LTC_WALLET, 1_000);
    ledger.execute(ledger.attempt(6, 1)).unwrap();
    // Empty, duplicate, subtract-fee, other wallet, unapproved, already signing, unknown.
    for members in [&[][..], &[1, 1], &[1, 3], &[1, 4], &[1, 5], &[1, 6], &[1, 9]] {
        ledger.refused(batch_spending(BATCH, members, 500, utxo(2)), ErrorCode::TransferState);
    }
    ledger.refused(batch_spending(2, &[1], 500, utxo(2)), ErrorCode::IdTaken);
    ledger.refused(batch(&[1, 2], 500), ErrorCode::WalletReserved);
    freeze_first_member(&mut ledger);
    ledger.refused(batch_spending(BATCH, &[1, 2], 500, utxo(2)), ErrorCode::Frozen);
}

#[test]
fn a_member_is_paid_and_ended_only_by_its_batch() {
    let mut ledger = signing();
    let stopped = Stopped { user: OLA, reason: "a report".to_owned() };
    let spends = Spends::Utxos(vec![utxo(2)]);
    let attempt = attempt_of(LTC_WALLET, 2);
    for command in [
        Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends },
        batch_spending(OTHER_BATCH, &[1, 2], 500, utxo(2)),
        ledger.fail(1),
        sign(1, 1),
        Command::CancelTransfer { transfer: transfer(1), user: INITIATOR },
        Command::StopTransfer { transfer: transfer(1), stopped },
        propose(&ledger, cancel_on_chain(1)).1,
    ] {
        ledger.refused(command, ErrorCode::TransferState);
    }
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::WalletReserved);
    ledger.execute(sign(BATCH, 1)).unwrap();
    ledger.execute(confirm_batch(1, 3_000, 500)).unwrap();
    ledger.refused(finalize(1), ErrorCode::TransferState);
    assert!(ledger.execute(revert_transfer(1)).is_err());
}

/// If a member could reserve UTXOs of its own, ending it would erase the record of which outputs
/// accounts must spend after a cancellation.
#[test]
fn a_members_repeated_attempt_reserves_no_utxos() {
    let mut ledger = signing();
    let attempt = ledger.state.transfers[&transfer(1)].attempts().unwrap().current.clone();
    let spends = Spends::Utxos(vec![utxo(2)]);
    let repeated = Command::AuthorizeAttempt { transfer: transfer(1), attempt, spends };
    ledger.refused(repeated, ErrorCode::TransferState);
}

#[test]
fn signers_check_each_member_and_name_the_bad_one() {
    // Three ways to invalidate member 1: a freeze, expiry, and removal from the allowlist.
    let mut frozen = signing();
    freeze_first_member(&mut frozen);
    let mut expired = signing();
    expired.wait(3_600);
    let mut unlisted = signing();
    let mut policy = active_policy(&unlisted);
    policy.version += 1;
    policy.destinations.pop();
    unlisted.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    for (ledger, code) in [
        (&frozen, ErrorCode::Frozen),
        (&expired, ErrorCode::SignerExpired),
        (&unlisted, ErrorCode::SignerPolicy),
    ] {
        let refusal = ledger.authorized(BATCH, 1).unwrap_err();
        assert_eq!(refusal.code, code, "{refusal}");
        let cause = refusal.reason.cause().unwrap().clone();
        assert_eq!(refusal.reason, reasons::batch_member_refused(transfer(1), cause));
    }
}

#[test]
fn members_of_a_failed_unsigned_batch_are_paid_individually() {
    let mut ledger = signing();
    ledger.refused(fail(BATCH), ErrorCode::TransferAbstentions);
    ledger.execute(ledger.fail(BATCH)).unwrap();
    assert_eq!(states(&ledger), ["approved"; 3]);
    check_ledger_balances(&ledger, 0, 6_000);
    ledger.refused(batch_spending(OTHER_BATCH, &[1, 2], 500, utxo(1)), ErrorCode::TransferState);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    ledger.authorized(1, 1).unwrap();
}

#[test]
fn the_members_of_a_batch_never_change() {
    let mut ledger = signing();
    ledger.refused(batch(&[2, 3], 400), ErrorCode::IdTaken);
    ledger.execute(ledger.fail(BATCH)).unwrap();
    ledger.refused(batch(&[2, 3], 400), ErrorCode::IdTaken);
}

#[test]
fn a_frozen_member_does_not_block_the_others_once_signers_abstain() {
    let mut ledger = signing();
    freeze_first_member(&mut ledger);
    ledger.execute(ledger.fail(BATCH)).unwrap();
    ledger.refused(ledger.attempt(1, 1), ErrorCode::Frozen);
    ledger.execute(ledger.attempt(2, 1)).unwrap();
    ledger.authorized(2, 1).unwrap();
    assert_eq!(states(&ledger), ["approved", "signing", "approved"]);
    check_ledger_balances(&ledger, 0, 6_000);
}

/// Otherwise the server could have them paid individually, against the quorum's decision.
#[test]
fn abstentions_dont_revive_members_of_a_canceled_batch() {
    let mut ledger = signing();
    propose_and_approve(&mut ledger, cancel_on_chain(BATCH));
    ledger.execute(ledger.fail(BATCH)).unwrap();
    assert_eq!(states(&ledger), ["failed"; 3]);
    check_ledger_balances(&ledger, 0, 0);
}

/// Attempt 1 was never recorded as signed, but appears on chain while its cancellation is being
/// signed.
#[test]
fn an_unrecorded_attempt_found_on_chain_pays_all_members() {
    let mut ledger = signing();
    ledger.execute(authorize_return(&ledger, BATCH, 2, ReturnPurpose::Cancellation, 600)).unwrap();
    ledger.refused(ledger.fail(BATCH), ErrorCode::TransferState);
    let transaction = transaction_id(BATCH, 1);
    let attempt = AttemptFound { attempt: 1, raw: vec![1].into(), transaction: transaction.into() };
    ledger.execute(Command::RecordFound { transfer: transfer(BATCH), attempt }).unwrap();
    let confirm = confirm_batch(1, 3_000, 500);
    for step in [confirm.clone(), revert_transfer(BATCH), confirm, finalize(BATCH)] {
        ledger.execute(step).unwrap();
    }
    assert_eq!(states(&ledger), ["confirmed"; 3]);
    check_ledger_balances(&ledger, 3_500, 0);
}

#[test]
fn a_members_raised_max_fee_lets_the_batch_cost_more() {
    let mut ledger = signing();
    ledger.execute(sign(BATCH, 1)).unwrap();
    ledger.refused(authorize_payment(&ledger, BATCH, 2, 3_001), ErrorCode::MaxFee);
    let raise = |n| RaiseMaxFee { transfer: transfer(n), max_fee: Amount::new(4_000) };
    assert!(ledger.execute(propose(&ledger, raise(BATCH).into()).1).is_err());
    propose_and_approve(&mut ledger, raise(2).into());
    ledger.execute(authorize_payment(&ledger, BATCH, 2, 5_000)).unwrap();
    ledger.authorized(BATCH, 2).unwrap();
    ledger.execute(sign(BATCH, 2)).unwrap();
    ledger.execute(confirm_batch(2, 3_000, 5_000)).unwrap();
    assert_eq!([1, 2, 3].map(|n| fee_of(&ledger, n)), [1_000, 3_000, 1_000]);
    check_ledger_balances(&ledger, 8_000, 0);
}

#[test]
fn a_cancellation_ends_all_members() {
    let mut ledger = signing();
    ledger.execute(sign(BATCH, 1)).unwrap();
    freeze_first_member(&mut ledger);
    let cancel = authorize_return(&ledger, BATCH, 2, ReturnPurpose::Cancellation, 4_000);
    ledger.refused(cancel.clone(), ErrorCode::TransferState);
    ledger.refused(subsidize(BATCH, 1_500), ErrorCode::TransferState);
    propose_and_approve(&mut ledger, cancel_on_chain(BATCH));
    ledger.refused(cancel.clone(), ErrorCode::MaxFee);
    ledger.refused(subsidize(2, 1_500), ErrorCode::TransferState);
    ledger.run(subsidize(BATCH, 1_500));
    ledger.execute(cancel).unwrap();
    ledger.authorized(BATCH, 2).unwrap();
    ledger.execute(sign(BATCH, 2)).unwrap();
    ledger.execute(canceled(BATCH, 2, 4_000, change(BATCH, 2, 596_000))).unwrap();
    assert_eq!(states(&ledger), ["canceled_on_chain"; 3]);
    check_ledger_balances(&ledger, 4_000, 0);
    assert_eq!(ledger.debit_balance(LedgerAccount::Fees(LTC_WALLET)), 0);
    assert!(ledger.state.opened_at.is_empty());
}

/// Otherwise a compromised server could report a paid batch as canceled, then pay one member again
/// from the cancellation's output and the others from unrelated UTXOs.
#[test]
fn all_refunds_of_a_canceled_batch_must_spend_the_cancellations_output() {
    let mut ledger = signing();
    ledger.execute(authorize_return(&ledger, BATCH, 2, ReturnPurpose::Cancellation, 600)).unwrap();
    ledger.execute(sign(BATCH, 2)).unwrap();
    ledger.execute(canceled(BATCH, 2, 600, change(BATCH, 2, 599_400))).unwrap();
    ledger.approve_transfer(4, LTC_WALLET, 1_000);
    ledger.refused(batch_spending(OTHER_BATCH, &[4], 500, utxo(2)), ErrorCode::Cancellation);
    let returned = change(BATCH, 2, 0).remove(0).outpoint;
    ledger.execute(batch_spending(OTHER_BATCH, &[4], 500, returned)).unwrap();
    ledger.execute(sign(OTHER_BATCH, 1)).unwrap();
    let change = change(OTHER_BATCH, 1, 597_900);
    ledger.execute(crate::stuck::confirm_attempt(OTHER_BATCH, 1, None, 500, change)).unwrap();
    let needed = ledger.state.cancellations.required_parents(LTC_ACCOUNT, LTC_WALLET);
    assert_eq!(needed, [&transaction_id(OTHER_BATCH, 1).into()].into());
}

/// The members share an account, which has 1 000 left for the additional fee of 2 500.
#[test]
fn members_pay_a_higher_fee_after_a_reorg_without_taking_from_other_holds() {
    let mut ledger = signing();
    ledger.run(sign(BATCH, 1));
    ledger.run(authorize_payment(&ledger, BATCH, 2, 3_000));
    for step in [sign(BATCH, 2), confirm_batch(1, 3_000, 500), revert_transfer(BATCH)] {
        ledger.run(step);
    }
    for n in 4..=6 {
        ledger.run(ledger.request(n, LTC_WALLET, 597_500));
    }
    ledger.run(confirm_batch(2, 3_000, 3_000));
    let account = ledger.state.accounts[&LTC_ACCOUNT].active().unwrap();
    let balances = [account.total, account.locked(), account.overdraft].map(Amount::units);
    assert_eq!(balances, [1_795_500, 1_795_500, 1_500]);
    assert_eq!(ledger.debit_balance(LedgerAccount::Fees(LTC_WALLET)), 0);
}

#[test]
fn a_reorg_locks_each_members_funds_again() {
    let mut ledger = signing();
    for step in [sign(BATCH, 1), confirm_batch(1, 3_000, 500), revert_transfer(BATCH)] {
        ledger.execute(step).unwrap();
    }
    assert_eq!(states(&ledger), ["broadcast"; 3]);
    check_ledger_balances(&ledger, 0, 3_500);
    ledger.execute(authorize_payment(&ledger, BATCH, 2, 900)).unwrap();
    ledger.authorized(BATCH, 2).unwrap();
    check_ledger_balances(&ledger, 0, 6_000);
    ledger.execute(confirm_batch(1, 3_000, 500)).unwrap();
    check_ledger_balances(&ledger, 3_500, 0);
}

#[test]
fn members_fail_if_a_foreign_transaction_spent_the_batchs_utxos() {
    let mut ledger = signing();
    ledger.execute(sign(BATCH, 1)).unwrap();
    let foreign =
        ForeignTransaction { transaction: txid(9), utxos: vec![utxo(1)], next_nonce: None };
    let subject = CancelOnChain { transfer: transfer(BATCH), excluded_by: Some(foreign) };
    let (proposal, command) = propose(&ledger, subject.into());
    ledger.execute(command).unwrap();
    let approval_message =
        ledger.approval_message(proposal, ANN, strongroom_domain::approval_message::Vote::Approve);
    assert!(
        approval_message.contains(&format!("to {OTHER_PAYEE}, transfer {}", transfer(1))),
        "{approval_message}"
    );
    assert!(
        approval_message.contains("must not make any of the payments below"),
        "{approval_message}"
    );
    ledger.approve(proposal, &[ANN, BEN]);
    assert_eq!(states(&ledger), ["failed"; 3]);
    assert!(ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().locked().is_zero());
}

/// Observers (independent services that attest on-chain events) attest the batch, and not each
/// member.
#[test]
fn observers_must_attest_the_batch_before_it_ends() {
    let mut ledger = approved(&[1_000; 3]).with_observers();
    ledger.execute(batch(&[1, 2, 3], 500)).unwrap();
    ledger.execute(authorize_return(&ledger, BATCH, 2, ReturnPurpose::Cancellation, 600)).unwrap();
    ledger.execute(sign(BATCH, 2)).unwrap();
    ledger.refused(canceled(BATCH, 2, 600, Vec::new()), ErrorCode::ObserversMissing);
    for step in [authorize_payment(&ledger, BATCH, 3, 700), sign(BATCH, 3)] {
        ledger.execute(step).unwrap();
    }
    ledger.refused(confirm_batch(3, 3_000, 700), ErrorCode::ObserversMissing);
    assert_eq!(missing_observers(&ledger.state, AttestedFact::Outcome(transfer(1))), 0);
    ledger.run_attested(confirm_batch(3, 3_000, 700));
    assert!(ledger.state.transfers[&transfer(1)].is_confirmed());
}

/// Signing emits an event for the batch and for each member, but only the batch's has the raw
/// transaction.
#[test]
fn members_get_no_copies_of_the_transaction() {
    let mut ledger = signing();
    let events = ledger.execute(sign(BATCH, 1)).unwrap();
    let has_bytes =
        |event: &&Event| !event.encode().unwrap().windows(8).any(|part| part == br#""raw":"""#);
    assert_eq!((events.len(), events.iter().filter(has_bytes).count()), (4, 1));
}
