//! Tests that observers must attest the server's claims about a chain wherever a false claim could
//! be used to steal funds.
//!
//! An observer is a service account that watches the chain through its own nodes and signs
//! attestations of facts, such as a deposit or that a transfer is unpaid. Except for proofs of
//! reserves, a quorum of compliance officers can confirm a fact instead.
//!
//! Each step that needs attestations has a [`Waiting`] fixture, and they share one suite,
//! [`check_requires_attestations`]. The fixtures enroll three observers and require two.
//!
//! A *surplus* is an on-chain balance beyond the ledger's, which a *balance deposit* credits. For
//! some steps, such as reverting a deposit, the server first records a *claim* for the observers to
//! check.

use crate::{
    commands::*,
    compliance::{SERVER, ledger_with_compliance_server, propose_as_compliance, propose_screening},
    genesis::*,
    golden::same_text,
    governance::{apply_user_change, proposal_id, propose, renew},
    institution::*,
    ledger::*,
    names::*,
    policy::{self, enact},
    reserves,
    rules::tightened,
    stuck,
};
use std::collections::BTreeSet;
use strongroom_domain::{
    AccountId, Actor, Amount, Asset, Branch, Command, DepositId, Digest, ErrorCode, Intent, LogId,
    Network, Pool, RecordedEntry, Token, UserId,
    approval_message::Vote,
    attestation::{Attestation, AttestedFact, MAX_FACTS},
    check_deposit_observed,
    deposit::{BlockRef, DepositOrigin, DepositSeen, HeldOutcome},
    fact_content,
    governance::{Role, ServiceAccountSignature, UserChange},
    key::{CeremonyPlan, Protocol},
    missing_observers,
    policy::Destination,
    proposal::{ConfirmOnChain, HoldDeposit},
    reasons,
    reserves::{Aborted, Proven},
    screening::{ScreeningCheck, ScreeningSubject},
    snapshot,
    transfer::{AttemptAuthorized, AttemptsExpired, ReturnPurpose},
    wallet::Tier,
};
use strongroom_domain_testkit::observers::{
    FIRST, SECOND, THIRD, attestation_text, scan_up_to, service_account, sign_facts, unsigned,
};
use strongroom_eventlog::EntryRef;
use uuid::Uuid;

/// The number of the proposal that is blocked until observers attest.
const STEP_PROPOSAL: u128 = 0xe1;
/// The number of the proposal by which compliance officers confirm a fact in place of observers.
const OFFICERS_PROPOSAL: u128 = 0xe2;
/// The number of any other proposal in a test.
const OTHER_PROPOSAL: u128 = 0xe3;

/// Returns [`TestLedger::with_officers`] with observers required everywhere.
pub(crate) fn observed_ledger() -> TestLedger {
    TestLedger::with_officers().with_observers()
}

/// Builds the proposal for compliance officers to confirm `fact` in place of observers.
fn propose_confirmation(ledger: &TestLedger, fact: AttestedFact) -> Command {
    let content = fact_content(&ledger.state, fact).unwrap();
    propose_as_compliance(ledger, OFFICERS_PROPOSAL, ConfirmOnChain { fact, content }.into())
}

/// Has compliance officers confirm `fact` in place of observers.
pub(crate) fn confirm_by_officers(ledger: &mut TestLedger, fact: AttestedFact) {
    ledger.run(propose_confirmation(ledger, fact));
    ledger.approve(proposal_id(OFFICERS_PROPOSAL), &[ANN, BEN]);
}

/// Returns the facts for which the state holds attestations.
fn attested_facts(ledger: &TestLedger) -> Vec<AttestedFact> {
    ledger.state.reconciliation.attestations.facts().collect()
}

/// Records a deposit, and returns its id.
pub(crate) fn see(ledger: &mut TestLedger, seen: DepositSeen) -> DepositId {
    let deposit = DepositId::derive(ledger.state.network_of(seen.wallet).unwrap(), &seen.locator);
    ledger.execute(Command::SeeDeposit { deposit, seen }).unwrap();
    deposit
}

/// A deposit of 5 000 in the wallet on Ethereum, in block 9.
fn ether_deposit() -> DepositSeen {
    seen(ETH_WALLET, 9, 5_000).1
}

fn credit(deposit: DepositId) -> Command {
    Command::CreditDeposit { deposit, confirmations: 3 }
}

/// Reports that a deposit has enough confirmations, and returns the name of its resulting state.
pub(crate) fn try_to_credit(ledger: &mut TestLedger, deposit: DepositId) -> &'static str {
    ledger.execute(credit(deposit)).unwrap();
    ledger.state.deposits[&deposit].name()
}

/// Returns the fact that no attempt of transfer 1, up to and including `attempt`, can pay.
fn unpaid(attempt: u32) -> AttestedFact {
    AttestedFact::Unpaid { transfer: transfer(1), attempt }
}

/// A ledger in which `step` is blocked only by missing attestations of `fact`.
#[derive(Clone)]
struct Waiting {
    ledger: TestLedger,
    fact: AttestedFact,
    step: Command,
}

impl Waiting {
    /// Opens the claim for `step`, which is refused without one too.
    fn for_claim(mut ledger: TestLedger, step: Command) -> Self {
        ledger.refused(step.clone(), ErrorCode::ObserversMissing);
        let fact = ledger.claim(&step).unwrap();
        Self { ledger, fact, step }
    }

    fn attest_by(&mut self, observers: &[UserId]) {
        self.ledger.attest_by(self.fact, observers);
    }

    /// Asserts that the step is refused for lack of attestations, or records nothing.
    #[track_caller]
    fn assert_blocked(&mut self) {
        match self.ledger.execute(self.step.clone()) {
            Ok(events) => assert_eq!(events, []),
            Err(refusal) => assert_eq!(refusal.code, ErrorCode::ObserversMissing, "{refusal}"),
        }
    }

    /// Asserts that the step is recorded. If it is a proposal, also has a quorum approve it.
    #[track_caller]
    fn assert_proceeds(&mut self) {
        assert!(!self.ledger.execute(self.step.clone()).unwrap().is_empty());
        if let Command::Propose { proposal, .. } = self.step {
            self.ledger.approve(proposal, &[ANN, BEN]);
        }
    }
}

/// Runs the shared suite, and returns the ledger in which the step proceeded after two
/// attestations.
fn check_requires_attestations(waiting: Waiting) -> TestLedger {
    check_removed_observer(waiting.clone());
    check_renewed_observers(waiting.clone());
    check_officers(waiting.clone());
    let ledger = check_two_observers(waiting);
    assert_eq!(attested_facts(&ledger), [], "the step consumes the attestations");
    assert_eq!(ledger.state.reconciliation.attestations.claims().count(), 0);
    ledger
}

