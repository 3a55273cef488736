//! Tests sanctions lists in the log, their effect on withdrawals and deposits, and that a
//! compromised server can't suppress them.
//!
//! The compliance server, a separate service account, fetches each list and signs an update
//! (`ListRead`) with the added and removed addresses and the time of its previous update. That
//! chains the updates, so none can be omitted, and signers refuse to sign if the latest is too old.
//! "Listed" means sanctioned here, not allowlisted.

use crate::{
    commands::{intent, seen},
    compliance::*,
    golden::same_text,
    governance::{apply_user_change, proposal_id, propose},
    ledger::*,
    names::*,
};
use strongroom_domain::{
    AccountId, Command, DepositId, Digest, ErrorCode, FreezeId, Intent, ScreeningStatus, Timestamp,
    approval_message::{self, Vote},
    deposit::{Deposit, DepositSeen, HeldOutcome},
    freeze::{self, FreezeScope},
    governance::{Role, ServiceAccountSignature, UserChange},
    policy::lint_reviewers,
    proposal::{AcceptList, HoldDeposit, ProposedScreening, Subject},
    sanctions_lists::ListRead,
    screening::{Party, ScreeningCheck, ScreeningSubject},
    screening_status,
};

/// The source address of the client's LTC deposits.
const SENDER: &str = "rltc1qsender";
/// The destination of LTC withdrawals.
const DESTINATION: &str = "rltc1qexchange";

/// Builds a log in which a list's file shrank from 100 entries to 94. The update is refused until a
/// compliance quorum accepts the file.
pub(crate) fn shrunken() -> TestLedger {
    shrunken_with_message().0
}

/// Like [`shrunken`], and also returns the message that an approver signed.
fn shrunken_with_message() -> (TestLedger, String) {
    let mut ledger = ledger_with_sanctions_list();
    read_list(&mut ledger, &[DESTINATION]);
    ledger.wait(1);
    let read = ListRead { entries: 94, ..list_update(&ledger, &[]) };
    let fewer = signed_list_update(ListRead { removed: [address(DESTINATION)].into(), ..read });
    ledger.refused(fewer.clone(), ErrorCode::ListInvalid);
    let subject = AcceptList { list: label("own"), sha256: Digest([5; 32]) }.into();
    ledger.execute(propose_as_compliance(&ledger, 1, subject)).unwrap();
    let message = ledger.approval_message(proposal_id(1), BEN, Vote::Approve);
    ledger.refused(fewer.clone(), ErrorCode::ListInvalid);
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.execute(fewer).unwrap();
    (ledger, message)
}

#[test]
fn golden_list_that_shrinks_sharply_needs_a_compliance_quorum() {
    let (ledger, message) = shrunken_with_message();
    same_text("approve-accept-list.v1.txt", &message);
    assert_eq!(ledger.state.lists.addresses(&label("own")).count(), 0);
}

/// A compromised compliance server can postdate a file, after which every genuine file is refused
/// as older. A compliance quorum can recover from that.
#[test]
fn two_officers_can_accept_an_older_file() {
    let mut ledger = ledger_with_sanctions_list();
    ledger.wait(1);
    let published = "2100-01-01T00:00:00.000000Z".parse().unwrap();
    ledger
        .execute(signed_list_update(ListRead { published, ..list_update(&ledger, &[]) }))
        .unwrap();
    ledger.wait(1);
    ledger.refused(signed_list_update(list_update(&ledger, &[])), ErrorCode::ListInvalid);
    let subject = AcceptList { list: label("own"), sha256: Digest([5; 32]) }.into();
    ledger.execute(propose_as_compliance(&ledger, 1, subject)).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    read_list(&mut ledger, &[]);
}

/// A compromised server shows an update only to the compliance server, to hide an address from
/// signers. The next update refers to the hidden one, so it is refused in the signers' log.
#[test]
fn no_list_update_can_be_omitted() {
    let mut ledger = ledger_with_sanctions_list();
    let mut shown = ledger.clone();
    read_list(&mut shown, &[SENDER]);
    shown.wait(1);
    let next = signed_list_update(list_update(&shown, &[DESTINATION]));
    ledger.refused(next.clone(), ErrorCode::ListInvalid);
    shown.execute(next).unwrap();
}

