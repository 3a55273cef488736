//! MPC signing sessions, in which `threshold` participants exchange messages through the server to
//! sign a transfer attempt or a proof.
//!
//! An attempt (one candidate transaction) is checked and durably recorded in the signing history
//! before round 1 responds, and is checked again in every later round. A session exists only in
//! memory and can start only once, so no nonce is reused. A participant caught cheating is banned
//! for the key's current *epoch* (generation of shares).

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use strongroom_domain::{
    Bytes, ErrorCode, KeyId, Refusal, SignerId, TransferId, WalletId,
    key::ActiveKey,
    protocol::{SessionPurpose, SignerBroadcast, SignerResponse},
    reasons,
};
use strongroom_secrets::Secret;

use super::{
    RoundMessages, SESSION_BYTES, Signer, SignerRequestError, corrupt,
    messages::{SessionContext, unique_session_id},
    refuse,
};
use crate::{
    check::CheckedAttempt,
    shares::StoredShare,
    signing_history::BannedParticipant,
    threshold::{
        self, ByParticipant, Round, RoundError, RoundInput, RoundOutcome, RoundOutput,
        SigningPayload, SigningSession,
    },
};

/// How many session IDs are kept per transfer or key to reject replays. Evicting one is safe and at
/// worst wastes a round, because every session gets fresh nonces.
const MAX_SESSION_IDS: usize = 256;

/// What a session signs for: a transfer, or a key's proof. Only the latest session of each target
/// may continue, so that the server can't obtain more signatures than were approved.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Transfer(TransferId),
    Key(KeyId),
    /// A proof of reserves. It is per wallet, because wallets on several EVM networks can share a
    /// key and sign concurrently.
    Reserves(WalletId),
}

/// The in-memory state of all signing sessions.
#[derive(Default)]
pub(super) struct Sessions {
    by_target: BTreeMap<Target, TargetSessions>,
    /// A cache of each key's decrypted share, with its epoch.
    shares: BTreeMap<KeyId, (u32, Arc<StoredShare>)>,
    /// Per-key locks, held while private messages are checked and any cheater is banned.
    check_locks: BTreeMap<KeyId, Arc<Mutex<()>>>,
}

/// The sessions of one [`Target`].
#[derive(Default)]
struct TargetSessions {
    /// The IDs of the sessions that have begun, oldest first.
    begun: VecDeque<Bytes>,
    /// The latest session, while it waits for its next round.
    waiting: Option<PendingSession>,
}

/// A session between two rounds.
struct PendingSession {
    session: Bytes,
    work: SessionPurpose,
    /// The last round in which this signer sent messages.
    sent: u16,
    /// The recorded attempt, if the session signs one.
    checked: Option<CheckedAttempt>,
    /// The key's state when the session began.
    active: ActiveKey,
    stored: Arc<StoredShare>,
    signers: BTreeSet<SignerId>,
    round: Box<dyn Round>,
}

impl Sessions {
    /// Evicts the sessions of finished transfers.
    pub(super) fn evict(&mut self, transfers: &[TransferId]) {
        for transfer in transfers {
            self.by_target.remove(&Target::Transfer(*transfer));
        }
    }

    /// Evicts a cached share whose file is being destroyed, and the stalled sessions that hold a
    /// copy of it.
    pub(super) fn evict_share(&mut self, key: KeyId, epoch: u32) {
        self.shares
            .retain(|opened_key, (opened_epoch, _)| (*opened_key, *opened_epoch) != (key, epoch));
        for sessions in self.by_target.values_mut() {
            sessions
                .waiting
                .take_if(|waiting| (waiting.active.plan.key, waiting.active.epoch) == (key, epoch));
        }
    }

    fn has_begun(&self, target: Target, session: &Bytes) -> bool {
        self.by_target.get(&target).is_some_and(|sessions| sessions.begun.contains(session))
    }

    /// Registers a new session, superseding any earlier one of the same target.
    fn begin(&mut self, target: Target, waiting: PendingSession) -> Result<(), SignerRequestError> {
        // Checked again, because two requests for the same session may run concurrently.
        if self.has_begun(target, &waiting.session) {
            return refuse(ErrorCode::SignerProtocol, reasons::mpc_session_id_reused());
        }
        let sessions = self.by_target.entry(target).or_default();
        if sessions.begun.len() >= MAX_SESSION_IDS {
            sessions.begun.pop_front();
        }
        sessions.begun.push_back(waiting.session.clone());
        sessions.waiting = Some(waiting);
        Ok(())
    }

