//! Tests specific to FROST: child keys of both parities, gaps in the participant numbers, and
//! identifying the cheater in a refresh or reshare. `threshold/tests.rs` covers what all protocols
//! share.
//!
//! The harness calls a closure before each round is delivered, with the round's number and its
//! messages (`wire`), which it may tamper with; `honest` changes nothing.
//!
//! *Parity* is that of a public key's y coordinate. Taproot keys are x-only (BIP 340), so half of
//! all private keys are negated before signing.

use std::collections::{BTreeMap, BTreeSet};

use frost_secp256k1_tr::{
    self as frost,
    keys::{KeyPackage, PublicKeyPackage},
};
use k256::schnorr::{VerifyingKey, signature::hazmat::PrehashVerifier};
use rand::rngs::OsRng;
use strongroom_chains::{
    frost::{GroupKey, KeyPath},
    threshold::{SigningPayload, frost::decode_list},
};

use super::{ED25519, FrostShare, TAPROOT, Taproot};
use crate::threshold::{
    KeyShare as _, RoundError, ThresholdProtocol as _,
    tests::harness::{
        Protocol, Results, ShareChangeSpec, Shares, Wire, change, combined, generate, honest,
        session, sign, successes,
    },
};

const FROST: [Protocol; 2] = [&TAPROOT, &ED25519];
const MESSAGE: [u8; 32] = [7; 32];
/// Key sizes as (threshold, participants).
const SIZES: [(u16, u16); 4] = [(2, 3), (3, 5), (5, 7), (7, 10)];

fn payload(index: u32) -> SigningPayload {
    let path = Some(KeyPath { change: index % 2, index });
    SigningPayload { path, message: MESSAGE.to_vec() }
}

/// Asserts that `signers` can produce a valid signature.
#[track_caller]
fn assert_signs(protocol: Protocol, shares: &Shares, signers: &[u16]) {
    let session = session(signers, 1, &[payload(3)]);
    let broadcasts = sign(shares, &session, honest).unwrap();
    combined(protocol, shares, &session, &broadcasts).unwrap();
}

#[test]
fn taproot_keys_sign_for_addresses_of_both_parities() {
    let shares = successes(generate(&TAPROOT, 2, 3, honest));
    let payloads: Vec<SigningPayload> = (0..12).map(payload).collect();
    let session = session(&[1, 3], 1, &payloads);
    let broadcasts = sign(&shares, &session, honest).unwrap();
    let signatures = combined(&TAPROOT, &shares, &session, &broadcasts).unwrap();
    let key = shares[&1].public_key();
    let mut parities = BTreeSet::new();
    for (payload, signature) in payloads.iter().zip(&signatures) {
        let child = GroupKey::from_bytes(&key).unwrap().child(payload.path.unwrap()).unwrap();
        // Verify independently with k256; `combine` has already verified with libsecp256k1.
        let key = VerifyingKey::from_bytes(&child.output_key().serialize()).unwrap();
        let signature = k256::schnorr::Signature::try_from(signature.as_slice()).unwrap();
        key.verify_prehash(&MESSAGE, &signature).unwrap();
        parities.insert(child.to_bytes()[0]);
    }
    assert_eq!(parities, BTreeSet::from([2, 3]), "all twelve children have the same parity");
}

#[test]
fn an_ed25519_signature_verifies_with_ed25519_dalek() {
    let shares = successes(generate(&ED25519, 2, 3, honest));
    let message = b"a message of any length".to_vec();
    let paths = [None, Some(KeyPath { change: 0, index: 1 })];
    let payloads = paths.map(|path| SigningPayload { path, message: message.clone() });
    let session = session(&[2, 3], 1, &payloads);
    let broadcasts = sign(&shares, &session, honest).unwrap();
    let signatures = combined(&ED25519, &shares, &session, &broadcasts).unwrap();
    let group = shares[&1].public_key().as_slice().try_into().unwrap();
    for (path, signature) in paths.into_iter().zip(&signatures) {
        let key = strongroom_chains::ed25519::child(&group, path).unwrap();
        let key = ed25519_dalek::VerifyingKey::from_bytes(&key).unwrap();
        let signature = ed25519_dalek::Signature::from_bytes(signature);
        key.verify_strict(&message, &signature).unwrap();
    }
}

