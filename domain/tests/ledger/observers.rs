//! Observers must agree with what the server says of a chain wherever a lie would bring it money.
//!
//! Each such place has a [`Waiting`], and all of them pass the same suite. The institutions here have three
//! observers, and their policies demand two.

use crate::{
    book::*,
    clearances::{
        SERVER, ask_by_compliance, ask_officers, book_with_compliance_server, sign_answer,
        signed_by_server,
    },
    commands::*,
    golden::same_text,
    governance::{change, proposal_id, propose},
    institution::*,
    names::*,
    policy::{self, enact},
    reserves, stuck,
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    AccountId, Actor, Amount, Asset, Branch, Command, DepositId, DifferenceId, Digest, Intent,
    LogId, Network, PersonId, Recorded, Rule, Timestamp, Token,
    charter::{Governance, Machine, PeopleChange, Role, Signed},
    check_deposit_observed,
    clearance::{About, Answered, Check, Verdict},
    deposit::{BlockRef, DepositSeen, Origin, WithheldOutcome},
    fact_content,
    key::{CeremonyPlan, Protocol},
    missing_observers,
    observation::{ChainFact, MAX_FACTS, Observation},
    policy::{Cleared, Destination, PolicyRule, Scope, Threshold},
    proposal::{ConfirmOnChain, CreditDifference, Withhold},
    reconciliation::DifferenceResolved,
    reserves::{Aborted, Proven},
    statement::{self, Answer},
    transfer::{AttemptAuthorised, Lapsed, ReturnPurpose},
    wallet::Tier,
};
use strongroom_eventlog::EntryRef;
use uuid::Uuid;

pub(crate) const FIRST: PersonId = PersonId(Uuid::from_u128(0xd1));
pub(crate) const SECOND: PersonId = PersonId(Uuid::from_u128(0xd2));
const THIRD: PersonId = PersonId(Uuid::from_u128(0xd3));
/// The number of the proposal that needs observers.
const STEP_PROPOSAL: u128 = 0xe1;
/// The number of the proposal by which compliance officers stand in for observers.
const OFFICERS_PROPOSAL: u128 = 0xe2;
/// The number of any other proposal of a test.
const OTHER_PROPOSAL: u128 = 0xe3;

fn machine(id: PersonId, roles: &[Role]) -> Machine {
    Machine {
        id,
        key: public(&key_of(id.0)),
        roles: roles.iter().copied().collect(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: "2027-01-01T00:00:00.000000Z".parse().unwrap(),
    }
}

fn observer_rule(id: &str, observers: u8) -> PolicyRule {
    rule(id, Cleared { check: Check::Observers(observers), max_age_s: 86_400 })
}

/// Enrols three observers, and demands two of them everywhere.
pub(crate) fn with_observers(book: Book) -> Book {
    with_observers_in(book, Scope::default())
}

/// Enrols three observers, and demands two of them in this scope. Compliance officers can stand in for them.
pub(crate) fn with_observers_in(mut book: Book, scope: Scope) -> Book {
    for (number, observer) in [(0xd1, FIRST), (0xd2, SECOND), (0xd3, THIRD)] {
        change(&mut book, number, PeopleChange::EnrolMachine(machine(observer, &[Role::Observer])));
    }
    let charter = book.state.charter.in_force().unwrap().clone();
    if !charter.people.contains_key(&COM) {
        change(&mut book, 0xd4, PeopleChange::Enrol(person(COM, &[Role::Compliance], &[])));
    }
    if charter.governance.compliance.is_empty() {
        let compliance = charter.governance.people.clone();
        let governance = Governance { compliance, ..charter.governance };
        change(&mut book, 0xd5, PeopleChange::ChangeGovernance(governance));
    }
    let scoped_rule = PolicyRule { scope, ..observer_rule("observed", 2) };
    enact(&mut book, proposal_id(0xd6), |policy| policy.rules.push(scoped_rule));
    book
}

/// The larger institution, with money and with observers.
fn observed_book() -> Book {
    with_observers(Book::with_officers())
}

/// Returns the text that an observer signs about facts of this book, as if it were the log with this id.
fn observation_text(book: &Book, log: LogId, signed: &Signed, facts: &[ChainFact]) -> String {
    let with_content = |fact: &ChainFact| (*fact, fact_content(&book.state, *fact).unwrap());
    let contents: BTreeMap<_, _> = facts.iter().map(with_content).collect();
    statement::observation(log, signed, &contents)
}

fn unsigned(observer: PersonId, at: Timestamp) -> Signed {
    Signed { machine: observer, at, signature: no_signature() }
}

fn sign_facts(book: &Book, log: LogId, signed: Signed, facts: &[ChainFact]) -> Observation {
    let signature = sign(&key_of(signed.machine.0), &observation_text(book, log, &signed, facts));
    Observation { facts: facts.iter().copied().collect(), signed: Signed { signature, ..signed } }
}

/// Returns an observer's signed statement that its nodes show the same as this book.
fn observation(book: &Book, observer: PersonId, facts: &[ChainFact]) -> Observation {
    sign_facts(book, LOG, unsigned(observer, book.now), facts)
}

/// Lets each observer sign the fact.
pub(crate) fn agree(book: &mut Book, fact: ChainFact, observers: &[PersonId]) {
    for observer in observers {
        book.put(Command::Observe(observation(book, *observer, &[fact]))).unwrap();
    }
}

/// Returns the proposal that compliance officers stand in for observers.
fn ask_to_confirm(book: &Book, fact: ChainFact) -> Command {
    let content = fact_content(&book.state, fact).unwrap();
    ask_by_compliance(book, OFFICERS_PROPOSAL, ConfirmOnChain { fact, content }.into())
}

/// Returns the facts about which the state remembers an agreement.
fn agreed_facts(book: &Book) -> Vec<ChainFact> {
    book.state.reconciliation.observations.facts().collect()
}

/// Records a deposit, and returns its id.
fn see(book: &mut Book, seen: DepositSeen) -> DepositId {
    let deposit = DepositId::of(seen.asset.network(), &seen.place);
    book.put(Command::SeeDeposit { deposit, seen }).unwrap();
    deposit
}

/// A deposit of 5 000 in the wallet on Ethereum, in block 9.
fn ether_deposit() -> DepositSeen {
    seen(ETH_WALLET, 9, 5_000).1
}

fn credit(deposit: DepositId) -> Command {
    Command::CreditDeposit { deposit, confirmations: 3 }
}

/// Reports that a deposit has enough confirmations. Returns the name of its state afterwards.
fn try_to_credit(book: &mut Book, deposit: DepositId) -> &'static str {
    book.put(credit(deposit)).unwrap();
    book.state.deposits[&deposit].name()
}

