//! Property tests: invariants that hold for any sequence of commands.
//!
//! After every accepted command, [`TestLedger`] itself checks that the verifier accepts the entry,
//! that debits equal credits, that no account is overdrawn, that the totals for proofs of reserves
//! are the sums of all client claims, that no approver counts twice, and that no UTXO or account
//! nonce is reserved twice. [`check_funds_invariants`] adds the invariants that need realistic
//! amounts, and [`check_signers_view`] checks the approvals behind each authorized attempt.

use crate::{
    commands::*, fixed, genesis::*, ledger::*, lightning, names::*, repetitions::part_or_all,
};
use proptest::prelude::*;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::OnceLock,
};
use strongroom_domain::{
    Amount, Command, ErrorCode, Event, ProposalId, RecordedEntry, State, Stream, UserId, WalletId,
    account::LedgerAccount,
    approval_message::Vote,
    evaluate_policy,
    policy::{Delay, Policy, RuleEffect},
    proposal::{ProposalEvent, Subject},
    reserves::{Claims, Opened, ReservesEvent},
    transfer::{AttemptFound, AttemptRefused, Requested, Transfer, TransferEvent},
    wallet::{Funds, WalletEvent},
};
use strongroom_domain_testkit::names::any_failure;
use uuid::Uuid;

const POLICY_PROPOSAL: ProposalId = ProposalId(Uuid::from_u128(0x9a));

/// A randomly generated action, which the ledger may well refuse.
///
/// Unless noted otherwise, a `u8` numbers a transfer or deposit, a `u32` numbers an attempt, a
/// `u128` is an amount, and a `bool` selects the Litecoin wallet (`true`) or the Ethereum wallet.
#[derive(Clone, Debug)]
enum Step {
    /// Advances the clock by this many seconds.
    Wait(u64),
    /// Takes the next step on a transfer's happy path.
    Advance(u8),
    /// A deposit is seen on chain.
    Arrive(bool, u8, u128),
    Credit(bool, u8),
    Revert(bool, u8),
    /// A deposit is reverted, seen again with this amount, and credited.
    SeeAgain(bool, u8, u128),
    /// Takes a transfer all the way to confirmation, first requesting it with this amount if it is
    /// new.
    Pay(u8, bool, u128),
    /// An attempt is found on chain under a different txid.
    Find(u8, u32),
    /// The user requests a withdrawal.
    Request(u8, bool, u128, UserId),
    /// The user approves (`true`) or rejects a transfer.
    Vote(u8, UserId, bool),
    /// An approval in the first user's name, signed with the second user's key.
    Forge(u8, UserId, UserId),
    Cancel(u8, UserId),
    Expire(u8),
    Attempt(u8, u32),
    /// An attempt for the first transfer that spends the UTXOs or account nonce of the second.
    Steal(u8, u8),
    /// A signer refuses an attempt.
    Refuse(u8, u32),
    Sign(u8, u32),
    Broadcast(u8, u32),
    /// An attempt confirms. With `false`, the reported amount is off by one.
    Confirm(u8, u32, bool),
    /// A reorg reverts a confirmed transfer.
    Undo(u8),
    Finalize(u8),
    Fail(u8),
    FailOnChain(u8, u32),
    /// Proposes one of the policies of [`other_policy`].
    ProposePolicy(u8),
    /// The user approves (`true`) or rejects the proposed policy.
    VoteOnPolicy(UserId, bool),
    EnactPolicy,
    CancelPolicy,
}

/// Picks a user. Members of the approver group are listed twice, so that quorums are reached more
/// often.
fn user() -> impl Strategy<Value = UserId> {
    proptest::sample::select(vec![ANN, BEN, CAT, ANN, BEN, CAT, DAN, INITIATOR, AUDITOR])
}

