//! `strongroom key`, which is about two kinds of keys. A person signs answers with an approval key, from an encrypted
//! file or a PKCS#11 token. Custody keys are with the signers, so commands about them only send requests to the server.

use std::path::PathBuf;

use anyhow::{Result, bail};
use clap::{Args, Subcommand};
use strongroom_domain::{Bytes, approval_key::ApprovalKey as EnrolledKey};
use strongroom_secrets::{RefusedPin, read_new_passphrase, read_secret, read_secret_text};

use crate::{
    KeyAdd, KeyProofCommand, KeyRefresh, KeyReplace, Say,
    approval_key::ApprovalKey,
    token_key::{TokenKey, TokenPlace},
};

#[derive(Subcommand)]
pub enum KeyCommand {
    /// Create an approval key (Ed25519) in a file that a passphrase encrypts. Prints the public key.
    New(KeyNew),
    /// Print the public key of an approval key in a PKCS#11 token, as the charter contains it.
    Token(KeyArguments),
    /// Print the public key of an approval key in a file. This needs no passphrase.
    Show {
        /// The key's directory.
        key: PathBuf,
    },
    /// Propose new shares for all holders of a custody key. The old shares become useless.
    Refresh(KeyRefresh),
    /// Propose that another signer holds a share of a custody key instead of the present one.
    Replace(KeyReplace),
    /// Propose that one more signer holds a share of a custody key.
    Add(KeyAdd),
    /// Show that the cosigners of a multisig key can sign.
    #[command(subcommand)]
    Proof(KeyProofCommand),
}

#[derive(Args)]
pub struct KeyNew {
    /// The directory to create for the key, with mode 0700.
    #[arg(long)]
    pub out: PathBuf,
    /// File with the passphrase that encrypts the key. Its mode must be 0600.
    #[arg(long)]
    pub passphrase_file: PathBuf,
}

impl KeyCommand {
    pub fn run(&self, say: &mut Say<'_>) -> Result<()> {
        match self {
            Self::New(new) => {
                let passphrase = read_new_passphrase(&new.passphrase_file)?;
                say.json(&ApprovalKey::create(&new.out, &passphrase)?)
            }
            Self::Token(place) => say.json(&place.open()?.public()),
            Self::Show { key } => say.json(&ApprovalKey::public(key)?),
            Self::Refresh(refresh) => refresh.run(say),
            Self::Replace(replace) => replace.run(say),
            Self::Add(add) => add.run(say),
            Self::Proof(proof) => proof.run(say),
        }
    }
}

// Where the approval key is: in a directory, or in a PKCS#11 token.
#[derive(Args, Debug, Default)]
pub struct KeyArguments {
    /// The key's directory, which `strongroom key new` created.
    #[arg(long, requires = "passphrase_file", conflicts_with = "pkcs11_module")]
    pub key: Option<PathBuf>,
    /// File with the key's passphrase. Its mode must be 0600.
    #[arg(long, requires = "key")]
    pub passphrase_file: Option<PathBuf>,
    /// The PKCS#11 library of the token that contains the key.
    #[arg(long, requires_all = ["token_label", "key_label", "pin_file"])]
    pub pkcs11_module: Option<PathBuf>,
    /// The token's label.
    #[arg(long, requires = "pkcs11_module")]
    pub token_label: Option<String>,
    /// The label of the key pair in the token. The key must be Ed25519 or P-256.
    #[arg(long, requires = "pkcs11_module")]
    pub key_label: Option<String>,
    /// File with the token's PIN. Its mode must be 0600.
    #[arg(long, requires = "pkcs11_module")]
    pub pin_file: Option<PathBuf>,
}

pub enum OpenApprovalKey {
    File(Box<ApprovalKey>),
    Token(Box<TokenKey>),
}

impl KeyArguments {
    /// Slow if the key has a passphrase, so that nobody can guess the passphrase.
    pub fn open(&self) -> Result<OpenApprovalKey> {
        if let (Some(key), Some(passphrase)) = (&self.key, &self.passphrase_file) {
            return Ok(OpenApprovalKey::File(Box::new(ApprovalKey::open(
                key,
                &read_secret(passphrase)?,
            )?)));
        }
        match (&self.pkcs11_module, &self.token_label, &self.key_label, &self.pin_file) {
            (Some(module), Some(token), Some(key), Some(pin_file)) => {
                let module = module.clone();
                let token = token.clone();
                let key = key.clone();
                // Most tokens lock after a few wrong PINs, so a refused one isn't sent again.
                let refused = RefusedPin::new(RefusedPin::default_file(pin_file), &token);
                let place = TokenPlace { module, token, key };
                let opened = TokenKey::open(&place, &read_secret_text(pin_file)?, &refused)?;
                Ok(OpenApprovalKey::Token(Box::new(opened)))
            }
            _ => bail!(
                "an approval key is missing: give either --key and --passphrase-file, or --pkcs11-module, \
                 --token-label, --key-label and --pin-file"
            ),
        }
    }
}

impl OpenApprovalKey {
    /// As the charter contains it.
    pub fn public(&self) -> EnrolledKey {
        match self {
            Self::File(key) => EnrolledKey::Ed25519 { key: key.public_key() },
            Self::Token(key) => key.public().clone(),
        }
    }

    pub fn sign(&self, statement: &str) -> Result<Bytes> {
        match self {
            Self::File(key) => Ok(key.sign(statement)),
            Self::Token(key) => Ok(key.sign(statement)?),
        }
    }
}