/// The fact that no attempt of transfer 1 up to this one can pay.
fn unpaid(attempt: u32) -> ChainFact {
    ChainFact::Unpaid { transfer: transfer(1), attempt }
}

/// A log in which only the agreement of observers is missing for the next step.
#[derive(Clone)]
struct Waiting {
    book: Book,
    fact: ChainFact,
    step: Command,
}

impl Waiting {
    fn agree(&mut self, observers: &[PersonId]) {
        agree(&mut self.book, self.fact, observers);
    }

    /// Checks that the step is refused, or records nothing.
    #[track_caller]
    fn still_waits(&mut self) {
        match self.book.put(self.step.clone()) {
            Ok(events) => assert_eq!(events, []),
            Err(refusal) => assert_eq!(refusal.rule, Rule::ObserversMissing, "{refusal}"),
        }
    }

    /// Checks that the step is recorded, with the approvals of its quorum if it is a proposal.
    #[track_caller]
    fn goes_on(&mut self) {
        assert!(!self.book.put(self.step.clone()).unwrap().is_empty());
        if let Command::Propose { proposal, .. } = self.step {
            self.book.approve(proposal, &[ANN, BEN]);
        }
    }
}

/// Runs the whole suite, and returns the log in which two observers have let the step happen.
fn check_must_agree(waiting: Waiting) -> Book {
    check_removed_observer(waiting.clone());
    check_officers(waiting.clone());
    let book = check_two_observers(waiting);
    assert_eq!(agreed_facts(&book), [], "the step uses the agreements up");
    book
}

/// Checks that neither none, nor one, nor the same one twice is enough, and that a third isn't recorded.
fn check_two_observers(mut waiting: Waiting) -> Book {
    for (observer, missing) in [(FIRST, 2), (FIRST, 1), (SECOND, 1)] {
        assert_eq!(missing_observers(&waiting.book.state, waiting.fact), missing);
        waiting.still_waits();
        waiting.agree(&[observer]);
    }
    let needless = observation(&waiting.book, THIRD, &[waiting.fact]);
    assert_eq!(waiting.book.put(Command::Observe(needless)), Ok(Vec::new()));
    waiting.goes_on();
    waiting.book
}

/// Checks that a removed observer counts neither with what it signed before, nor with what it signs later.
fn check_removed_observer(mut waiting: Waiting) {
    waiting.agree(&[FIRST, SECOND]);
    change(&mut waiting.book, OTHER_PROPOSAL, PeopleChange::RemoveMachine { machine: FIRST });
    waiting.agree(&[SECOND]);
    let too_late = observation(&waiting.book, FIRST, &[waiting.fact]);
    waiting.book.refused(Command::Observe(too_late), Rule::RoleMissing);
    waiting.still_waits();
    waiting.agree(&[THIRD]);
    waiting.goes_on();
}

/// Checks that a whole quorum of compliance officers replaces all observers.
fn check_officers(mut waiting: Waiting) {
    waiting.book.put(ask_to_confirm(&waiting.book, waiting.fact)).unwrap();
    for officer in [ANN, BEN] {
        waiting.still_waits();
        waiting.book.approve(proposal_id(OFFICERS_PROPOSAL), &[officer]);
    }
    waiting.goes_on();
    assert_eq!(agreed_facts(&waiting.book), []);
}

/// A deposit with enough confirmations.
fn waiting_deposit() -> Waiting {
    let mut book = observed_book();
    let deposit = see(&mut book, ether_deposit());
    assert_eq!(try_to_credit(&mut book, deposit), "checking");
    Waiting { book, fact: ChainFact::Deposit(deposit), step: credit(deposit) }
}

fn id_of_waiting_deposit() -> DepositId {
    seen(ETH_WALLET, 9, 5_000).0
}

/// Records that the wallet on Ethereum has more on its chain than in the log, after block 9.
fn find_surplus(book: &mut Book, units: u128) -> DifferenceId {
    let report = surplus(book, 1, units);
    let difference = report.difference;
    book.put(Command::FindDifference(report)).unwrap();
    difference
}

/// A surplus that a quorum wants to credit.
fn waiting_difference(mut book: Book, units: u128) -> Waiting {
    let difference = find_surplus(&mut book, units);
    let subject = CreditDifference { difference, amount: Amount::new(units) }.into();
    let step = propose(&book, STEP_PROPOSAL, subject);
    Waiting { book, fact: ChainFact::Difference(difference), step }
}

