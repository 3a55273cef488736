//! Threshold protocol rounds with invalid messages. Each case runs for each protocol that has such
//! a round. Whatever a compromised server sends, a session starts once and produces at most one
//! signature.
//!
//! A round's input is the previous round's output: *broadcasts*, which every participant gets, and
//! encrypted *private messages*, which the server relays. The attacks go to signer [`TARGET`].
//!
//! To add a case about private messages, add an `attack!` to [`private_message_attacks`], which
//! both tests run. For any other case, call [`Session::assert_refuses`] at the right point of a
//! test.

use strongroom_chains::threshold::signing_rounds;
use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::{PrivateMessage, SessionPurpose, SignerResponse};
use strongroom_domain::{Bytes, KeyId, Network, TransferId};
use strongroom_domain_testkit::names::clock;

use super::catalog::{Attack, Case, assert_response, attack, case};
use super::cluster::{Cluster, HSM};
use super::protocols::{
    MAX_ROUNDS, PARTICIPANTS, PROTOCOLS, ProtocolMessages, SIGNERS, random_session, send_round,
};

/// The signer that receives the invalid messages.
const TARGET: usize = 0;

/// Edits the private messages that [`TARGET`] should get.
type Tamper = fn(&mut Vec<PrivateMessage>, &Cluster);

fn private_message_attacks() -> Vec<Attack<Tamper>> {
    vec![
        attack!("no private messages", Refused(SignerProtocol), |messages, _| messages.clear()),
        attack!("a private message missing", Refused(SignerProtocol), |messages, _| {
            messages.remove(0);
        }),
        attack!("a private message twice", Refused(SignerProtocol), |messages, _| {
            messages.push(messages[0].clone());
        }),
        attack!("a private message with a bit flipped", Refused(SignerProtocol), |messages, _| {
            *messages[0].ciphertext.0.last_mut().unwrap() ^= 1;
        }),
        attack!("a truncated private message", Refused(SignerProtocol), |messages, _| {
            messages[0].ciphertext.0.truncate(40);
        }),
        attack!("an empty private message", Refused(SignerProtocol), |messages, _| {
            messages[0].ciphertext.0.clear();
        }),
        attack!("a non-participant as the sender", Refused(SignerProtocol), |messages, cluster| {
            messages[0].sender = cluster.id(HSM);
        }),
        attack!("another signer as the receiver", Refused(SignerProtocol), |messages, cluster| {
            messages[0].receiver = cluster.id(2);
        }),
        attack!("the receiver as the sender", Refused(SignerProtocol), |messages, cluster| {
            messages[0].sender = cluster.id(TARGET);
        }),
    ]
}

/// A key ceremony or a signing session.
struct Session {
    purpose: SessionPurpose,
    id: Bytes,
}

impl Session {
    /// A key has only one ceremony, which therefore needs no ID.
    fn ceremony(key: KeyId) -> Self {
        Self { purpose: SessionPurpose::Ceremony { key }, id: Bytes::default() }
    }

    /// A new session for a transfer's first attempt.
    fn signing(transfer: TransferId) -> Self {
        Self { purpose: SessionPurpose::Attempt { transfer, attempt: 1 }, id: random_session() }
    }

    /// Runs a signing round honestly, and returns its messages.
    #[track_caller]
    fn run(&self, cluster: &Cluster, round: u16, previous: &ProtocolMessages) -> ProtocolMessages {
        let (messages, refusals) =
            cluster.run_round(&SIGNERS, self.purpose, &self.id, round, previous);
        assert!(refusals.is_empty(), "{refusals:?}");
        messages
    }

    /// Sends one round's input to a signer.
    fn send(
        &self,
        cluster: &Cluster,
        signer: usize,
        round: u16,
        input: ProtocolMessages,
    ) -> SignerResponse {
        send_round(&mut cluster.synced_signer(signer), self.purpose, &self.id, round, input)
    }

