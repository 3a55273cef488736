//! Witness keys and cosigned checkpoints for the shared [scenario](crate::scenario).
//!
//! A checkpoint is a signed tree head of the event log. The scenario's four signers act as its
//! witnesses, and it counts as *witnessed* once three have cosigned it.

use crate::ids::signer;
use ed25519_dalek::SigningKey;
use strongroom_domain_testkit::{
    checkpoints::{self, log_keys},
    names::{LOG, key_of},
};
use strongroom_eventlog::{
    KeyAlgorithm, KeyName, LogKeys, Note, TreeHead, VerifierKey, WitnessKey, WitnessPolicy,
};
use uuid::Uuid;

pub(crate) fn witness_secret(n: u8) -> SigningKey {
    key_of(Uuid::from_u128(0xa000 + u128::from(n)))
}

fn name(n: u8) -> KeyName {
    KeyName::new(&format!("strongroom/{LOG}/signer/{}", signer(n))).unwrap()
}

/// The key with which signer `n` cosigns checkpoints.
pub fn witness_key(n: u8) -> WitnessKey {
    WitnessKey::ed25519(name(n), &witness_secret(n).to_bytes()).unwrap()
}

/// The log's keys, its witnesses, and how many of them must cosign a checkpoint.
pub fn witness_policy() -> WitnessPolicy {
    witness_policy_for(&log_keys(LOG, 0))
}

/// Like [`witness_policy`], for a log with these keys.
pub fn witness_policy_for(log: &LogKeys) -> WitnessPolicy {
    let witness = |n| {
        let public = witness_secret(n).verifying_key().to_bytes();
        VerifierKey::new(name(n), KeyAlgorithm::Ed25519Cosignature, &public).unwrap()
    };
    WitnessPolicy::majority(log.verifier(), (1..=4).map(witness).collect(), 3).unwrap()
}

/// A checkpoint of `head`, signed by the log and cosigned by `witnesses` an hour after the genesis
/// entry.
pub fn cosigned(head: TreeHead, witnesses: impl IntoIterator<Item = u8>) -> Note {
    cosigned_for(&log_keys(LOG, 0), head, witnesses)
}

/// Like [`cosigned`], for a log with these keys.
pub fn cosigned_for(
    log: &LogKeys,
    head: TreeHead,
    witnesses: impl IntoIterator<Item = u8>,
) -> Note {
    let at = "2026-11-22T13:00:00.000000Z".parse().unwrap();
    let keys: Vec<_> = witnesses.into_iter().map(witness_key).collect();
    checkpoints::cosigned(log, head, at, keys.iter().map(|key| (key, at)))
}
