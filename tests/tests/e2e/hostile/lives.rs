//! Orders at the wrong time of a transfer's life, and signers that are killed, restored from old
//! disks and shown another history. A signer keeps what it acted on, and follows no log that
//! contradicts it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use strongroom_chains::{Context, ethereum, family};
use strongroom_domain::charter::PeopleChange;
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::freeze::{self, FreezeScope};
use strongroom_domain::key::Quarantined;
use strongroom_domain::policy::{Approvals, PolicyRule, Scope};
use strongroom_domain::proposal::{Subject, Unfreeze};
use strongroom_domain::protocol::{Order, Reply};
use strongroom_domain::statement::Answer;
use strongroom_domain::transfer::Confirmed;
use strongroom_domain::{
    Command, FreezeId, Network, ProposalId, Rule, Spends, Timestamp, TransferId,
};
use uuid::Uuid;

use super::catalogue::{answers, silent};
use super::forge::{Forge, clock};
use super::founding::{board, evidence, governance, public, rule};
use super::governed::{agree, change_policy, enlarge_board};
use super::link::commit;
use super::transactions::{Custody, GAS_PRICE, TransferRequest, gas};
use super::world::{HSM, World};
use strongroom_fixtures::repetitions::part_or_all;

/// Two hours ago, so that a transfer's whole life fits between then and now.
pub(super) fn earlier() -> Timestamp {
    Timestamp::from_micros(clock().micros() - 7_200_000_000)
}

/// Makes a transfer and brings it to a state in which no signer may sign it.
pub(super) type End = fn(&mut World, &Custody) -> TransferId;

fn signed(world: &mut World, custody: &Custody) -> TransferId {
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    world.sign(custody, transfer);
    transfer
}

/// Records that the signed payment is final.
pub(super) fn confirm(forge: &mut Forge, transfer: TransferId) {
    confirm_in(forge, transfer, "0".repeat(64));
}

/// The same, in the block with this hash.
pub(super) fn confirm_in(forge: &mut Forge, transfer: TransferId, hash: String) {
    forge.run(confirmation(forge, transfer, hash));
}

/// Says that the signed payment is final, in the block with this hash.
pub(super) fn confirmation(forge: &Forge, transfer: TransferId, hash: String) -> Command {
    let attempts = forge.state.transfers[&transfer].attempts().unwrap();
    let attempt = attempts.current.attempt;
    let fee = attempts.current.fee;
    let paid = attempts.request.intent.amount_after_fee(fee).unwrap();
    let signed = attempts.signed.as_ref().unwrap();
    let wallet = Context::of(&forge.state, attempts.request.intent.wallet).unwrap();
    let change = family(wallet.holding.network).unwrap().change(&wallet, &signed.raw).unwrap();
    let transaction = signed.transaction.clone();
    let block = BlockRef { height: 9, hash };
    let confirmed = Confirmed { attempt, child: None, transaction, vout: 0, block, paid, fee };
    Command::ConfirmTransfer { transfer, confirmed, change }
}

fn decline(forge: &mut Forge, request: &TransferRequest, number: usize) {
    let people = forge.people.clone();
    let person = &people.approvers[number];
    let proposal = request.proposal;
    let answer = Answer::Decline;
    let evidence = evidence(&person.key, &forge.statement(proposal, answer, person.id));
    let approver = person.id;
    let key = public(&person.key);
    forge.run(Command::AnswerProposal { proposal, answer, approver, key, evidence });
}

/// Requests a payment that can be approved for only a minute.
fn brief(forge: &mut Forge, custody: &Custody) -> TransferRequest {
    let (request, command) = custody.request(forge);
    let Command::RequestTransfer { intent, proposal, maker, .. } = command else { panic!() };
    let expires_at = forge.time.plus_seconds(60);
    forge.run(Command::RequestTransfer { intent, proposal, maker, expires_at });
    request
}

