//! The proof of possession of an Ed25519 key, with invalid messages. In round 1 of a session the
//! signers commit to nonces, and in round 2 they produce partial signatures. No participant is
//! blamed for an invalid message, because only the relaying server vouches for it.

use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::{SessionPurpose, SignerBroadcast, SignerRequest, SignerResponse};
use strongroom_domain::{Bytes, Network, TransferId};
use strongroom_domain_testkit::names::clock;
use uuid::Uuid;

use super::catalog::assert_response;
use super::cluster::{Cluster, HSM};
use super::proofs::{numbered_session, prove_possession, unproven_key};
use super::rounds::{PARTICIPANTS, ProtocolMessages, SIGNERS, send_round};

/// A case, and how it changes the messages.
type Tamper<'a> = (&'a str, Box<dyn Fn(&mut Vec<SignerBroadcast>)>);

#[test]
fn ed25519_rounds_refuse_messages_of_other_sessions() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let begun = cluster.request_key(Protocol::FrostEd25519, &PARTICIPANTS, true);
    let response = cluster.synced_signer(0).begin_ceremony(begun);
    assert_response("ed25519-ceremony-begun-as-another-protocols", &response);
    cluster.assert_still_signs();
    let key = unproven_key(&mut cluster, Protocol::FrostEd25519);
    let work = SessionPurpose::Proof { key, epoch: 1 };
    let both = cluster.first_round_input(&SIGNERS);
    for (name, session, messages) in [
        ("ed25519-proof-without-session", Bytes::default(), both.clone()),
        ("ed25519-proof-by-one", numbered_session(1), cluster.first_round_input(&SIGNERS[..1])),
        (
            "ed25519-proof-with-a-stranger",
            numbered_session(1),
            cluster.first_round_input(&[0, HSM]),
        ),
    ] {
        let response = send_round(&mut cluster.synced_signer(0), work, &session, 1, messages);
        assert_response(name, &response);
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
    let cases: Vec<Tamper<'_>> = vec![
        ("ed25519-proof-commitment-missing", Box::new(|broadcasts| drop(broadcasts.pop()))),
        (
            "ed25519-proof-commitment-twice",
            Box::new(|broadcasts| broadcasts.push(broadcasts[1].clone())),
        ),
        (
            "ed25519-proof-commitment-of-stranger",
            Box::new(move |broadcasts| broadcasts[1].signer = stranger),
        ),
        (
            "ed25519-proof-commitment-malformed",
            Box::new(|broadcasts| broadcasts[1].message.0.truncate(20)),
        ),
        (
            "ed25519-proof-own-commitment-altered",
            Box::new(|broadcasts| broadcasts[0].message = broadcasts[1].message.clone()),
        ),
    ];
    for (number, (name, change)) in (10..).zip(cases) {
        let (messages, _) = cluster.run_round(&SIGNERS, work, &numbered_session(number), 1, &both);
        let response = send_round(
            &mut cluster.synced_signer(0),
            work,
            &numbered_session(number),
            2,
            tampered(&messages, &change),
        );
        assert_response(name, &response);
        cluster.assert_still_signs();
    }
    let again =
        send_round(&mut cluster.synced_signer(0), work, &numbered_session(2), 1, both.clone());
    assert_response("ed25519-proof-session-begun-twice", &again);
    cluster.assert_still_signs();
    let displaced = send_round(&mut cluster.synced_signer(0), work, &numbered_session(2), 2, old);
    assert_response("ed25519-proof-of-another-session", &displaced);
    cluster.assert_still_signs();
    let (messages, _) = cluster.run_round(&SIGNERS, work, &numbered_session(3), 1, &both);
    let ahead =
        send_round(&mut cluster.synced_signer(0), work, &numbered_session(3), 3, messages.clone());
    assert_response("ed25519-proof-round-too-far", &ahead);
    cluster.assert_still_signs();
    let (shares, others) = cluster.run_round(&SIGNERS, work, &numbered_session(3), 2, &messages);
    assert!(others.is_empty(), "{others:?}");
    let altered = tampered(&shares, &|broadcasts| broadcasts[1].message.0[8] ^= 1);
    let response =
        send_round(&mut cluster.synced_signer(0), work, &numbered_session(3), 3, altered);
    assert_response("ed25519-proof-share-altered", &response);
    cluster.assert_still_signs();
    let payment = SessionPurpose::Attempt { transfer: TransferId(Uuid::now_v7()), attempt: 1 };
    let response =
        send_round(&mut cluster.synced_signer(0), payment, &numbered_session(4), 1, both);
    assert_response("ed25519-payment", &response);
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