#[test]
fn golden_signed_list_update_matches_its_golden_file() {
    let ledger = ledger_with_sanctions_list();
    same_text(
        "list-read.v1.txt",
        &approval_message::list_read(LOG, &list_update(&ledger, &[DESTINATION, SENDER])),
    );
}

#[test]
fn a_withdrawal_to_a_sanctioned_address_is_refused() {
    let mut ledger = ledger_with_sanctions_list();
    read_list(&mut ledger, &[DESTINATION]);
    ledger.refused(ledger.request(1, LTC_WALLET, 1_000), ErrorCode::DestinationListed);
}

/// Such a list is no longer updated, so it would otherwise block its addresses forever.
#[test]
fn a_list_removed_from_the_policy_blocks_nothing() {
    let mut ledger = ledger_with_sanctions_list();
    read_list(&mut ledger, &[DESTINATION]);
    let mut policy = active_policy(&ledger);
    policy.version += 1;
    policy.compliance.as_mut().unwrap().lists.need.clear();
    ledger.execute(propose(&ledger, 1, Subject::PolicyChange(policy))).unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.refused(ledger.request(1, LTC_WALLET, 1_000), ErrorCode::DestinationListed);
    ledger.execute(Command::EnactProposal { proposal: proposal_id(1) }).unwrap();
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
}

#[test]
fn a_destination_that_is_listed_after_the_approval_is_not_paid() {
    let mut ledger = ledger_with_sanctions_list();
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.approve_transfer(2, LTC_WALLET, 1_000);
    assert_eq!(ledger.authorized(1, 1), Ok(()));
    let refuse = Command::RefuseTransfer { transfer: transfer(2) };
    ledger.refused(refuse.clone(), ErrorCode::TransferState);
    read_list(&mut ledger, &[DESTINATION]);
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::DestinationListed);
    let held =
        |ledger: &TestLedger| ledger.state.accounts[&LTC_ACCOUNT].active().unwrap().holds.len();
    assert_eq!(held(&ledger), 2);
    ledger.execute(refuse).unwrap();
    assert_eq!(held(&ledger), 1, "the refused transfer's hold is released");
}

/// Signers fail closed, because the server could be withholding newer updates.
#[test]
fn signers_refuse_to_pay_while_a_needed_list_is_too_old() {
    let mut ledger = ledger_with_sanctions_list();
    ledger.wait(LIST_MAX_AGE_S / 2);
    ledger.start_signing(1, LTC_WALLET, 1_000);
    ledger.wait(LIST_MAX_AGE_S / 2 + 1);
    assert_eq!(ledger.authorized(1, 1).unwrap_err().code, ErrorCode::ScreeningMissing);
    read_list(&mut ledger, &[]);
    assert_eq!(ledger.authorized(1, 1), Ok(()));
}

#[test]
fn list_updates_must_be_newer_consistent_and_signed_by_the_compliance_server() {
    let mut ledger = ledger_with_sanctions_list();
    let before = signed_list_update(list_update(&ledger, &[]));
    ledger.wait(60);
    let named = signed_list_update(list_update(&ledger, &[SENDER]));
    let first = ledger.execute(named.clone()).unwrap();
    assert_eq!((first.len(), ledger.execute(named)), (1, Ok(Vec::new())), "idempotent");
    ledger.refused(before, ErrorCode::ListInvalid);
    ledger.wait(60);
    let right = list_update(&ledger, &[]);
    let at = |at: Timestamp| ServiceAccountSignature { at, ..right.signed.clone() };
    for (wrong, reason) in [
        (
            ListRead { published: "2026-11-01T00:00:00.000000Z".parse().unwrap(), ..right.clone() },
            "older file",
        ),
        (ListRead { added: [address(SENDER)].into(), ..right.clone() }, "named already"),
        (ListRead { removed: [address(DESTINATION)].into(), ..right.clone() }, "not named"),
        (
            ListRead { signed: at(ledger.now.plus_seconds(LIST_MAX_AGE_S)), ..right.clone() },
            "of the future",
        ),
    ] {
        let refusal = ledger.execute(signed_list_update(wrong)).expect_err(reason);
        assert_eq!(refusal.code, ErrorCode::ListInvalid, "{reason}");
    }
    ledger.refused(Command::ReadList(right.clone()), ErrorCode::ScreeningInvalid);
    let service_account = ServiceAccountSignature { service_account: COM, ..right.signed.clone() };
    ledger.refused(
        Command::ReadList(ListRead { signed: service_account, ..right }),
        ErrorCode::RoleMissing,
    );
}