/// Checks that the step needs two distinct observers, and that a third attestation isn't recorded.
/// Returns the ledger after the step.
fn check_two_observers(mut waiting: Waiting) -> TestLedger {
    for (observer, missing) in [(FIRST, 2), (FIRST, 1), (SECOND, 1)] {
        assert_eq!(missing_observers(&waiting.ledger.state, waiting.fact), missing);
        waiting.assert_blocked();
        waiting.attest_by(&[observer]);
    }
    let needless = waiting.ledger.attestation(THIRD, &[waiting.fact]);
    assert_eq!(waiting.ledger.execute(Command::Observe(needless)), Ok(Vec::new()));
    waiting.assert_proceeds();
    waiting.ledger
}

/// Checks that a removed observer's earlier attestation stops counting, and that it can't attest
/// again.
fn check_removed_observer(mut waiting: Waiting) {
    waiting.attest_by(&[FIRST, SECOND]);
    apply_user_change(
        &mut waiting.ledger,
        OTHER_PROPOSAL,
        UserChange::RemoveServiceAccount { service_account: FIRST },
    );
    waiting.attest_by(&[SECOND]);
    let too_late = waiting.ledger.attestation(FIRST, &[waiting.fact]);
    waiting.ledger.refused(Command::Observe(too_late), ErrorCode::RoleMissing);
    waiting.assert_blocked();
    waiting.attest_by(&[THIRD]);
    waiting.assert_proceeds();
}

/// Checks that attestations and scans still count after the observers are renewed.
fn check_renewed_observers(mut waiting: Waiting) {
    waiting.attest_by(&[FIRST, SECOND]);
    let before = waiting.ledger.state.reconciliation.clone();
    let renewal = renew(&[FIRST, SECOND], "2100-01-01T00:00:00.000000Z".parse().unwrap());
    apply_user_change(&mut waiting.ledger, OTHER_PROPOSAL, renewal);
    assert_eq!(waiting.ledger.state.reconciliation, before);
    waiting.assert_proceeds();
}

/// Checks that a full quorum of compliance officers, but not a partial one, replaces the observers.
fn check_officers(mut waiting: Waiting) {
    waiting.ledger.execute(propose_confirmation(&waiting.ledger, waiting.fact)).unwrap();
    for officer in [ANN, BEN] {
        waiting.assert_blocked();
        waiting.ledger.approve(proposal_id(OFFICERS_PROPOSAL), &[officer]);
    }
    waiting.assert_proceeds();
    assert_eq!(attested_facts(&waiting.ledger), []);
}

/// A deposit that has enough confirmations and is about to be credited.
fn waiting_deposit() -> Waiting {
    let mut ledger = observed_ledger();
    let deposit = see(&mut ledger, ether_deposit());
    assert_eq!(try_to_credit(&mut ledger, deposit), "pending_screening");
    Waiting { ledger, fact: AttestedFact::Deposit(deposit), step: credit(deposit) }
}

fn id_of_waiting_deposit() -> DepositId {
    seen(ETH_WALLET, 9, 5_000).0
}

/// A balance deposit that is about to be credited.
fn waiting_surplus(mut ledger: TestLedger, units: u128) -> Waiting {
    let seen = surplus(&ledger, units);
    let deposit = see(&mut ledger, seen);
    Waiting { ledger, fact: AttestedFact::Deposit(deposit), step: credit(deposit) }
}

/// A signed withdrawal that the server is about to report as failed on chain.
fn waiting_failure(mut ledger: TestLedger) -> Waiting {
    ledger.start_signing(1, ETH_WALLET, 1_000);
    ledger.execute(signed(1, 1)).unwrap();
    let step = fail_on_chain(1, 1);
    ledger.claim(&step);
    Waiting { ledger, fact: AttestedFact::Outcome(transfer(1)), step }
}

/// Builds a ledger on Tron with one authorized attempt of a withdrawal. The log has no signature
/// for it, but the server could be hiding one.
fn attempted_on_tron() -> TestLedger {
    let mut ledger = TestLedger::on(Network::TRON_NILE).with_observers();
    ledger.start_signing(1, ETH_WALLET, 1_000);
    ledger
}

/// A wallet in an open proof of reserves, whose proof of possession the server is about to record.
fn waiting_reserve() -> Waiting {
    let wallet = ETH_WALLET;
    let step = Command::ProveReserves(Proven { epoch: 1, wallet, signature: "smp7".to_owned() });
    let ledger = reserves::all_counted().with_observers();
    Waiting { ledger, fact: AttestedFact::Reserve { epoch: 1, wallet }, step }
}

fn total(ledger: &TestLedger, account: AccountId) -> u128 {
    ledger.state.accounts[&account].active().unwrap().total.units()
}

fn transfer_state(ledger: &TestLedger) -> &'static str {
    ledger.state.transfers[&transfer(1)].name()
}

#[test]
fn a_suspended_observers_attestations_do_not_count() {
    let mut waiting = waiting_deposit();
    waiting.attest_by(&[FIRST, SECOND]);
    waiting.ledger.run(suspend(OLA, FIRST));
    // Like every change to governance, the suspension has discarded all attestations.
    waiting.attest_by(&[SECOND]);
    let too_late = waiting.ledger.attestation(FIRST, &[waiting.fact]);
    waiting.ledger.refused(Command::Observe(too_late), ErrorCode::UserSuspended);
    waiting.assert_blocked();
    waiting.attest_by(&[THIRD]);
    waiting.assert_proceeds();
}

#[test]
fn crediting_a_deposit_requires_attestations() {
    let ledger = check_requires_attestations(waiting_deposit());
    assert_eq!(total(&ledger, ETH_ACCOUNT), 1_805_000);
}

/// A deposit that compliance officers are about to hold for return to its sender.
fn waiting_return() -> Waiting {
    let waiting = waiting_deposit();
    let step = propose_return(&waiting.ledger, id_of_waiting_deposit());
    Waiting { step, ..waiting }
}

fn propose_return(ledger: &TestLedger, deposit: DepositId) -> Command {
    let ending = HeldOutcome::Returned;
    let hold_deposit =
        HoldDeposit { deposit, ending, to: address("0xSender"), record: Digest([6; 32]) };
    propose_as_compliance(ledger, STEP_PROPOSAL, hold_deposit.into())
}

#[test]
fn holding_a_deposit_requires_attestations() {
    let ledger = check_requires_attestations(waiting_return());
    assert_eq!(total(&ledger, AccountId::held(id_of_waiting_deposit())), 5_000);
}

