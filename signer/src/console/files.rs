//! The options by which a command finds the signer's files.

use std::path::PathBuf;

use clap::Args;
use strongroom_secrets::act_as_owner_of;
use strongroom_signer::config::Config;

use crate::Failure;

pub(crate) const DEFAULT_CONFIG: &str = "/etc/strongroom/signer.toml";

#[derive(Args)]
pub(crate) struct SignerConfigFile {
    /// The signer's configuration
    #[arg(long, value_name = "FILE", default_value = DEFAULT_CONFIG)]
    pub(crate) config: PathBuf,
}

impl SignerConfigFile {
    pub(crate) fn read(&self) -> Result<Config, Failure> {
        Config::read(&self.config)
    }

    /// Reads the configuration. If root runs the command, it continues as the owner of the signer's
    /// directory, because the signer couldn't read files that root creates there.
    pub(crate) fn read_as_owner(&self) -> Result<Config, Failure> {
        let config = self.read()?;
        act_as_owner_of(&config.data)?;
        Ok(config)
    }
}

/// The options of a command that an air-gapped signer has too.
#[derive(Args)]
pub(crate) struct SignerDirectory {
    #[command(flatten)]
    file: SignerConfigFile,
    /// The directory of an air-gapped signer, which has no configuration
    #[arg(long, value_name = "DIRECTORY", conflicts_with = "config")]
    data: Option<PathBuf>,
}

impl SignerDirectory {
    /// Returns the signer's directory. If root runs the command, it continues as the directory's owner.
    pub(crate) fn enter_as_owner(&self) -> Result<PathBuf, Failure> {
        let data = match &self.data {
            Some(data) => data.clone(),
            None => self.file.read()?.data,
        };
        act_as_owner_of(&data)?;
        Ok(data)
    }
}
