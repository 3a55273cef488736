//! Checks the next entry of a feed. If it is wrong, the entries after it help to find out what
//! happened.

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

/// Returns the next entry unchecked. `None` at the end.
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
        // An entry that is malformed, forbidden or too new may also have been changed.
        Err(Stop::Found(finding)) => return Err(altered(feed, prepared, finding)),
        Err(Stop::Chain(error @ ChainError::Malformed { .. })) => {
            return Err(altered(feed, prepared, error.into()));
        }
        // Later entries show whether the entry is missing or in another place.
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

/// If the log's hashes say that another entry was here, reports the entry as changed. Then its
/// other faults don't matter.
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

/// The leaf of the entry at `position` according to the next entry. For the last entry, according
/// to the database's head. Nothing says this for an export's last entry.
fn claimed_leaf(feed: &mut Feed<'_>, position: u64) -> Option<Digest> {
    let Some(next) = remaining(feed).next() else {
        let (head, _) = feed.source().ok()?.claimed_heads().ok()??;
        return (head.position.get() == position).then_some(head.leaf);
    };
    let (next, prev) = next.head_and_prev()?;
    (position.checked_add(1) == Some(next.position.get())).then_some(prev)
}

/// The remaining entries, until the first error.
fn remaining(feed: &mut Feed<'_>) -> impl Iterator<Item = Prepared> {
    std::iter::from_fn(|| feed.next().ok().flatten())
}

/// Checks that the log's length and manifest are right. A server may be writing, so the last entry
/// must be between the head at the beginning and the one now.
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
