//! Threshold protocol rounds with invalid messages. The same cases run for each protocol. Whatever
//! a compromised server sends, a session starts once and produces at most one signature.

use strongroom_chains::threshold::{
    ByParticipant, CombineError, PublicKey, SigningPayload, combine, signing_rounds,
};
use strongroom_chains::{TransferContext, check};
use strongroom_domain::key::{Protocol, RoundPublished};
use strongroom_domain::protocol::{
    PrivateMessage, SessionPurpose, SignerBroadcast, SignerRequest, SignerResponse,
};
use strongroom_domain::{Bytes, Command, KeyId, Network, SignerId, TransferId, approval_message};
use strongroom_domain_testkit::{builders::log_id, names::clock};
use strongroom_signer_testkit::TestWallet;

use super::catalog::assert_response;
use super::cluster::Cluster;
use super::link::Link;

/// The protocols, each with the prefix of its cases' IDs.
pub(super) const PROTOCOLS: [(&str, Protocol); 3] = [
    ("taproot", Protocol::FrostSecp256k1Tr),
    ("ed25519", Protocol::FrostEd25519),
    ("ecdsa", Protocol::Dkls23Secp256k1),
];

pub(super) const PARTICIPANTS: [usize; 3] = [0, 1, 2];
pub(super) const SIGNERS: [usize; 2] = [0, 1];

/// More rounds than any protocol has.
const MAX_ROUNDS: u16 = 8;

/// The messages of one round.
#[derive(Clone, Default)]
pub(super) struct ProtocolMessages {
    pub(super) broadcasts: Vec<SignerBroadcast>,
    pub(super) private_messages: Vec<PrivateMessage>,
}

impl ProtocolMessages {
    /// Adds the messages of a signer's response. Returns any other kind of response.
    pub(super) fn add(
        &mut self,
        signer: SignerId,
        response: SignerResponse,
    ) -> Option<SignerResponse> {
        let (message, private_messages) = match response {
            SignerResponse::Stepped { message, private_messages } => (message, private_messages),
            SignerResponse::CeremonyStepped { published, private_messages } => {
                (published.map(|published| published.package).unwrap_or_default(), private_messages)
            }
            other => return Some(other),
        };
        // Empty messages aren't sent to the others.
        if !message.as_slice().is_empty() {
            self.broadcasts.push(SignerBroadcast { signer, message });
        }
        self.private_messages.extend(private_messages);
        None
    }
}

/// A new session name.
pub(super) fn random_session() -> Bytes {
    Bytes(rand::random::<[u8; 16]>().to_vec())
}

pub(super) fn send_round(
    link: &mut Link,
    work: SessionPurpose,
    session: &Bytes,
    round: u16,
    messages: ProtocolMessages,
) -> SignerResponse {
    let ProtocolMessages { broadcasts, private_messages } = messages;
    link.request(&SignerRequest::Step {
        work,
        session: session.clone(),
        round,
        broadcasts,
        private_messages,
    })
}

/// A ceremony up to the round that needs encrypted messages.
pub(super) struct PausedCeremony {
    pub(super) key: KeyId,
    /// The number of that round.
    pub(super) next: u16,
    /// The participants' messages from the previous round.
    pub(super) messages: ProtocolMessages,
}

impl Cluster {
    /// The messages that one signer gets: the public ones, and the encrypted ones for it.
    pub(super) fn messages_for(
        &self,
        signer: usize,
        messages: &ProtocolMessages,
    ) -> ProtocolMessages {
        let id = self.id(signer);
        let private_messages = messages
            .private_messages
            .iter()
            .filter(|private_message| private_message.receiver == id)
            .cloned()
            .collect();
        ProtocolMessages { broadcasts: messages.broadcasts.clone(), private_messages }
    }

