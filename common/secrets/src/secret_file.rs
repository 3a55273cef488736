//! Reads secrets from files, and creates directories for them. Only their owner may have access.
//! Secrets are never read from arguments or environment variables, because a process list shows
//! both.

use std::{
    fs::{self, DirBuilder, File, Metadata, Permissions},
    io::{self, Read},
    os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};

use rustix::{
    fs::{StatVfsMountFlags, fgetxattr, fstatfs, fstatvfs},
    io::Errno,
    process::{getegid, geteuid},
};
use thiserror::Error;
use zeroize::Zeroizing;

use crate::{Secret, SecretText};

/// No passphrase, PIN, API token or PEM key is longer, so a larger file indicates a wrong path.
const MAX_FILE_BYTES: u64 = 64 * 1024;

/// The bits of a file's mode that give access to its group and to all other users.
const ACCESS_OF_OTHERS: u32 = 0o077;

/// The tags of an access control list's entries that name a user or a group (`linux/posix_acl.h`).
const ACL_USER: u8 = 0x02;
const ACL_GROUP: u8 = 0x08;

/// Why a secret file was rejected. Contains none of the file's bytes.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum SecretFileError {
    /// Opening or reading `path` failed with `source`.
    #[error("cannot read the secret file {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// `path` is a directory, a device or another special file.
    #[error("{} is not a regular file; a secret file must be one", path.display())]
    NotAFile { path: PathBuf },
    /// The permission bits of `path`, `mode`, grant access to its group or to other users.
    #[error(
        "the secret file {} has mode {mode:04o}: other users have access; \
         run `chmod 600` on it, and change the secret if others could have read it",
        path.display()
    )]
    Exposed { path: PathBuf, mode: u32 },
    /// `path` is empty, or holds only a line ending.
    #[error("the secret file {} is empty; it must hold the secret on one line", path.display())]
    Empty { path: PathBuf },
    /// `path` is larger than 64 KiB.
    #[error(
        "the secret file {} is larger than {MAX_FILE_BYTES} bytes; is it the right file?",
        path.display()
    )]
    TooLarge { path: PathBuf },
    /// `path` should hold a string, but is not valid UTF-8.
    #[error("the secret file {} is not UTF-8 text", path.display())]
    NotText { path: PathBuf },
    /// The new passphrase in `path` has non-ASCII characters. See [`read_new_passphrase`].
    #[error(
        "the passphrase in {} has non-ASCII characters, which another system may encode \
         differently: choose one with only ASCII characters",
        path.display()
    )]
    NotAscii { path: PathBuf },
}

/// Why a directory can't be used to store secrets.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Error)]
pub enum PrivateDirectoryError {
    /// Creating or inspecting `path` failed with `source`.
    #[error("cannot use the directory {}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The permission bits of `path`, `mode`, grant access to its group or to other users.
    #[error(
        "the directory {} has mode {mode:04o}: other users have access; run `chmod 700 {}`, \
         and change the secrets in it if others could have read them",
        path.display(),
        path.display()
    )]
    Exposed { path: PathBuf, mode: u32 },
}

/// Creates a directory with mode 0700, or sets that mode on an existing empty one. Rejects a
/// non-empty directory that other users can access, because they may already have read its files.
pub fn make_private_directory(path: &Path) -> Result<(), PrivateDirectoryError> {
    let io_error = |source| PrivateDirectoryError::Io { path: path.to_owned(), source };
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(io_error)?;
    if fs::read_dir(path).map_err(io_error)?.next().is_none() {
        fs::set_permissions(path, Permissions::from_mode(0o700)).map_err(io_error)?;
    }
    check_private_directory(path)
}

pub(crate) fn check_private_directory(path: &Path) -> Result<(), PrivateDirectoryError> {
    let metadata = fs::metadata(path)
        .map_err(|source| PrivateDirectoryError::Io { path: path.to_owned(), source })?;
    let mode = metadata.mode() & 0o7777;
    if mode & ACCESS_OF_OTHERS == 0 {
        return Ok(());
    }
    Err(PrivateDirectoryError::Exposed { path: path.to_owned(), mode })
}

/// Reads a textual secret from a file that only its owner can access. Strips one trailing line
/// ending, which editors add.
pub fn read_secret(path: &Path) -> Result<Secret, SecretFileError> {
    let bytes = read_private_file(path)?;
    let line = bytes.strip_suffix(b"\n").unwrap_or(&bytes);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    non_empty_secret(path, line)
}

/// Reads a newly chosen passphrase, which must be ASCII. The user may have to retype it on another
/// system that encodes a character such as `ü` differently.
pub fn read_new_passphrase(path: &Path) -> Result<Secret, SecretFileError> {
    let passphrase = read_secret(path)?;
    if passphrase.expose().is_ascii() {
        return Ok(passphrase);
    }
    Err(SecretFileError::NotAscii { path: path.to_owned() })
}

