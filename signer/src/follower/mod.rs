//! The signer's own verified replica of the event log.
//!
//! A signer doesn't trust the server's account of what was approved. The server sends it the log's
//! entries instead, and the [`Follower`] derives the state from them. [`crate::handlers`] authorizes
//! each request against that state.
//!
//! [`Follower::extend`] takes each new entry through three steps:
//!
//! 1. **Verify** that it decodes, isn't from the future, and extends the hash chain that starts at
//!    the genesis hash that the operator pinned. A failure changes nothing, so the server may send
//!    another entry.
//! 2. **Apply** it to the state, checking every domain rule. A failure *halts* the follower until
//!    the signer restarts, because the state may contain part of the entry.
//! 3. **Commit** it, in a batch with others, to the *log copy*: the signer's file of entries.
//!
//! The caller then records the committed head in the signer's *journal*, a separate file, so that
//! the next startup detects a truncated or replaced log copy.
//!
//! | Module | Purpose |
//! |---|---|
//! | `decode` | Decodes entries, and tells a newer format from a forgery |
//! | `state` | Holds everything that is derived from the entries |
//! | `startup` | Rebuilds that state from the log copy |
//! | `witnesses` | Requires evidence that other parties have seen the same log |

mod decode;
mod startup;
mod state;
mod witnesses;

use strongroom_domain::{
    ErrorCode, Event, Head, Position, Reason, RecordedEntry, RecordedEvent, Refusal, Stream,
    Timestamp, TransferId,
    audit::{VerifiedState, Violation},
    governance::LogRolledBack,
    protocol::{LogEntry, SignedHead},
    reasons,
    transfer::TransferEvent,
};
use strongroom_eventlog::EntryRef;
use thiserror::Error;

pub use crate::pinned::TrustAnchor;
pub(crate) use decode::decode_entry;
pub use startup::{FollowerSnapshot, JournalState, read_copy};
pub use state::ReplayedState;

use self::{state::Checks, witnesses::changes_witnesses};
use crate::{
    arrivals::{Arrival, Arrivals},
    log_copy::{CopyIndex, LogCopy, LogCopyError},
    pinned::{check_genesis, check_rollback},
    required_positions::RequiredPositions,
    roots::Roots,
    witness_progress::WitnessProgress,
};

/// How many seconds an entry's or a cosignature's timestamp may be ahead of this signer's clock.
pub(crate) const SKEW_S: u64 = strongroom_domain::usage::CLOCK_TOLERANCE_S;

/// Verified entries are flushed to disk once they exceed this many bytes in memory.
const MAX_UNWRITTEN_BYTES: usize = 1024 * 1024;

/// Why the follower couldn't be opened or couldn't accept entries.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum FollowError {
    /// An entry was refused. All entries before it remain valid.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The log copy is unreadable or corrupt.
    #[error(transparent)]
    Copy(#[from] LogCopyError),
    /// The log copy lacks entries that this signer cosigned.
    #[error("this signer cosigned {cosigned} entries, but its copy of the log has only {copied}")]
    Shorter { cosigned: u64, copied: u64 },
    /// The follower has halted, for example because an entry violated a rule or a write failed.
    #[error("this signer has stopped following the log: {0}. Restart it to resume from disk")]
    Halted(Reason),
}

/// The verified log copy and the state derived from it.
pub struct Follower {
    copy: LogCopy,
    replayed: ReplayedState,
    /// The last entry in the latest snapshot. The next startup applies only the entries after it.
    snapshot_end: Position,
    /// The newest cosignature of each witness.
    witness_progress: WitnessProgress,
    /// The rollback that this signer's operator accepted.
    rolled_back: Option<LogRolledBack>,
    pinned: TrustAnchor,
    /// The size of the entries that are staged in `copy` but not yet committed.
    unwritten_bytes: usize,
    /// Why the follower halted, if it has.
    halted: Option<Reason>,
}

