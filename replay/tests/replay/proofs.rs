//! Test helpers that build checkpoints (the log's signed Merkle roots), requests for a witness to
//! cosign one, and Merkle proofs that are computed independently of the product.

use std::path::{Path, PathBuf};
use strongroom_chains_testkit::witnesses::{cosigned, witness_policy};
use strongroom_eventlog::{AddCheckpoint, Digest, Note, TreeHead, node_hash};

/// Returns a checkpoint signed by the log's keys.
pub(crate) fn signed(head: TreeHead) -> Note {
    cosigned(head, [])
}

/// Returns the first request to a witness.
pub(crate) fn request(head: TreeHead) -> AddCheckpoint {
    AddCheckpoint { old: 0, proof: Vec::new(), checkpoint: signed(head) }
}

/// Computes the audit path exactly as specified in RFC 6962, section 2.1.1.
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

/// Computes the Merkle Tree Hash (MTH) of RFC 6962.
pub(crate) fn root(leaves: &[Digest]) -> Digest {
    if let [leaf] = leaves {
        return *leaf;
    }
    let (left, right) = leaves.split_at(leaves.len().next_power_of_two() / 2);
    node_hash(root(left), root(right))
}

/// Writes the policy and a checkpoint to files.
pub(crate) fn files(directory: &Path, note: &Note) -> (PathBuf, PathBuf) {
    let checkpoint = directory.join("checkpoint");
    let policy_path = directory.join("policy");
    std::fs::write(&checkpoint, note.to_string()).unwrap();
    std::fs::write(&policy_path, witness_policy().to_string()).unwrap();
    (checkpoint, policy_path)
}
