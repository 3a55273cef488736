//! The loop that verifies a log: it takes parsed entries from a `Feed` and passes them to a
//! `Checker`.
//!
//! When an entry is invalid, later entries are used to diagnose whether it was altered, removed or
//! reordered. An entry's *leaf* is its hash, which the next entry repeats. The *head* is the
//! position and leaf of the last entry.

use crate::{
    chain_verifier::{Checker, Stop},
    feed::Feed,
    finding::{Fault, LogFinding},
    prepared::Prepared,
};
use strongroom_eventlog::{ChainError, Digest, Head};

/// Checks all remaining entries, and the log's length.
pub(crate) fn check_rest(
    feed: &mut Feed<'_>,
    checker: &mut impl Checker,
) -> Result<(), LogFinding> {
    while let Some(prepared) = take_next(feed, checker)? {
        check_entry(feed, checker, &prepared)?;
        feed.recycle(prepared);
    }
    check_length(feed, checker)
}

/// Returns the next entry without checking it, or `None` at the end.
pub(crate) fn take_next(
    feed: &mut Feed<'_>,
    checker: &impl Checker,
) -> Result<Option<Prepared>, LogFinding> {
    feed.next().map_err(|error| error.after(checker.chain().head().position.get()))
}

/// Checks an entry that [`take_next`] returned.
pub(crate) fn check_entry(
    feed: &mut Feed<'_>,
    checker: &mut impl Checker,
    prepared: &Prepared,
) -> Result<(), LogFinding> {
    match checker.check(prepared) {
        Ok(()) => {}
        // An entry that appears malformed, forbidden or too new may really have been altered.
        Err(Stop::Found(finding)) => return Err(altered(feed, prepared, finding)),
        Err(Stop::Chain(error @ ChainError::Malformed { .. })) => {
            return Err(altered(feed, prepared, error.into()));
        }
        // Later entries reveal whether the entry is missing or out of order.
        Err(Stop::Chain(error)) => {
            let later = remaining(feed).map(|prepared| prepared.raw.pair.entry);
            return Err(error.refine(later).into());
        }
    }
    let position = checker.chain().head().position.get();
    match prepared.raw.stored_position {
        Some(stored_position) if u64::try_from(stored_position) != Ok(position) => {
            let message = format!("entry {position} is stored under position {stored_position}");
            Err(LogFinding::at(Fault::OutOfOrder, position, message))
        }
        Some(_) | None => Ok(()),
    }
}

/// Reports the entry as altered if the log's hashes commit to a different one, in which case its
/// other faults are mere symptoms. Otherwise returns `finding`.
fn altered(feed: &mut Feed<'_>, prepared: &Prepared, finding: LogFinding) -> LogFinding {
    let Some(position) = finding.position else { return finding };
    let may_be_altered = matches!(
        finding.fault,
        Fault::Malformed
            | Fault::UnknownVersion
            | Fault::Violation
            | Fault::Unbalanced
            | Fault::BadSignature
            | Fault::NonceReused
    );
    let claimed_leaf = if may_be_altered { claimed_leaf(feed, position) } else { None };
    let leaf = strongroom_eventlog::leaf_hash(&prepared.raw.pair.entry);
    match claimed_leaf {
        Some(claimed_leaf) if claimed_leaf != leaf => {
            let reason = finding.message;
            let message = format!(
                "entry {position} has leaf {leaf}, but the log says that it had {claimed_leaf}: it was \
                 changed ({reason})"
            );
            LogFinding::at(Fault::Altered, position, message)
        }
        Some(_) | None => finding,
    }
}

/// Returns the leaf at `position` according to the next entry or, for the last entry, according to
/// the database's head. An export has no such claim for its last entry.
fn claimed_leaf(feed: &mut Feed<'_>, position: u64) -> Option<Digest> {
    let Some(next) = remaining(feed).next() else {
        let (head, _) = feed.source().ok()?.claimed_heads().ok()??;
        return (head.position.get() == position).then_some(head.leaf);
    };
    let (next, prev) = next.head_and_prev()?;
    (position.checked_add(1) == Some(next.position.get())).then_some(prev)
}

/// Iterates over the remaining entries, up to the first error.
fn remaining(feed: &mut Feed<'_>) -> impl Iterator<Item = Prepared> {
    std::iter::from_fn(|| feed.next().ok().flatten())
}

/// Checks the log's length against the database's head or the export's manifest. A server may be
/// appending, so the last entry must lie between the initial head and the current one.
pub(crate) fn check_length(feed: &mut Feed<'_>, checker: &impl Checker) -> Result<(), LogFinding> {
    let chain = checker.chain();
    let head = chain.head();
    let source = feed.source()?;
    if let Some((at_start, current)) = source.claimed_heads()? {
        check_claimed_heads(head, at_start, current)?;
    }
    match source.manifest() {
        Some(manifest) => manifest.check(head, chain.tree(), chain.origin()),
        None => Ok(()),
    }
}

fn check_claimed_heads(head: Head, at_start: Head, current: Head) -> Result<(), LogFinding> {
    if head.position < at_start.position {
        return Err(LogFinding::truncated(
            head,
            format!("entry {} according to its head", at_start.position),
        ));
    }
    if head.position > current.position {
        let message = format!(
            "entry {} is after the head, which is entry {}",
            head.position, current.position
        );
        return Err(LogFinding::at(Fault::Repeated, head.position.get(), message));
    }
    if head.position == at_start.position && head.leaf != at_start.leaf {
        let message = format!(
            "entry {} has leaf {}, but according to the head it is {}",
            head.position, head.leaf, at_start.leaf
        );
        return Err(LogFinding::at(Fault::Altered, head.position.get(), message));
    }
    Ok(())
}
