//! The `[sealing]` and `[hsm]` configuration tables, shared by the signer and the compliance
//! server.
//!
//! *Sealing* is the encryption of a service's files at rest. The key comes from a passphrase, an
//! HSM, Vault or AWS KMS. [`crate::KeyStores`] opens what these tables describe.

use std::{
    num::{NonZeroU64, NonZeroUsize},
    path::{Path, PathBuf},
};

use serde::Deserialize;
use strongroom_domain::key::Waivers;
use strongroom_secrets::{SecretFileError, read_new_passphrase};

/// The `[sealing]` table: which key encrypts a service's files at rest.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "SealingTable")]
pub enum Sealing {
    /// The path of a passphrase file, with mode 0600 (`passphrase_file`).
    Passphrase(PathBuf),
    /// The label of an AES-256 key in the HSM (`hsm_key`).
    Hsm(String),
    /// The name of a key in Vault's transit engine (`vault_key`).
    Vault(String),
    /// The ARN of a symmetric key in AWS KMS (`kms_key`).
    Kms(String),
}

/// The fields of the `[sealing]` table, of which exactly one must be set.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SealingTable {
    /// The path of a passphrase file, with mode 0600. Default: none.
    passphrase_file: Option<PathBuf>,
    /// The label of an AES-256 key in the HSM. Requires `[hsm]`. Default: none.
    hsm_key: Option<String>,
    /// The name of a key in Vault's transit engine. Requires `[vault]`. Default: none.
    vault_key: Option<String>,
    /// The ARN of a symmetric key in AWS KMS, not of an alias. Requires `[kms]`, so only signers
    /// can use it. Default: none.
    kms_key: Option<String>,
}

impl TryFrom<SealingTable> for Sealing {
    type Error = &'static str;

    fn try_from(table: SealingTable) -> Result<Self, Self::Error> {
        let sealing = match (table.passphrase_file, table.hsm_key, table.vault_key, table.kms_key) {
            (Some(file), None, None, None) => Self::Passphrase(file),
            (None, Some(label), None, None) => Self::Hsm(label),
            (None, None, Some(name), None) => Self::Vault(name),
            (None, None, None, Some(arn)) => Self::Kms(arn),
            _ => {
                return Err("[sealing] needs exactly one of passphrase_file, hsm_key, \
                vault_key and kms_key. To switch a signer from one to another, use \
                `strongroom-signer reseal`");
            }
        };
        match &sealing {
            Self::Hsm(name) | Self::Vault(name) if !is_name(name) => Err(
                "the key's name in [sealing] must have 1 to 64 letters, digits, dots, dashes or \
                 underscores",
            ),
            // An alias could be pointed to another key, which would then encrypt new files.
            Self::Kms(arn) if !(arn.starts_with("arn:") && arn.contains(":key/")) => {
                Err("kms_key in [sealing] must be a key's ARN: arn:aws:kms:REGION:ACCOUNT:key/ID")
            }
            Self::Passphrase(_) | Self::Hsm(_) | Self::Vault(_) | Self::Kms(_) => Ok(sealing),
        }
    }
}

impl Sealing {
    /// Resolves a relative passphrase file against `directory`.
    pub fn resolve_paths(&mut self, directory: &Path) {
        if let Self::Passphrase(file) = self {
            *file = directory.join(&*file);
        }
    }

    /// Checks that a passphrase is acceptable for new files. Call this before encrypting with the
    /// key for the first time. Other keys always pass.
    pub fn check_new(&self) -> Result<(), SecretFileError> {
        if let Self::Passphrase(file) = self {
            read_new_passphrase(file)?;
        }
        Ok(())
    }
}

/// Returns `true` if `name` is usable both as an HSM label and as a Vault path segment.
fn is_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !name.is_empty() && name.len() <= 64 && name.bytes().all(is_allowed)
}

/// The `[hsm]` table: how to reach a PKCS#11 token and log in to it.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HsmConfig {
    /// The absolute path of the vendor's PKCS#11 library.
    pub module: PathBuf,
    /// The label of the token to use.
    pub label: String,
    /// The token's serial number. Required only if several tokens have the same label.
    /// Default: none.
    pub serial: Option<String>,
    /// The file that holds the user PIN, with mode 0600.
    pub pin_file: PathBuf,
    /// The maximum number of concurrent PKCS#11 sessions for calls. Default: `4`.
    #[serde(default = "default_sessions")]
    pub sessions: NonZeroUsize,
    /// The timeout of each HSM call, in seconds.
    ///
    /// On a signer it must be shorter than the server's timeout for that signer. Default: `3`.
    #[serde(default = "default_timeout")]
    pub timeout_s: NonZeroU64,
    /// The interval between keep-alive calls on idle sessions, in seconds.
    ///
    /// It must be shorter than the idle timeout of any firewall in front of a network HSM.
    /// Default: `30`.
    #[serde(default = "default_keep_alive")]
    pub keep_alive_s: NonZeroU64,
    /// The guarantees that sealing keys in this HSM may lack: `unproven_origin`, or
    /// `exportable_under_wrap`. The waivers of a wallet's key come only from the log.
    /// Default: none.
    #[serde(default)]
    pub sealing_waivers: Waivers,
}

impl HsmConfig {
    /// Resolves a relative PIN file against `directory`.
    pub fn resolve_paths(&mut self, directory: &Path) {
        self.pin_file = directory.join(&self.pin_file);
    }
}

fn default_timeout() -> NonZeroU64 {
    NonZeroU64::new(3).unwrap_or(NonZeroU64::MIN)
}

fn default_keep_alive() -> NonZeroU64 {
    NonZeroU64::new(30).unwrap_or(NonZeroU64::MIN)
}

fn default_sessions() -> NonZeroUsize {
    NonZeroUsize::new(4).unwrap_or(NonZeroUsize::MIN)
}
