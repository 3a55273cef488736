//! `strongroom key`, which covers two kinds of keys.
//!
//! An *approval key* signs a user's votes, and lives in an encrypted file or a PKCS#11 token.
//! *Custody keys* are held by the signers, so the commands for them only send requests to the
//! server.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use strongroom_domain::{Bytes, KeyId, SignerId, approval_key::ApprovalKey as EnrolledKey};
use strongroom_secrets::read_new_passphrase;
use strongroom_terminal::CliOutput;

use crate::{KeyProofCommand, UserConfigFile, hsm_key::HsmApprovalKey};
use serde_json::{Value, json};
use strongroom_credentials::approval_key::ApprovalKey;

/// The subcommands of `strongroom key`.
#[derive(Subcommand)]
pub enum KeyCommand {
    /// Create a passphrase-encrypted approval key (Ed25519), and print its public key.
    New {
        /// The directory to create for the key, with mode 0700.
        #[arg(long)]
        out: PathBuf,
        /// A file with the passphrase that encrypts the key. Its mode must be 0600.
        #[arg(long)]
        passphrase_file: PathBuf,
    },
    /// Print the public key of the approval key in your PKCS#11 token, in the form used by the
    /// governance configuration.
    Token,
    /// Print the public key of a file-based approval key. No passphrase is needed.
    Show {
        /// The key's directory.
        key: PathBuf,
    },
    /// Propose a refresh of all shares of a custody key. Old shares can't be combined with the new
    /// ones.
    Refresh {
        /// The key's ID.
        key: KeyId,
        /// A signer to remove from the key's participants. Can be repeated.
        #[arg(long = "without", value_name = "SIGNER")]
        without: Vec<SignerId>,
    },
    /// Propose to replace one participant of a custody key with another signer.
    Replace {
        /// The key's ID.
        key: KeyId,
        /// The signer to remove.
        #[arg(long)]
        old: SignerId,
        /// The enrolled signer that takes its place. With `--restore`, it can be the same signer.
        #[arg(long)]
        new: SignerId,
        /// Restore the share from the officers' backup shards. Default: the other participants
        /// generate a new share.
        #[arg(long)]
        restore: bool,
    },
    /// Propose to add a participant to a custody key.
    Add {
        /// The key's ID.
        key: KeyId,
        /// The enrolled signer to add.
        #[arg(long)]
        signer: SignerId,
    },
    /// Collect proofs of possession from the cosigners of a multisig key.
    #[command(subcommand)]
    Proof(KeyProofCommand),
}

impl KeyCommand {
    /// Runs the subcommand, and prints the public key or the server's response.
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        // A change lists the participants that leave and the one that joins, and needs a quorum's
        // approval. The key itself stays the same, and so do its addresses.
        let change = |key: &KeyId, body: Value| config.post(&format!("/keys/{key}/changes"), &body);
        match self {
            Self::New { out, passphrase_file } => {
                stdout.json(&ApprovalKey::create(out, &read_new_passphrase(passphrase_file)?)?)
            }
            Self::Token => stdout.json(&config.read()?.approval_key()?.public()),
            Self::Show { key } => stdout.json(&ApprovalKey::public(key)?),
            Self::Refresh { key, without } => {
                stdout.json(&change(key, json!({"dropped": without}))?)
            }
            Self::Replace { key, old, new, restore } => {
                let body = json!({"dropped": [old], "joining": new, "restore": restore});
                stdout.json(&change(key, body)?)
            }
            Self::Add { key, signer } => stdout.json(&change(key, json!({"joining": signer}))?),
            Self::Proof(proof) => proof.run(config, stdout),
        }
    }
}

/// A user's approval key, unlocked and ready to sign.
pub enum OpenApprovalKey {
    /// An Ed25519 key decrypted from a file.
    File(Box<ApprovalKey>),
    /// A key in a PKCS#11 token.
    Token(Box<HsmApprovalKey>),
}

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
