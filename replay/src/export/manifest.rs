//! The manifest of an event log that was exported to a directory. It lists the *segments* (JSON
//! Lines files of consecutive entries) with their hashes, so that a reader can detect a missing or
//! changed file. An entry's *leaf* is its hash in the log's Merkle tree.

use crate::finding::{Fault, LogFinding};
use crate::name::Origin;
use serde::{Deserialize, Serialize};
use strongroom_eventlog::{Digest, Head, TreeHead};

/// The manifest's file name.
pub(crate) const MANIFEST: &str = "manifest.json";
/// The format that this version writes and reads.
pub(crate) const FORMAT: &str = "strongroom-export/1";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Manifest {
    /// [`FORMAT`].
    pub(crate) format: String,
    /// The log's name in checkpoints.
    pub(crate) origin: Option<String>,
    pub(crate) last: u64,
    /// The leaf of the last entry.
    pub(crate) head: Digest,
    pub(crate) tree: TreeHead,
    pub(crate) segments: Vec<Segment>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Segment {
    pub(crate) file: String,
    pub(crate) sha256: Digest,
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// The leaf of the last entry.
    pub(crate) head: Digest,
    /// The file with the same entries as a Parquet table.
    pub(crate) parquet: Option<HashedFile>,
}

/// A file in the manifest's directory.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct HashedFile {
    pub(crate) file: String,
    pub(crate) sha256: Digest,
}

/// The part of a manifest that every format has.
#[derive(Deserialize)]
struct AnyManifest {
    format: String,
}

/// Why a manifest can't be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum ManifestError {
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("the format is {0:?}, but this release reads `{FORMAT}`")]
    Format(String),
    #[error(
        "expected a segment `{}` that begins with entry {next}, but found `{file}` with entries \
         {first} to {last}",
        file_name(*next, "jsonl")
    )]
    UnexpectedSegment { next: u64, file: String, first: u64, last: u64 },
    #[error("the manifest declares {declared} entries, but its segments have {actual}")]
    EntryCount { declared: u64, actual: u64 },
}

/// Returns the name of the file that starts with entry `first`.
pub(super) fn file_name(first: u64, extension: &str) -> String {
    format!("entries-{first:012}.{extension}")
}

impl Manifest {
    /// Parses a manifest. The format is checked first, so that a newer manifest isn't reported as
    /// corrupt.
    pub(super) fn parse(text: &[u8]) -> Result<Self, ManifestError> {
        let AnyManifest { format } = serde_json::from_slice(text)?;
        if format != FORMAT {
            return Err(ManifestError::Format(format));
        }
        let manifest: Self = serde_json::from_slice(text)?;
        manifest.check_segments()?;
        Ok(manifest)
    }

    /// Checks that the segments have the expected names and no gaps.
    fn check_segments(&self) -> Result<(), ManifestError> {
        let mut next = 1;
        for segment in &self.segments {
            let parquet = segment.parquet.as_ref();
            let has_expected_names = segment.file == file_name(next, "jsonl")
                && parquet.is_none_or(|table| table.file == file_name(next, "parquet"));
            if segment.first != next || segment.last < next || !has_expected_names {
                return Err(ManifestError::UnexpectedSegment {
                    next,
                    file: segment.file.clone(),
                    first: segment.first,
                    last: segment.last,
                });
            }
            next = segment.last.saturating_add(1);
        }
        if self.last.checked_add(1) != Some(next) {
            return Err(ManifestError::EntryCount {
                declared: self.last,
                actual: next.saturating_sub(1),
            });
        }
        Ok(())
    }

    /// Compares the manifest with what was read from the segments.
    pub(crate) fn check(
        &self,
        head: Head,
        tree: TreeHead,
        origin: Option<Origin>,
    ) -> Result<(), LogFinding> {
        let position = head.position.get();
        if position < self.last {
            let expected = format!("entry {} (from the manifest)", self.last);
            return Err(LogFinding::truncated(head, expected));
        }
        if head.leaf != self.head || tree != self.tree {
            let message = format!(
                "the segments end at {position}:{} with tree {}:{}, but the manifest says {}:{} \
                 and {}:{}",
                head.leaf,
                tree.size,
                tree.root,
                self.last,
                self.head,
                self.tree.size,
                self.tree.root
            );
            return Err(LogFinding::at(Fault::BadManifest, position, message));
        }
        let origin = origin.map(|origin| origin.to_string());
        if self.origin != origin {
            let text = |name: &Option<String>| name.clone().unwrap_or_else(|| "no log".to_owned());
            let message = format!(
                "the segments belong to {}, but the manifest says {}",
                text(&origin),
                text(&self.origin)
            );
            return Err(LogFinding::from_fault(Fault::BadManifest, message));
        }
        Ok(())
    }
}
