//! `strongroom-signer reseal` and `wrapping-key`: manage the key that encrypts the signer's files.

use std::{
    io::{Write, stdout},
    path::PathBuf,
};

use clap::Args;
use strongroom_keystore::Sealing;
use strongroom_signer::{config::Config, resealing};

use super::files::SignerConfigFile;
use crate::Failure;

#[derive(Args)]
pub(crate) struct ResealArguments {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The future `signer.toml`, whose `[sealing]` names the new key
    #[arg(long)]
    to: PathBuf,
}

pub(crate) fn reseal(arguments: &ResealArguments) -> Result<(), Failure> {
    let to = Config::read(&arguments.to)?;
    let from = arguments.file.read_as_owner()?;
    to.sealing.check_new()?;
    let files = resealing::reseal(&from, &to)?;
    let to = arguments.to.display();
    writeln!(stdout(), "encrypted {files} files with the new key. Start the signer with {to} now")?;
    Ok(())
}

#[derive(Args)]
pub(crate) struct WrappingKeyArguments {
    #[command(flatten)]
    file: SignerConfigFile,
}

pub(crate) fn create_wrapping_key(arguments: &WrappingKeyArguments) -> Result<(), Failure> {
    let config = arguments.file.read_as_owner()?;
    let Sealing::Token(label) = &config.sealing else {
        return Err("signer.toml has no token_key in [sealing]".into());
    };
    let stores = config.key_stores()?;
    let Some(token) = stores.token else { return Err("signer.toml has no [token]".into()) };
    let name = label.clone();
    let created = token.run(move |token| token.create_wrapping_key(&name))?;
    writeln!(stdout(), "created the AES-256 key \"{label}\" with the id {}", created.id)?;
    Ok(())
}
