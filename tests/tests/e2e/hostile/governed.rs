//! A policy with delays, limits and roles, and quarantined signers. The server can't loosen any of
//! them, only a quorum can.
//!
//! Many cases decide a command by a state in which it is allowed, and write the result into a log in
//! which it isn't. There, `f` writes the log and `c` is a wallet.

use strongroom_domain::charter::{CharterEvent, PeopleChange, PolicyTightened, Role};
use strongroom_domain::freeze::{self, FreezeEvent, FreezeScope};
use strongroom_domain::policy::{
    Approvals, Delay, Demand, Destination, LimitPer, Policy, PolicyRule, Scope, Threshold,
    Velocity, VelocityLimit,
};
use strongroom_domain::proposal::{ReleaseSigner, Subject, Unfreeze};
use strongroom_domain::protocol::LogEntry;
use strongroom_domain::signer::{ProgramReport, Quarantined, Reached, Released, SignerEvent};
use strongroom_domain::{
    Address, Amount, Command, Digest, FreezeId, LogId, Network, PersonId, ProposalId, SignerId,
    Spends, Stream, Timestamp,
};
use uuid::Uuid;

use super::catalogue::answers;
use super::entries::{Lie, tell_in, written};
use super::forge::{Forge, clock, strange_address};
use super::founding::{board, label, rule};
use super::transactions::{AMOUNT, Custody, FEE, TransferRequest};
use super::world::World;

/// Payments of this amount are delayed.
const LARGE: u128 = AMOUNT + 1;
const WAITS_S: u64 = 3_600;
/// The daily limit for the second destination.
const MOST: u128 = 500_000;

/// The command that asks a quorum.
pub(super) fn propose(forge: &Forge, subject: Subject) -> (ProposalId, Command) {
    let proposal = ProposalId(Uuid::now_v7());
    let maker = forge.people.maker;
    let expires_at = forge.time.plus_seconds(3_600);
    (proposal, Command::Propose { proposal, subject, maker, expires_at })
}

pub(super) fn ask(forge: &mut Forge, subject: Subject) -> ProposalId {
    let (proposal, command) = propose(forge, subject);
    forge.run(command);
    proposal
}

pub(super) fn agree(forge: &mut Forge, subject: Subject) {
    let proposal = ask(forge, subject);
    forge.agree(proposal);
}

/// Changes the policy with a real approval.
pub(super) fn change_policy(forge: &mut Forge, change: impl FnOnce(&mut Policy)) {
    let mut policy = next(forge);
    change(&mut policy);
    let proposal = ask(forge, Subject::PolicyChange(policy));
    forge.agree(proposal);
    forge.run(Command::EnactPolicy { proposal });
}

/// Adds the fourth approver to the board, so that three others can approve what one requests.
pub(super) fn enlarge_board(forge: &mut Forge) {
    let person = forge.people.approvers[3].id;
    let roles = [Role::Approver].into();
    let groups = [label("board")].into();
    agree(forge, Subject::People(PeopleChange::ChangeRights { person, roles, groups }));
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
    let daily = Demand::Velocity(Velocity {
        window_s: 86_400,
        per: LimitPer::Destination,
        max: VelocityLimit::Amount { asset, units: Amount::new(MOST) },
    });
    policy.rules.push(PolicyRule {
        scope: Scope { destinations: [label("second")].into(), ..Scope::default() },
        ..rule("daily", daily)
    });
}

/// Signers with a policy that has delays and limits, and the limited destination.
fn governed(root: &std::path::Path, time: Timestamp) -> (World, Custody, Address) {
    governed_by(root, time, |_| ())
}

/// Like [`governed`], with other rules.
pub(super) fn governed_by(
    root: &std::path::Path,
    time: Timestamp,
    change: impl FnOnce(&mut Policy),
) -> (World, Custody, Address) {
    let mut world = World::found(root, time);
    let custody = world.custody(Network::LITECOIN_REGTEST);
    let second = strange_address(Network::LITECOIN_REGTEST);
    enlarge_board(&mut world.forge);
    change_policy(&mut world.forge, |policy| {
        limit(policy, &second);
        change(policy);
    });
    (world, custody, second)
}

