//! Reads an exported log from a directory of *segments*, JSON Lines files of consecutive entries.
//! Each segment is checked against the export's manifest once it has been read. An entry's *leaf*
//! is its hash in the log's Merkle tree.

use super::{
    BUFFER_BYTES, file_sha256,
    manifest::{MANIFEST, Manifest, Segment},
};
use crate::finding::{Fault, LogFinding};
use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use strongroom_eventlog::export::{ExportReader, RawEntry};
use strongroom_eventlog::{Digest, leaf_hash};

/// A sequential reader over an export's segments.
pub(crate) struct Segments {
    directory: PathBuf,
    pub(crate) manifest: Manifest,
    /// The index of the current segment.
    index: usize,
    /// `None` until the current segment is opened.
    reader: Option<ExportReader<BufReader<File>>>,
    /// The number of entries that were read.
    entries: u64,
    /// The leaf of the last entry that was read.
    leaf: Digest,
}

impl Segments {
    pub(crate) fn open(directory: &Path) -> Result<Self, LogFinding> {
        let path = directory.join(MANIFEST);
        let refuse = |reason: String| LogFinding::in_file(Fault::BadManifest, &path, reason);
        let text = fs::read(&path).map_err(|error| {
            refuse(format!("{error}: without a manifest the export is not finished"))
        })?;
        let manifest = Manifest::parse(&text).map_err(|error| refuse(error.to_string()))?;
        let directory = directory.to_owned();
        Ok(Self { directory, manifest, index: 0, reader: None, entries: 0, leaf: Digest::ZERO })
    }

    /// Reads the next entry and payload into `pair`. Returns `false` at the end.
    pub(crate) fn read(&mut self, pair: &mut RawEntry) -> Result<bool, LogFinding> {
        while let Some(segment) = self.manifest.segments.get(self.index) {
            let Some(reader) = &mut self.reader else {
                let path = self.directory.join(&segment.file);
                let file = File::open(&path)
                    .map_err(|error| LogFinding::in_file(Fault::Missing, &path, error))?;
                self.reader = Some(ExportReader::new(BufReader::with_capacity(BUFFER_BYTES, file)));
                continue;
            };
            if reader.read(pair)? {
                if self.entries == segment.last {
                    let message =
                        format!("segment {} should end, but has more entries", segment.file);
                    return Err(LogFinding::from_fault(Fault::Repeated, message));
                }
                self.entries = self.entries.saturating_add(1);
                self.leaf = leaf_hash(&pair.entry);
                return Ok(true);
            }
            self.check_end(segment)?;
            self.reader = None;
            self.index = self.index.saturating_add(1);
        }
        Ok(false)
    }

    /// Checks a fully read segment against the manifest.
    fn check_end(&self, segment: &Segment) -> Result<(), LogFinding> {
        let Segment { file, last, head, .. } = segment;
        if self.entries < *last {
            let message = format!("segment {file} ends, but the manifest says after entry {last}");
            return Err(LogFinding::from_fault(Fault::Truncated, message));
        }
        self.check_hash(file, segment.sha256)?;
        if self.leaf != *head {
            let message =
                format!("{file} ends with leaf {}, but the manifest says {head}", self.leaf);
            return Err(LogFinding::from_fault(Fault::BadManifest, message));
        }
        segment.parquet.as_ref().map_or(Ok(()), |table| self.check_hash(&table.file, table.sha256))
    }

    fn check_hash(&self, file: &str, expected: Digest) -> Result<(), LogFinding> {
        let path = self.directory.join(file);
        let actual = file_sha256(&path)
            .map_err(|error| LogFinding::in_file(Fault::Missing, &path, error))?;
        if actual == expected {
            return Ok(());
        }
        let reason =
            format!("it was changed: its SHA-256 is {actual}, but the manifest says {expected}");
        Err(LogFinding::in_file(Fault::BadManifest, &path, reason))
    }
}
