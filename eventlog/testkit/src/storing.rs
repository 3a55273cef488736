//! Stores entries that a test built in memory, such as those of a `TestLedger`.

use strongroom_eventlog::export::{ExportWriter, RawEntry};
use strongroom_store::{Append, AppendLog, ENTRIES_LIMIT};

/// Appends the entries after the log's head. `entries` is the whole history, from the genesis entry on.
pub async fn append_missing(log: &dyn AppendLog, entries: &[RawEntry]) {
    let stored = usize::try_from(log.head().position.get()).unwrap();
    for chunk in entries[stored..].chunks(ENTRIES_LIMIT) {
        log.append(Append { entries: chunk.to_vec(), idempotency: None }).await.unwrap();
    }
}

/// The contents of an export file with these entries, which need not be valid.
pub fn export_bytes(entries: &[RawEntry]) -> Vec<u8> {
    let mut writer = ExportWriter::new(Vec::new());
    for pair in entries {
        writer.write(&pair.entry, &pair.payload).unwrap();
    }
    writer.finish().unwrap()
}
