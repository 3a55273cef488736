//! Fuzz harness for aggregating FROST commitments and partial signatures, as the server does.
//! Fuzzed input must never yield a valid signature, and only a session participant may be blamed.

use std::{collections::BTreeMap, sync::LazyLock};

use strongroom_chains::{
    frost::KeyPath,
    threshold::{
        ByParticipant, CombineError, PublicKey, SigningPayload, combine,
        frost::{Taproot, encode_list, signing_packages},
    },
};
use strongroom_domain::key::Protocol;

use super::rounds;

/// The length of one participant's commitments, in bytes.
const COMMITMENTS: usize = 71;
/// The length of a partial signature, in bytes.
const PARTIAL_SIGNATURE: usize = 32;

/// The fixture's group public key and public key package.
static PUBLIC: LazyLock<(Vec<u8>, Vec<u8>)> = LazyLock::new(rounds::public);

/// Returns one seed per input layout of `read`, built from real commitments and partial signatures.
pub fn seeds() -> Vec<Vec<u8>> {
    let message_of = |name: &str| {
        let kind = rounds::KINDS.iter().find(|kind| kind.name == name).unwrap();
        // Strip the `u32` length prefix.
        rounds::message(kind)[4..].to_vec()
    };
    let commitment = message_of("frost signing 1");
    let share = message_of("frost signing 2");
    let other = message_of("frost signing 1");
    vec![
        [[0].as_slice(), &commitment].concat(),
        [[1].as_slice(), &commitment, &other, &share].concat(),
        [[2].as_slice(), &commitment, &other, &share, &share].concat(),
    ]
}

/// The first byte selects how the rest is read: as one commitment, as two commitments and one
/// partial signature, or as two of each. Returns whether the input was well formed.
pub(super) fn read(bytes: &[u8]) -> bool {
    let Some((how, rest)) = bytes.split_first() else { return false };
    let length = if how % 3 == 0 { rest.len() } else { COMMITMENTS };
    let (first, rest) = rest.split_at(rest.len().min(length));
    let (second, share) = rest.split_at(rest.len().min(COMMITMENTS));
    let path = Some(KeyPath { change: 0, index: 0 });
    let payloads = [SigningPayload { path, message: vec![7; 32] }];
    let list = |bytes: &[u8]| encode_list(&[bytes.to_vec()]);
    if how % 3 == 0 {
        let single = BTreeMap::from([(1, list(first))]);
        return signing_packages::<Taproot>(&single, &payloads).is_ok();
    }
    let commitments = ByParticipant::from([(1, list(first)), (2, list(second))]);
    let (mine, theirs) = if how % 3 == 1 {
        (share, share)
    } else {
        share.split_at(share.len().min(PARTIAL_SIGNATURE))
    };
    let shares = ByParticipant::from([(1, list(mine)), (2, list(theirs))]);
    let (key, package) = &*PUBLIC;
    let public = PublicKey { protocol: Protocol::FrostSecp256k1Tr, key, package };
    match combine(public, &payloads, &[commitments, shares]) {
        Ok(_) => panic!("fuzzed input produced a valid signature"),
        Err(CombineError::Culprit { participant, reason }) => {
            assert!((1..=2).contains(&participant));
            !reason.contains("malformed")
        }
        // The commitments don't form a session that could be signed.
        Err(_) => false,
    }
}
