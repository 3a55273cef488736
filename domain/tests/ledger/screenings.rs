//! Tests compliance screening of withdrawals and deposits, including against a compromised custody
//! server.
//!
//! A policy rule can require a *check*, such as the Travel Rule or a screening service. The
//! compliance server signs each result, and the custody server records it. A compromised custody
//! server can therefore withhold a result, but can't forge one or reuse it for another transfer.
//! Signers require recent results, so withholding a refusal works only briefly.

use crate::{
    commands::{seen, txid},
    compliance::*,
    genesis::*,
    golden::same_text,
    governance::{apply_user_change, proposal_id},
    ledger::*,
    names::*,
};
use strongroom_domain::{
    ClientId, Command, DepositId, Digest, ErrorCode, Event,
    approval_key::ApprovalKey,
    approval_message::{self, Vote},
    deposit::Deposit,
    governance::{ServiceAccountSignature, UserChange},
    policy::{Cleared, PolicyRule, RuleEffect, Scope},
    proposal::Subject,
    reasons,
    screening::{
        Party, ScreeningAuthor, ScreeningCheck, ScreeningResult, ScreeningSubject, ScreeningVerdict,
    },
    transfer::Transfer,
};
use uuid::Uuid;

const HOUR: u64 = 3_600;

fn about(n: u8) -> ScreeningSubject {
    ScreeningSubject::Transfer(transfer(n))
}

fn is_pending_screening(ledger: &TestLedger, n: u8) -> bool {
    matches!(ledger.state.transfers[&transfer(n)], Transfer::PendingScreening(_))
}

/// Returns the amount locked in the Litecoin account.
fn locked_amount(ledger: &TestLedger) -> u128 {
    ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().locked().units()
}

fn clear(n: u8) -> Command {
    Command::ClearTransfer { transfer: transfer(n) }
}

fn refuse(n: u8) -> Command {
    Command::RefuseTransfer { transfer: transfer(n) }
}

/// Requests, clears and approves transfer `n`, and authorizes its first attempt.
fn signing(ledger: &mut TestLedger, n: u8) {
    ledger.execute(ledger.request(n, LTC_WALLET, 1_000)).unwrap();
    record_result(ledger, about(n), ScreeningVerdict::Clear);
    ledger.execute(clear(n)).unwrap();
    ledger.approve(transfer_proposal(n), &[ANN, BEN]);
    ledger.execute(ledger.attempt(n, 1)).unwrap();
}

/// Returns a ledger for the golden tests, with a screened withdrawal and a deposit that is pending
/// screening.
pub(crate) fn everything() -> TestLedger {
    let mut ledger = ledger_with_travel_rule();
    signing(&mut ledger, 1);
    let (deposit, seen) = seen(LTC_WALLET, 9, 5_000);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(Command::CreditDeposit { deposit, confirmations: 3 }).unwrap();
    ledger
}

#[test]
fn approval_starts_only_once_every_check_is_clear() {
    let mut ledger = ledger_with_travel_rule();
    require_check(&mut ledger, "trm", "service:trm".parse().unwrap());
    let events = ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    assert!(!events.iter().any(|event| matches!(event, Event::Proposal(_))));
    assert!(is_pending_screening(&ledger, 1) && locked_amount(&ledger) > 0);
    ledger.refused(clear(1), ErrorCode::ScreeningMissing);
    record_result(&mut ledger, about(1), ScreeningVerdict::Clear);
    ledger.refused(clear(1), ErrorCode::ScreeningMissing);
    let waiting =
        strongroom_domain::screening_status(&ledger.state, &about(1), ledger.now).unwrap();
    let pending = vec![reasons::check_awaits_service(&"service:trm".parse().unwrap())];
    assert_eq!(waiting.waiting(), Some(reasons::screening_pending(pending)));
}

