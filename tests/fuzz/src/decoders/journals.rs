//! Fuzz harnesses for two of a signer's files: its journal (its own append-only records) and its
//! local copy of the event log. Whatever is accepted must survive being written and read again.

use std::io::BufReader;
use strongroom_eventlog::{
    HashChain,
    export::{ExportReader, ExportWriter, RawEntry},
};

#[allow(
    dead_code,
    reason = "the fuzzer compiles a private decoder of the signer a second time, and not all of it is used here"
)]
#[path = "../../../../signer/src/journal/line.rs"]
mod line;

/// Reads a journal. A crash can tear the last write, so the reader accepts only the prefix before
/// it. That prefix must yield the same records when read on its own.
pub(super) fn journal(bytes: &[u8]) -> bool {
    let Ok(content) = line::read(bytes) else { return false };
    let kept = &bytes[..content.end];
    let again = line::read(kept).ok().expect("an accepted prefix must be readable");
    assert_eq!(
        (again.end, again.batch, &again.records),
        (content.end, content.batch, &content.records)
    );
    // The records must also round-trip when rewritten as a single batch.
    let records: Vec<_> = content.records.iter().map(|(_, json)| json.clone()).collect();
    let text = line::write(&records, 1, 1);
    let again = line::read(&text).ok().expect("written records must be readable");
    assert_eq!(again.end, text.len());
    assert!(again.records.into_iter().map(|(_, json)| json).eq(records));
    content.end == bytes.len() && content.batch > 0
}

/// Reads a copy of the log. If its hash chain is valid, it must re-encode to the same bytes.
pub(super) fn copy(bytes: &[u8]) -> bool {
    let mut reader = ExportReader::new(BufReader::new(bytes));
    let mut chain = HashChain::start();
    let mut pair = RawEntry::default();
    let mut writer = ExportWriter::new(Vec::new());
    loop {
        match reader.read(&mut pair) {
            Ok(true) => {}
            Ok(false) => break,
            Err(_torn) => return false,
        }
        if chain.extend(&pair.entry, &pair.payload).is_err() {
            return false;
        }
        writer.write(&pair.entry, &pair.payload).unwrap();
    }
    assert_eq!(writer.finish().unwrap(), bytes);
    !bytes.is_empty()
}
