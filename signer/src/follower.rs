//! The signer's log follower, which verifies, applies and stores the entries sent by the server.
//!
//! [`crate::handlers`] feeds it entries and reads from it the state that authorizes each request.
//! Every entry must extend the verified hash chain, which starts at the genesis hash that the
//! operator pinned. Entries are stored in the *log copy*, and the signer's *journal* records how
//! far that copy must reach. A *witness* cosigns checkpoints of the log. An entry's *arrival* is
//! the time by which this signer knows it existed; time locks also count from then
//! ([`crate::arrivals`]).
//!
//! An entry with a wrong hash or timestamp is refused, and the server may send another. An entry
//! that violates a domain rule halts the follower, because it may already be partially applied.

use std::{fs::File, io::BufReader, path::Path};

use serde::{Deserialize, Serialize};
use strongroom_chains::{HistoryVerifier, InvalidEntry, accept};
use strongroom_domain::{
    ErrorCode, Event, Head, Position, Reason, RecordedEntry, RecordedEvent, Refusal, SignerId,
    State, Stream, Timestamp, TransferId, Unreadable, UnreadableEntry,
    audit::{VerifiedState, Violation},
    governance::{GovernanceEvent, LogRolledBack, UserChange},
    protocol::{LogEntry, SignedHead},
    reasons,
    transfer::TransferEvent,
};
use strongroom_eventlog::{
    Digest, EntryRef, Payload, TreeHead, WitnessedCheckpoint,
    export::{ExportError, ExportReader, RawEntry},
};
use thiserror::Error;

pub use crate::pinned::TrustAnchor;

use crate::{
    BoxError,
    arrivals::{Arrival, ArrivalMark, Arrivals, KnownArrivals},
    log_copy::{CopyAccess, CopyIndex, LogCopy, LogCopyError, VerifiedPrefix},
    pinned::{check_genesis, check_rollback},
    required_positions::RequiredPositions,
    roots::Roots,
    signing_history::SigningHistory,
    witness_progress::WitnessProgress,
};

/// How many seconds an entry's or a cosignature's timestamp may be ahead of this signer's clock.
pub(crate) const SKEW_S: u64 = 60;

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

/// What the signer's journal records about the log. The log copy is checked against it at startup.
#[derive(Clone, Debug, Default)]
pub struct JournalState {
    /// The last entry that the journal records as verified. The log copy must reach it.
    pub acknowledged: Head,
    /// The tree head that this signer last cosigned as a witness.
    pub cosigned: Option<TreeHead>,
    /// The last accepted rollback, which must be the next entry after the rollback point.
    pub rolled_back: Option<LogRolledBack>,
    /// When entries arrived at this signer.
    pub arrivals: KnownArrivals,
}

impl JournalState {
    /// Reads what the journal records about the log, and takes its arrival times.
    pub(crate) fn take_from(journal: &mut SigningHistory) -> Self {
        let cosigned = journal.cosigned().clone();
        Self {
            acknowledged: journal.acknowledged(),
            cosigned: cosigned.map(|tree| TreeHead { size: tree.size, root: tree.root }),
            rolled_back: journal.rolled_back().cloned(),
            arrivals: journal.take_known_arrivals(),
        }
    }
}

/// The content of a signer's snapshot.
pub type FollowerSnapshot = (ReplayedState, CopyIndex);

/// The state derived from the entries so far.
#[derive(Default, Serialize, Deserialize)]
pub struct ReplayedState {
    verified: VerifiedState,
    required_positions: RequiredPositions,
    arrivals: Arrivals,
    roots: Roots,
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
    unwritten_bytes: usize,
    /// Why the follower halted, if it has.
    halted: Option<Reason>,
}

impl Follower {
    /// Opens the log copy at `path` and rebuilds the state from it.
    ///
    /// Only the entries after `snapshot` are read. A snapshot of a different log, or one that is
    /// ahead of the copy, is ignored.
    ///
    /// # Errors
    ///
    /// Fails if the copy is unreadable or invalid, or contradicts `journal` or `pinned`.
    pub fn open(
        path: &Path,
        journal: JournalState,
        pinned: TrustAnchor,
        now: Timestamp,
        snapshot: Option<FollowerSnapshot>,
    ) -> Result<Self, FollowError> {
        Self::open_with(CopyAccess::Exclusive, path, journal, pinned, now, snapshot)
    }

