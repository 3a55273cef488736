//! Conformance tests that every threshold (MPC) protocol must pass: DKG, refresh and reshare, share
//! storage, signing, and the rejection of invalid messages.
//!
//! [`harness`] runs all participants in one process. Tests simulate a malicious participant or
//! server by modifying the messages in flight.

pub(crate) mod harness;

use std::{collections::BTreeSet, sync::Arc};

use strongroom_chains::{
    frost::KeyPath,
    threshold::{CombineError, signing_rounds},
};
use strongroom_domain::key::Protocol as Name;
use strongroom_secrets::{DurableFileError, SealError, Sealer, Secret};
use tempfile::tempdir;

use super::{CeremonyInput, MAX_PAYLOADS, PROTOCOLS, RoundError, SigningPayload};
use crate::{
    channel::{ChannelKey, Channels},
    shares::{ShareError, ShareName, StoredShare},
};
use harness::{
    Protocol, ShareChangeSpec, Shares, Wire, change, combined, generate, honest, name, plan,
    session, sign, successes, two_of_three,
};

/// Two messages, each to be signed with a different child key.
fn payloads() -> Vec<SigningPayload> {
    let payload = |byte: u8| {
        let path = Some(KeyPath { change: 0, index: byte.into() });
        SigningPayload { path, message: vec![byte; 32] }
    };
    vec![payload(1), payload(0xff)]
}

/// Asserts that these signers produce valid signatures, in the expected number of rounds.
#[track_caller]
fn assert_signs(protocol: Protocol, shares: &Shares, signers: &[u16]) {
    let session = session(signers, 1, &payloads());
    let broadcasts = sign(shares, &session, honest).unwrap();
    assert_eq!(signing_rounds(protocol.protocol()), u16::try_from(broadcasts.len()).ok());
    combined(protocol, shares, &session, &broadcasts).unwrap();
}

/// Asserts that these signers fail, either during the session or when their results are combined.
#[track_caller]
fn assert_cannot_sign(protocol: Protocol, shares: &Shares, signers: &[u16]) {
    let session = session(signers, 1, &payloads());
    if let Ok(broadcasts) = sign(shares, &session, honest) {
        assert!(combined(protocol, shares, &session, &broadcasts).is_err());
    }
}

/// Takes one key through a DKG, a refresh, the replacement of a participant and a restore from
/// backup. The public key never changes, and shares of consecutive epochs can't sign together.
#[test]
#[ignore = "exhaustive"]
fn a_key_signs_after_every_change_of_its_shares() {
    for protocol in PROTOCOLS.iter().copied() {
        let first = two_of_three(protocol);
        let key = first[&1].public_key();
        let package = first[&1].public_key_package();
        assert!(first.values().all(|share| share.public_key_package() == package));
        for signers in [[1, 2], [1, 3], [2, 3]] {
            assert_signs(protocol, &first, &signers);
        }

        let refresh = ShareChangeSpec::refresh(1..=3);
        let second = successes(change(protocol, 2, &first, &refresh, honest));
        assert_ne!(second[&1].public_key_package(), package);
        assert_signs(protocol, &second, &[2, 3]);

        // Participant 2 is replaced: the other two compute a share for its successor.
        let replace = ShareChangeSpec::refresh([1, 3]).joining(2, 2);
        let third = successes(change(protocol, 2, &second, &replace, honest));
        assert_signs(protocol, &third, &[1, 2]);

        // Participant 3 lost its disk, and its secret scalar was restored from the backup.
        let restore = ShareChangeSpec { joining: Some(3), ..ShareChangeSpec::refresh(1..=3) };
        let fourth = successes(change(protocol, 2, &third, &restore, honest));
        assert_signs(protocol, &fourth, &[2, 3]);

        let epochs = [first, second, third, fourth];
        for shares in &epochs {
            assert!(shares.values().all(|share| share.public_key() == key));
        }
        for (old, new) in epochs.iter().zip(&epochs[1..]) {
            let mixed: Shares =
                [(1, Arc::clone(&old[&1])), (3, Arc::clone(&new[&3]))].into_iter().collect();
            assert_cannot_sign(protocol, &mixed, &[1, 3]);
        }
    }
}

