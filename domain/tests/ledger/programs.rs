//! Programs approve transfers up to a limit over time, and bookings, and decide nothing else. Whoever steals the
//! programs' keys could approve anything that programs alone can. So the log refuses policies and
//! groups by which programs could pay any sum.

use crate::{book::*, bookings, governance, names::*, policy};
use strongroom_domain::{
    Amount, Command, PersonId, ProposalId, Rule,
    approval_key::ApprovalKey,
    charter::{PeopleChange, Person, Role},
    policy::{LimitPer, Measure, Policy, Step, Tiers, Velocity, VelocityLimit},
    proposal::Subject,
    statement::Answer,
};
use uuid::Uuid;

const ONE: PersonId = PersonId(Uuid::from_u128(0xf1));
const TWO: PersonId = PersonId(Uuid::from_u128(0xf2));
const PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(0x9b));

fn program(id: PersonId, group: &str) -> Person {
    Person { program: true, ..person(id, &[Role::Approver], &[group]) }
}

/// An institution with two programs in a group of their own.
fn book_with_programs() -> Book {
    let mut book = Book::funded();
    for (n, id) in (1..).zip([ONE, TWO]) {
        governance::change(&mut book, n, PeopleChange::Enrol(program(id, "programs")));
    }
    book
}

/// Two programs approve payments in LTC.
fn ask_programs(policy: &mut Policy) {
    let steps =
        vec![Step { up_to: Amount::new(10_000), require: quorum(2, "programs"), delay_s: 0 }];
    policy.rules[0].demand = Tiers { measure: Measure::AssetAmount(LTC), steps }.into();
}

/// The proposal of a change of people.
fn people(book: &Book, change: PeopleChange) -> Command {
    governance::propose(book, 9, Subject::People(change))
}

fn limit(policy: &mut Policy, per: LimitPer, max: VelocityLimit) {
    policy.rules.push(rule("a-day", Velocity { window_s: 86_400, per, max }));
}

const MOST: VelocityLimit = VelocityLimit::Amount { asset: LTC, units: Amount::new(50_000) };

#[test]
fn a_policy_that_lets_programs_alone_pay_any_sum_is_refused() {
    let mut book = book_with_programs();
    let unlimited = policy::propose(&book, PROPOSAL, ask_programs);
    book.refused(unlimited, Rule::PolicyInvalid);
    for (per, max) in [
        (LimitPer::All, VelocityLimit::Count { transfers: 1 }),
        (LimitPer::Destination, MOST),
        (LimitPer::Client, MOST),
    ] {
        let weak = policy::propose(&book, PROPOSAL, |policy| {
            ask_programs(policy);
            limit(policy, per, max);
        });
        book.refused(weak, Rule::PolicyInvalid);
    }
    let limited = policy::propose(&book, PROPOSAL, |policy| {
        ask_programs(policy);
        limit(policy, LimitPer::Wallet, MOST);
    });
    book.put(limited).unwrap();
}

/// The policy asks two of the board, without a limit over time.
#[test]
fn a_group_cannot_get_enough_programs_to_pay_any_sum() {
    let mut book = Book::funded();
    governance::change(&mut book, 1, PeopleChange::Enrol(program(ONE, "board")));
    let second = people(&book, PeopleChange::Enrol(program(TWO, "board")));
    book.refused(second, Rule::PolicyInvalid);
}

#[test]
fn programs_approve_transfers_but_no_changes_of_people() {
    let mut book = book_with_programs();
    policy::enact(&mut book, PROPOSAL, |policy| {
        ask_programs(policy);
        limit(policy, LimitPer::All, MOST);
    });
    book.put(book.request(1, LTC_WALLET, 1_000)).unwrap();
    let text = book.statement(transfer_proposal(1), ONE, Answer::Approve);
    assert!(text.contains(&format!("I, approver {ONE} (a program),\nAPPROVE")), "{text}");
    book.approve(transfer_proposal(1), &[ONE, TWO]);
    assert_eq!(book.state.proposals[&transfer_proposal(1)].name(), "approved");
    book.put(people(&book, PeopleChange::Remove { person: DAN })).unwrap();
    let answer = book.answer(governance::proposal_id(9), ONE, Answer::Approve);
    book.refused(answer, Rule::ApproverNotInGroup);
}

#[test]
fn programs_approve_bookings_if_the_policy_asks_them() {
    let mut book = book_with_programs();
    bookings::allow(&mut book, "programs");
    let proposal = bookings::open(&mut book, &bookings::sale("trades", 1_000));
    book.refused(book.answer(proposal, BEN, Answer::Approve), Rule::ApproverNotInGroup);
    book.approve(proposal, &[ONE, TWO]);
    assert_eq!(book.state.proposals[&proposal].name(), "fulfilled");
}

#[test]
fn programs_count_as_nobody_in_governance() {
    let mut book = book_with_programs();
    let by_programs = governance(2, "programs");
    let theirs = people(&book, PeopleChange::ChangeGovernance(by_programs));
    book.refused(theirs, Rule::QuorumUnmeetable);
}

#[test]
fn a_program_is_an_approver_in_a_group_with_an_ed25519_key() {
    let mut book = Book::funded();
    let usual = || program(ONE, "programs");
    let key = ApprovalKey::P256 {
        key: "036b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296".parse().unwrap(),
    };
    for wrong in [
        Person { roles: [Role::Approver, Role::Initiator].into(), ..usual() },
        Person { groups: [].into(), ..usual() },
        Person { approval_keys: vec![key], ..usual() },
    ] {
        let enrol = people(&book, PeopleChange::Enrol(wrong));
        book.refused(enrol, Rule::CharterInvalid);
    }
}
