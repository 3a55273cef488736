//! Tests specific to threshold ECDSA (DKLs23): which participant is blamed for an invalid message,
//! and that encodings are canonical. `threshold/tests.rs` covers what all protocols share, and
//! `docs/internals/threshold-ecdsa.md` describes the attacks. A wrong accusation matters because it can
//! get an honest signer banned.
//!
//! The harness calls a closure before each round is delivered, with the round's number and its
//! messages (`wire`). `wire.forge` tampers with a private message, and `honest` changes nothing.
//!
//! A *ceremony* is a DKG or a refresh. A *fragment* is the evaluation of a participant's random
//! polynomial that it sends to another participant.

use std::sync::{Arc, OnceLock};

use dkls23_secp256k1::{
    Party, PublicKeyPackage,
    protocols::signing::{TransmitPhase1to2, TransmitPhase2to3},
    utilities::{oracle_tags::ALL_TAGS, proofs::DLogProof},
};
use k256_of_dkls23::{Scalar, Secp256k1};
use proptest::prelude::*;
use serde::{Serialize, de::DeserializeOwned};
use strongroom_chains::threshold::MAX_ECDSA_HASHES;
use strongroom_secrets::Secret;
use strongroom_transport::MAX_BODY;

use super::{
    Dkls23, DklsPublic, DklsShare,
    wire::{
        Commitments, Common, JoinerData, Openings, Round1Message, Round3Message, SeedCommitment,
        decode, encode,
    },
};
use crate::threshold::{
    ByParticipant, RoundError, RoundInput, SigningPayload, SigningSession,
    tests::harness::{
        ShareChangeSpec, Shares, Wire, change, generate, honest, run, session, sign, successes,
        two_of_three,
    },
};

fn payload() -> SigningPayload {
    SigningPayload { path: None, message: vec![7; 32] }
}

#[test]
#[ignore = "exhaustive"]
fn a_tampered_ceremony_message_blames_at_most_its_sender() {
    // Round 1 sends fragments. Inconsistent fragments don't reveal which sender cheated.
    let ended = generate(&Dkls23, 2, 3, |round, wire| {
        if round == 1 {
            wire.forge(2, 1, |bytes| bytes[31] ^= 1);
        }
    });
    assert!(
        ended
            .values()
            .all(|end| matches!(end, Err(RoundError::Failed(_) | RoundError::Malformed(2))))
    );
    // Rounds 2 and 3 broadcast commitments and their openings, so tampering is attributable.
    for (round, offset) in [(2, 40), (3, 50)] {
        let ended = generate(&Dkls23, 2, 3, |at, wire| {
            if at == round {
                let broadcast = wire.broadcasts.get_mut(&2).unwrap();
                let offset = offset.min(broadcast.len() - 1);
                broadcast[offset] ^= 1;
            }
        });
        assert_eq!(ended[&2].as_ref().err(), Some(&RoundError::OwnMessageAltered));
        let others =
            [1, 3].into_iter().filter_map(|participant| ended.get(&participant)?.as_ref().err());
        assert!(others.into_iter().all(|error| error.culprit() == Some(2)));
    }
    let ended = generate(&Dkls23, 2, 3, |at, wire| {
        if at == 3 {
            wire.forge(2, 1, |bytes| bytes[20] ^= 1);
        }
    });
    assert_eq!(ended[&1].as_ref().err().and_then(RoundError::culprit), Some(2));
}

#[test]
fn a_cheating_signer_is_identified() {
    let shares = two_of_three(&Dkls23);
    // The last bytes are the OT extension's check value in round 1, and the adjustments in round 2.
    for round in [1, 2] {
        let ended = sign(&shares, &session(&[1, 2], 3, &[payload()]), |at, wire| {
            if at == round {
                wire.forge(2, 1, |bytes| *bytes.last_mut().unwrap() ^= 1);
            }
        });
        let errors = ended.err().unwrap();
        assert_eq!(errors[&1].culprit(), Some(2), "round {round}: {errors:?}");
    }
}