/// Nonce reuse would leak the share, so even identical payloads in a repeated session get fresh
/// nonces.
#[test]
fn each_message_of_a_session_has_its_own_nonces() {
    for protocol in FROST {
        let shares = successes(generate(protocol, 2, 2, honest));
        let session = session(&[1, 2], 1, &vec![payload(0); 50]);
        let mut seen_commitments = BTreeSet::new();
        for _ in 0..2 {
            let (_, output) = shares[&1].start_signing(&session).unwrap();
            let commitments = decode_list(&output.broadcast).unwrap();
            seen_commitments.extend(commitments.into_iter().map(<[u8]>::to_vec));
        }
        assert_eq!(seen_commitments.len(), 100);
    }
}

#[test]
fn a_share_that_changed_in_memory_begins_no_session() {
    let shares = successes(generate(&TAPROOT, 2, 2, honest));
    let mut share = FrostShare::<Taproot>::from_bytes(&shares[&1].to_bytes().unwrap()).unwrap();
    share.key_package = extract_key_package(&shares, 2);
    let refused = share.start_signing(&session(&[1, 2], 1, &[payload(0)])).err();
    assert!(matches!(refused, Some(RoundError::Corrupt(_))));
}

/// Participant 2 replays participant 3's round 1 broadcast, with its proof of knowledge, as its
/// own.
#[test]
fn a_proof_of_knowledge_binds_its_participant() {
    for protocol in FROST {
        let ended = generate(protocol, 2, 3, |round, wire| {
            if round == 1 {
                let third = wire.broadcasts[&3].clone();
                wire.broadcasts.insert(2, third);
            }
        });
        assert_eq!(ended[&1].as_ref().err().and_then(RoundError::culprit), Some(2));
    }
}

#[test]
fn an_invalid_dkg_share_identifies_its_sender() {
    for protocol in FROST {
        let ended = generate(protocol, 2, 3, |round, wire| {
            if round == 2 {
                wire.forge(3, 1, |bytes| *bytes.last_mut().unwrap() ^= 1);
            }
        });
        assert_eq!(ended[&1].as_ref().err().and_then(RoundError::culprit), Some(3));
    }
}

/// Runs an honest refresh or reshare and returns the new shares.
fn changed(protocol: Protocol, threshold: u16, shares: &Shares, to: &ShareChangeSpec) -> Shares {
    successes(change(protocol, threshold, shares, to, honest))
}

/// Asserts that the public key is unchanged, and that the new shares agree on the public key
/// package.
fn check_same_key(before: &Shares, after: &Shares) {
    let first = after.values().next().unwrap();
    assert_eq!(before.values().next().unwrap().public_key(), first.public_key());
    let package = first.public_key_package();
    assert!(after.values().all(|share| share.public_key_package() == package));
}

#[test]
#[ignore = "exhaustive"]
fn keys_of_all_sizes_can_be_refreshed_and_change_participants() {
    for protocol in FROST {
        for (threshold, count) in SIZES {
            let before = successes(generate(protocol, threshold, count, honest));
            let last: Vec<u16> = (count - threshold + 1..=count).collect();
            assert_signs(protocol, &before, &last);
            let after = changed(protocol, threshold, &before, &ShareChangeSpec::refresh(1..=count));
            check_same_key(&before, &after);
            assert_signs(protocol, &after, &last);
            // First replace the last participant with a new signer, then add one more participant.
            let replaced = ShareChangeSpec::refresh(1..count).joining(count, threshold);
            let after = changed(protocol, threshold, &after, &replaced);
            check_same_key(&before, &after);
            assert_signs(protocol, &after, &last);
            if count < 10 {
                let added = ShareChangeSpec::refresh(1..=count).joining(count + 1, threshold);
                let after = changed(protocol, threshold, &after, &added);
                check_same_key(&before, &after);
                assert_signs(
                    protocol,
                    &after,
                    &(count - threshold + 2..=count + 1).collect::<Vec<_>>(),
                );
            }
        }
    }
}