/// Generates a step. Transfer and deposit numbers are small, so that steps often concern the same
/// one.
fn step() -> impl Strategy<Value = Step> {
    let n = || 1_u8..5;
    let attempt = || prop_oneof![4 => Just(1_u32), 2 => Just(2), 1 => Just(3)];
    prop_oneof![
        2 => prop_oneof![3 => 1_u64..600, 1 => 3_000_u64..5_000].prop_map(Step::Wait),
        3 => (any::<bool>(), n(), 1_u128..2_000_000).prop_map(|(w, n, a)| Step::Arrive(w, n, a)),
        3 => (any::<bool>(), n()).prop_map(|(wallet, n)| Step::Credit(wallet, n)),
        2 => (any::<bool>(), n()).prop_map(|(wallet, n)| Step::Revert(wallet, n)),
        3 => (any::<bool>(), n(), prop_oneof![Just(600_000), 1_u128..2_000_000])
            .prop_map(|(wallet, n, amount)| Step::SeeAgain(wallet, n, amount)),
        3 => (n(), any::<bool>(), 1_u128..100_000)
            .prop_map(|(n, wallet, amount)| Step::Pay(n, wallet, amount)),
        2 => (n(), attempt()).prop_map(|(n, attempt)| Step::Find(n, attempt)),
        12 => n().prop_map(Step::Advance),
        6 => (n(), any::<bool>(), 0_u128..1_500_000,
            prop_oneof![5 => Just(INITIATOR), 2 => Just(ANN), 1 => Just(BEN)])
            .prop_map(|(n, wallet, amount, initiator)| Step::Request(n, wallet, amount, initiator)),
        14 => (n(), user(), prop::bool::weighted(0.85))
            .prop_map(|(n, who, yes)| Step::Vote(n, who, yes)),
        2 => (n(), user(), user()).prop_map(|(n, who, with)| Step::Forge(n, who, with)),
        3 => (n(), prop_oneof![Just(INITIATOR), user()]).prop_map(|(n, who)| Step::Cancel(n, who)),
        3 => n().prop_map(Step::Expire),
        7 => (n(), attempt()).prop_map(|(n, attempt)| Step::Attempt(n, attempt)),
        1 => (n(), n()).prop_map(|(n, from)| Step::Steal(n, from)),
        1 => (n(), attempt()).prop_map(|(n, attempt)| Step::Refuse(n, attempt)),
        4 => (n(), attempt()).prop_map(|(n, attempt)| Step::Sign(n, attempt)),
        2 => (n(), attempt()).prop_map(|(n, attempt)| Step::Broadcast(n, attempt)),
        4 => (n(), attempt(), prop::bool::weighted(0.9))
            .prop_map(|(n, attempt, right)| Step::Confirm(n, attempt, right)),
        4 => n().prop_map(Step::Undo),
        1 => n().prop_map(Step::Finalize),
        2 => n().prop_map(Step::Fail),
        1 => (n(), attempt()).prop_map(|(n, attempt)| Step::FailOnChain(n, attempt)),
        1 => (0_u8..3).prop_map(Step::ProposePolicy),
        2 => (user(), any::<bool>()).prop_map(|(who, yes)| Step::VoteOnPolicy(who, yes)),
        2 => Just(Step::EnactPolicy),
        1 => Just(Step::CancelPolicy),
    ]
}

fn wallet(is_litecoin: bool) -> WalletId {
    if is_litecoin { LTC_WALLET } else { ETH_WALLET }
}

fn vote_of(yes: bool) -> Vote {
    if yes { Vote::Approve } else { Vote::Reject }
}

/// Returns the next policy version, which adds a time lock (0), removes all time locks (1) or drops
/// a destination.
fn other_policy(ledger: &TestLedger, which: u8) -> Policy {
    let mut policy = active_policy(ledger);
    policy.version += 1;
    match which {
        0 => policy.rules.push(rule("all-wait", Delay { seconds: 300 })),
        1 => policy.rules.retain(|rule| !matches!(rule.effect, RuleEffect::Delay(_))),
        _ => drop(policy.destinations.pop()),
    }
    policy
}