/// Two of three signers cheat, each in its messages to the other cheater and to the honest signer.
#[test]
fn four_changed_messages_at_once_blame_no_honest_signer() {
    let shares = successes(generate(&Dkls23, 3, 3, honest));
    for round in [1, 2] {
        let ended = sign(&shares, &session(&[1, 2, 3], 4, &[payload()]), |at, wire| {
            for (from, to) in [(1, 2), (1, 3), (2, 1), (2, 3)].into_iter().filter(|_| at == round) {
                wire.forge(from, to, |bytes| *bytes.last_mut().unwrap() ^= 1);
            }
        });
        let errors = ended.err().unwrap();
        assert!(matches!(errors[&3].culprit(), Some(1 | 2)), "round {round}: {errors:?}");
        let mut blamed = errors.values().filter_map(RoundError::culprit);
        assert!(blamed.all(|culprit| culprit != 3), "round {round}: {errors:?}");
    }
}

/// In a repair, the helpers' *terms* sum to the lost share. A tampered term must make the repair
/// fail.
#[test]
fn a_wrong_term_does_not_repair_a_lost_share() {
    let old = two_of_three(&Dkls23);
    let lost = ShareChangeSpec::refresh([1, 3]).joining(2, 2);
    let ended = change(&Dkls23, 2, &old, &lost, |round, wire| {
        if round == 1 {
            // Byte 40 is in the term, which follows the fragment (32 bytes), the enum tag and two
            // numbers.
            wire.forge(1, 2, |bytes| bytes[40] ^= 1);
        }
    });
    assert!(matches!(ended[&2], Err(RoundError::Failed(_) | RoundError::Malformed(1))));
}

/// A signer restored from a backup has only its secret scalar. It gets the session ID and chain
/// code from the others, who must all agree.
#[test]
fn a_restored_signer_needs_the_same_setup_data_from_all_participants() {
    let old = two_of_three(&Dkls23);
    let restored = ShareChangeSpec { joining: Some(1), ..ShareChangeSpec::refresh(1..=3) };
    let ended = change(&Dkls23, 2, &old, &restored, |round, wire| {
        if round == 1 {
            // Byte 40 is in the session ID, which follows the fragment, the enum tag and a length.
            wire.forge(2, 1, |bytes| bytes[40] ^= 1);
        }
    });
    assert!(matches!(ended[&1], Err(RoundError::Failed(_))));
    // Every other participant must send the setup data; omitting it is an error too.
    let ended = change(&Dkls23, 2, &old, &restored, |round, wire| {
        if round == 1 {
            cheat(wire, |message: &mut Round1Message| message.joiner_data = JoinerData::Nothing);
        }
    });
    let error = ended[&1].as_ref().err().unwrap();
    assert!(error.to_string().contains("participant 2 has another plan"), "{error}");
}

/// After a log rollback, an epoch that first restored participant 1 can be rerun as a plain
/// refresh. A round 1 message replayed from the first run must not incriminate its honest sender.
#[test]
fn a_first_message_of_another_plan_aborts_without_blame() {
    let old = two_of_three(&Dkls23);
    let ended = change(&Dkls23, 2, &old, &ShareChangeSpec::refresh(1..=3), |round, wire| {
        if round == 1 {
            let common = Common { session_id: vec![1; 32], chain_code: [2; 32] };
            cheat(wire, |message: &mut Round1Message| {
                message.joiner_data = JoinerData::Common(common);
            });
        }
    });
    let error = ended[&1].as_ref().err().unwrap();
    assert!(error.to_string().contains("participant 2 has another plan"), "{error}");
    assert_eq!(error.culprit(), None);
}

/// Decodes the private message from `sender` to `receiver`.
fn read<T: Serialize + DeserializeOwned>(wire: &Wire, sender: u16, receiver: u16) -> T {
    decode(wire.private_messages[&receiver][&sender].expose(), sender).unwrap()
}

/// Makes participant 2 alter the decoded contents of its private message to participant 1.
fn cheat<T: Serialize + DeserializeOwned>(wire: &mut Wire, alter: impl FnOnce(&mut T)) {
    let mut message: T = read(wire, 2, 1);
    alter(&mut message);
    wire.forge(2, 1, |bytes| *bytes = encode(&message).unwrap());
}

/// With exactly `threshold` participants, any fragments lie on some polynomial of the right degree,
/// so only its nonzero value at 0 reveals the tampering.
#[test]
fn a_refresh_cannot_change_the_key() {
    let old = two_of_three(&Dkls23);
    let ended = change(&Dkls23, 2, &old, &ShareChangeSpec::refresh([1, 2]), |round, wire| {
        if round == 1 {
            cheat(wire, |message: &mut Round1Message| message.fragment += Scalar::ONE);
        }
    });
    assert!(ended.values().all(|end| matches!(end, Err(RoundError::Failed(_)))));
}