#[test]
fn a_cleared_transfer_is_approved_and_signed_as_before() {
    let mut ledger = ledger_with_travel_rule();
    signing(&mut ledger, 1);
    assert_eq!(ledger.authorized(1, 1), Ok(()));
}

/// A compromised server could withhold newer results or replay old ones.
#[test]
fn signers_refuse_results_that_are_missing_old_or_not_clear() {
    let mut ledger = ledger_with_travel_rule();
    signing(&mut ledger, 1);
    let later = ledger.now.plus_seconds(RESULT_MAX_AGE_S + 1);
    let old = ledger.verified.authorized(transfer(1), 1, later).unwrap_err();
    assert_eq!(old.code, ErrorCode::ScreeningMissing);
    record_result(&mut ledger, about(1), ScreeningVerdict::Waiting(Party::Human));
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::ScreeningMissing);
    record_result(&mut ledger, about(1), ScreeningVerdict::Clear);
    assert_eq!(ledger.authorized(1, 1), Ok(()));
    record_result(&mut ledger, about(1), ScreeningVerdict::Refuse);
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::ScreeningRefused);
}

/// A compromised server shows the compliance server a forked log in which the transfer has
/// different details.
#[test]
fn a_result_counts_only_for_the_withdrawal_that_compliance_saw() {
    let mut ledger = ledger_with_travel_rule();
    let mut shown = ledger_with_travel_rule();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    shown.execute(shown.request(1, LTC_WALLET, 2_000)).unwrap();
    let result = signed_by_server(&shown, shown.now, about(1), ScreeningVerdict::Clear);
    ledger.refused(Command::RecordScreening(result.clone()), ErrorCode::ScreeningInvalid);
    shown.execute(Command::RecordScreening(result)).unwrap();
}

/// Users remove a compliance server when they learn that it was compromised, so its earlier results
/// must stop counting.
#[test]
fn responses_of_a_former_compliance_server_do_not_count() {
    let mut ledger = ledger_with_travel_rule();
    signing(&mut ledger, 1);
    apply_user_change(
        &mut ledger,
        0xc1,
        UserChange::RemoveServiceAccount { service_account: SERVER },
    );
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::ScreeningMissing);
}

#[test]
fn signers_require_a_check_that_was_added_after_the_approval() {
    let mut ledger = ledger_with_travel_rule();
    signing(&mut ledger, 1);
    require_check(&mut ledger, "own", ScreeningCheck::Ownership);
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::ScreeningMissing);
}

#[test]
fn a_screening_refusal_releases_the_hold() {
    for approved in [false, true] {
        let mut ledger = ledger_with_travel_rule();
        ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
        ledger.refused(refuse(1), ErrorCode::TransferState);
        if approved {
            record_result(&mut ledger, about(1), ScreeningVerdict::Clear);
            ledger.execute(clear(1)).unwrap();
            ledger.approve(transfer_proposal(1), &[ANN, BEN]);
            ledger.refused(refuse(1), ErrorCode::TransferState);
        }
        record_result(&mut ledger, about(1), ScreeningVerdict::Refuse);
        ledger.execute(refuse(1)).unwrap();
        assert_eq!(
            (ledger.state.transfers[&transfer(1)].name(), locked_amount(&ledger)),
            ("refused", 0)
        );
    }
}

/// Returns a ledger in which transfers that were pending screening have been refused, canceled and
/// expired.
pub(crate) fn ended() -> TestLedger {
    let mut ledger = ledger_with_travel_rule();
    ledger.execute(ledger.request(3, LTC_WALLET, 1_000)).unwrap();
    record_result(&mut ledger, about(3), ScreeningVerdict::Refuse);
    ledger.execute(refuse(3)).unwrap();
    for n in [1, 2] {
        ledger.execute(ledger.request(n, LTC_WALLET, 1_000)).unwrap();
    }
    let transfer = transfer(1);
    ledger.refused(Command::ExpireTransfer { transfer }, ErrorCode::TransferState);
    ledger.refused(Command::CancelTransfer { transfer, user: ANN }, ErrorCode::NotTheInitiator);
    ledger.execute(Command::CancelTransfer { transfer, user: INITIATOR }).unwrap();
    ledger.wait(HOUR);
    record_result(&mut ledger, about(2), ScreeningVerdict::Clear);
    ledger.refused(clear(2), ErrorCode::ProposalExpiry);
    ledger.execute(Command::ExpireTransfer { transfer: crate::names::transfer(2) }).unwrap();
    ledger
}

