//! Plays the server's part for the benchmark: coordinates DKG, share refresh and signing sessions.
//! In each round it calls all participants at once, then relays their broadcasts and encrypted
//! private messages into the next round.

use strongroom_chains::threshold::{PublicKey, combine, signing_rounds};
use strongroom_chains::{SignedTx, SigningPayload, TransferContext, check, proof_of_possession};
use strongroom_domain::key::{KeyChange, Proven};
use strongroom_domain::protocol::{
    PrivateMessage, SessionPurpose, SignerBroadcast, SignerRequest, SignerResponse,
};
use strongroom_domain::transfer::AttemptSigned;
use strongroom_domain::{
    Bytes, Command, KeyId, ProposalId, SignerId, TransferId, approval_message, planned_change,
};
use strongroom_domain_testkit::{
    builders::log_id,
    names::{INITIATOR, clock},
};
use strongroom_signer_testkit::{LedgerExt as _, TestWallet};
use uuid::Uuid;

use super::cluster::Cluster;
use super::{Kind, Size};

impl Cluster {
    fn private_messages_to(
        &self,
        signer: usize,
        private_messages: &[PrivateMessage],
    ) -> Vec<PrivateMessage> {
        let id = self.ids[signer];
        private_messages
            .iter()
            .filter(|private_message| private_message.receiver == id)
            .cloned()
            .collect()
    }

    /// Returns a signer's index in the cluster.
    fn signer_index(&self, signer: SignerId) -> usize {
        self.ids.iter().position(|id| *id == signer).unwrap()
    }

    /// Proposes and approves a key with all signers as participants.
    pub(crate) fn request_key(&mut self, kind: Kind, (threshold, _): Size) -> KeyId {
        let (key, proposal) = self.ledger.propose_key(kind.protocol(), threshold, self.ids.clone());
        self.ledger.reach_quorum(proposal);
        self.update_signers();
        key
    }

    /// Runs the DKG for an approved key.
    pub(crate) fn create_key(&mut self, key: KeyId) {
        self.rounds(SessionPurpose::Ceremony { key });
    }

    /// Proposes and approves a share refresh. Returns the epoch (version) of the new shares.
    pub(crate) fn request_refresh(&mut self, key: KeyId) -> u32 {
        let none = std::collections::BTreeSet::new();
        let planned: KeyChange = planned_change(&self.ledger.state, key, none, None).unwrap();
        let proposal = ProposalId(Uuid::now_v7());
        let expires_at = self.ledger.now.plus_seconds(86_400);
        let request = Command::RequestKeyChange {
            proposal,
            change: planned,
            initiator: INITIATOR,
            expires_at,
        };
        self.ledger.run(request);
        self.ledger.reach_quorum(proposal);
        self.update_signers();
        let active = self.ledger.state.keys[&key].existing().unwrap();
        active.change.as_ref().unwrap().epoch
    }

    /// Runs an approved share refresh.
    pub(crate) fn refresh(&mut self, key: KeyId, epoch: u32) {
        self.rounds(SessionPurpose::Change { key, epoch });
    }

    /// Runs DKG or refresh rounds until all signers confirm the result. Broadcasts travel through
    /// the log, and private messages in the requests.
    fn rounds(&mut self, work: SessionPurpose) {
        let (SessionPurpose::Ceremony { key } | SessionPurpose::Change { key, .. }) = work else {
            panic!()
        };
        let mut previous_private_messages: Vec<PrivateMessage> = Vec::new();
        for round in 1.. {
            let request = |signer| {
                let private_messages = self.private_messages_to(signer, &previous_private_messages);
                let session = Bytes::default();
                (
                    signer,
                    SignerRequest::Step {
                        work,
                        session,
                        round,
                        broadcasts: Vec::new(),
                        private_messages,
                    },
                )
            };
            let requests = (0..self.ids.len()).map(request).collect();
            let mut private_messages = Vec::new();
            let mut published = false;
            let mut ended = 0;
            for response in self.request(requests) {
                match response {
                    SignerResponse::CeremonyStepped {
                        published: broadcast,
                        private_messages: sealed,
                    } => {
                        private_messages.extend(sealed);
                        if let Some(broadcast) = broadcast {
                            self.ledger.run(Command::PublishRound { key, published: broadcast });
                            published = true;
                        }
                    }
                    SignerResponse::Confirmed { confirmed } => {
                        self.ledger.run(Command::ConfirmKey { key, confirmed });
                        ended += 1;
                    }
                    SignerResponse::EpochConfirmed { confirmed } => {
                        self.ledger.run(Command::ConfirmEpoch { key, confirmed });
                        ended += 1;
                    }
                    other => panic!("round {round}: {other:?}"),
                }
            }
            if ended == self.ids.len() {
                return;
            }
            if published {
                self.update_signers();
            }
            previous_private_messages = private_messages;
        }
    }