pub(super) fn lives() -> Vec<(&'static str, End)> {
    vec![
        ("life-never-asked-for", |_, _| TransferId(Uuid::now_v7())),
        ("life-asked-for", |w, c| c.ask(&mut w.forge).intent.transfer),
        ("life-approved-by-one", |w, c| {
            let f = &mut w.forge;
            let request = c.ask(f);
            f.approve(request.proposal, 1);
            request.intent.transfer
        }),
        ("life-approved-without-transaction", |w, c| {
            c.ask_and_approve(&mut w.forge).intent.transfer
        }),
        ("life-cancelled", |w, c| {
            let f = &mut w.forge;
            let request = c.ask(f);
            let (proposal, maker) = (request.proposal, f.people.maker);
            f.run(Command::CancelProposal { proposal, person: maker });
            request.intent.transfer
        }),
        ("life-rejected", |w, c| {
            let f = &mut w.forge;
            let request = c.ask(f);
            decline(f, &request, 0);
            decline(f, &request, 1);
            request.intent.transfer
        }),
        ("life-expired-in-log", |w, c| {
            let f = &mut w.forge;
            let request = brief(f, c);
            f.time = f.time.plus_seconds(61);
            f.run(Command::ExpireProposal { proposal: request.proposal });
            request.intent.transfer
        }),
        ("life-expired-by-signers-clock-alone", |w, c| {
            let f = &mut w.forge;
            let (coin, request) = (c.fund(f), brief(f, c));
            f.agree(request.proposal);
            c.authorise_honestly(f, &request, &coin);
            request.intent.transfer
        }),
        ("life-failed", |w, c| {
            let f = &mut w.forge;
            // Without an attempt no signer has to abstain.
            let transfer = c.ask_and_approve(f).intent.transfer;
            let (reason, abstentions) = ("no".to_owned(), Vec::new());
            f.run(Command::FailTransfer { transfer, reason, abstentions });
            transfer
        }),
        ("life-signed", signed),
        ("life-broadcast", |w, c| {
            let transfer = signed(w, c);
            w.forge.run(Command::RecordBroadcast { transfer, attempt: 1 });
            transfer
        }),
        ("life-confirmed", |w, c| {
            let transfer = signed(w, c);
            confirm(&mut w.forge, transfer);
            transfer
        }),
    ]
}

/// Signers learn only from the server that a payment is final, so it could tell one of them so
/// falsely.
#[test]
fn a_signer_does_not_abstain_from_a_consumed_transfer() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), earlier());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    let signed = world.signed(&custody, transfer);
    let mut alone = world.forge.clone();
    alone.run(Command::RecordSigned { transfer, signed });
    confirm(&mut alone, transfer);
    let mut link = world.link(0);
    link.follow(alone.after(world.forge.head().position));
    let reply = link.ask(&Order::Abstain { transfer });
    answers("time-sworn-off-where-it-is-over", &reply);
    // The signer also doesn't abstain if a reorganisation is said to have undone the payment.
    let told = alone.head().position;
    alone.run(Command::ReorganiseTransfer { transfer });
    link.follow(alone.after(told));
    link.cover(&alone);
    let reply = link.ask(&Order::Abstain { transfer });
    assert!(
        matches!(&reply, Reply::Refused(refusal) if refusal.rule == Rule::SignerAttemptConsumed)
    );
    // This signer has read entries that the honest log doesn't have. The others still pay.
    let mut others = custody.clone();
    others.signers = vec![world.id(1), world.id(2)];
    world.pays(&others);
}

#[test]
fn orders_at_the_wrong_time_of_a_transfer_are_refused() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), earlier());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    for _ in 0..lives().len() {
        custody.fund(&mut world.forge);
    }
    for (name, end) in lives() {
        let transfer = end(&mut world, &custody);
        answers(name, &world.reader(0).commit(transfer, 1));
        world.pays(&custody);
    }
    let account = world.custody(Network::ETHEREUM_DEV);
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    // The signer hasn't read the transfer's entries.
    answers("time-transfer-that-was-not-pushed-yet", &world.link(0).commit(transfer, 1));
    world.pays(&custody);
    for attempt in [0, 2, u32::MAX] {
        let reply = world.reader(0).commit(transfer, attempt);
        answers("time-attempt-with-number-that-there-is-not", &reply);
        world.pays(&custody);
    }
    // Both the policy of the approval and the current one must allow a payment.
    enlarge_board(&mut world.forge);
    agree(&mut world.forge, Subject::People(PeopleChange::ChangeGovernance(governance(3))));
    let three = PolicyRule {
        scope: Scope { assets: [custody.network.native_asset()].into(), ..Scope::default() },
        ..rule("three-agree", Approvals { require: board(3) })
    };
    change_policy(&mut world.forge, |policy| policy.rules.push(three));
    let reply = world.reader(0).commit(transfer, 1);
    answers("time-two-approvals-where-three-are-needed-now", &reply);
    world.pays(&account);
    let mut destinations = Vec::new();
    change_policy(&mut world.forge, |policy| {
        policy.rules.pop();
        destinations = policy.destinations.clone();
        policy.destinations.retain(|destination| destination.network != Network::LITECOIN_REGTEST);
    });
    let reply = world.reader(0).commit(transfer, 1);
    answers("time-destination-that-is-not-allowed-any-more", &reply);
    world.pays(&account);
    change_policy(&mut world.forge, |policy| policy.destinations = destinations);
    world.pays(&custody);

    let transfer = custody.honest(&mut world.forge).intent.transfer;
    let quarantined = Quarantined { reason: "for the test".to_owned(), culprit: None };
    world.forge.run(Command::QuarantineKey { key: custody.key, quarantined });
    answers("time-key-in-quarantine", &world.reader(0).commit(transfer, 1));
    world.pays(&account);
}

