//! Tests which step of a key ceremony comes next in each key state, and whether a signer's refusal
//! makes the server wait, restart the ceremony or fail it.

use super::*;
use std::collections::BTreeMap;
use strongroom_domain::key::Protocol;
use strongroom_domain::{
    Bytes, KeyId, ProposalId, Refusal,
    key::{ActiveKey, Ceremony, CeremonyPlan, Confirmed, KeyRequest, PossessionStatus},
};
use uuid::Uuid;

const A: SignerId = SignerId(Uuid::from_u128(1));
const B: SignerId = SignerId(Uuid::from_u128(2));

fn plan(protocol: Protocol, participants: &[SignerId]) -> CeremonyPlan {
    let threshold = u16::try_from(participants.len()).unwrap();
    let key = KeyId(Uuid::from_u128(5));
    CeremonyPlan {
        key,
        protocol,
        threshold,
        participants: participants.to_vec(),
        waivers: [].into(),
    }
}

fn confirmed(signer: SignerId) -> Confirmed {
    let public_key = Bytes::default();
    let public_package = Bytes::default();
    Confirmed { signer, public_key, public_package, signature: Bytes::default() }
}

/// Returns a ceremony in which the signers in `finished` have confirmed the key.
fn under_way(plan: CeremonyPlan, finished: &[SignerId]) -> Key {
    Key::Ceremony(Ceremony {
        plan,
        cosigners: Vec::new(),
        epoch: 1,
        rounds: BTreeMap::new(),
        proposal: ProposalId(Uuid::from_u128(6)),
        confirmed: finished.iter().map(|id| (*id, confirmed(*id))).collect(),
    })
}

#[test]
fn every_state_of_a_key_has_its_step() {
    let frost = || plan(Protocol::FrostSecp256k1Tr, &[A, B]);
    let active = || ActiveKey {
        plan: frost(),
        epoch: 1,
        participants: BTreeMap::from([(1, A), (2, B)]),
        former: BTreeMap::new(),
        joiners: BTreeMap::new(),
        last_epoch_allocated: 1,
        change: None,
        backups: BTreeMap::new(),
        drilled: BTreeMap::new(),
        cosigners: Vec::new(),
        expressions: BTreeMap::new(),
        parts: BTreeMap::new(),
        proof: PossessionStatus::Awaited,
        public_key: Bytes::default(),
        public_package: Bytes::default(),
        retired: false,
        wallets: [].into(),
        proposal: ProposalId(Uuid::from_u128(6)),
    };
    let requested = KeyRequest {
        plan: frost(),
        cosigners: Vec::new(),
        proposal: ProposalId(Uuid::from_u128(6)),
    };
    for over in [
        Key::Unknown,
        Key::Requested(requested),
        Key::Active(active()),
        Key::Failed,
        Key::Quarantined(active()),
    ] {
        assert_eq!(step(&over), Step::Over, "{}", over.name());
    }
    let token = plan(Protocol::Pkcs11Secp256k1, &[A]);
    assert_eq!(step(&under_way(token, &[])), Step::Alone(A));
    // Signers that have finished must still send the others their messages.
    for finished in [&[][..], &[A]] {
        assert_eq!(step(&under_way(frost(), finished)), Step::Rounds(vec![A, B]));
    }
}

#[test]
fn the_server_waits_only_for_refusals_that_end_by_themselves() {
    for code in ErrorCode::ALL {
        let stop = stop_after_response(
            A,
            SignerResponse::Refused(Refusal::new(*code, reasons::key_not_found())),
        );
        let passes = [
            ErrorCode::SignerLogBehind,
            ErrorCode::SignerNotWitnessed,
            ErrorCode::SignerCheckpointStale,
            ErrorCode::SignerClock,
            ErrorCode::TimeLock,
            ErrorCode::Frozen,
        ];
        if passes.contains(code) {
            assert!(matches!(stop, Stop::Wait(_)), "{code}");
        } else if *code == ErrorCode::SignerProtocol {
            assert!(matches!(stop, Stop::Restart(_)), "{code}");
        } else {
            assert!(matches!(stop, Stop::Fail { .. }), "{code}");
        }
    }
    let away = SignerResponse::Unavailable { reason: "no token".to_owned() };
    assert_eq!(
        stop_after_response(A, away),
        Stop::wait(reasons::signer_problem(A, reasons::signer_reports_unavailable()))
    );
    for response in [
        SignerResponse::Corrupt { reason: reasons::partial_signature_rejected(), culprit: Some(B) },
        SignerResponse::Confirmed { confirmed: confirmed(B) },
        SignerResponse::Stepped { message: Bytes::default(), private_messages: Vec::new() },
    ] {
        assert!(matches!(stop_after_response(A, response), Stop::Fail { .. }));
    }
}

#[test]
fn slow_participants_share_one_reason() {
    let slow = more_severe(Some(Stop::wait_for(A)), Stop::wait_for(B));
    let both = reasons::awaiting_participants(vec![A, B]);
    assert_eq!(slow.clone().into_error(), StepError::Unavailable(both.clone()));

    let witnesses = reasons::ceremony_awaits_witnesses(7, Vec::new());
    let blocked = more_severe(Some(slow), Stop::wait(witnesses.clone())).into_error();
    assert_eq!(blocked, StepError::Unavailable(reasons::ceremony_blocked(vec![both, witnesses])));
}

#[test]
fn only_private_messages_with_a_true_sender_reach_their_receivers() {
    let private_message =
        |sender, receiver| PrivateMessage { sender, receiver, ciphertext: Bytes(vec![1]) };
    let given = BTreeMap::from([
        (A, vec![private_message(A, B), private_message(B, A)]),
        (B, vec![private_message(B, A)]),
    ]);
    let sorted = by_receiver(given);
    assert_eq!(sorted[&B], [private_message(A, B)]);
    assert_eq!(sorted[&A], [private_message(B, A)]);
}

/// A pool is several signers that each have a copy of the whole key, for example in an HSM.
/// The other members confirm the key.
#[test]
fn the_first_member_of_a_pool_generates_the_key() {
    for protocol in Protocol::ALL {
        if protocol.scheme() != strongroom_domain::key::KeyScheme::SingleKey {
            continue;
        }
        let pool = || CeremonyPlan { threshold: 1, ..plan(protocol, &[A, B]) };
        assert_eq!(step(&under_way(pool(), &[])), Step::Alone(A));
        assert_eq!(step(&under_way(pool(), &[A])), Step::Alone(B));
        assert_eq!(step(&under_way(pool(), &[A, B])), Step::Over);
    }
}