    /// Runs a signing session for the transfer's first attempt, verifies the combined signatures,
    /// and assembles the transaction.
    pub(crate) fn sign(&mut self, wallet: &TestWallet, transfer: TransferId) -> AttemptSigned {
        let context = TransferContext::from_state(&self.ledger.state, transfer).unwrap();
        let payloads = check(&context, clock()).unwrap().sign;
        let work = SessionPurpose::Attempt { transfer, attempt: 1 };
        let signatures = self.run_session(wallet.key, &wallet.signers, work, &payloads);
        let context = TransferContext::from_state(&self.ledger.state, transfer).unwrap();
        let SignedTx { raw, id } = context.assemble(&signatures).unwrap();
        AttemptSigned { attempt: 1, raw, transaction: id }
    }

    /// Has the key's current shares sign their proof of possession, and records it.
    pub(crate) fn prove_possession(&mut self, key: KeyId, signers: &[SignerId]) {
        self.update_signers();
        let active = self.ledger.state.keys[&key].existing().unwrap();
        let (log, epoch) = (log_id(&self.ledger.state), active.epoch);
        let text = approval_message::proof_of_possession(log, key, epoch, &active.public_key);
        let payload = proof_of_possession::payload(active.plan.protocol, epoch, &text);
        let signed =
            self.run_session(key, signers, SessionPurpose::Proof { key, epoch }, &[payload]);
        let signatures = vec![Bytes(signed.concat())];
        self.ledger.run(Command::ProveKey { key, proven: Proven { epoch, signatures } });
    }

    fn run_session(
        &mut self,
        key: KeyId,
        signers: &[SignerId],
        work: SessionPurpose,
        payloads: &[SigningPayload],
    ) -> Vec<[u8; 64]> {
        let active = self.ledger.state.keys[&key].existing().unwrap().clone();
        let session = Bytes(Uuid::new_v4().as_bytes().to_vec());
        let signer_indexes: Vec<usize> =
            signers.iter().map(|signer| self.signer_index(*signer)).collect();
        let mut previous_broadcasts = Vec::<SignerBroadcast>::new();
        let mut previous_private_messages = Vec::<PrivateMessage>::new();
        let mut broadcasts = Vec::new();
        for round in 1..=signing_rounds(active.plan.protocol).unwrap() {
            let request = |signer_index: &usize| {
                let private_messages =
                    self.private_messages_to(*signer_index, &previous_private_messages);
                let session = session.clone();
                let broadcasts = previous_broadcasts.clone();
                (
                    *signer_index,
                    SignerRequest::Step { work, session, round, broadcasts, private_messages },
                )
            };
            let requests = signer_indexes.iter().map(request).collect();
            let mut round_broadcasts = Vec::new();
            let mut next = Vec::new();
            for (signer, response) in signers.iter().copied().zip(self.request(requests)) {
                let SignerResponse::Stepped { message, private_messages } = response else {
                    panic!("{response:?}")
                };
                next.extend(private_messages);
                round_broadcasts.push(SignerBroadcast { signer, message });
            }
            let numbered = |broadcast: &SignerBroadcast| {
                (active.index_of(broadcast.signer).unwrap(), broadcast.message.0.clone())
            };
            broadcasts.push(round_broadcasts.iter().map(numbered).collect());
            (previous_broadcasts, previous_private_messages) = (round_broadcasts, next);
        }
        combine(PublicKey::from(&active), payloads, &broadcasts).unwrap()
    }
}

/// Builds the request for one round of FROST signing. Round 2 needs both signers' round 1
/// broadcasts.
pub(crate) fn frost_round(
    transfer: TransferId,
    session: &Bytes,
    round: u16,
    broadcasts: Vec<SignerBroadcast>,
) -> SignerRequest {
    let work = SessionPurpose::Attempt { transfer, attempt: 1 };
    let session = session.clone();
    SignerRequest::Step { work, session, round, broadcasts, private_messages: Vec::new() }
}