    /// Like [`Self::open`], with a choice of `access`.
    ///
    /// | entries | work |
    /// |---|---|
    /// | up to the end of the snapshot | none |
    /// | from there to `acknowledged` | verify hashes and apply the rules; addresses and transactions were checked before |
    /// | after both | also check addresses and transactions, as for new entries |
    pub(crate) fn open_with(
        access: CopyAccess,
        path: &Path,
        journal: JournalState,
        pinned: TrustAnchor,
        now: Timestamp,
        snapshot: Option<FollowerSnapshot>,
    ) -> Result<Self, FollowError> {
        let resumed = snapshot.and_then(|snapshot| resume(path, &journal, snapshot));
        let (mut replayed, prefix) = resumed.unwrap_or_default();
        let JournalState { acknowledged, cosigned, rolled_back, arrivals } = journal;
        // Time locks can count from an entry's arrival. Load the journal's times first; otherwise
        // every entry in the copy would appear to arrive now, and its time lock would restart.
        replayed.arrivals = replayed.arrivals.merge_journal(arrivals);
        let snapshot_end = replayed.verified.head().position;
        let replay = |entry: &EntryRef<'_>, leaf, payload: &[u8]| -> Result<(), BoxError> {
            let recorded = read(entry, payload, leaf)?;
            check_genesis(&recorded, &pinned)?;
            check_rollback(&recorded, rolled_back.as_ref())?;
            let is_new = entry.position > acknowledged.position;
            let trust = if is_new { Trust::Nothing } else { Trust::Content };
            replayed.apply(&recorded, trust, pinned.signer, now)?;
            // The copy must still contain the entries that this signer cosigned.
            match cosigned {
                Some(tree) if tree.size == entry.position.get() => {
                    Ok(check_cosigned(tree, &replayed.roots)?)
                }
                Some(_) | None => Ok(()),
            }
        };
        let opened = LogCopy::open_after(path, prefix, access, acknowledged, replay)?;
        // The journal's times apply only to the copy. Later entries arrive when they are received.
        replayed.arrivals.opened();
        let copied = replayed.roots.head().size;
        if let Some(tree) = cosigned.filter(|tree| tree.size > copied) {
            return Err(FollowError::Shorter { cosigned: tree.size, copied });
        }
        if opened.cut > 0 {
            tracing::warn!(
                bytes = opened.cut,
                "removed an incomplete write at the end of the log copy"
            );
        }
        Ok(Self {
            copy: opened.copy,
            replayed,
            snapshot_end,
            witness_progress: WitnessProgress::default(),
            rolled_back,
            pinned,
            unwritten_bytes: 0,
            halted: None,
        })
    }

    /// Returns what a [`FollowerSnapshot`] stores. Fails if the follower has halted.
    pub fn snapshot(&self) -> Result<(&ReplayedState, &CopyIndex), FollowError> {
        self.check_running()?;
        Ok((&self.replayed, self.copy.index()))
    }

    /// Returns how many entries follow the latest snapshot. The next startup must apply them again.
    pub const fn applied(&self) -> u64 {
        self.head().position.get().saturating_sub(self.snapshot_end.get())
    }

    /// Records that a snapshot was written at the current head.
    pub(crate) const fn snapshot_written(&mut self) {
        self.snapshot_end = self.head().position;
    }

    /// Returns the genesis hash and the signer keys that the log is checked against.
    pub const fn pinned(&self) -> &TrustAnchor {
        &self.pinned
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
    pub fn ends_with(&self, signed: &SignedHead) -> bool {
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
            let recorded = self.verify(entry, payload, now)?;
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
    fn verify(
        &mut self,
        entry: &[u8],
        payload: &[u8],
        now: Timestamp,
    ) -> Result<RecordedEntry, FollowError> {
        let parsed = EntryRef::parse(entry).map_err(fork)?;
        let leaf = strongroom_eventlog::leaf_hash(entry);
        let recorded = read(&parsed, payload, leaf)?;
        if recorded.time > now.plus_seconds(SKEW_S) {
            let reason = reasons::signer_entry_in_future(parsed.position, recorded.time, now);
            return Err(Refusal::new(ErrorCode::SignerClock, reason).into());
        }
        check_genesis(&recorded, &self.pinned)?;
        check_rollback(&recorded, self.rolled_back.as_ref())?;
        // Must come last, because it stages the entry in the copy.
        match self.copy.verify(entry, payload) {
            Ok(_) => Ok(recorded),
            Err(LogCopyError::Chain(error)) => Err(fork(error).into()),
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
        let applied = self.replayed.apply(recorded, Trust::Nothing, self.pinned.signer, arrived_at);
        if let Err(violation) = applied {
            return Err(self.halt(violation_reason(violation)));
        }
        if recorded.events.iter().any(|(_, event)| changes_witnesses(event)) {
            self.witness_progress.clear();
        }
        Ok(())
    }

    /// Returns the arrival times of the entries that start a waiting period, such as a time lock.
    pub const fn arrivals(&self) -> &Arrivals {
        &self.replayed.arrivals
    }

    /// Records that a majority of witnesses had cosigned up to the mark's position by the mark's
    /// time.
    ///
    /// This proves that those entries existed by then, so their waiting periods count from that
    /// time even if they reached this signer later. Returns whether any waiting period's start
    /// moved.
    pub fn prove(&mut self, mark: ArrivalMark, now: Timestamp) -> bool {
        self.replayed.arrivals.prove(mark, now)
    }

    /// Takes the arrival times that haven't been written to the journal yet.
    pub(crate) fn unwritten_arrivals(&mut self) -> Vec<Arrival> {
        self.replayed.arrivals.unwritten()
    }

    /// Returns the log's recent Merkle roots, for comparison with checkpoints.
    pub const fn roots(&self) -> &Roots {
        &self.replayed.roots
    }

    /// Returns whether the next entry must be the rollback that this signer's operator accepted.
    pub(crate) fn awaits_rollback(&self) -> bool {
        self.rolled_back
            .as_ref()
            .is_some_and(|rolled_back| rolled_back.rollback.from == self.head())
    }

    /// Returns the log positions that must be witnessed before each kind of request is served.
    pub const fn required_positions(&self) -> &RequiredPositions {
        &self.replayed.required_positions
    }

    /// Records the cosignatures of a checkpoint that the caller has matched against this log.
    /// Returns how many entries a majority of witnesses have cosigned.
    pub(crate) fn accept_checkpoint(
        &mut self,
        checkpoint: &WitnessedCheckpoint,
        now: Timestamp,
    ) -> Result<u64, FollowError> {
        self.check_running()?;
        self.witness_progress.track(checkpoint.head().size, checkpoint.cosigners(), now);
        // An overlap of 1 is a majority: any two majorities have a witness in common.
        let majority = self.replayed.verified.state().governance.in_force()?.cosignatures(1);
        Ok(self.witness_progress.size(majority))
    }

    /// Requires that enough witnesses have cosigned the entry at `position`, however long ago.
    ///
    /// `overlap` is how many witnesses any two checkpoints must have in common: [`State::overlap`]
    /// of the key, or 1 if no key is used. Two diverging logs can both collect enough cosignatures
    /// only if that many witnesses equivocate.
    pub fn require_cosigned(&self, position: u64, overlap: u16) -> Result<(), Refusal> {
        let governance = self.replayed.verified.state().governance.in_force()?;
        self.witness_progress.require_witnesses(position, governance.cosignatures(overlap))
    }

    /// Like [`Self::require_cosigned`], but the cosignatures must also be recent. Required before a
    /// key is created or used.
    pub(crate) fn require_recently_cosigned(
        &self,
        position: u64,
        overlap: u16,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        let governance = self.replayed.verified.state().governance.in_force()?;
        // An air-gapped signer receives cosignatures only during offline sessions.
        let max_age_s = if governance.is_offline(self.pinned.signer) {
            governance.policy.offline_sessions().max_age_s
        } else {
            governance.witnessing.max_age_s
        };
        // Otherwise the server could show the end of a halt to this signer alone.
        self.witness_progress.require_recent_witnesses(
            position.max(self.required_positions().last_halt_event()),
            governance.cosignatures(overlap),
            now,
            max_age_s,
        )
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

/// Which checks of an entry may be skipped.
#[derive(Clone, Copy)]
enum Trust {
    /// Verify everything.
    Nothing,
    /// Skip addresses, transactions and signatures: this signer accepted the entry before it
    /// restarted.
    Content,
}

impl ReplayedState {
    /// Validates and applies an entry, updating the required positions and arrival times for each
    /// event.
    fn apply(
        &mut self,
        recorded: &RecordedEntry,
        trust: Trust,
        this_signer: SignerId,
        arrived_at: Timestamp,
    ) -> Result<(), Violation> {
        let Self { verified, required_positions, arrivals, roots } = self;
        let note = |state: &State, event: RecordedEvent<'_>| {
            required_positions.record(event, state);
            arrivals.track(event, state, this_signer, arrived_at);
        };
        match trust {
            Trust::Nothing => accept(verified, recorded, note)?,
            Trust::Content => verified.extend_each(recorded, |_, _, _, _| Ok(()), note)?,
        }
        roots.push(recorded.head.leaf);
        Ok(())
    }
}

/// Returns a snapshot's state and the part of the copy that it covers. Returns `None` if the copy or
/// the journal contradicts it, as after a rollback, so that a full replay decides which is wrong.
fn resume(
    path: &Path,
    journal: &JournalState,
    (replayed, index): FollowerSnapshot,
) -> Option<(ReplayedState, VerifiedPrefix)> {
    let last = replayed.verified.head();
    // A tree that is too old for `roots` is a prefix of the acknowledged entries, which are checked.
    let contradicts =
        |tree: TreeHead| replayed.roots.at(tree.size).is_some_and(|at| at != tree.root);
    let prefix = VerifiedPrefix::find(path, index, last, journal.acknowledged)
        .filter(|_| !journal.cosigned.is_some_and(contradicts));
    if prefix.is_none() {
        let position = last.position;
        tracing::warn!(%position, "the snapshot doesn't match the log copy; replaying the whole log");
    }
    Some((replayed, prefix?))
}

/// Reads and fully verifies the log copy in a signer's directory, starting at the pinned genesis.
///
/// Takes no lock, so it works while the signer runs. It stops at the last complete entry, because
/// the signer may be writing the next one. `on_entry` is called with each accepted entry, for
/// history that the state doesn't keep.
///
/// The journal isn't consulted, so a stale copy of the file goes undetected. Callers must therefore
/// report the entry up to which their result is valid.
pub fn read_copy(
    directory: &Path,
    pinned: &TrustAnchor,
    mut on_entry: impl FnMut(&RecordedEntry),
) -> Result<VerifiedState, BoxError> {
    let path = directory.join("log.jsonl");
    let file =
        File::open(&path).map_err(|error| format!("can't read {}: {error}", path.display()))?;
    let mut verifier = HistoryVerifier::default();
    for pair in ExportReader::new(BufReader::new(file)) {
        let RawEntry { entry, payload } = match pair {
            Err(ExportError::Truncated { .. }) => break,
            pair => pair?,
        };
        let recorded = match verifier.extend(&entry, &payload) {
            Err(InvalidEntry::Unreadable(error)) => return Err(unreadable(&error, true).into()),
            recorded => recorded?,
        };
        check_genesis(&recorded, pinned)?;
        on_entry(&recorded);
    }
    Ok(verifier.finish())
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

/// Returns whether the event can change the witnesses or the log's keys, which invalidates earlier
/// checkpoints.
fn changes_witnesses(event: &Event) -> bool {
    let Event::Governance(event) = event else { return false };
    match event {
        GovernanceEvent::SignersChanged(_) => true,
        GovernanceEvent::UsersChanged(changed) => {
            matches!(
                changed.change,
                UserChange::ChangeWitnesses(_) | UserChange::ChangeLogKeys { .. }
            )
        }
        GovernanceEvent::Initialized(_)
        | GovernanceEvent::PolicyChanged(_)
        | GovernanceEvent::PolicyTightened(_)
        | GovernanceEvent::UserSuspended(_)
        | GovernanceEvent::UserReinstated(_)
        | GovernanceEvent::LogRolledBack(_) => false,
    }
}

fn fork(error: impl std::fmt::Display) -> Refusal {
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

/// Decodes an entry. If decoding fails although the payload's hash is correct, a newer server
/// probably wrote the entry, and this signer needs an upgrade.
pub(crate) fn read(
    entry: &EntryRef<'_>,
    payload: &[u8],
    leaf: Digest,
) -> Result<RecordedEntry, Refusal> {
    RecordedEntry::read(entry, leaf, payload).map_err(|error| {
        let is_genuine =
            Payload::parse(payload).is_ok_and(|parsed| parsed.root() == entry.payload_root);
        unreadable(&error, is_genuine)
    })
}

/// Classifies an undecodable entry as a version mismatch or a fork. `is_genuine` is whether the
/// payload matches the hash that its entry commits to.
fn unreadable(error: &UnreadableEntry, is_genuine: bool) -> Refusal {
    // An unknown stream name is reported as `Shape`.
    let is_unknown = matches!(
        error.reason,
        Unreadable::Command(_)
            | Unreadable::Shape { .. }
            | Unreadable::Event(_)
            | Unreadable::ProtocolVersion(_)
    );
    let code =
        if is_genuine && is_unknown { ErrorCode::SignerVersion } else { ErrorCode::SignerLogFork };
    let reason = reasons::signer_entry_unreadable(error.position).with_diagnostic(&error.reason);
    Refusal::new(code, reason)
}

/// Fails if the current root differs from that of `tree`, which this signer cosigned at the same
/// size.
fn check_cosigned(tree: TreeHead, roots: &Roots) -> Result<(), Reason> {
    let root = roots.head().root;
    if root == tree.root {
        return Ok(());
    }
    Err(reasons::signer_log_forked(tree.size, tree.root, root))
}
