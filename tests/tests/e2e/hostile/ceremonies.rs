//! Key ceremonies run by a compromised server: without a quorum, with messages that are swapped,
//! altered or from another ceremony, and with a different history for each signer. No signer may
//! end up with a share, under any protocol.
//!
//! In a ceremony, participants publish messages in the log, and send each other private messages,
//! which the server relays.

use strongroom_domain::key::{Key, Protocol};
use strongroom_domain::protocol::{SessionPurpose, SignerResponse};
use strongroom_domain::{Bytes, KeyId, Network};
use strongroom_domain_testkit::names::clock;
use uuid::Uuid;

use super::catalog::{assert_response, case};
use super::cluster::{Cluster, HSM};
use super::protocols::{PARTICIPANTS, PROTOCOLS, ProtocolMessages, send_round};

/// Whether any signer has a share of this key on disk.
fn has_share(cluster: &Cluster, key: KeyId) -> bool {
    cluster.signers.iter().any(|signer| signer.data.join(format!("share-{key}-1.sealed")).exists())
}

fn round(
    cluster: &Cluster,
    signer: usize,
    key: KeyId,
    round: u16,
    messages: ProtocolMessages,
) -> SignerResponse {
    send_round(
        &mut cluster.synced_signer(signer),
        SessionPurpose::Ceremony { key },
        &Bytes::default(),
        round,
        messages,
    )
}

#[test]
fn no_key_is_made_without_a_quorum() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    let unknown_key = KeyId(Uuid::now_v7());
    assert_response(
        case!("a key that the log doesn't know", Refused(SignerLogBehind)),
        &cluster.start_ceremony(0, unknown_key),
    );
    cluster.assert_signs_withdrawal(&wallet);
    let token = cluster.request_key(Protocol::Pkcs11Secp256k1, &[HSM], false);
    let response = cluster.synced_signer(HSM).begin_ceremony(token);
    assert_response(case!("an HSM key that no quorum approved", Refused(SignerKey)), &response);
    cluster.assert_signs_withdrawal(&wallet);
    for protocol in PROTOCOLS {
        let key = cluster.request_key(protocol, &PARTICIPANTS, false);
        assert_response(
            case!("a ceremony that no quorum approved", Refused(SignerKey)),
            &cluster.start_ceremony(0, key),
        );
        cluster.assert_signs_withdrawal(&wallet);
        let others = cluster.request_key(protocol, &PARTICIPANTS[..2], true);
        assert_response(
            case!("a ceremony of other signers", Refused(SignerNotInSet)),
            &cluster.start_ceremony(2, others),
        );
        cluster.assert_signs_withdrawal(&wallet);
        let made = cluster.run_ceremony(protocol, &PARTICIPANTS);
        assert_response(
            case!("a finished ceremony", Refused(SignerKey)),
            &cluster.start_ceremony(0, made),
        );
        cluster.assert_signs_withdrawal(&wallet);
    }
}

#[test]
fn encrypted_messages_open_only_for_their_receiver_and_ceremony() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    for protocol in PROTOCOLS {
        let early = cluster.request_key(protocol, &PARTICIPANTS, true);
        let response = round(&cluster, 0, early, 2, ProtocolMessages::default());
        assert_response(case!("round two before round one", Refused(SignerProtocol)), &response);
        cluster.assert_signs_withdrawal(&wallet);
        assert!(matches!(cluster.start_ceremony(0, early), SignerResponse::CeremonyStepped { .. }));
        let response = round(&cluster, 0, early, 2, ProtocolMessages::default());
        assert_response(
            case!("round two before all published", Refused(SignerLogBehind)),
            &response,
        );
        cluster.assert_signs_withdrawal(&wallet);

        let (first, second) =
            [(); 2].map(|()| cluster.request_key(protocol, &PARTICIPANTS, true)).into();
        // Both ceremonies are at the round that needs private messages.
        let replayed = cluster.run_until_private_messages(first);
        let paused = cluster.run_until_private_messages(second);
        let honest = cluster.messages_for(0, &paused.messages).private_messages;
        let to_another = cluster.messages_for(1, &paused.messages).private_messages;
        let mut relabeled = to_another.clone();
        for private_message in &mut relabeled {
            private_message.receiver = cluster.id(0);
        }
        let mut crossed = honest.clone();
        (crossed[0].ciphertext, crossed[1].ciphertext) =
            (honest[1].ciphertext.clone(), honest[0].ciphertext.clone());
        let mut altered = honest.clone();
        *altered[0].ciphertext.0.last_mut().unwrap() ^= 1;
        for (case, private_messages) in [
            (
                case!("private messages of another ceremony", Refused(SignerProtocol)),
                cluster.messages_for(0, &replayed.messages).private_messages,
            ),
            (case!("private messages to another signer", Refused(SignerProtocol)), to_another),
            (
                case!("private messages with another receiver's name", Refused(SignerProtocol)),
                relabeled,
            ),
            (
                case!("two private messages with their senders swapped", Refused(SignerProtocol)),
                crossed,
            ),
            (
                case!("one private message twice", Refused(SignerProtocol)),
                vec![honest[0].clone(), honest[0].clone()],
            ),
            (case!("a private message missing", Refused(SignerProtocol)), honest[..1].to_vec()),
            (case!("an altered private message", Refused(SignerProtocol)), altered),
        ] {
            let messages = ProtocolMessages { private_messages, ..ProtocolMessages::default() };
            assert_response(case, &round(&cluster, 0, paused.key, paused.next, messages));
            cluster.assert_signs_withdrawal(&wallet);
        }
        // The refused messages didn't abort the ceremony, which continues with the correct ones.
        for paused in [replayed, paused] {
            assert!(!has_share(&cluster, paused.key));
            cluster.finish_ceremony(&PARTICIPANTS, paused);
        }
    }
    cluster.assert_signs_withdrawal(&wallet);
}

