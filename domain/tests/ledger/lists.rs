//! Sanctions lists in the log, and what a hostile server can't do about them. The compliance server
//! reads the lists, and signs which addresses were added and removed, and when it read them before.
//! So no change can be left out, and signers refuse to pay if the last reading is too old.

use crate::{
    book::*,
    clearances::{SERVER, ask_by_compliance, ask_officers, book_with_compliance_server, demand},
    commands::seen,
    golden::same_text,
    governance::{proposal_id, propose},
    institution::*,
    names::*,
};
use strongroom_domain::{
    ClearanceStatus, Command, DepositId, Digest, Rule, Timestamp,
    charter::Signed,
    clearance::{About, Check, Party},
    clearance_status,
    deposit::{Deposit, DepositSeen, WithheldOutcome},
    lists::ListRead,
    policy::{ComplianceRules, KeepYears, ListRules},
    proposal::{AcceptList, Subject, Withhold},
    statement::{self, Answer},
};

/// How old a list may be.
const FRESH_S: u64 = 3_600;
/// The client on Litecoin is often paid from here.
const SENDER: &str = "rltc1qsender";
/// Where transfers of LTC go.
const DESTINATION: &str = "rltc1qexchange";

/// An institution that needs one list, which names nobody.
fn book_with_sanctions_list() -> Book {
    let mut book = book_with_compliance_server();
    let mut policy = standing_policy(&book);
    policy.version += 1;
    let lists = ListRules { need: [label("own")].into(), max_age_s: FRESH_S, names_at: 92 };
    policy.compliance = Some(ComplianceRules {
        lists,
        keep_years: KeepYears::EU,
        services: [].into(),
        clients: None,
        travel_rule: None,
        sample: None,
    });
    book.put(Command::TightenPolicy { policy, person: OLA }).unwrap();
    read_list(&mut book, &[]);
    book
}

/// What the compliance server reads now in a file with 100 entries, without its signature.
fn read(book: &Book, added: &[&str]) -> ListRead {
    ListRead {
        list: label("own"),
        published: book.now,
        sha256: Digest([5; 32]),
        entries: 100,
        added: added.iter().map(|text| address(text)).collect(),
        removed: [].into(),
        rest: 0,
        after: book.state.lists.known().get(&label("own")).map(|list| list.at),
        signed: Signed { machine: SERVER, at: book.now, signature: no_signature() },
    }
}

fn signed(read: ListRead) -> Command {
    let signature = sign(&key_of(SERVER.0), &statement::list_read(LOG, &read));
    Command::ReadList(ListRead { signed: Signed { signature, ..read.signed.clone() }, ..read })
}

/// Adds addresses to the list.
fn read_list(book: &mut Book, added: &[&str]) {
    book.wait(1);
    book.put(signed(read(book, added))).unwrap();
}

/// A log in which officers have accepted a file that lacks many entries.
pub(crate) fn shrunken() -> Book {
    let mut book = book_with_sanctions_list();
    read_list(&mut book, &[DESTINATION]);
    book.wait(1);
    let read = ListRead { entries: 94, ..read(&book, &[]) };
    let fewer = signed(ListRead { removed: [address(DESTINATION)].into(), ..read });
    book.refused(fewer.clone(), Rule::ListInvalid);
    let subject = AcceptList { list: label("own"), sha256: Digest([5; 32]) }.into();
    book.put(ask_by_compliance(&book, 1, subject)).unwrap();
    same_text("approve-accept-list.v1.txt", &book.statement(proposal_id(1), BEN, Answer::Approve));
    book.refused(fewer.clone(), Rule::ListInvalid);
    book.approve(proposal_id(1), &[ANN, BEN]);
    book.put(fewer).unwrap();
    book
}

#[test]
fn a_file_that_lacks_many_entries_needs_two_officers() {
    let book = shrunken();
    assert_eq!(book.state.lists.addresses(&label("own")).count(), 0);
}