#[test]
fn an_uncleared_transfer_ends_by_expiry_or_by_its_initiator() {
    assert_eq!(locked_amount(&ended()), 0);
}

/// Refuses results that were altered after signing, come from another author, concern an unknown
/// transfer, are dated in the future or are replayed.
#[test]
fn only_the_compliance_server_responds_to_open_checks() {
    let mut ledger = ledger_with_travel_rule();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let right = signed_by_server(&ledger, ledger.now, about(1), ScreeningVerdict::Clear);
    let ScreeningAuthor::Server { until, signed } = right.author.clone() else { unreachable!() };
    let signed_as = |until, signed| ScreeningResult {
        author: ScreeningAuthor::Server { until, signed },
        ..right.clone()
    };
    for (wrong, code) in [
        (
            ScreeningResult { check: ScreeningCheck::Ownership, ..right.clone() },
            ErrorCode::ScreeningInvalid,
        ),
        (ScreeningResult { about: about(2), ..right.clone() }, ErrorCode::ScreeningInvalid),
        (
            ScreeningResult { record: Some(Digest([1; 32])), ..right.clone() },
            ErrorCode::ScreeningInvalid,
        ),
        (signed_as(ledger.now.plus_seconds(999_999), signed.clone()), ErrorCode::ScreeningInvalid),
        (
            signed_as(until, ServiceAccountSignature { service_account: COM, ..signed }),
            ErrorCode::RoleMissing,
        ),
        (
            signed_by_server(&ledger, ledger.now, about(2), ScreeningVerdict::Clear),
            ErrorCode::ScreeningInvalid,
        ),
        (
            signed_by_server(
                &ledger,
                ledger.now.plus_seconds(HOUR),
                about(1),
                ScreeningVerdict::Clear,
            ),
            ErrorCode::ScreeningInvalid,
        ),
        (
            ScreeningResult {
                author: ScreeningAuthor::Officers { proposal: proposal_id(1) },
                ..right.clone()
            },
            ErrorCode::ScreeningInvalid,
        ),
    ] {
        ledger.refused(Command::RecordScreening(wrong), code);
    }
    ledger.execute(Command::RecordScreening(right.clone())).unwrap();
    record_result(&mut ledger, about(1), ScreeningVerdict::Refuse);
    ledger.refused(Command::RecordScreening(right), ErrorCode::ScreeningInvalid);
}

#[test]
fn golden_screening_messages_match_the_golden_files() {
    let mut ledger = ledger_with_travel_rule();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let waiting = signed_by_server(
        &ledger,
        ledger.now,
        about(1),
        ScreeningVerdict::Waiting(Party::Counterparty),
    );
    let record = Some(Digest([6; 32]));
    let text =
        approval_message::screening(&ledger.state, LOG, &ScreeningResult { record, ..waiting });
    same_text("screening.v1.txt", &text);
    ledger.execute(propose_manual_screening(&ledger, 1, about(1))).unwrap();
    same_text(
        "approve-screening.v1.txt",
        &ledger.approval_message(proposal_id(1), BEN, Vote::Approve),
    );
}

/// Returns a ledger with a proposal to clear a transfer manually, which has one of its two
/// approvals.
pub(crate) fn cleared_by_officers() -> TestLedger {
    let mut ledger = ledger_with_travel_rule();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.execute(propose_manual_screening(&ledger, 1, about(1))).unwrap();
    ledger.approve(proposal_id(1), &[BEN]);
    ledger
}

