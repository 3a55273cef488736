//! The journal's line format, and the logic that tells a torn final write from corruption.
//!
//! Each record is one line, `checksum sequence batch remaining json`. A *batch* is the records
//! appended by one write; it counts only if all of its lines are intact. See the parent module for
//! the fields.

use std::fmt::Write;

use sha2::{Digest, Sha256};

/// The length of a hex-encoded SHA-256.
const CHECKSUM_DIGITS: usize = 64;

/// The valid content of a journal file.
pub(super) struct Content {
    /// The offset and JSON of each record.
    pub(super) records: Vec<(usize, String)>,
    /// The offset at which the last complete batch begins. Only that one may not have been synced.
    pub(super) last_batch: usize,
    /// The offset at which the last complete batch ends. Nothing after it was acknowledged.
    pub(super) end: usize,
    /// The number of the last complete batch, or 0 if there is none.
    pub(super) batch: u64,
}

/// Damage that a crash can't explain.
pub(super) struct Corruption {
    pub(super) offset: usize,
    pub(super) reason: &'static str,
}

/// A line whose checksum is valid.
struct Line<'a> {
    sequence: u64,
    batch: u64,
    /// The number of records that follow in the same batch.
    remaining: u64,
    json: &'a str,
}

/// Encodes one batch. `first` is the sequence number of its first record.
pub(super) fn write(records: &[String], first: u64, batch: u64) -> Vec<u8> {
    let mut text = String::new();
    let mut remaining = u64::try_from(records.len()).unwrap_or(u64::MAX);
    let mut sequence = first;
    for json in records {
        remaining = remaining.saturating_sub(1);
        let body = format!("{sequence} {batch} {remaining} {json}");
        let checksum = hex::encode(Sha256::digest(body.as_bytes()));
        // Writing to a string can't fail.
        let _ = writeln!(text, "{checksum} {body}");
        sequence = sequence.saturating_add(1);
    }
    text.into_bytes()
}

/// Parses a whole journal file, leaving out a torn final batch.
pub(super) fn read(bytes: &[u8]) -> Result<Content, Corruption> {
    let mut content = Content { records: Vec::new(), last_batch: 0, end: 0, batch: 0 };
    let mut pending: Vec<(usize, String)> = Vec::new();
    let mut offset: usize = 0;
    let mut remaining = 0;
    for raw in bytes.split_inclusive(|byte| *byte == b'\n') {
        let Some(line) = parse(raw) else {
            return check_incomplete(content, bytes, offset);
        };
        let sequence = content.records.len().saturating_add(pending.len()).saturating_add(1);
        let in_order = u64::try_from(sequence) == Ok(line.sequence)
            && line.batch == content.batch.saturating_add(1)
            && (pending.is_empty() || line.remaining == remaining);
        if !in_order {
            return Err(Corruption {
                offset,
                reason: "a record is missing, repeated or out of order",
            });
        }
        pending.push((offset, line.json.to_owned()));
        offset = offset.saturating_add(raw.len());
        remaining = line.remaining.saturating_sub(1);
        if line.remaining == 0 {
            content.records.append(&mut pending);
            content.batch = line.batch;
            (content.last_batch, content.end) = (content.end, offset);
        }
    }
    Ok(content)
}

/// Decides whether the invalid line at `offset` is a torn write or corruption.
///
/// It is corruption if a valid line of any other batch follows, because a later batch is only
/// written once this one has been acknowledged.
fn check_incomplete(content: Content, bytes: &[u8], offset: usize) -> Result<Content, Corruption> {
    let rest = bytes.get(offset..).unwrap_or_default();
    let is_acknowledged = rest
        .split_inclusive(|byte| *byte == b'\n')
        .filter_map(find_line)
        .any(|line| line.batch > content.batch.saturating_add(1) || line.batch <= content.batch);
    if is_acknowledged {
        return Err(Corruption {
            offset,
            reason: "a corrupt record is followed by acknowledged ones",
        });
    }
    Ok(content)
}

/// Finds a valid line in `raw`. It may start midway if the preceding newline was corrupted.
fn find_line(raw: &[u8]) -> Option<Line<'_>> {
    let mut starts =
        raw.windows(CHECKSUM_DIGITS.saturating_add(1)).enumerate().filter(|(_, window)| {
            window.split_last().is_some_and(|(last, checksum)| {
                *last == b' ' && checksum.iter().all(u8::is_ascii_hexdigit)
            })
        });
    starts.find_map(|(start, _)| parse(raw.get(start..)?))
}

/// Parses one newline-terminated line. Returns `None` if it is malformed or its checksum is wrong.
fn parse(raw: &[u8]) -> Option<Line<'_>> {
    let text = std::str::from_utf8(raw.strip_suffix(b"\n")?).ok()?;
    let (checksum, body) = text.split_at_checked(CHECKSUM_DIGITS)?;
    let body = body.strip_prefix(' ')?;
    if checksum != hex::encode(Sha256::digest(body.as_bytes())) {
        return None;
    }
    let mut fields = body.splitn(4, ' ');
    let mut number = || fields.next()?.parse::<u64>().ok();
    let sequence = number()?;
    let batch = number()?;
    let remaining = number()?;
    Some(Line { sequence, batch, remaining, json: fields.next()? })
}