/// A compromised compliance server can date a file in the future, after which all right ones are older.
#[test]
fn two_officers_can_accept_an_older_file() {
    let mut book = book_with_sanctions_list();
    book.wait(1);
    let published = "2100-01-01T00:00:00.000000Z".parse().unwrap();
    book.put(signed(ListRead { published, ..read(&book, &[]) })).unwrap();
    book.wait(1);
    book.refused(signed(read(&book, &[])), Rule::ListInvalid);
    let subject = AcceptList { list: label("own"), sha256: Digest([5; 32]) }.into();
    book.put(ask_by_compliance(&book, 1, subject)).unwrap();
    book.approve(proposal_id(1), &[ANN, BEN]);
    read_list(&mut book, &[]);
}

/// A hostile server shows an entry to the compliance server only, so that signers don't know the address.
#[test]
fn no_entry_about_a_list_can_be_left_out() {
    let mut book = book_with_sanctions_list();
    let mut shown = book.clone();
    read_list(&mut shown, &[SENDER]);
    shown.wait(1);
    let next = signed(read(&shown, &[DESTINATION]));
    book.refused(next.clone(), Rule::ListInvalid);
    shown.put(next).unwrap();
}

#[test]
fn the_compliance_server_signs_a_whole_text_about_a_list() {
    let book = book_with_sanctions_list();
    same_text("list-read.v1.txt", &statement::list_read(LOG, &read(&book, &[DESTINATION, SENDER])));
}

#[test]
fn nobody_can_ask_to_pay_a_listed_address() {
    let mut book = book_with_sanctions_list();
    read_list(&mut book, &[DESTINATION]);
    book.refused(book.request(1, LTC_WALLET, 1_000), Rule::DestinationListed);
}

/// Nobody reads it any more, so it would name its addresses for ever.
#[test]
fn a_list_that_the_policy_needs_no_more_forbids_nothing() {
    let mut book = book_with_sanctions_list();
    read_list(&mut book, &[DESTINATION]);
    let mut policy = standing_policy(&book);
    policy.version += 1;
    policy.compliance.as_mut().unwrap().lists.need.clear();
    book.put(propose(&book, 1, Subject::PolicyChange(policy))).unwrap();
    book.approve(proposal_id(1), &[ANN, BEN]);
    book.refused(book.request(1, LTC_WALLET, 1_000), Rule::DestinationListed);
    book.put(Command::EnactPolicy { proposal: proposal_id(1) }).unwrap();
    book.put(book.request(1, LTC_WALLET, 1_000)).unwrap();
}

#[test]
fn a_destination_that_is_listed_after_the_approval_is_not_paid() {
    let mut book = book_with_sanctions_list();
    book.start_signing(1, LTC_WALLET, 1_000);
    book.approve_transfer(2, LTC_WALLET, 1_000);
    assert_eq!(book.authorised(1, 1), Ok(()));
    let refuse = Command::RefuseTransfer { transfer: transfer(2) };
    book.refused(refuse.clone(), Rule::TransferState);
    read_list(&mut book, &[DESTINATION]);
    assert_eq!(book.authorised(1, 1).unwrap_err().rule, Rule::DestinationListed);
    let held = |book: &Book| book.state.accounts[&LTC_ACCOUNT].claim().unwrap().holds.len();
    assert_eq!(held(&book), 2);
    book.put(refuse).unwrap();
    assert_eq!(held(&book), 1, "its money is free again");
}

/// The server could hide the entries about newer lists.
#[test]
fn signers_refuse_to_pay_while_a_needed_list_is_too_old() {
    let mut book = book_with_sanctions_list();
    book.wait(FRESH_S / 2);
    book.start_signing(1, LTC_WALLET, 1_000);
    book.wait(FRESH_S / 2 + 1);
    assert_eq!(book.authorised(1, 1).unwrap_err().rule, Rule::ClearanceMissing);
    read_list(&mut book, &[]);
    assert_eq!(book.authorised(1, 1), Ok(()));
}