/// An entry has limited space, so a large update is split. `rest` counts the changes still to come.
#[test]
fn a_list_in_several_entries_is_current_after_the_last_one() {
    let mut ledger = ledger_with_sanctions_list();
    let rules = active_policy(&ledger).compliance.unwrap().lists;
    ledger.wait(LIST_MAX_AGE_S);
    ledger
        .execute(signed_list_update(ListRead { rest: 1, ..list_update(&ledger, &[SENDER]) }))
        .unwrap();
    ledger.wait(1);
    assert!(!ledger.state.lists.are_current(&rules, ledger.now));
    let named = ledger.state.lists.list_containing(&address(SENDER), &rules);
    assert!(named.is_some(), "a partial update takes effect immediately");
    read_list(&mut ledger, &[DESTINATION]);
    assert!(ledger.state.lists.are_current(&rules, ledger.now));
}

/// Records deposit `n` with enough confirmations, and asserts that it is pending screening. `None`
/// means that its source addresses are unknown.
fn arrive(ledger: &mut TestLedger, n: u8, source_addresses: Option<&[&str]>) -> DepositId {
    let (deposit, seen) = seen(LTC_WALLET, n, 5_000);
    let source_addresses = source_addresses
        .map(|source_addresses| source_addresses.iter().map(|text| address(text)).collect());
    ledger
        .execute(Command::SeeDeposit { deposit, seen: DepositSeen { source_addresses, ..seen } })
        .unwrap();
    ledger.execute(credit(deposit)).unwrap();
    assert!(matches!(ledger.state.deposits[&deposit], Deposit::PendingScreening { .. }));
    deposit
}

fn credit(deposit: DepositId) -> Command {
    Command::CreditDeposit { deposit, confirmations: 3 }
}

/// Returns the party whose action the deposit's sanctions check awaits, if any.
fn waits_on(ledger: &TestLedger, deposit: DepositId) -> Option<Party> {
    match screening_status(&ledger.state, &ScreeningSubject::Deposit(deposit), ledger.now).unwrap()
    {
        ScreeningStatus::Waits(waits) => waits.get(&ScreeningCheck::Lists).copied(),
        ScreeningStatus::Clear => None,
        ScreeningStatus::Refused(refusal) => panic!("{refusal}"),
    }
}

fn is_credited(ledger: &TestLedger, deposit: DepositId) -> bool {
    matches!(ledger.state.deposits[&deposit], Deposit::Credited(_))
}

#[test]
fn a_deposit_from_an_unlisted_address_is_credited_while_lists_are_current() {
    let mut ledger = ledger_with_sanctions_list();
    let deposit = arrive(&mut ledger, 9, Some(&[SENDER]));
    assert_eq!(waits_on(&ledger, deposit), None);
    let lists =
        propose_screening(&ledger, 1, ScreeningSubject::Deposit(deposit), ScreeningCheck::Lists);
    ledger.refused(lists, ErrorCode::ScreeningInvalid);
    ledger.wait(2 * LIST_MAX_AGE_S);
    assert_eq!(waits_on(&ledger, deposit), Some(Party::Service));
    read_list(&mut ledger, &[]);
    ledger.execute(credit(deposit)).unwrap();
    assert!(is_credited(&ledger, deposit));
}