    /// Removes and returns the session that awaits `round`, so that its nonces can't be used twice.
    fn take(
        &mut self,
        work: SessionPurpose,
        session: &Bytes,
        round: u16,
    ) -> Option<PendingSession> {
        self.by_target.get_mut(&target(work))?.waiting.take_if(|waiting| {
            waiting.session == *session
                && waiting.work == work
                && waiting.sent.checked_add(1) == Some(round)
        })
    }

    /// Stores a session for its next round, unless a newer one has superseded it.
    fn store_pending(&mut self, waiting: PendingSession) {
        let sessions = self.by_target.entry(target(waiting.work)).or_default();
        if sessions.begun.back() == Some(&waiting.session) {
            sessions.waiting = Some(waiting);
        }
    }
}

fn target(work: SessionPurpose) -> Target {
    match work {
        SessionPurpose::Ceremony { key }
        | SessionPurpose::Change { key, .. }
        | SessionPurpose::Proof { key, .. } => Target::Key(key),
        SessionPurpose::Reserves { wallet, .. } => Target::Reserves(wallet),
        SessionPurpose::Attempt { transfer, .. } => Target::Transfer(transfer),
    }
}

fn context<'a>(
    work: SessionPurpose,
    session: &'a Bytes,
    active: &'a ActiveKey,
) -> SessionContext<'a> {
    SessionContext {
        work,
        session,
        protocol: active.plan.protocol,
        participants: &active.participants,
    }
}

impl Signer {
    pub(super) fn sessions(&self) -> MutexGuard<'_, Sessions> {
        self.sessions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs one round of a session that signs a transfer attempt.
    pub(super) fn sign_in_rounds(
        &self,
        transfer: TransferId,
        attempt: u32,
        messages: RoundMessages<'_>,
    ) -> Result<SignerResponse, SignerRequestError> {
        let work = SessionPurpose::Attempt { transfer, attempt };
        if messages.round == 1 {
            self.require_new(work, messages)?;
            let has_shares = |protocol| threshold::protocol(protocol).is_some();
            let checked = self.record_signing(transfer, attempt, has_shares)?;
            let payloads = checked.payloads.clone();
            let signers = checked.signers.iter().copied().collect();
            let active = checked.active.clone();
            let session = messages.session;
            return self.begin_session(work, session, active, Some(checked), signers, payloads);
        }
        let waiting = self.take_waiting(work, messages)?;
        let current = self.check_attempt(&self.follower(), transfer, attempt)?;
        let is_same = |earlier: &CheckedAttempt| {
            earlier.bytes == current.bytes && earlier.active == current.active
        };
        if !waiting.checked.as_ref().is_some_and(is_same) {
            return refuse(ErrorCode::SignerProtocol, reasons::mpc_session_attempt_mismatch());
        }
        self.continue_session(waiting, messages)
    }

    /// Runs one round of a session that signs a proof of possession or of reserves. The caller must
    /// derive `payload` from this signer's own copy of the log.
    pub(super) fn prove_in_rounds(
        &self,
        active: &ActiveKey,
        work: SessionPurpose,
        payload: SigningPayload,
        messages: RoundMessages<'_>,
    ) -> Result<SignerResponse, SignerRequestError> {
        if messages.round == 1 {
            self.require_new(work, messages)?;
            // In round 1, the broadcasts serve only to list the session's signers.
            let signers: BTreeSet<_> =
                messages.broadcasts.iter().map(|broadcast| broadcast.signer).collect();
            if signers.len() != messages.broadcasts.len() {
                return refuse(ErrorCode::SignerProtocol, reasons::mpc_session_signer_repeated());
            }
            let active = active.clone();
            let payloads = vec![payload];
            return self.begin_session(work, messages.session, active, None, signers, payloads);
        }
        let waiting = self.take_waiting(work, messages)?;
        if waiting.active.public_package != active.public_package {
            return refuse(ErrorCode::SignerProtocol, reasons::mpc_session_shares_mismatch());
        }
        self.continue_session(waiting, messages)
    }

    /// Validates a round 1 request: a well-formed, unused session ID and no private messages.
    fn require_new(
        &self,
        work: SessionPurpose,
        messages: RoundMessages<'_>,
    ) -> Result<(), SignerRequestError> {
        let length = messages.session.as_slice().len();
        if length != SESSION_BYTES {
            let reason = reasons::mpc_session_id_length(length, SESSION_BYTES);
            return refuse(ErrorCode::SignerProtocol, reason);
        }
        if !messages.encrypted.is_empty() {
            return refuse(ErrorCode::SignerProtocol, reasons::mpc_private_message_too_early());
        }
        if self.sessions().has_begun(target(work), messages.session) {
            return refuse(ErrorCode::SignerProtocol, reasons::mpc_session_id_reused());
        }
        Ok(())
    }

