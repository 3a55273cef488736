//! Tests which checkpoints a signer cosigns: those of its own log that continue the last one it
//! cosigned. The server names the size of that last one, and proves that the new tree contains it
//! unchanged. If it names another size, the signer answers with the right one (`WitnessConflict`).

use strongroom_domain::{
    Rule,
    protocol::{Order, Reply},
};
use strongroom_eventlog::{KeyAlgorithm, KeyName, Note, VerifierKey};
use strongroom_signer::{
    consumption::{Consumptions, Cosigned, Record},
    journal::Journal,
};

use crate::world::*;

fn order(old: u64, log: &Log, checkpoint: String) -> Order {
    Order::Cosign { old, proof: log.proof(old, log.size()), checkpoint }
}

#[test]
fn a_signer_cosigns_the_growing_log() {
    let mut world = World::founded();
    let signer = world.reader();
    let first = cosigned(ask(&signer, &world.log.cosign(0)));
    let charter = world.log.state.charter.in_force().unwrap();
    let name = KeyName::new(&charter.witness_name(world.me)).unwrap();
    let key = charter.signers[&world.me].witness_key().unwrap().clone();
    let key = VerifierKey::new(name, KeyAlgorithm::Ed25519Cosignature, key.as_slice()).unwrap();
    let text = world.log.signed().checkpoint().to_string();
    assert!(key.verify(&text, &first[0]).unwrap() > 0);
    let before = world.log.size();
    world.log.grow(5);
    follow(&signer, &world.log);
    let second = cosigned(ask(&signer, &world.log.cosign(before)));
    let text = world.log.signed().checkpoint().to_string();
    assert!(key.verify(&text, &second[0]).is_ok());
    // The server repeats its order after a lost answer, then asks with the size that the signer
    // named.
    let size = world.log.size();
    assert_eq!(ask(&signer, &world.log.cosign(before)), Reply::WitnessConflict { size });
    cosigned(ask(&signer, &world.log.cosign(size)));
}

#[test]
fn a_checkpoint_ahead_of_the_own_log_is_not_cosigned() {
    let mut world = World::founded();
    let signer = world.reader();
    world.log.grow(3);
    refused(&ask(&signer, &world.log.cosign(0)), Rule::SignerLogBehind);
    follow(&signer, &world.log);
    cosigned(ask(&signer, &world.log.cosign(0)));
}

#[test]
fn an_older_checkpoint_is_not_cosigned_again() {
    let mut world = World::founded();
    let old = world.log.clone();
    world.log.grow(3);
    let signer = world.reader();
    cosigned(ask(&signer, &world.log.cosign(0)));
    let size = world.log.size();
    assert_eq!(ask(&signer, &old.cosign(0)), Reply::WitnessConflict { size });
    let older =
        Order::Cosign { old: size, proof: Vec::new(), checkpoint: old.signed().note().to_string() };
    refused(&ask(&signer, &older), Rule::SignerCheckpoint);
}

#[test]
fn a_fork_is_not_cosigned() {
    let mut world = World::founded();
    let mut fork = world.log.clone();
    world.log.grow(3);
    fork.grow(3);
    let signer = world.reader();
    // Nothing was cosigned yet, so the signer compares with its own log.
    refused(&ask(&signer, &fork.cosign(0)), Rule::SignerLogFork);
    cosigned(ask(&signer, &world.log.cosign(0)));
    let size = world.log.size();
    refused(
        &ask(&signer, &order(size, &fork, fork.signed().note().to_string())),
        Rule::SignerLogFork,
    );
    world.log.grow(1);
    cosigned({
        follow(&signer, &world.log);
        ask(&signer, &world.log.cosign(size))
    });
}

#[test]
fn a_checkpoint_with_a_wrong_proof_is_not_cosigned() {
    let mut world = World::founded();
    let signer = world.reader();
    cosigned(ask(&signer, &world.log.cosign(0)));
    let old = world.log.size();
    world.log.grow(4);
    follow(&signer, &world.log);
    let checkpoint = world.log.signed().note().to_string();
    let mut wrong = world.log.proof(old, world.log.size());
    wrong.pop();
    let cut = Order::Cosign { old, proof: wrong.clone(), checkpoint: checkpoint.clone() };
    refused(&ask(&signer, &cut), Rule::SignerCheckpoint);
    wrong.push(strongroom_domain::Digest([1; 32]));
    let other = Order::Cosign { old, proof: wrong, checkpoint };
    refused(&ask(&signer, &other), Rule::SignerCheckpoint);
    cosigned(ask(&signer, &world.log.cosign(old)));
}