#[test]
fn shares_can_change_repeatedly_with_gaps_in_the_numbers() {
    for protocol in FROST {
        let first = successes(generate(protocol, 2, 3, honest));
        let second = changed(protocol, 2, &first, &ShareChangeSpec::refresh([1, 3]));
        assert_signs(protocol, &second, &[1, 3]);
        let third = changed(protocol, 2, &second, &ShareChangeSpec::refresh([1, 3]).joining(2, 2));
        assert_signs(protocol, &third, &[2, 3]);
        let fourth = changed(protocol, 2, &third, &ShareChangeSpec::refresh([2, 3]).joining(1, 2));
        assert_signs(protocol, &fourth, &[1, 2]);
        for older in [&first, &second, &third] {
            check_same_key(older, &fourth);
        }
        if protocol.protocol() == TAPROOT.protocol() {
            for older in [&first, &second, &third] {
                assert_cannot_sign(older, &fourth, &[1], &[3]);
            }
        }
    }
}

/// Extracts the raw key package from a stored share, as an attacker who stole it would. The layout
/// is the participant (2 bytes), a length (4 bytes), then the package.
fn extract_key_package(shares: &Shares, participant: u16) -> KeyPackage {
    let bytes = shares[&participant].to_bytes().unwrap();
    let (length, rest) = bytes.expose()[2..].split_first_chunk::<4>().unwrap();
    let length = usize::try_from(u32::from_be_bytes(*length)).unwrap();
    KeyPackage::deserialize(&rest[..length]).unwrap()
}

/// Asserts that the `old` shares of participants `mixed`, together with the `new` shares of
/// `fresh`, can neither reconstruct the private key nor sign with the library directly, bypassing
/// our checks.
fn assert_cannot_sign(old: &Shares, new: &Shares, mixed: &[u16], fresh: &[u16]) {
    let of_old = mixed.iter().map(|participant| extract_key_package(old, *participant));
    let of_new = fresh.iter().map(|participant| extract_key_package(new, *participant));
    let packages: Vec<_> = of_old.chain(of_new).collect();
    let publics = [old, new].map(|shares| shares.values().next().unwrap());
    assert_ne!(
        reconstructed_public_key(&packages),
        publics[0].public_key(),
        "{mixed:?} and {fresh:?}"
    );
    for public in publics {
        assert!(
            !signs_with_bare_library(&packages, &public.public_key_package()),
            "{mixed:?} and {fresh:?}"
        );
    }
}

/// Interpolates a private key from the shares and returns its public key.
fn reconstructed_public_key(packages: &[KeyPackage]) -> Vec<u8> {
    let key = frost::keys::reconstruct(packages).unwrap();
    frost::VerifyingKey::from(&key).serialize().unwrap()
}

/// Returns whether these shares produce a valid signature when the library is called directly.
fn signs_with_bare_library(packages: &[KeyPackage], public: &[u8]) -> bool {
    let public = PublicKeyPackage::deserialize(public).unwrap();
    let mut nonces = BTreeMap::new();
    let mut commitments = BTreeMap::new();
    for package in packages {
        let (nonce, commitment) = frost::round1::commit(package.signing_share(), &mut OsRng);
        nonces.insert(*package.identifier(), nonce);
        commitments.insert(*package.identifier(), commitment);
    }
    let signing = frost::SigningPackage::new(commitments, &MESSAGE);
    let sign = |package: &KeyPackage| {
        let id = *package.identifier();
        (id, frost::round2::sign(&signing, &nonces[&id], package).unwrap())
    };
    let signed = packages.iter().map(sign).collect();
    let signature = frost::aggregate(&signing, &signed, &public);
    signature.is_ok_and(|signature| public.verifying_key().verify(&MESSAGE, &signature).is_ok())
}