#[test]
fn participants_can_be_added_and_removed() {
    for protocol in PROTOCOLS.iter().copied() {
        let first = two_of_three(protocol);
        let more = ShareChangeSpec::refresh(1..=3).joining(4, 2);
        let second = successes(change(protocol, 2, &first, &more, honest));
        assert_signs(protocol, &second, &[1, 4]);
        let third =
            successes(change(protocol, 2, &second, &ShareChangeSpec::refresh(1..=3), honest));
        assert_signs(protocol, &third, &[2, 3]);
        assert_eq!(third[&1].public_key(), first[&1].public_key());
    }
}

#[test]
fn a_3_of_4_key_signs() {
    for protocol in PROTOCOLS.iter().copied() {
        let shares = successes(generate(protocol, 3, 4, honest));
        assert_signs(protocol, &shares, &[1, 3, 4]);
    }
}

/// The encryption binds a share to its key, signer, epoch and protocol, so copying the file to
/// another name is useless.
#[test]
fn a_stored_share_opens_under_its_own_name_only() {
    for protocol in PROTOCOLS.iter().copied() {
        let home = tempdir().unwrap();
        let key = Secret::new(format!("random-key:{:064x}", 1).into_bytes());
        let sealer = Sealer::create(home.path(), &key).unwrap();
        let path = home.path();
        let kind = protocol.protocol();
        let mut shares = two_of_three(protocol);
        let own = name(1, 1);
        let peers = [2, 3].map(|peer| (peer, ChannelKey::generate().public())).into();
        let channels = Channels { own: ChannelKey::generate(), peers };
        let stored = StoredShare { share: Arc::clone(&shares[&1]), channels };
        own.store(&sealer, path, kind, &stored).unwrap();
        assert!(matches!(
            own.store(&sealer, path, kind, &stored),
            Err(ShareError::Seal(SealError::Write(DurableFileError::Exists { .. })))
        ));
        let loaded = own.load(&sealer, path, kind).unwrap();
        assert_eq!(loaded.channels.own.public(), stored.channels.own.public());
        assert_eq!(loaded.channels.peers, stored.channels.peers);
        shares.insert(1, loaded.share);
        assert_signs(protocol, &shares, &[1, 3]);
        let others = [
            ShareName { key: uuid::Uuid::from_u128(2), ..own },
            ShareName { signer: uuid::Uuid::from_u128(9), ..own },
            ShareName { epoch: 2, ..own },
        ];
        for other in others {
            if other.path(home.path()) != own.path(home.path()) {
                std::fs::copy(own.path(home.path()), other.path(home.path())).unwrap();
            }
            let refused = other.load(&sealer, path, kind).err();
            assert!(matches!(refused, Some(ShareError::Seal(SealError::Refused { .. }))));
        }
        for other in PROTOCOLS.iter().filter(|other| other.protocol() != kind) {
            assert!(
                own.load(&sealer, path, other.protocol()).is_err(),
                "a share of another protocol"
            );
        }
    }
}

/// A secret scalar restored from a backup can be verified and stored, but doesn't load as a share:
/// it has to go through a ceremony first.
#[test]
fn a_restored_scalar_is_stored_but_is_not_a_share() {
    for protocol in PROTOCOLS.iter().copied() {
        let home = tempdir().unwrap();
        let key = Secret::new(format!("random-key:{:064x}", 1).into_bytes());
        let sealer = Sealer::create(home.path(), &key).unwrap();
        let path = home.path();
        let kind = protocol.protocol();
        let shares = two_of_three(protocol);
        let package = shares[&1].public_key_package();
        let own = name(1, 1);
        let secret = || shares[&1].signing_share();
        assert!(protocol.check_signing_share(&package, 2, &secret()).is_err());
        assert!(protocol.check_signing_share(&package, 1, &Secret::new(vec![1; 32])).is_err());
        protocol.check_signing_share(&package, 1, &secret()).unwrap();
        own.store_restored(&sealer, path, &secret()).unwrap();
        assert!(own.is_restored(&sealer, path));
        assert!(own.load(&sealer, path, kind).is_err());
        assert!(own.load_scalar(&sealer, path, kind).unwrap() == secret());
    }
}

#[test]
fn ceremonies_with_invalid_parameters_are_refused() {
    for protocol in PROTOCOLS {
        for (own_id, threshold, count) in
            [(1, 1, 3), (1, 0, 3), (1, 4, 3), (0, 2, 3), (4, 2, 3), (1, 2, 11), (1, 2, 1)]
        {
            let participants: Vec<u16> = (1..=count).collect();
            let plan = plan(own_id, &participants, threshold);
            let refused = protocol.start_ceremony(CeremonyInput::NewKey, &plan).err();
            assert!(matches!(refused, Some(RoundError::Invalid(_))), "{plan:?}");
        }
    }
}

