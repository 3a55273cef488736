//! Two signers with different histories, checkpoints with too few cosignatures, and a log that was
//! rolled back. A signer doesn't sign for a history that only it has seen, and only a quorum can
//! make it continue from an earlier entry.
//!
//! The log has thirteen witnesses: the four connected signers, and nine outside ones. Seven, a majority, must have
//! cosigned what a signer does alone with a key. If two signers use a key together, eight must have, so that one
//! malicious witness can't help two histories to enough cosignatures.

use strongroom_domain::charter::{LogResumed, Resumption, ResumptionSignature};
use strongroom_domain::freeze::{self, FreezeScope};
use strongroom_domain::protocol::{Order, Reply};
use strongroom_domain::{Command, FreezeId, Head, Network, Timestamp, TransferId, statement};
use strongroom_sandbox::deployment::Programs;
use uuid::Uuid;

use super::catalogue::answers;
use super::forge::{Forge, clock};
use super::founding::{public, sign};
use super::link::{Link, commit};
use super::transactions::Custody;
use super::world::World;

/// More than the ten minutes for which a cosignature counts.
const TOO_OLD_MICROS: u64 = 700_000_000;

#[track_caller]
fn cosigned(reply: Reply) -> String {
    match reply {
        Reply::Cosigned { signature } => signature,
        other => panic!("not cosigned: {other:?}"),
    }
}

/// Appends an honest payment, ready to be signed, to a copy of the log. So two copies have different histories.
fn branch(forge: &Forge, custody: &Custody) -> (Forge, TransferId) {
    let mut forge = forge.clone();
    let transfer = custody.honest(&mut forge).intent.transfer;
    (forge, transfer)
}

fn follow(world: &World, signer: usize, forge: &Forge) -> Link {
    let mut link = world.link(signer);
    let from = link.head().position;
    link.follow(forge.after(from));
    link
}

#[test]
fn of_two_histories_signers_sign_for_one_at_most() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    let common = world.forge.clone();
    let (first, paid) = branch(&common, &custody);
    let (second, stolen) = branch(&common, &custody);
    // Of thirteen witnesses, eight see the first history: signers 0, 2 and 3, and five outside
    // ones. Signer 1 and five outside ones see the second, so one witness cosigns both.
    let mut note = first.witnessed(0..5).to_string();
    for signer in [0, 2, 3] {
        note += &cosigned(follow(&world, signer, &first).ask(&first.cosign(0)));
    }
    let mut link = follow(&world, 1, &second);
    let alone = cosigned(link.ask(&second.cosign(0)));
    let too_few = format!("{}{alone}", second.witnessed(4..9));
    let reply = link.ask(&Order::Checkpoint { checkpoint: too_few });
    answers("witness-checkpoint-with-one-cosignature-too-few", &reply);
    answers("witness-signing-what-too-few-have-seen", &link.commit(stolen, 1));
    let size = second.head().position.get();
    answers("witness-cosigning-other-history", &link.ask(&first.cosign(size)));
    answers("witness-cosigning-other-history", &world.link(0).ask(&second.cosign(size)));

    let shown = Order::Checkpoint { checkpoint: note };
    assert_eq!(world.link(0).ask(&shown), Reply::Covered { size });
    let reply = world.link(0).commit(paid, 1);
    assert!(matches!(reply, Reply::Stepped { .. }), "{reply:?}");
    // Signer 1 stops when it gets a checkpoint of the other history with enough cosignatures.
    for order in [shown, commit(stolen, 1), second.cosign(size)] {
        let reply = link.ask(&order);
        let Reply::Corrupt { reason, .. } = &reply else { panic!("{reply:?}") };
        assert!(reason.contains("fork"), "{reason}");
        answers("witness-fork-that-most-have-not-seen", &reply);
    }
    // Signer 1 needs an operator, but the other holders of the same key can pay.
    world.forge = first;
    let mut others = custody.clone();
    others.signers = vec![world.id(0), world.id(2)];
    world.pays(&others);
}

#[test]
fn nothing_is_signed_before_enough_witnesses_have_seen_it() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    let early = world.forge.counting();
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    let orders = [
        commit(transfer, 1),
        Order::SignAlone { transfer, attempt: 1 },
        Order::Abstain { transfer },
    ];
    let mut link = follow(&world, 0, &world.forge);
    for checkpoint in [early, world.forge.witnessed(0..6).to_string()] {
        link.ask(&Order::Checkpoint { checkpoint });
        for order in &orders {
            let reply = link.ask(order);
            answers("witness-transfer-that-no-counting-checkpoint-covers", &reply);
        }
    }
    // The signer's own cosignature counts too.
    let own = cosigned(link.ask(&world.forge.cosign(0)));
    let checkpoint = format!("{}{own}", world.forge.witnessed(0..7));
    let size = world.forge.head().position.get();
    assert_eq!(link.ask(&Order::Checkpoint { checkpoint }), Reply::Covered { size });
    assert!(matches!(link.ask(&orders[0]), Reply::Stepped { .. }));
    world.restart(0);
    let reply = world.link(0).ask(&orders[0]);
    answers("witness-transfer-whose-checkpoint-was-shown-before-restart", &reply);
    world.pays(&custody);
}

