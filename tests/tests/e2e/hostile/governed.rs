//! A policy with time locks, limits and roles, and quarantined signers. Only a quorum can loosen
//! any of them, not the server.
//!
//! Many cases decide a command against a state in which it is allowed, and write the result into a
//! log in which it isn't. In those, `f` writes the log and `c` is a wallet.

use strongroom_domain::approval_message::Vote;
use strongroom_domain::freeze::{self, FreezeEvent, FreezeScope};
use strongroom_domain::governance::{GovernanceEvent, PolicyTightened, Role, UserChange};
use strongroom_domain::policy::{
    Approvals, Delay, Destination, LimitPer, Policy, PolicyRule, RuleEffect, Scope, Threshold,
    Velocity, VelocityLimit,
};
use strongroom_domain::proposal::{ReleaseSigner, Subject, Unfreeze};
use strongroom_domain::protocol::LogEntry;
use strongroom_domain::signer::{BuildReport, Quarantined, Reached, Released, SignerEvent};
use strongroom_domain::{
    Address, Amount, Command, Digest, FreezeId, LogId, Network, ProposalId, SignerId, Spends,
    Stream, Timestamp, UserId,
};
use strongroom_domain_testkit::{
    TestLedger,
    builders::log_id,
    genesis::{quorum, rule},
    names::{BEN, CAT, DAN, INITIATOR, OLA, clock, key_of, label},
};
use strongroom_signer_testkit::{
    LedgerExt as _, TestWallet,
    wallet::{AMOUNT, FEE, TransferRequest, unknown_address},
};
use uuid::Uuid;

use super::catalog::assert_response;
use super::cluster::Cluster;
use super::entries::{Lie, tell_in, written};
use super::forgery::Forgery as _;

/// Withdrawals of this amount are time-locked.
const LARGE: u128 = AMOUNT + 1;
const WAITS_S: u64 = 3_600;
/// The daily limit for the second destination.
const MAX: u128 = 500_000;

/// Returns the command that proposes `subject`, and the proposal's ID.
pub(super) fn propose(ledger: &TestLedger, subject: Subject) -> (ProposalId, Command) {
    let proposal = ProposalId(Uuid::now_v7());
    let expires_at = ledger.now.plus_seconds(3_600);
    (proposal, Command::Propose { proposal, subject, initiator: INITIATOR, expires_at })
}

pub(super) fn ask(ledger: &mut TestLedger, subject: Subject) -> ProposalId {
    let (proposal, command) = propose(ledger, subject);
    ledger.run(command);
    proposal
}

pub(super) fn agree(ledger: &mut TestLedger, subject: Subject) {
    let proposal = ask(ledger, subject);
    ledger.reach_quorum(proposal);
}

/// Changes the policy with a real approval.
pub(super) fn change_policy(ledger: &mut TestLedger, change: impl FnOnce(&mut Policy)) {
    let mut policy = next(ledger);
    change(&mut policy);
    let proposal = ask(ledger, Subject::PolicyChange(policy));
    ledger.reach_quorum(proposal);
    ledger.run(Command::EnactProposal { proposal });
}

/// Adds the fourth approver to the board, so that three others can approve what one requests.
pub(super) fn enlarge_board(ledger: &mut TestLedger) {
    let roles = [Role::Approver].into();
    let groups = [label("board")].into();
    agree(ledger, Subject::Users(UserChange::ChangeRights { user: DAN, roles, groups }));
}

/// Adds a delay for large payments and a second destination with a limit to the policy.
fn limit(policy: &mut Policy, second: &Address) {
    let asset = Network::LITECOIN_REGTEST.native_asset();
    let network = Network::LITECOIN_REGTEST;
    let address = second.clone();
    policy.destinations.push(Destination {
        network,
        address,
        label: label("second"),
        calls: Vec::new(),
    });
    let over = Some(Threshold::Amount { asset, units: Amount::new(AMOUNT) });
    policy.rules.push(PolicyRule {
        scope: Scope { over, ..Scope::default() },
        ..rule("large-waits", Delay { seconds: WAITS_S })
    });
    let daily = RuleEffect::Velocity(Velocity {
        window_s: 86_400,
        per: LimitPer::Destination,
        max: VelocityLimit::Amount { asset, units: Amount::new(MAX) },
    });
    policy.rules.push(PolicyRule {
        scope: Scope { destinations: [label("second")].into(), ..Scope::default() },
        ..rule("daily", daily)
    });
}

