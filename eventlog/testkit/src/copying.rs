//! Conformance tests for [`copy`], run by [`suite`](crate::suite).
//!
//! The source is always a [`MemoryLog`]; the destination is an empty log of the backend under test.

use strongroom_eventlog::Position;
use strongroom_eventlog::export::RawEntry;

use super::MemoryLog;
use super::{append_after, keyed, position, read_all, verify};
use strongroom_store::copy::{CopyError, copy};
use strongroom_store::{Append, AppendError};
use strongroom_store::{AppendLog, RawLog, RawRow, ReadLog};

/// Builds a source log of 1,304 entries that covers every kind of append: with and without an
/// idempotency key, with one entry and with many, and a refusal (a stored outcome without entries).
/// `copy` appends 512 entries at a time, so the runs of 700 and 600 each span a batch boundary.
async fn source() -> MemoryLog {
    let log = MemoryLog::default();
    let append = async |texts: &[&str]| {
        log.append(append_after(log.head(), texts)).await.unwrap();
    };
    let append_with_outcome = async |texts: &[&str], key: &str| {
        let append = keyed(append_after(log.head(), texts), key, b"body", key.as_bytes());
        log.append(append).await.unwrap();
    };
    append(&["a"]).await;
    append_with_outcome(&["a"], "one").await;
    append_with_outcome(&["b"], "two").await;
    append_with_outcome(&[], "refused").await;
    append(&["many"; 700]).await;
    for _ in 0..600 {
        append(&["long"]).await;
    }
    append_with_outcome(&["last"], "last").await;
    log
}

/// Idempotency outcomes are copied too, a second copy is a no-op, and the result accepts appends.
pub(super) async fn a_log_is_copied_byte_for_byte_with_its_responses(log: &impl AppendLog) {
    let mut source = source().await;
    let copied = copy(&mut source, log, |_| ()).await.unwrap();
    assert_eq!((copied.entries, copied.outcomes), (1304, 4));
    assert_eq!(read_all(log).await, read_all(&source).await);
    verify(log).await;
    for key in ["one", "two", "refused", "last"] {
        let kept = log.outcome("tester", key).await;
        let first = source.outcome("tester", key).await;
        assert_eq!(kept, first, "the response to {key}");
        assert!(kept.unwrap().is_some());
    }
    let repeated = log.append(keyed(append_after(log.head(), &["b"]), "two", b"body", b"again"));
    assert!(matches!(repeated.await, Err(AppendError::KeyUsed(_))));
    let again = copy(&mut source, log, |_| ()).await.unwrap();
    assert_eq!((again.entries, again.outcomes, again.head), (0, 0, copied.head));
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    verify(log).await;
}

pub(super) async fn an_interrupted_copy_can_be_continued(log: &impl AppendLog) {
    let mut source = source().await;
    // Simulate a copy that stopped after the first entry.
    log.append(copied_append(&mut source, 0, 1).await).await.unwrap();
    let copied = copy(&mut source, log, |_| ()).await.unwrap();
    assert_eq!(copied.entries, 1303);
    assert_eq!(read_all(log).await, read_all(&source).await);
}

pub(super) async fn a_diverged_log_is_not_overwritten(log: &impl AppendLog) {
    log.append(append_after(log.head(), &["other"])).await.unwrap();
    let before = log.head();
    let refused = copy(&mut source().await, log, |_| ()).await;
    assert!(
        matches!(refused, Err(CopyError::Diverged { position }) if position == Position::FIRST),
        "{refused:?}"
    );
    assert_eq!(log.head(), before);
}

/// Builds the append that `copy` would make for up to `limit` entries after position `after`.
async fn copied_append(source: &mut MemoryLog, after: i64, limit: usize) -> Append {
    let rows = source.raw_after(after, limit).await.unwrap().into_iter();
    let entries = rows.map(|RawRow { entry, payload, .. }| RawEntry { entry, payload });
    Append { entries: entries.collect(), idempotency: None }
}

pub(super) async fn non_contiguous_entries_are_refused(log: &impl AppendLog) {
    let mut source = source().await;
    let three = copied_append(&mut source, 0, 3).await;
    let mut gap = three.clone();
    gap.entries.remove(1);
    let refused = log.append(gap).await;
    assert!(matches!(refused, Err(AppendError::Invalid { .. })), "{refused:?}");
    assert_eq!(log.head().position, Position::START);
    log.append(three).await.unwrap();
    assert_eq!(log.head().position, position(3));
    // Entries that don't extend the head, as with a second writer or the wrong destination log.
    let foreign = copied_append(&mut source, 10, 1).await;
    assert!(log.append(foreign).await.is_err());
    assert_eq!(log.head().position, position(3));
}
