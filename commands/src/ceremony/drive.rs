//! Runs a key ceremony. If every signer holds the whole key, one signer generates it and the others
//! confirm their copies in turn. All other keys are generated in rounds, in which the signers
//! exchange messages through the server. Refreshes and reshares use the same rounds.
//!
//! The server keeps private messages in memory only. After a restart it replays all rounds, and
//! signers return the same responses.
//!
//! An *epoch* numbers one attempt to generate shares. Broadcasts go through the event log, and
//! signers act on an entry only after enough *witnesses* (signers and outside parties) have
//! cosigned a Merkle root that includes it.

use super::{
    Ceremonies, MAX_TRIES, Step,
    next::{Stop, by_receiver, more_severe, stop_after_response},
    step,
};
use crate::{
    CommandError, Request, reasons,
    signers::SignerCallError,
    worker::{Next, StepError},
};
use futures::future::join_all;
use std::collections::BTreeMap;
use strongroom_domain::{
    Actor, Bytes, Command, ErrorCode, KeyId, Reason, Refusal, SignerId,
    key::{Key, KeyScheme, MAX_ROUNDS, RoundPublished},
    protocol::{PrivateMessage, SessionPurpose, SignerRequest, SignerResponse},
    reason::{IntoReasonParam as _, ReasonParam},
};

/// Encrypted private messages, keyed by their sender or their receiver.
type PrivateMessages = BTreeMap<SignerId, Vec<PrivateMessage>>;

/// New shares of a key, which signers generate jointly over several rounds.
#[derive(Clone, Copy)]
pub(super) struct NewShares {
    pub(super) key: KeyId,
    pub(super) epoch: u32,
    pub(super) work: SessionPurpose,
}

impl Ceremonies {
    /// Runs the next step of a key generation ceremony.
    pub(super) async fn generate_key(&self, key: KeyId, state: &Key) -> Result<Next, StepError> {
        let Key::Ceremony(ceremony) = state else { return Ok(Next::Done) };
        let epoch = ceremony.epoch;
        let can_retry =
            ceremony.plan.protocol.scheme() == KeyScheme::Threshold && epoch <= MAX_TRIES;
        let (result, signers) = match step(state) {
            Step::Over => return Ok(Next::Done),
            Step::Alone(signer) => (self.run_alone(key, signer).await, vec![signer]),
            Step::Rounds(signers) => {
                let shares = NewShares { key, epoch, work: SessionPurpose::Ceremony { key } };
                (self.rounds(shares, &signers).await, signers)
            }
        };
        let result = match result {
            // A restarted signer has lost its secrets, and without them this run can't finish.
            Err(Stop::Restart(reason)) if can_retry => {
                tracing::warn!(%key, epoch, %reason, "retrying a key ceremony");
                let retry = Command::RetryCeremony { key, reason: reason.clone() };
                self.record(retry, Actor::Worker).await.and(Err(Stop::wait(reason)))
            }
            Err(Stop::Restart(reason) | Stop::Fail { reason, culprit: None }) => {
                self.fail(key, reason).await
            }
            Err(Stop::Fail { reason, culprit: Some(id) }) => {
                self.fail(key, reasons::ceremony_culprit_identified(id, reason)).await
            }
            other => other,
        };
        match result.map_err(Stop::into_error) {
            Err(StepError::Unavailable(reason)) => self.signers.missing(reason, &signers),
            result => result.map(|()| Next::Continue),
        }
    }

    pub(super) async fn record(&self, command: Command, actor: Actor) -> Result<(), Stop> {
        match self.bus.execute(Request::new(command, actor)).await {
            Ok(_) => Ok(()),
            Err(CommandError::Refused(refusal)) => Err(stop_after_refusal(refusal)),
            Err(error) => Err(Stop::Error(error.into())),
        }
    }

    async fn fail(&self, key: KeyId, reason: Reason) -> Result<(), Stop> {
        tracing::error!(%key, %reason, "a key ceremony failed");
        self.record(Command::FailCeremony { key, reason }, Actor::Worker).await
    }

    /// Lists the witnesses that haven't cosigned this entry: signers by ID, so that they are
    /// rendered by label, and external witnesses by key name.
    fn missing_witnesses(&self, position: u64) -> Vec<ReasonParam> {
        let health = self.checkpoints.health();
        self.bus.read(|state| {
            let signer = |name: &str| {
                let governance = state.governance.in_force().ok()?;
                governance.signers.keys().copied().find(|id| governance.witness_name(*id) == name)
            };
            let missing = health.missing_witnesses(position);
            missing
                .map(|name| signer(name).map_or_else(|| name.into_param(), SignerId::into_param))
                .collect()
        })
    }

    /// Sends a request to a signer, once the signer has read the whole log and as many witnesses as
    /// the key requires have cosigned it. The log contains the broadcasts of earlier rounds.
    async fn request(
        &self,
        key: KeyId,
        signer: SignerId,
        request: SignerRequest,
    ) -> Result<SignerResponse, Stop> {
        if self.bus.read(|state| state.keys.get(&key).and_then(Key::plan).is_none()) {
            return Err(Stop::wait(reasons::ceremony_no_longer_running()));
        }
        let at_least = self.checkpoints.wait_for_witnessed_head(key).await;
        let at_least = at_least.map_err(|error| {
            // The error's own reason isn't in the domain's catalog, so it can't go into the log.
            let missing = self.missing_witnesses(error.position);
            Stop::wait(
                reasons::ceremony_awaits_witnesses(error.position, missing)
                    .with_diagnostic(error.reason),
            )
        })?;
        self.signers.request(signer, &request, at_least).await.map_err(|error| match error {
            SignerCallError::Malformed { .. } => Stop::fail(error.reason()),
            SignerCallError::Unreachable { .. } | SignerCallError::Lost { .. } => {
                Stop::wait_for(signer)
            }
            SignerCallError::Unknown { .. }
            | SignerCallError::NeedsOfflineSession { .. }
            | SignerCallError::OtherLog { .. } => Stop::wait(error.reason()),
        })
    }