/// Signers with a policy that has delays and limits, and the limited destination.
fn governed(time: Timestamp) -> (Cluster, TestWallet, Address) {
    governed_by(time, |_| ())
}

/// Like [`governed`], with other rules.
pub(super) fn governed_by(
    time: Timestamp,
    change: impl FnOnce(&mut Policy),
) -> (Cluster, TestWallet, Address) {
    let mut cluster = Cluster::start(time);
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let second = unknown_address(Network::LITECOIN_REGTEST);
    enlarge_board(&mut cluster.ledger);
    change_policy(&mut cluster.ledger, |policy| {
        limit(policy, &second);
        change(policy);
    });
    (cluster, wallet, second)
}

pub(super) fn two_hours_ago() -> Timestamp {
    Timestamp::from_micros(clock().micros() - 7_200_000_000)
}

/// The command that requests a payment with another amount or destination.
pub(super) fn request(
    ledger: &TestLedger,
    c: &TestWallet,
    amount: u128,
    to: Option<&Address>,
) -> (TransferRequest, Command) {
    let (mut request, command) = c.request(ledger);
    let Command::RequestTransfer { proposal, initiator, expires_at, .. } = command else {
        panic!()
    };
    request.intent.amount = Amount::new(amount);
    if let Some(address) = to {
        request.intent.destination = address.clone();
    }
    let intent = request.intent.clone();
    (request, Command::RequestTransfer { intent, proposal, initiator, expires_at })
}

pub(super) fn next(ledger: &TestLedger) -> Policy {
    let mut policy = ledger.state.governance.in_force().unwrap().policy.clone();
    policy.version += 1;
    policy
}

pub(super) fn tightened(f: &mut TestLedger, policy: Policy, officer: UserId) -> Vec<LogEntry> {
    let before = f.head();
    let command = Command::TightenPolicy { policy: policy.clone(), user: officer };
    f.force_event(
        command,
        Stream::Governance,
        GovernanceEvent::from(PolicyTightened { user: officer, policy }),
    );
    written(f, before)
}

/// Quarantines a signer without checking any rule.
fn quarantine(ledger: &mut TestLedger, signer: SignerId, officer: UserId) {
    let quarantined = Quarantined { user: officer, reason: "lost".to_owned() };
    let event = SignerEvent::from(quarantined.clone());
    ledger.force_event(
        Command::QuarantineSigner { signer, quarantined },
        Stream::Signer(signer),
        event,
    );
}

