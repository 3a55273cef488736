//! Exports an event log, without verifying it, to one file or to a directory.
//!
//! A directory holds *segments*, JSON Lines files of consecutive entries, and a manifest with their
//! hashes. The manifest is written last, so it marks the export as finished. An entry's *leaf* is
//! its hash in the log's Merkle tree.

use super::{
    BUFFER_BYTES, file_sha256,
    manifest::{FORMAT, HashedFile, MANIFEST, Manifest, Segment, file_name},
};
use crate::{
    finding::{Fault, LogFinding},
    name::LogName,
    source::LogSource,
};
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;
use strongroom_eventlog::{
    Digest, Frontier,
    export::{ExportWriter, RawEntry},
    leaf_hash,
};

/// Options for [`export_directory`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ExportOptions {
    /// The number of entries per segment, at least 1.
    pub segment: u64,
    /// Whether to write each segment as Parquet too.
    pub parquet: bool,
}

/// A source, and the manifest data accumulated from the entries written so far.
struct Exporter {
    source: LogSource,
    /// The entry to write next. `None` at the end.
    next: Option<RawEntry>,
    tree: Frontier,
    /// The leaf of the last entry that was written.
    leaf: Digest,
    name: LogName,
}

/// Writes a log to a new file without verifying it, and returns the number of entries. If the
/// source fails, the partial file is kept, because it is evidence too.
pub fn export_file(source: LogSource, path: &Path) -> Result<u64, LogFinding> {
    let file = File::create_new(path).map_err(|error| LogFinding::io(path, error))?;
    let mut exporter = Exporter::new(source)?;
    exporter.write_entries(&file, path, u64::MAX)?;
    file.sync_all().map_err(|error| LogFinding::io(path, error))?;
    Ok(exporter.tree.size())
}

/// Writes a log to the directory `out` without verifying it, and returns the number of entries.
///
/// # Errors
///
/// Fails if the log is empty or unreadable, or if the directory contains a finished export or
/// segments of a different log.
pub fn export_directory(
    source: LogSource,
    out: &Path,
    options: ExportOptions,
) -> Result<u64, LogFinding> {
    fs::create_dir_all(out).map_err(|error| LogFinding::io(out, error))?;
    let path = out.join(MANIFEST);
    if path.exists() {
        return Err(LogFinding::io(
            &path,
            "a finished export exists already: choose another directory",
        ));
    }
    let mut exporter = Exporter::new(source)?;
    let mut segments = Vec::new();
    while exporter.next.is_some() {
        segments.push(exporter.write_segment(out, options)?);
    }
    if segments.is_empty() {
        return Err(LogFinding::from_fault(
            Fault::Truncated,
            "the log has no entries: expected a genesis entry",
        ));
    }
    let manifest = Manifest {
        format: FORMAT.to_owned(),
        origin: exporter.name.origin().map(|origin| origin.to_string()),
        last: exporter.tree.size(),
        head: exporter.leaf,
        tree: exporter.tree.head(),
        segments,
    };
    let text = serde_json::to_string_pretty(&manifest).map_err(LogFinding::unreadable)?;
    publish(&path, |mut file, part| {
        writeln!(file, "{text}").map_err(|error| LogFinding::io(part, error))
    })?;
    Ok(manifest.last)
}

impl Exporter {
    fn new(mut source: LogSource) -> Result<Self, LogFinding> {
        let next = source.read()?.map(|raw| raw.pair);
        let name = LogName::default();
        Ok(Self { source, next, tree: Frontier::new(), leaf: Digest::ZERO, name })
    }

    /// Writes entries up to position `last` or the end of the log. `path` is used in error
    /// messages.
    fn write_entries(&mut self, file: &File, path: &Path, last: u64) -> Result<(), LogFinding> {
        // After an error, dropping the writer flushes it.
        let mut writer = ExportWriter::new(BufWriter::with_capacity(BUFFER_BYTES, file));
        while self.tree.size() < last
            && let Some(pair) = self.next.take()
        {
            writer
                .write(&pair.entry, &pair.payload)
                .map_err(|error| LogFinding::io(path, error))?;
            self.leaf = leaf_hash(&pair.entry);
            self.tree.push(self.leaf, |_level, _index, _hash| {});
            self.name.apply_raw(self.tree.size(), &pair);
            let next = self.source.read().map_err(|error| error.after(self.tree.size()))?;
            self.next = next.map(|raw| raw.pair);
        }
        writer.finish().map(drop).map_err(|error| LogFinding::io(path, error))
    }

    fn write_segment(&mut self, out: &Path, options: ExportOptions) -> Result<Segment, LogFinding> {
        let first = self.tree.size().saturating_add(1);
        let last = self.tree.size().saturating_add(options.segment.max(1));
        let name = file_name(first, "jsonl");
        let path = out.join(&name);
        let sha256 = publish(&path, |file, part| {
            self.write_entries(file, part, last)?;
            // A segment of an interrupted export may be the only evidence of another history.
            if path.exists() && sha256_of(&path)? != sha256_of(part)? {
                let reason = "the segment doesn't match the log: export to another directory, or \
                              remove the segment if its size should change";
                return Err(LogFinding::io(&path, reason));
            }
            Ok(())
        })?;
        let mut parquet = None;
        if options.parquet {
            let table_name = file_name(first, "parquet");
            let sha256 = publish(&out.join(&table_name), |file, _| write_table(&path, file))?;
            parquet = Some(HashedFile { file: table_name, sha256 });
        }
        Ok(Segment { file: name, sha256, first, last: self.tree.size(), head: self.leaf, parquet })
    }
}

#[cfg(not(feature = "parquet"))]
fn write_table(segment: &Path, _: &File) -> Result<(), LogFinding> {
    Err(LogFinding::io(
        segment,
        "this binary was built without Parquet support: build it with `--features parquet`",
    ))
}

#[cfg(feature = "parquet")]
fn write_table(segment: &Path, table: &File) -> Result<(), LogFinding> {
    let written = super::parquet::write_table(segment, table);
    written.map_err(|error| {
        LogFinding::io(segment, format!("it can't be written as Parquet: {error}"))
    })
}

fn sha256_of(path: &Path) -> Result<Digest, LogFinding> {
    file_sha256(path).map_err(|error| LogFinding::io(path, error))
}

/// Writes a file atomically and returns its SHA-256. `write` fills `{path}.part`, which is synced
/// and then renamed. A crash leaves only a `.part` file, which nothing reads.
fn publish(
    path: &Path,
    write: impl FnOnce(&File, &Path) -> Result<(), LogFinding>,
) -> Result<Digest, LogFinding> {
    let mut part = path.to_owned();
    part.as_mut_os_string().push(".part");
    let file = File::create(&part).map_err(|error| LogFinding::io(&part, error))?;
    write(&file, &part)?;
    let placed = file.sync_all().and_then(|()| fs::rename(&part, path));
    let durable = placed.and_then(|()| File::open(path.with_file_name("."))?.sync_all());
    durable.map_err(|error| LogFinding::io(path, error))?;
    sha256_of(path)
}