#[test]
fn crediting_a_surplus_requires_attestations() {
    let ledger = check_requires_attestations(waiting_surplus(observed_ledger(), 5_000));
    assert_eq!(total(&ledger, ETH_ACCOUNT), 1_805_000);
}

#[test]
fn an_on_chain_cancellation_requires_attestations() {
    let mut ledger = observed_ledger();
    ledger.start_signing(1, ETH_WALLET, 1_000);
    ledger
        .execute(stuck::authorize_return(&ledger, 1, 2, ReturnPurpose::Cancellation, 900))
        .unwrap();
    ledger.execute(stuck::sign(1, 2)).unwrap();
    let step = stuck::canceled(1, 2, 700, Vec::new());
    let ended = check_requires_attestations(Waiting::for_claim(ledger, step));
    assert_eq!(transfer_state(&ended), "canceled_on_chain");
}

#[test]
fn expiring_attempts_requires_attestations() {
    let step = Command::ExpireAttempts {
        transfer: transfer(1),
        expired: AttemptsExpired { block: block(9) },
    };
    let ledger =
        check_requires_attestations(Waiting { ledger: attempted_on_tron(), fact: unpaid(1), step });
    assert_eq!(transfer_state(&ledger), "failed");
}

#[test]
fn an_on_chain_failure_requires_attestations() {
    let ledger = check_requires_attestations(waiting_failure(observed_ledger()));
    assert_eq!(transfer_state(&ledger), "failed");
}

/// Adds a withdrawal of 1 000 that is confirmed, with the observers' attestations.
fn with_confirmed_withdrawal(ledger: TestLedger) -> TestLedger {
    let mut ledger = waiting_failure(ledger).ledger;
    ledger.run_attested(confirm(1, 1, 1_000, None));
    ledger
}

#[test]
fn confirming_a_withdrawal_requires_attestations() {
    let signed = waiting_failure(observed_ledger()).ledger;
    let waiting = Waiting::for_claim(signed, confirm(1, 1, 1_000, None));
    assert_eq!(total(&waiting.ledger, ETH_ACCOUNT), 1_800_000);
    assert_eq!(total(&check_requires_attestations(waiting), ETH_ACCOUNT), 1_798_600);
}

/// A credited deposit of 600 000 that the server is about to revert.
fn waiting_reversal() -> Waiting {
    let deposit = seen(ETH_WALLET, 3, 600_000).0;
    Waiting::for_claim(observed_ledger(), Command::RevertDeposit { deposit })
}

#[test]
fn reverting_a_credited_deposit_requires_attestations() {
    let waiting = waiting_reversal();
    assert_eq!(total(&waiting.ledger, ETH_ACCOUNT), 1_800_000);
    assert_eq!(total(&check_requires_attestations(waiting), ETH_ACCOUNT), 1_200_000);
}

#[test]
fn reverting_an_attested_deposit_requires_attestations_after_they_were_voided() {
    let mut waiting = waiting_deposit();
    waiting.attest_by(&[FIRST, SECOND]);
    enact(&mut waiting.ledger, proposal_id(STEP_PROPOSAL), |policy| {
        policy.proposal_lifetime_s += 1;
    });
    let step = Command::RevertDeposit { deposit: id_of_waiting_deposit() };
    check_requires_attestations(Waiting::for_claim(waiting.ledger, step));
}

/// Honest observers attest neither the false amount nor a reorg, so the real deposit would never be
/// credited.
#[test]
fn one_observer_cannot_keep_a_misreported_deposit_from_being_corrected() {
    let mut ledger = observed_ledger();
    let deposit = see(&mut ledger, DepositSeen { amount: Amount::new(1), ..ether_deposit() });
    assert_eq!(try_to_credit(&mut ledger, deposit), "pending_screening");
    ledger.attest_by(AttestedFact::Deposit(deposit), &[FIRST]);
    ledger.run(Command::RevertDeposit { deposit });
    see(&mut ledger, ether_deposit());
    ledger.attest_by(AttestedFact::Deposit(deposit), &[SECOND, THIRD]);
    assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
    assert_eq!(total(&ledger, ETH_ACCOUNT), 1_805_000);
}

#[test]
fn reverting_a_deposit_that_officers_confirmed_requires_attestations() {
    let Waiting { mut ledger, fact, .. } = waiting_deposit();
    confirm_by_officers(&mut ledger, fact);
    let reversal = Command::RevertDeposit { deposit: id_of_waiting_deposit() };
    ledger.refused(reversal, ErrorCode::ObserversMissing);
}

#[test]
fn reverting_a_withdrawal_requires_attestations() {
    let waiting =
        Waiting::for_claim(with_confirmed_withdrawal(observed_ledger()), stuck::revert_transfer(1));
    assert_eq!(total(&waiting.ledger, ETH_ACCOUNT), 1_798_600);
    assert_eq!(total(&check_requires_attestations(waiting), ETH_ACCOUNT), 1_800_000);
}

#[test]
fn a_withdrawal_reverted_during_a_proof_makes_its_wallet_unattestable() {
    let Waiting { ledger, fact, .. } = waiting_reserve();
    let mut ledger = with_confirmed_withdrawal(ledger);
    assert!(fact_content(&ledger.state, fact).is_some());
    ledger.run_attested(stuck::revert_transfer(1));
    assert_eq!(fact_content(&ledger.state, fact), None);
}

/// Tron has no account nonce to make attempts mutually exclusive, so two attempts could both pay.
#[test]
fn a_new_attempt_on_tron_requires_attestations() {
    let ledger = attempted_on_tron();
    let step = ledger.attempt(1, 2);
    let mut retried = check_requires_attestations(Waiting { ledger, fact: unpaid(1), step });
    assert_eq!(retried.authorized(1, 2), Ok(()));
    // The attestations covered only the first attempt, so a third needs new ones.
    retried.refused(retried.attempt(1, 3), ErrorCode::ObserversMissing);
}

/// Compliance officers can't replace observers here, because external parties rely on the proof.
#[test]
fn counting_a_wallet_as_reserves_requires_attestations() {
    let mut waiting = waiting_reserve();
    check_removed_observer(waiting.clone());
    waiting.ledger.refused(
        propose_confirmation(&waiting.ledger, waiting.fact),
        ErrorCode::AttestationInvalid,
    );
    let ledger = check_two_observers(waiting);
    let wallets = &ledger.state.reserves.open().unwrap().wallets;
    assert!(wallets[&ETH_WALLET].is_proven());
    let other_wallet = AttestedFact::Reserve { epoch: 1, wallet: LTC_WALLET };
    assert_eq!(missing_observers(&ledger.state, other_wallet), 2);
}