#[test]
fn only_the_compliance_server_reads_lists_and_only_newer_ones() {
    let mut book = book_with_sanctions_list();
    let before = signed(read(&book, &[]));
    book.wait(60);
    let named = signed(read(&book, &[SENDER]));
    let first = book.put(named.clone()).unwrap();
    assert_eq!((first.len(), book.put(named)), (1, Ok(Vec::new())), "it is repeated");
    book.refused(before, Rule::ListInvalid);
    book.wait(60);
    let right = read(&book, &[]);
    let at = |at: Timestamp| Signed { at, ..right.signed.clone() };
    for (wrong, reason) in [
        (
            ListRead { published: "2026-11-01T00:00:00.000000Z".parse().unwrap(), ..right.clone() },
            "older file",
        ),
        (ListRead { added: [address(SENDER)].into(), ..right.clone() }, "named already"),
        (ListRead { removed: [address(DESTINATION)].into(), ..right.clone() }, "not named"),
        (ListRead { signed: at(book.now.plus_seconds(FRESH_S)), ..right.clone() }, "of the future"),
    ] {
        let refusal = book.put(signed(wrong)).expect_err(reason);
        assert_eq!(refusal.rule, Rule::ListInvalid, "{reason}");
    }
    book.refused(Command::ReadList(right.clone()), Rule::ClearanceInvalid);
    let machine = Signed { machine: COM, ..right.signed.clone() };
    book.refused(Command::ReadList(ListRead { signed: machine, ..right }), Rule::RoleMissing);
}

/// An entry has limited space.
#[test]
fn a_list_in_several_entries_is_current_after_the_last_one() {
    let mut book = book_with_sanctions_list();
    let rules = standing_policy(&book).compliance.unwrap().lists;
    book.wait(FRESH_S);
    book.put(signed(ListRead { rest: 1, ..read(&book, &[SENDER]) })).unwrap();
    book.wait(1);
    assert!(!book.state.lists.are_current(&rules, book.now));
    let named = book.state.lists.naming(&address(SENDER), &rules);
    assert!(named.is_some(), "what is known counts at once");
    read_list(&mut book, &[DESTINATION]);
    assert!(book.state.lists.are_current(&rules, book.now));
}

/// Sees a deposit with enough confirmations from these senders.
fn arrive(book: &mut Book, n: u8, senders: Option<&[&str]>) -> DepositId {
    let (deposit, seen) = seen(LTC_WALLET, n, 5_000);
    let senders = senders.map(|senders| senders.iter().map(|text| address(text)).collect());
    book.put(Command::SeeDeposit { deposit, seen: DepositSeen { senders, ..seen } }).unwrap();
    book.put(credit(deposit)).unwrap();
    assert!(matches!(book.state.deposits[&deposit], Deposit::Checking { .. }));
    deposit
}

fn credit(deposit: DepositId) -> Command {
    Command::CreditDeposit { deposit, confirmations: 3 }
}

/// Whom the deposit is waiting for because of the lists.
fn waits_on(book: &Book, deposit: DepositId) -> Option<Party> {
    match clearance_status(&book.state, &About::Deposit(deposit), book.now).unwrap() {
        ClearanceStatus::Waits(waits) => waits.get(&Check::Lists).copied(),
        ClearanceStatus::Clear => None,
        ClearanceStatus::Refused(refusal) => panic!("{refusal}"),
    }
}

fn is_credited(book: &Book, deposit: DepositId) -> bool {
    matches!(book.state.deposits[&deposit], Deposit::Credited(_))
}

