//! The rounds of a ceremony, which generates a key or changes its shares. From the second round on,
//! each participant responds to the messages of the round before. The server's request contains the
//! private ones. Broadcasts come from the log, so that all participants see the same ones. If a
//! round is ordered again, the signer gives the same response.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use sha2::{Digest, Sha256};
use strongroom_domain::{
    Bytes, ErrorCode, KeyId, Refusal, SignerId,
    key::Protocol,
    protocol::{PrivateMessage, SessionPurpose, SignerResponse},
};
use strongroom_secrets::{Secret, sync_directory};

use super::{
    Signer, SignerRequestError, corrupt,
    messages::{SessionContext, unique_session_id},
    refuse, unavailable,
};
use crate::{
    evidence::RequiredPositions,
    shares::ShareName,
    threshold::{
        self, ByParticipant, CeremonyInput, CeremonyPlan, KeyShare, Round, RoundError, RoundInput,
        RoundOutcome, RoundOutput, ThresholdProtocol,
    },
};

/// Ceremonies stay in memory for repeated requests, each with up to a megabyte of messages. If there
/// are more, a finished one is forgotten, or else the oldest, which must then be retried.
const MAX_CEREMONIES: usize = 16;

/// Ceremonies in progress. They exist only in memory, so a restart loses their secrets.
#[derive(Default)]
pub(super) struct Ceremonies {
    /// Each with its number in the order in which they began.
    running: BTreeMap<SessionPurpose, (u64, Arc<Mutex<RunningCeremony>>)>,
    /// The number of the latest ceremony.
    begun: u64,
}

#[derive(Default)]
struct RunningCeremony {
    round: Option<Box<dyn Round>>,
    /// This signer's broadcast and private messages of each round.
    sent: Vec<(Bytes, Vec<PrivateMessage>)>,
    /// The new share, until it is on disk.
    unstored: Option<Arc<dyn KeyShare>>,
}

/// A ceremony as the log describes it.
pub(super) struct CeremonyTask {
    pub(super) work: SessionPurpose,
    pub(super) protocol: &'static dyn ThresholdProtocol,
    /// The new share.
    pub(super) share_name: ShareName,
    pub(super) participants: BTreeMap<u16, SignerId>,
    /// The broadcasts of each round.
    pub(super) rounds: BTreeMap<u16, BTreeMap<SignerId, Bytes>>,
}

impl CeremonyTask {
    pub(super) fn context(&self) -> SessionContext<'_> {
        let work = self.work;
        let protocol = self.protocol.protocol();
        SessionContext { work, session: &NO_SESSION, protocol, participants: &self.participants }
    }

    /// The session that the private messages of a round are encrypted for. After a rollback, the
    /// log can repeat a ceremony with the same key and epoch. The random broadcasts of round 1 tell
    /// the two apart, so that an old message can't make its honest sender look like a cheater.
    fn session(&self, round: u16) -> Bytes {
        let broadcasts = self.broadcasts(1).filter(|_| round > 1).unwrap_or_default();
        Bytes(broadcasts.into_values().flat_map(Sha256::digest).collect())
    }

    /// The log's broadcasts of a round, or `None` if some are missing.
    fn broadcasts(&self, round: u16) -> Option<ByParticipant<Vec<u8>>> {
        let sent = self.rounds.get(&round)?;
        self.participants
            .iter()
            .map(|(number, signer)| Some((*number, sent.get(signer)?.0.clone())))
            .collect()
    }

    fn has_begun(&self, signer: SignerId) -> bool {
        self.rounds.get(&1).is_some_and(|sent| sent.contains_key(&signer))
    }
}

impl Ceremonies {
    /// Finds a ceremony, or begins one.
    fn get(&mut self, work: SessionPurpose) -> Arc<Mutex<RunningCeremony>> {
        if self.running.len() >= MAX_CEREMONIES && !self.running.contains_key(&work) {
            let min_needed = self.running.iter().min_by_key(|(_, (begun, ceremony))| {
                // A locked ceremony is in use.
                let is_over = ceremony.try_lock().is_ok_and(|ceremony| ceremony.is_over());
                (!is_over, *begun)
            });
            if let Some(work) = min_needed.map(|(work, _)| *work) {
                self.running.remove(&work);
            }
        }
        self.begun = self.begun.saturating_add(1);
        let begun = self.begun;
        let (_, ceremony) = self.running.entry(work).or_insert_with(|| (begun, Arc::default()));
        Arc::clone(ceremony)
    }
}

impl RunningCeremony {
    /// Whether the share is on disk, or the ceremony failed.
    fn is_over(&self) -> bool {
        self.round.is_none() && self.unstored.is_none() && !self.sent.is_empty()
    }
}