/// Builds proposal `n` to clear the Travel Rule check manually.
fn propose_manual_screening(ledger: &TestLedger, n: u128, about: ScreeningSubject) -> Command {
    propose_screening(ledger, n, about, ScreeningCheck::TravelRule)
}

#[test]
fn the_compliance_server_proposes_only_passkeys_of_officers() {
    let ledger = ledger_with_compliance_server();
    let governance = ledger.state.governance.in_force().unwrap();
    let key = public(&key_of(Uuid::from_u128(0xc1)));
    let passkey = ApprovalKey::WebAuthn {
        key: key.clone(),
        credential: key.clone(),
        rp_id: "officers.example".to_owned(),
        origin: "https://officers.example".to_owned(),
    };
    let add = |user, key: &ApprovalKey| UserChange::AddKey { user, key: key.clone() };
    let check_may_propose = |initiator, change| {
        governance.check_may_propose(initiator, &Subject::Users(change)).is_ok()
    };
    assert!(check_may_propose(SERVER, add(COM, &passkey)));
    assert!(!check_may_propose(SERVER, add(OLA, &passkey)), "Ola is not a compliance officer");
    assert!(!check_may_propose(SERVER, add(COM, &ApprovalKey::Ed25519 { key })));
    assert!(!check_may_propose(SERVER, UserChange::Remove { user: COM }));
    assert!(!check_may_propose(COM, add(COM, &passkey)), "the role alone isn't enough");
}

#[test]
fn manual_screening_needs_two_approvers_other_than_the_initiator() {
    let mut ledger = ledger_with_travel_rule();
    let Command::RequestTransfer { intent, proposal, expires_at, .. } =
        ledger.request(1, LTC_WALLET, 1_000)
    else {
        unreachable!()
    };
    ledger
        .execute(Command::RequestTransfer { intent, proposal, initiator: ANN, expires_at })
        .unwrap();
    let Command::Propose { proposal, subject, expires_at, .. } =
        propose_manual_screening(&ledger, 1, about(1))
    else {
        unreachable!()
    };
    let by_initiator = Command::Propose { proposal, subject, initiator: INITIATOR, expires_at };
    ledger.refused(by_initiator, ErrorCode::RoleMissing);
    ledger.execute(propose_manual_screening(&ledger, 1, about(1))).unwrap();
    ledger.refused(ledger.vote(proposal_id(1), ANN, Vote::Approve), ErrorCode::ApproverNotInGroup);
    ledger.approve(proposal_id(1), &[BEN]);
    ledger.refused(clear(1), ErrorCode::ScreeningMissing);
    ledger.approve(proposal_id(1), &[CAT]);
    ledger.execute(clear(1)).unwrap();
    // A screening service that recovers can't reset a manual decision to waiting, but it can still
    // refuse.
    ledger.wait(1);
    let waiting =
        signed_by_server(&ledger, ledger.now, about(1), ScreeningVerdict::Waiting(Party::Service));
    ledger.refused(Command::RecordScreening(waiting), ErrorCode::ScreeningInvalid);
    record_result(&mut ledger, about(1), ScreeningVerdict::Refuse);
}

#[test]
fn manual_screening_requires_a_compliance_quorum() {
    let mut ledger = TestLedger::with_officers();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.refused(propose_manual_screening(&ledger, 1, about(1)), ErrorCode::PolicyInvalid);
}

#[test]
fn a_clear_address_counts_for_its_own_client_only() {
    let mut ledger = ledger_with_travel_rule();
    let network = LTC.network();
    let address = address("rltc1qexchange");
    let about_address =
        |client| ScreeningSubject::Address { network, address: address.clone(), client };
    record_result(
        &mut ledger,
        about_address(ClientId(Uuid::from_u128(0x51))),
        ScreeningVerdict::Clear,
    );
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.refused(clear(1), ErrorCode::ScreeningMissing);
    record_result(&mut ledger, about_address(CLIENT), ScreeningVerdict::Clear);
    ledger.execute(clear(1)).unwrap();
}

