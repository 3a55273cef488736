//! A database's password, from a file that only its owner can read.

use std::fs::File;
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use zeroize::Zeroizing;

use crate::open::OpenError;

/// More is not a password, but the wrong file, which must not be read completely.
const MAX_BYTES: u16 = 4096;
/// The permissions of everybody but the owner.
const GROUP_AND_OTHERS: u32 = 0o077;

/// Wiped on drop. It can't be printed.
pub struct Password(Zeroizing<String>);

impl Password {
    /// Reads the password, without one line feed at its end.
    ///
    /// The mode is checked on the open file, so that nobody can replace the file in between.
    pub fn read(path: &Path) -> Result<Self, OpenError> {
        let name = path.display();
        let unavailable = |error: std::io::Error| {
            OpenError::Unavailable(format!("the password file {name} cannot be read: {error}"))
        };
        let file = File::open(path).map_err(unavailable)?;
        let mode = file.metadata().map_err(unavailable)?.mode() & 0o7777;
        if mode & GROUP_AND_OTHERS != 0 {
            return Err(OpenError::Refused(format!(
                "the password file {name} has mode {mode:04o}, so others than its owner have \
                 access: set it to 0600"
            )));
        }
        // Allocates the final size, because a buffer that grows leaves copies behind.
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

    pub fn expose(&self) -> &str {
        &self.0
    }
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
