//! Runs the threshold protocols' ceremonies and signing sessions round by round, as the server
//! does. Tests use these steps to reach the round in which they tamper with a message.

use strongroom_chains::threshold::{
    ByParticipant, CombineError, PublicKey, SigningPayload, combine, signing_rounds,
};
use strongroom_chains::{TransferContext, check};
use strongroom_domain::key::{Protocol, RoundPublished};
use strongroom_domain::protocol::{
    PrivateMessage, SessionPurpose, SignerBroadcast, SignerRequest, SignerResponse,
};
use strongroom_domain::{Bytes, Command, KeyId, SignerId, TransferId, approval_message};
use strongroom_domain_testkit::{builders::log_id, names::clock};
use strongroom_signer_testkit::TestWallet;

use super::cluster::Cluster;
use super::link::Link;

/// The threshold protocols.
pub(super) const PROTOCOLS: [Protocol; 3] =
    [Protocol::FrostSecp256k1Tr, Protocol::FrostEd25519, Protocol::Dkls23Secp256k1];

/// The signers that hold the shares of a 2-of-3 key.
pub(super) const PARTICIPANTS: [usize; 3] = [0, 1, 2];
/// The two participants that sign.
pub(super) const SIGNERS: [usize; 2] = [0, 1];

/// More rounds than any protocol has.
pub(super) const MAX_ROUNDS: u16 = 8;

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
                (published.map_or_default(|published| published.package), private_messages)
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

/// A new session ID.
pub(super) fn random_session() -> Bytes {
    Bytes(rand::random::<[u8; 16]>().to_vec())
}

/// Sends a signer the previous round's messages, and returns its response for `round`.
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

/// A ceremony that has stopped before the first round that needs private messages.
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
