//! Authenticated snapshots of the state that a service computed from its log, for use at its next
//! start. They are not secret, but only a holder of the directory's key can write one.
//!
//! The format is plaintext content ‖ the content's SHA-256, sealed like a secret file ‖ the length
//! of the sealed hash (u16, big-endian). Without the key, an attacker can't seal the hash of
//! different content.
//!
//! Each build has its own file, named by its hash, so that a new build can prepare its snapshot while
//! the old one is still running.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Take, Write},
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
};

use sha2::{Digest, Sha256};
use thiserror::Error;

use crate::{
    DurableFileError, IfExists, SealError, Sealer,
    durable_file::{remove_drafts, write_durably_by},
    own_build_hash,
};

/// An upper bound on the size of the two fields after the content.
const MAX_TRAILER_BYTES: u64 = 1 << 17;
/// Snapshots can be large, so they are read and written through a large buffer.
const BUFFER_BYTES: usize = 1 << 20;

/// The content of a snapshot, which is hashed while it is read.
type Content<'a, 'file> = BufReader<HashingIo<'a, Take<&'file File>>>;

/// Why a snapshot can't be read or written. Without one, the caller must replay its log.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum SnapshotError {
    /// Reading or parsing the snapshot at `path`, or a file that it depends on, failed with
    /// `source`.
    #[error("can't read {}: {source}", path.display())]
    Read { path: PathBuf, source: io::Error },
    /// The snapshot couldn't be written.
    #[error(transparent)]
    Write(#[from] DurableFileError),
    /// The sealed hash can't be decrypted, for example because the snapshot comes from another
    /// service, build or data directory.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// The snapshot at `path` is truncated, or doesn't match its hash.
    #[error("{} is corrupt", path.display())]
    Corrupt { path: PathBuf },
}

impl Sealer {
    /// Atomically replaces the running build's snapshot in `directory` with the output of `write`,
    /// bound to `context` and to that build. A crash leaves the old snapshot intact.
    ///
    /// Of the other builds' snapshots only the newest is kept, for an upgrade or its rollback.
    pub fn write_snapshot(
        &self,
        directory: &Path,
        context: &str,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), SnapshotError> {
        let path = &snapshot_path(directory).map_err(read_error(directory))?;
        let purpose = with_build_hash(context).map_err(read_error(path))?;
        make_room(directory, path).map_err(|source| DurableFileError::Io {
            step: "prepare",
            path: directory.to_owned(),
            source,
        })?;
        let written = write_durably_by(path, IfExists::Replace, |file| {
            let mut hash = Sha256::new();
            let hashed = HashingIo { inner: &mut *file, hash: &mut hash };
            let mut body = BufWriter::with_capacity(BUFFER_BYTES, hashed);
            write(&mut body)?;
            body.into_inner()?;
            let sealed = self.seal(&purpose, &hash.finalize()).map_err(io::Error::other)?;
            let length = u16::try_from(sealed.len()).map_err(io::Error::other)?;
            file.write_all(&sealed)?;
            file.write_all(&length.to_be_bytes())
        });
        Ok(written?)
    }

    /// Passes the running build's snapshot in `directory` to `read`, and returns the result only
    /// after verifying the content. Returns `None` if there is no snapshot.
    ///
    /// The file is read only once, because a faulty disk can return different data the second time.
    pub fn read_snapshot<T>(
        &self,
        directory: &Path,
        context: &str,
        read: impl FnOnce(Content<'_, '_>) -> io::Result<T>,
    ) -> Result<Option<T>, SnapshotError> {
        // Checked first, because the file's name requires hashing the whole executable.
        if !directory.try_exists().map_err(read_error(directory))? {
            return Ok(None);
        }
        let path = &snapshot_path(directory).map_err(read_error(directory))?;
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(read_error(path)(error)),
        };
        let purpose = with_build_hash(context).map_err(read_error(path))?;
        let corrupt = || SnapshotError::Corrupt { path: path.to_owned() };
        let (length, sealed) =
            read_trailer(&file).map_err(read_error(path))?.ok_or_else(corrupt)?;
        let expected = self.open_sealed(&purpose, &sealed)?;
        (&file).rewind().map_err(read_error(path))?;
        let mut bytes = (&file).take(length);
        let mut hash = Sha256::new();
        let body = HashingIo { inner: &mut bytes, hash: &mut hash };
        let parsed = read(BufReader::with_capacity(BUFFER_BYTES, body));
        // The hash covers the whole content, including anything that `read` didn't consume.
        let mut rest = HashingIo { inner: &mut bytes, hash: &mut hash };
        io::copy(&mut rest, &mut io::sink()).map_err(read_error(path))?;
        if expected.expose() != hash.finalize().as_slice() {
            return Err(corrupt());
        }
        parsed.map(Some).map_err(read_error(path))
    }
}

/// Returns the path of the running build's snapshot in `directory`. Fails if the executable can't be
/// read.
pub fn snapshot_path(directory: &Path) -> io::Result<PathBuf> {
    Ok(directory.join(hex::encode(own_build_hash()?)))
}

/// Creates `directory`, and removes the files in it that no build will read again.
fn make_room(directory: &Path, own: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    // A service that is slow to stop gets killed, which can leave large drafts behind.
    remove_drafts(own)?;
    let mut others = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let is_snapshot = hex::decode(entry.file_name().as_encoded_bytes()).is_ok();
        if is_snapshot && entry.path() != own {
            others.push((entry.metadata()?.modified()?, entry.path()));
        }
    }
    others.sort();
    others.pop();
    others.iter().try_for_each(|(_, path)| remove_drafts(path).and_then(|()| fs::remove_file(path)))
}

/// Returns the length of the content, and the encrypted hash. `None` if the file is too short.
fn read_trailer(mut file: &File) -> io::Result<Option<(u64, Vec<u8>)>> {
    let size = file.metadata()?.len();
    file.seek(SeekFrom::Start(size.saturating_sub(MAX_TRAILER_BYTES)))?;
    let mut end = Vec::new();
    file.read_to_end(&mut end)?;
    let Some((rest, length)) = end.split_last_chunk::<2>() else { return Ok(None) };
    let length = usize::from(u16::from_be_bytes(*length));
    let Some(start) = rest.len().checked_sub(length) else { return Ok(None) };
    let sealed = rest.get(start..).unwrap_or_default().to_vec();
    let after = u64::try_from(length.saturating_add(2)).unwrap_or(u64::MAX);
    Ok(size.checked_sub(after).map(|content| (content, sealed)))
}

/// Appends the build hash, because another build may derive different state from the same log, or
/// serialize it differently.
fn with_build_hash(context: &str) -> io::Result<String> {
    Ok(format!("{context}/build:{}", hex::encode(own_build_hash()?)))
}

fn read_error(path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_owned();
    move |source| SnapshotError::Read { path, source }
}

/// A reader or writer that hashes the bytes passing through it.
pub struct HashingIo<'a, T> {
    inner: &'a mut T,
    hash: &'a mut Sha256,
}

impl<T: Read> Read for HashingIo<'_, T> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(bytes)?;
        self.hash.update(bytes.get(..read).unwrap_or_default());
        Ok(read)
    }
}

impl<T: Write> Write for HashingIo<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.hash.update(bytes.get(..written).unwrap_or_default());
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