/// A sanctioned address can send dust at will. Screening services charge for each response, and an
/// inconclusive one would raise an alert.
#[test]
fn a_deposit_from_a_sanctioned_address_skips_other_screening() {
    let mut ledger = ledger_with_sanctions_list();
    require_check(&mut ledger, "travel_rule", ScreeningCheck::TravelRule);
    read_list(&mut ledger, &[SENDER]);
    for n in 9..12 {
        let deposit = arrive(&mut ledger, n, Some(&[SENDER]));
        let clearing =
            screening_status(&ledger.state, &ScreeningSubject::Deposit(deposit), ledger.now);
        assert_eq!(
            clearing,
            Ok(ScreeningStatus::Waits([(ScreeningCheck::Lists, Party::Human)].into()))
        );
    }
    ledger.execute(ledger.request(1, LTC_WALLET, 1_000)).unwrap();
}

/// The two approvals that clear other deposits are not enough. Crediting this one requires a
/// license or an authority's order, so it takes the larger quorum that lifts freezes.
#[test]
fn a_deposit_from_a_sanctioned_address_needs_the_release_quorum() {
    let mut ledger = ledger_with_sanctions_list();
    read_list(&mut ledger, &[SENDER]);
    let deposit = arrive(&mut ledger, 9, Some(&["rltc1qother", SENDER]));
    assert_eq!(waits_on(&ledger, deposit), Some(Party::Human));
    assert_eq!(ledger.execute(credit(deposit)).unwrap(), []);
    ledger
        .execute(propose_screening(
            &ledger,
            1,
            ScreeningSubject::Deposit(deposit),
            ScreeningCheck::Lists,
        ))
        .unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    assert_eq!(ledger.execute(credit(deposit)).unwrap(), []);
    ledger.approve(proposal_id(1), &[CAT]);
    ledger.execute(credit(deposit)).unwrap();
    assert!(is_credited(&ledger, deposit));
}

/// The sender is sanctioned while the proposal to return the deposit is open, so the larger release
/// quorum must approve it too.
/// Dan is in the release quorum, but can't open the compliance console.
#[test]
fn only_approvers_who_can_see_the_evidence_release_a_deposit() {
    let mut ledger = ledger_with_sanctions_list();
    read_list(&mut ledger, &["rltc1qlisted"]);
    let deposit = arrive(&mut ledger, 7, Some(&["rltc1qlisted"]));
    let (about, check) = (ScreeningSubject::Deposit(deposit), ScreeningCheck::Lists);
    let subject = Subject::from(ProposedScreening { about, check, record: Digest([6; 32]) });
    let (proposal, expires_at) = (proposal_id(1), ledger.in_an_hour());
    let open = Command::Propose { proposal, subject, initiator: COM, expires_at };

    let mut understaffed = ledger.clone();
    let (roles, groups) = ([Role::Approver].into(), [label("treasury")].into());
    apply_user_change(&mut understaffed, 9, UserChange::ChangeRights { user: CAT, roles, groups });
    understaffed.refused(open.clone(), ErrorCode::ScreeningInvalid);
    let findings = |ledger: &TestLedger| {
        let governance = ledger.state.governance.in_force().unwrap();
        lint_reviewers(&governance.policy, &governance.quorums, &governance.reviewer_groups()).len()
    };
    assert!(findings(&ledger) == 0 && findings(&understaffed) > 0);

    ledger.run(open);
    let text = ledger.approval_message(proposal, ANN, Vote::Approve);
    for line in ["\nRELEASE  ", "\nMatch:        exact", "rltc1qlisted, WHICH IS SANCTIONED"] {
        assert!(text.contains(line), "{text}");
    }
    ledger.refused(ledger.vote(proposal, DAN, Vote::Approve), ErrorCode::ApproverNotInGroup);
    ledger.approve(proposal, &[ANN, BEN, CAT]);
    assert_eq!(waits_on(&ledger, deposit), None);
}

