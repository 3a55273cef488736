//! An append-only file of [compressed blocks](strongroom_transport::blocks), which holds the old part
//! of the log copy or of the journal.
//!
//! The file doesn't say how much of it is valid: its owner records that elsewhere, after appending.
//! Whatever a crash leaves beyond that length is never read, and the next append overwrites it.

use std::{
    fs::{File, OpenOptions},
    io::{self, BufReader, Seek as _, SeekFrom, Write as _},
    os::unix::fs::OpenOptionsExt as _,
    path::Path,
};

use strongroom_secrets::sync_directory;
use strongroom_transport::blocks::{BlockReader, BlockWriter};

/// Reads an archive file's content.
pub(crate) type ArchiveReader = BlockReader<BufReader<File>>;

/// Opens the file at the block that starts at `offset`.
pub(crate) fn read_from(path: &Path, offset: u64) -> io::Result<ArchiveReader> {
    let mut file = File::open(path)?;
    file.seek(SeekFrom::Start(offset))?;
    Ok(BlockReader::new(BufReader::new(file)))
}

/// Durably appends what `write` writes to the first `length` bytes of the file, and returns its new
/// length. Creates the file if `length` is 0, and fails if it is shorter than `length`.
pub(crate) fn append(
    path: &Path,
    length: u64,
    write: impl FnOnce(&mut BlockWriter<&File>) -> io::Result<()>,
) -> io::Result<u64> {
    let file = OpenOptions::new().append(true).create(length == 0).mode(0o600).open(path)?;
    if file.metadata()?.len() < length {
        return Err(io::Error::other(format!("it has fewer than its {length} recorded bytes")));
    }
    file.set_len(length)?;
    let mut blocks = BlockWriter::new(&file);
    write(&mut blocks)?;
    blocks.flush()?;
    file.sync_all()?;
    if length == 0 {
        let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
        sync_directory(directory.unwrap_or(Path::new(".")))?;
    }
    Ok(file.metadata()?.len())
}
