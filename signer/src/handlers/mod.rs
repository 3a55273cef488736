//! Carries out the server's requests. A request to use a key names the key, or the transfer that it
//! should sign. The signer looks up in the log, which it verified itself, what was approved, and
//! computes from that what it signs. So no request can make it sign given bytes.

mod ceremony;
mod ceremony_rounds;
mod change;
mod device;
mod messages;
mod multisig;
mod old_shares;
mod proof;
mod report;
mod restoring;
mod signing;
mod signing_sessions;

mod offline_session;
mod witness;

pub(crate) use multisig::is_signature_logged;
pub use offline_session::{OfflineSessionError, SessionAttendees};

use std::{
    fmt::Display,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
};

use strongroom_domain::{
    Bytes, ErrorCode, KeyId, Refusal, SignerId, State, Timestamp, TransferId,
    key::Key,
    policy::Label,
    protocol::{
        LogEntry, PrivateMessage, SessionPurpose, SignedHead, SignerBroadcast, SignerRequest,
        SignerResponse,
    },
    signer::BuildReport,
    transfer::Transfer,
};
use strongroom_eventlog::TreeHead;
use strongroom_keystore::pkcs11::TimedHsm;
use strongroom_secrets::{Sealer, own_build_hash};
use strongroom_vault::Vault;

use crate::{
    follower::{FollowError, Follower, JournalState},
    identity::Identity,
    journal::JournalError,
    log_copy::LogCopyError,
    rollback,
    shares::{ShareError, ShareName},
    signing_history::{AbstainError, SigningHistory},
    snapshot,
};

/// A response quotes at most this much of the error about a malformed request.
const MAX_ERROR_CHARS: usize = 200;

/// At its start, the signer rewrites its journal if at least this many records are no longer needed. They take 2 MB.
const MIN_UNNEEDED_RECORDS: u64 = 10_000;

/// The length of a session's random id.
const SESSION_BYTES: usize = 16;

/// The reason why a request was not carried out.
#[derive(Debug)]
enum SignerRequestError {
    Refused(Refusal),
    /// Try again later.
    Unavailable(String),
    /// Stop and alert an operator. Names the signer that cheated, if that is proven.
    Corrupt(String, Option<SignerId>),
}

/// The messages of a round that a request contains.
#[derive(Clone, Copy)]
struct RoundMessages<'a> {
    session: &'a Bytes,
    round: u16,
    broadcasts: &'a [SignerBroadcast],
    encrypted: &'a [PrivateMessage],
}

/// A running signer.
pub struct Signer {
    identity: Identity,
    id: SignerId,
    genesis: strongroom_domain::Digest,
    clock: fn() -> Timestamp,
    directory: PathBuf,
    sealer: Sealer,
    hsm: Option<TimedHsm>,
    vault: Option<Arc<Vault>>,
    /// SHA-256 of the running executable.
    build: strongroom_domain::Digest,
    /// The last description that the token gave.
    hsm_description: Mutex<Option<Label>>,
    follower: RwLock<Follower>,
    signing_history: SigningHistory,
    ceremonies: Mutex<ceremony_rounds::Ceremonies>,
    sessions: Mutex<signing_sessions::Sessions>,
    /// The last problem that this process logged for an operator. It isn't logged again while it lasts.
    last_logged_problem: Mutex<String>,
}

