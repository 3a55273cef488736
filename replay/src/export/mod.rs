//! Exports of a log, to a single file or a directory. In a directory, the entries are split across
//! JSON Lines files called *segments*, whose hashes are listed in a manifest. Each segment can also
//! be written as Parquet.

mod directory;
mod manifest;
#[cfg(feature = "parquet")]
mod parquet;
mod segments;

pub use directory::{ExportOptions, export_directory, export_file};
pub(crate) use manifest::Manifest;
pub(crate) use segments::Segments;

use digest_io::IoWrapper;
use sha2::{Digest as _, Sha256};
use std::{fs::File, io, path::Path};
use strongroom_eventlog::Digest;

/// The I/O buffer size. Entries are small, so many are read or written at once.
const BUFFER_BYTES: usize = 1 << 20;

fn file_sha256(path: &Path) -> io::Result<Digest> {
    let mut hasher = IoWrapper(Sha256::new());
    io::copy(&mut File::open(path)?, &mut hasher)?;
    Ok(Digest(hasher.0.finalize().into()))
}