    /// Runs a round with these signers. Returns their responses and messages.
    pub(super) fn run_round(
        &self,
        signers: &[usize],
        work: SessionPurpose,
        session: &Bytes,
        round: u16,
        before: &ProtocolMessages,
    ) -> (ProtocolMessages, Vec<(usize, SignerResponse)>) {
        let mut after = ProtocolMessages::default();
        let mut others = Vec::new();
        for signer in signers.iter().copied() {
            let mut link = self.synced_signer(signer);
            let response =
                send_round(&mut link, work, session, round, self.messages_for(signer, before));
            others.extend(after.add(self.id(signer), response).map(|other| (signer, other)));
        }
        (after, others)
    }

    /// Records a round's broadcasts. It signs them with their senders' identity keys, so that a
    /// test can alter them as an attacker with such a key could.
    pub(super) fn publish(&mut self, key: KeyId, round: u16, messages: &ProtocolMessages) {
        let epoch =
            self.ledger.state.keys[&key].existing().map_or(1, |active| active.last_epoch_allocated);
        for SignerBroadcast { signer, message: package } in messages.broadcasts.clone() {
            let mut published =
                RoundPublished { signer, epoch, round, package, signature: Bytes::default() };
            let text =
                approval_message::ceremony_round(log_id(&self.ledger.state), key, &published);
            published.signature = self.stolen_identity(self.index(signer)).sign_text(&text);
            self.ledger.run(Command::PublishRound { key, published });
        }
    }

    /// The first round of a ceremony for one signer.
    pub(super) fn start_ceremony(&self, signer: usize, key: KeyId) -> SignerResponse {
        let work = SessionPurpose::Ceremony { key };
        send_round(
            &mut self.synced_signer(signer),
            work,
            &Bytes::default(),
            1,
            ProtocolMessages::default(),
        )
    }

    /// Runs a ceremony until the server has encrypted messages to deliver.
    pub(super) fn run_until_private_messages(&mut self, key: KeyId) -> PausedCeremony {
        let mut messages = ProtocolMessages::default();
        for round in 1..=MAX_ROUNDS {
            let work = SessionPurpose::Ceremony { key };
            let (after, others) =
                self.run_round(&PARTICIPANTS, work, &Bytes::default(), round, &messages);
            assert!(others.is_empty(), "{others:?}");
            self.publish(key, round, &after);
            messages = after;
            if !messages.private_messages.is_empty() {
                return PausedCeremony { key, next: round + 1, messages };
            }
        }
        panic!("a ceremony without private messages")
    }

    /// Runs the rest of a ceremony, after which the key is active.
    pub(super) fn finish_ceremony(
        &mut self,
        participants: &[usize],
        paused: PausedCeremony,
    ) -> KeyId {
        let PausedCeremony { key, next, mut messages } = paused;
        for round in next..=MAX_ROUNDS {
            let work = SessionPurpose::Ceremony { key };
            let (after, ended) =
                self.run_round(participants, work, &Bytes::default(), round, &messages);
            self.publish(key, round, &after);
            messages = after;
            if !ended.is_empty() {
                self.record_confirmations(
                    key,
                    ended.into_iter().map(|(_, response)| response).collect(),
                );
                return key;
            }
        }
        panic!("a ceremony without an end")
    }

    pub(super) fn record_confirmations(&mut self, key: KeyId, responses: Vec<SignerResponse>) {
        for response in responses {
            let SignerResponse::Confirmed { confirmed } = response else { panic!("{response:?}") };
            self.ledger.run(Command::ConfirmKey { key, confirmed });
        }
        assert!(self.ledger.state.keys[&key].existing().is_ok(), "all confirmed the same key");
    }

    /// Runs an honest ceremony.
    pub(super) fn run_ceremony(&mut self, protocol: Protocol, participants: &[usize]) -> KeyId {
        let key = self.request_key(protocol, participants, true);
        self.finish_ceremony(
            participants,
            PausedCeremony { key, next: 1, messages: ProtocolMessages::default() },
        )
    }

    /// The input of a session's first round: only the names of its signers.
    pub(super) fn first_round_input(&self, signers: &[usize]) -> ProtocolMessages {
        let empty = |signer: &usize| SignerBroadcast {
            signer: self.id(*signer),
            message: Bytes::default(),
        };
        ProtocolMessages {
            broadcasts: signers.iter().map(empty).collect(),
            private_messages: Vec::new(),
        }
    }