#[test]
fn two_officers_cannot_return_a_deposit_from_a_sanctioned_sender() {
    let mut ledger = ledger_with_sanctions_list();
    let deposit = arrive(&mut ledger, 9, Some(&[SENDER]));
    let ending = HeldOutcome::Returned;
    let to = address(DESTINATION);
    let record = Digest([6; 32]);
    let subject = HoldDeposit { deposit, ending, to, record }.into();
    ledger.execute(propose_as_compliance(&ledger, 1, subject)).unwrap();
    ledger.approve(proposal_id(1), &[ANN]);
    read_list(&mut ledger, &[SENDER]);
    for (approver, is_held) in [(BEN, false), (CAT, true)] {
        ledger.approve(proposal_id(1), &[approver]);
        assert_eq!(ledger.state.accounts.contains_key(&AccountId::held(deposit)), is_held);
    }
}

/// The other checks still run, because compliance officers need their results to decide on the
/// deposit.
#[test]
fn a_deposit_with_unknown_source_addresses_gets_all_screening_checks() {
    let mut ledger = ledger_with_sanctions_list();
    require_check(&mut ledger, "travel_rule", ScreeningCheck::TravelRule);
    let deposit = arrive(&mut ledger, 9, None);
    let clearing = screening_status(&ledger.state, &ScreeningSubject::Deposit(deposit), ledger.now);
    let waits =
        [(ScreeningCheck::TravelRule, Party::Service), (ScreeningCheck::Lists, Party::Human)];
    assert_eq!(clearing, Ok(ScreeningStatus::Waits(waits.into())));
}

#[test]
fn a_deposit_with_unknown_source_addresses_needs_two_officers() {
    let mut ledger = ledger_with_sanctions_list();
    let deposit = arrive(&mut ledger, 9, None);
    assert_eq!(waits_on(&ledger, deposit), Some(Party::Human));
    ledger
        .execute(propose_screening(
            &ledger,
            1,
            ScreeningSubject::Deposit(deposit),
            ScreeningCheck::Lists,
        ))
        .unwrap();
    ledger.approve(proposal_id(1), &[ANN, BEN]);
    ledger.execute(credit(deposit)).unwrap();
    assert!(is_credited(&ledger, deposit));
}

/// The addresses are the test vectors of CIP-19.
#[test]
fn another_stake_part_evades_neither_a_list_nor_a_freeze() {
    let base = "addr1qx2fxv2umyhttkxyxp8x0dlpdt3k6cwng5pxj3jhsydzer3n0d3vllmyqwsx5wktcd8cc3sq835lu7drv2xwl2wywfgse35a3x";
    let script_stake = "addr1yx2fxv2umyhttkxyxp8x0dlpdt3k6cwng5pxj3jhsydzerkr0vd4msrxnuwnccdxlhdjar77j6lg0wypcc9uar5d2shs2z78ve";
    let enterprise = "addr1vx2fxv2umyhttkxyxp8x0dlpdt3k6cwng5pxj3jhsydzers66hrl8";
    let other_spender = "addr1z8phkx6acpnf78fuvxn0mkew3l0fd058hzquvz7w36x4gten0d3vllmyqwsx5wktcd8cc3sq835lu7drv2xwl2wywfgs9yc0hh";
    let mut ledger = ledger_with_sanctions_list();
    read_list(&mut ledger, &[base]);
    let scope = FreezeScope::Destination { network: LTC.network(), address: address(base) };
    let (freeze, reason) = (FreezeId(OLA.0), "theft".to_owned());
    ledger.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
    let rules = active_policy(&ledger).compliance.unwrap().lists;
    for text in [base, script_stake, enterprise, other_spender] {
        let is_blocked = text != other_spender;
        assert_eq!(
            ledger.state.lists.list_containing(&address(text), &rules).is_some(),
            is_blocked
        );
        let payment = Intent { destination: address(text), ..intent(1, LTC_WALLET, 1_000) };
        assert_eq!(ledger.state.freezes.check(&payment, CLIENT).is_err(), is_blocked);
    }
}