/// Changes that loosen the policy, written as if the rules allowed them.
fn loosened() -> Vec<(&'static str, Lie)> {
    vec![
        ("rule-attempt-before-its-time-lock", |f, c| {
            let before = f.head();
            let utxo = c.fund(f);
            let (request, command) = request(f, c, LARGE, None);
            f.run(command);
            f.reach_quorum(request.proposal);
            let attempt = c.attempt(c.psbt(&request.intent, &utxo, FEE), FEE);
            let transfer = request.intent.transfer;
            let spends = Spends::Utxos(vec![utxo.outpoint]);
            // Decided with a later date, but written with today's.
            let mut later = f.clone();
            later.now = f.now.plus_seconds(2 * WAITS_S);
            let command = Command::AuthorizeAttempt { transfer, attempt, spends };
            let events = later.decide(command.clone());
            f.force(command, events);
            written(f, before)
        }),
        ("rule-limit-split-in-three", |f, c| {
            let before = f.head();
            let second = second_of(f);
            let (_, first) = request(f, c, MAX / 2, Some(&second));
            let (_, second_request) = request(f, c, MAX / 2, Some(&second));
            let (_, third) = request(f, c, MAX / 2, Some(&second));
            let mut forgetful = f.clone();
            forgetful.run(first.clone());
            let events = forgetful.decide(third.clone());
            f.run(first);
            f.run(second_request);
            f.force(third, events);
            written(f, before)
        }),
        ("rule-limit-by-race-of-two", |f, c| {
            let before = f.head();
            let second = second_of(f);
            let (_, first) = request(f, c, MAX, Some(&second));
            let (_, second_request) = request(f, c, MAX, Some(&second));
            let events = f.decide(second_request.clone());
            f.run(first);
            f.force(second_request, events);
            written(f, before)
        }),
        ("rule-limit-by-dating-ahead", |f, c| {
            let before = f.head();
            let second = second_of(f);
            f.now = clock().plus_seconds(86_401);
            let (_, two) = request(f, c, MAX, Some(&second));
            f.run(two);
            written(f, before)
        }),
        ("rule-tightening-that-adds-destination", |f, _| {
            let mut policy = next(f);
            let address = unknown_address(Network::LITECOIN_REGTEST);
            policy.destinations[0].address = address;
            tightened(f, policy, OLA)
        }),
        ("rule-tightening-that-drops-limit", |f, _| {
            let mut policy = next(f);
            policy.rules.retain(|rule| rule.id != label("daily"));
            tightened(f, policy, OLA)
        }),
        ("rule-tightening-that-asks-one", |f, _| {
            let mut policy = next(f);
            policy.rules[1].effect = Approvals { require: quorum(1, "board") }.into();
            tightened(f, policy, OLA)
        }),
        ("rule-tightening-by-no-officer", |f, _| {
            let policy = next(f);
            tightened(f, policy, INITIATOR)
        }),
        ("rule-rights-without-quorum", |f, _| {
            let before = f.head();
            let (roles, groups) = ([Role::Approver].into(), [label("board")].into());
            let subject =
                Subject::Users(UserChange::ChangeRights { user: INITIATOR, roles, groups });
            let proposal = ask(f, subject);
            let mut two = f.clone();
            two.approve(proposal, &[BEN]);
            // The first approval, with the events that follow from the second.
            let approval = f.vote(proposal, BEN, Vote::Approve);
            let mut events = f.decide(approval.clone());
            // The second approval itself is left out.
            events.extend(two.decide(two.vote(proposal, CAT, Vote::Approve)).split_off(1));
            f.force(approval, events);
            written(f, before)
        }),
        ("rule-freeze-lifted-by-server", |f, c| {
            let before = f.head();
            let freeze = FreezeId(Uuid::now_v7());
            let (officer, reason) = (OLA, "a report of theft".to_owned());
            let scope = FreezeScope::Wallet(c.id);
            f.run(Command::Freeze(freeze::Set { freeze, scope, user: officer, reason }));
            let (proposal, command) = propose(f, Unfreeze { freezes: [freeze].into() }.into());
            let lifted = FreezeEvent::from(freeze::Lifted { freeze, proposal });
            f.run_and_add(command, Stream::Freezes, lifted);
            written(f, before)
        }),
        ("rule-quarantine-by-no-officer", |f, c| {
            let before = f.head();
            quarantine(f, c.signers[0], INITIATOR);
            written(f, before)
        }),
        ("rule-quarantine-twice", |f, c| {
            let before = f.head();
            for _ in 0..2 {
                quarantine(f, c.signers[1], OLA);
            }
            written(f, before)
        }),
        ("rule-release-of-signer-by-server", |f, c| {
            let before = f.head();
            let (signer, officer) = (c.signers[1], OLA);
            let quarantined = Quarantined { user: officer, reason: "lost".to_owned() };
            f.run(Command::QuarantineSigner { signer, quarantined });
            let (proposal, command) = propose(f, ReleaseSigner { signer }.into());
            let released = SignerEvent::from(Released { proposal });
            f.run_and_add(command, Stream::Signer(signer), released);
            written(f, before)
        }),
        ("rule-attempt-by-quarantined-signer", |f, c| {
            let before = f.head();
            let (utxo, request) = (c.fund(f), c.request_and_approve(f));
            let (attempt, spends) = c.honest_attempt(f, &request, &utxo);
            let transfer = request.intent.transfer;
            let command = Command::AuthorizeAttempt { transfer, attempt, spends };
            let events = f.decide(command.clone());
            let (signer, officer) = (c.signers[1], OLA);
            let quarantined = Quarantined { user: officer, reason: "lost".to_owned() };
            f.run(Command::QuarantineSigner { signer, quarantined });
            f.force(command, events);
            written(f, before)
        }),
        ("rule-approval-by-removed-user", |f, c| {
            let before = f.head();
            let request = c.request_withdrawal(f);
            let vote = Vote::Approve;
            let text = f.approval_message(request.proposal, DAN, vote);
            agree(f, Subject::Users(UserChange::Remove { user: DAN }));
            f.forge_approval(request.proposal, DAN, &key_of(DAN.0), &key_of(DAN.0), &text);
            written(f, before)
        }),
    ]
}

/// The limited destination.
pub(super) fn second_of(ledger: &TestLedger) -> Address {
    let policy = ledger.state.governance.in_force().unwrap().policy.clone();
    let destination =
        policy.destinations.iter().find(|destination| destination.label == label("second"));
    destination.unwrap().address.clone()
}