/// The server may request more after a freeze, but the signer refuses from the freeze's entry on.
#[test]
fn a_freeze_applies_from_its_entry_on_until_a_quorum_lifts_it() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), earlier());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    let account = world.custody(Network::ETHEREUM_DEV);
    let freeze = FreezeId(Uuid::now_v7());
    let officer = world.forge.people.officer;
    let reason = "a report of theft".to_owned();
    let scope = FreezeScope::Wallet(custody.wallet);
    world.forge.run(Command::Freeze(freeze::Set { freeze, scope, person: officer, reason }));
    answers("time-wallet-that-is-frozen", &world.reader(0).commit(transfer, 1));
    world.pays(&account);
    // The server can't lift the freeze by an entry of its own.
    let proposal = ProposalId(Uuid::now_v7());
    let maker = world.forge.people.maker;
    let expires_at = world.forge.time.plus_seconds(3600);
    let subject = Unfreeze { freezes: [freeze].into() }.into();
    world.forge.run(Command::Propose { proposal, subject, maker, expires_at });
    let reply = world.reader(0).commit(transfer, 1);
    answers("time-freeze-that-is-asked-to-be-lifted-and-is-not", &reply);
    world.pays(&account);
    world.forge.agree(proposal);
    assert!(matches!(world.reader(0).commit(transfer, 1), Reply::Stepped { .. }));
}

#[test]
fn a_signer_follows_only_the_log_with_its_first_entry() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let other = Forge::found(world.enrolments(), clock());
    let reply = world.link(0).push(&other.entries);
    answers("time-another-genesis", &reply);
    let custody = world.custody(Network::LITECOIN_REGTEST);
    world.pays(&custody);
    // A signer that hasn't read any entry yet.
    world.signers[0].kill();
    for file in ["log.jsonl", "journal"] {
        std::fs::write(world.signers[0].data.join(file), "").unwrap();
    }
    // An operator configured a charter in which another key has the signer's place.
    let mut enrolments = world.enrolments();
    let stranger = ed25519_dalek::SigningKey::generate(&mut rand::rngs::OsRng);
    enrolments[0].identity_key = public(&stranger);
    let other = Forge::found(enrolments, clock());
    let pinned = world.signers[0].data.join("genesis");
    let mine = std::fs::read(&pinned).unwrap();
    std::fs::write(&pinned, format!("{}\n", other.genesis())).unwrap();
    world.restart(0);
    let reply = world.link(0).push(&other.entries);
    answers("time-charter-with-its-id-under-another-key", &reply);
    std::fs::write(&pinned, mine).unwrap();
    world.restart(0);
    world.pays(&custody);
}

#[test]
fn a_restarted_signer_refuses_a_log_that_contradicts_its_own() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    world.pays(&custody);
    let copy = world.signers[0].data.join("log.jsonl");
    let before = (world.forge.clone(), std::fs::read(&copy).unwrap());
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    assert!(matches!(world.reader(0).commit(transfer, 1), Reply::Stepped { .. }));
    let acted = world.forge.head();
    world.restart(0);
    assert_eq!(world.link(0).head(), acted);
    let mut branch = before.0.clone();
    custody.honest(&mut branch);
    let told = branch.after(before.0.head().position).to_vec();
    answers("time-another-story-after-kill", &world.link(0).push(&told));
    world.pays(&custody);
    let told =
        branch.after(acted.position.min(branch.head().position.previous().unwrap())).to_vec();
    answers("time-end-of-another-story", &world.link(0).push(&told));
    world.pays(&custody);
    let reply = world.link(0).push(&branch.entries);
    answers("time-another-log-from-its-beginning", &reply);
    world.pays(&custody);
    let acted = world.forge.head();

    // If the log's copy was lost but the journal wasn't, the signer doesn't start.
    world.signers[0].kill();
    let full = std::fs::read(&copy).unwrap();
    std::fs::write(&copy, &before.1).unwrap();
    let started = catch_unwind(AssertUnwindSafe(|| world.signers[0].start()));
    silent("time-disk-with-older-copy-of-log", started.is_err());
    std::fs::write(&copy, &full).unwrap();
    world.signers[0].start();
    assert_eq!(world.link(0).head(), acted);
    world.pays(&custody);
}

