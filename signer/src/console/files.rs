//! Command-line options that locate the signer's configuration and data directory, shared by the
//! `strongroom-signer` subcommands.

use std::path::PathBuf;

use clap::Args;
use strongroom_secrets::act_as_owner_of;
use strongroom_signer::{config::Config, spending_limits::SpendingLimits};

use crate::BoxError;

pub(crate) const DEFAULT_CONFIG: &str = "/etc/strongroom/signer.toml";

#[derive(Args)]
pub(crate) struct SignerConfigFile {
    /// The signer's configuration file
    #[arg(long, value_name = "FILE", default_value = DEFAULT_CONFIG)]
    pub(crate) config: PathBuf,
}

impl SignerConfigFile {
    pub(crate) fn read(&self) -> Result<Config, BoxError> {
        Config::read(&self.config)
    }

    /// Reads the configuration and, if running as root, switches to the owner of the data
    /// directory. Otherwise the signer couldn't read the files that the command creates there.
    pub(crate) fn read_as_owner(&self) -> Result<Config, BoxError> {
        let config = self.read()?;
        act_as_owner_of(&config.data)?;
        Ok(config)
    }
}

/// The options of a command that works on both networked and air-gapped signers.
#[derive(Args)]
pub(crate) struct SignerDirectory {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The data directory of an air-gapped signer, which has no configuration file
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "config")]
    data: Option<PathBuf>,
}

impl SignerDirectory {
    /// Reads the spending limits that the signer would start with.
    pub(crate) fn spending_limits(&self) -> Result<SpendingLimits, BoxError> {
        match &self.data {
            Some(data) => SpendingLimits::from_directory(data),
            None => SpendingLimits::new(&self.file.read()?.spending_limits),
        }
    }

    /// Returns the data directory and, if running as root, switches to its owner.
    pub(crate) fn enter_as_owner(&self) -> Result<PathBuf, BoxError> {
        let data = match &self.data {
            Some(data) => data.clone(),
            None => self.file.read()?.data,
        };
        act_as_owner_of(&data)?;
        Ok(data)
    }
}
