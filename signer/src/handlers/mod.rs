//! The [`Signer`]: startup, request dispatch, and the state shared by the request handlers.
//!
//! The transport passes each request from the server to [`Signer::respond`]. A request to use a key
//! names only the key or the transfer. The signer looks up what was approved in its own verified
//! copy of the log and derives the bytes to sign from that, so no request can make it sign bytes of
//! the caller's choosing.
//!
//! The *follower* holds the log copy and the state derived from it. The *journal* is the signer's
//! own durable record, which includes its *signing history*: what it may already have signed.

mod ceremony;
mod ceremony_rounds;
mod change;
mod device;
mod halts;
mod messages;
mod multisig;
mod old_shares;
mod proof;
mod report;
mod restoring;
mod signing;
mod signing_sessions;
mod span;

mod offline_session;
mod witness;

pub(crate) use multisig::is_signature_logged;
pub use offline_session::{OfflineSessionError, SessionAttendees};

use std::{
    fmt::Display,
    path::PathBuf,
    sync::{
        Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard, atomic::AtomicBool,
    },
};

use strongroom_domain::{
    Bytes, ErrorCode, KeyId, Reason, Refusal, SignerId, State, Timestamp, TransferId,
    key::Key,
    policy::Label,
    protocol::{
        LogEntry, PrivateMessage, SessionPurpose, SignedHead, SignerBroadcast, SignerRequest,
        SignerResponse,
    },
    reasons,
    signer::BuildReport,
    transfer::Transfer,
};
use strongroom_keystore::{Kms, pkcs11::TimedHsm};
use strongroom_secrets::{Sealer, own_build_hash};
use strongroom_vault::Vault;

use crate::{
    follower::{FollowError, Follower, JournalState},
    identity::Identity,
    journal::JournalError,
    latest_checkpoint::{CheckpointFileError, LatestCheckpoint},
    log_copy::LogCopyError,
    rollback::{self, RollbackError},
    shares::{ShareError, ShareName},
    signing_history::{AbstainError, SigningHistory},
    snapshot,
    spending_limits::SpendingLimits,
};

/// The maximum length of the parse error that is returned for a malformed request.
const MAX_ERROR_CHARS: usize = 200;

/// The length of a signing session's random ID.
const SESSION_BYTES: usize = 16;

/// Why a request failed.
#[derive(Debug)]
enum SignerRequestError {
    /// The request is invalid or not authorized by the log.
    Refused(Refusal),
    /// A transient failure. The server may retry later.
    Unavailable(String),
    /// A failure that needs an operator. Names the signer that provably cheated, if any.
    Corrupt(Reason, Option<SignerId>),
}

/// The session, round number and relayed messages of a [`SignerRequest::Step`].
#[derive(Clone, Copy)]
struct RoundMessages<'a> {
    session: &'a Bytes,
    round: u16,
    broadcasts: &'a [SignerBroadcast],
    encrypted: &'a [PrivateMessage],
}

/// A running signer, shared by the transport's worker threads.
pub struct Signer {
    identity: Identity,
    id: SignerId,
    genesis: strongroom_domain::Digest,
    clock: fn() -> Timestamp,
    directory: PathBuf,
    sealer: Sealer,
    hsm: Option<TimedHsm>,
    vault: Option<Arc<Vault>>,
    kms: Option<Arc<Kms>>,
    /// SHA-256 of the running executable.
    build: strongroom_domain::Digest,
    /// The last description reported by the HSM.
    hsm_description: Mutex<Option<Label>>,
    follower: RwLock<Follower>,
    halt_view: Mutex<halts::HaltView>,
    has_unstored_halt: AtomicBool,
    signing_history: SigningHistory,
    latest_checkpoint: Mutex<Option<LatestCheckpoint>>,
    spending_limits: SpendingLimits,
    ceremonies: Mutex<ceremony_rounds::Ceremonies>,
    sessions: Mutex<signing_sessions::Sessions>,
    /// The last problem logged for an operator, kept so that it isn't logged again while it
    /// persists.
    last_logged_problem: Mutex<Option<String>>,
}

