//! A log as a file: JSON Lines, with each entry followed by its payload, in order. [`crate::Chain`]
//! verifies what this module reads.

use std::io::{self, BufRead, Read, Write};

use crate::entry::{ENTRY_LIMIT, PAYLOAD_LIMIT};

#[derive(Debug, thiserror::Error)]
pub enum ExportError {
    #[error("the export cannot be read or written: {0}")]
    Io(#[from] io::Error),
    #[error("line {line} has more than {limit} bytes")]
    TooLong {
        /// Counted from 1.
        line: u64,
        limit: usize,
    },
    #[error("line {line} would contain a newline: entries and payloads are one line each")]
    Newline { line: u64 },
    #[error("the export ends in the middle of line {line}: it was cut off")]
    Truncated { line: u64 },
}

/// An entry and its payload, as unverified bytes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RawEntry {
    pub entry: Vec<u8>,
    pub payload: Vec<u8>,
}

#[derive(Debug)]
pub struct ExportWriter<W> {
    out: W,
    /// The number of lines written.
    line: u64,
}

impl<W: Write> ExportWriter<W> {
    /// `out` should be buffered.
    pub const fn new(out: W) -> Self {
        Self { out, line: 0 }
    }

    pub fn write(&mut self, entry: &[u8], payload: &[u8]) -> Result<(), ExportError> {
        self.write_line(entry, ENTRY_LIMIT)?;
        self.write_line(payload, PAYLOAD_LIMIT)
    }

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

/// Reads an export. Keeps only one entry and its payload in memory.
#[derive(Debug)]
pub struct ExportReader<R> {
    input: R,
    /// The number of lines read.
    line: u64,
}

impl<R: BufRead> ExportReader<R> {
    pub const fn new(input: R) -> Self {
        Self { input, line: 0 }
    }

    /// Replaces `pair` with the next entry and payload. Returns `false` at the end of the file.
    pub fn read(&mut self, pair: &mut RawEntry) -> Result<bool, ExportError> {
        if !self.read_line(&mut pair.entry, ENTRY_LIMIT)? {
            return Ok(false);
        }
        if !self.read_line(&mut pair.payload, PAYLOAD_LIMIT)? {
            return Err(ExportError::Truncated { line: self.line });
        }
        Ok(true)
    }

    /// Replaces `line_bytes` with the next line. Returns `false` at the end of the file.
    fn read_line(&mut self, line_bytes: &mut Vec<u8>, limit: usize) -> Result<bool, ExportError> {
        line_bytes.clear();
        self.line += 1;
        let line = self.line;
        // One byte for the newline, and one to notice that the line is too long.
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