#[test]
fn impossible_changes_of_shares_are_refused() {
    for protocol in PROTOCOLS.iter().copied() {
        let old = two_of_three(protocol);
        let package = old[&1].public_key_package();
        let bytes = old[&1].to_bytes().unwrap();
        let joins = |joining, helpers: [u16; 2]| ShareChangeSpec {
            joining: Some(joining),
            helpers: helpers.to_vec(),
            ..ShareChangeSpec::refresh(1..=3)
        };
        let refused = |change: &ShareChangeSpec, threshold, input| {
            protocol.start_ceremony(input, &change.plan(1, threshold)).is_err()
        };
        let refresh = ShareChangeSpec::refresh(1..=3);
        assert!(refused(&refresh, 3, CeremonyInput::Share(&bytes)), "threshold changed");
        assert!(refused(&ShareChangeSpec::refresh([1]), 2, CeremonyInput::Share(&bytes)));
        assert!(refused(&ShareChangeSpec::refresh([2, 3]), 2, CeremonyInput::Share(&bytes)));
        assert!(refused(&refresh, 2, CeremonyInput::Joining { public_key_package: &package }));
        for wrong in [joins(1, [2, 3]), joins(2, [1, 1]), joins(2, [1, 2]), joins(4, [1, 2])] {
            assert!(refused(&wrong, 2, CeremonyInput::Share(&bytes)), "{:?}", wrong.helpers);
        }
    }
}

#[test]
fn a_session_with_wrong_signers_or_sizes_is_refused() {
    for protocol in PROTOCOLS.iter().copied() {
        let shares = two_of_three(protocol);
        let payload = payloads().remove(0);
        for (signers, count) in [
            (vec![1], 1),
            (vec![1, 2, 3], 1),
            (vec![2, 3], 1),
            (vec![1, 4], 1),
            (vec![1, 2], 0),
            (vec![1, 2], MAX_PAYLOADS + 1),
        ] {
            let payloads = vec![payload.clone(); count];
            let refused = shares[&1].start_signing(&session(&signers, 1, &payloads)).err();
            assert!(matches!(refused, Some(RoundError::Invalid(_))), "{signers:?}");
        }
    }
}

/// A transaction can spend hundreds of UTXOs at once. Signing it must not fail, because nothing
/// else can spend them once the attempt is recorded.
#[test]
fn a_taproot_transaction_with_500_inputs_is_signed() {
    let protocol: Protocol = &crate::frost::TAPROOT;
    let shares = two_of_three(protocol);
    let payloads = vec![payloads().remove(0); 500];
    let session = session(&[1, 3], 1, &payloads);
    let broadcasts = sign(&shares, &session, honest).unwrap();
    assert_eq!(combined(protocol, &shares, &session, &broadcasts).unwrap().len(), 500);
}

/// Every protocol signs with child keys. All but Taproot also sign with the underived group key
/// (`path: None`).
#[test]
fn only_a_taproot_key_requires_a_derivation_path() {
    for protocol in PROTOCOLS.iter().copied() {
        let shares = two_of_three(protocol);
        let start = |path| {
            let payload = SigningPayload { path, message: vec![7; 32] };
            shares[&1].start_signing(&session(&[1, 2], 1, &[payload])).err()
        };
        let itself = start(None);
        let child = start(Some(KeyPath { change: 0, index: 0 }));
        assert_eq!(itself.is_some(), protocol.protocol() == Name::FrostSecp256k1Tr, "{itself:?}");
        assert!(child.is_none(), "{child:?}");
    }
}

#[test]
fn a_round_needs_messages_from_exactly_its_participants() {
    for protocol in PROTOCOLS.iter().copied() {
        for tamper in [
            (|wire| drop(wire.broadcasts.remove(&3))) as fn(&mut Wire),
            |wire| drop(wire.broadcasts.insert(4, vec![0; 32])),
            |wire| {
                let messages = wire.private_messages.entry(1).or_default();
                messages.insert(4, Secret::new(vec![0; 33]));
            },
        ] {
            let ended = generate(protocol, 2, 3, |round, wire| {
                if round == 1 {
                    tamper(wire);
                }
            });
            assert!(matches!(ended[&1], Err(RoundError::WrongSenders)));
        }
        let lost = generate(protocol, 2, 3, |round, wire| {
            if round == 2 {
                drop(wire.private_messages.get_mut(&1).unwrap().remove(&2));
            }
        });
        assert!(matches!(lost[&1], Err(RoundError::WrongSenders)));
        // A missing message is no evidence against its sender: the relaying server may have dropped
        // it.
        assert!(lost[&1].as_ref().err().unwrap().culprit().is_none());
    }
}

