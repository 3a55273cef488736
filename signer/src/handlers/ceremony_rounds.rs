//! Runs the rounds of an MPC ceremony: a DKG or, on behalf of `change.rs`, a refresh or reshare.
//!
//! Round 1 is the [`KeyExchange`], and the threshold protocol's own rounds follow it.
//!
//! The server requests each round in turn. From round 2 on, a participant consumes the previous
//! round's messages. Private messages arrive encrypted in the request, while broadcasts are read
//! from the log so that all participants see the same ones. Rounds are idempotent: a repeated
//! request gets the same response. An *epoch* numbers a generation of a key's shares, starting at
//! 1.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use sha2::{Digest, Sha256};
use strongroom_domain::{
    Bytes, ErrorCode, KeyId, Refusal, SignerId, State,
    key::{Key, Protocol},
    protocol::{PrivateMessage, SessionPurpose, SignerResponse},
    reasons,
};
use strongroom_secrets::{Secret, sync_directory};

use super::{
    Signer, SignerRequestError, corrupt,
    messages::{SessionContext, unique_session_id},
    not_a_participant, refuse, unavailable,
};
use crate::{
    channel::{CeremonyChannels, Channels, KeyExchange},
    required_positions::RequiredPositions,
    shares::{ShareName, StoredShare},
    threshold::{
        self, ByParticipant, CeremonyInput, CeremonyPlan, KeyShare, Round, RoundError, RoundInput,
        RoundOutcome, RoundOutput, ThresholdProtocol,
    },
};

/// How many ceremonies stay in memory to serve repeated requests, each with up to a megabyte of
/// messages. Beyond that, a finished one is evicted, or else the oldest, which must then be
/// retried.
const MAX_CEREMONIES: usize = 16;

/// Ceremonies in progress. They exist only in memory, so a restart loses their secrets.
#[derive(Default)]
pub(super) struct Ceremonies {
    /// Each ceremony with a sequence number, which orders them by start.
    running: BTreeMap<ShareName, (u64, Arc<Mutex<RunningCeremony>>)>,
    /// The last sequence number issued.
    begun: u64,
}

/// This signer's in-memory state of one ceremony.
#[derive(Default)]
struct RunningCeremony {
    /// `None` before the start and after the end.
    stage: Option<Stage>,
    /// This signer's response in each round so far.
    sent: Vec<SignerResponse>,
}

/// What a ceremony waits for. It owns all of the ceremony's secrets, so dropping it erases them.
enum Stage {
    /// The other participants' channel keys, without which the protocol's first messages can't be
    /// sent.
    Exchanging(KeyExchange, Box<dyn Round>, RoundOutput),
    /// The messages of one of the protocol's rounds.
    Running(CeremonyChannels, Box<dyn Round>),
    /// Another attempt to write the new share to disk.
    Unstored(StoredShare),
}

/// A ceremony's parameters and broadcasts, as read from the log.
pub(super) struct CeremonyTask {
    pub(super) work: SessionPurpose,
    pub(super) protocol: &'static dyn ThresholdProtocol,
    /// The name under which the new share is stored.
    pub(super) share_name: ShareName,
    pub(super) participants: BTreeMap<u16, SignerId>,
    /// The broadcasts, by round and sender.
    pub(super) rounds: BTreeMap<u16, BTreeMap<SignerId, Bytes>>,
}

impl CeremonyTask {
    /// Returns the ceremony's context without a session. For private messages, add
    /// [`Self::session`].
    pub(super) fn context(&self) -> SessionContext<'_> {
        let work = self.work;
        let protocol = self.protocol.protocol();
        SessionContext { work, session: &NO_SESSION, protocol, participants: &self.participants }
    }

    /// Returns the session value to which a round's private messages are bound: the transcript of
    /// all earlier broadcasts. Participants that saw different ones can't decrypt each other's
    /// messages, and so can't mistake each other for cheaters.
    fn session(&self, round: u16) -> Bytes {
        let broadcasts = (1..round).filter_map(|earlier| self.broadcasts(earlier).ok()).flatten();
        Bytes(broadcasts.flat_map(|(_, broadcast)| Sha256::digest(broadcast)).collect())
    }

    /// Returns a round's broadcasts from the log, or refuses if any are missing.
    fn broadcasts(&self, round: u16) -> Result<ByParticipant<Vec<u8>>, Refusal> {
        let sent = |(number, signer): (&u16, _)| {
            Some((*number, self.rounds.get(&round)?.get(signer)?.0.clone()))
        };
        let broadcasts: Option<_> = self.participants.iter().map(sent).collect();
        broadcasts.ok_or_else(|| {
            Refusal::new(ErrorCode::SignerLogBehind, reasons::signer_log_lacks_round(round))
        })
    }

    /// Returns whether the log contains `signer`'s round 1 broadcast.
    fn has_begun(&self, signer: SignerId) -> bool {
        self.rounds.get(&1).is_some_and(|sent| sent.contains_key(&signer))
    }
}