/// Returns the next command on transfer `n`'s happy path, if there is one.
fn next(ledger: &TestLedger, n: u8) -> Option<Command> {
    let state = ledger.state.transfers.get(&transfer(n))?;
    let attempt = state.attempts().map_or(1, |attempts| attempts.current.attempt);
    match state {
        Transfer::Unknown | Transfer::Confirmed(_) | Transfer::Closed(_) => None,
        Transfer::PendingScreening(_) => Some(Command::ClearTransfer { transfer: transfer(n) }),
        Transfer::AwaitingApproval(_) => {
            let votes = ledger.state.proposals[&transfer_proposal(n)].votes()?;
            let who = [ANN, BEN, CAT]
                .into_iter()
                .find(|who| *who != votes.opened.initiator && !votes.approvals.contains_key(who))?;
            Some(ledger.vote(transfer_proposal(n), who, Vote::Approve))
        }
        Transfer::Approved(_) => Some(ledger.attempt(n, 1)),
        Transfer::Signing(_) => Some(signed(n, attempt)),
        Transfer::Signed(_) => Some(broadcast(n, attempt)),
        Transfer::Broadcast(_) => command(ledger, Step::Confirm(n, attempt, true)),
    }
}

/// Builds the report that an attempt was found on chain under a txid other than the signed one.
fn found(n: u8, attempt: u32) -> Command {
    let attempt = AttemptFound { attempt, raw: vec![n; 9].into(), transaction: txid(0x90 + n) };
    Command::RecordFound { transfer: transfer(n), attempt }
}

/// Builds the confirmation of a transfer, with the change that its UTXOs leave after the amount and
/// the fee of 400.
///
/// Returns `None` if the UTXOs don't cover both, because signers wouldn't have signed such a
/// transaction. Unless `is_right`, the reported amount is one unit too high.
fn confirmation(ledger: &TestLedger, n: u8, attempt: u32, is_right: bool) -> Option<Command> {
    let attempts = ledger.state.transfers.get(&transfer(n))?.attempts()?;
    let intent = &attempts.request.intent;
    let paid = intent.amount.units();
    let change = match &ledger.state.wallets[&intent.wallet].active().unwrap().funds {
        Funds::Utxos(utxo_set) => {
            let inputs = utxo_set.reserved[&transfer(n)].values().map(|utxo| utxo.amount.units());
            Some(inputs.sum::<u128>().checked_sub(paid + 400)?)
        }
        Funds::Balance(_) => None,
    };
    let mut command = confirm(n, attempt, paid + u128::from(!is_right), change);
    if let Command::ConfirmTransfer { confirmed, change, .. } = &mut command
        && let Some(recorded) = attempts.complete.get(&attempt)
    {
        confirmed.transaction.clone_from(&recorded.signed.transaction);
        for utxo in change {
            utxo.outpoint.txid = confirmed.transaction.clone();
        }
    }
    Some(command)
}

/// Splits a compound step into steps of one command each.
fn expand(step: Step) -> Vec<Step> {
    if let Step::SeeAgain(is_utxo, n, amount) = step {
        vec![Step::Revert(is_utxo, n), Step::Arrive(is_utxo, n, amount), Step::Credit(is_utxo, n)]
    } else if let Step::Pay(n, is_utxo, amount) = step {
        [vec![Step::Request(n, is_utxo, amount, INITIATOR)], vec![Step::Advance(n); 6]].concat()
    } else {
        vec![step]
    }
}