/// Retrying the same unsigned transaction, for example with another signer, can't pay twice.
#[test]
fn the_same_bytes_on_tron_need_no_observers() {
    let mut ledger = attempted_on_tron();
    let Command::AuthorizeAttempt { transfer, spends, .. } = ledger.attempt(1, 2) else {
        unreachable!()
    };
    let attempt = AttemptAuthorized { attempt: 2, ..attempt_of(ETH_WALLET, 1) };
    ledger.execute(Command::AuthorizeAttempt { transfer, attempt, spends }).unwrap();
    assert_eq!(ledger.authorized(1, 2), Ok(()));
}

/// A compromised server equivocates: it shows the observer a log with the real deposit, and the
/// signers one with a forged deposit.
#[test]
fn an_attestation_is_bound_to_the_deposits_content() {
    let ledger = observed_ledger();
    let mut shown = ledger.clone();
    let fact = AttestedFact::Deposit(see(&mut shown, ether_deposit()));
    let command = Command::Observe(shown.attestation(FIRST, &[fact]));
    for forged in [
        DepositSeen { amount: Amount::new(5_001), ..ether_deposit() },
        DepositSeen { source_addresses: Some([address("0xHarmless")].into()), ..ether_deposit() },
        DepositSeen { block: BlockRef { height: 8, ..block(9) }, ..ether_deposit() },
        DepositSeen { block: BlockRef { hash: block(8).hash, ..block(9) }, ..ether_deposit() },
        DepositSeen { origin: DepositOrigin::Coinbase, ..ether_deposit() },
    ] {
        let mut forged_ledger = ledger.clone();
        assert_eq!(AttestedFact::Deposit(see(&mut forged_ledger, forged)), fact);
        forged_ledger.refused(command.clone(), ErrorCode::AttestationInvalid);
    }
    assert_eq!(shown.execute(command).unwrap().len(), 1);
}

#[test]
fn an_attestation_is_bound_to_the_surplus_amount() {
    let ledger = observed_ledger();
    let shown = waiting_surplus(ledger.clone(), 5_000);
    let command = Command::Observe(shown.ledger.attestation(FIRST, &[shown.fact]));
    waiting_surplus(ledger, 5_001).ledger.refused(command, ErrorCode::AttestationInvalid);
}

/// The proof still counts the reverted deposit, whereas observers compare the chain with the
/// current log.
#[test]
fn an_attestation_is_invalid_for_reserves_with_a_reverted_deposit() {
    let mut waiting = waiting_reserve();
    let command = Command::Observe(waiting.ledger.attestation(FIRST, &[waiting.fact]));
    let (deposit, _) = seen(ETH_WALLET, 3, 600_000);
    waiting.ledger.run_attested(Command::RevertDeposit { deposit });
    waiting.ledger.refused(command, ErrorCode::AttestationInvalid);
    waiting.assert_blocked();
}

#[test]
fn an_attestation_is_bound_to_the_tokens_contract() {
    let usdx = "ethereum-dev/usdx".parse().unwrap();
    let with_deposit_of = |contract: &str| {
        let mut ledger = observed_ledger();
        crate::tokens::admit(&mut ledger, "treasury");
        enact(&mut ledger, proposal_id(OTHER_PROPOSAL), |policy| {
            let id = format!("erc20:0x{}", contract.repeat(40)).parse().unwrap();
            let token = Token { id, decimals: 6, min_sweep: Amount::new(100), closed: false };
            policy.tokens.0.insert(usdx, token);
        });
        let account = AccountId::derive(CLIENT, usdx);
        let deposit = see(&mut ledger, DepositSeen { account, asset: usdx, ..ether_deposit() });
        (ledger, AttestedFact::Deposit(deposit))
    };
    let (shown, fact) = with_deposit_of("1");
    let command = Command::Observe(shown.attestation(FIRST, &[fact]));
    with_deposit_of("2").0.refused(command, ErrorCode::AttestationInvalid);
}

#[test]
fn an_attestation_is_bound_to_its_log() {
    let Waiting { mut ledger, fact, .. } = waiting_deposit();
    let other_log = LogId(Uuid::from_u128(0x61));
    let elsewhere = sign_facts(&ledger.state, other_log, unsigned(FIRST, ledger.now), &[fact]);
    ledger.refused(Command::Observe(elsewhere), ErrorCode::AttestationInvalid);
}

#[test]
fn an_attestation_is_bound_to_the_policys_confirmation_depths() {
    let Waiting { ledger, fact, .. } = waiting_deposit();
    let command = Command::Observe(ledger.attestation(FIRST, &[fact]));
    let mut confirmed_later = ledger.clone();
    enact(&mut confirmed_later, proposal_id(OTHER_PROPOSAL), |policy| {
        policy.confirmations.insert(ETH.network(), 3);
    });
    confirmed_later.refused(command.clone(), ErrorCode::AttestationInvalid);
    let mut finalized_later = ledger;
    enact(&mut finalized_later, proposal_id(OTHER_PROPOSAL), |policy| {
        policy.finalized_after.insert(ETH.network(), 12_345);
    });
    finalized_later.refused(command, ErrorCode::AttestationInvalid);
}

#[test]
fn an_attestation_does_not_cover_a_later_attempt() {
    let mut waiting = waiting_failure(observed_ledger());
    let earlier = waiting.ledger.attestation(THIRD, &[waiting.fact]);
    waiting.attest_by(&[FIRST, SECOND]);
    waiting.ledger.execute(waiting.ledger.attempt(1, 2)).unwrap();
    assert_eq!(attested_facts(&waiting.ledger), []);
    waiting.ledger.claim(&waiting.step);
    waiting.assert_blocked();
    waiting.ledger.refused(Command::Observe(earlier), ErrorCode::AttestationInvalid);

    let mut ledger = attempted_on_tron();
    let earlier = ledger.attestation(THIRD, &[unpaid(1)]);
    ledger.attest(unpaid(1));
    ledger.run(ledger.attempt(1, 2));
    let renumbered = Attestation { facts: [unpaid(2)].into(), ..earlier.clone() };
    for stale in [earlier, renumbered] {
        ledger.refused(Command::Observe(stale), ErrorCode::AttestationInvalid);
    }
}

#[test]
fn an_altered_or_postdated_attestation_is_refused() {
    let Waiting { mut ledger, fact, .. } = waiting_deposit();
    let other_fact = AttestedFact::Deposit(see(&mut ledger, seen(ETH_WALLET, 10, 5_000).1));
    let honest = ledger.attestation(FIRST, &[fact]);
    let in_other_name =
        ServiceAccountSignature { service_account: SECOND, ..honest.signed.clone() };
    for altered in [
        Attestation { signed: in_other_name, ..honest.clone() },
        Attestation { facts: [fact, other_fact].into(), ..honest },
        sign_facts(&ledger.state, LOG, unsigned(FIRST, ledger.in_an_hour()), &[fact]),
    ] {
        ledger.refused(Command::Observe(altered), ErrorCode::AttestationInvalid);
    }
}

