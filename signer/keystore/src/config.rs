//! How a program's configuration names the key for its files, and the token or Vault that holds it.

use std::{
    num::{NonZeroU64, NonZeroUsize},
    path::PathBuf,
};

use serde::Deserialize;
use strongroom_secrets::{SecretFileError, read_new_passphrase};

/// The key that encrypts a program's files.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "SealingTable")]
pub enum Sealing {
    /// A file with a passphrase, mode 0600.
    Passphrase(PathBuf),
    /// The label of an AES-256 key in the token.
    Hsm(String),
    /// The name of a key in Vault's transit engine.
    Vault(String),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SealingTable {
    passphrase_file: Option<PathBuf>,
    hsm_key: Option<String>,
    vault_key: Option<String>,
}

impl TryFrom<SealingTable> for Sealing {
    type Error = &'static str;

    fn try_from(table: SealingTable) -> Result<Self, Self::Error> {
        let sealing = match (table.passphrase_file, table.hsm_key, table.vault_key) {
            (Some(file), None, None) => Self::Passphrase(file),
            (None, Some(label), None) => Self::Hsm(label),
            (None, None, Some(name)) => Self::Vault(name),
            _ => {
                return Err("[sealing] needs exactly one of passphrase_file, hsm_key and \
                            vault_key. To change a signer's from one to another, use \
                            `strongroom-signer reseal`");
            }
        };
        match &sealing {
            Self::Hsm(name) | Self::Vault(name) if !is_name(name) => Err(
                "the key's name in [sealing] must have 1 to 64 letters, digits, dots, dashes or \
                 underscores",
            ),
            Self::Passphrase(_) | Self::Hsm(_) | Self::Vault(_) => Ok(sealing),
        }
    }
}

impl Sealing {
    /// Refuses a passphrase that shouldn't be chosen. Call it before files are encrypted with this key.
    pub fn check_new(&self) -> Result<(), SecretFileError> {
        if let Self::Passphrase(file) = self {
            read_new_passphrase(file)?;
        }
        Ok(())
    }
}

/// Whether the name can be a label, and a part of a path in Vault.
fn is_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !name.is_empty() && name.len() <= 64 && name.bytes().all(is_allowed)
}

#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct HsmConfig {
    /// The vendor's PKCS#11 library.
    pub module: PathBuf,
    pub label: String,
    /// Needed if several tokens have the same label.
    pub serial: Option<String>,
    /// File with the user PIN, mode 0600.
    pub pin_file: PathBuf,
    /// How many sessions are used at the same time.
    #[serde(default = "default_sessions")]
    pub sessions: NonZeroUsize,
    /// How long a call of the token may take, in seconds. In a signer it must be shorter than the
    /// server waits for the signer.
    #[serde(default = "default_timeout")]
    pub timeout_s: NonZeroU64,
    /// How often idle sessions are used, in seconds. Must be shorter than the time after which a
    /// firewall forgets an idle connection to a network HSM.
    #[serde(default = "default_keep_alive")]
    pub keep_alive_s: NonZeroU64,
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
