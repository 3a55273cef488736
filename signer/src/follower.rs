//! Follows the log: verifies, audits and applies the entries that the server sends. Every entry
//! must continue what was verified before, back to the pinned genesis.
//!
//! An entry with a wrong hash or date is refused, and the server can send another one. After one
//! that breaks a rule, this signer stops following the log, because a part of it may have been
//! applied already.

use std::{fs::File, io::BufReader, path::Path};

use serde::{Deserialize, Serialize};
use strongroom_chains::{InvalidEntry, LogVerifier, accept};
use strongroom_domain::{
    ErrorCode, Event, Head, Position, RecordedEntry, RecordedEvent, Refusal, SignerId, State,
    Stream, Timestamp, TransferId, Unreadable, UnreadableEntry,
    audit::{VerifiedState, Violation},
    governance::{GovernanceEvent, LogRolledBack, UserChange},
    protocol::{LogEntry, SignedHead},
    transfer::TransferEvent,
};
use strongroom_eventlog::{
    Digest, EntryRef, Payload, TreeHead, WitnessedCheckpoint,
    export::{ExportError, ExportReader, RawEntry},
};
use thiserror::Error;

pub use crate::pinned::TrustAnchor;

use crate::{
    Failure,
    arrivals::{Arrival, ArrivalMark, Arrivals, KnownArrivals},
    evidence::RequiredPositions,
    log_copy::{LogCopy, LogCopyError},
    pinned::{check_genesis, check_rollback},
    roots::Roots,
    witness_progress::WitnessProgress,
};

/// How many seconds an entry's or a cosignature's time may be ahead of this signer's clock.
pub(crate) const SKEW_S: u64 = 60;

/// When more verified bytes than this are in memory, they are written to disk.
const MAX_UNWRITTEN_BYTES: usize = 1024 * 1024;

#[derive(Debug, Error)]
pub enum FollowError {
    /// The entries are refused. Everything before them still counts.
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error(transparent)]
    Copy(#[from] LogCopyError),
    /// The log copy lacks entries that this signer cosigned.
    #[error("this signer cosigned {cosigned} entries, but its copy of the log has only {copied}")]
    Shorter { cosigned: u64, copied: u64 },
    /// The snapshot is of another log, or newer than the copy.
    #[error("the snapshot's last entry, number {0}, is not in this signer's copy of the log")]
    Snapshot(Position),
    /// An entry broke a rule after it was applied.
    #[error(
        "this signer doesn't follow the log any more: {0}. Restart it to continue from the disk"
    )]
    Halted(String),
}

/// What the journal says about the log.
#[derive(Clone, Debug, Default)]
pub struct JournalState {
    /// The last entry that the journal records as verified. The log copy must reach it.
    pub acknowledged: Head,
    /// The tree that this signer cosigned last, as a witness.
    pub cosigned: Option<TreeHead>,
    /// The entry that must follow where the log was rolled back.
    pub rolled_back: Option<LogRolledBack>,
    /// When entries arrived at this signer.
    pub arrivals: KnownArrivals,
}

/// What follows from the log's entries so far. A snapshot contains exactly this.
#[derive(Default, Serialize, Deserialize)]
pub struct ReplayedState {
    audited: VerifiedState,
    evidence: RequiredPositions,
    arrivals: Arrivals,
}

/// The verified copy of the log, and the state that results from it.
pub struct Follower {
    copy: LogCopy,
    replayed: ReplayedState,
    /// The last entry in the newest snapshot. The next start applies only the entries after it.
    snapshot_end: Position,
    roots: Roots,
    /// The newest cosignature of each witness.
    witness_progress: WitnessProgress,
    /// The rollback that this signer's operator accepted.
    rolled_back: Option<LogRolledBack>,
    pinned: TrustAnchor,
    unwritten_bytes: usize,
    /// Why this signer doesn't follow the log any more.
    halted: Option<String>,
}

impl Follower {
    /// Verifies the copy's hashes from its first entry on. The rules are applied again only to the
    /// entries after the snapshot, or to all if there is none. A snapshot of
    /// another log, or with entries that the copy lacks, is ignored.
    pub fn open(
        path: &Path,
        journal: JournalState,
        pinned: TrustAnchor,
        now: Timestamp,
        snapshot: Option<ReplayedState>,
    ) -> Result<Self, FollowError> {
        if let Some(snapshot) = snapshot {
            match Self::replay_copy(path, journal.clone(), pinned.clone(), now, snapshot) {
                Err(error @ FollowError::Snapshot(_)) => {
                    tracing::warn!("{error}, so this signer applies its whole log again");
                }
                opened => return opened,
            }
        }
        Self::replay_copy(path, journal, pinned, now, ReplayedState::default())
    }