impl Ceremonies {
    /// Drops the ceremonies that the log has completed, retried or abandoned. An unfinished one
    /// holds its ephemeral key and a copy of the old share, which must not outlive it.
    pub(super) fn evict_ended(&mut self, state: &State) {
        self.running.retain(|name, _| match state.keys.get(&KeyId(name.key)) {
            Some(Key::Ceremony(ceremony)) => ceremony.epoch == name.epoch,
            Some(Key::Active(active) | Key::Quarantined(active)) => {
                active.change_in_progress(name.epoch).is_ok()
            }
            Some(Key::Unknown | Key::Requested(_) | Key::Failed) | None => false,
        });
    }

    /// Returns the state of a ceremony, creating it (and evicting another) if necessary.
    fn get(&mut self, name: ShareName) -> Arc<Mutex<RunningCeremony>> {
        if self.running.len() >= MAX_CEREMONIES && !self.running.contains_key(&name) {
            let evicted = self.running.iter().min_by_key(|(_, (begun, ceremony))| {
                // A locked ceremony is in use.
                let has_ended = ceremony.try_lock().is_ok_and(|ceremony| ceremony.has_ended());
                (!has_ended, *begun)
            });
            if let Some(name) = evicted.map(|(name, _)| *name) {
                self.running.remove(&name);
            }
        }
        self.begun = self.begun.saturating_add(1);
        let begun = self.begun;
        let (_, ceremony) = self.running.entry(name).or_insert_with(|| (begun, Arc::default()));
        Arc::clone(ceremony)
    }
}

impl RunningCeremony {
    /// Returns whether the ceremony has stored its share or failed.
    fn has_ended(&self) -> bool {
        self.stage.is_none() && !self.sent.is_empty()
    }
}

impl Signer {
    pub(super) fn ceremonies(&self) -> MutexGuard<'_, Ceremonies> {
        self.ceremonies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs one DKG round. After the last round, responds with the signed key confirmation.
    pub(super) fn generate_share(
        &self,
        key: KeyId,
        round: u16,
        encrypted: &[PrivateMessage],
    ) -> Result<SignerResponse, SignerRequestError> {
        let position = if round == 1 {
            RequiredPositions::for_ceremony_start
        } else {
            RequiredPositions::for_ceremony_rounds
        };
        let (ceremony, own_id) = self.approved_ceremony(key, position)?;
        let plan = &ceremony.plan;
        let protocol = threshold_protocol(plan.protocol)?;
        let task = CeremonyTask {
            work: SessionPurpose::Ceremony { key },
            protocol,
            share_name: self.share_name(key, ceremony.epoch),
            participants: (1..).zip(plan.participants.iter().copied()).collect(),
            rounds: ceremony.rounds.clone(),
        };
        let plan = CeremonyPlan {
            id: unique_session_id(task.work, &Bytes(ceremony.epoch.to_be_bytes().into())),
            own_id,
            participants: task.participants.keys().copied().collect(),
            threshold: plan.threshold,
            joining: None,
            helpers: std::collections::BTreeSet::new(),
        };
        let start = || {
            let started = protocol.start_ceremony(CeremonyInput::NewKey, &plan);
            started.map_err(|error| ceremony_error(&error, &task.context()))
        };
        match self.ceremony_round(&task, round, encrypted, start)? {
            CeremonyProgress::Sent(response) => Ok(*response),
            CeremonyProgress::Share(share) => self.confirm_key(
                key,
                ceremony.epoch,
                Bytes(share.public_key()),
                Bytes(share.public_key_package()),
            ),
        }
    }