    /// Has a single signer generate the key or confirm its copy.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the last arm handles all other responses")]
    async fn run_alone(&self, key: KeyId, signer: SignerId) -> Result<(), Stop> {
        match self.request(key, signer, SignerRequest::BeginCeremony { key }).await? {
            SignerResponse::Confirmed { confirmed } => {
                let actor = Actor::Signer(confirmed.signer);
                self.record(Command::ConfirmKey { key, confirmed }, actor).await
            }
            other => Err(stop_after_response(signer, other)),
        }
    }

    /// Runs all rounds that generate this epoch's shares, starting from the first.
    pub(super) async fn rounds(&self, shares: NewShares, signers: &[SignerId]) -> Result<(), Stop> {
        let mut private_messages = BTreeMap::new();
        for round in 1..=MAX_ROUNDS {
            let messages_by_sender = self.round(shares, signers, round, private_messages).await?;
            if messages_by_sender.is_empty() {
                return Ok(());
            }
            private_messages = by_receiver(messages_by_sender);
        }
        Err(Stop::fail(reasons::ceremony_exceeded_rounds(MAX_ROUNDS)))
    }

    /// Runs one round. Records the broadcasts in the log and returns the private messages by
    /// sender. The result is empty once every participant has confirmed.
    async fn round(
        &self,
        shares: NewShares,
        signers: &[SignerId],
        round: u16,
        mut private_messages: PrivateMessages,
    ) -> Result<PrivateMessages, Stop> {
        let requests = signers.iter().map(|signer| {
            let request = SignerRequest::Step {
                work: shares.work,
                session: Bytes::default(),
                round,
                broadcasts: Vec::new(),
                private_messages: private_messages.remove(signer).unwrap_or_default(),
            };
            self.request(shares.key, *signer, request)
        });
        let responses = join_all(requests).await;
        let mut messages_by_sender = BTreeMap::new();
        let mut stop: Option<Stop> = None;
        for (signer, result) in signers.iter().copied().zip(responses) {
            let recorded = match result {
                Ok(response) => self.record_response(shares, signer, round, response).await,
                Err(no_response) => Err(no_response),
            };
            match recorded {
                Ok(Some(private_messages)) => {
                    messages_by_sender.insert(signer, private_messages);
                }
                Ok(None) => {}
                // Keep recording the other responses, and report the most severe reason.
                Err(other) => stop = Some(more_severe(stop, other)),
            }
        }
        stop.map_or(Ok(messages_by_sender), Err)
    }

    /// Records a signer's response. Returns its private messages, or `None` if it has finished.
    async fn record_response(
        &self,
        shares: NewShares,
        signer: SignerId,
        round: u16,
        response: SignerResponse,
    ) -> Result<Option<Vec<PrivateMessage>>, Stop> {
        let NewShares { key, epoch, work } = shares;
        let actor = Actor::Signer(signer);
        let is_requested = |published: &RoundPublished| {
            (published.signer, published.epoch, published.round) == (signer, epoch, round)
        };
        let confirm = match (work, response) {
            (_, SignerResponse::CeremonyStepped { published, private_messages })
                if published.as_ref().is_none_or(is_requested) =>
            {
                if let Some(published) = published {
                    self.record(Command::PublishRound { key, published }, actor).await?;
                }
                return Ok(Some(private_messages));
            }
            (SessionPurpose::Ceremony { .. }, SignerResponse::Confirmed { confirmed })
                if confirmed.signer == signer =>
            {
                Command::ConfirmKey { key, confirmed }
            }
            (SessionPurpose::Change { .. }, SignerResponse::EpochConfirmed { confirmed })
                if confirmed.signer == signer =>
            {
                Command::ConfirmEpoch { key, confirmed }
            }
            // The signer has seen in the log that the change is over, and this job soon will too.
            (SessionPurpose::Change { .. }, SignerResponse::Refused(refusal))
                if refusal.code == ErrorCode::SignerKey =>
            {
                return Err(Stop::wait(reasons::signer_problem(signer, refusal.reason)));
            }
            (_, other) => return Err(stop_after_response(signer, other)),
        };
        tracing::info!(%key, epoch, %signer, "a participant has its part of the key");
        self.record(confirm, actor).await?;
        Ok(None)
    }
}

/// Decides how the ceremony proceeds after the domain has refused a command.
#[expect(clippy::wildcard_enum_match_arm, reason = "waiting helps against no other rule")]
fn stop_after_refusal(refusal: Refusal) -> Stop {
    match refusal.code {
        // The ceremony is over, or a retry has begun. The job's next step reads the new state.
        ErrorCode::KeyState => Stop::wait(refusal.reason),
        ErrorCode::CeremonyDisagreement => Stop::Restart(refusal.reason),
        _ => Stop::fail(refusal.reason),
    }
}