/// Translates a step into a command. Returns `None` if the step has no command in the current
/// state.
fn command(ledger: &TestLedger, step: Step) -> Option<Command> {
    Some(match step {
        Step::Wait(_) | Step::SeeAgain(..) | Step::Pay(..) => return None,
        Step::Find(n, attempt) => found(n, attempt),
        Step::Advance(n) => return next(ledger, n),
        Step::Arrive(is_utxo, n, amount) => {
            let (deposit, seen) = seen(wallet(is_utxo), n, amount);
            Command::SeeDeposit { deposit, seen }
        }
        Step::Credit(is_utxo, n) => {
            let (deposit, _) = seen(wallet(is_utxo), n, 1);
            Command::CreditDeposit { deposit, confirmations: 3 }
        }
        Step::Revert(is_utxo, n) => {
            Command::RevertDeposit { deposit: seen(wallet(is_utxo), n, 1).0 }
        }
        Step::Request(n, is_utxo, amount, initiator) => Command::RequestTransfer {
            intent: intent(n, wallet(is_utxo), amount),
            proposal: transfer_proposal(n),
            initiator,
            expires_at: ledger.in_an_hour(),
        },
        Step::Vote(n, who, yes) => ledger.vote(transfer_proposal(n), who, vote_of(yes)),
        Step::Forge(n, who, with) => {
            let text = ledger.approval_message(transfer_proposal(n), who, Vote::Approve);
            Command::CastVote {
                proposal: transfer_proposal(n),
                vote: Vote::Approve,
                approver: who,
                key: public(&key_of(who.0)),
                evidence: strongroom_domain::approval_key::VoteEvidence::Signature {
                    signature: sign(&key_of(with.0), &text),
                },
            }
        }
        Step::Cancel(n, user) => Command::CancelProposal { proposal: transfer_proposal(n), user },
        Step::Expire(n) => Command::ExpireProposal { proposal: transfer_proposal(n) },
        Step::Attempt(n, attempt) => ledger.attempt(n, attempt),
        Step::Steal(n, from) => {
            let Command::AuthorizeAttempt { spends, .. } = ledger.attempt(from, 1) else {
                unreachable!()
            };
            let Command::AuthorizeAttempt { transfer, attempt, .. } = ledger.attempt(n, 1) else {
                unreachable!()
            };
            Command::AuthorizeAttempt { transfer, attempt, spends }
        }
        Step::Refuse(n, attempt) => {
            let code = ErrorCode::SignerClock;
            let reason = any_failure();
            let refused = AttemptRefused { attempt, signer: signer(1), code, reason };
            Command::RecordRefusal { transfer: transfer(n), refused }
        }
        Step::Sign(n, attempt) => signed(n, attempt),
        Step::Broadcast(n, attempt) => broadcast(n, attempt),
        Step::Confirm(n, attempt, right) => return confirmation(ledger, n, attempt, right),
        Step::Undo(n) => Command::RevertTransfer { transfer: transfer(n) },
        Step::Finalize(n) => Command::FinalizeTransfers([transfer(n)].into()),
        Step::Fail(n) => ledger.fail(n),
        Step::FailOnChain(n, attempt) => fail_on_chain(n, attempt),
        Step::ProposePolicy(which) => Command::Propose {
            proposal: POLICY_PROPOSAL,
            subject: Subject::PolicyChange(other_policy(ledger, which)),
            initiator: INITIATOR,
            expires_at: ledger.in_an_hour(),
        },
        Step::VoteOnPolicy(who, yes) => ledger.vote(POLICY_PROPOSAL, who, vote_of(yes)),
        Step::EnactPolicy => Command::EnactProposal { proposal: POLICY_PROPOSAL },
        Step::CancelPolicy => {
            Command::CancelProposal { proposal: POLICY_PROPOSAL, user: INITIATOR }
        }
    })
}

/// Returns a transfer's request and approvers, derived from the events alone and not from the state
/// under test.
fn approvals(history: &[RecordedEntry], n: u8) -> (Option<&Requested>, BTreeSet<UserId>) {
    let mut requested = None;
    let mut approvers = BTreeSet::new();
    for (stream, event) in history.iter().flat_map(|recorded| &recorded.events) {
        match (stream, event) {
            (Stream::Transfer(id), Event::Transfer(TransferEvent::Requested(request)))
                if *id == transfer(n) =>
            {
                requested = Some(request);
            }
            (Stream::Proposal(id), Event::Proposal(ProposalEvent::Approved(approval)))
                if *id == transfer_proposal(n) =>
            {
                assert!(
                    approvers.insert(approval.approver),
                    "{} is in the log twice",
                    approval.approver
                );
            }
            _ => {}
        }
    }
    (requested, approvers)
}