    /// Runs an honest session. Returns what was broadcast in each round.
    pub(super) fn run_session(
        &self,
        key: KeyId,
        work: SessionPurpose,
        signers: &[usize],
    ) -> Vec<ProtocolMessages> {
        let protocol = self.ledger.state.keys[&key].existing().unwrap().plan.protocol;
        let session = random_session();
        let mut before = self.first_round_input(signers);
        let mut rounds = Vec::new();
        for round in 1..=signing_rounds(protocol).unwrap() {
            let (messages, others) = self.run_round(signers, work, &session, round, &before);
            assert!(others.is_empty(), "round {round}: {others:?}");
            before = messages.clone();
            rounds.push(messages);
        }
        rounds
    }

    /// Combines the partial signatures of a session, like the server.
    pub(super) fn combine_signatures(
        &self,
        key: KeyId,
        payloads: &[SigningPayload],
        rounds: &[ProtocolMessages],
    ) -> Result<Vec<[u8; 64]>, CombineError> {
        let active = self.ledger.state.keys[&key].existing().unwrap();
        let numbered = |messages: &ProtocolMessages| -> ByParticipant<Vec<u8>> {
            let numbered_message = |broadcasts: &SignerBroadcast| {
                (active.index_of(broadcasts.signer).unwrap(), broadcasts.message.0.clone())
            };
            messages.broadcasts.iter().map(numbered_message).collect()
        };
        let rounds: Vec<_> = rounds.iter().map(numbered).collect();
        combine(PublicKey::from(active), payloads, &rounds)
    }

    /// The hashes that the current attempt's signers sign.
    pub(super) fn payloads(&self, transfer: TransferId) -> Vec<SigningPayload> {
        check(&TransferContext::from_state(&self.ledger.state, transfer).unwrap(), clock())
            .unwrap()
            .sign
    }

    /// The signatures for a transfer's current attempt.
    pub(super) fn threshold_sign(
        &self,
        wallet: &TestWallet,
        transfer: TransferId,
    ) -> Vec<[u8; 64]> {
        let attempts = self.ledger.state.transfers[&transfer].attempts().unwrap();
        let work = SessionPurpose::Attempt { transfer, attempt: attempts.current.attempt };
        let indexes = 0..self.signers.len();
        let signers: Vec<_> =
            indexes.filter(|signer| wallet.signers.contains(&self.id(*signer))).collect();
        let rounds = self.run_session(wallet.key, work, &signers);
        self.combine_signatures(wallet.key, &self.payloads(transfer), &rounds).unwrap()
    }
}

/// Returns variants of a round's encrypted messages with one change each, and those of another
/// ceremony or session (`strange`), whose case is called `foreign`.
fn tampered_private_messages(
    honest: &[PrivateMessage],
    foreign: &'static str,
    strange: &[PrivateMessage],
    cluster: &Cluster,
) -> Vec<(&'static str, Vec<PrivateMessage>)> {
    let changed = |change: fn(&mut PrivateMessage)| {
        let mut private_messages = honest.to_vec();
        change(&mut private_messages[0]);
        private_messages
    };
    let mut from_another = honest.to_vec();
    from_another[0].sender = cluster.id(super::cluster::HSM);
    let mut for_another = honest.to_vec();
    for_another[0].receiver = cluster.id(2);
    let mut own = honest.to_vec();
    own[0].sender = cluster.id(0);
    let doubled = [honest, &honest[..1]].concat();
    vec![
        ("no-private-messages", Vec::new()),
        ("private-message-missing", honest[1..].to_vec()),
        ("private-message-twice", doubled),
        (
            "private-message-changed",
            changed(|private_message| *private_message.ciphertext.0.last_mut().unwrap() ^= 1),
        ),
        (
            "private-message-cut-short",
            changed(|private_message| private_message.ciphertext.0.truncate(40)),
        ),
        ("private-message-empty", changed(|private_message| private_message.ciphertext.0.clear())),
        ("private-message-of-stranger", from_another),
        ("private-message-for-another", for_another),
        ("private-message-of-its-own", own),
        (foreign, strange.to_vec()),
    ]
}