pub(super) fn two_hours_ago() -> Timestamp {
    Timestamp::from_micros(clock().micros() - 7_200_000_000)
}

/// The command that requests a payment with another amount or destination.
pub(super) fn request(
    forge: &Forge,
    c: &Custody,
    amount: u128,
    to: Option<&Address>,
) -> (TransferRequest, Command) {
    let (mut request, command) = c.request(forge);
    let Command::RequestTransfer { proposal, maker, expires_at, .. } = command else { panic!() };
    request.intent.amount = Amount::new(amount);
    if let Some(address) = to {
        request.intent.destination = address.clone();
    }
    let intent = request.intent.clone();
    (request, Command::RequestTransfer { intent, proposal, maker, expires_at })
}

pub(super) fn next(forge: &Forge) -> Policy {
    let mut policy = forge.state.charter.in_force().unwrap().policy.clone();
    policy.version += 1;
    policy
}

pub(super) fn tightened(f: &mut Forge, policy: Policy, officer: PersonId) -> Vec<LogEntry> {
    let before = f.head();
    let command = Command::TightenPolicy { policy: policy.clone(), person: officer };
    f.force(
        command,
        Stream::Charter,
        CharterEvent::from(PolicyTightened { person: officer, policy }),
    );
    written(f, before)
}

/// Quarantines a signer without checking any rule.
fn quarantine(forge: &mut Forge, signer: SignerId, officer: PersonId) {
    let quarantined = Quarantined { person: officer, reason: "lost".to_owned() };
    let event = SignerEvent::from(quarantined.clone());
    forge.force(Command::QuarantineSigner { signer, quarantined }, Stream::Signer(signer), event);
}