    fn take_waiting(
        &self,
        work: SessionPurpose,
        messages: RoundMessages<'_>,
    ) -> Result<PendingSession, SignerRequestError> {
        match self.sessions().take(work, messages.session, messages.round) {
            Some(waiting) => Ok(waiting),
            None => refuse(
                ErrorCode::SignerProtocol,
                reasons::mpc_session_round_unexpected(messages.round),
            ),
        }
    }

    /// Starts a new session and returns this signer's round 1 messages.
    fn begin_session(
        &self,
        work: SessionPurpose,
        session: &Bytes,
        active: ActiveKey,
        checked: Option<CheckedAttempt>,
        signers: BTreeSet<SignerId>,
        payloads: Vec<SigningPayload>,
    ) -> Result<SignerResponse, SignerRequestError> {
        self.signing_history.require_unbanned(active.plan.key, active.epoch, &signers)?;
        let stored = self.share(&active)?;
        let context = context(work, session, &active);
        let numbers: Option<BTreeSet<u16>> =
            signers.iter().map(|signer| context.number(*signer)).collect();
        let Some(numbers) = numbers else {
            return refuse(ErrorCode::SignerProtocol, reasons::mpc_session_signer_without_share());
        };
        let id = unique_session_id(work, session);
        let verifies_own_part = self.may_be_blamed(work);
        let started = stored.share.start_signing(&SigningSession {
            id,
            signers: numbers,
            payloads,
            verifies_own_part,
        });
        let (round, output) = started.map_err(|error| session_error(&error, &context, false))?;
        let private_messages =
            self.encrypt_messages(&stored.channels, &context, 1, &output.private_messages)?;
        let session = session.clone();
        let waiting =
            PendingSession { session, work, sent: 1, checked, active, stored, signers, round };
        self.sessions().begin(target(work), waiting)?;
        Ok(SignerResponse::Stepped { message: Bytes(output.broadcast), private_messages })
    }

    /// Returns whether the server would blame this signer for an invalid partial signature in a
    /// session that begins now. For a transfer, it does so only in a repeated session (decision
    /// 0042).
    fn may_be_blamed(&self, work: SessionPurpose) -> bool {
        let target @ Target::Transfer(_) = target(work) else { return true };
        self.sessions().by_target.contains_key(&target)
    }

    /// Consumes the previous round's messages, and returns either this signer's next messages or
    /// its partial signatures.
    fn continue_session(
        &self,
        waiting: PendingSession,
        messages: RoundMessages<'_>,
    ) -> Result<SignerResponse, SignerRequestError> {
        let key = waiting.active.plan.key;
        let epoch = waiting.active.epoch;
        // Each check of a private message can leak a bit of the share to a cheater. Serialize the
        // key's sessions; otherwise all concurrent ones would be checked before the first ban.
        let has_private_messages = !waiting.round.expected_senders().private_messages.is_empty();
        let check_lock = Arc::clone(self.sessions().check_locks.entry(key).or_default());
        let _turn =
            has_private_messages.then(|| check_lock.lock().unwrap_or_else(PoisonError::into_inner));
        // A participant may have been banned since the session began.
        self.signing_history.require_unbanned(key, epoch, &waiting.signers)?;
        let (broadcasts, private_messages) = match self.session_messages(&waiting, messages) {
            Ok(received) => received,
            // No nonce was consumed, so the round can be retried.
            Err(error) => {
                self.sessions().store_pending(waiting);
                return Err(error);
            }
        };
        let PendingSession {
            session, work, checked, active, stored, signers, round: current, ..
        } = waiting;
        let context = context(work, &session, &active);
        let received = RoundInput { broadcasts: &broadcasts, private_messages: &private_messages };
        // This consumes the nonces, so an error ends the session.
        let outcome = match current.finish(&received) {
            Ok(outcome) => outcome,
            Err(error) => {
                let encrypted = !private_messages.is_empty();
                let error = session_error(&error, &context, encrypted);
                return Err(self.ban_culprit(error, key, epoch));
            }
        };
        match outcome {
            RoundOutcome::Continue(next, RoundOutput { broadcast, private_messages }) => {
                let private_messages = self.encrypt_messages(
                    &stored.channels,
                    &context,
                    messages.round,
                    &private_messages,
                )?;
                let sent = messages.round;
                let next = PendingSession {
                    session,
                    work,
                    sent,
                    checked,
                    active,
                    stored,
                    signers,
                    round: next,
                };
                self.sessions().store_pending(next);
                Ok(SignerResponse::Stepped { message: Bytes(broadcast), private_messages })
            }
            RoundOutcome::PartialSignatures(bytes) => {
                Ok(SignerResponse::Stepped { message: Bytes(bytes), private_messages: Vec::new() })
            }
            RoundOutcome::NewShare(_) => Err(corrupt(reasons::mpc_outcome_unexpected())),
        }
    }