/// Runs a whole ceremony. Before each round, invalid messages are refused without consuming
/// anything.
#[test]
fn ceremony_rounds_refuse_messages_of_other_ceremonies() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    for (prefix, protocol) in PROTOCOLS {
        let id = |case: &str| format!("{prefix}-{case}");
        let other = cluster.request_key(protocol, &PARTICIPANTS, true);
        let others = cluster.run_until_private_messages(other).messages;
        let strange = cluster.messages_for(0, &others).private_messages;
        let key = cluster.request_key(protocol, &PARTICIPANTS, true);
        let work = SessionPurpose::Ceremony { key };
        let none = Bytes::default();
        let mut before = ProtocolMessages::default();
        for round in 1..=MAX_ROUNDS {
            let honest = cluster.messages_for(0, &before);
            if !honest.private_messages.is_empty() {
                let foreign = "private-message-of-another-ceremony";
                for (case, private_messages) in
                    tampered_private_messages(&honest.private_messages, foreign, &strange, &cluster)
                {
                    let messages =
                        ProtocolMessages { private_messages, ..ProtocolMessages::default() };
                    let response =
                        send_round(&mut cluster.synced_signer(0), work, &none, round, messages);
                    assert_response(&id(case), &response);
                    cluster.assert_still_signs();
                }
                let ahead =
                    send_round(&mut cluster.synced_signer(0), work, &none, round + 1, honest);
                assert_response(&id("round-too-far"), &ahead);
                cluster.assert_still_signs();
            }
            let (messages, ended) = cluster.run_round(&PARTICIPANTS, work, &none, round, &before);
            if !ended.is_empty() {
                cluster.record_confirmations(
                    key,
                    ended.into_iter().map(|(_, response)| response).collect(),
                );
                break;
            }
            // If a signer is asked again, for example after a lost response, it repeats its
            // messages.
            let (again, _) =
                cluster.run_round(&PARTICIPANTS, work, &none, round, &ProtocolMessages::default());
            assert_eq!(
                (&again.broadcasts, &again.private_messages),
                (&messages.broadcasts, &messages.private_messages)
            );
            if !messages.broadcasts.is_empty() {
                // The next round starts when the log has all messages of this one.
                let private_messages = cluster.messages_for(0, &messages);
                let early = send_round(
                    &mut cluster.synced_signer(0),
                    work,
                    &none,
                    round + 1,
                    private_messages,
                );
                assert_response(&id("round-that-log-does-not-show"), &early);
                cluster.assert_still_signs();
            }
            cluster.publish(key, round, &messages);
            before = messages;
        }
    }
}