/// Participant 2 picks its fragment to cancel the others', so that participant 1's old share would
/// stay valid.
#[test]
fn a_refresh_cannot_leave_a_share_as_it_was() {
    let old = two_of_three(&Dkls23);
    let ended = change(&Dkls23, 2, &old, &ShareChangeSpec::refresh(1..=3), |round, wire| {
        if round == 1 {
            // Each polynomial is a line through the origin, so participant 2 can halve the
            // fragments that it received to get those of participant 1.
            let fragment = |sender| read::<Round1Message>(wire, sender, 2).fragment;
            let sum = (fragment(1) + fragment(3)) * Scalar::from(2_u64).invert().unwrap();
            cheat(wire, |message: &mut Round1Message| message.fragment = -sum);
        }
    });
    let error = ended[&1].as_ref().err().unwrap();
    assert_eq!(*error, RoundError::Failed("the fragments cancel each other out".to_owned()));
}

/// A proof of knowledge doesn't name its author, so participant 2 could pass off participant 1's as
/// its own without holding a share.
#[test]
fn a_copied_proof_ends_the_ceremony() {
    let ended = generate(&Dkls23, 2, 2, |round, wire| {
        if round == 2 {
            let copy = wire.broadcasts[&1].clone();
            wire.broadcasts.insert(2, copy);
        }
    });
    let error = ended[&1].as_ref().err().unwrap();
    assert_eq!(
        *error,
        RoundError::Failed("two participants committed to the same proof".to_owned())
    );
}

#[test]
fn a_proof_of_the_wrong_size_is_refused_without_a_panic() {
    let proof = DLogProof::<Secp256k1>::prove(&Scalar::from(7_u64), b"session").unwrap();
    assert!(DLogProof::verify(&proof, b"session"));
    for length in [0, 1, proof.proofs.len() - 1] {
        let mut short = proof.clone();
        short.proofs.truncate(length);
        assert!(!DLogProof::verify(&short, b"session"));
        short.rand_commitments.truncate(length);
        assert!(!DLogProof::verify(&short, b"session"));
    }
    // The library subtracts the challenge's length from 32, which must not underflow.
    for length in [0, 33] {
        let mut part = proof.proofs[0].clone();
        part.challenge = vec![1; length];
        assert!(!part.verify(&proof.point, &proof.rand_commitments[0]));
    }
}

#[test]
fn a_participant_that_omits_its_proofs_is_identified() {
    let ended = generate(&Dkls23, 2, 2, |round, wire| {
        if round == 3 {
            cheat(wire, |message: &mut Round3Message| message.multiplication.enc_proofs.clear());
        }
    });
    assert!(matches!(ended[&1], Err(RoundError::Culprit { culprit: 2, .. })));
}

/// Reflection attack: participant 2 sends participant 1's multiplication setup back as its own.
#[test]
fn a_reflected_multiplication_setup_is_rejected() {
    let ended = generate(&Dkls23, 2, 2, |round, wire| {
        if round == 3 {
            let mut reflected = read::<Round3Message>(wire, 1, 2).multiplication.clone();
            reflected.parties = reflected.parties.reverse();
            cheat(wire, |message: &mut Round3Message| message.multiplication = reflected);
        }
    });
    assert!(matches!(ended[&1], Err(RoundError::Culprit { culprit: 2, .. })));
}

/// Signs with signer 1 in session `first` and signer 2 in session `second`, and asserts that both
/// abort without blaming the other.
#[track_caller]
fn fails_without_blame(shares: &Shares, first: &SigningSession, second: &SigningSession) {
    let first_start = shares[&1].start_signing(first).unwrap();
    let second_start = shares[&2].start_signing(second).unwrap();
    let (ended, _) = run([(1, first_start), (2, second_start)].into(), honest);
    for signer in [1, 2] {
        assert!(matches!(ended[&signer], Err(RoundError::Failed(_))), "signer {signer}");
    }
}