    /// Runs one round of a ceremony. The last round returns the new share, once it is durable.
    ///
    /// `encrypted` holds the previous round's private messages. `start` is called to begin round 1.
    pub(super) fn ceremony_round(
        &self,
        task: &CeremonyTask,
        round: u16,
        encrypted: &[PrivateMessage],
        start: impl FnOnce() -> Result<(Box<dyn Round>, RoundOutput), SignerRequestError>,
    ) -> Result<CeremonyProgress, SignerRequestError> {
        let ceremony = self.ceremonies().get(task.share_name);
        // Serializes the requests of this ceremony without blocking other ceremonies.
        let mut ceremony = ceremony.lock().unwrap_or_else(PoisonError::into_inner);
        let index = usize::from(round).checked_sub(1);
        let sent = index.and_then(|index| ceremony.sent.get(index));
        // Replay the earlier response: other participants may already have those messages, and
        // fresh ones wouldn't match.
        if let Some(response) = sent.cloned() {
            return Ok(CeremonyProgress::Sent(Box::new(response)));
        }
        // The share may already be on disk if the confirmation was lost.
        if let Some(share) = self.stored_share(task)? {
            ceremony.stage = None;
            return Ok(CeremonyProgress::Share(share));
        }
        if index != Some(ceremony.sent.len()) {
            return refuse(ErrorCode::SignerProtocol, reasons::mpc_ceremony_state_missing(round));
        }
        self.require_encryption()?;
        match ceremony.stage.take() {
            Some(stage) => self.advance(task, &mut ceremony, stage, round, encrypted),
            None if round > 1 => {
                refuse(ErrorCode::SignerProtocol, reasons::mpc_ceremony_already_failed())
            }
            None if task.has_begun(self.id) => {
                refuse(ErrorCode::SignerProtocol, reasons::mpc_ceremony_interrupted())
            }
            None => {
                // Start the protocol before publishing anything. If this signer's share has yet to
                // be restored from a backup, that fails here. Restoring needs a restart, which
                // would lose the secrets behind a published broadcast.
                let (first, output) = start()?;
                let exchange = KeyExchange::generate();
                let sent =
                    self.send(task, &mut ceremony, round, exchange.broadcast(), Vec::new())?;
                ceremony.stage = Some(Stage::Exchanging(exchange, first, output));
                Ok(sent)
            }
        }
    }

    /// Consumes the messages of the round before `round`, and produces this signer's next messages
    /// or its share. A missing or undecryptable message restores `stage`, so that the request can
    /// be retried.
    fn advance(
        &self,
        task: &CeremonyTask,
        ceremony: &mut RunningCeremony,
        stage: Stage,
        round: u16,
        encrypted: &[PrivateMessage],
    ) -> Result<CeremonyProgress, SignerRequestError> {
        let previous = round.saturating_sub(1);
        let messages = match &stage {
            Stage::Exchanging(..) => task
                .broadcasts(previous)
                .map(|keys| (keys, ByParticipant::new()))
                .map_err(Into::into),
            Stage::Running(channels, waiting) => {
                self.ceremony_messages(task, &channels.ceremony, previous, encrypted, &**waiting)
            }
            Stage::Unstored(_) => Ok(Default::default()),
        };
        let (broadcasts, private_messages) = match messages {
            Ok(messages) => messages,
            Err(error) => {
                ceremony.stage = Some(stage);
                return Err(error);
            }
        };
        let failed = |error| {
            tracing::error!(%error, signer = %self.id, "a ceremony failed");
            ceremony_error(&error, &task.context())
        };
        let received = RoundInput { broadcasts: &broadcasts, private_messages: &private_messages };
        let (channels, outcome) = match stage {
            Stage::Exchanging(exchange, first, output) => {
                let own_id = task.context().number(self.id).ok_or_else(not_a_participant)?;
                let channels = exchange.finish(own_id, &broadcasts).map_err(failed)?;
                (channels, RoundOutcome::Continue(first, output))
            }
            Stage::Running(channels, waiting) => {
                (channels, waiting.finish(&received).map_err(failed)?)
            }
            Stage::Unstored(stored) => return self.store(task, ceremony, stored),
        };
        match outcome {
            RoundOutcome::Continue(next, RoundOutput { broadcast, private_messages }) => {
                let session = task.session(round);
                let context = SessionContext { session: &session, ..task.context() };
                let encrypted =
                    self.encrypt_messages(&channels.ceremony, &context, round, &private_messages)?;
                let sent = self.send(task, ceremony, round, broadcast, encrypted)?;
                ceremony.stage = Some(Stage::Running(channels, next));
                Ok(sent)
            }
            RoundOutcome::NewShare(share) => {
                self.store(task, ceremony, StoredShare { share, channels: channels.epoch })
            }
            RoundOutcome::PartialSignatures(_) => Err(corrupt(reasons::mpc_outcome_unexpected())),
        }
    }