/// Each participant receives its own broadcast back, so it detects when the relaying server has
/// altered it.
#[test]
fn a_sender_aborts_if_its_broadcast_was_altered() {
    for protocol in PROTOCOLS.iter().copied() {
        let ended = generate(protocol, 2, 3, |round, wire| {
            if round == 1 {
                wire.broadcasts.get_mut(&2).unwrap().truncate(20);
            }
        });
        assert_eq!(ended[&2].as_ref().err(), Some(&RoundError::OwnMessageAltered));
        assert_eq!(ended[&1].as_ref().err(), Some(&RoundError::Malformed(2)));
        let shares = two_of_three(protocol);
        let ended =
            change(protocol, 2, &shares, &ShareChangeSpec::refresh(1..=3), |round, wire| {
                if round == 1 {
                    *wire.broadcasts.get_mut(&2).unwrap().last_mut().unwrap() ^= 1;
                }
            });
        assert_eq!(ended[&2].as_ref().err(), Some(&RoundError::OwnMessageAltered));
        let blamed = ended.values().filter_map(|end| end.as_ref().err()?.culprit());
        assert!(blamed.collect::<BTreeSet<_>>().is_subset(&[2].into()));
    }
}

#[test]
fn a_wrong_partial_signature_is_refused() {
    for protocol in PROTOCOLS.iter().copied() {
        let shares = two_of_three(protocol);
        let session = session(&[1, 2], 4, &payloads());
        let correct = sign(&shares, &session, honest).unwrap();
        // Byte 40 lies after the length prefix of a FROST signature share, and within the sum *u*
        // of an ECDSA one.
        let mut broadcasts = correct.clone();
        broadcasts.last_mut().unwrap().get_mut(&2).unwrap()[40] ^= 1;
        let error = combined(protocol, &shares, &session, &broadcasts).err().unwrap();
        // FROST identifies the sender of a bad share. DKLs23 only finds the result invalid.
        if protocol.protocol() == Name::Dkls23Secp256k1 {
            assert!(matches!(error, CombineError::Invalid(_)), "{error}");
        } else {
            assert!(matches!(error, CombineError::Culprit { participant: 2, .. }), "{error}");
        }
        let mut cut = correct.clone();
        cut.last_mut().unwrap().get_mut(&2).unwrap().truncate(20);
        let error = combined(protocol, &shares, &session, &cut).err().unwrap();
        assert!(matches!(error, CombineError::Culprit { participant: 2, .. }), "{error}");
        let mut alone = correct;
        drop(alone.last_mut().unwrap().remove(&2));
        assert!(combined(protocol, &shares, &session, &alone).is_err());
    }
}

#[test]
fn partial_signatures_count_for_their_own_payload_only() {
    for protocol in PROTOCOLS.iter().copied() {
        let shares = two_of_three(protocol);
        let right = session(&[1, 2], 4, &payloads());
        let broadcasts = sign(&shares, &right, honest).unwrap();
        let mut other_message = payloads();
        other_message[1].message[0] ^= 1;
        let mut swapped = payloads();
        swapped.reverse();
        for wrong in [other_message, swapped, payloads()[..1].to_vec()] {
            let wrong = session(&[1, 2], 4, &wrong);
            assert!(combined(protocol, &shares, &wrong, &broadcasts).is_err());
        }
    }
}

/// A server replays the first round of an earlier session. The signers must abort without blaming
/// one another.
#[test]
fn messages_of_another_session_are_refused() {
    for protocol in PROTOCOLS.iter().copied() {
        let shares = two_of_three(protocol);
        let payloads = payloads();
        let mut old = Wire::default();
        let recorded = sign(&shares, &session(&[1, 2], 1, &payloads), |round, wire| {
            if round == 1 {
                old = wire.copy();
            }
        });
        assert!(recorded.is_ok());
        let ended = sign(&shares, &session(&[1, 2], 2, &payloads), |round, wire| {
            if round == 1 {
                std::mem::swap(wire, &mut old);
            }
        });
        let errors = ended.err().unwrap();
        assert!(errors.values().all(|error| error.culprit().is_none()), "{errors:?}");
    }
}