/// The server must not be able to frame an honest signer by giving the signers different session
/// IDs, hashes or numbers of hashes.
#[test]
fn signers_that_see_different_sessions_abort_without_blame() {
    let shares = two_of_three(&Dkls23);
    let other_hash = SigningPayload { path: None, message: vec![8; 32] };
    for other in [
        session(&[1, 2], 2, &[payload()]),
        session(&[1, 2], 1, &[other_hash]),
        session(&[1, 2], 1, &[payload(), payload()]),
    ] {
        fails_without_blame(&shares, &session(&[1, 2], 1, &[payload()]), &other);
    }
}

/// Alters participant 1's result of the DKG, and asserts that signing then aborts without blame.
#[track_caller]
fn fails_after_disagreement(alter: impl FnOnce(&mut Party)) {
    let mut shares = two_of_three(&Dkls23);
    let stored = shares[&1].to_bytes().unwrap();
    let (mut party, package) = decode::<(Party, PublicKeyPackage)>(stored.expose(), 1).unwrap();
    alter(&mut party);
    shares.insert(1, Arc::new(DklsShare::new(party, package).unwrap()));
    let session = session(&[1, 2], 1, &[payload()]);
    fails_without_blame(&shares, &session, &session);
}

#[test]
fn participants_with_different_chain_codes_abort_without_blame() {
    fails_after_disagreement(|party| party.derivation_data.chain_code[0] ^= 1);
}

#[test]
fn a_signing_session_is_bound_to_the_ceremony_of_its_shares() {
    fails_after_disagreement(|party| party.session_id[0] ^= 1);
}

/// A restarted signer no longer knows its past session IDs, so the server can reuse one and replay
/// that session's messages.
#[test]
fn a_replay_under_the_same_session_id_aborts_without_blame() {
    let shares = two_of_three(&Dkls23);
    let session = session(&[1, 2], 1, &[payload()]);
    let mut recorded = Vec::new();
    assert!(sign(&shares, &session, |_, wire| recorded.push(wire.copy())).is_ok());
    for replayed in [1, 2] {
        let ended = sign(&shares, &session, |round, wire| {
            if round == replayed {
                *wire = recorded[round - 1].copy();
            }
        });
        let errors = ended.err().unwrap();
        assert!(errors.values().all(|error| matches!(error, RoundError::Failed(_))), "{errors:?}");
    }
}

/// Domain separation: the library's hash tags are distinct, and each ends in a version.
#[test]
fn each_hash_of_the_library_has_its_own_versioned_tag() {
    for (position, tag) in ALL_TAGS.iter().enumerate() {
        assert!(!ALL_TAGS[..position].contains(tag));
        assert!(matches!(tag, [.., b'/', b'v', b'1'..=b'9']), "{tag:?}");
    }
}

/// Real messages from one DKG and one signing session, as seeds for the property tests.
struct Samples {
    /// Participant 1's broadcast in each DKG round.
    ceremony: Vec<Vec<u8>>,
    /// Participant 1's private message to participant 2 in each DKG round.
    private_messages: Vec<Vec<u8>>,
    /// The same for each signing round.
    signing: Vec<Vec<u8>>,
    /// The public key package.
    public: Vec<u8>,
    /// Participant 1's stored share.
    share: Vec<u8>,
}

fn samples() -> &'static Samples {
    static SAMPLES: OnceLock<Samples> = OnceLock::new();
    SAMPLES.get_or_init(|| {
        let mut ceremony = Vec::new();
        let mut private_messages = Vec::new();
        let shares = successes(generate(&Dkls23, 2, 2, |_, wire| {
            ceremony.push(wire.broadcasts[&1].clone());
            private_messages.push(wire.private_messages[&2][&1].expose().to_vec());
        }));
        let mut signing = Vec::new();
        let signed = sign(&shares, &session(&[1, 2], 1, &[payload()]), |_, wire| {
            signing.push(wire.private_messages[&2][&1].expose().to_vec());
        });
        assert!(signed.is_ok());
        let share = shares[&1].to_bytes().unwrap().expose().to_vec();
        Samples {
            ceremony,
            private_messages,
            signing,
            public: shares[&1].public_key_package(),
            share,
        }
    })
}

/// Returns whether `bytes` are either rejected as malformed or the canonical encoding of a `T`.
fn is_rejected_or_canonical<T: Serialize + DeserializeOwned>(bytes: &[u8]) -> bool {
    match decode::<T>(bytes, 7) {
        Ok(value) => encode(&value).unwrap() == bytes,
        Err(error) => error == RoundError::Malformed(7),
    }
}