/// Asserts that every attempt that signers would sign has enough distinct approvers, excluding the
/// initiator, under both the original and the current policy.
fn check_signers_view(ledger: &TestLedger) {
    for n in 1..5 {
        for attempt in 1..4 {
            if ledger.authorized(n, attempt).is_err() {
                continue;
            }
            let (requested, mut approvers) = approvals(&ledger.history, n);
            let requested = requested.expect("an authorized transfer has a request");
            approvers.remove(&requested.initiator);
            let decision = &requested.decision;
            let at =
                ledger.state.transfers[&transfer(n)].request().unwrap().kind.order().unwrap().at;
            let request = (requested.initiator, requested.client, at, decision.priced.as_ref());
            let today =
                evaluate_policy(&ledger.state, &active_policy(ledger), &requested.intent, request)
                    .unwrap();
            for quorums in [&decision.quorums, &today.quorums] {
                assert!(!quorums.0.is_empty(), "the policy did not allow {n}");
                for quorum in &quorums.0 {
                    let counted = approvers.intersection(&quorum.group).count();
                    assert!(counted >= usize::from(quorum.approvals), "no quorum for {n}");
                }
            }
        }
    }
}

/// Asserts that each wallet's funds equal its custody balance in the ledger, and that only
/// in-flight transfers have holds and reservations.
pub(crate) fn check_funds_invariants(ledger: &TestLedger) {
    let signed = |amount: Amount| i128::try_from(amount.units()).unwrap();
    let is_under_way =
        |id| ledger.state.transfers.get(id).is_some_and(|transfer| !transfer.is_over());
    let mut utxos = BTreeMap::new();
    for (_, event) in ledger.history.iter().flat_map(|recorded| &recorded.events) {
        if let Event::Wallet(WalletEvent::UtxoAdded(added)) = event {
            utxos.insert(&added.utxo.outpoint, signed(added.utxo.amount));
        }
    }
    for (id, wallet) in &ledger.state.wallets {
        let active_wallet = wallet.active().unwrap();
        let asset = active_wallet.network.native_asset();
        // Funds that a reorg removed after they were spent count as negative.
        let held = match &active_wallet.funds {
            Funds::Utxos(utxo_set) => {
                assert!(utxo_set.reserved.keys().all(is_under_way), "a reservation is left over");
                let reserved = utxo_set.reserved.values().flat_map(BTreeMap::values);
                let listed = utxo_set.free.values().chain(reserved).map(|utxo| signed(utxo.amount));
                listed.sum::<i128>() - utxo_set.gone.iter().map(|gone| utxos[gone]).sum::<i128>()
            }
            Funds::Balance(balance) => {
                assert!(balance.reserved.keys().all(is_under_way), "a reservation is left over");
                let balances = balance.addresses().map(|(_, account)| account.balance_in(asset));
                balances.map(|held| signed(held.amount) - signed(held.missing)).sum()
            }
        };
        assert_eq!(held, ledger.debit_balance(LedgerAccount::Custody(*id)), "wallet {id}");
    }
    for account in ledger.state.accounts.values() {
        assert!(account.active().unwrap().holds.keys().all(is_under_way), "a hold is left over");
    }
}

/// Returns a clone of [`TestLedger::funded`], which is built only once for all cases.
fn funded() -> TestLedger {
    static LEDGER: OnceLock<TestLedger> = OnceLock::new();
    LEDGER.get_or_init(TestLedger::funded).clone()
}

/// Runs the steps on a funded ledger, checking the invariants after each command.
fn run(steps: Vec<Step>) -> TestLedger {
    let mut ledger = funded();
    for step in steps.into_iter().flat_map(expand) {
        if let Step::Wait(seconds) = step {
            ledger.wait(seconds);
        } else if let Some(command) = command(&ledger, step) {
            let before = ledger.history.len();
            if ledger.execute(command).is_err() {
                assert_eq!(ledger.history.len(), before, "a refusal changes nothing");
            }
            check_signers_view(&ledger);
            if ledger.history.len() > before {
                check_funds_invariants(&ledger);
            }
        }
    }
    ledger
}