#[test]
fn an_old_share_is_useless_with_new_ones() {
    for (threshold, count) in SIZES {
        let before = successes(generate(&TAPROOT, threshold, count, honest));
        // The last share was stolen, so the others refresh without its participant.
        let after = changed(&TAPROOT, threshold, &before, &ShareChangeSpec::refresh(1..count));
        check_same_key(&before, &after);
        let fresh: Vec<u16> = (1..threshold).collect();
        assert_cannot_sign(&before, &after, &[count], &fresh);
        assert_cannot_sign(&before, &after, &fresh, &[threshold]);
        assert_signs(&TAPROOT, &after, &(1..=threshold).collect::<Vec<_>>());
        let enough: Vec<_> =
            (1..=threshold).map(|participant| extract_key_package(&after, participant)).collect();
        assert_eq!(reconstructed_public_key(&enough), before[&1].public_key());
        let public = after[&1].public_key_package();
        assert!(
            signs_with_bare_library(&enough, &public),
            "the attack must work with enough current shares"
        );
    }
}

/// Flips a bit in byte `at` (clamped to the last byte) of `sender`'s message in `round`, and
/// returns the participants that get blamed. `to` is the private message's receiver, or `None` for
/// the broadcast.
fn blamed_after_flip(
    plan: &ShareChangeSpec,
    round: usize,
    sender: u16,
    to: Option<u16>,
    at: usize,
) -> BTreeSet<u16> {
    let before = successes(generate(&TAPROOT, 2, 3, honest));
    let flip = |bytes: &mut Vec<u8>| {
        let at = at.min(bytes.len() - 1);
        bytes[at] ^= 1;
    };
    let ended = change(&TAPROOT, 2, &before, plan, |in_round, wire: &mut Wire| {
        if in_round == round {
            match to {
                Some(receiver) => wire.forge(sender, receiver, flip),
                None => flip(wire.broadcasts.get_mut(&sender).unwrap()),
            }
        }
    });
    culprits(&ended, sender)
}

/// Returns the participants blamed by the parties other than `sender`.
fn culprits<T>(ended: &Results<T>, sender: u16) -> BTreeSet<u16> {
    let others = ended.iter().filter(|(participant, _)| **participant != sender);
    others.filter_map(|(_, result)| result.as_ref().err()?.culprit()).collect()
}

/// In a repair, each helper splits its contribution into *deltas* for the helpers, and sends the
/// sum of those it receives, its *sigma*, to the joining participant.
#[test]
fn a_cheater_in_a_reshare_is_identified() {
    let joins = ShareChangeSpec::refresh([1, 2]).joining(3, 2);
    // A refresh share, and the sigma for the joining participant (the last byte of a helper's
    // message). The arguments are the round, the sender, the receiver and the byte to flip.
    assert_eq!(blamed_after_flip(&joins, 2, 2, Some(1), usize::MAX), [2].into());
    assert_eq!(blamed_after_flip(&joins, 2, 1, Some(3), usize::MAX), [1].into());
    assert_eq!(blamed_after_flip(&joins, 2, 1, Some(3), 30), [1].into());
    // A delta, and its commitment.
    assert_eq!(blamed_after_flip(&joins, 1, 2, Some(1), usize::MAX), [2].into());
    assert_eq!(blamed_after_flip(&joins, 1, 2, None, usize::MAX), [2].into());
    // A refresh polynomial's commitment.
    let refresh = ShareChangeSpec::refresh(1..=3);
    for at in [0, 6, 30, usize::MAX] {
        let culprits = blamed_after_flip(&refresh, 1, 3, None, at);
        assert!(culprits.is_subset(&[3].into()), "{culprits:?}");
    }
    assert_eq!(blamed_after_flip(&refresh, 1, 3, None, 3), [3].into());
    assert_eq!(blamed_after_flip(&refresh, 2, 3, Some(2), usize::MAX), [3].into());
}