/// A signed payment that the server calls failed.
fn waiting_failure(mut book: Book) -> Waiting {
    book.start_signing(1, ETH_WALLET, 1_000);
    book.put(signed(1, 1)).unwrap();
    Waiting { book, fact: unpaid(1), step: fail_on_chain(1, 1) }
}

/// An institution on Tron, with the first attempt of a payment. The server may hide its signature.
fn attempted_on_tron() -> Book {
    let mut book = with_observers(Book::on(Network::TRON));
    book.start_signing(1, ETH_WALLET, 1_000);
    book
}

/// A wallet in a proof of reserves, whose key's signature the server wants to record.
fn waiting_reserve() -> Waiting {
    let wallet = ETH_WALLET;
    let step = Command::ProveReserves(Proven { epoch: 1, wallet, signature: "smp7".to_owned() });
    let book = with_observers(reserves::looked_at());
    Waiting { book, fact: ChainFact::Reserve { epoch: 1, wallet }, step }
}

fn total(book: &Book, account: AccountId) -> u128 {
    book.state.accounts[&account].claim().unwrap().total.units()
}

fn transfer_state(book: &Book) -> &'static str {
    book.state.transfers[&transfer(1)].name()
}

#[test]
fn must_agree_before_a_deposit_is_credited() {
    let book = check_must_agree(waiting_deposit());
    assert_eq!(total(&book, ETH_ACCOUNT), 1_805_000);
}

/// A deposit that compliance officers want to return to its sender.
fn waiting_return() -> Waiting {
    let waiting = waiting_deposit();
    let deposit = id_of_waiting_deposit();
    let ending = WithheldOutcome::Returned;
    let withhold = Withhold { deposit, ending, to: address("0xSender"), record: Digest([6; 32]) };
    let step = ask_by_compliance(&waiting.book, STEP_PROPOSAL, withhold.into());
    Waiting { step, ..waiting }
}

#[test]
fn must_agree_before_a_deposit_is_withheld() {
    let book = check_must_agree(waiting_return());
    assert_eq!(total(&book, AccountId::withheld(id_of_waiting_deposit())), 5_000);
}

#[test]
fn must_agree_before_a_difference_is_credited() {
    let book = check_must_agree(waiting_difference(observed_book(), 5_000));
    assert_eq!(total(&book, ETH_ACCOUNT), 1_805_000);
}

#[test]
fn must_agree_before_a_payment_is_cancelled() {
    let mut book = observed_book();
    book.start_signing(1, ETH_WALLET, 1_000);
    book.put(stuck::authorise_return(&book, 1, 2, ReturnPurpose::Cancellation, 900)).unwrap();
    book.put(stuck::sign(1, 2)).unwrap();
    let step = stuck::cancelled(1, 2, 700, Vec::new());
    let ended = check_must_agree(Waiting { book, fact: unpaid(2), step });
    assert_eq!(transfer_state(&ended), "abandoned");
}

#[test]
fn must_agree_before_a_payment_lapses() {
    let step = Command::LapseTransfer { transfer: transfer(1), lapsed: Lapsed { block: block(9) } };
    let book = check_must_agree(Waiting { book: attempted_on_tron(), fact: unpaid(1), step });
    assert_eq!(transfer_state(&book), "failed");
}

#[test]
fn must_agree_before_a_payment_fails_on_its_chain() {
    let book = check_must_agree(waiting_failure(observed_book()));
    assert_eq!(transfer_state(&book), "failed");
}

/// A payment that the server calls confirmed, and wants everybody to forget.
fn waiting_settlement(book: Book) -> Waiting {
    let mut book = waiting_failure(book).book;
    book.put(confirm(1, 1, 1_000, None)).unwrap();
    let step = Command::SettleTransfer { transfer: transfer(1) };
    Waiting { book, fact: ChainFact::Paid(transfer(1)), step }
}

#[test]
fn must_agree_before_a_payment_is_settled() {
    let book = check_must_agree(waiting_settlement(observed_book()));
    assert!(!book.state.open_transfers.contains(&transfer(1)));
}

/// A payment that is falsely called confirmed leaves its money on the chain, where it looks like a surplus.
#[test]
fn a_surplus_waits_until_payments_from_there_are_observed() {
    let mut waiting = waiting_settlement(observed_book());
    let surplus = ChainFact::Difference(find_surplus(&mut waiting.book, 1_400));
    assert_eq!(fact_content(&waiting.book.state, surplus), None);
    let mut undone = waiting.book.clone();
    undone.put(stuck::undo(1)).unwrap();
    assert_eq!(fact_content(&undone.state, surplus), None);
    waiting.agree(&[FIRST, SECOND]);
    assert!(fact_content(&waiting.book.state, surplus).is_some());
}

#[test]
fn a_payment_that_is_undone_during_a_proof_voids_its_wallet() {
    let Waiting { book, fact, .. } = waiting_reserve();
    let mut book = waiting_settlement(book).book;
    assert!(fact_content(&book.state, fact).is_some());
    book.put(stuck::undo(1)).unwrap();
    assert_eq!(fact_content(&book.state, fact), None);
}

#[test]
fn must_agree_before_the_next_attempt_on_tron() {
    let book = attempted_on_tron();
    let step = book.attempt(1, 2);
    let mut retried = check_must_agree(Waiting { book, fact: unpaid(1), step });
    assert_eq!(retried.authorised(1, 2), Ok(()));
    // The observers have said nothing about the second attempt.
    retried.refused(retried.attempt(1, 3), Rule::ObserversMissing);
}