#[test]
fn signers_stop_if_the_server_loosens_the_policy() {
    let (cluster, wallet, _) = governed(clock());
    tell_in(cluster, &wallet, loosened());
}

/// A [`Lie`] that borrows from its test.
type CapturingLie<'a> = Box<dyn Fn(&mut TestLedger, &TestWallet) -> Vec<LogEntry> + 'a>;

fn force_report(ledger: &mut TestLedger, signer: SignerId, report: BuildReport) {
    let reached = SignerEvent::from(Reached { report: report.clone() });
    ledger.force_event(Command::ReachSigner { signer, report }, Stream::Signer(signer), reached);
}

#[test]
fn signers_stop_if_the_server_lies_about_builds() {
    let (cluster, wallet, _) = governed(clock());
    let [first, second] =
        [0, 1].map(|place| cluster.signers[cluster.index(wallet.signers[place])].reporter());
    let lies: Vec<(&str, CapturingLie<'_>)> = vec![
        (
            "rule-report-a-minute-old",
            Box::new(|f, c| {
                let before = f.head();
                let time = Timestamp::from_micros(f.now.micros() - 60_000_000);
                let report = second(log_id(&f.state), time);
                force_report(f, c.signers[1], report);
                written(f, before)
            }),
        ),
        (
            "rule-report-of-another-signer",
            Box::new(|f, c| {
                let before = f.head();
                let report = first(log_id(&f.state), f.now);
                force_report(f, c.signers[1], report);
                written(f, before)
            }),
        ),
        (
            "rule-report-for-another-log",
            Box::new(|f, c| {
                let before = f.head();
                let report = second(LogId(Uuid::now_v7()), f.now);
                force_report(f, c.signers[1], report);
                written(f, before)
            }),
        ),
        (
            "rule-attempt-by-build-not-admitted",
            Box::new(|f, c| {
                let before = f.head();
                let utxo = c.fund(f);
                let request = c.request_and_approve(f);
                let (attempt, spends) = c.honest_attempt(f, &request, &utxo);
                let transfer = request.intent.transfer;
                let command = Command::AuthorizeAttempt { transfer, attempt, spends };
                let events = f.decide(command.clone());
                let builds = [(Digest([9; 32]), label("another release"))].into();
                agree(f, Subject::Users(UserChange::ChangeBuilds { builds }));
                f.force(command, events);
                written(f, before)
            }),
        ),
    ];
    tell_in(cluster, &wallet, lies);
}

/// Both are valid according to the log. The signer decides by its own clock and by when it received
/// the entries.
#[test]
fn time_locks_and_limits_apply_by_the_signers_clock() {
    let (mut cluster, wallet, _) = governed(two_hours_ago());
    let utxo = wallet.fund(&mut cluster.ledger);
    let (request, command) = request(&cluster.ledger, &wallet, LARGE, None);
    cluster.ledger.run(command);
    cluster.ledger.reach_quorum(request.proposal);
    cluster.ledger.wait(WAITS_S + 60);
    let attempt = wallet.attempt(wallet.psbt(&request.intent, &utxo, FEE), FEE);
    wallet.authorize(&mut cluster.ledger, &request, attempt, Spends::Utxos(vec![utxo.outpoint]));
    let response = cluster.reader(0).commit(request.intent.transfer, 1);
    assert_response("rule-time-lock-told-of-late", &response);
    cluster.pays(&wallet);
    cluster.restart(0);
    let response = cluster.reader(0).commit(request.intent.transfer, 1);
    assert_response("rule-time-lock-told-of-late-after-restart", &response);
    cluster.pays(&wallet);
}

#[test]
fn removed_approvers_and_quarantined_signers_no_longer_count() {
    let (mut cluster, wallet, _) = governed(clock());
    let utxo = wallet.fund(&mut cluster.ledger);
    let request = wallet.request_withdrawal(&mut cluster.ledger);
    cluster.ledger.approve(request.proposal, &[BEN]);
    cluster.ledger.approve(request.proposal, &[DAN]);
    wallet.authorize_honestly(&mut cluster.ledger, &request, &utxo);
    agree(&mut cluster.ledger, Subject::Users(UserChange::Remove { user: DAN }));
    let response = cluster.reader(0).commit(request.intent.transfer, 1);
    assert_response("rule-approver-removed-since", &response);
    cluster.pays(&wallet);

    let request = wallet.honest(&mut cluster.ledger);
    let signer = cluster.id(2);
    let quarantined = Quarantined { user: OLA, reason: "a report of theft".to_owned() };
    cluster.ledger.run(Command::QuarantineSigner { signer, quarantined });
    cluster.pays(&wallet);
    let signer = cluster.id(1);
    let release = ReleaseSigner { signer: cluster.id(2) }.into();
    agree(&mut cluster.ledger, release);
    let quarantined = Quarantined { user: OLA, reason: "a report of theft".to_owned() };
    cluster.ledger.run(Command::QuarantineSigner { signer, quarantined });
    let response = cluster.reader(0).commit(request.intent.transfer, 1);
    assert_response("rule-attempt-with-signer-quarantined-since", &response);
    let response = cluster.reader(1).commit(request.intent.transfer, 1);
    assert_response("rule-attempt-with-signer-quarantined-since", &response);
    let mut others = wallet.clone();
    others.signers = vec![cluster.id(0), cluster.id(2)];
    cluster.pays(&others);
}

