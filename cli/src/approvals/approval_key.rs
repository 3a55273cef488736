//! `strongroom approval-key`: the key that signs a user's votes. It lives in an encrypted file or a
//! PKCS#11 token.

use std::path::PathBuf;

use anyhow::{Result, bail};
use clap::Subcommand;
use strongroom_credentials::approval_key::ApprovalKey;
use strongroom_domain::{Bytes, approval_key::ApprovalKey as EnrolledKey};
use strongroom_secrets::read_new_passphrase;
use strongroom_terminal::CliOutput;

use crate::{UserConfigFile, approvals::hsm_key::HsmApprovalKey};

#[derive(Subcommand)]
pub(crate) enum ApprovalKeyCommand {
    /// Create an encrypted Ed25519 key, and print its public key.
    ///
    /// Service accounts and price feeds use the same kind of key.
    #[command(after_help = "Example:\n  \
        strongroom approval-key create --out key --passphrase-file passphrase")]
    Create {
        /// The directory to create for the key, with mode 0700.
        #[arg(long, value_name = "DIRECTORY")]
        out: PathBuf,
        /// A file with the passphrase that encrypts the key. Its mode must be 0600. If it doesn't
        /// exist, it is created with a random passphrase.
        #[arg(long, value_name = "FILE")]
        passphrase_file: PathBuf,
    },
    /// Print an approval key's public key.
    #[command(after_help = "Example:\n  strongroom approval-key show")]
    Show {
        /// A key's directory, which is read without its passphrase. Default: the key in your
        /// configuration, which can be in a PKCS#11 token.
        key: Option<PathBuf>,
    },
}

impl ApprovalKeyCommand {
    pub(crate) fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        let public = match self {
            Self::Create { out, passphrase_file } => {
                // A new passphrase wouldn't decrypt a key that is already there.
                if !passphrase_file.exists() && ApprovalKey::public(out).is_err() {
                    strongroom_setup::write_random_secret(passphrase_file)?;
                    let file = passphrase_file.display();
                    stdout.hint(format_args!("Wrote a random passphrase to {file}."));
                }
                ApprovalKey::create(out, &read_new_passphrase(passphrase_file)?)?
            }
            Self::Show { key: Some(key) } => ApprovalKey::public(key)?,
            Self::Show { key: None } => {
                let key = config.read()?.approval_key()?.public();
                return stdout.report(&key, key.public().to_string());
            }
        };
        stdout.report(&public, public.public_key.to_string())
    }
}

/// Parses a public key in hex, as `approval-key show` prints it. Its length gives its type.
pub(crate) fn parse_public_key(text: &str) -> Result<EnrolledKey> {
    match text.parse::<Bytes>() {
        Ok(key) if key.as_slice().len() == 32 => Ok(EnrolledKey::Ed25519 { key }),
        Ok(key) if key.as_slice().len() == 33 => Ok(EnrolledKey::P256 { key }),
        _ => bail!("expected 64 hex digits for Ed25519, or 66 for P-256"),
    }
}

/// A user's approval key, unlocked and ready to sign.
pub enum OpenApprovalKey {
    /// An Ed25519 key decrypted from a file.
    File(Box<ApprovalKey>),
    /// A key in a PKCS#11 token.
    Token(Box<HsmApprovalKey>),
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    OpenApprovalKey: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

impl OpenApprovalKey {
    /// Returns the public key, in the form used by the governance configuration.
    pub fn public(&self) -> EnrolledKey {
        match self {
            Self::File(key) => EnrolledKey::Ed25519 { key: key.public_key() },
            Self::Token(key) => key.public().clone(),
        }
    }

    /// Signs `approval_message` as given. The caller must have verified it. Only a key in a token
    /// can fail.
    pub fn sign(&self, approval_message: &str) -> Result<Bytes> {
        match self {
            Self::File(key) => Ok(key.sign(approval_message)),
            Self::Token(key) => key.sign(approval_message),
        }
    }
}
