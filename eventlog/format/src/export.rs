//! The file format of an exported log: JSON Lines, alternating each entry with its payload (the
//! command and its events), in log order.
//!
//! This module handles only framing and size limits. Pass what it reads to [`crate::HashChain`] for
//! verification.

use std::io::{self, BufRead, Read, Write};

use crate::entry::{ENTRY_LIMIT, PAYLOAD_LIMIT};

/// Why an export can't be read or written. Line numbers start at 1.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    /// The underlying reader or writer failed.
    #[error("the export cannot be read or written: {0}")]
    Io(#[from] io::Error),
    /// A line exceeds [`ENTRY_LIMIT`] or [`PAYLOAD_LIMIT`].
    #[error("line {line} has more than {limit} bytes")]
    TooLong {
        /// The line number.
        line: u64,
        /// The limit that applies to the line, in bytes.
        limit: usize,
    },
    /// An entry or payload to be written contains a newline.
    #[error("line {line} would contain a newline: entries and payloads are one line each")]
    Newline { line: u64 },
    /// The input ends within a line, or after an entry without its payload.
    #[error("the export ends in the middle of line {line}: it was cut off")]
    Truncated { line: u64 },
}

/// An entry and its payload, as unverified bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RawEntry {
    /// The encoded entry.
    pub entry: Vec<u8>,
    /// The encoded payload.
    pub payload: Vec<u8>,
}

/// Writes a log in the export format.
#[derive(Debug)]
pub struct ExportWriter<W> {
    out: W,
    /// The number of lines written.
    line: u64,
}

impl<W: Write> ExportWriter<W> {
    /// Creates a writer. `out` should be buffered.
    pub const fn new(out: W) -> Self {
        Self { out, line: 0 }
    }

    /// Appends an entry and its payload, checking only that each is a single line within its size
    /// limit.
    pub fn write(&mut self, entry: &[u8], payload: &[u8]) -> Result<(), ExportError> {
        self.write_line(entry, ENTRY_LIMIT)?;
        self.write_line(payload, PAYLOAD_LIMIT)
    }

    /// Flushes the output and returns it.
    pub fn finish(mut self) -> Result<W, ExportError> {
        self.out.flush()?;
        Ok(self.out)
    }

    fn write_line(&mut self, bytes: &[u8], limit: usize) -> Result<(), ExportError> {
        self.line += 1;
        let line = self.line;
        if bytes.len() > limit {
            return Err(ExportError::TooLong { line, limit });
        }
        if bytes.contains(&b'\n') {
            return Err(ExportError::Newline { line });
        }
        self.out.write_all(bytes)?;
        Ok(self.out.write_all(b"\n")?)
    }
}

/// Reads an export, keeping only one entry and its payload in memory at a time.
#[derive(Debug)]
pub struct ExportReader<R> {
    input: R,
    /// The number of lines read.
    line: u64,
}

impl<R: BufRead> ExportReader<R> {
    /// Creates a reader. `input` must be at the start of the export.
    pub const fn new(input: R) -> Self {
        Self { input, line: 0 }
    }

    /// Reads the next entry and payload into `pair`, reusing its buffers. Returns `false` at the
    /// end of the file.
    pub fn read(&mut self, pair: &mut RawEntry) -> Result<bool, ExportError> {
        if !self.read_line(&mut pair.entry, ENTRY_LIMIT)? {
            return Ok(false);
        }
        if !self.read_line(&mut pair.payload, PAYLOAD_LIMIT)? {
            return Err(ExportError::Truncated { line: self.line });
        }
        Ok(true)
    }

    /// Reads the next line into `line_bytes`, without its newline. Returns `false` at the end of
    /// the file.
    fn read_line(&mut self, line_bytes: &mut Vec<u8>, limit: usize) -> Result<bool, ExportError> {
        line_bytes.clear();
        self.line += 1;
        let line = self.line;
        // One extra byte for the newline, and one to detect an overlong line.
        let max_bytes = u64::try_from(limit).unwrap_or(u64::MAX).saturating_add(2);
        let read = self.input.by_ref().take(max_bytes).read_until(b'\n', line_bytes)?;
        if read == 0 {
            return Ok(false);
        }
        let has_newline = line_bytes.pop_if(|last| *last == b'\n').is_some();
        if line_bytes.len() > limit {
            return Err(ExportError::TooLong { line, limit });
        }
        if has_newline { Ok(true) } else { Err(ExportError::Truncated { line }) }
    }
}

impl<R: BufRead> Iterator for ExportReader<R> {
    type Item = Result<RawEntry, ExportError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut pair = RawEntry::default();
        self.read(&mut pair).map(|more| more.then_some(pair)).transpose()
    }
}