/// Compliance officers can't stand in here, because outsiders rely on the proof.
#[test]
fn must_agree_before_a_wallet_counts_as_reserves() {
    let mut waiting = waiting_reserve();
    check_removed_observer(waiting.clone());
    waiting.book.refused(ask_to_confirm(&waiting.book, waiting.fact), Rule::ObservationInvalid);
    let book = check_two_observers(waiting);
    let wallets = &book.state.reserves.open().unwrap().wallets;
    assert!(wallets[&ETH_WALLET].is_proven());
    let other_wallet = ChainFact::Reserve { epoch: 1, wallet: LTC_WALLET };
    assert_eq!(missing_observers(&book.state, other_wallet), 2);
}

/// Another signer is asked for the same transaction, which can't pay twice.
#[test]
fn the_same_bytes_on_tron_need_no_observers() {
    let mut book = attempted_on_tron();
    let Command::AuthoriseAttempt { transfer, spends, .. } = book.attempt(1, 2) else {
        unreachable!()
    };
    let attempt = AttemptAuthorised { attempt: 2, ..attempt_of(ETH_WALLET, 1) };
    book.put(Command::AuthoriseAttempt { transfer, attempt, spends }).unwrap();
    assert_eq!(book.authorised(1, 2), Ok(()));
}

/// A hostile server shows the observer a log with the real deposit, and signers one with a false one.
#[test]
fn a_signature_fits_no_other_deposit_with_the_same_id() {
    let book = observed_book();
    let mut shown = book.clone();
    let fact = ChainFact::Deposit(see(&mut shown, ether_deposit()));
    let command = Command::Observe(observation(&shown, FIRST, &[fact]));
    for forged in [
        DepositSeen { amount: Amount::new(5_001), ..ether_deposit() },
        DepositSeen { senders: Some([address("0xHarmless")].into()), ..ether_deposit() },
        DepositSeen { block: BlockRef { height: 8, ..block(9) }, ..ether_deposit() },
        DepositSeen { block: BlockRef { hash: txid(8), ..block(9) }, ..ether_deposit() },
        DepositSeen { origin: Origin::Coinbase, ..ether_deposit() },
    ] {
        let mut forged_book = book.clone();
        assert_eq!(ChainFact::Deposit(see(&mut forged_book, forged)), fact);
        forged_book.refused(command.clone(), Rule::ObservationInvalid);
    }
    assert_eq!(shown.put(command).unwrap().len(), 1);
}

#[test]
fn a_signature_fits_no_other_surplus_with_the_same_id() {
    let book = observed_book();
    let shown = waiting_difference(book.clone(), 5_000);
    let command = Command::Observe(observation(&shown.book, FIRST, &[shown.fact]));
    waiting_difference(book, 5_001).book.refused(command, Rule::ObservationInvalid);
}

/// A hostile server hides a deposit from the observer, to whom its money then looks like a surplus.
#[test]
fn a_signature_fits_no_surplus_that_a_deposit_explains() {
    let Waiting { mut book, fact, .. } = waiting_difference(observed_book(), 5_000);
    let command = Command::Observe(observation(&book, FIRST, &[fact]));
    let deposit = see(&mut book, seen(ETH_WALLET, 10, 5_000).1);
    book.refused(command.clone(), Rule::ObservationInvalid);
    assert_eq!(try_to_credit(&mut book, deposit), "checking");
    book.refused(command, Rule::ObservationInvalid);
}

/// The proof still counts the deposit, but observers compare the chain with today's log.
#[test]
fn a_signature_fits_no_reserves_with_an_undone_deposit() {
    let mut waiting = waiting_reserve();
    let command = Command::Observe(observation(&waiting.book, FIRST, &[waiting.fact]));
    let (deposit, _) = seen(ETH_WALLET, 3, 600_000);
    waiting.book.put(Command::ReorganiseDeposit { deposit }).unwrap();
    waiting.book.refused(command, Rule::ObservationInvalid);
    waiting.still_waits();
}

#[test]
fn a_signature_fits_no_other_log() {
    let Waiting { mut book, fact, .. } = waiting_deposit();
    let other_log = LogId(Uuid::from_u128(0x61));
    let elsewhere = sign_facts(&book, other_log, unsigned(FIRST, book.now), &[fact]);
    book.refused(Command::Observe(elsewhere), Rule::ObservationInvalid);
}

#[test]
fn a_signature_fits_no_policy_with_other_confirmations() {
    let Waiting { book, fact, .. } = waiting_deposit();
    let command = Command::Observe(observation(&book, FIRST, &[fact]));
    let mut final_later = book.clone();
    enact(&mut final_later, proposal_id(OTHER_PROPOSAL), |policy| {
        policy.confirmations.insert(ETH.network(), 3);
    });
    final_later.refused(command.clone(), Rule::ObservationInvalid);
    let mut settled_later = book;
    enact(&mut settled_later, proposal_id(OTHER_PROPOSAL), |policy| {
        policy.settled_after.insert(ETH.network(), 12_345);
    });
    settled_later.refused(command, Rule::ObservationInvalid);
}

#[test]
fn a_signature_fits_no_later_attempt() {
    let mut waiting = waiting_failure(observed_book());
    let earlier = observation(&waiting.book, THIRD, &[unpaid(1)]);
    waiting.agree(&[FIRST, SECOND]);
    waiting.book.put(waiting.book.attempt(1, 2)).unwrap();
    assert_eq!(agreed_facts(&waiting.book), []);
    waiting.still_waits();
    let renumbered = Observation { facts: [unpaid(2)].into(), ..earlier.clone() };
    for stale in [earlier, renumbered] {
        waiting.book.refused(Command::Observe(stale), Rule::ObservationInvalid);
    }
}