#[test]
fn an_attestation_has_a_limited_number_of_facts() {
    let mut ledger = observed_ledger();
    let facts = (0..).map(unpaid).take(MAX_FACTS + 1).collect();
    let too_long = Attestation { facts, signed: unsigned(FIRST, ledger.now) };
    let refusal = ledger.execute(Command::Observe(too_long)).unwrap_err();
    assert_eq!(refusal.reason, reasons::attestation_too_large(1_000));
}

#[test]
fn a_reorg_discards_attestations() {
    let mut waiting = waiting_deposit();
    let deposit = id_of_waiting_deposit();
    let earlier = waiting.ledger.attestation(FIRST, &[waiting.fact]);
    waiting.attest_by(&[FIRST, SECOND]);
    waiting.ledger.run_attested(Command::RevertDeposit { deposit });
    // A late attestation must not be kept, or it would count once the deposit appears in another
    // block.
    waiting.attest_by(&[THIRD]);
    assert_eq!(attested_facts(&waiting.ledger), []);
    see(&mut waiting.ledger, DepositSeen { block: block(10), ..ether_deposit() });
    assert_eq!(try_to_credit(&mut waiting.ledger, deposit), "pending_screening");
    waiting.ledger.refused(Command::Observe(earlier), ErrorCode::AttestationInvalid);
    check_two_observers(waiting);
}

/// The funds may already have been returned to the sender, yet observers attest the deposit again
/// because it is real.
#[test]
fn a_held_deposit_is_not_credited_after_it_is_reverted() {
    let mut ledger = check_two_observers(waiting_return());
    let deposit = id_of_waiting_deposit();
    ledger.run_attested(Command::RevertDeposit { deposit });
    see(&mut ledger, ether_deposit());
    ledger.attest(AttestedFact::Deposit(deposit));
    assert_eq!(try_to_credit(&mut ledger, deposit), "pending_screening");
}

#[test]
fn a_deposit_that_was_spent_before_a_reorg_cannot_also_be_returned() {
    let Waiting { mut ledger, fact, step: hold } = waiting_return();
    let deposit = id_of_waiting_deposit();
    ledger.attest(fact);
    assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
    let reappear = |ledger: &mut TestLedger| {
        ledger.run_attested(Command::RevertDeposit { deposit });
        see(ledger, DepositSeen { block: block(10), ..ether_deposit() });
        assert_eq!(try_to_credit(ledger, deposit), "pending_screening");
        ledger.attest(fact);
    };
    let mut unspent = ledger.clone();
    reappear(&mut unspent);
    unspent.run(hold.clone());
    let text = unspent.approval_message(proposal_id(STEP_PROPOSAL), ANN, Vote::Approve);
    assert!(text.contains("it was credited before a reorg"), "{text}");
    assert!(!text.contains("overdrawn"), "{text}");

    for n in 1..=2 {
        ledger.start_signing(n, ETH_WALLET, 901_000);
        ledger.run(signed(n, 1));
        ledger.run_attested(confirm(n, 1, 901_000, None));
    }
    reappear(&mut ledger);
    ledger.refused(hold, ErrorCode::AccountOverdraft);

    // The payer's replacement has another ID, so only officers can tell that it was spent.
    let deposit = see(&mut ledger, seen(ETH_WALLET, 11, 5_000).1);
    assert_eq!(try_to_credit(&mut ledger, deposit), "pending_screening");
    ledger.attest(AttestedFact::Deposit(deposit));
    ledger.run(propose_return(&ledger, deposit));
    let text = ledger.approval_message(proposal_id(STEP_PROPOSAL), ANN, Vote::Approve);
    let warning = text.lines().find(|line| line.starts_with("WARNING:"));
    assert!(warning.is_some_and(|line| line.contains("overdrawn by 0.0000000000000028")), "{text}");
}

/// A compromised server shows the first officer a harmless sender.
#[test]
fn officers_clear_a_deposit_only_with_the_sender_that_they_saw() {
    let mut ledger = observed_ledger();
    let from = |sender| DepositSeen {
        source_addresses: Some([address(sender)].into()),
        ..ether_deposit()
    };
    let deposit = see(&mut ledger, from("0xHarmless"));
    let (about, proposal) = (ScreeningSubject::Deposit(deposit), proposal_id(STEP_PROPOSAL));
    ledger.run(propose_screening(&ledger, STEP_PROPOSAL, about, ScreeningCheck::Ownership));
    let text = ledger.approval_message(proposal, ANN, Vote::Approve);
    assert!(text.contains("0xHarmless"), "{text}");
    ledger.approve(proposal, &[ANN]);
    ledger.run(Command::RevertDeposit { deposit });
    see(&mut ledger, from("0xMixer"));
    ledger.refused(ledger.vote(proposal, BEN, Vote::Approve), ErrorCode::DepositState);
}

#[test]
fn a_network_that_the_policy_leaves_out_needs_no_observers() {
    let mut ledger = TestLedger::with_officers().with_observers_on([LTC.network()]);
    let deposit = see(&mut ledger, ether_deposit());
    ledger.refused(
        propose_confirmation(&ledger, AttestedFact::Deposit(deposit)),
        ErrorCode::AttestationInvalid,
    );
    assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
    waiting_failure(ledger).assert_proceeds();
}

/// Requires `count` observers on Ethereum, as one security officer can if that is an increase.
fn raise_to(ledger: &TestLedger, count: u8) -> Command {
    tightened(ledger, |policy| policy.observers.extend([(ETH.network(), count)]))
}

#[test]
fn a_higher_number_applies_to_the_deposits_and_claims_in_flight() {
    for fixture in [waiting_deposit, || waiting_failure(observed_ledger()), waiting_reversal] {
        let mut waiting = fixture();
        waiting.attest_by(&[FIRST, SECOND]);
        waiting.ledger.refused(raise_to(&waiting.ledger, 1), ErrorCode::PolicyTightens);
        waiting.ledger.refused(raise_to(&waiting.ledger, 4), ErrorCode::QuorumUnmeetable);
        waiting.ledger.run(raise_to(&waiting.ledger, 3));
        assert_eq!(missing_observers(&waiting.ledger.state, waiting.fact), 3);
        waiting.attest_by(&[FIRST, SECOND]);
        waiting.assert_blocked();
        waiting.attest_by(&[THIRD]);
        waiting.assert_proceeds();
    }
}

