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

use strongroom_signer_testkit::vault::{self, write_private};