#[test]
fn an_altered_or_postdated_observation_is_refused() {
    let Waiting { mut book, fact, .. } = waiting_deposit();
    let other_fact = ChainFact::Deposit(see(&mut book, seen(ETH_WALLET, 10, 5_000).1));
    let honest = observation(&book, FIRST, &[fact]);
    let in_other_name = Signed { machine: SECOND, ..honest.signed.clone() };
    for altered in [
        Observation { signed: in_other_name, ..honest.clone() },
        Observation { facts: [fact, other_fact].into(), ..honest },
        sign_facts(&book, LOG, unsigned(FIRST, book.in_an_hour()), &[fact]),
    ] {
        book.refused(Command::Observe(altered), Rule::ObservationInvalid);
    }
}

#[test]
fn an_observation_has_a_limited_number_of_facts() {
    let mut book = observed_book();
    let facts = (0..).map(unpaid).take(MAX_FACTS + 1).collect();
    let too_long = Observation { facts, signed: unsigned(FIRST, book.now) };
    let refusal = book.put(Command::Observe(too_long)).unwrap_err();
    assert!(refusal.reason.contains("at most 1000 facts"), "{refusal}");
}

#[test]
fn a_reorganisation_forgets_who_agreed() {
    let mut waiting = waiting_deposit();
    let deposit = id_of_waiting_deposit();
    let earlier = observation(&waiting.book, FIRST, &[waiting.fact]);
    waiting.agree(&[FIRST, SECOND]);
    waiting.book.put(Command::ReorganiseDeposit { deposit }).unwrap();
    // An observer that is late must not leave an agreement for the deposit's next block.
    waiting.agree(&[THIRD]);
    assert_eq!(agreed_facts(&waiting.book), []);
    see(&mut waiting.book, DepositSeen { block: block(10), ..ether_deposit() });
    assert_eq!(try_to_credit(&mut waiting.book, deposit), "checking");
    waiting.book.refused(Command::Observe(earlier), Rule::ObservationInvalid);
    check_two_observers(waiting);
}

/// Otherwise a hostile server could have the same money credited twice, and observers would agree both times.
#[test]
fn an_undone_deposit_is_not_credited_again_after_its_surplus() {
    let mut book = observed_book();
    let (deposit, seen) = seen(ETH_WALLET, 3, 600_000);
    let see_again = Command::SeeDeposit { deposit, seen };
    book.put(Command::ReorganiseDeposit { deposit }).unwrap();
    let mut waiting = waiting_difference(book, 600_000);
    waiting.book.refused(see_again.clone(), Rule::DifferenceState);
    waiting.agree(&[FIRST, SECOND]);
    waiting.goes_on();
    waiting.book.refused(see_again, Rule::DifferenceState);
    assert_eq!(total(&waiting.book, ETH_ACCOUNT), 1_800_000);
}

/// Its money may have been returned, and observers agree again because the deposit is real.
#[test]
fn a_withheld_deposit_is_not_credited_after_it_is_undone() {
    let mut book = check_two_observers(waiting_return());
    let deposit = id_of_waiting_deposit();
    book.put(Command::ReorganiseDeposit { deposit }).unwrap();
    see(&mut book, ether_deposit());
    agree(&mut book, ChainFact::Deposit(deposit), &[FIRST, SECOND]);
    assert_eq!(try_to_credit(&mut book, deposit), "checking");
}

/// An institution that demands observers only above a threshold.
fn observed_over(threshold: Threshold) -> Book {
    with_observers_in(Book::with_officers(), Scope { over: Some(threshold), ..Scope::default() })
}

#[test]
fn a_deposit_up_to_the_threshold_is_credited_at_once() {
    let mut book = observed_over(Threshold::Amount { asset: ETH, units: Amount::new(5_000) });
    for (number, units, expected) in [(9, 5_000, "credited"), (10, 5_001, "checking")] {
        let deposit = see(&mut book, seen(ETH_WALLET, number, units).1);
        assert_eq!(try_to_credit(&mut book, deposit), expected);
    }
}

#[test]
fn the_threshold_counts_only_for_deposits() {
    let book = observed_over(Threshold::Amount { asset: ETH, units: Amount::new(5_000) });
    waiting_difference(book.clone(), 1).still_waits();
    waiting_failure(book).still_waits();
}

#[test]
fn a_wallet_outside_the_scope_needs_no_observers() {
    let scope = Scope { networks: [LTC.network()].into(), ..Scope::default() };
    let mut book = with_observers_in(Book::with_officers(), scope);
    let deposit = see(&mut book, ether_deposit());
    book.refused(ask_to_confirm(&book, ChainFact::Deposit(deposit)), Rule::ObservationInvalid);
    assert_eq!(try_to_credit(&mut book, deposit), "credited");
    waiting_failure(book).goes_on();
}

#[test]
fn the_rule_with_the_most_observers_counts() {
    let mut waiting = waiting_deposit();
    enact(&mut waiting.book, proposal_id(OTHER_PROPOSAL), |policy| {
        policy.rules.extend([observer_rule("by-all", 3), observer_rule("by-one", 1)]);
    });
    assert_eq!(missing_observers(&waiting.book.state, waiting.fact), 3);
}

/// Other rules about values refuse a transfer whose value is unknown.
#[test]
fn the_rule_does_not_concern_the_request_of_a_transfer() {
    let without_price = observed_over(Threshold::Value { minor_units: Amount::new(100_000) });
    for mut book in [observed_book(), without_price] {
        book.put(book.request(1, ETH_WALLET, 1_000)).unwrap();
        assert_eq!(transfer_state(&book), "awaiting-approval");
        book.approve(transfer_proposal(1), &[ANN, BEN]);
        book.put(book.attempt(1, 1)).unwrap();
        assert_eq!(book.authorised(1, 1), Ok(()));
    }
}