/// Records a deposit from one of the institution's own addresses, with the txid of transfer 1, and
/// has two observers attest it.
fn observe_own_transfer(ledger: &mut TestLedger) -> DepositId {
    let source_addresses = Some([eth_address()].into());
    let deposit = see(ledger, DepositSeen { source_addresses, ..seen(ETH_WALLET, 0x81, 1_000).1 });
    ledger.attest(AttestedFact::Deposit(deposit));
    deposit
}

/// The deposit could be a gas top-up whose signature the server is hiding, so attestations alone
/// are not enough.
#[test]
fn only_officers_allow_a_deposit_from_an_unrecorded_withdrawal() {
    let mut ledger = observed_ledger();
    let deposit = observe_own_transfer(&mut ledger);
    assert_eq!(try_to_credit(&mut ledger, deposit), "pending_screening");
    let refusal = check_deposit_observed(&ledger.state, deposit).unwrap_err();
    assert_eq!(refusal.reason, reasons::deposit_from_unrecorded_transfer());
    ledger.execute(propose_confirmation(&ledger, AttestedFact::Deposit(deposit))).unwrap();
    let text = ledger.approval_message(proposal_id(OFFICERS_PROPOSAL), ANN, Vote::Approve);
    assert!(text.contains("0xClient, WHICH IS AN ADDRESS OF OURS"), "{text}");
    ledger.approve(proposal_id(OFFICERS_PROPOSAL), &[ANN, BEN]);
    assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
}

/// Builds a log in which transfer 1 is signed and pays one of the institution's own deposit
/// addresses.
pub(crate) fn paid_to_own_address() -> TestLedger {
    let mut ledger = TestLedger::funded().with_observers();
    let listed = Destination {
        network: ETH.network(),
        address: eth_address(),
        label: label("client"),
        calls: Vec::new(),
    };
    enact(&mut ledger, proposal_id(OTHER_PROPOSAL), |policy| policy.destinations.push(listed));
    let intent = Intent { destination: eth_address(), ..intent(1, ETH_WALLET, 1_000) };
    let proposal = transfer_proposal(1);
    let expires_at = ledger.in_an_hour();
    ledger
        .execute(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at })
        .unwrap();
    ledger.approve(proposal, &[ANN, BEN]);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    ledger.execute(signed(1, 1)).unwrap();
    ledger
}

#[test]
fn a_deposit_from_a_recorded_withdrawal_of_ours_is_credited() {
    let mut ledger = paid_to_own_address();
    let deposit = observe_own_transfer(&mut ledger);
    assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
}

fn cardano_token() -> Asset {
    "cardano-preprod/usdx".parse().unwrap()
}

/// Builds a ledger with observers, in which [`LTC_WALLET`] and [`LTC_ACCOUNT`] are on Cardano
/// despite their names.
fn observed_on_cardano() -> TestLedger {
    let network = Network::CARDANO_PREPROD;
    let mut ledger = TestLedger::initialized().with_observers();
    enact(&mut ledger, proposal_id(OTHER_PROPOSAL), |policy| {
        let id = "native:ab".parse().unwrap();
        let token = Token { id, decimals: 0, min_sweep: Amount::new(1), closed: false };
        policy.tokens.0.insert(cardano_token(), token);
        policy.confirmations.insert(network, 1);
        policy.observers.insert(network, 2);
    });
    ledger.generate_key(CeremonyPlan { protocol: Protocol::FrostEd25519, ..frost_plan() }, 0x90);
    let asset = network.native_asset();
    let wallet = LTC_WALLET;
    for command in [
        open_account(LTC_ACCOUNT, CLIENT, asset),
        Command::CreateWallet {
            wallet,
            network,
            key: FROST_KEY,
            tier: Tier::Hot,
            user: INITIATOR,
            pool: Pool::Omnibus,
        },
        derive(wallet, ltc_address(), Branch::Deposit, 0),
    ] {
        ledger.execute(command).unwrap();
    }
    ledger
}

/// Builds a ledger with one UTXO whose native asset is attested but whose token is not. Returns the
/// native asset's deposit ID, then the token's.
fn utxo_with_unobserved_token() -> (TestLedger, [DepositId; 2]) {
    let mut ledger = observed_on_cardano();
    let asset = cardano_token();
    let native =
        DepositSeen { asset: Network::CARDANO_PREPROD.native_asset(), ..seen(LTC_WALLET, 1, 7).1 };
    let locator = DepositSeen::token_locator(&native.locator, asset);
    let account = AccountId::derive(CLIENT, asset);
    let token_deposit = see(&mut ledger, DepositSeen { account, asset, locator, ..native.clone() });
    let native_deposit = see(&mut ledger, native);
    ledger.attest(AttestedFact::Deposit(native_deposit));
    (ledger, [native_deposit, token_deposit])
}

/// If the token is real, the wallet would get a UTXO that no valid transaction can spend.
#[test]
fn a_utxo_loses_a_token_only_if_observers_attest_it_without() {
    let (mut ledger, [native_deposit, token_deposit]) = utxo_with_unobserved_token();
    let fact = AttestedFact::Deposit(native_deposit);
    let with_token = strongroom_domain::fact_content(&ledger.state, fact);
    ledger.execute(Command::RevertDeposit { deposit: token_deposit }).unwrap();
    assert_eq!(try_to_credit(&mut ledger, native_deposit), "pending_screening");
    assert_ne!(strongroom_domain::fact_content(&ledger.state, fact), with_token);

    ledger.attest(fact);
    assert_eq!(try_to_credit(&mut ledger, native_deposit), "credited");
    let funds = &ledger.state.wallets[&LTC_WALLET].active().unwrap().funds;
    assert_eq!(funds.free(cardano_token()), Amount::ZERO);
}

#[test]
fn a_misreported_token_is_replaced_without_leaving_its_utxo() {
    let (mut ledger, [native_deposit, token_deposit]) = utxo_with_unobserved_token();
    let logged = ledger.state.deposits[&token_deposit].seen().unwrap().clone();
    let report = |units| Command::SeeDeposit {
        deposit: token_deposit,
        seen: DepositSeen { amount: Amount::new(units), ..logged.clone() },
    };
    assert_eq!(ledger.execute(report(7)), Ok(Vec::new()));
    ledger.run(report(90));
    assert_eq!(try_to_credit(&mut ledger, native_deposit), "pending_screening");

    ledger.attest(AttestedFact::Deposit(token_deposit));
    assert_eq!(ledger.execute(report(1)), Ok(Vec::new()), "an attested token stays");
    ledger.attest(AttestedFact::Deposit(native_deposit));
    for deposit in [native_deposit, token_deposit] {
        assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
    }
    let funds = &ledger.state.wallets[&LTC_WALLET].active().unwrap().funds;
    assert_eq!(funds.free(cardano_token()), Amount::new(90));
    assert_eq!(total(&ledger, logged.account), 90);
}