/// Returns the Litecoin account's total balance.
fn total(ledger: &TestLedger) -> u128 {
    ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().total.units()
}

#[test]
fn a_deposit_is_credited_once_it_is_confirmed_and_cleared() {
    let mut ledger = ledger_with_travel_rule();
    let before = total(&ledger);
    let (deposit, seen) = seen(LTC_WALLET, 9, 5_000);
    let credit = Command::CreditDeposit { deposit, confirmations: 3 };
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(credit.clone()).unwrap();
    assert!(matches!(
        ledger.state.deposits[&deposit],
        Deposit::PendingScreening { confirmations: 3, .. }
    ));
    assert_eq!(ledger.execute(credit.clone()).unwrap(), []);
    assert_eq!(ledger.state.deposits_pending_screening, [deposit].into());
    record_result(&mut ledger, ScreeningSubject::Deposit(deposit), ScreeningVerdict::Clear);
    assert_eq!(total(&ledger), before);
    ledger.execute(credit).unwrap();
    assert_eq!(total(&ledger), before + 5_000);
    assert!(ledger.state.deposits_pending_screening.is_empty());
}

/// A different transaction can pay the same address in the replacement block.
#[test]
fn after_a_reorg_a_deposit_must_be_cleared_again() {
    let mut ledger = ledger_with_travel_rule();
    let (deposit, seen) = seen(LTC_WALLET, 9, 5_000);
    let credit = Command::CreditDeposit { deposit, confirmations: 3 };
    ledger.execute(Command::SeeDeposit { deposit, seen: seen.clone() }).unwrap();
    record_result(&mut ledger, ScreeningSubject::Deposit(deposit), ScreeningVerdict::Clear);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    ledger.execute(credit).unwrap();
    assert!(matches!(ledger.state.deposits[&deposit], Deposit::PendingScreening { .. }));
    let other = DepositId::derive(LTC.network(), &format!("{}:0", txid(10)));
    ledger.refused(
        Command::RecordScreening(signed_by_server(
            &ledger,
            ledger.now,
            ScreeningSubject::Deposit(other),
            ScreeningVerdict::Clear,
        )),
        ErrorCode::ScreeningInvalid,
    );
}

/// A compromised server tries to clear, refuse or expire a pending transfer without grounds, or to
/// record a result in the officers' name.
#[test]
fn forged_screenings_are_refused() {
    let mut ledger = ledger_with_travel_rule();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    let officers = ScreeningResult {
        author: ScreeningAuthor::Officers { proposal: proposal_id(1) },
        ..signed_by_server(&ledger, ledger.now, about(1), ScreeningVerdict::Clear)
    };
    for command in [
        clear(1),
        refuse(1),
        Command::ExpireTransfer { transfer: transfer(1) },
        Command::RecordScreening(officers),
    ] {
        assert!(ledger.execute(command.clone()).is_err(), "{command:?} was accepted");
    }
}

#[test]
fn a_transfer_outside_the_scope_of_a_rule_needs_no_screening() {
    let mut ledger = TestLedger::with_officers();
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    let scope = Scope { assets: [ETH].into(), ..Scope::default() };
    let effect = RuleEffect::Cleared(Cleared {
        check: ScreeningCheck::TravelRule,
        max_age_s: RESULT_MAX_AGE_S,
    });
    policy.rules.push(PolicyRule { scope, ..rule("travel_rule", effect) });
    ledger.execute(Command::TightenPolicy { policy, user: OLA }).unwrap();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
    ledger.execute(ledger.request(2, ETH_WALLET, 1_000)).unwrap();
    assert!(!is_pending_screening(&ledger, 1) && is_pending_screening(&ledger, 2));
}