/// Changes that loosen the policy, written as if the rules allowed them.
fn loosened() -> Vec<(&'static str, Lie)> {
    vec![
        ("rule-attempt-before-its-time-lock", |f, c| {
            let before = f.head();
            let coin = c.fund(f);
            let (request, command) = request(f, c, LARGE, None);
            f.run(command);
            f.agree(request.proposal);
            let attempt = c.attempt(c.psbt(&request.intent, &coin, FEE), FEE);
            let transfer = request.intent.transfer;
            let spends = Spends::Utxos(vec![coin.outpoint]);
            // Decided with a later date, but written with today's.
            let mut later = f.clone();
            later.time = f.time.plus_seconds(2 * WAITS_S);
            let command = Command::AuthoriseAttempt { transfer, attempt, spends };
            let events = later.decide(command.clone());
            f.write(command, events);
            written(f, before)
        }),
        ("rule-limit-split-in-three", |f, c| {
            let before = f.head();
            let second = second_of(f);
            let (_, first) = request(f, c, MOST / 2, Some(&second));
            let (_, second_request) = request(f, c, MOST / 2, Some(&second));
            let (_, third) = request(f, c, MOST / 2, Some(&second));
            let mut forgetful = f.clone();
            forgetful.run(first.clone());
            let events = forgetful.decide(third.clone());
            f.run(first);
            f.run(second_request);
            f.write(third, events);
            written(f, before)
        }),
        ("rule-limit-by-race-of-two", |f, c| {
            let before = f.head();
            let second = second_of(f);
            let (_, first) = request(f, c, MOST, Some(&second));
            let (_, second_request) = request(f, c, MOST, Some(&second));
            let events = f.decide(second_request.clone());
            f.run(first);
            f.write(second_request, events);
            written(f, before)
        }),
        ("rule-limit-by-dating-ahead", |f, c| {
            let before = f.head();
            let second = second_of(f);
            f.time = clock().plus_seconds(86_401);
            let (_, two) = request(f, c, MOST, Some(&second));
            f.run(two);
            written(f, before)
        }),
        ("rule-tightening-that-adds-destination", |f, _| {
            let mut policy = next(f);
            let address = strange_address(Network::LITECOIN_REGTEST);
            policy.destinations[0].address = address;
            let officer = f.people.officer;
            tightened(f, policy, officer)
        }),
        ("rule-tightening-that-drops-limit", |f, _| {
            let mut policy = next(f);
            policy.rules.retain(|rule| rule.id != label("daily"));
            let officer = f.people.officer;
            tightened(f, policy, officer)
        }),
        ("rule-tightening-that-asks-one", |f, _| {
            let mut policy = next(f);
            policy.rules[1].demand = Approvals { require: board(1) }.into();
            let officer = f.people.officer;
            tightened(f, policy, officer)
        }),
        ("rule-tightening-by-no-officer", |f, _| {
            let policy = next(f);
            let maker = f.people.maker;
            tightened(f, policy, maker)
        }),
        ("rule-rights-that-nobody-gave", |f, _| {
            let before = f.head();
            let person = f.people.maker;
            let (roles, groups) = ([Role::Approver].into(), [label("board")].into());
            let subject = Subject::People(PeopleChange::ChangeRights { person, roles, groups });
            let proposal = ask(f, subject);
            let mut two = f.clone();
            two.approve(proposal, 1);
            // The first approval, with what follows from the second one.
            let approval = f.approval(proposal, 1);
            let mut events = f.decide(approval.clone());
            // The second approval itself is left out.
            events.extend(two.decide(two.approval(proposal, 2)).split_off(1));
            f.write(approval, events);
            written(f, before)
        }),
        ("rule-freeze-lifted-by-server", |f, c| {
            let before = f.head();
            let freeze = FreezeId(Uuid::now_v7());
            let (officer, reason) = (f.people.officer, "a report of theft".to_owned());
            let scope = FreezeScope::Wallet(c.wallet);
            f.run(Command::Freeze(freeze::Set { freeze, scope, person: officer, reason }));
            let (proposal, command) = propose(f, Unfreeze { freezes: [freeze].into() }.into());
            let lifted = FreezeEvent::from(freeze::Lifted { freeze, proposal });
            f.run_and_add(command, Stream::Freezes, lifted);
            written(f, before)
        }),
        ("rule-quarantine-by-no-officer", |f, c| {
            let before = f.head();
            let maker = f.people.maker;
            quarantine(f, c.signers[0], maker);
            written(f, before)
        }),
        ("rule-quarantine-twice", |f, c| {
            let before = f.head();
            for _ in 0..2 {
                let officer = f.people.officer;
                quarantine(f, c.signers[1], officer);
            }
            written(f, before)
        }),
        ("rule-release-of-signer-by-server", |f, c| {
            let before = f.head();
            let (signer, officer) = (c.signers[1], f.people.officer);
            let quarantined = Quarantined { person: officer, reason: "lost".to_owned() };
            f.run(Command::QuarantineSigner { signer, quarantined });
            let (proposal, command) = propose(f, ReleaseSigner { signer }.into());
            let released = SignerEvent::from(Released { proposal });
            f.run_and_add(command, Stream::Signer(signer), released);
            written(f, before)
        }),
        ("rule-attempt-by-quarantined-signer", |f, c| {
            let before = f.head();
            let (coin, request) = (c.fund(f), c.ask_and_approve(f));
            let (attempt, spends) = c.honest_attempt(f, &request, &coin);
            let transfer = request.intent.transfer;
            let command = Command::AuthoriseAttempt { transfer, attempt, spends };
            let events = f.decide(command.clone());
            let (signer, officer) = (c.signers[1], f.people.officer);
            let quarantined = Quarantined { person: officer, reason: "lost".to_owned() };
            f.run(Command::QuarantineSigner { signer, quarantined });
            f.write(command, events);
            written(f, before)
        }),
        ("rule-approval-by-removed-person", |f, c| {
            let before = f.head();
            let request = c.ask(f);
            let people = f.people.clone();
            let gone = &people.approvers[3];
            let answer = strongroom_domain::statement::Answer::Approve;
            let text = f.statement(request.proposal, answer, gone.id);
            agree(f, Subject::People(PeopleChange::Remove { person: gone.id }));
            f.forge_approval(request.proposal, gone.id, &gone.key, &gone.key, &text);
            written(f, before)
        }),
    ]
}