    /// Asserts that [`TARGET`] refuses this input for `round`, and still signs afterward.
    #[track_caller]
    fn assert_refuses(
        &self,
        cluster: &mut Cluster,
        case: Case,
        round: u16,
        input: ProtocolMessages,
    ) {
        assert_response(case, &self.send(cluster, TARGET, round, input));
        cluster.assert_still_signs();
    }

    /// Tries each of the [`private_message_attacks`] on the `honest` input for `round`, and then
    /// the private messages that [`TARGET`] got in a `foreign` ceremony or session.
    fn attack_private_messages(
        &self,
        cluster: &mut Cluster,
        round: u16,
        honest: &ProtocolMessages,
        foreign: &ProtocolMessages,
    ) {
        for Attack { case, tamper } in private_message_attacks() {
            let mut tampered = honest.clone();
            tamper(&mut tampered.private_messages, cluster);
            self.assert_refuses(cluster, case, round, tampered);
        }
        let case =
            case!("private messages of another ceremony or session", Refused(SignerProtocol));
        let private_messages = cluster.messages_for(TARGET, foreign).private_messages;
        self.assert_refuses(
            cluster,
            case,
            round,
            ProtocolMessages { private_messages, ..honest.clone() },
        );
    }
}

/// Runs a whole ceremony. Before each round, invalid messages are refused without consuming
/// anything.
#[test]
fn ceremony_rounds_refuse_messages_of_other_ceremonies() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    for protocol in PROTOCOLS {
        println!("{protocol:?}");
        let other_key = cluster.request_key(protocol, &PARTICIPANTS, true);
        let foreign = cluster.run_until_private_messages(other_key).messages;
        let key = cluster.request_key(protocol, &PARTICIPANTS, true);
        let ceremony = Session::ceremony(key);
        let Session { purpose, id } = &ceremony;
        let mut previous = ProtocolMessages::default();
        for round in 1..=MAX_ROUNDS {
            let honest = cluster.messages_for(TARGET, &previous);
            if !honest.private_messages.is_empty() {
                // In a ceremony, signers read the broadcasts from the log.
                let private = ProtocolMessages { broadcasts: Vec::new(), ..honest.clone() };
                ceremony.attack_private_messages(&mut cluster, round, &private, &foreign);
                let case = case!("a skipped ceremony round", Refused(SignerProtocol));
                ceremony.assert_refuses(&mut cluster, case, round + 1, honest);
            }

            let (messages, ended) =
                cluster.run_round(&PARTICIPANTS, *purpose, id, round, &previous);
            if !ended.is_empty() {
                let confirmations = ended.into_iter().map(|(_, response)| response).collect();
                cluster.record_confirmations(key, confirmations);
                break;
            }

            // If a request is repeated, for example after a lost response, so are the messages.
            let no_input = ProtocolMessages::default();
            let (repeated, _) = cluster.run_round(&PARTICIPANTS, *purpose, id, round, &no_input);
            assert_eq!(repeated.broadcasts, messages.broadcasts);
            assert_eq!(repeated.private_messages, messages.private_messages);

            if !messages.broadcasts.is_empty() {
                let case =
                    case!("a round before the log has the previous one", Refused(SignerLogBehind));
                let input = cluster.messages_for(TARGET, &messages);
                ceremony.assert_refuses(&mut cluster, case, round + 1, input);
            }
            cluster.publish(key, round, &messages);
            previous = messages;
        }
    }
}