#[test]
fn a_signer_killed_at_any_point_starts_again_and_continues() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    world.pays(&custody);
    world.signers[0].move_to_process();
    let mut cosigned = 0;
    for step in (0..12_u64).step_by(part_or_all(4, 1)) {
        let transfer = custody.honest(&mut world.forge).intent.transfer;
        let mut link = world.link(0);
        let entries = world.forge.after(link.head().position).to_vec();
        let checkpoint = world.forge.counting();
        let cosign = world.forge.cosign(cosigned);
        let orders = [
            Order::Extend { entries, signed_head: None },
            cosign,
            Order::Checkpoint { checkpoint },
            commit(transfer, 1),
        ];
        for order in orders {
            let body = serde_json::to_vec(&order).unwrap();
            let length = u32::try_from(body.len()).unwrap().to_be_bytes();
            link.send(&[length.as_slice(), &[0; 8], &body].concat()).unwrap();
        }
        std::thread::sleep(Duration::from_micros(step * step * 300));
        world.restart(0);
        let head = world.link(0).head();
        let place = usize::try_from(head.position.get()).unwrap();
        let leaf = strongroom_eventlog::leaf_hash(world.forge.entries[place - 1].entry.as_bytes());
        assert_eq!(head.leaf, leaf, "killed at step {step}");
        let reply = world.reader(0).commit(transfer, 1);
        assert!(matches!(reply, Reply::Stepped { .. }), "killed at step {step}: {reply:?}");
        // Whether or not the signer cosigned before it was killed, it cosigns the same checkpoint
        // again.
        let size = world.forge.head().position.get();
        let reply = match world.reader(0).ask(&world.forge.cosign(cosigned)) {
            Reply::WitnessConflict { size: last_size } if last_size == size => {
                world.reader(0).ask(&world.forge.cosign(size))
            }
            other => other,
        };
        assert!(matches!(reply, Reply::Cosigned { .. }), "killed at step {step}: {reply:?}");
        cosigned = size;
    }
    world.pays(&custody);
}

#[test]
fn a_long_push_is_written_to_disk_in_parts() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let reason = "x".repeat(200_000);
    for _ in 0..8 {
        let signer = world.id(1);
        let report = world.forge.report(signer);
        world.forge.run(Command::ReachSigner { signer, report });
        world.forge.run(Command::LoseSigner { signer, reason: reason.clone() });
    }
    drop(world.reader(0));
    world.restart(0);
    let kept = world.link(0).head().position;
    let whole = world.forge.head().position;
    assert!(kept.get() > whole.get() / 2, "{kept} of {whole} entries are left");
    let custody = world.custody(Network::LITECOIN_REGTEST);
    world.pays(&custody);
}

#[test]
fn simultaneous_orders_consume_only_conflicting_transactions() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let account = world.custody(Network::ETHEREUM_DEV);
    let request = account.honest(&mut world.forge);
    let transfer = request.intent.transfer;
    let mut link = world.reader(HSM);
    assert!(matches!(link.sign_alone(transfer, 1), Reply::Signatures { .. }));
    let journal = world.signers[HSM].data.join("journal");
    let length = std::fs::metadata(&journal).unwrap().len();
    for _ in 0..20 {
        assert!(matches!(link.sign_alone(transfer, 1), Reply::Signatures { .. }));
    }
    assert_eq!(std::fs::metadata(&journal).unwrap().len(), length, "the journal grew by repeats");
    // A second attempt arrives while the first is requested repeatedly.
    let coin = account.fund(&mut world.forge.clone());
    let (mut attempt, _) = account.honest_attempt(&world.forge, &request, &coin);
    let before = world.forge.head().position;
    attempt.attempt = 2;
    let chain = ethereum::Chain::of(Network::ETHEREUM_DEV).unwrap();
    let bumped = ethereum::build(chain, &request.intent, 0, gas(GAS_PRICE * 2)).unwrap();
    (attempt.unsigned, attempt.fee) = (bumped.to_bytes(), bumped.fee().unwrap());
    let spends = Spends::AccountNonce(0);
    account.authorise(&mut world.forge, &request, attempt, spends);
    let entries = world.forge.after(before).to_vec();
    let world = &world;
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(move || {
                let mut link = world.link(HSM);
                for _ in 0..20 {
                    match link.sign_alone(transfer, 1) {
                        Reply::Signatures { .. } => {}
                        reply => {
                            answers("time-first-attempt-while-second-is-signed", &reply);
                        }
                    }
                }
            });
        }
        world.link(HSM).follow(&entries);
        world.link(HSM).cover(&world.forge);
        let reply = world.link(HSM).sign_alone(transfer, 2);
        assert!(matches!(reply, Reply::Signatures { .. }), "{reply:?}");
        answers("time-first-attempt-after-second", &world.link(HSM).sign_alone(transfer, 1));
    });
    let text = std::fs::read_to_string(&journal).unwrap();
    let consumed = text.lines().filter(|line| line.contains("consumed")).count();
    assert_eq!(consumed, 2, "{text}");
}