impl Follower {
    /// Verifies and applies new entries, and returns the transfers that they ended.
    ///
    /// The entries are durable only after [`Self::commit`], which also runs automatically once more
    /// than 1 MiB is buffered.
    ///
    /// # Errors
    ///
    /// Stops at the first invalid entry; those before it stay applied. After
    /// [`FollowError::Refused`] the caller may send another entry, but [`FollowError::Halted`]
    /// requires a restart.
    pub fn extend(
        &mut self,
        entries: &[LogEntry],
        now: Timestamp,
    ) -> Result<Vec<TransferId>, FollowError> {
        self.check_running()?;
        let mut ended = Vec::new();
        for log_entry in entries {
            let entry = log_entry.entry.as_bytes();
            let payload = log_entry.payload.as_bytes();
            let recorded = self.verify_and_stage(entry, payload, now)?;
            self.apply(&recorded, now)?;
            ended.extend(recorded.each().filter_map(ended_transfer));
            let bytes = entry.len().saturating_add(payload.len());
            self.unwritten_bytes = self.unwritten_bytes.saturating_add(bytes);
            if self.unwritten_bytes > MAX_UNWRITTEN_BYTES {
                self.commit()?;
            }
        }
        Ok(ended)
    }

    /// Stages an entry in the copy if its hashes and timestamp are valid and it agrees with what
    /// the operator pinned. A refused entry changes nothing.
    fn verify_and_stage(
        &mut self,
        entry: &[u8],
        payload: &[u8],
        now: Timestamp,
    ) -> Result<RecordedEntry, FollowError> {
        let parsed = EntryRef::parse(entry).map_err(fork_refusal)?;
        let leaf = strongroom_eventlog::leaf_hash(entry);
        let recorded = decode_entry(&parsed, payload, leaf)?;
        check_not_in_future(&recorded, now)?;
        check_genesis(&recorded, &self.pinned)?;
        check_rollback(&recorded, self.rolled_back.as_ref())?;
        // Must come last, because it stages the entry in the copy.
        match self.copy.verify(entry, payload) {
            Ok(_) => Ok(recorded),
            Err(LogCopyError::Chain(error)) => Err(fork_refusal(error).into()),
            Err(error) => Err(self.halt(reasons::signer_log_copy_failed().with_diagnostic(error))),
        }
    }

    /// Applies a verified entry. A rule violation halts the follower, because the state may already
    /// contain part of the entry.
    fn apply(
        &mut self,
        recorded: &RecordedEntry,
        arrived_at: Timestamp,
    ) -> Result<(), FollowError> {
        let applied = self.replayed.apply(recorded, Checks::All, self.pinned.signer, arrived_at);
        if let Err(violation) = applied {
            return Err(self.halt(violation_reason(violation)));
        }
        if recorded.events.iter().any(|(_, event)| changes_witnesses(event)) {
            self.witness_progress.clear();
        }
        Ok(())
    }

    /// Makes all verified entries durable, and returns the head that the journal may acknowledge. A
    /// failed write halts the follower.
    pub fn commit(&mut self) -> Result<Head, FollowError> {
        self.check_running()?;
        match self.copy.commit() {
            Ok(head) => {
                self.unwritten_bytes = 0;
                Ok(head)
            }
            Err(error) => Err(self.halt(reasons::signer_log_copy_failed().with_diagnostic(error))),
        }
    }

    /// Returns the verified state. Fails if the follower has halted.
    pub fn verified(&self) -> Result<&VerifiedState, FollowError> {
        self.check_running()?;
        Ok(&self.replayed.verified)
    }

    /// Returns the position and hash of the last verified entry.
    pub const fn head(&self) -> Head {
        self.replayed.verified.head()
    }

    /// Returns whether `signed` is the log key's signature of the current head, under the log's
    /// current name. The name changes with each rollback.
    pub fn is_signed_head(&self, signed: &SignedHead) -> bool {
        let Ok(verified) = self.verified() else { return false };
        signed.head == self.head()
            && verified.state().governance.in_force().is_ok_and(|governance| {
                signed.name_number == governance.rollbacks && signed.is_valid_under(governance)
            })
    }

    /// Returns the verified entries after position `after`, as many as fit in one message.
    pub fn entries_after(&mut self, after: u64) -> Result<Vec<LogEntry>, FollowError> {
        self.commit()?;
        // Verified entries and payloads are JSON, so the conversion loses nothing.
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let page = self.copy.page_after(after)?.into_iter();
        Ok(page
            .map(|pair| LogEntry { entry: text(&pair.entry), payload: text(&pair.payload) })
            .collect())
    }