/// The dependencies that [`Signer::open`] needs.
pub struct SignerParts {
    /// The signer's ID and its own keys.
    pub identity: Identity,
    /// Encrypts the key shares at rest.
    pub sealer: Sealer,
    /// The data directory, which holds the journal, the log copy and the key shares.
    pub directory: PathBuf,
    /// The HSM, if one is configured.
    pub hsm: Option<TimedHsm>,
    /// The Vault client, if one is configured.
    pub vault: Option<Arc<Vault>>,
    /// The AWS KMS client, if one is configured.
    pub kms: Option<Arc<Kms>>,
    /// The leaf hash of entry 1, as pinned by the operator.
    pub genesis: strongroom_domain::Digest,
    /// The host's clock, except in tests.
    pub clock: fn() -> Timestamp,
}

/// Why a signer couldn't start, keep running or shut down cleanly.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The journal couldn't be read or written.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// A write to the log copy has failed.
    #[error(transparent)]
    Copy(#[from] LogCopyError),
    /// The log couldn't be replayed or committed.
    #[error(transparent)]
    Follow(#[from] FollowError),
    /// The latest witnessed checkpoint couldn't be read.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointFileError),
    /// An interrupted rollback couldn't be completed.
    #[error(transparent)]
    Rollback(#[from] RollbackError),
    /// The signer's own executable couldn't be hashed.
    #[error(transparent)]
    Build(#[from] std::io::Error),
}

impl Signer {
    /// Opens the journal, then replays this signer's copy of the log.
    ///
    /// # Errors
    ///
    /// Fails if either file is unreadable or corrupt. That includes a copy that ends before the
    /// journal's last head, which means it was damaged or replaced with an older one.
    pub fn open(parts: SignerParts) -> Result<Self, StartError> {
        let SignerParts { identity, sealer, directory, hsm, vault, kms, genesis, clock } = parts;
        let id = SignerId(identity.signer());
        let build = strongroom_domain::Digest(own_build_hash()?);
        let opened_at = clock();
        let mut signing_history = SigningHistory::open(&directory.join("journal"))?;
        let pinned = identity.pinned(genesis);
        let copy_path = directory.join("log.jsonl");
        // Completes a rollback's truncation of the log copy, in case a crash interrupted it.
        if let Some(accepted) = signing_history.rolled_back() {
            rollback::finish(&directory, accepted, signing_history.acknowledged())?;
        }
        let latest_checkpoint = Mutex::new(LatestCheckpoint::open(&directory)?);
        let journal = JournalState::take_from(&mut signing_history);
        // A clock that was set back must not make entries look older than they are.
        let read_at = opened_at.max(journal.arrivals.latest);
        let snapshot = snapshot::read(&directory, &sealer, &pinned);
        let mut follower = Follower::open(&copy_path, journal, pinned, opened_at, snapshot)?;
        // A crash may have lost the arrival times of the copy's last entries, so they count as
        // arriving now.
        signing_history.record_receipt_time(read_at, follower.arrivals().newest());
        signing_history.record_arrivals(follower.take_unwritten_arrivals())?;
        // Nothing more can be signed for transfers that have ended.
        let state = follower.verified()?.state();
        signing_history.retain(|id| !state.has_ended(id));
        let halt_view = Mutex::new(halts::HaltView::new(state));
        // An air-gapped signer's log goes to its custodians' screen.
        if state.governance.in_force().is_ok_and(|governance| !governance.is_offline(id)) {
            tracing::info!(replayed = follower.entries_since_snapshot(), head = %follower.head(), "opened the log copy");
        }
        snapshot::write_if_due(&directory, &sealer, &mut follower);
        Ok(Self {
            identity,
            id,
            genesis,
            clock,
            directory,
            sealer,
            hsm,
            vault,
            kms,
            build,
            hsm_description: Mutex::default(),
            follower: RwLock::new(follower),
            halt_view,
            has_unstored_halt: AtomicBool::new(false),
            signing_history,
            latest_checkpoint,
            spending_limits: SpendingLimits::default(),
            ceremonies: Mutex::default(),
            sessions: Mutex::default(),
            last_logged_problem: Mutex::default(),
        })
    }

    /// Sets the spending limits. By default there are none.
    #[must_use]
    pub fn with_spending_limits(self, spending_limits: SpendingLimits) -> Self {
        Self { spending_limits, ..self }
    }

    /// Handles one JSON-encoded [`SignerRequest`] and returns the JSON-encoded [`SignerResponse`].
    /// Failures are reported in the response.
    pub fn respond(&self, body: &[u8]) -> Vec<u8> {
        let response = match serde_json::from_slice::<SignerRequest>(body) {
            Ok(request) => span::for_request(&request).in_scope(|| self.handle_request(request)),
            Err(error) => {
                // The error quotes the untrusted request, so truncate it.
                let excerpt: String = error.to_string().chars().take(MAX_ERROR_CHARS).collect();
                let reason = reasons::signer_request_malformed().with_diagnostic(excerpt);
                SignerResponse::Refused(Refusal::new(ErrorCode::SignerProtocol, reason))
            }
        };
        serde_json::to_vec(&response).unwrap_or_default()
    }

    /// Dispatches a request to its handler, and logs and converts any error.
    pub(crate) fn handle_request(&self, request: SignerRequest) -> SignerResponse {
        let result = match request {
            SignerRequest::Status => {
                let witnessed = self.latest_checkpoint().as_ref().map(|latest| latest.note.clone());
                Ok(self.status(self.report(), Some(self.cosigned_size()), witnessed))
            }
            SignerRequest::Extend { entries, signed_head } => self.extend(&entries, signed_head),
            SignerRequest::Read { after } => {
                let entries = self.follower_mut().entries_after(after);
                entries
                    .map(|entries| SignerResponse::Entries { entries })
                    .map_err(SignerRequestError::from)
            }
            SignerRequest::BeginCeremony { key } => self.unless_halted(|| self.begin_ceremony(key)),
            SignerRequest::Abstain { transfer } => self.abstain(transfer),
            SignerRequest::SignAlone { transfer, attempt } => {
                self.unless_halted(|| self.sign_alone(transfer, attempt))
            }
            SignerRequest::Probe { key } => self.probe(key),
            SignerRequest::KeyStoreAccess => self.key_store_access(),
            SignerRequest::Step { work, session, round, broadcasts, private_messages } => {
                let broadcasts = broadcasts.as_slice();
                let encrypted = private_messages.as_slice();
                let messages = RoundMessages { session: &session, round, broadcasts, encrypted };
                self.unless_halted(|| self.step(work, messages))
            }
            SignerRequest::Cosign { old, proof, checkpoint } => {
                self.cosign(old, &proof, &checkpoint)
            }
            SignerRequest::Checkpoint { checkpoint } => self.accept_checkpoint(&checkpoint),
        };
        match result {
            Ok(response) => response,
            Err(SignerRequestError::Refused(refusal)) => {
                tracing::warn!(code = %refusal.code, reason = %refusal.reason, "refused a request");
                SignerResponse::Refused(refusal)
            }
            Err(SignerRequestError::Unavailable(reason)) => {
                tracing::warn!(%reason, "a request failed temporarily");
                SignerResponse::Unavailable { reason }
            }
            Err(SignerRequestError::Corrupt(reason, culprit)) => {
                // The server retries every few seconds, so log each problem only once.
                let mut last_problem =
                    self.last_logged_problem.lock().unwrap_or_else(PoisonError::into_inner);
                // Compare the messages, because equality of reasons ignores diagnostics.
                let problem = Some(reason.to_string());
                if *last_problem != problem {
                    tracing::error!(%reason, ?culprit, "a request failed: alert an operator");
                    *last_problem = problem;
                }
                SignerResponse::Corrupt { reason, culprit }
            }
        }
    }

    /// Runs a request that uses a wallet key, unless an emergency halt is in force.
    ///
    /// It checks again afterward, so that a request which the server has stalled releases nothing
    /// once an officer holds the signer's receipt. To the protocol, that is a lost response.
    fn unless_halted(
        &self,
        use_key: impl FnOnce() -> Result<SignerResponse, SignerRequestError>,
    ) -> Result<SignerResponse, SignerRequestError> {
        self.require_not_halted()?;
        let response = use_key()?;
        self.require_not_halted()?;
        Ok(response)
    }

    /// Dispatches one round of a ceremony, a proof or a signing session.
    fn step(
        &self,
        work: SessionPurpose,
        messages: RoundMessages<'_>,
    ) -> Result<SignerResponse, SignerRequestError> {
        let RoundMessages { round, encrypted, .. } = messages;
        match work {
            SessionPurpose::Ceremony { key } if self.is_multisig(key) => {
                self.multisig_round(key, round)
            }
            SessionPurpose::Ceremony { key } => self.generate_share(key, round, encrypted),
            SessionPurpose::Change { key, epoch } => {
                self.change_share(key, epoch, round, encrypted)
            }
            SessionPurpose::Proof { key, epoch } => self.prove_key(key, epoch, messages),
            SessionPurpose::Reserves { key, wallet, epoch } => {
                self.prove_wallet(key, wallet, epoch, messages)
            }
            SessionPurpose::Attempt { transfer, attempt } => {
                self.sign_in_rounds(transfer, attempt, messages)
            }
        }
    }

    fn status(
        &self,
        report: Option<Box<BuildReport>>,
        cosigned: Option<u64>,
        witnessed: Option<String>,
    ) -> SignerResponse {
        let head = self.follower().head();
        let signed_head = self.signing_history.signed_head();
        SignerResponse::Status {
            signer: self.id,
            genesis: Some(self.genesis),
            head,
            signed_head,
            cosigned,
            witnessed,
            now: self.now(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            protocol_version: strongroom_domain::governance::NEWEST_PROTOCOL_VERSION,
            free_bytes: strongroom_secrets::free_disk_bytes(&self.directory),
            compaction_failed: self.signing_history.has_compaction_failed(),
            report,
            halts: self.unrecorded_halts(),
        }
    }

    /// Verifies and applies new log entries, and evicts the in-memory state of the transfers and
    /// ceremonies that they end.
    fn extend(
        &self,
        entries: &[LogEntry],
        signed_head: Option<SignedHead>,
    ) -> Result<SignerResponse, SignerRequestError> {
        let mut follower = self.follower_mut();
        let read_at = self.now();
        let extended = follower.extend(entries, read_at);
        // The follower is still locked, so no other request can journal the new head without this
        // time.
        self.signing_history.record_receipt_time(read_at, follower.arrivals().newest());
        if let Some(signed_head) = signed_head.filter(|signed| follower.is_signed_head(signed)) {
            self.signing_history.keep_signed_head(signed_head);
        }
        if let Ok(verified) = follower.verified() {
            *self.halt_view() = halts::HaltView::new(verified.state());
            self.ceremonies().evict_ended(verified.state());
        }
        let arrivals = follower.take_unwritten_arrivals();
        drop(follower);
        // Even if an entry was invalid, those before it were applied, so record their arrivals
        // first.
        self.signing_history.record_arrivals(arrivals)?;
        let ended = extended?;
        self.sessions().evict(&ended);
        self.signing_history.evict(ended);
        if self.signing_history.needs_compaction() {
            self.compact_journal()?;
        }
        Ok(self.status(None, None, None))
    }

    fn compact_journal(&self) -> Result<(), SignerRequestError> {
        let mut follower = self.follower_mut();
        // A crash must not be able to lose the entry that ended an archived transfer.
        self.signing_history.acknowledge(follower.commit()?)?;
        let state = follower.verified()?.state();
        if let Err(error) = self.signing_history.compact(self.now(), |id| state.has_ended(id)) {
            tracing::warn!(%error, "can't compact the journal; the next start will be slower");
        }
        Ok(())
    }

    const fn share_name(&self, key: KeyId, epoch: u32) -> ShareName {
        ShareName { key: key.0, signer: self.id.0, epoch }
    }

    fn now(&self) -> Timestamp {
        (self.clock)()
    }

    /// Checks that a key share could be encrypted right now. Call it before a round consumes its
    /// secrets, which would be lost if the resulting share couldn't be stored.
    fn require_encryption(&self) -> Result<(), SignerRequestError> {
        let sealed = self.sealer.seal("strongroom/probe", b"");
        sealed.map(drop).map_err(unavailable)
    }

    fn follower(&self) -> RwLockReadGuard<'_, Follower> {
        self.follower.read().unwrap_or_else(|_poisoned| {
            // Another thread panicked while mutating the follower. `follower_mut` halts it
            // permanently.
            drop(self.follower_mut());
            self.follower.read().unwrap_or_else(PoisonError::into_inner)
        })
    }

    fn follower_mut(&self) -> RwLockWriteGuard<'_, Follower> {
        self.follower.write().unwrap_or_else(|poisoned| {
            // After a panic, the state may be incomplete, and the last entry may not have been checked.
            let mut follower = poisoned.into_inner();
            follower.stop(reasons::signer_panicked());
            follower
        })
    }

    /// Fails if a write to the journal or the log copy has failed. Call it after each request.
    ///
    /// On failure the process must exit, because only a restart can determine what is on disk.
    pub fn check_writable(&self) -> Result<(), StartError> {
        self.signing_history.check_writable()?;
        // Don't delay the response for a request that holds the write lock: its caller checks too.
        if let Ok(follower) = self.follower.try_read() {
            follower.check_writable()?;
        }
        Ok(())
    }

    /// Flushes the verified entries before shutdown, and writes a snapshot if one is due.
    pub fn close(&self) -> Result<(), StartError> {
        let mut follower = self.follower_mut();
        let head = follower.commit()?;
        if head != self.signing_history.acknowledged() {
            self.signing_history.acknowledge(head)?;
        }
        snapshot::write_if_due(&self.directory, &self.sealer, &mut follower);
        Ok(())
    }
}

fn refuse<T>(code: ErrorCode, reason: Reason) -> Result<T, SignerRequestError> {
    Err(SignerRequestError::Refused(Refusal::new(code, reason)))
}

fn unavailable(reason: impl Display) -> SignerRequestError {
    SignerRequestError::Unavailable(reason.to_string())
}

/// Returns a corruption error that blames no signer.
fn corrupt(reason: Reason) -> SignerRequestError {
    SignerRequestError::Corrupt(reason, None)
}

/// Returns the error for a signature that fails the signer's own verification before release.
fn invalid_signature(error: impl Display) -> SignerRequestError {
    corrupt(reasons::signer_own_signature_invalid().with_diagnostic(error))
}

fn raw_signature(signature: &Bytes) -> Result<[u8; 64], SignerRequestError> {
    signature.array().ok_or_else(|| invalid_signature("it doesn't have 64 bytes"))
}

/// Looks up a key. An unknown key is reported as this signer's log being behind.
fn logged_key(state: &State, key: KeyId) -> Result<&Key, Refusal> {
    let unknown = || Refusal::new(ErrorCode::SignerLogBehind, reasons::signer_log_lacks_key(key));
    state.keys.get(&key).ok_or_else(unknown)
}

/// Looks up a transfer. An unknown transfer is reported as this signer's log being behind.
fn logged_transfer(state: &State, transfer: TransferId) -> Result<&Transfer, Refusal> {
    state.transfers.get(&transfer).ok_or_else(|| {
        Refusal::new(ErrorCode::SignerLogBehind, reasons::signer_log_lacks_transfer(transfer))
    })
}

fn not_a_participant() -> Refusal {
    Refusal::new(ErrorCode::SignerNotInSet, reasons::signer_not_key_participant())
}

impl From<Refusal> for SignerRequestError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<FollowError> for SignerRequestError {
    fn from(error: FollowError) -> Self {
        match error {
            FollowError::Refused(refusal) => Self::Refused(refusal),
            FollowError::Copy(_) | FollowError::Shorter { .. } => {
                corrupt(reasons::signer_log_copy_failed().with_diagnostic(error))
            }
            FollowError::Halted(reason) => Self::Corrupt(reason, None),
        }
    }
}

impl From<ShareError> for SignerRequestError {
    fn from(error: ShareError) -> Self {
        match &error {
            // The key-encryption key is temporarily unavailable, so a retry may succeed.
            ShareError::Seal(seal) if seal.is_unavailable() => {
                Self::Unavailable(format!("can't use this signer's key share: {error}"))
            }
            ShareError::Unsupported(protocol) => {
                let reason = reasons::signer_protocol_unsupported(protocol.name());
                Refusal::new(ErrorCode::SignerProtocol, reason).into()
            }
            ShareError::Seal(_) | ShareError::Malformed { .. } => {
                corrupt(reasons::signer_share_unusable().with_diagnostic(error))
            }
        }
    }
}

impl From<JournalError> for SignerRequestError {
    fn from(error: JournalError) -> Self {
        // Nothing was signed, but this process can no longer write its journal.
        Self::Unavailable(error.to_string())
    }
}

impl From<AbstainError> for SignerRequestError {
    fn from(error: AbstainError) -> Self {
        match error {
            AbstainError::Refused(refusal) => Self::Refused(refusal),
            AbstainError::Journal(error) => Self::Unavailable(error.to_string()),
        }
    }
}
