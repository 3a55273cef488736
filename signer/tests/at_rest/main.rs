//! Integration tests for how a signer protects its secrets on disk and in memory. They use a real
//! Vault server, a PKCS#11 HSM (SoftHSM), a TPM (swtpm) and the `strongroom-signer` binary.
//!
//! Tests that need Vault are ignored by default; `make test-all` runs them.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test's helpers fail like the test itself"
)]

mod program;
mod shares;
mod tpm;
mod transit;
mod vault;

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

/// Writes a file that only its owner can read.
pub(crate) fn write_private(path: &Path, text: &str) {
    fs::write(path, format!("{text}\n")).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}