    /// Reads the whole copy, and applies the entries that `replayed` doesn't include.
    ///
    /// | entries | besides verifying their hashes, this signer |
    /// |---|---|
    /// | up to the snapshot's last one | does nothing, because `replayed` includes them |
    /// | from there to `acknowledged` | applies the rules. It has checked addresses and transactions before |
    /// | after both | applies the rules, and checks addresses and transactions, as for new entries |
    ///
    /// In whichever range the `cosigned` tree ends, the copy must have the same root there.
    fn replay_copy(
        path: &Path,
        journal: JournalState,
        pinned: TrustAnchor,
        now: Timestamp,
        mut replayed: ReplayedState,
    ) -> Result<Self, FollowError> {
        let JournalState { acknowledged, cosigned, rolled_back, arrivals } = journal;
        // Waiting times can count from an entry's arrival. The journal's times are loaded first, because
        // otherwise each entry of the copy would seem to arrive now, and they would begin again.
        replayed.arrivals = replayed.arrivals.recall(arrivals);
        let snapshot_head = replayed.audited.head();
        let mut roots = Roots::default();
        // The copy's entry at the snapshot's end. If it is another one, the snapshot is of another log.
        let mut copy_at_snapshot = Head::default();
        let opened = LogCopy::open(path, acknowledged, |entry, leaf, payload| {
            roots.push(leaf);
            if entry.position == snapshot_head.position {
                copy_at_snapshot = Head { position: entry.position, leaf };
            }
            if entry.position > snapshot_head.position {
                if copy_at_snapshot != snapshot_head {
                    return Err(FollowError::Snapshot(snapshot_head.position).to_string());
                }
                let recorded = read(entry, payload, leaf).map_err(|error| error.reason)?;
                check_genesis(&recorded, &pinned).map_err(|refusal| refusal.to_string())?;
                check_rollback(&recorded, rolled_back.as_ref())
                    .map_err(|refusal| refusal.to_string())?;
                // The addresses and transactions up to the acknowledged entry were checked earlier.
                let is_new = entry.position > acknowledged.position;
                let trust = if is_new { Trust::Nothing } else { Trust::Content };
                let applied = replayed.apply(&recorded, trust, pinned.signer, now);
                applied.map_err(|violation| violation.to_string())?;
            }
            // The copy must have the same entries as when this signer cosigned them.
            match cosigned {
                Some(tree) if tree.size == roots.head().size => check_cosigned(tree, &roots),
                Some(_) | None => Ok(()),
            }
        });
        // This comes before other errors, because `open` can then try again without the snapshot.
        if copy_at_snapshot != snapshot_head {
            return Err(FollowError::Snapshot(snapshot_head.position));
        }
        let opened = opened?;
        // The journal's times were only for the copy. Later entries arrive when they are received.
        replayed.arrivals.opened();
        if let Some(tree) = cosigned.filter(|tree| tree.size > roots.head().size) {
            return Err(FollowError::Shorter { cosigned: tree.size, copied: roots.head().size });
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
            snapshot_end: snapshot_head.position,
            roots,
            witness_progress: WitnessProgress::default(),
            rolled_back,
            pinned,
            unwritten_bytes: 0,
            halted: None,
        })
    }

    /// The state that a snapshot must contain. Fails after an entry has broken a rule.
    pub fn replayed(&self) -> Result<&ReplayedState, FollowError> {
        self.check_running()?;
        Ok(&self.replayed)
    }

    /// The number of entries that were applied after the newest snapshot. The next start must apply them again.
    pub const fn applied(&self) -> u64 {
        self.head().position.get().saturating_sub(self.snapshot_end.get())
    }

    /// Notes that a snapshot was written.
    pub(crate) const fn saved(&mut self) {
        self.snapshot_end = self.head().position;
    }

    pub const fn pinned(&self) -> &TrustAnchor {
        &self.pinned
    }

    /// The audited log. Fails after an entry has broken a rule.
    pub fn audited(&self) -> Result<&VerifiedState, FollowError> {
        self.check_running()?;
        Ok(&self.replayed.audited)
    }

    /// The last verified entry.
    pub const fn head(&self) -> Head {
        self.replayed.audited.head()
    }

    /// Whether the log's key signed the last verified entry, under the name that the log has there.
    pub fn ends_with(&self, signed: &SignedHead) -> bool {
        let Ok(audited) = self.audited() else { return false };
        signed.head == self.head()
            && audited.state().governance.in_force().is_ok_and(|governance| {
                signed.name_number == governance.rollbacks && signed.counts_for(governance)
            })
    }

    /// Returns the verified entries after a position, as many as fit into one message.
    pub fn entries_after(&mut self, after: u64) -> Result<Vec<LogEntry>, FollowError> {
        self.commit()?;
        // Verified entries and their payloads are JSON, so no byte is replaced.
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let page = self.copy.page_after(after)?.into_iter();
        Ok(page
            .map(|pair| LogEntry { entry: text(&pair.entry), payload: text(&pair.payload) })
            .collect())
    }

    /// Verifies and applies further entries, up to the first invalid one. Returns the transfers
    /// that ended. The entries are on disk after [`Self::commit`], or when they exceed
    /// [`MAX_UNWRITTEN_BYTES`].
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

    /// Adds an entry to the copy, if its hashes and its time are right, and it agrees with what this
    /// signer's operator pinned. Another entry is refused and changes nothing.
    fn verify(
        &mut self,
        entry: &[u8],
        payload: &[u8],
        now: Timestamp,
    ) -> Result<RecordedEntry, FollowError> {
        let parsed = EntryRef::parse(entry).map_err(|error| fork(error.to_string()))?;
        let leaf = strongroom_eventlog::leaf_hash(entry);
        let recorded = read(&parsed, payload, leaf)?;
        if recorded.time > now.plus_seconds(SKEW_S) {
            let reason = format!(
                "entry {} is dated {}, but now it is {now}",
                parsed.position, recorded.time
            );
            return Err(Refusal::new(ErrorCode::SignerClock, reason).into());
        }
        check_genesis(&recorded, &self.pinned)?;
        check_rollback(&recorded, self.rolled_back.as_ref())?;
        // Last, because this adds the entry to the copy.
        match self.copy.verify(entry, payload) {
            Ok(_) => Ok(recorded),
            Err(LogCopyError::Chain(error)) => Err(fork(error.to_string()).into()),
            Err(error) => Err(self.halt(error.to_string())),
        }
    }

    /// Applies a verified entry. If it breaks a rule, this signer stops following the log, because the
    /// state may contain a part of the entry.
    fn apply(
        &mut self,
        recorded: &RecordedEntry,
        arrived_at: Timestamp,
    ) -> Result<(), FollowError> {
        let applied = self.replayed.apply(recorded, Trust::Nothing, self.pinned.signer, arrived_at);
        if let Err(violation) = applied {
            return Err(self.halt(violation.to_string()));
        }
        self.roots.push(recorded.head.leaf);
        if recorded.events.iter().any(|(_, event)| changes_witnesses(event)) {
            self.witness_progress.forget();
        }
        Ok(())
    }

    /// The times at which entries that start a waiting time arrived.
    pub const fn arrivals(&self) -> &Arrivals {
        &self.replayed.arrivals
    }

    /// Notes that most witnesses had cosigned the entries up to the mark's position by its time.
    /// That proves that they existed then, so their waiting times count from then, even if they arrived
    /// here later. Returns whether the start of any waiting time moved.
    pub fn prove(&mut self, mark: ArrivalMark) -> bool {
        self.replayed.arrivals.prove(mark)
    }

    /// Arrival times that aren't in the journal yet.
    pub(crate) fn unwritten_arrivals(&mut self) -> Vec<Arrival> {
        self.replayed.arrivals.unwritten()
    }

    pub const fn roots(&self) -> &Roots {
        &self.roots
    }

    /// Returns whether the next entry must be the rollback that this signer's operator accepted.
    pub(crate) fn awaits_rollback(&self) -> bool {
        self.rolled_back
            .as_ref()
            .is_some_and(|rolled_back| rolled_back.rollback.from == self.head())
    }

    /// The entries that each request relies on.
    pub const fn evidence(&self) -> &RequiredPositions {
        &self.replayed.evidence
    }

    /// Notes a valid checkpoint of this log. Returns how many entries more than half of the
    /// witnesses have cosigned.
    pub(crate) fn accept_checkpoint(
        &mut self,
        counting: &WitnessedCheckpoint,
        now: Timestamp,
    ) -> Result<u64, FollowError> {
        self.check_running()?;
        self.witness_progress.note(counting.head().size, counting.cosigners(), now);
        // Any two checkpoints have 1 witness in common if each has more than half of them.
        let majority = self.replayed.audited.state().governance.in_force()?.cosignatures(1);
        Ok(self.witness_progress.size(majority))
    }

    /// Checks that enough witnesses have cosigned the entry, however long ago. `overlap` is how
    /// many witnesses any two checkpoints must have in common: `State::overlap` of the key, or 1 if no
    /// key is used. Two different logs can only both have enough cosignatures if that many witnesses
    /// cheat.
    pub fn require_cosigned(&self, position: u64, overlap: u16) -> Result<(), Refusal> {
        let governance = self.replayed.audited.state().governance.in_force()?;
        self.witness_progress.require_witnesses(position, governance.cosignatures(overlap))
    }

    /// Like [`Self::require_cosigned`], but the cosignatures must be recent. Needed before a key is
    /// created or used.
    pub(crate) fn require_recently_cosigned(
        &self,
        position: u64,
        overlap: u16,
        now: Timestamp,
    ) -> Result<(), Refusal> {
        let governance = self.replayed.audited.state().governance.in_force()?;
        // An offline signer only gets cosignatures when custodians visit it.
        let max_age_s = if governance.is_offline(self.pinned.signer) {
            governance.policy.offline_sessions().max_age_s
        } else {
            governance.witnessing.max_age_s
        };
        self.witness_progress.require_recent_witnesses(
            position,
            governance.cosignatures(overlap),
            now,
            max_age_s,
        )
    }

    /// Writes verified entries to disk. Returns the head that the journal may acknowledge.
    pub fn commit(&mut self) -> Result<Head, FollowError> {
        self.check_running()?;
        match self.copy.commit() {
            Ok(head) => {
                self.unwritten_bytes = 0;
                Ok(head)
            }
            Err(error) => Err(self.halt(error.to_string())),
        }
    }

    /// Fails if a write to the copy has failed.
    pub const fn check_writable(&self) -> Result<(), LogCopyError> {
        self.copy.running()
    }

    /// Stops following the log, because the state in memory may be inconsistent.
    pub fn stop(&mut self, reason: &str) {
        if self.halted.is_none() {
            self.halt(reason.to_owned());
        }
    }

    fn check_running(&self) -> Result<(), FollowError> {
        self.halted.clone().map_or(Ok(()), |reason| Err(FollowError::Halted(reason)))
    }

    fn halt(&mut self, reason: String) -> FollowError {
        tracing::error!(reason, "this signer doesn't follow the log any more");
        self.halted = Some(reason.clone());
        FollowError::Halted(reason)
    }
}