#[test]
fn a_freeze_also_stops_payments_approved_before() {
    let (mut cluster, wallet, second) = governed(clock());
    let utxo = wallet.fund(&mut cluster.ledger);
    let (request, command) = request(&cluster.ledger, &wallet, AMOUNT, Some(&second));
    cluster.ledger.run(command);
    cluster.ledger.reach_quorum(request.proposal);
    let attempt = wallet.attempt(wallet.psbt(&request.intent, &utxo, FEE), FEE);
    wallet.authorize(&mut cluster.ledger, &request, attempt, Spends::Utxos(vec![utxo.outpoint]));
    let freeze = FreezeId(Uuid::now_v7());
    let reason = "a report of theft".to_owned();
    let network = Network::LITECOIN_REGTEST;
    let address = second;
    let scope = FreezeScope::Destination { network, address };
    cluster.ledger.run(Command::Freeze(freeze::Set { freeze, scope, user: OLA, reason }));
    let response = cluster.reader(0).commit(request.intent.transfer, 1);
    assert_response("rule-destination-frozen-since", &response);
    cluster.pays(&wallet);
}

/// Changes the intent before it is written again.
type Rewrite = fn(&mut strongroom_domain::Intent, &TestLedger);

#[test]
fn signers_stop_if_an_approved_transfer_is_written_again() {
    let (mut cluster, wallet, _) = governed(clock());
    // Another client's wallet and account on the same network.
    cluster.create_wallet(Network::LITECOIN_REGTEST);
    macro_rules! again {
        ($name:literal, $change:expr) => {
            ($name, |f, c| {
                let before = f.head();
                let (request, command) = request(f, c, AMOUNT, None);
                let events = f.decide(command.clone());
                f.run(command.clone());
                f.reach_quorum(request.proposal);
                let Command::RequestTransfer { mut intent, proposal, initiator, expires_at } =
                    command
                else {
                    panic!()
                };
                let change: Rewrite = $change;
                change(&mut intent, f);
                let again = Command::RequestTransfer { intent, proposal, initiator, expires_at };
                f.force(again, events);
                written(f, before)
            })
        };
    }
    let lies: Vec<(&'static str, Lie)> = vec![
        again!("intent-amount", |intent, _| intent.amount = Amount::new(AMOUNT + 1)),
        again!("intent-destination", |intent, _| {
            intent.destination = unknown_address(Network::LITECOIN_REGTEST);
        }),
        again!("intent-max-fee", |intent, _| intent.max_fee = Amount::new(1_000_000)),
        again!("intent-asset", |intent, _| intent.asset = Network::LITECOIN.native_asset()),
        again!("intent-account", |intent, _| {
            intent.account = strongroom_domain::AccountId(Uuid::now_v7());
        }),
        again!("intent-account-of-another", |intent, f| {
            let mut accounts = f.state.accounts.keys();
            intent.account = *accounts.find(|account| **account != intent.account).unwrap();
        }),
        again!("intent-wallet", |intent, _| {
            intent.wallet = strongroom_domain::WalletId(Uuid::now_v7());
        }),
        again!("intent-wallet-of-another", |intent, f| {
            intent.wallet =
                *f.state.wallets.keys().find(|wallet| **wallet != intent.wallet).unwrap();
        }),
        again!("intent-account-and-wallet-of-another", |intent, f| {
            let mut accounts = f.state.accounts.keys();
            intent.account = *accounts.find(|account| **account != intent.account).unwrap();
            intent.wallet =
                *f.state.wallets.keys().find(|wallet| **wallet != intent.wallet).unwrap();
        }),
        again!("intent-nothing", |_, _| ()),
    ];
    tell_in(cluster, &wallet, lies);
}
