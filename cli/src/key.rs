//! `strongroom key`, which is about two kinds of keys. A user signs votes with an approval key, from an encrypted
//! file or a PKCS#11 token. Custody keys are with the signers, so commands about them only send requests to the server.

use std::path::PathBuf;

use anyhow::Result;
use clap::Subcommand;
use strongroom_domain::{Bytes, KeyId, SignerId, approval_key::ApprovalKey as EnrolledKey};
use strongroom_secrets::read_new_passphrase;

use crate::{CliOutput, KeyProofCommand, UserConfigFile, hsm_key::HsmApprovalKey};
use serde_json::{Value, json};
use strongroom_credentials::approval_key::ApprovalKey;

#[derive(Subcommand)]
pub enum KeyCommand {
    /// Create an approval key (Ed25519) in a file that a passphrase encrypts. Prints the public key.
    New {
        /// The directory to create for the key, with mode 0700.
        #[arg(long)]
        out: PathBuf,
        /// File with the passphrase that encrypts the key. Its mode must be 0600.
        #[arg(long)]
        passphrase_file: PathBuf,
    },
    /// Print the public key of the approval key in your PKCS#11 token, as the governance configuration contains it.
    Token,
    /// Print the public key of an approval key in a file. This needs no passphrase.
    Show {
        /// The key's directory.
        key: PathBuf,
    },
    /// Propose new shares for all participants of a custody key. Old shares can't be combined with the new ones.
    Refresh {
        /// The key's id.
        key: KeyId,
        /// A signer that stops holding the key. Can be repeated.
        #[arg(long = "without", value_name = "SIGNER")]
        without: Vec<SignerId>,
    },
    /// Propose that another signer holds a share of a custody key instead of the present one.
    Replace {
        /// The key's id.
        key: KeyId,
        /// The signer that stops holding the key.
        #[arg(long)]
        old: SignerId,
        /// The signer that holds the key instead. It must be enrolled. With `--restore` it can be the same
        /// one.
        #[arg(long)]
        new: SignerId,
        /// Restore the share from the officers' shards of its backup. Default: the other participants generate a
        /// new one.
        #[arg(long)]
        restore: bool,
    },
    /// Propose that one more signer holds a share of a custody key.
    Add {
        /// The key's id.
        key: KeyId,
        /// The signer that also holds the key. It must be enrolled.
        #[arg(long)]
        signer: SignerId,
    },
    /// Show that the cosigners of a multisig key can sign.
    #[command(subcommand)]
    Proof(KeyProofCommand),
}

impl KeyCommand {
    pub fn run(&self, config: &UserConfigFile, stdout: &mut CliOutput<'_>) -> Result<()> {
        // A change names the signers that stop holding a key, and the one that starts to. A quorum must approve. The key
        // itself stays the same, and so do its addresses.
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

pub enum OpenApprovalKey {
    File(Box<ApprovalKey>),
    Token(Box<HsmApprovalKey>),
}

impl OpenApprovalKey {
    /// As the governance configuration contains it.
    pub fn public(&self) -> EnrolledKey {
        match self {
            Self::File(key) => EnrolledKey::Ed25519 { key: key.public_key() },
            Self::Token(key) => key.public().clone(),
        }
    }

    pub fn sign(&self, approval_message: &str) -> Result<Bytes> {
        match self {
            Self::File(key) => Ok(key.sign(approval_message)),
            Self::Token(key) => key.sign(approval_message),
        }
    }
}