#[test]
fn a_deposit_from_others_is_credited_while_lists_are_current() {
    let mut book = book_with_sanctions_list();
    let deposit = arrive(&mut book, 9, Some(&[SENDER]));
    assert_eq!(waits_on(&book, deposit), None);
    let lists = ask_officers(&book, 1, About::Deposit(deposit), Check::Lists);
    book.refused(lists, Rule::ClearanceInvalid);
    book.wait(2 * FRESH_S);
    assert_eq!(waits_on(&book, deposit), Some(Party::Service));
    read_list(&mut book, &[]);
    book.put(credit(deposit)).unwrap();
    assert!(is_credited(&book, deposit));
}

/// Anybody can send dust from there. Services take fees for their answers, and a doubtful one would raise an alarm.
#[test]
fn nobody_else_is_asked_about_deposits_from_a_listed_address() {
    let mut book = book_with_sanctions_list();
    demand(&mut book, "travel-rule", Check::TravelRule);
    read_list(&mut book, &[SENDER]);
    for n in 9..12 {
        let deposit = arrive(&mut book, n, Some(&[SENDER]));
        let clearing = clearance_status(&book.state, &About::Deposit(deposit), book.now);
        assert_eq!(clearing, Ok(ClearanceStatus::Waits([(Check::Lists, Party::People)].into())));
    }
    book.put(book.request(1, LTC_WALLET, 1_000)).unwrap();
}

/// Two approvals, which clear other deposits, are too few. Crediting this one needs a licence or an authority's order,
/// so the larger quorum that lifts freezes decides.
#[test]
fn a_deposit_from_a_listed_address_needs_those_who_lift_freezes() {
    let mut book = book_with_sanctions_list();
    read_list(&mut book, &[SENDER]);
    let deposit = arrive(&mut book, 9, Some(&["rltc1qother", SENDER]));
    assert_eq!(waits_on(&book, deposit), Some(Party::People));
    assert_eq!(book.put(credit(deposit)).unwrap(), []);
    book.put(ask_officers(&book, 1, About::Deposit(deposit), Check::Lists)).unwrap();
    book.approve(proposal_id(1), &[ANN, BEN]);
    assert_eq!(book.put(credit(deposit)).unwrap(), []);
    book.approve(proposal_id(1), &[CAT]);
    book.put(credit(deposit)).unwrap();
    assert!(is_credited(&book, deposit));
}

/// Two officers wanted to return it, and were asked before that.
#[test]
fn two_officers_cannot_return_a_deposit_to_a_listed_sender() {
    let mut book = book_with_sanctions_list();
    let deposit = arrive(&mut book, 9, Some(&[SENDER]));
    let ending = WithheldOutcome::Returned;
    let to = address(DESTINATION);
    let record = Digest([6; 32]);
    let subject = Withhold { deposit, ending, to, record }.into();
    book.put(ask_by_compliance(&book, 1, subject)).unwrap();
    book.approve(proposal_id(1), &[ANN]);
    read_list(&mut book, &[SENDER]);
    book.refused(book.answer(proposal_id(1), BEN, Answer::Approve), Rule::ClearanceInvalid);
}

/// Officers need the answers to decide about it.
#[test]
fn compliance_is_asked_about_a_deposit_with_unknown_senders() {
    let mut book = book_with_sanctions_list();
    demand(&mut book, "travel-rule", Check::TravelRule);
    let deposit = arrive(&mut book, 9, None);
    let clearing = clearance_status(&book.state, &About::Deposit(deposit), book.now);
    let waits = [(Check::TravelRule, Party::Service), (Check::Lists, Party::People)];
    assert_eq!(clearing, Ok(ClearanceStatus::Waits(waits.into())));
}

#[test]
fn a_deposit_with_unknown_senders_needs_two_officers() {
    let mut book = book_with_sanctions_list();
    let deposit = arrive(&mut book, 9, None);
    assert_eq!(waits_on(&book, deposit), Some(Party::People));
    book.put(ask_officers(&book, 1, About::Deposit(deposit), Check::Lists)).unwrap();
    book.approve(proposal_id(1), &[ANN, BEN]);
    book.put(credit(deposit)).unwrap();
    assert!(is_credited(&book, deposit));
}