#[test]
fn a_server_can_hide_a_freeze_for_ten_minutes_at_most() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    let shown = world.forge.clone();
    // The server shows the signer the log from before the freeze. Honest witnesses know the freeze, and cosign
    // nothing shorter any more, so the server has only their cosignatures from before it.
    let freeze = FreezeId(Uuid::now_v7());
    let officer = world.forge.people.officer;
    let scope = FreezeScope::Everything;
    let reason = "the server was stolen".to_owned();
    world.forge.run(Command::Freeze(freeze::Set { freeze, scope, person: officer, reason }));
    let size = shown.head().position.get();
    let witnesses = shown.people.notary.outside.len();
    let mut link = follow(&world, 0, &shown);
    for (id, at) in [
        ("witness-freeze-behind-old-checkpoint", clock().micros() - TOO_OLD_MICROS),
        ("witness-freeze-behind-checkpoint-dated-ahead", clock().micros() + TOO_OLD_MICROS),
    ] {
        let order = shown.witnessed_then(size, 0..witnesses, Timestamp::from_micros(at));
        assert_eq!(link.ask(&order), Reply::Covered { size });
        answers(id, &link.commit(transfer, 1));
    }
    world.forge = shown;
    world.pays(&custody);
}

/// Seven of thirteen witnesses are enough for a key that one signer uses. For a key of two signers they aren't:
/// two histories could have seven cosignatures each if a single witness cosigned both.
#[test]
fn a_key_of_several_signers_needs_more_than_a_majority() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    let size = world.forge.head().position.get();
    let mut link = follow(&world, 0, &world.forge);
    let seven = world.forge.witnessed_then(size, 0..7, clock());
    assert_eq!(link.ask(&seven), Reply::Covered { size });
    answers("witness-checkpoint-with-too-few-cosignatures-for-key", &link.commit(transfer, 1));
    // The eighth cosignature may come with another checkpoint.
    link.ask(&world.forge.witnessed_then(size, 1..8, clock()));
    assert!(matches!(link.commit(transfer, 1), Reply::Stepped { .. }));
    world.pays(&custody);
}

/// A certificate that two of the quorum sign, to continue the log from the end of `forge`.
pub(super) fn certificate(forge: &Forge, abandoned: Head) -> LogResumed {
    let standing = forge.state.charter.in_force().unwrap();
    let log = standing.log;
    let number = standing.resumptions + 1;
    let resumption = Resumption { log, number, abandoned, from: forge.head() };
    let signatures = forge.people.approvers[..2].iter().map(|approver| {
        let text = statement::resumption(&resumption, approver.id);
        let key = public(&approver.key);
        let signature = sign(&approver.key, &text);
        ResumptionSignature { person: approver.id, key, signature }
    });
    LogResumed { signatures: signatures.collect(), resumption }
}

/// Runs `strongroom-signer resume`, as an operator does.
pub(super) fn resume(world: &World, signer: usize, certificate: &LogResumed) -> bool {
    let data = &world.signers[signer].data;
    let file = data.with_extension("certificate.json");
    std::fs::write(&file, serde_json::to_vec_pretty(certificate).unwrap()).unwrap();
    let mut command = Programs::built().signer();
    command.arg("resume").arg("--data").arg(data).arg("--certificate").arg(&file);
    command.output().unwrap().status.success()
}

#[test]
fn a_rolled_back_log_needs_a_quorums_certificate() {
    let root = tempfile::tempdir().unwrap();
    let mut world = World::found(root.path(), clock());
    let custody = world.custody(Network::LITECOIN_REGTEST);
    world.pays(&custody);
    let restored = world.forge.clone();
    let transfer = custody.honest(&mut world.forge).intent.transfer;
    for signer in 0..world.signers.len() {
        cosigned(world.reader(signer).ask(&world.forge.cosign(0)));
    }
    assert!(matches!(world.reader(0).commit(transfer, 1), Reply::Stepped { .. }));
    let lost = world.forge.head();
    let size = world.forge.head().position.get();

    let (other, _) = branch(&restored, &custody);
    let told = other.after(restored.head().position).to_vec();
    answers("witness-another-story-after-rollback", &world.link(0).push(&told));
    let reply = world.link(0).ask(&restored.cosign(0));
    assert_eq!(reply, Reply::WitnessConflict { size });
    let agreed = certificate(&restored, lost);
    assert!(!resume(&world, 0, &agreed), "not while it runs");
    let mut forged = agreed.clone();
    forged.signatures.pop();
    for signer in 0..world.signers.len() {
        world.signers[signer].kill();
        assert!(!resume(&world, signer, &forged), "one of two is no quorum");
        assert!(resume(&world, signer, &agreed));
        world.signers[signer].start();
        assert_eq!(world.link(signer).head(), restored.head());
        let reply = world.link(signer).push(&told);
        answers("witness-anything-before-resumption-that-was-agreed", &reply);
    }
    // The log continues with the resumption as its next entry, and has a new name.
    world.forge = restored;
    world.forge.run(Command::ResumeLog(agreed));
    world.pays(&custody);
    cosigned(world.reader(0).ask(&world.forge.cosign(0)));
    let journal = std::fs::read_to_string(world.signers[0].data.join("journal")).unwrap();
    let consumed = |line: &&str| line.contains("consumed") && line.contains(&transfer.to_string());
    assert!(journal.lines().any(|line| consumed(&line)), "what was consumed is not forgotten");
}