    /// Bans the participant that `error` proves to have cheated, if any.
    ///
    /// The ban is durable before the server sees the error, because the server could keep it out of
    /// the log and start more sessions.
    fn ban_culprit(&self, error: SignerRequestError, key: KeyId, epoch: u32) -> SignerRequestError {
        let SignerRequestError::Corrupt(_, Some(participant)) = &error else { return error };
        match self.signing_history.ban(BannedParticipant { key, epoch, participant: *participant })
        {
            Ok(()) => error,
            Err(failed) => failed.into(),
        }
    }

    /// Collects and decrypts the messages that the session's current round expects.
    fn session_messages(
        &self,
        waiting: &PendingSession,
        messages: RoundMessages<'_>,
    ) -> Result<(ByParticipant<Vec<u8>>, ByParticipant<Secret>), SignerRequestError> {
        let context = context(waiting.work, &waiting.session, &waiting.active);
        let expected = waiting.round.expected_senders();
        let mut broadcasts = ByParticipant::new();
        // Some rounds have only private messages.
        let sent = messages.broadcasts.iter().filter(|_| !expected.broadcasts.is_empty());
        for SignerBroadcast { signer, message } in sent {
            let Some(number) = context.number(*signer) else {
                return refuse(ErrorCode::SignerProtocol, reasons::mpc_message_misaddressed());
            };
            if broadcasts.insert(number, message.0.clone()).is_some() {
                return refuse(ErrorCode::SignerProtocol, reasons::mpc_message_repeated(*signer));
            }
        }
        let private_messages = self.decrypt_messages(
            &waiting.stored.channels,
            &context,
            waiting.sent,
            messages.encrypted,
        )?;
        let received = RoundInput { broadcasts: &broadcasts, private_messages: &private_messages };
        match expected.check(&received) {
            Ok(()) => Ok((broadcasts, private_messages)),
            Err(error) => refuse(ErrorCode::SignerProtocol, error.reason()),
        }
    }

    /// Returns this signer's share of the key's current epoch, which is decrypted once and then
    /// cached.
    pub(super) fn share(&self, active: &ActiveKey) -> Result<Arc<StoredShare>, SignerRequestError> {
        let key = active.plan.key;
        let epoch = active.epoch;
        let mut sessions = self.sessions();
        if let Some((_, share)) =
            sessions.shares.get(&key).filter(|(opened_epoch, _)| *opened_epoch == epoch)
        {
            return Ok(Arc::clone(share));
        }
        let name = self.share_name(key, epoch);
        let stored = name
            .load(&self.sealer, &self.directory, active.plan.protocol)
            .map(Arc::new)
            .map_err(|error| self.share_load_error(name, error))?;
        if stored.share.public_key_package() != active.public_package.as_slice()
            || active.index_of(self.id) != Some(stored.share.participant())
        {
            return Err(corrupt(reasons::signer_key_differs_from_log(key)));
        }
        // Replaces the share of the previous epoch.
        sessions.shares.insert(key, (epoch, Arc::clone(&stored)));
        Ok(stored)
    }
}

/// Converts a signing session error.
///
/// A culprit is named only if the round's messages were `encrypted`, and thus authenticated,
/// because the server could alter a broadcast. Without such proof, another session may succeed.
fn session_error(
    error: &RoundError,
    context: &SessionContext<'_>,
    encrypted: bool,
) -> SignerRequestError {
    let culprit = error.culprit().and_then(|number| context.signer(number)).filter(|_| encrypted);
    if culprit.is_some() || matches!(error, RoundError::Corrupt(_)) {
        return SignerRequestError::Corrupt(error.reason(), culprit);
    }
    Refusal::new(ErrorCode::SignerProtocol, error.reason()).into()
}