/// Otherwise neither the real token nor its output could ever be credited.
#[test]
fn a_native_deposit_cannot_take_the_locator_of_a_token() {
    let (mut ledger, [native_deposit, token_deposit]) = utxo_with_unobserved_token();
    let seen = |id| ledger.state.deposits[&id].seen().unwrap().clone();
    let squat = DepositSeen { locator: seen(token_deposit).locator, ..seen(native_deposit) };
    ledger.run(Command::RevertDeposit { deposit: token_deposit });
    ledger.refused(
        Command::SeeDeposit { deposit: token_deposit, seen: squat },
        ErrorCode::DepositState,
    );
}

/// Otherwise the wallet would receive a fabricated token along with a real UTXO.
#[test]
fn the_native_asset_waits_until_the_token_in_its_utxo_is_observed() {
    let (mut ledger, [native_deposit, token_deposit]) = utxo_with_unobserved_token();
    assert_eq!(try_to_credit(&mut ledger, native_deposit), "pending_screening");
    ledger.attest(AttestedFact::Deposit(token_deposit));
    for deposit in [native_deposit, token_deposit] {
        assert_eq!(try_to_credit(&mut ledger, deposit), "credited");
    }
}

#[test]
fn a_policy_requires_no_more_observers_than_are_enrolled() {
    let mut ledger = observed_ledger();
    let requiring = |observers| {
        policy::propose(&ledger, proposal_id(OTHER_PROPOSAL), |policy| {
            policy.observers.insert(ETH.network(), observers);
        })
    };
    let too_many = requiring(4);
    let everybody = requiring(3);
    ledger.refused(too_many, ErrorCode::QuorumUnmeetable);
    ledger.execute(everybody).unwrap();
}

/// The genesis policy may require an observer that isn't enrolled yet. A later policy can't widen
/// that gap, and the observer can't be removed once enrolled.
#[test]
fn the_first_policy_can_require_an_observer_in_advance() {
    let mut text = governance();
    text.policy.observers.insert(ETH.network(), 1);
    let mut ledger = TestLedger::new(text);
    let to_enroll =
        |ledger: &TestLedger| ledger.state.governance.in_force().unwrap().observers_to_enroll();
    assert_eq!(to_enroll(&ledger), 1);
    let more = policy::propose(&ledger, proposal_id(OTHER_PROPOSAL), |policy| {
        policy.observers.insert(ETH.network(), 2);
    });
    ledger.refused(more, ErrorCode::QuorumUnmeetable);
    let observer = service_account(FIRST, &[Role::Observer], ledger.now);
    apply_user_change(&mut ledger, 0xd1, UserChange::EnrollServiceAccount(observer));
    assert_eq!(to_enroll(&ledger), 0);
    let removal = UserChange::RemoveServiceAccount { service_account: FIRST };
    ledger.refused(propose(&ledger, STEP_PROPOSAL, removal.into()), ErrorCode::QuorumUnmeetable);
}

#[test]
fn an_observer_that_the_policy_needs_cannot_be_removed() {
    let mut ledger = observed_ledger();
    apply_user_change(
        &mut ledger,
        OTHER_PROPOSAL,
        UserChange::RemoveServiceAccount { service_account: THIRD },
    );
    let removal = UserChange::RemoveServiceAccount { service_account: SECOND };
    ledger.refused(propose(&ledger, STEP_PROPOSAL, removal.into()), ErrorCode::QuorumUnmeetable);
}

#[test]
fn an_observer_must_be_a_service_account_without_the_initiator_role() {
    let mut ledger = TestLedger::with_officers();
    let roles = [Role::Observer].into();
    let initiator = service_account(FIRST, &[Role::Observer, Role::Initiator], ledger.now);
    for (forbidden, code) in [
        (UserChange::Enroll(user(FIRST, &[Role::Observer], &[])), ErrorCode::GovernanceInvalid),
        (
            UserChange::ChangeRights { user: AUDITOR, roles, groups: BTreeSet::new() },
            ErrorCode::GovernanceInvalid,
        ),
        (UserChange::EnrollServiceAccount(initiator), ErrorCode::RoleSeparation),
    ] {
        ledger.refused(propose(&ledger, OTHER_PROPOSAL, forbidden.into()), code);
    }
    let compliance_server = service_account(FIRST, &[Role::Observer, Role::Compliance], ledger.now);
    apply_user_change(
        &mut ledger,
        OTHER_PROPOSAL,
        UserChange::EnrollServiceAccount(compliance_server),
    );
}

#[test]
fn a_compliance_server_without_the_observer_role_cannot_attest() {
    let mut ledger = ledger_with_compliance_server().with_observers();
    let deposit = see(&mut ledger, ether_deposit());
    let by_server = ledger.attestation(SERVER, &[AttestedFact::Deposit(deposit)]);
    ledger.refused(Command::Observe(by_server), ErrorCode::RoleMissing);
}

/// A compromised server replaces the deposit between the first and second approval.
#[test]
fn officers_confirm_only_the_content_that_was_proposed() {
    let Waiting { mut ledger, fact, .. } = waiting_deposit();
    let deposit = id_of_waiting_deposit();
    let proposal = proposal_id(OFFICERS_PROPOSAL);
    ledger.execute(propose_confirmation(&ledger, fact)).unwrap();
    ledger.approve(proposal, &[ANN]);
    ledger.execute(Command::RevertDeposit { deposit }).unwrap();
    see(&mut ledger, DepositSeen { amount: Amount::new(5_000_000), ..ether_deposit() });
    let text = ledger.approval_message(proposal, BEN, Vote::Approve);
    assert!(text.contains("\nREJECT: "), "{text}");
    ledger.refused(ledger.vote(proposal, BEN, Vote::Approve), ErrorCode::AttestationInvalid);
    assert_eq!(try_to_credit(&mut ledger, deposit), "pending_screening");
}