#[test]
fn a_checkpoint_needs_signatures_of_both_log_keys() {
    let world = World::founded();
    let signer = world.reader();
    let whole = world.log.signed().note().to_string();
    let note: Note = whole.parse().unwrap();
    for kept in note.signatures() {
        let checkpoint = format!("{}\n{kept}", note.text());
        refused(&ask(&signer, &order(0, &world.log, checkpoint)), Rule::SignerCheckpoint);
    }
    let others = log_keys(1).sign(world.log.tree(world.log.size()), seconds(9)).unwrap();
    let another = others.note().to_string();
    for checkpoint in [another, whole.replace("\n\n", "\n"), String::new()] {
        refused(&ask(&signer, &order(0, &world.log, checkpoint)), Rule::SignerCheckpoint);
    }
    // One of the two signatures is wrong.
    let mut lines: Vec<_> = whole.lines().map(str::to_owned).collect();
    let last = lines.last_mut().unwrap();
    let at = last.len() - 9;
    let other = if &last[at..=at] == "A" { "B" } else { "A" };
    last.replace_range(at..=at, other);
    let altered = format!("{}\n", lines.join("\n"));
    refused(&ask(&signer, &order(0, &world.log, altered)), Rule::SignerCheckpoint);
}

#[test]
fn a_restarted_signer_remembers_what_it_cosigned() {
    let mut world = World::founded();
    let signer = world.reader();
    cosigned(ask(&signer, &world.log.cosign(0)));
    // Nothing is closed, as after a kill.
    drop(signer);
    let size = world.log.size();
    world.log.grow(2);
    let signer = world.reader();
    assert_eq!(ask(&signer, &world.log.cosign(0)), Reply::WitnessConflict { size });
    cosigned(ask(&signer, &world.log.cosign(size)));
}

#[test]
fn a_cosignature_is_remembered_even_if_the_answer_was_lost() {
    let world = World::founded();
    let signer = world.reader();
    signer.close().unwrap();
    drop(signer);
    // Writes what the journal contains if the process dies before it answers.
    let size = world.log.size();
    let head = world.log.state.head;
    let root = world.log.tree(size).root;
    let origin = world.log.state.charter.in_force().unwrap().origin();
    let consumptions = Consumptions::open(&world.directory().join("journal")).unwrap();
    let lost = Cosigned { origin, size, root };
    consumptions.cosign(&mut consumptions.cosigned(), lost, head).unwrap();
    drop(consumptions);
    let signer = world.reader();
    assert_eq!(ask(&signer, &world.log.cosign(0)), Reply::WitnessConflict { size });
    cosigned(ask(&signer, &world.log.cosign(size)));
}

#[test]
fn a_repeated_cosignature_is_not_written_again() {
    let world = World::founded();
    let signer = world.reader();
    cosigned(ask(&signer, &world.log.cosign(0)));
    let journal = world.directory().join("journal");
    let before = std::fs::metadata(&journal).unwrap().len();
    for _ in 0..3 {
        cosigned(ask(&signer, &world.log.cosign(world.log.size())));
    }
    assert_eq!(std::fs::metadata(&journal).unwrap().len(), before);
}

#[test]
fn a_signer_starts_only_with_the_history_that_it_cosigned() {
    let mut world = World::founded();
    let base = world.log.clone();
    world.log.grow(2);
    let signer = world.reader();
    cosigned(ask(&signer, &world.log.cosign(0)));
    drop(signer);
    // The journal has the cosignature but no verified head, and the copy of the log is a fork.
    let mut fork = base.clone();
    fork.grow(2);
    let lines = fork.entries.iter().flat_map(|line| [line.entry.as_str(), line.payload.as_str()]);
    let text: Vec<_> = lines.chain([""]).collect();
    std::fs::write(world.copy(), text.join("\n")).unwrap();
    let journal = world.directory().join("journal");
    std::fs::remove_file(&journal).unwrap();
    Journal::create(&journal).unwrap();
    let opened = Journal::open::<Record>(&journal).unwrap().journal;
    let size = world.log.size();
    let root = world.log.tree(size).root;
    let origin = world.log.state.charter.in_force().unwrap().origin();
    let cosigned = Record::Cosigned(Cosigned { origin, size, root });
    opened.append_durable(&[cosigned]).unwrap();
    drop(opened);
    let error = world.try_open().err().unwrap().to_string();
    assert!(error.contains("fork"), "{error}");
    // A log copy without the cosigned entries is refused too.
    std::fs::write(world.copy(), "").unwrap();
    let error = world.try_open().err().unwrap().to_string();
    assert!(error.contains("cosigned"), "{error}");
}