    /// Builds a round's response, and keeps it for repeated requests.
    fn send(
        &self,
        task: &CeremonyTask,
        ceremony: &mut RunningCeremony,
        round: u16,
        broadcast: Vec<u8>,
        private_messages: Vec<PrivateMessage>,
    ) -> Result<CeremonyProgress, SignerRequestError> {
        let ShareName { key, epoch, .. } = task.share_name;
        let published = (!broadcast.is_empty())
            .then(|| self.sign_broadcast(KeyId(key), epoch, round, broadcast))
            .transpose()?;
        let response = SignerResponse::CeremonyStepped { published, private_messages };
        ceremony.sent.push(response.clone());
        Ok(CeremonyProgress::Sent(Box::new(response)))
    }

    /// Loads the new share if an earlier request has already stored it.
    fn stored_share(
        &self,
        task: &CeremonyTask,
    ) -> Result<Option<Arc<dyn KeyShare>>, SignerRequestError> {
        if !task.share_name.path(&self.directory).exists() {
            return Ok(None);
        }
        if !task.has_begun(self.id) {
            return Err(from_abandoned_log(task.share_name.epoch));
        }
        // After a crash, the file's directory entry may not have been fsynced yet.
        sync_directory(&self.directory).map_err(unavailable)?;
        let stored =
            task.share_name.load(&self.sealer, &self.directory, task.protocol.protocol())?;
        Ok(Some(stored.share))
    }

    /// Stores the new share. On failure it stays in memory, so that repeating the request retries
    /// the write. A crash before this point requires retrying the whole ceremony.
    fn store(
        &self,
        task: &CeremonyTask,
        ceremony: &mut RunningCeremony,
        stored: StoredShare,
    ) -> Result<CeremonyProgress, SignerRequestError> {
        let protocol = task.protocol.protocol();
        if let Err(error) = task.share_name.store(&self.sealer, &self.directory, protocol, &stored)
        {
            ceremony.stage = Some(Stage::Unstored(stored));
            return Err(unavailable(error));
        }
        Ok(CeremonyProgress::Share(stored.share))
    }

    /// Collects the messages that `waiting` expects: broadcasts from the log, and private messages
    /// from the request.
    fn ceremony_messages(
        &self,
        task: &CeremonyTask,
        channels: &Channels,
        round: u16,
        encrypted: &[PrivateMessage],
        waiting: &dyn Round,
    ) -> Result<(ByParticipant<Vec<u8>>, ByParticipant<Secret>), SignerRequestError> {
        let expected = waiting.expected_senders();
        let broadcasts = if expected.broadcasts.is_empty() {
            ByParticipant::new()
        } else {
            task.broadcasts(round)?
        };
        let session = task.session(round);
        let context = SessionContext { session: &session, ..task.context() };
        let private_messages = self.decrypt_messages(channels, &context, round, encrypted)?;
        let received = RoundInput { broadcasts: &broadcasts, private_messages: &private_messages };
        match expected.check(&received) {
            Ok(()) => Ok((broadcasts, private_messages)),
            Err(error) => refuse(ErrorCode::SignerProtocol, error.reason()),
        }
    }
}

