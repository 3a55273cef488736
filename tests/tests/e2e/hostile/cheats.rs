//! Tests a participant that cheats in a threshold ECDSA (DKLs23) signing session, while the server
//! hides this from the log. The honest participant must refuse further sessions without the log's
//! help, because each would reveal more of its share.

use sha2::{Digest as _, Sha256};
use strongroom_domain::{
    Bytes, Network,
    key::Protocol,
    protocol::{PrivateMessage, SessionPurpose, SignerResponse},
};
use strongroom_domain_testkit::names::clock;
use strongroom_secrets::Secret;
use strongroom_signer::channel::{Channels, MessageContext};
use uuid::Uuid;

use super::{
    catalog::{assert_response, case},
    cluster::Cluster,
    protocols::{PARTICIPANTS, ProtocolMessages, SIGNERS, send_round},
};

const HONEST: usize = 0;
const CHEATER: usize = 1;

/// Changes one byte inside an encrypted message and encrypts it again with the sender's key.
fn tampered_message(
    cluster: &Cluster,
    work: SessionPurpose,
    session: &Bytes,
    private_message: &PrivateMessage,
) -> PrivateMessage {
    let SessionPurpose::Attempt { transfer, attempt } = work else { panic!("{work:?}") };
    // The session ID, as signers compute it. The 4 is the tag of an attempt.
    let mut name = Sha256::new_with_prefix(b"strongroom/work-session/v1\0");
    name.update([4]);
    name.update(transfer.0.as_bytes());
    name.update(attempt.to_be_bytes());
    name.update(session.as_slice());
    let name: [u8; 32] = name.finalize().into();
    let head = MessageContext {
        protocol: "sign/dkls23-secp256k1/1",
        session: Uuid::new_v8(name[..16].try_into().unwrap()),
        round: 1,
        sender: private_message.sender.0,
        receiver: private_message.receiver.0,
    };
    let key = cluster.ledger.state.transfers[&transfer].attempts().unwrap().current.key;
    let Channels { own, peers } = cluster.stolen_share(CHEATER, key).channels;
    let honest = &peers[&1];
    // A box opens in both directions.
    let opened = own.open(honest, &head, private_message.ciphertext.as_slice()).unwrap();
    let mut bytes = opened.expose().to_vec();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    let sealed = own.seal(honest, &head, &Secret::new(bytes)).unwrap();
    PrivateMessage { ciphertext: Bytes(sealed), ..private_message.clone() }
}

#[test]
fn a_cheating_participant_gets_no_second_session() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let protocol = Protocol::Dkls23Secp256k1;
    let wallet =
        cluster.create_wallet_with(Network::ETHEREUM_DEV, protocol, &PARTICIPANTS, &SIGNERS);
    let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
    let work = SessionPurpose::Attempt { transfer, attempt: 1 };
    let session = Bytes(vec![1; 16]);
    let (messages, others) =
        cluster.run_round(&SIGNERS, work, &session, 1, &ProtocolMessages::default());
    assert!(others.is_empty(), "{others:?}");
    let mut tampered = cluster.messages_for(HONEST, &messages);
    tampered.private_messages[0] =
        tampered_message(&cluster, work, &session, &tampered.private_messages[0]);
    let caught = send_round(&mut cluster.synced_signer(HONEST), work, &session, 2, tampered);
    assert_response(
        case!("a participant's message that fails the oblivious transfer check", Corrupt),
        &caught,
    );
    let SignerResponse::Corrupt { culprit, .. } = caught else { unreachable!() };
    assert_eq!(culprit, Some(cluster.id(CHEATER)));
    cluster.assert_still_signs();
    // The log never records that the key is quarantined.
    let second = Bytes(vec![2; 16]);
    let again = send_round(
        &mut cluster.synced_signer(HONEST),
        work,
        &second,
        1,
        ProtocolMessages::default(),
    );
    assert_response(
        case!(
            "another session with the cheater, whom the log doesn't quarantine",
            Refused(SignerQuarantined)
        ),
        &again,
    );
    cluster.assert_still_signs();
    cluster.restart(HONEST);
    let again = send_round(
        &mut cluster.synced_signer(HONEST),
        work,
        &second,
        1,
        ProtocolMessages::default(),
    );
    assert_response(
        case!("another session with the cheater, after a restart", Refused(SignerQuarantined)),
        &again,
    );
    cluster.assert_still_signs();
}

/// Each check that runs before the ban would reveal another bit.
#[test]
fn a_cheater_is_checked_in_only_one_of_parallel_sessions() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    let protocol = Protocol::Dkls23Secp256k1;
    let wallet =
        cluster.create_wallet_with(Network::ETHEREUM_DEV, protocol, &PARTICIPANTS, &SIGNERS);
    let transfers =
        [(); 2].map(|()| wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer);
    let session = &Bytes(vec![1; 16]);
    let requests = transfers.map(|transfer| {
        let work = SessionPurpose::Attempt { transfer, attempt: 1 };
        let (messages, others) =
            cluster.run_round(&SIGNERS, work, session, 1, &ProtocolMessages::default());
        assert!(others.is_empty(), "{others:?}");
        let mut tampered = cluster.messages_for(HONEST, &messages);
        tampered.private_messages[0] =
            tampered_message(&cluster, work, session, &tampered.private_messages[0]);
        (cluster.synced_signer(HONEST), work, tampered)
    });
    let responses = std::thread::scope(|scope| {
        let threads = requests.map(|(mut link, work, tampered)| {
            scope.spawn(move || send_round(&mut link, work, session, 2, tampered))
        });
        threads.map(|thread| thread.join().unwrap())
    });
    let failed_checks =
        responses.iter().filter(|response| matches!(response, SignerResponse::Corrupt { .. }));
    assert_eq!(failed_checks.count(), 1, "{responses:?}");
}