/// Reads a binary secret. Strips nothing, because its last byte may look like a line ending.
pub fn read_binary_secret(path: &Path) -> Result<Secret, SecretFileError> {
    non_empty_secret(path, &read_private_file(path)?)
}

fn non_empty_secret(path: &Path, bytes: &[u8]) -> Result<Secret, SecretFileError> {
    if bytes.is_empty() {
        return Err(SecretFileError::Empty { path: path.to_owned() });
    }
    Ok(Secret::new(bytes.to_vec()))
}

/// Reads a file that only its owner can access. Checks the open file rather than its path, so that
/// an attacker can't swap the file between the check and the read.
fn read_private_file(path: &Path) -> Result<Zeroizing<Vec<u8>>, SecretFileError> {
    let io_error = |source| SecretFileError::Io { path: path.to_owned(), source };
    let file = File::open(path).map_err(io_error)?;
    let metadata = file.metadata().map_err(io_error)?;
    if !metadata.is_file() {
        return Err(SecretFileError::NotAFile { path: path.to_owned() });
    }
    if metadata.mode() & ACCESS_OF_OTHERS != 0
        && !is_systemd_credential(&file, &metadata)
        && !is_kubernetes_secret(&file)
    {
        return Err(SecretFileError::Exposed {
            path: path.to_owned(),
            mode: metadata.mode() & 0o7777,
        });
    }
    if metadata.len() > MAX_FILE_BYTES {
        return Err(SecretFileError::TooLarge { path: path.to_owned() });
    }
    // One allocation of the final size, because a vector that grows leaves copies behind.
    let capacity = usize::try_from(MAX_FILE_BYTES).unwrap_or(usize::MAX).saturating_add(1);
    let mut bytes = Zeroizing::new(Vec::with_capacity(capacity));
    file.take(MAX_FILE_BYTES.saturating_add(1)).read_to_end(&mut bytes).map_err(io_error)?;
    // The file may have grown since its size was checked.
    if bytes.len() >= capacity {
        return Err(SecretFileError::TooLarge { path: path.to_owned() });
    }
    Ok(bytes)
}

/// Recognizes a systemd credential. Since version 254, these belong to `root:root`, with an ACL
/// that lets the service's user read them. The mode is 0440 whomever the ACL names, so the ACL
/// itself must be checked.
fn is_systemd_credential(file: &File, metadata: &Metadata) -> bool {
    if metadata.uid() != 0 || metadata.gid() != 0 || metadata.mode() & 0o7777 != 0o440 {
        return false;
    }
    let mut list = [0_u8; 64];
    match fgetxattr(file, "system.posix_acl_access", &mut list) {
        Ok(length) => list.get(..length).is_some_and(names_only_our_user),
        Err(error) => error == Errno::NODATA || error == Errno::NOTSUP,
    }
}

/// Recognizes a file of a Kubernetes Secret, which can't be given to the pod's user: it belongs to
/// root and the pod's `fsGroup`. It must be on a read-only tmpfs, as it always is in a pod, so that an
/// ordinary file that a shared group can read is still rejected, even under `ProtectSystem=strict`.
///
/// `strongroom-store` repeats this check for database passwords.
pub(crate) fn is_kubernetes_secret(file: &File) -> bool {
    /// From statfs(2).
    const TMPFS_MAGIC: rustix::fs::FsWord = 0x0102_1994;
    let is_for_our_group = file.metadata().is_ok_and(|metadata| {
        (metadata.uid(), metadata.gid()) == (0, getegid().as_raw())
            && matches!(metadata.mode() & 0o7777, 0o440 | 0o640)
    });
    let acl = fgetxattr(file, "system.posix_acl_access", &mut [0_u8; 64]);
    is_for_our_group
        && matches!(acl, Err(Errno::NODATA | Errno::NOTSUP))
        && fstatvfs(file).is_ok_and(|mount| mount.f_flag.contains(StatVfsMountFlags::RDONLY))
        && fstatfs(file).is_ok_and(|mount| mount.f_type == TMPFS_MAGIC)
}

/// Checks a POSIX ACL: a 4-byte version, then entries of tag (2 bytes), permissions (2) and ID (4),
/// all little-endian.
fn names_only_our_user(list: &[u8]) -> bool {
    let our_user = geteuid().as_raw().to_le_bytes();
    list.get(4..).unwrap_or_default().chunks(8).all(|entry| match entry.first() {
        Some(&ACL_USER) => entry.ends_with(&our_user),
        Some(&ACL_GROUP) => false,
        _ => true,
    })
}

/// Like [`read_secret`], but also requires the secret to be UTF-8.
pub fn read_secret_text(path: &Path) -> Result<SecretText, SecretFileError> {
    read_secret(path)?
        .into_text()
        .map_err(|_not_text| SecretFileError::NotText { path: path.to_owned() })
}