/// Returns the implementation of `protocol`, or refuses if this signer was built without it.
pub(super) fn threshold_protocol(
    protocol: Protocol,
) -> Result<&'static dyn ThresholdProtocol, Refusal> {
    let reason = || reasons::signer_protocol_unsupported(protocol.name());
    threshold::protocol(protocol).ok_or_else(|| Refusal::new(ErrorCode::SignerProtocol, reason()))
}

/// Returns the error for a share that is on disk although the log shows no round 1 from this
/// signer.
///
/// Such a share predates a log rollback, and the other signers may hold shares that were never
/// agreed on.
fn from_abandoned_log(epoch: u32) -> SignerRequestError {
    SignerRequestError::Unavailable(format!(
        "this signer has a share of epoch {epoch} from before the log was rolled back: retry the \
         change, which then gets the next epoch"
    ))
}

/// The empty session ID. The server assigns none to a ceremony, because key and epoch identify it.
pub(super) static NO_SESSION: Bytes = Bytes(Vec::new());

/// The result of one ceremony round.
pub(super) enum CeremonyProgress {
    /// The response with this signer's messages. Another round follows.
    Sent(Box<SignerResponse>),
    /// The ceremony is complete, and this share is on disk.
    Share(Arc<dyn KeyShare>),
}

/// Converts a ceremony error.
///
/// Every message is authenticated, so a culprit can be named. It isn't banned, though, because
/// after a log rollback the server could replay a broadcast from an earlier run of the same epoch.
pub(super) fn ceremony_error(
    error: &RoundError,
    context: &SessionContext<'_>,
) -> SignerRequestError {
    let refused = |code| SignerRequestError::Refused(Refusal::new(code, error.reason()));
    match error {
        RoundError::WrongSenders => refused(ErrorCode::SignerProtocol),
        RoundError::Invalid(_) => refused(ErrorCode::CeremonyPlan),
        RoundError::OwnMessageAltered
        | RoundError::Malformed(_)
        | RoundError::Culprit { .. }
        | RoundError::Failed(_)
        | RoundError::Corrupt(_) => {
            let culprit = error.culprit().and_then(|number| context.signer(number));
            SignerRequestError::Corrupt(error.reason(), culprit)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use strongroom_domain::{Bytes, Command, KeyId, SignerId, protocol::SessionPurpose};
    use strongroom_domain_testkit::{
        commands::frost_plan,
        genesis::simulated_signer,
        names::{any_failure, clock},
    };
    use strongroom_signer_testkit::{LedgerExt as _, ledger_for};
    use uuid::Uuid;

    use super::{Ceremonies, CeremonyTask, ShareName};
    use crate::{dkls::Dkls23, threshold::tests::harness::name};

    #[test]
    fn an_abandoned_run_leaves_no_secrets_in_memory() {
        let mut ledger = ledger_for((1..=3).map(simulated_signer).collect(), clock());
        let plan = frost_plan();
        let (key, proposal) = ledger.propose_key(plan.protocol, 2, plan.participants);
        ledger.reach_quorum(proposal);
        let mut ceremonies = Ceremonies::default();
        let retry = Command::RetryCeremony { key, reason: any_failure() };
        let fail = Command::FailCeremony { key, reason: any_failure() };
        for (epoch, end) in [(1, retry), (2, fail)] {
            let secrets =
                Arc::downgrade(&ceremonies.get(ShareName { key: key.0, ..name(1, epoch) }));
            ceremonies.evict_ended(&ledger.state);
            assert!(secrets.upgrade().is_some());
            ledger.run(end);
            ceremonies.evict_ended(&ledger.state);
            assert!(secrets.upgrade().is_none());
        }
    }

    #[test]
    fn a_repeated_ceremony_encrypts_for_another_session() {
        let signer = SignerId(Uuid::nil());
        let task = |broadcast: u8| CeremonyTask {
            work: SessionPurpose::Change { key: KeyId(Uuid::nil()), epoch: 2 },
            protocol: &Dkls23,
            share_name: name(1, 2),
            participants: [(1, signer)].into(),
            rounds: [(1, [(signer, Bytes(vec![broadcast]))].into())].into(),
        };
        for round in [2, 3] {
            assert_ne!(task(1).session(round), task(2).session(round));
        }
    }
}