/// For the protocols that can sign payments.
#[test]
fn signing_rounds_refuse_messages_of_other_sessions() {
    let mut cluster = Cluster::start(clock());
    cluster.control_wallet = Some(cluster.create_wallet(Network::LITECOIN_REGTEST));
    for (prefix, protocol) in PROTOCOLS {
        let network = match protocol {
            Protocol::FrostSecp256k1Tr => Network::LITECOIN_REGTEST,
            Protocol::Dkls23Secp256k1 => Network::ETHEREUM_DEV,
            _ => continue,
        };
        let id = |case: &str| format!("{prefix}-{case}");
        let wallet = cluster.create_wallet_with(network, protocol, &PARTICIPANTS, &SIGNERS);
        let transfer = wallet.signable_withdrawal(&mut cluster.ledger).intent.transfer;
        let work = SessionPurpose::Attempt { transfer, attempt: 1 };
        let first = random_session();
        let second = random_session();
        for (case, session) in [("no-session", vec![]), ("short-session", vec![3; 15])] {
            let response = send_round(
                &mut cluster.synced_signer(0),
                work,
                &Bytes(session),
                1,
                ProtocolMessages::default(),
            );
            assert_response(&id(case), &response);
            cluster.assert_still_signs();
        }
        let (old, _) = cluster.run_round(&SIGNERS, work, &first, 1, &ProtocolMessages::default());
        let (messages, _) =
            cluster.run_round(&SIGNERS, work, &second, 1, &ProtocolMessages::default());
        let again = send_round(
            &mut cluster.synced_signer(0),
            work,
            &second,
            1,
            ProtocolMessages::default(),
        );
        assert_response(&id("session-begun-twice"), &again);
        cluster.assert_still_signs();
        let displaced = send_round(
            &mut cluster.synced_signer(0),
            work,
            &first,
            2,
            cluster.messages_for(0, &old),
        );
        assert_response(&id("session-before-last"), &displaced);
        cluster.assert_still_signs();

        let honest = cluster.messages_for(0, &messages);
        if !honest.private_messages.is_empty() {
            let strange = cluster.messages_for(0, &old).private_messages;
            let foreign = "private-message-of-another-session";
            for (case, private_messages) in
                tampered_private_messages(&honest.private_messages, foreign, &strange, &cluster)
            {
                let tampered = ProtocolMessages { private_messages, ..honest.clone() };
                assert_response(
                    &id(case),
                    &send_round(&mut cluster.synced_signer(0), work, &second, 2, tampered),
                );
                cluster.assert_still_signs();
            }
        }
        let ahead = send_round(&mut cluster.synced_signer(0), work, &second, 3, honest.clone());
        assert_response(&id("round-too-far"), &ahead);
        cluster.assert_still_signs();
        for other in [
            SessionPurpose::Attempt { transfer, attempt: 2 },
            SessionPurpose::Change { key: wallet.key, epoch: 2 },
        ] {
            let response =
                send_round(&mut cluster.synced_signer(0), other, &second, 2, honest.clone());
            assert!(matches!(response, SignerResponse::Refused(_)), "{response:?}");
        }

        // The session still continues with its own messages, but not with those of round 1.
        let (next, others) = cluster.run_round(&SIGNERS, work, &second, 2, &messages);
        assert!(others.is_empty(), "{others:?}");
        let replayed = send_round(&mut cluster.synced_signer(0), work, &second, 2, honest.clone());
        assert_response(&id("round-twice"), &replayed);
        cluster.assert_still_signs();
        let stale = send_round(&mut cluster.synced_signer(0), work, &second, 3, honest);
        assert_response(&id("private-messages-of-round-before"), &stale);
        cluster.assert_still_signs();
        let mut rounds = vec![messages, next.clone()];
        let last = signing_rounds(protocol).unwrap();
        if last == 3 {
            let (sums, others) = cluster.run_round(&SIGNERS, work, &second, 3, &next);
            assert!(others.is_empty(), "{others:?}");
            rounds.push(sums);
        }
        // An altered partial signature makes no valid signature, and no signer combines them.
        let payloads = cluster.payloads(transfer);
        cluster.combine_signatures(wallet.key, &payloads, &rounds).unwrap();
        let sums = rounds.last_mut().unwrap();
        sums.broadcasts[1].message.0[10] ^= 1;
        let response =
            send_round(&mut cluster.synced_signer(0), work, &second, last + 1, sums.clone());
        assert_response(&id("changed-sum"), &response);
        cluster.assert_still_signs();
        assert!(cluster.combine_signatures(wallet.key, &payloads, &rounds).is_err());

        // After a restart the session is lost, and another one signs.
        let third = random_session();
        let (messages, _) =
            cluster.run_round(&SIGNERS, work, &third, 1, &ProtocolMessages::default());
        cluster.restart(1);
        let forgotten = cluster.messages_for(1, &messages);
        let forgotten = send_round(&mut cluster.synced_signer(1), work, &third, 2, forgotten);
        assert_response(&id("session-from-before-restart"), &forgotten);
        cluster.assert_still_signs();
        let signatures = cluster.threshold_sign(&wallet, transfer);
        cluster.assemble(transfer, &signatures);
    }
}