/// What a signer needn't verify about an entry.
#[derive(Clone, Copy)]
enum Trust {
    Nothing,
    /// Its addresses, transactions and signatures, because this signer accepted the entry before it restarted.
    Content,
}

impl ReplayedState {
    /// Applies an entry, if it is valid.
    fn apply(
        &mut self,
        recorded: &RecordedEntry,
        trust: Trust,
        this_signer: SignerId,
        arrived_at: Timestamp,
    ) -> Result<(), Violation> {
        let Self { audited, evidence, arrivals } = self;
        let note = |state: &State, event: RecordedEvent<'_>| {
            evidence.note(event, state);
            arrivals.note(event, state, this_signer, arrived_at);
        };
        match trust {
            Trust::Nothing => accept(audited, recorded, note),
            Trust::Content => audited.extend_each(recorded, |_, _, _, _| Ok(()), note),
        }
    }
}

/// Reads the copy in a signer's directory without locking it, up to its last complete entry, because the signer may be
/// writing the next one. Verifies it from the pinned first entry on, and applies every rule.
///
/// Without the journal, an older copy of the file isn't noticed. So callers must show up to which
/// entry their response is valid.
///
/// Calls `on_entry` with each accepted entry, for history that the state doesn't keep.
pub fn read_copy(
    directory: &Path,
    pinned: &TrustAnchor,
    mut on_entry: impl FnMut(&RecordedEntry),
) -> Result<VerifiedState, Failure> {
    let path = directory.join("log.jsonl");
    let file =
        File::open(&path).map_err(|error| format!("can't read {}: {error}", path.display()))?;
    let mut verifier = LogVerifier::default();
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

/// The transfer that an event ended, if it did.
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

/// Returns whether earlier checkpoints no longer count after this event, because witnesses or the
/// log's keys change.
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
        | GovernanceEvent::LogRolledBack(_) => false,
    }
}

fn fork(reason: String) -> Refusal {
    Refusal::new(ErrorCode::SignerLogFork, reason)
}

/// Decodes an entry. If that fails although the payload has the right hash, a newer server has
/// probably written it, and this signer must be updated.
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

/// `is_genuine` is whether the payload has the hash that its entry commits to.
fn unreadable(error: &UnreadableEntry, is_genuine: bool) -> Refusal {
    // The name of an unknown stream counts as a wrong shape.
    let is_unknown = matches!(
        error.reason,
        Unreadable::Command(_)
            | Unreadable::Shape { .. }
            | Unreadable::Event(_)
            | Unreadable::ProtocolVersion(_)
    );
    let code =
        if is_genuine && is_unknown { ErrorCode::SignerVersion } else { ErrorCode::SignerLogFork };
    Refusal::new(code, error.to_string())
}

/// Fails if this signer cosigned another tree with the same size.
fn check_cosigned(tree: TreeHead, roots: &Roots) -> Result<(), String> {
    let root = roots.head().root;
    if root == tree.root {
        return Ok(());
    }
    Err(format!(
        "this log is a fork: the root of {} entries is {root}, but this signer cosigned {}",
        tree.size, tree.root
    ))
}
