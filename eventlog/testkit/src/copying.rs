//! The part of the conformance suite about copying a log.

use strongroom_eventlog::Position;
use strongroom_eventlog::export::RawEntry;

use super::MemoryLog;
use super::{append_after, keyed, position, read_all, verify};
use strongroom_store::copy::{CopyError, copy};
use strongroom_store::{Append, AppendError};
use strongroom_store::{AppendLog, RawLog, RawRow, ReadLog};

/// A log with everything that must be copied: appends without a key, with one entry and with many,
/// requests, and refusals. A copy appends 512 entries at once, so 700 and 600 take several batches.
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
    log.append(copied_append(&mut source, 0, 1).await).await.unwrap();
    let copied = copy(&mut source, log, |_| ()).await.unwrap();
    assert_eq!(copied.entries, 1303);
    assert_eq!(read_all(log).await, read_all(&source).await);
}

pub(super) async fn another_log_is_not_written_over(log: &impl AppendLog) {
    log.append(append_after(log.head(), &["other"])).await.unwrap();
    let before = log.head();
    let refused = copy(&mut source().await, log, |_| ()).await;
    assert!(
        matches!(refused, Err(CopyError::Diverged { position }) if position == Position::FIRST),
        "{refused:?}"
    );
    assert_eq!(log.head(), before);
}

/// Some entries of a log, as a copy appends them.
async fn copied_append(source: &mut MemoryLog, after: i64, limit: usize) -> Append {
    let rows = source.raw_after(after, limit).await.unwrap().into_iter();
    let entries = rows.map(|RawRow { entry, payload, .. }| RawEntry { entry, payload });
    Append { entries: entries.collect(), idempotency: None }
}

pub(super) async fn entries_that_do_not_follow_one_another_are_refused(log: &impl AppendLog) {
    let mut source = source().await;
    let three = copied_append(&mut source, 0, 3).await;
    let mut gap = three.clone();
    gap.entries.remove(1);
    let refused = log.append(gap).await;
    assert!(matches!(refused, Err(AppendError::Invalid { .. })), "{refused:?}");
    assert_eq!(log.head().position, Position::START);
    log.append(three).await.unwrap();
    assert_eq!(log.head().position, position(3));
    // Somebody else writes to the log, or the caller copied to the wrong one.
    let foreign = copied_append(&mut source, 10, 1).await;
    assert!(log.append(foreign).await.is_err());
    assert_eq!(log.head().position, position(3));
}