/// For the protocols that can sign a test wallet's withdrawals.
#[test]
fn signing_rounds_refuse_messages_of_other_sessions() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    for (protocol, network) in [
        (Protocol::FrostSecp256k1Tr, Network::LITECOIN_REGTEST),
        (Protocol::Dkls23Secp256k1, Network::ETHEREUM_DEV),
    ] {
        println!("{protocol:?}");
        let wallet = cluster.create_wallet_with(network, protocol, &PARTICIPANTS, &SIGNERS);
        let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
        attack_session_ids(&mut cluster, transfer);
        let (session, first_round) = attack_second_round(&mut cluster, wallet.key, transfer);

        // None of that has ended the session, but it accepts each round only once.
        let second_round = session.run(&cluster, 2, &first_round);
        let replayed = cluster.messages_for(TARGET, &first_round);
        let case = case!("a round twice", Refused(SignerProtocol));
        session.assert_refuses(&mut cluster, case, 2, replayed.clone());
        let case = case!("the previous round's input again", Refused(SignerProtocol));
        session.assert_refuses(&mut cluster, case, 3, replayed);
        let mut rounds = vec![first_round, second_round];
        let last_round = signing_rounds(protocol).unwrap();
        if last_round == 3 {
            rounds.push(session.run(&cluster, 3, &rounds[1]));
        }

        // Only the server combines partial signatures, and a tampered one yields no signature.
        let payloads = cluster.payloads(transfer);
        cluster.combine_signatures(wallet.key, &payloads, &rounds).unwrap();
        let partial_signatures = rounds.last_mut().unwrap();
        partial_signatures.broadcasts[1].message.0[10] ^= 1;
        let case = case!("a tampered partial signature in an extra round", Refused(SignerProtocol));
        session.assert_refuses(&mut cluster, case, last_round + 1, partial_signatures.clone());
        assert!(cluster.combine_signatures(wallet.key, &payloads, &rounds).is_err());

        // A restart loses the session, and a new one signs.
        let lost = Session::signing(transfer);
        let first_round = lost.run(&cluster, 1, &ProtocolMessages::default());
        cluster.restart(1);
        let response = lost.send(&cluster, 1, 2, cluster.messages_for(1, &first_round));
        assert_response(
            case!("a session from before a restart", Refused(SignerProtocol)),
            &response,
        );
        cluster.assert_still_signs();
        let signatures = cluster.threshold_sign(&wallet, transfer);
        cluster.assemble(transfer, &signatures);
    }
}

/// Tries to start sessions with invalid IDs.
fn attack_session_ids(cluster: &mut Cluster, transfer: TransferId) {
    for (case, id) in [
        (case!("an empty session ID", Refused(SignerProtocol)), vec![]),
        (case!("a session ID of 15 bytes", Refused(SignerProtocol)), vec![3; 15]),
    ] {
        let session = Session { id: Bytes(id), ..Session::signing(transfer) };
        session.assert_refuses(cluster, case, 1, ProtocolMessages::default());
    }
}

/// Starts two sessions, and tries invalid ways to continue them. Returns the newer session, and the
/// messages of its first round.
fn attack_second_round(
    cluster: &mut Cluster,
    key: KeyId,
    transfer: TransferId,
) -> (Session, ProtocolMessages) {
    let (superseded, session) = (Session::signing(transfer), Session::signing(transfer));
    let foreign = superseded.run(cluster, 1, &ProtocolMessages::default());
    let first_round = session.run(cluster, 1, &ProtocolMessages::default());

    let case = case!("a session started twice", Refused(SignerProtocol));
    session.assert_refuses(cluster, case, 1, ProtocolMessages::default());
    let case = case!("a superseded session", Refused(SignerProtocol));
    let input = cluster.messages_for(TARGET, &foreign);
    superseded.assert_refuses(cluster, case, 2, input);

    let honest = cluster.messages_for(TARGET, &first_round);
    if !honest.private_messages.is_empty() {
        session.attack_private_messages(cluster, 2, &honest, &foreign);
    }
    let case = case!("a skipped signing round", Refused(SignerProtocol));
    session.assert_refuses(cluster, case, 3, honest.clone());

    // The session's ID is no good for another purpose.
    for purpose in
        [SessionPurpose::Attempt { transfer, attempt: 2 }, SessionPurpose::Change { key, epoch: 2 }]
    {
        let repurposed = Session { purpose, id: session.id.clone() };
        let response = repurposed.send(cluster, TARGET, 2, honest.clone());
        assert!(matches!(response, SignerResponse::Refused(_)), "{response:?}");
    }
    (session, first_round)
}