    /// Returns the genesis hash and the signer keys that the log is checked against.
    pub const fn pinned(&self) -> &TrustAnchor {
        &self.pinned
    }

    /// Returns when this signer first knew of each entry that starts a waiting period, such as a
    /// time lock. The server could backdate the entry's own timestamp.
    pub const fn arrivals(&self) -> &Arrivals {
        &self.replayed.arrivals
    }

    /// Takes the arrival times that haven't been written to the journal yet.
    pub(crate) fn take_unwritten_arrivals(&mut self) -> Vec<Arrival> {
        self.replayed.arrivals.unwritten()
    }

    /// Returns the log's recent Merkle roots, for comparison with checkpoints.
    pub const fn roots(&self) -> &Roots {
        &self.replayed.roots
    }

    /// Returns whether the log has yet to reach the rollback that this signer's operator accepted.
    pub(crate) fn awaits_rollback(&self) -> bool {
        self.rolled_back
            .as_ref()
            .is_some_and(|rolled_back| self.head().position <= rolled_back.rollback.from.position)
    }

    /// Returns the log positions that must be witnessed before each kind of request is served.
    pub const fn required_positions(&self) -> &RequiredPositions {
        &self.replayed.required_positions
    }

    /// Returns what a [`FollowerSnapshot`] stores. Fails if the follower has halted.
    pub fn snapshot(&self) -> Result<(&ReplayedState, &CopyIndex), FollowError> {
        self.check_running()?;
        Ok((&self.replayed, self.copy.index()))
    }

    /// Returns how many entries follow the latest snapshot. The next startup must apply them again.
    pub const fn entries_since_snapshot(&self) -> u64 {
        self.head().position.get().saturating_sub(self.snapshot_end.get())
    }

    /// Records that a snapshot was written at the current head.
    pub(crate) const fn snapshot_written(&mut self) {
        self.snapshot_end = self.head().position;
    }

    /// Fails if an earlier write to the log copy has failed.
    pub const fn check_writable(&self) -> Result<(), LogCopyError> {
        self.copy.check_writable()
    }

    /// Halts the follower until the next restart. Call it when the in-memory state can't be
    /// trusted.
    pub fn stop(&mut self, reason: Reason) {
        if self.halted.is_none() {
            self.halt(reason);
        }
    }

    fn check_running(&self) -> Result<(), FollowError> {
        self.halted.clone().map_or(Ok(()), |reason| Err(FollowError::Halted(reason)))
    }

    fn halt(&mut self, reason: Reason) -> FollowError {
        tracing::error!(%reason, "this signer has stopped following the log");
        self.halted = Some(reason.clone());
        FollowError::Halted(reason)
    }
}

fn check_not_in_future(recorded: &RecordedEntry, now: Timestamp) -> Result<(), Refusal> {
    if recorded.time > now.plus_seconds(SKEW_S) {
        let reason = reasons::signer_entry_in_future(recorded.head.position, recorded.time, now);
        return Err(Refusal::new(ErrorCode::SignerClock, reason));
    }
    Ok(())
}

/// Returns the transfer that the event ends, if any.
fn ended_transfer(recorded: RecordedEvent<'_>) -> Option<TransferId> {
    match (recorded.stream, recorded.event) {
        (
            Stream::Transfer(id),
            Event::Transfer(
                TransferEvent::Finalized(_)
                | TransferEvent::CanceledOnChain(_)
                | TransferEvent::AttemptsExpired(_)
                | TransferEvent::Failed(_),
            ),
        ) => Some(id),
        _ => None,
    }
}

/// Returns the refusal for an entry that doesn't extend this signer's hash chain.
fn fork_refusal(error: impl std::fmt::Display) -> Refusal {
    Refusal::new(ErrorCode::SignerLogFork, reasons::signer_entry_not_next().with_diagnostic(error))
}

fn violation_reason(violation: Violation) -> Reason {
    match violation {
        Violation::Unlawful { position, refusal } => {
            reasons::signer_entry_breaks_rule(position, refusal.code, refusal.reason)
        }
        Violation::Corrupt { position, error } => {
            reasons::signer_entry_inconsistent(position).with_diagnostic(error)
        }
        Violation::Order { .. } => reasons::signer_entry_not_next().with_diagnostic(violation),
    }
}
