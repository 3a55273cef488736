//! A compromised server tampers with the FROST signing session in which signers prove possession of
//! a new Ed25519 key.
//!
//! In round 1 the signers commit to nonces, and in round 2 they produce partial signatures. No
//! participant is blamed for an invalid message, because only the relaying server vouches for it.
//! Each `case!` or `attack!` names the response that the signer must give.

use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::{SessionPurpose, SignerBroadcast, SignerRequest, SignerResponse};
use strongroom_domain::{Bytes, Network, TransferId};
use strongroom_domain_testkit::names::clock;
use uuid::Uuid;

use super::catalog::{Attack, assert_response, attack, case};
use super::cluster::{Cluster, HSM};
use super::proofs::{numbered_session, prove_possession, unproven_key};
use super::protocols::{PARTICIPANTS, ProtocolMessages, SIGNERS, send_round};

/// Edits a round's broadcasts.
type Tamper = Box<dyn Fn(&mut Vec<SignerBroadcast>)>;

#[test]
fn ed25519_rounds_refuse_messages_of_other_sessions() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let begun = cluster.request_key(Protocol::FrostEd25519, &PARTICIPANTS, true);
    let response = cluster.synced_signer(0).begin_ceremony(begun);
    assert_response(
        case!("a ceremony started with another protocol's request", Refused(SignerProtocol)),
        &response,
    );
    cluster.assert_still_signs();
    let key = unproven_key(&mut cluster, Protocol::FrostEd25519);
    let work = SessionPurpose::Proof { key, epoch: 1 };
    let both = cluster.first_round_input(&SIGNERS);
    for (case, session, messages) in [
        (
            case!("a proof's round one without a session", Refused(SignerProtocol)),
            Bytes::default(),
            both.clone(),
        ),
        (
            case!("a proof by one participant", Refused(SignerProtocol)),
            numbered_session(1),
            cluster.first_round_input(&SIGNERS[..1]),
        ),
        (
            case!("a proof with a signer that holds no share", Refused(SignerProtocol)),
            numbered_session(1),
            cluster.first_round_input(&[0, HSM]),
        ),
    ] {
        let response = send_round(&mut cluster.synced_signer(0), work, &session, 1, messages);
        assert_response(case, &response);
        cluster.assert_still_signs();
    }
    let (old, _) = cluster.run_round(&SIGNERS, work, &numbered_session(2), 1, &both);
    // A nonce is used only once, so each changed commitment needs a session of its own.
    let tampered = |messages: &ProtocolMessages, change: &dyn Fn(&mut Vec<SignerBroadcast>)| {
        let mut messages = messages.clone();
        change(&mut messages.broadcasts);
        messages
    };
    let stranger = cluster.id(HSM);
    let cases: Vec<Attack<Tamper>> = vec![
        attack!(
            "a proof's commitment missing",
            Refused(SignerProtocol),
            Box::new(|broadcasts| drop(broadcasts.pop()))
        ),
        attack!(
            "a proof's commitment twice",
            Refused(SignerProtocol),
            Box::new(|broadcasts| broadcasts.push(broadcasts[1].clone())),
        ),
        attack!(
            "a non-participant's commitment",
            Refused(SignerProtocol),
            Box::new(move |broadcasts| broadcasts[1].signer = stranger),
        ),
        attack!(
            "a truncated commitment",
            Refused(SignerProtocol),
            Box::new(|broadcasts| broadcasts[1].message.0.truncate(20)),
        ),
        attack!(
            "its own commitment altered",
            Refused(SignerProtocol),
            Box::new(|broadcasts| broadcasts[0].message = broadcasts[1].message.clone()),
        ),
    ];
    for (number, Attack { case, tamper: change }) in (10..).zip(cases) {
        let (messages, _) = cluster.run_round(&SIGNERS, work, &numbered_session(number), 1, &both);
        let response = send_round(
            &mut cluster.synced_signer(0),
            work,
            &numbered_session(number),
            2,
            tampered(&messages, &change),
        );
        assert_response(case, &response);
        cluster.assert_still_signs();
    }
    let again =
        send_round(&mut cluster.synced_signer(0), work, &numbered_session(2), 1, both.clone());
    assert_response(
        case!("a proof's session that was begun before", Refused(SignerProtocol)),
        &again,
    );
    cluster.assert_still_signs();
    let displaced = send_round(&mut cluster.synced_signer(0), work, &numbered_session(2), 2, old);
    assert_response(case!("a superseded session", Refused(SignerProtocol)), &displaced);
    cluster.assert_still_signs();
    let (messages, _) = cluster.run_round(&SIGNERS, work, &numbered_session(3), 1, &both);
    let ahead =
        send_round(&mut cluster.synced_signer(0), work, &numbered_session(3), 3, messages.clone());
    assert_response(case!("a proof's round after the next one", Refused(SignerProtocol)), &ahead);
    cluster.assert_still_signs();
    let (shares, others) = cluster.run_round(&SIGNERS, work, &numbered_session(3), 2, &messages);
    assert!(others.is_empty(), "{others:?}");
    let altered = tampered(&shares, &|broadcasts| broadcasts[1].message.0[8] ^= 1);
    let response =
        send_round(&mut cluster.synced_signer(0), work, &numbered_session(3), 3, altered);
    assert_response(
        case!("a tampered partial signature, in a round after the last", Refused(SignerProtocol)),
        &response,
    );
    cluster.assert_still_signs();
    let payment = SessionPurpose::Attempt { transfer: TransferId(Uuid::now_v7()), attempt: 1 };
    let response =
        send_round(&mut cluster.synced_signer(0), payment, &numbered_session(4), 1, both);
    assert_response(
        case!("a withdrawal that the log doesn't know", Refused(SignerLogBehind)),
        &response,
    );
    cluster.assert_still_signs();

    prove_possession(&mut cluster, key);
    // Once proven, the key signs no further proof.
    let session = numbered_session(6);
    let none = Vec::new();
    let request = SignerRequest::Step {
        work,
        session,
        round: 1,
        broadcasts: none,
        private_messages: Vec::new(),
    };
    assert!(matches!(cluster.synced_signer(0).request(&request), SignerResponse::Refused(_)));
}