impl Signer {
    fn ceremonies(&self) -> MutexGuard<'_, Ceremonies> {
        self.ceremonies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Does this signer's part of a round that generates a key.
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
            share_name: self.share_name(key, 1),
            participants: (1..).zip(plan.participants.iter().copied()).collect(),
            rounds: ceremony.rounds.clone(),
        };
        let plan = CeremonyPlan {
            id: unique_session_id(task.work, &NO_SESSION),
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
            CeremonyProgress::Share(share) => {
                self.confirm_key(key, Bytes(share.public_key()), Bytes(share.public_key_package()))
            }
        }
    }

    /// Does one round. `encrypted` are the private messages of the round before. Returns the new share
    /// after the last round, once the share is on disk.
    pub(super) fn ceremony_round(
        &self,
        task: &CeremonyTask,
        round: u16,
        encrypted: &[PrivateMessage],
        start: impl FnOnce() -> Result<(Box<dyn Round>, RoundOutput), SignerRequestError>,
    ) -> Result<CeremonyProgress, SignerRequestError> {
        let ceremony = self.ceremonies().get(task.work);
        // Requests of the same ceremony wait for each other. Other ceremonies continue.
        let mut ceremony = ceremony.lock().unwrap_or_else(PoisonError::into_inner);
        let index = usize::from(round).checked_sub(1);
        let sent = index.and_then(|index| ceremony.sent.get(index));
        // Other participants may already have the first messages, and new ones wouldn't match them.
        if let Some((message, private_messages)) = sent.cloned() {
            return Ok(CeremonyProgress::Sent(Box::new(SignerResponse::Stepped {
                message,
                private_messages,
            })));
        }
        // The share may be on disk although its confirmation was lost.
        if let Some(share) = self.stored_share(task)? {
            ceremony.unstored = None;
            return Ok(CeremonyProgress::Share(share));
        }
        if index != Some(ceremony.sent.len()) {
            return refuse(
                ErrorCode::SignerProtocol,
                "this signer doesn't know that round: retry the ceremony if the signer was \
                 restarted",
            );
        }
        self.require_encryption()?;
        if let Some(share) = ceremony.unstored.clone() {
            return self.store(task, &mut ceremony, share);
        }
        let outcome = match ceremony.round.take() {
            Some(previous) => {
                self.finish_previous_round(task, &mut ceremony, previous, round, encrypted)?
            }
            None if round > 1 => {
                return refuse(ErrorCode::SignerProtocol, "this ceremony has failed: retry it");
            }
            None if task.has_begun(self.id) => {
                return refuse(
                    ErrorCode::SignerProtocol,
                    "this signer was restarted after it published its first round: retry the \
                     ceremony",
                );
            }
            None => {
                let (first, output) = start()?;
                RoundOutcome::Continue(first, output)
            }
        };
        match outcome {
            RoundOutcome::Continue(next, RoundOutput { broadcast, private_messages }) => {
                let session = task.session(round);
                let context = SessionContext { session: &session, ..task.context() };
                let private_messages = self.encrypt_messages(&context, round, &private_messages)?;
                let message = Bytes(broadcast);
                ceremony.round = Some(next);
                ceremony.sent.push((message.clone(), private_messages.clone()));
                Ok(CeremonyProgress::Sent(Box::new(SignerResponse::Stepped {
                    message,
                    private_messages,
                })))
            }
            RoundOutcome::NewShare(share) => self.store(task, &mut ceremony, share),
            RoundOutcome::PartialSignatures(_) => Err(corrupt("a ceremony ended with signatures")),
        }
    }

    /// Finishes the round before `round` with the messages of the other participants.
    fn finish_previous_round(
        &self,
        task: &CeremonyTask,
        ceremony: &mut RunningCeremony,
        previous: Box<dyn Round>,
        round: u16,
        encrypted: &[PrivateMessage],
    ) -> Result<RoundOutcome, SignerRequestError> {
        let messages = self.ceremony_messages(task, round.saturating_sub(1), encrypted, &*previous);
        let (broadcasts, private_messages) = match messages {
            Ok(messages) => messages,
            // A missing or invalid message doesn't end the round.
            Err(error) => {
                ceremony.round = Some(previous);
                return Err(error);
            }
        };
        let received = RoundInput { broadcasts: &broadcasts, private_messages: &private_messages };
        previous.finish(&received).map_err(|error| {
            tracing::error!(%error, signer = %self.id, "a ceremony failed");
            ceremony_error(&error, &task.context())
        })
    }

    /// The share if it is on disk already, because the request is a repeated one.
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
        // After a crash the file's name may not be on disk yet.
        sync_directory(&self.directory).map_err(unavailable)?;
        let share =
            task.share_name.load(&self.sealer, &self.directory, task.protocol.protocol())?;
        Ok(Some(share))
    }

    /// Stores the new share. If that fails, the share stays in memory, and the same request tries
    /// again. After a crash before this, the ceremony must be retried.
    fn store(
        &self,
        task: &CeremonyTask,
        ceremony: &mut RunningCeremony,
        share: Arc<dyn KeyShare>,
    ) -> Result<CeremonyProgress, SignerRequestError> {
        let protocol = task.protocol.protocol();
        if let Err(error) = task.share_name.store(&self.sealer, &self.directory, protocol, &*share)
        {
            ceremony.unstored = Some(share);
            return Err(unavailable(error));
        }
        ceremony.unstored = None;
        Ok(CeremonyProgress::Share(share))
    }

    /// The messages that `waiting` expects: broadcasts from the log, and private messages from the
    /// request.
    fn ceremony_messages(
        &self,
        task: &CeremonyTask,
        round: u16,
        encrypted: &[PrivateMessage],
        waiting: &dyn Round,
    ) -> Result<(ByParticipant<Vec<u8>>, ByParticipant<Secret>), SignerRequestError> {
        let expected = waiting.expected_senders();
        let broadcasts = if expected.broadcasts.is_empty() {
            Some(ByParticipant::new())
        } else {
            task.broadcasts(round)
        };
        let Some(broadcasts) = broadcasts else {
            let reason = format!("round {round} is not complete in the log");
            return refuse(ErrorCode::SignerLogBehind, reason);
        };
        let session = task.session(round);
        let context = SessionContext { session: &session, ..task.context() };
        let private_messages = self.decrypt_messages(&context, round, encrypted)?;
        let received = RoundInput { broadcasts: &broadcasts, private_messages: &private_messages };
        match expected.check(&received) {
            Ok(()) => Ok((broadcasts, private_messages)),
            Err(error) => refuse(ErrorCode::SignerProtocol, error.to_string()),
        }
    }
}