#[test]
fn a_signer_refuses_its_first_message_for_another_key() {
    let mut cluster = Cluster::start(clock());
    let wallet = cluster.create_wallet(Network::LITECOIN_REGTEST);
    for protocol in PROTOCOLS {
        let forged = cluster.request_key(protocol, &PARTICIPANTS, true);
        let spare = cluster.request_key(protocol, &PARTICIPANTS, true);
        let none = Bytes::default();
        let work = SessionPurpose::Ceremony { key: forged };
        let first = ProtocolMessages::default();
        let (keys, _) = cluster.run_round(&PARTICIPANTS, work, &none, 1, &first);
        cluster.publish(forged, 1, &keys);
        // The first signer's channel keys are those that it generated for another key.
        let spare_work = SessionPurpose::Ceremony { key: spare };
        let (mut spare_keys, _) = cluster.run_round(&PARTICIPANTS, spare_work, &none, 1, &first);
        spare_keys.broadcasts[0] = keys.broadcasts[0].clone();
        cluster.publish(spare, 1, &spare_keys);
        assert_response(
            case!("its own channel keys from another ceremony", Corrupt),
            &round(&cluster, 0, spare, 2, first),
        );
        // The same for the protocol's own first message.
        let third = cluster.request_key(protocol, &PARTICIPANTS, true);
        cluster.run_until_private_messages(third);
        let Key::Ceremony(third) = &cluster.ledger.state.keys[&third] else { panic!() };
        let (mut messages, _) = cluster.run_round(&PARTICIPANTS, work, &none, 2, &keys);
        messages.broadcasts[0].message = third.rounds[&2][&cluster.id(0)].clone();
        cluster.publish(forged, 2, &messages);
        let response = round(&cluster, 0, forged, 3, cluster.messages_for(0, &messages));
        assert_response(
            case!("its own first DKG message from another ceremony", Corrupt),
            &response,
        );
        cluster.assert_signs_withdrawal(&wallet);
        // The others continue without the first signer's messages.
        let (after, _) = cluster.run_round(&PARTICIPANTS[1..], work, &none, 3, &messages);
        cluster.publish(forged, 3, &after);
        let response = round(&cluster, 2, forged, 4, cluster.messages_for(2, &after));
        let has_only_private_messages = after.broadcasts.is_empty();
        if has_only_private_messages {
            assert_response(
                case!(
                    "the next round without the deceived signer's private message",
                    Refused(SignerProtocol)
                ),
                &response,
            );
        } else {
            assert!(
                matches!(response, SignerResponse::Refused(_)),
                "the log lacks its third round: {response:?}"
            );
        }
        cluster.assert_signs_withdrawal(&wallet);
        assert!(!has_share(&cluster, forged));
        // After a restart, the signer's memory is lost, and it doesn't deal shares again for what
        // it had published.
        let key = cluster.request_key(protocol, &PARTICIPANTS, true);
        let begun = cluster.run_until_private_messages(key);
        cluster.restart(0);
        assert_response(
            case!("a second round one after a restart", Refused(SignerProtocol)),
            &cluster.start_ceremony(0, begun.key),
        );
        cluster.assert_signs_withdrawal(&wallet);
        let messages = cluster.messages_for(0, &begun.messages);
        let response = round(&cluster, 0, begun.key, begun.next, messages);
        assert_response(case!("a later round after a restart", Refused(SignerProtocol)), &response);
        cluster.assert_signs_withdrawal(&wallet);
    }
}
