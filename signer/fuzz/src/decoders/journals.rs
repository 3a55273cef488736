//! Reads the signer's journal and its copy of the log, and checks what is accepted.

use std::io::BufReader;
use strongroom_eventlog::{
    HashChain,
    export::{ExportReader, ExportWriter, RawEntry},
};

#[allow(
    dead_code,
    reason = "the fuzzer compiles a private decoder of the signer a second time, and not all of it is used here"
)]
#[path = "../../../src/journal/line.rs"]
mod line;

/// Reads a journal. A crash can leave its last write incomplete, so only the part before that is
/// accepted. That part must read the same by itself.
pub(super) fn journal(bytes: &[u8]) -> bool {
    let Ok(content) = line::read(bytes) else { return false };
    let kept = &bytes[..content.end];
    let again = line::read(kept).ok().expect("a beginning that was taken is read");
    assert_eq!(
        (again.end, again.batch, &again.records),
        (content.end, content.batch, &content.records)
    );
    // The same records can be written at once and read back.
    let records: Vec<_> = content.records.iter().map(|(_, json)| json.clone()).collect();
    let text = line::write(&records, 1, 1);
    let again = line::read(&text).ok().expect("what was written is read");
    assert_eq!(again.end, text.len());
    assert!(again.records.into_iter().map(|(_, json)| json).eq(records));
    content.end == bytes.len() && content.batch > 0
}

/// Reads a copy of the log. Writing its entries again must give the same bytes.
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