/// Refuses a protocol that this signer was built without.
pub(super) fn threshold_protocol(
    protocol: Protocol,
) -> Result<&'static dyn ThresholdProtocol, Refusal> {
    let reason = || format!("this signer has no threshold protocol {}", protocol.name());
    threshold::protocol(protocol).ok_or_else(|| Refusal::new(ErrorCode::SignerProtocol, reason()))
}

/// There is a share of this epoch, although this signer hasn't begun the ceremony according to the
/// log. So the share is from before the log was rolled back, and other signers may have shares that
/// nobody agreed to.
fn from_abandoned_log(epoch: u32) -> SignerRequestError {
    SignerRequestError::Unavailable(format!(
        "this signer has a share of epoch {epoch} from before the log was rolled back: retry the \
         change, which then gets the next epoch"
    ))
}

/// The server names no session for a ceremony, because its key and epoch identify it.
pub(super) static NO_SESSION: Bytes = Bytes(Vec::new());

pub(super) enum CeremonyProgress {
    /// This signer's messages. Another round follows.
    Sent(Box<SignerResponse>),
    Share(Arc<dyn KeyShare>),
}

/// Converts an error of a ceremony. All its messages are encrypted or in the log, so a cheater can
/// be named. But broadcasts aren't signed, and the server could forge one, so nobody is banned.
pub(super) fn ceremony_error(
    error: &RoundError,
    context: &SessionContext<'_>,
) -> SignerRequestError {
    let refused = |code| SignerRequestError::Refused(Refusal::new(code, error.to_string()));
    match error {
        RoundError::WrongSenders => refused(ErrorCode::SignerProtocol),
        RoundError::Invalid(_) => refused(ErrorCode::CeremonyPlan),
        RoundError::OwnMessageAltered
        | RoundError::Malformed(_)
        | RoundError::Culprit { .. }
        | RoundError::Failed(_)
        | RoundError::Corrupt(_) => {
            let culprit = error.culprit().and_then(|number| context.signer(number));
            SignerRequestError::Corrupt(error.to_string(), culprit)
        }
    }
}

#[cfg(test)]
mod tests {
    use strongroom_domain::{Bytes, KeyId, SignerId, protocol::SessionPurpose};
    use uuid::Uuid;

    use super::CeremonyTask;
    use crate::{dkls::Dkls23, threshold::tests::harness::name};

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
        // Round 1 is encrypted before its broadcasts are in the log.
        assert_eq!(task(1).session(1), Bytes::default());
        for round in [2, 3] {
            assert_ne!(task(1).session(round), task(2).session(round));
        }
    }
}
