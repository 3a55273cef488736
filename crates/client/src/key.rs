//! `strongroom key`, which is about two kinds of keys. A person signs answers with an approval key, from an encrypted
//! file or a PKCS#11 token. Custody keys are with the signers, so commands about them only send requests to the server.

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use strongroom_domain::{Bytes, approval_key::ApprovalKey as EnrolledKey};
use strongroom_secrets::read_new_passphrase;

use crate::{
    KeyAdd, KeyProofCommand, KeyRefresh, KeyReplace, Say, UserConfigFile,
    approval_key::ApprovalKey, token_key::TokenKey,
};

#[derive(Subcommand)]
pub enum KeyCommand {
    /// Create an approval key (Ed25519) in a file that a passphrase encrypts. Prints the public key.
    New(KeyNew),
    /// Print the public key of the approval key in your PKCS#11 token, as the charter contains it.
    Token(UserConfigFile),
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
            Self::Token(config) => say.json(&config.read()?.approval_key()?.public()),
            Self::Show { key } => say.json(&ApprovalKey::public(key)?),
            Self::Refresh(refresh) => refresh.run(say),
            Self::Replace(replace) => replace.run(say),
            Self::Add(add) => add.run(say),
            Self::Proof(proof) => proof.run(say),
        }
    }
}

pub enum OpenApprovalKey {
    File(Box<ApprovalKey>),
    Token(Box<TokenKey>),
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