/// Replays `history` with a proof of reserves (an *epoch*) opened just before the random steps.
/// Returns its claims, the amounts owed to each client, at its opening and after the steps.
fn counted_before_and_after(history: &[RecordedEntry]) -> (Claims, Claims) {
    let (before, after) = history.split_at(funded().history.len());
    let mut state = State::default();
    for recorded in before {
        state.evolve(recorded).unwrap();
    }
    let opened = ReservesEvent::from(Opened { epoch: 1, proposal: None });
    let time = state.time;
    state.apply(Stream::Reserves, &opened.into(), time).unwrap();
    let counted = Claims::from_state(&state);
    for recorded in after {
        state.evolve(recorded).unwrap();
    }
    (counted, Claims::from_state(&state))
}

proptest! {
    #![proptest_config(fixed(part_or_all(96, 500)))]

    #[test]
    #[ignore = "exhaustive"]
    fn no_order_of_commands_breaks_an_invariant(steps in prop::collection::vec(step(), 1..120)) {
        let ledger = run(steps);
        let mut replayed = State::default();
        for recorded in &ledger.history {
            replayed.evolve(recorded).unwrap();
        }
        prop_assert_eq!(&replayed, &ledger.state);
        prop_assert_eq!(replayed.digest().unwrap(), ledger.state.digest().unwrap());
        prop_assert_eq!(ledger.verified.state().digest().unwrap(), ledger.state.digest().unwrap());
        let (before, after) = counted_before_and_after(&ledger.history);
        // An epoch's claims are fixed at its opening, whatever happens afterwards.
        prop_assert_eq!(before, after);
    }

    #[test]
    #[ignore = "exhaustive"]
    fn no_reports_raise_a_lightning_node_above_its_max_balance(
        steps in prop::collection::vec(lightning::step(), 1..40),
    ) {
        lightning::run(steps);
    }

    #[test]
    fn no_order_of_requests_overdraws_an_account(
        amounts in prop::collection::vec((any::<bool>(), 0_u128..1_200_000), 1..12),
    ) {
        let mut ledger = funded();
        let mut held = [0_u128; 2];
        for (n, (is_utxo, amount)) in (1..).zip(amounts) {
            let outcome = ledger.execute(ledger.request(n, wallet(is_utxo), amount));
            // An allowed request has three events, and a refused one has two.
            let is_held = outcome.is_ok_and(|events| events.len() == 3);
            if is_held {
                held[usize::from(is_utxo)] += amount + 1_000;
            }
        }
        for (account, held) in [ETH_ACCOUNT, LTC_ACCOUNT].into_iter().zip(held) {
            let active_account = ledger.state.accounts[&account].active().unwrap();
            prop_assert!(held <= 1_800_000);
            prop_assert_eq!(active_account.available(), Amount::new(1_800_000 - held));
        }
    }
}

/// Checks the generator's coverage: the properties above prove little unless the steps reach these
/// states and events.
#[test]
#[ignore = "exhaustive"]
fn the_random_steps_reach_every_outcome() {
    use proptest::{strategy::ValueTree, test_runner::TestRunner};
    let mut runner = TestRunner::deterministic();
    let mut ends = BTreeSet::new();
    let mut events = BTreeSet::new();
    for _ in 0..40 {
        let steps =
            prop::collection::vec(step(), 100..120).new_tree(&mut runner).unwrap().current();
        let ledger = run(steps);
        ends.extend(ledger.state.transfers.values().map(Transfer::name));
        events.extend(
            ledger.history.iter().flat_map(RecordedEntry::each).map(|each| each.event.kind()),
        );
    }
    for reentry in [
        "deposit.seen_again",
        "transfer.reverted",
        "transfer.attempt_found",
        "wallet.reservation_restored",
    ] {
        assert!(events.contains(reentry), "no {reentry}: {events:?}");
    }
    for end in ["refused", "rejected", "canceled", "expired", "failed", "confirmed", "signing"] {
        assert!(ends.contains(end), "none was {end}: {ends:?}");
    }
}