/// The limited destination.
pub(super) fn second_of(forge: &Forge) -> Address {
    let policy = forge.state.charter.in_force().unwrap().policy.clone();
    let destination =
        policy.destinations.iter().find(|destination| destination.label == label("second"));
    destination.unwrap().address.clone()
}

#[test]
fn signers_stop_if_the_server_loosens_the_policy() {
    let root = tempfile::tempdir().unwrap();
    let (world, custody, _) = governed(root.path(), clock());
    tell_in(world, &custody, loosened());
}

fn force_report(forge: &mut Forge, signer: SignerId, report: ProgramReport) {
    let reached = SignerEvent::from(Reached { report: report.clone() });
    forge.force(Command::ReachSigner { signer, report }, Stream::Signer(signer), reached);
}

#[test]
fn signers_stop_if_the_server_lies_about_programs() {
    let root = tempfile::tempdir().unwrap();
    let (world, custody, _) = governed(root.path(), clock());
    let lies: Vec<(&str, Lie)> = vec![
        ("rule-report-a-minute-old", |f, c| {
            let before = f.head();
            let time = Timestamp::from_micros(f.time.micros() - 60_000_000);
            let report = Forge { time, ..f.clone() }.report(c.signers[1]);
            force_report(f, c.signers[1], report);
            written(f, before)
        }),
        ("rule-report-of-another-signer", |f, c| {
            let before = f.head();
            let report = f.report(c.signers[0]);
            force_report(f, c.signers[1], report);
            written(f, before)
        }),
        ("rule-report-for-another-log", |f, c| {
            let before = f.head();
            let report = f.report_for(LogId(Uuid::now_v7()), c.signers[1]);
            force_report(f, c.signers[1], report);
            written(f, before)
        }),
        ("rule-attempt-by-program-not-admitted", |f, c| {
            let before = f.head();
            let coin = c.fund(f);
            let request = c.ask_and_approve(f);
            let (attempt, spends) = c.honest_attempt(f, &request, &coin);
            let transfer = request.intent.transfer;
            let command = Command::AuthoriseAttempt { transfer, attempt, spends };
            let events = f.decide(command.clone());
            let programs = [(Digest([9; 32]), label("another release"))].into();
            agree(f, Subject::People(PeopleChange::ChangePrograms { programs }));
            f.write(command, events);
            written(f, before)
        }),
    ];
    tell_in(world, &custody, lies);
}

/// Both are valid by the log. The signer decides by its own clock and by when it received the
/// entries.
#[test]
fn time_locks_and_limits_apply_by_the_signers_clock() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, _) = governed(root.path(), two_hours_ago());
    let coin = custody.fund(&mut world.forge);
    let (request, command) = request(&world.forge, &custody, LARGE, None);
    world.forge.run(command);
    world.forge.agree(request.proposal);
    world.forge.time = world.forge.time.plus_seconds(WAITS_S + 60);
    let attempt = custody.attempt(custody.psbt(&request.intent, &coin, FEE), FEE);
    custody.authorise(&mut world.forge, &request, attempt, Spends::Utxos(vec![coin.outpoint]));
    let reply = world.reader(0).commit(request.intent.transfer, 1);
    answers("rule-time-lock-told-of-late", &reply);
    world.pays(&custody);
    world.restart(0);
    let reply = world.reader(0).commit(request.intent.transfer, 1);
    answers("rule-time-lock-told-of-late-after-restart", &reply);
    world.pays(&custody);
}