/// The parts with which a signer starts.
pub struct SignerParts {
    pub identity: Identity,
    /// Encrypts the key shares.
    pub sealer: Sealer,
    /// The signer's directory.
    pub directory: PathBuf,
    pub hsm: Option<TimedHsm>,
    pub vault: Option<Arc<Vault>>,
    /// The leaf of entry 1 that the operator pinned.
    pub genesis: strongroom_domain::Digest,
    /// The host's clock, except in tests.
    pub clock: fn() -> Timestamp,
}

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Journal(#[from] JournalError),
    #[error(transparent)]
    Copy(#[from] LogCopyError),
    #[error(transparent)]
    Follow(#[from] FollowError),
    #[error(transparent)]
    Build(#[from] std::io::Error),
}

impl Signer {
    /// Reads the journal, then this signer's copy of the log. The copy must reach the last head in the journal. If it is
    /// shorter, it was corrupted, or replaced with an older one.
    pub fn open(parts: SignerParts) -> Result<Self, StartError> {
        let SignerParts { identity, sealer, directory, hsm, vault, genesis, clock } = parts;
        let id = SignerId(identity.signer());
        let build = strongroom_domain::Digest(own_build_hash()?);
        let opened_at = clock();
        let signing_history = SigningHistory::open(&directory.join("journal"))?;
        let mut signing_history = signing_history.compact(opened_at, MIN_UNNEEDED_RECORDS)?;
        let pinned = identity.pinned(genesis);
        let copy_path = directory.join("log.jsonl");
        // Removes entries that a rollback of the log gave up, if a crash prevented that before.
        if let Some(certificate) = signing_history.rolled_back() {
            rollback::finish(&copy_path, certificate, signing_history.acknowledged())?;
        }
        let cosigned = signing_history.cosigned().clone();
        let journal = JournalState {
            acknowledged: signing_history.acknowledged(),
            cosigned: cosigned.map(|tree| TreeHead { size: tree.size, root: tree.root }),
            rolled_back: signing_history.rolled_back().cloned(),
            arrivals: signing_history.take_known_arrivals(),
        };
        // A clock that was set back must not make entries look older than they are.
        let read_at = opened_at.max(journal.arrivals.latest);
        let snapshot = snapshot::read(&directory, &sealer, &pinned);
        let mut follower = Follower::open(&copy_path, journal, pinned, opened_at, snapshot)?;
        // A crash may have lost the times at which the copy's last entries arrived. They count as arrived now.
        signing_history.read(read_at, follower.arrivals().newest());
        signing_history.record_arrivals(follower.unwritten_arrivals())?;
        // Nothing more can be signed for transfers that have ended.
        let state = follower.audited()?.state();
        signing_history.retain(|id| !state.has_ended(id));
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
            build,
            hsm_description: Mutex::default(),
            follower: RwLock::new(follower),
            signing_history,
            ceremonies: Mutex::default(),
            sessions: Mutex::default(),
            last_logged_problem: Mutex::default(),
        })
    }

    /// Carries out a request. Request and response are JSON.
    pub fn respond(&self, body: &[u8]) -> Vec<u8> {
        let response = match serde_json::from_slice::<SignerRequest>(body) {
            Ok(request) => self.carry_out(request),
            Err(error) => {
                // The error quotes the request, so only a part of it is returned.
                let excerpt: String =
                    error.to_string().escape_debug().take(MAX_ERROR_CHARS).collect();
                let reason = format!("not a request: {excerpt}");
                SignerResponse::Refused(Refusal::new(ErrorCode::SignerProtocol, reason))
            }
        };
        serde_json::to_vec(&response).unwrap_or_default()
    }

    pub(crate) fn carry_out(&self, request: SignerRequest) -> SignerResponse {
        let result = match request {
            SignerRequest::Status => Ok(self.status(self.report())),
            SignerRequest::Extend { entries, signed_head } => self.extend(&entries, signed_head),
            SignerRequest::Read { after } => {
                let entries = self.follower_mut().entries_after(after);
                entries
                    .map(|entries| SignerResponse::Entries { entries })
                    .map_err(SignerRequestError::from)
            }
            SignerRequest::BeginCeremony { key } => self.begin_ceremony(key),
            SignerRequest::Abstain { transfer } => self.abstain(transfer),
            SignerRequest::SignAlone { transfer, attempt } => self.sign_alone(transfer, attempt),
            SignerRequest::Probe { key } => self.probe(key),
            SignerRequest::Step { work, session, round, broadcasts, private_messages } => {
                let broadcasts = broadcasts.as_slice();
                let encrypted = private_messages.as_slice();
                self.step(work, RoundMessages { session: &session, round, broadcasts, encrypted })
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
                tracing::warn!(%reason, "can't carry out a request now");
                SignerResponse::Unavailable { reason }
            }
            Err(SignerRequestError::Corrupt(reason, culprit)) => {
                // The server repeats its request every few seconds, so the same problem is logged only once.
                let mut last_problem =
                    self.last_logged_problem.lock().unwrap_or_else(PoisonError::into_inner);
                if *last_problem != reason {
                    tracing::error!(%reason, ?culprit, "a request failed: alert an operator");
                    last_problem.clone_from(&reason);
                }
                SignerResponse::Corrupt { reason, culprit }
            }
        }
    }

    /// Does this signer's part of a round of a ceremony, a proof or a signing session.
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
            SessionPurpose::Reserves { key, epoch } => self.prove_wallet(key, epoch, messages),
            SessionPurpose::Attempt { transfer, attempt } => {
                self.sign_in_rounds(transfer, attempt, messages)
            }
        }
    }

    fn status(&self, report: Option<Box<BuildReport>>) -> SignerResponse {
        let head = self.follower().head();
        let signed_head = self.signing_history.signed_head();
        SignerResponse::Status {
            signer: self.id,
            genesis: Some(self.genesis),
            head,
            signed_head,
            now: self.now(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            protocol_version: strongroom_domain::governance::NEWEST_PROTOCOL_VERSION,
            free_bytes: strongroom_secrets::free_disk_bytes(&self.directory),
            report,
        }
    }

    /// Verifies new entries of the log, and forgets the transfers that ended in them.
    fn extend(
        &self,
        entries: &[LogEntry],
        signed_head: Option<SignedHead>,
    ) -> Result<SignerResponse, SignerRequestError> {
        let mut follower = self.follower_mut();
        let read_at = self.now();
        let extended = follower.extend(entries, read_at);
        // The follower is still locked, so no other request can write the new head to the journal without this time.
        self.signing_history.read(read_at, follower.arrivals().newest());
        if let Some(signed_head) = signed_head.filter(|signed| follower.ends_with(signed)) {
            self.signing_history.keep_signed_head(signed_head);
        }
        let arrivals = follower.unwritten_arrivals();
        drop(follower);
        // If an entry is invalid, those before it were still applied, so their times are recorded first.
        self.signing_history.record_arrivals(arrivals)?;
        let ended = extended?;
        self.sessions().forget(&ended);
        self.signing_history.forget(ended);
        Ok(self.status(None))
    }

    const fn share_name(&self, key: KeyId, epoch: u32) -> ShareName {
        ShareName { key: key.0, signer: self.id.0, epoch }
    }

    fn now(&self) -> Timestamp {
        (self.clock)()
    }

    /// Checks that a key share could be encrypted now. A round that uses up secrets calls this first, because they
    /// would be lost if the share couldn't be stored.
    fn require_encryption(&self) -> Result<(), SignerRequestError> {
        let sealed = self.sealer.seal("strongroom/probe", b"");
        sealed.map(drop).map_err(unavailable)
    }

    fn follower(&self) -> RwLockReadGuard<'_, Follower> {
        self.follower.read().unwrap_or_else(|_poisoned| {
            // Another thread panicked while it changed the follower. `follower_mut` stops it for good.
            drop(self.follower_mut());
            self.follower.read().unwrap_or_else(PoisonError::into_inner)
        })
    }

    fn follower_mut(&self) -> RwLockWriteGuard<'_, Follower> {
        self.follower.write().unwrap_or_else(|poisoned| {
            // After a panic, the state may be incomplete, and the last entry may not have been checked.
            let mut follower = poisoned.into_inner();
            follower.stop("it panicked while it applied an entry");
            follower
        })
    }

    /// Fails if a write to the journal or to the copy of the log has failed. Then the process must end,
    /// because only a new start finds out what is on disk. Call it after each request.
    pub fn check_writable(&self) -> Result<(), StartError> {
        self.signing_history.check_writable()?;
        // No response waits for a request that is changing the follower, because that request's caller checks, too.
        if let Ok(follower) = self.follower.try_read() {
            follower.check_writable()?;
        }
        Ok(())
    }

    /// Writes the last verified entries to disk before the process ends, and a snapshot if there are
    /// many new ones.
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