#[test]
fn the_initiator_of_a_withdrawal_cannot_confirm_that_it_is_unpaid() {
    let mut ledger = observed_ledger();
    let intent = intent(1, ETH_WALLET, 1_000);
    let proposal = transfer_proposal(1);
    let expires_at = ledger.in_an_hour();
    ledger
        .execute(Command::RequestTransfer { intent, proposal, initiator: ANN, expires_at })
        .unwrap();
    ledger.approve(proposal, &[BEN, CAT]);
    ledger.execute(ledger.attempt(1, 1)).unwrap();
    ledger.run(signed(1, 1));
    let fact = ledger.claim(&fail_on_chain(1, 1)).unwrap();
    ledger.execute(propose_confirmation(&ledger, fact)).unwrap();
    let by_initiator = ledger.vote(proposal_id(OFFICERS_PROPOSAL), ANN, Vote::Approve);
    ledger.refused(by_initiator, ErrorCode::ApproverNotInGroup);
}

/// Builds a ledger with four facts awaiting attestation (a deposit, a surplus, a failed transfer
/// and a reserve), and returns them too.
fn with_each_kind_of_fact() -> (TestLedger, [AttestedFact; 4]) {
    let mut ledger = waiting_failure(waiting_reserve().ledger).ledger;
    let deposit = see(&mut ledger, seen(LTC_WALLET, 9, 5_000).1);
    let Waiting { ledger, fact: balance, .. } = waiting_surplus(ledger, 5_000);
    let reserve = AttestedFact::Reserve { epoch: 1, wallet: ETH_WALLET };
    (ledger, [AttestedFact::Deposit(deposit), balance, AttestedFact::Outcome(transfer(1)), reserve])
}

/// Builds a log for the golden files, in which compliance officers confirmed one fact and an
/// observer attested four of different kinds, and recorded a scan.
pub(crate) fn everything() -> TestLedger {
    let (mut ledger, facts) = with_each_kind_of_fact();
    let confirmed = AttestedFact::Deposit(see(&mut ledger, seen(LTC_WALLET, 10, 5_000).1));
    confirm_by_officers(&mut ledger, confirmed);
    ledger.execute(Command::Observe(ledger.attestation(FIRST, &facts))).unwrap();
    ledger.run(Command::WithdrawClaim { fact: AttestedFact::Outcome(transfer(1)) });
    ledger.scan_by(ETH.network(), &scan_up_to(9, &[4, 5, 7]), &[FIRST]);
    ledger
}

/// Each fact ends in a way other than the attested one, so no step consumes its attestation. It
/// must be dropped anyway.
#[test]
fn attestations_are_dropped_when_their_fact_becomes_obsolete() {
    let (mut ledger, facts) = with_each_kind_of_fact();
    ledger.execute(Command::Observe(ledger.attestation(FIRST, &facts))).unwrap();
    assert_eq!(BTreeSet::from_iter(attested_facts(&ledger)), facts.into());
    let [AttestedFact::Deposit(deposit), AttestedFact::Deposit(balance), ..] = facts else {
        unreachable!()
    };
    let reason = "the node was behind".to_owned();
    for ending in [
        Command::RevertDeposit { deposit },
        Command::RevertDeposit { deposit: balance },
        confirm(1, 1, 1_000, None),
        Command::AbortReserves(Aborted { epoch: 1, user: OLA, reason }),
    ] {
        let before = attested_facts(&ledger).len();
        ledger.run_attested(ending);
        assert_eq!(attested_facts(&ledger).len() + 1, before);
    }
}

#[test]
fn attestations_are_dropped_when_a_proof_of_reserves_is_sealed() {
    let mut ledger = check_two_observers(waiting_reserve());
    ledger
        .execute(Command::SealReserves { epoch: 1, unproven: 1, hidden: None, user: OLA })
        .unwrap();
    assert_eq!(attested_facts(&ledger), []);
}

#[test]
fn golden_attestation_and_confirmation_messages_match_their_golden_files() {
    let (ledger, facts) = with_each_kind_of_fact();
    let text = attestation_text(&ledger.state, LOG, &unsigned(FIRST, ledger.now), &facts);
    same_text("attestation.v1.txt", &text);
    let reversal = waiting_reversal();
    let kinds = ["deposit", "balance", "outcome"].into_iter().zip(facts);
    let kinds = kinds.map(|(kind, fact)| (kind, ledger.clone(), fact)).chain([
        ("unpaid", attempted_on_tron(), unpaid(1)),
        ("reorg", reversal.ledger, reversal.fact),
    ]);
    for (kind, mut proposed, fact) in kinds {
        proposed.run(propose_confirmation(&proposed, fact));
        let approval =
            proposed.approval_message(proposal_id(OFFICERS_PROPOSAL), ANN, Vote::Approve);
        same_text(&format!("approve-confirm-on-chain-{kind}.v1.txt"), &approval);
    }
}

/// Returns the encoded size of the newest entry, header plus payload, as if `actor` had written it.
fn newest_entry_bytes(ledger: &TestLedger, actor: Actor) -> usize {
    let recorded = ledger.history.last().unwrap();
    let actor_name = actor.to_string();
    let header = EntryRef {
        position: recorded.head.position,
        time: recorded.time,
        actor: &actor_name,
        payload_root: Digest::ZERO,
        prev: Digest::ZERO,
    };
    let payload = RecordedEntry::payload(&recorded.command, &recorded.events).unwrap();
    header.encode().unwrap().len() + payload.len()
}

fn state_bytes(ledger: &TestLedger) -> usize {
    snapshot::to_vec(&ledger.state).unwrap().len()
}

/// Records `count` deposits, and returns their facts.
fn see_many(ledger: &mut TestLedger, count: usize) -> Vec<AttestedFact> {
    let see_next =
        |number: u8| AttestedFact::Deposit(see(ledger, seen(ETH_WALLET, number, 5_000).1));
    (10..).take(count).map(see_next).collect()
}

/// Run with `--nocapture` to see the sizes. The state is measured as JSON, as in a snapshot.
#[test]
fn attestations_take_bounded_space_in_the_log_and_the_state() {
    let queued = newest_entry_bytes(&waiting_deposit().ledger, Actor::Watcher);
    println!("an entry with deposit.queued_for_screening: {queued} bytes");
    assert!(queued <= 800);
    for count in [1, 6, 100] {
        let mut ledger = observed_ledger();
        let facts = see_many(&mut ledger, count);
        let state_before = state_bytes(&ledger);
        for observer in [FIRST, SECOND] {
            ledger.execute(Command::Observe(ledger.attestation(observer, &facts))).unwrap();
        }
        let logged = newest_entry_bytes(&ledger, Actor::User(SECOND));
        let kept = state_bytes(&ledger) - state_before;
        println!("an attestation of {count} deposits: {logged} bytes");
        println!("  the state for two such attestations: {} bytes a deposit", kept / count);
        assert!(logged <= 1_200 + 150 * count);
        assert!(kept <= 300 + 250 * count);
    }
}