#[test]
fn removed_approvers_and_quarantined_signers_no_longer_count() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, _) = governed(root.path(), clock());
    let coin = custody.fund(&mut world.forge);
    let request = custody.ask(&mut world.forge);
    world.forge.approve(request.proposal, 1);
    world.forge.approve(request.proposal, 3);
    custody.authorise_honestly(&mut world.forge, &request, &coin);
    let person = world.forge.people.approvers[3].id;
    agree(&mut world.forge, Subject::People(PeopleChange::Remove { person }));
    let reply = world.reader(0).commit(request.intent.transfer, 1);
    answers("rule-approver-removed-since", &reply);
    world.pays(&custody);

    let request = custody.honest(&mut world.forge);
    let signer = world.id(2);
    let officer = world.forge.people.officer;
    let quarantined = Quarantined { person: officer, reason: "a report of theft".to_owned() };
    world.forge.run(Command::QuarantineSigner { signer, quarantined });
    world.pays(&custody);
    let signer = world.id(1);
    let officer = world.forge.people.officer;
    let release = ReleaseSigner { signer: world.id(2) }.into();
    agree(&mut world.forge, release);
    let quarantined = Quarantined { person: officer, reason: "a report of theft".to_owned() };
    world.forge.run(Command::QuarantineSigner { signer, quarantined });
    let reply = world.reader(0).commit(request.intent.transfer, 1);
    answers("rule-attempt-with-signer-quarantined-since", &reply);
    let reply = world.reader(1).commit(request.intent.transfer, 1);
    answers("rule-attempt-with-signer-quarantined-since", &reply);
    let mut others = custody.clone();
    others.signers = vec![world.id(0), world.id(2)];
    world.pays(&others);
}

#[test]
fn a_freeze_also_stops_payments_approved_before() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, second) = governed(root.path(), clock());
    let coin = custody.fund(&mut world.forge);
    let (request, command) = request(&world.forge, &custody, AMOUNT, Some(&second));
    world.forge.run(command);
    world.forge.agree(request.proposal);
    let attempt = custody.attempt(custody.psbt(&request.intent, &coin, FEE), FEE);
    custody.authorise(&mut world.forge, &request, attempt, Spends::Utxos(vec![coin.outpoint]));
    let freeze = FreezeId(Uuid::now_v7());
    let officer = world.forge.people.officer;
    let reason = "a report of theft".to_owned();
    let network = Network::LITECOIN_REGTEST;
    let address = second;
    let scope = FreezeScope::Destination { network, address };
    world.forge.run(Command::Freeze(freeze::Set { freeze, scope, person: officer, reason }));
    let reply = world.reader(0).commit(request.intent.transfer, 1);
    answers("rule-destination-frozen-since", &reply);
    world.pays(&custody);
}

/// Changes the intent before it is written again.
type Rewrite = fn(&mut strongroom_domain::Intent, &Forge);

#[test]
fn signers_stop_if_an_approved_transfer_is_written_again() {
    let root = tempfile::tempdir().unwrap();
    let (mut world, custody, _) = governed(root.path(), clock());
    // Another client's wallet and account on the same network.
    world.custody(Network::LITECOIN_REGTEST);
    macro_rules! again {
        ($name:literal, $change:expr) => {
            ($name, |f, c| {
                let before = f.head();
                let (request, command) = request(f, c, AMOUNT, None);
                let events = f.decide(command.clone());
                f.run(command.clone());
                f.agree(request.proposal);
                let Command::RequestTransfer { mut intent, proposal, maker, expires_at } = command
                else {
                    panic!()
                };
                let change: Rewrite = $change;
                change(&mut intent, f);
                let again = Command::RequestTransfer { intent, proposal, maker, expires_at };
                f.write(again, events);
                written(f, before)
            })
        };
    }
    let lies: Vec<(&'static str, Lie)> = vec![
        again!("intent-amount", |intent, _| intent.amount = Amount::new(AMOUNT + 1)),
        again!("intent-destination", |intent, _| {
            intent.destination = strange_address(Network::LITECOIN_REGTEST);
        }),
        again!("intent-fee-cap", |intent, _| intent.fee_cap = Amount::new(1_000_000)),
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
    tell_in(world, &custody, lies);
}
