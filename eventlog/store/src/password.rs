//! Reads a database password from a file that only its owner can access.
//!
//! Log URLs must not contain passwords, so backends that connect to a database server load theirs
//! from [`crate::StoreOptions::password_file`].

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::fs::{StatVfsMountFlags, fgetxattr, fstatfs, fstatvfs};
use rustix::io::Errno;
use rustix::process::getegid;
use zeroize::Zeroizing;

use crate::open::OpenError;

/// Anything longer is assumed to be the wrong file, and is not read to the end.
const MAX_BYTES: u16 = 4096;
/// The permission bits for group and others.
const GROUP_AND_OTHERS: u32 = 0o077;

/// A database password. It is zeroized on drop, and implements neither `Debug` nor `Display`.
pub struct Password(Zeroizing<String>);

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Password: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl Password {
    /// Reads the password from `path`, stripping one trailing newline.
    ///
    /// Permissions are checked on the open handle, so the file can't be swapped between the check
    /// and the read.
    ///
    /// # Errors
    ///
    /// [`OpenError::Refused`] if group or others have any access (except to a mounted Kubernetes
    /// Secret), or if the file isn't a single line of 1 to 4096 bytes. [`OpenError::Unavailable`]
    /// if it can't be read.
    pub fn read(path: &Path) -> Result<Self, OpenError> {
        let name = path.display();
        let unavailable = |error: std::io::Error| {
            OpenError::Unavailable(format!("the password file {name} cannot be read: {error}"))
        };
        let file = File::open(path).map_err(unavailable)?;
        let mode = file.metadata().map_err(unavailable)?.mode() & 0o7777;
        if mode & GROUP_AND_OTHERS != 0 && !is_kubernetes_secret(&file) {
            return Err(OpenError::Refused(format!(
                "the password file {name} has mode {mode:04o}, so other users can access it: \
                set it to 0600"
            )));
        }
        // Allocate up front, because reallocating would leave copies that are never zeroized.
        let mut text = Zeroizing::new(String::with_capacity(usize::from(MAX_BYTES) + 1));
        file.take(u64::from(MAX_BYTES) + 1).read_to_string(&mut text).map_err(unavailable)?;
        if text.ends_with('\n') {
            text.pop();
        }
        if text.is_empty() || text.len() > usize::from(MAX_BYTES) || text.contains(['\n', '\0']) {
            return Err(OpenError::Refused(format!(
                "the password file {name} must contain one line of 1 to {MAX_BYTES} bytes"
            )));
        }
        Ok(Self(text))
    }

    /// Returns the plaintext password. Never log it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

/// Recognizes a file of a Kubernetes Secret: root's, readable by our group alone, and on a
/// read-only tmpfs. It must agree with the check in `strongroom-secrets`, which is in a higher layer.
fn is_kubernetes_secret(file: &File) -> bool {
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

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn a_password_file_is_its_owners_and_holds_one_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("password");
        let put = |text: &str, mode| {
            fs::write(&path, text).unwrap();
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            Password::read(&path).map(|password| password.expose().to_owned())
        };
        assert_eq!(put("geheim \n", 0o600).unwrap(), "geheim ");
        assert_eq!(put("geheim", 0o400).unwrap(), "geheim");
        for (text, mode) in [("", 0o600), ("\n", 0o600), ("a\nb", 0o600), ("geheim", 0o640)] {
            let refused = put(text, mode);
            let Err(OpenError::Refused(reason)) = refused else { panic!("{refused:?}") };
            assert!(!reason.contains("geheim"), "{reason}");
        }
        assert!(put(&"x".repeat(4097), 0o600).is_err());
        let missing = Password::read(&directory.path().join("missing")).map(|_| ());
        assert!(matches!(missing, Err(OpenError::Unavailable(_))));
    }
}