#[test]
fn a_deposit_whose_value_is_unknown_needs_observers() {
    let mut book = observed_over(Threshold::Value { minor_units: Amount::new(100_000) });
    let deposit = see(&mut book, ether_deposit());
    assert_eq!(try_to_credit(&mut book, deposit), "checking");
}

/// Records a deposit that an address of ours has paid with the transaction of transfer 1. Two observers agree.
fn observe_own_payment(book: &mut Book) -> DepositId {
    let senders = Some([eth_address()].into());
    let deposit = see(book, DepositSeen { senders, ..seen(ETH_WALLET, 0x81, 1_000).1 });
    agree(book, ChainFact::Deposit(deposit), &[FIRST, SECOND]);
    deposit
}

/// It may be gas for a client's address, whose signature the server hides.
#[test]
fn only_officers_allow_a_deposit_from_an_unrecorded_payment() {
    let mut book = observed_book();
    let deposit = observe_own_payment(&mut book);
    assert_eq!(try_to_credit(&mut book, deposit), "checking");
    let refusal = check_deposit_observed(&book.state, deposit).unwrap_err();
    assert!(refusal.reason.contains("an address of ours"), "{refusal}");
    book.put(ask_to_confirm(&book, ChainFact::Deposit(deposit))).unwrap();
    let text = book.statement(proposal_id(OFFICERS_PROPOSAL), ANN, Answer::Approve);
    assert!(text.contains("0xClient, WHICH IS AN ADDRESS OF OURS"), "{text}");
    book.approve(proposal_id(OFFICERS_PROPOSAL), &[ANN, BEN]);
    assert_eq!(try_to_credit(&mut book, deposit), "credited");
}

/// A log in which transfer 1 pays a deposit address of ours, and is signed.
pub(crate) fn paid_to_own_address() -> Book {
    let mut book = with_observers(Book::funded());
    let listed = Destination {
        network: ETH.network(),
        address: eth_address(),
        label: label("client"),
        calls: Vec::new(),
    };
    enact(&mut book, proposal_id(OTHER_PROPOSAL), |policy| policy.destinations.push(listed));
    let intent = Intent { destination: eth_address(), ..intent(1, ETH_WALLET, 1_000) };
    let proposal = transfer_proposal(1);
    let expires_at = book.in_an_hour();
    book.put(Command::RequestTransfer { intent, proposal, maker: MAKER, expires_at }).unwrap();
    book.approve(proposal, &[ANN, BEN]);
    book.put(book.attempt(1, 1)).unwrap();
    book.put(signed(1, 1)).unwrap();
    book
}

#[test]
fn a_deposit_from_a_recorded_payment_of_ours_is_credited() {
    let mut book = paid_to_own_address();
    let deposit = observe_own_payment(&mut book);
    assert_eq!(try_to_credit(&mut book, deposit), "credited");
}

fn cardano_token() -> Asset {
    "cardano/usdx".parse().unwrap()
}

/// An institution with observers, whose wallet and account of [`LTC_WALLET`] are on Cardano.
fn observed_on_cardano() -> Book {
    let network = Network::CARDANO;
    let mut book = with_observers(Book::founded());
    enact(&mut book, proposal_id(OTHER_PROPOSAL), |policy| {
        let id = "native:ab".parse().unwrap();
        let token = Token { id, decimals: 0, min_sweep: Amount::new(1), closed: false };
        policy.tokens.0.insert(cardano_token(), token);
        policy.confirmations.insert(network, 1);
    });
    book.make_key(CeremonyPlan { protocol: Protocol::FrostEd25519, ..frost_plan() }, 0x90);
    let asset = network.native_asset();
    let wallet = LTC_WALLET;
    for command in [
        Command::OpenAccount { account: LTC_ACCOUNT, client: CLIENT, asset, person: MAKER },
        Command::CreateWallet { wallet, network, key: FROST_KEY, tier: Tier::Hot, person: MAKER },
        derive(wallet, ltc_address(), Branch::Deposit, 0),
    ] {
        book.put(command).unwrap();
    }
    book
}

/// Returns a log with a UTXO whose coins observers have seen, the deposit of these coins, and that of a token in it.
fn utxo_with_unobserved_token() -> (Book, [DepositId; 2]) {
    let mut book = observed_on_cardano();
    let asset = cardano_token();
    let coins = DepositSeen { asset: Network::CARDANO.native_asset(), ..seen(LTC_WALLET, 1, 7).1 };
    let place = DepositSeen::place_in(&coins.place, asset);
    let account = AccountId::of(CLIENT, asset);
    let token_deposit = see(&mut book, DepositSeen { account, asset, place, ..coins.clone() });
    let coins_deposit = see(&mut book, coins);
    agree(&mut book, ChainFact::Deposit(coins_deposit), &[FIRST, SECOND]);
    (book, [coins_deposit, token_deposit])
}

#[test]
fn a_utxo_does_not_get_a_token_that_is_called_undone() {
    let (mut book, [coins_deposit, token_deposit]) = utxo_with_unobserved_token();
    book.put(Command::ReorganiseDeposit { deposit: token_deposit }).unwrap();
    assert_eq!(try_to_credit(&mut book, coins_deposit), "credited");
    let funds = &book.state.wallets[&LTC_WALLET].holding().unwrap().funds;
    assert_eq!(funds.free(cardano_token()), Amount::ZERO);
}

