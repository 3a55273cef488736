//! The witnesses of the test log, with the keys of its charter. They are its four signers, and a
//! checkpoint counts if three have cosigned it.

use crate::world::{
    LOG,
    founding::{log_keys, witness_key},
    signer,
};
use std::path::{Path, PathBuf};
use strongroom_eventlog::{
    AddCheckpoint, Digest, Frontier, KeyAlgorithm, KeyName, LogKeys, Note, Timestamp, TreeHead,
    VerifierKey, WitnessKey, WitnessPolicy, export::Pair, leaf_hash, node_hash, witness::accept,
};

pub(crate) fn now() -> Timestamp {
    "2026-11-22T13:00:00.000000Z".parse().unwrap()
}

fn name(n: u8) -> KeyName {
    KeyName::new(&format!("strongroom/{LOG}/signer/{}", signer(n))).unwrap()
}

pub(crate) fn key(n: u8) -> WitnessKey {
    WitnessKey::ed25519(name(n), &witness_key(n).to_bytes()).unwrap()
}

/// The log's keys, its witnesses, and how many of them must cosign a checkpoint.
pub(crate) fn policy() -> WitnessPolicy {
    policy_for(&log_keys())
}

/// Like [`policy`], for a log with these keys.
pub(crate) fn policy_for(log: &LogKeys) -> WitnessPolicy {
    let witness = |n| {
        let public = witness_key(n).verifying_key().to_bytes();
        VerifierKey::new(name(n), KeyAlgorithm::Ed25519Cosignature, &public).unwrap()
    };
    WitnessPolicy::majority(log.verifier(), (1..=4).map(witness).collect(), 3).unwrap()
}

pub(crate) fn tree(pairs: &[Pair]) -> TreeHead {
    let mut frontier = Frontier::new();
    for pair in pairs {
        frontier.push(leaf_hash(&pair.entry), |_, _, _| {});
    }
    frontier.head()
}

/// A checkpoint with the log's signatures.
pub(crate) fn signed(head: TreeHead) -> Note {
    log_keys().sign(head, now()).unwrap().note().clone()
}

/// The first request to a witness.
pub(crate) fn request(head: TreeHead) -> AddCheckpoint {
    AddCheckpoint { old: 0, proof: Vec::new(), checkpoint: signed(head) }
}

/// A checkpoint with the cosignatures of these witnesses.
pub(crate) fn cosigned(head: TreeHead, witnesses: impl IntoIterator<Item = u8>) -> Note {
    cosigned_for(&log_keys(), head, witnesses)
}

/// Like [`cosigned`], for a log with these keys.
pub(crate) fn cosigned_for(
    log: &LogKeys,
    head: TreeHead,
    witnesses: impl IntoIterator<Item = u8>,
) -> Note {
    let checkpoint = log.sign(head, now()).unwrap().note().clone();
    let request = AddCheckpoint { old: 0, proof: Vec::new(), checkpoint };
    let accepted = accept(None, &log.verifier(), &request).unwrap();
    let mut note = accepted.note().clone();
    for n in witnesses {
        note.add(key(n).cosign(&accepted, now()).unwrap()).unwrap();
    }
    note
}

/// The audit path of RFC 6962 section 2.1.1, literally.
pub(crate) fn path(leaves: &[Digest], index: usize) -> Vec<Digest> {
    if leaves.len() < 2 {
        return Vec::new();
    }
    let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
    let (mut path, other) = if index < left.len() {
        (path(left, index), right)
    } else {
        (self::path(right, index - left.len()), left)
    };
    path.push(root(other));
    path
}

/// MTH of the same section.
pub(crate) fn root(leaves: &[Digest]) -> Digest {
    if let [leaf] = leaves {
        return *leaf;
    }
    let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
    node_hash(root(left), root(right))
}

/// Writes the policy and a checkpoint to files.
pub(crate) fn files(folder: &Path, note: &Note) -> (PathBuf, PathBuf) {
    let checkpoint = folder.join("checkpoint");
    let policy_path = folder.join("policy");
    std::fs::write(&checkpoint, note.to_string()).unwrap();
    std::fs::write(&policy_path, policy().to_string()).unwrap();
    (checkpoint, policy_path)
}
