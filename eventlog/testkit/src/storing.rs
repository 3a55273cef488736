//! Writes entries that a test built in memory, such as a `TestLedger`'s, to a log or an export
//! file.

use strongroom_eventlog::export::{ExportWriter, RawEntry};
use strongroom_store::{Append, AppendLog, ENTRIES_LIMIT};

/// Appends the entries that `log` doesn't have yet. `entries` is the full history, from genesis.
pub async fn append_missing(log: &dyn AppendLog, entries: &[RawEntry]) {
    let stored = usize::try_from(log.head().position.get()).unwrap();
    for chunk in entries[stored..].chunks(ENTRIES_LIMIT) {
        log.append(Append { entries: chunk.to_vec(), idempotency: None }).await.unwrap();
    }
}

/// Encodes entries as an export file, without validating them.
pub fn export_bytes(entries: &[RawEntry]) -> Vec<u8> {
    let mut writer = ExportWriter::new(Vec::new());
    for pair in entries {
        writer.write(&pair.entry, &pair.payload).unwrap();
    }
    writer.finish().unwrap()
}