/// Otherwise the wallet would get an invented token together with real coins.
#[test]
fn coins_wait_until_the_token_in_their_utxo_is_observed() {
    let (mut book, [coins_deposit, token_deposit]) = utxo_with_unobserved_token();
    assert_eq!(try_to_credit(&mut book, coins_deposit), "checking");
    agree(&mut book, ChainFact::Deposit(token_deposit), &[FIRST, SECOND]);
    for deposit in [coins_deposit, token_deposit] {
        assert_eq!(try_to_credit(&mut book, deposit), "credited");
    }
}

#[test]
fn a_policy_demands_no_more_observers_than_are_enrolled() {
    let mut book = observed_book();
    let demand = |observers| {
        policy::propose(&book, proposal_id(OTHER_PROPOSAL), |policy| {
            policy.rules.push(observer_rule("by-more", observers));
        })
    };
    let too_many = demand(4);
    let everybody = demand(3);
    book.refused(too_many, Rule::QuorumUnmeetable);
    book.put(everybody).unwrap();
}

#[test]
fn the_first_policy_can_require_an_observer_in_advance() {
    let mut text = charter();
    text.policy.rules.push(observer_rule("observed", 1));
    text.policy.rules.sort_by(|left, right| left.id.cmp(&right.id));
    let mut book = Book::empty();
    book.put(Command::Found(founded(text, &[ANN, BEN, CAT, DAN]))).unwrap();
    let to_enroll = |book: &Book| book.state.charter.in_force().unwrap().observers_to_enroll();
    assert_eq!(to_enroll(&book), 1);
    let more = policy::propose(&book, proposal_id(OTHER_PROPOSAL), |policy| {
        policy.rules.push(observer_rule("by-more", 2));
    });
    book.refused(more, Rule::QuorumUnmeetable);
    change(&mut book, 0xd1, PeopleChange::EnrolMachine(machine(FIRST, &[Role::Observer])));
    assert_eq!(to_enroll(&book), 0);
    let removal = PeopleChange::RemoveMachine { machine: FIRST };
    book.refused(propose(&book, STEP_PROPOSAL, removal.into()), Rule::QuorumUnmeetable);
}

#[test]
fn an_observer_that_the_policy_needs_cannot_be_removed() {
    let mut book = observed_book();
    change(&mut book, OTHER_PROPOSAL, PeopleChange::RemoveMachine { machine: THIRD });
    let removal = PeopleChange::RemoveMachine { machine: SECOND };
    book.refused(propose(&book, STEP_PROPOSAL, removal.into()), Rule::QuorumUnmeetable);
}

#[test]
fn an_observer_is_a_machine_that_asks_for_no_payments() {
    let mut book = Book::with_officers();
    let roles = [Role::Observer].into();
    let initiator = machine(FIRST, &[Role::Observer, Role::Initiator]);
    for (forbidden, rule) in [
        (PeopleChange::Enrol(person(FIRST, &[Role::Observer], &[])), Rule::CharterInvalid),
        (
            PeopleChange::ChangeRights { person: AUDITOR, roles, groups: BTreeSet::new() },
            Rule::CharterInvalid,
        ),
        (PeopleChange::EnrolMachine(initiator), Rule::RoleSeparation),
    ] {
        book.refused(propose(&book, OTHER_PROPOSAL, forbidden.into()), rule);
    }
    let compliance_server = machine(FIRST, &[Role::Observer, Role::Compliance]);
    change(&mut book, OTHER_PROPOSAL, PeopleChange::EnrolMachine(compliance_server));
}

/// Its server has no role of an observer here, and its officers must propose `confirm-on-chain`.
#[test]
fn compliance_cannot_answer_the_check_of_observers() {
    let mut book = with_observers(book_with_compliance_server());
    let deposit = see(&mut book, ether_deposit());
    let about = About::Deposit(deposit);
    let check = Check::Observers(2);
    let usual = signed_by_server(&book, book.now, about.clone(), Verdict::Clear);
    let answered = sign_answer(&book, Answered { check: check.clone(), ..usual });
    book.refused(Command::AnswerCheck(answered), Rule::ClearanceInvalid);
    book.refused(ask_officers(&book, OFFICERS_PROPOSAL, about, check), Rule::ClearanceInvalid);
    let by_server = observation(&book, SERVER, &[ChainFact::Deposit(deposit)]);
    book.refused(Command::Observe(by_server), Rule::RoleMissing);
}

/// A hostile server changes the deposit between two approvals.
#[test]
fn officers_confirm_only_the_content_that_was_proposed() {
    let Waiting { mut book, fact, .. } = waiting_deposit();
    let deposit = id_of_waiting_deposit();
    let proposal = proposal_id(OFFICERS_PROPOSAL);
    book.put(ask_to_confirm(&book, fact)).unwrap();
    book.approve(proposal, &[ANN]);
    book.put(Command::ReorganiseDeposit { deposit }).unwrap();
    see(&mut book, DepositSeen { amount: Amount::new(5_000_000), ..ether_deposit() });
    let text = book.statement(proposal, BEN, Answer::Approve);
    assert!(text.contains("\nDECLINE: "), "{text}");
    book.refused(book.answer(proposal, BEN, Answer::Approve), Rule::ObservationInvalid);
    assert_eq!(try_to_credit(&mut book, deposit), "checking");
}