fn refuse<T>(code: ErrorCode, reason: impl Into<String>) -> Result<T, SignerRequestError> {
    Err(SignerRequestError::Refused(Refusal::new(code, reason)))
}

fn unavailable(reason: impl Display) -> SignerRequestError {
    SignerRequestError::Unavailable(reason.to_string())
}

/// A fault that is proven against nobody.
fn corrupt(reason: impl Display) -> SignerRequestError {
    SignerRequestError::Corrupt(reason.to_string(), None)
}

/// Each signature is verified before it is returned.
fn invalid_signature(error: impl Display) -> SignerRequestError {
    corrupt(format!("this signer's own signature is invalid: {error}"))
}

fn raw_signature(signature: &Bytes) -> Result<[u8; 64], SignerRequestError> {
    signature.array().ok_or_else(|| invalid_signature("it doesn't have 64 bytes"))
}

fn logged_key(state: &State, key: KeyId) -> Result<&Key, Refusal> {
    let reason = "this signer's log doesn't contain that key";
    state.keys.get(&key).ok_or_else(|| Refusal::new(ErrorCode::SignerLogBehind, reason))
}

fn logged_transfer(state: &State, transfer: TransferId) -> Result<&Transfer, Refusal> {
    let reason = "this signer's log doesn't contain that transfer";
    state.transfers.get(&transfer).ok_or_else(|| Refusal::new(ErrorCode::SignerLogBehind, reason))
}

fn not_a_participant() -> Refusal {
    Refusal::new(ErrorCode::SignerNotInSet, "this signer is not a participant of that key")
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
            FollowError::Copy(_) | FollowError::Shorter { .. } | FollowError::Snapshot(_) => {
                corrupt(error)
            }
            FollowError::Halted(reason) => Self::Corrupt(reason, None),
        }
    }
}

impl From<ShareError> for SignerRequestError {
    fn from(error: ShareError) -> Self {
        let reason = format!("can't use this signer's key share: {error}");
        match error {
            // If the key is unavailable, the share can be opened later.
            ShareError::Seal(seal) if seal.is_unavailable() => Self::Unavailable(reason),
            ShareError::Unsupported(_) => Refusal::new(ErrorCode::SignerProtocol, reason).into(),
            ShareError::Seal(_) | ShareError::Malformed { .. } => Self::Corrupt(reason, None),
        }
    }
}

impl From<JournalError> for SignerRequestError {
    fn from(error: JournalError) -> Self {
        // Nothing was signed, but this process can't write its journal any more.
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
