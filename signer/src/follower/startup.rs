//! Rebuilds the *follower*, a signer's verified replica of the event log, from its copy of the log
//! on disk. The signer's *journal* is a separate file that records how much of the log it had
//! already verified.
//!
//! 1. Start from the snapshot if it matches the log copy, and otherwise from an empty state.
//! 2. Replay the remaining entries. Those that the journal records as verified skip the expensive
//!    checks of addresses and transactions.
//! 3. Require that the copy still has every entry that this signer acknowledged or cosigned.
//!    Otherwise, replacing the file with an older one would undo entries such as a freeze.

use std::path::Path;

use strongroom_chains::{HistoryVerifier, InvalidEntry};
use strongroom_domain::{
    Head, Reason, RecordedEntry, Timestamp, audit::VerifiedState, governance::LogRolledBack,
    reasons,
};
use strongroom_eventlog::{EntryRef, TreeHead, export::RawEntry};

use super::{
    FollowError, Follower,
    decode::{decode_entry, decoding_refusal},
    state::{Checks, ReplayedState},
};
use crate::{
    BoxError,
    arrivals::KnownArrivals,
    log_copy::{CopyAccess, CopyIndex, LogCopy, LogCopyReader, VerifiedPrefix},
    pinned::{TrustAnchor, check_genesis, check_rollback},
    roots::Roots,
    signing_history::SigningHistory,
    witness_progress::WitnessProgress,
};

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
            rolled_back: journal.rolled_back().map(|accepted| accepted.certificate.clone()),
            arrivals: journal.take_known_arrivals(),
        }
    }
}

/// The content of a signer's snapshot.
pub type FollowerSnapshot = (ReplayedState, CopyIndex);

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
    pub(crate) fn open_with(
        access: CopyAccess,
        path: &Path,
        journal: JournalState,
        pinned: TrustAnchor,
        now: Timestamp,
        snapshot: Option<FollowerSnapshot>,
    ) -> Result<Self, FollowError> {
        let resumed = snapshot.and_then(|snapshot| resume_from_snapshot(path, &journal, snapshot));
        let (mut replayed, prefix) = resumed.unwrap_or_default();
        let JournalState { acknowledged, cosigned, rolled_back, arrivals } = journal;
        // Time locks can count from an entry's arrival. Load the journal's times first; otherwise
        // every entry in the copy would appear to arrive now, and its time lock would restart.
        replayed.arrivals = replayed.arrivals.merge_journal(arrivals);
        let snapshot_end = replayed.verified.head().position;

        let replay_entry = |entry: &EntryRef<'_>, leaf, payload: &[u8]| -> Result<(), BoxError> {
            let recorded = decode_entry(entry, payload, leaf)?;
            check_genesis(&recorded, &pinned)?;
            check_rollback(&recorded, rolled_back.as_ref())?;
            let is_new = entry.position > acknowledged.position;
            let checks = if is_new { Checks::All } else { Checks::RulesOnly };
            replayed.apply(&recorded, checks, pinned.signer, now)?;
            if let Some(tree) = cosigned
                && tree.size == entry.position.get()
            {
                check_cosigned_root(tree, &replayed.roots)?;
            }
            Ok(())
        };
        let opened = LogCopy::open_after(path, prefix, access, acknowledged, replay_entry)?;
        // The journal's times apply only to the copy. Later entries arrive when they are received.
        replayed.arrivals.finish_replay();

        if let Some(tree) = cosigned {
            check_cosigned_size(tree, &replayed.roots)?;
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
}

/// Returns a snapshot's state and the part of the copy that it covers. Returns `None` if the copy or
/// the journal contradicts it, as after a rollback, so that a full replay decides which is wrong.
fn resume_from_snapshot(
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

/// Fails if the current root differs from that of `tree`, which this signer cosigned at the same
/// size.
fn check_cosigned_root(tree: TreeHead, roots: &Roots) -> Result<(), Reason> {
    let root = roots.head().root;
    if root == tree.root {
        return Ok(());
    }
    Err(reasons::signer_log_forked(tree.size, tree.root, root))
}

/// Fails if the replayed log has fewer entries than `tree`, which this signer cosigned.
fn check_cosigned_size(tree: TreeHead, roots: &Roots) -> Result<(), FollowError> {
    let copied = roots.head().size;
    if tree.size > copied {
        return Err(FollowError::Shorter { cosigned: tree.size, copied });
    }
    Ok(())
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
    let mut reader = LogCopyReader::open(&directory.join("log.jsonl"))?;
    let mut verifier = HistoryVerifier::default();
    let mut pair = RawEntry::default();
    while reader.read_complete(&mut pair)? {
        let recorded = match verifier.extend(&pair.entry, &pair.payload) {
            Err(InvalidEntry::Unreadable(error)) => {
                return Err(decoding_refusal(&error, true).into());
            }
            recorded => recorded?,
        };
        check_genesis(&recorded, pinned)?;
        on_entry(&recorded);
    }
    Ok(verifier.finish())
}