fn all_rejected_or_canonical(bytes: &[u8]) -> bool {
    is_rejected_or_canonical::<Round1Message>(bytes)
        && is_rejected_or_canonical::<Commitments>(bytes)
        && is_rejected_or_canonical::<SeedCommitment>(bytes)
        && is_rejected_or_canonical::<Openings>(bytes)
        && is_rejected_or_canonical::<Round3Message>(bytes)
        && is_rejected_or_canonical::<Vec<TransmitPhase1to2>>(bytes)
        && is_rejected_or_canonical::<Vec<TransmitPhase2to3<Secp256k1>>>(bytes)
        && is_rejected_or_canonical::<(Party, PublicKeyPackage)>(bytes)
        && DklsPublic::from_bytes(bytes).map_or(true, |public| public.to_bytes().unwrap() == bytes)
}

#[test]
fn real_messages_decode() {
    let samples = samples();
    assert!(decode::<Commitments>(&samples.ceremony[1], 1).is_ok());
    assert!(decode::<Openings>(&samples.ceremony[2], 1).is_ok());
    assert!(decode::<Round1Message>(&samples.private_messages[0], 1).is_ok());
    assert!(decode::<SeedCommitment>(&samples.private_messages[1], 1).is_ok());
    assert!(decode::<Round3Message>(&samples.private_messages[2], 1).is_ok());
    assert!(decode::<Vec<TransmitPhase1to2>>(&samples.signing[0], 1).is_ok());
    assert!(decode::<Vec<TransmitPhase2to3<Secp256k1>>>(&samples.signing[1], 1).is_ok());
    assert!(decode::<(Party, PublicKeyPackage)>(&samples.share, 1).is_ok());
    let public = DklsPublic::from_bytes(&samples.public).unwrap();
    assert_eq!((public.threshold(), public.participants()), (2, 2));
    assert!(DklsPublic::from_bytes(&[samples.public.as_slice(), &[0]].concat()).is_err());
}

/// The server plans transfers with at most `MAX_ECDSA_HASHES` inputs, and messages travel in
/// base64.
#[test]
fn the_messages_of_the_largest_payment_fit_into_a_frame() {
    let longest = samples().signing.iter().map(Vec::len).max().unwrap();
    let encoded = longest.div_ceil(3) * 4 * MAX_ECDSA_HASHES;
    assert!(encoded + 500_000 < MAX_BODY, "{longest} bytes about each");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn any_bytes_are_refused_or_canonical(bytes in proptest::collection::vec(any::<u8>(), 0..600)) {
        prop_assert!(all_rejected_or_canonical(&bytes));
    }

    #[test]
    #[ignore = "exhaustive"]
    fn a_changed_message_is_refused_or_canonical(
        which in 0_usize..10, offset in any::<prop::sample::Index>(), flip in 1_u8.., cut in any::<bool>(),
    ) {
        let samples = samples();
        let mut messages = vec![samples.public.clone()];
        messages.extend(samples.ceremony.iter().cloned());
        messages.extend(samples.private_messages.iter().chain(&samples.signing).cloned());
        let mut bytes = messages[which % messages.len()].clone();
        let offset = offset.index(bytes.len());
        if cut { bytes.truncate(offset) } else { bytes[offset] ^= flip }
        prop_assert!(all_rejected_or_canonical(&bytes));
    }

    /// A signer rejects a tampered message with an error, never with a panic.
    #[test]
    fn a_signer_survives_any_message(
        round in 1_usize..=2, offset in any::<prop::sample::Index>(), flip in 1_u8..,
    ) {
        let samples = samples();
        let share = DklsShare::from_bytes(&Secret::new(samples.share.clone())).unwrap();
        let session = session(&[1, 2], 2, &[payload()]);
        let (waiting, _) = crate::threshold::KeyShare::start_signing(&share, &session).unwrap();
        let mut bytes = samples.signing[round - 1].clone();
        let offset = offset.index(bytes.len());
        bytes[offset] ^= flip;
        let (broadcasts, private_messages) =
            (ByParticipant::new(), [(2, Secret::new(bytes))].into());
        let received = RoundInput { broadcasts: &broadcasts, private_messages: &private_messages };
        prop_assert!(waiting.finish(&received).is_err());
    }
}