#[test]
fn the_maker_of_a_payment_cannot_confirm_that_it_is_unpaid() {
    let mut book = observed_book();
    let intent = intent(1, ETH_WALLET, 1_000);
    let proposal = transfer_proposal(1);
    let expires_at = book.in_an_hour();
    book.put(Command::RequestTransfer { intent, proposal, maker: ANN, expires_at }).unwrap();
    book.approve(proposal, &[BEN, CAT]);
    book.put(book.attempt(1, 1)).unwrap();
    book.put(ask_to_confirm(&book, unpaid(1))).unwrap();
    let by_maker = book.answer(proposal_id(OFFICERS_PROPOSAL), ANN, Answer::Approve);
    book.refused(by_maker, Rule::ApproverNotInGroup);
}

/// Returns a log in which a fact of each kind waits for observers, and these facts.
fn with_each_kind_of_fact() -> (Book, [ChainFact; 4]) {
    let mut book = waiting_failure(waiting_reserve().book).book;
    let deposit = see(&mut book, seen(LTC_WALLET, 9, 5_000).1);
    let difference = find_surplus(&mut book, 5_000);
    let reserve = ChainFact::Reserve { epoch: 1, wallet: ETH_WALLET };
    (book, [ChainFact::Deposit(deposit), ChainFact::Difference(difference), unpaid(1), reserve])
}

/// A log in which officers have confirmed a fact, and an observer has signed one of each kind.
pub(crate) fn everything() -> Book {
    let (mut book, facts) = with_each_kind_of_fact();
    let confirmed = ChainFact::Deposit(see(&mut book, seen(LTC_WALLET, 10, 5_000).1));
    book.put(ask_to_confirm(&book, confirmed)).unwrap();
    book.approve(proposal_id(OFFICERS_PROPOSAL), &[ANN, BEN]);
    book.put(Command::Observe(observation(&book, FIRST, &facts))).unwrap();
    book
}

/// The facts end otherwise than observers said, so no step uses their agreements up.
#[test]
fn no_agreement_stays_after_its_fact_is_over() {
    let (mut book, facts) = with_each_kind_of_fact();
    book.put(Command::Observe(observation(&book, FIRST, &facts))).unwrap();
    assert_eq!(agreed_facts(&book), facts);
    let [ChainFact::Deposit(deposit), ChainFact::Difference(difference), ..] = facts else {
        unreachable!()
    };
    let reason = "the node was behind".to_owned();
    let resolved = DifferenceResolved { difference, person: OLA, reason: reason.clone() };
    for ending in [
        Command::ReorganiseDeposit { deposit },
        Command::ResolveDifference(resolved),
        confirm(1, 1, 1_000, None),
        Command::AbortReserves(Aborted { epoch: 1, person: OLA, reason }),
    ] {
        let before = agreed_facts(&book).len();
        book.put(ending).unwrap();
        assert_eq!(agreed_facts(&book).len() + 1, before);
    }
}

#[test]
fn no_agreement_stays_after_a_proof_of_reserves_is_sealed() {
    let mut book = check_two_observers(waiting_reserve());
    book.put(Command::SealReserves { epoch: 1, unproven: 1, hidden: None, person: OLA }).unwrap();
    assert_eq!(agreed_facts(&book), []);
}

#[test]
fn observers_and_officers_sign_whole_texts() {
    let (book, facts) = with_each_kind_of_fact();
    let text = observation_text(&book, LOG, &unsigned(FIRST, book.now), &facts);
    same_text("observation.v1.txt", &text);
    for (kind, fact) in ["deposit", "difference", "unpaid"].into_iter().zip(facts) {
        let mut proposed = book.clone();
        proposed.put(ask_to_confirm(&book, fact)).unwrap();
        let approval = proposed.statement(proposal_id(OFFICERS_PROPOSAL), ANN, Answer::Approve);
        same_text(&format!("approve-confirm-on-chain-{kind}.v1.txt"), &approval);
    }
}

/// Returns the bytes of the newest entry and its payload, if this actor wrote it.
fn newest_entry_bytes(book: &Book, actor: Actor) -> usize {
    let recorded = book.history.last().unwrap();
    let actor_name = actor.to_string();
    let header = EntryRef {
        position: recorded.head.position,
        time: recorded.time,
        actor: &actor_name,
        payload_root: Digest::ZERO,
        prev: Digest::ZERO,
    };
    let payload = Recorded::payload(&recorded.command, &recorded.events).unwrap();
    header.encode().unwrap().len() + payload.len()
}

fn state_bytes(book: &Book) -> usize {
    serde_json::to_vec(&book.state).unwrap().len()
}

/// Records so many deposits, and returns their facts.
fn see_many(book: &mut Book, count: usize) -> Vec<ChainFact> {
    let see_next = |number: u8| ChainFact::Deposit(see(book, seen(ETH_WALLET, number, 5_000).1));
    (10..).take(count).map(see_next).collect()
}

/// Run it with `--nocapture` to see the numbers. The state is measured as JSON, as a snapshot has it.
#[test]
fn observations_take_little_of_the_log_and_the_state() {
    let matured = newest_entry_bytes(&waiting_deposit().book, Actor::Watcher);
    println!("an entry with deposit.matured: {matured} bytes");
    assert!(matured <= 800);
    for count in [1, 6, 100] {
        let mut book = observed_book();
        let facts = see_many(&mut book, count);
        let state_before = state_bytes(&book);
        for observer in [FIRST, SECOND] {
            book.put(Command::Observe(observation(&book, observer, &facts))).unwrap();
        }
        let logged = newest_entry_bytes(&book, Actor::Person(SECOND));
        let kept = state_bytes(&book) - state_before;
        println!("an observation of {count} deposits: {logged} bytes");
        println!("  the state for two such observations: {} bytes a deposit", kept / count);
        assert!(logged <= 1_200 + 150 * count);
        assert!(kept <= 300 + 250 * count);
    }
}
