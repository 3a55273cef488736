//! The `--config` option of the commands that work on a mirror's files.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use strongroom_admin::{LogDirectory, TokenHost};
use strongroom_domain::UserId;
use strongroom_secrets::{act_as_owner_of, read_secret};
use strongroom_service::state::ServerState;
use strongroom_setup::ServiceFiles;

use crate::{config::MirrorConfig, data_directory::DataDirectory};

#[derive(Args)]
pub(crate) struct MirrorConfigFile {
    /// The mirror's configuration file.
    #[arg(long, value_name = "FILE", default_value = "/etc/strongroom/mirror.toml")]
    config: PathBuf,
}

impl MirrorConfigFile {
    pub(crate) fn files(&self) -> Result<ServiceFiles> {
        ServiceFiles::new("mirror", &self.config)
    }
}

impl TokenHost for MirrorConfigFile {
    type Config = MirrorConfig;
    const BINARY: &'static str = crate::expiry::BINARY;

    /// As root, this drops privileges to the owner of the data directory, because the mirror couldn't
    /// open files that root creates there.
    fn load(&self) -> Result<MirrorConfig> {
        self.files()?.require_trusted()?;
        let config = MirrorConfig::read(&self.config)?;
        act_as_owner_of(&config.data)?;
        Ok(config)
    }

    fn default_owner(config: &MirrorConfig) -> Option<UserId> {
        config.service_account
    }

    fn access_log(config: &MirrorConfig) -> Option<&std::path::Path> {
        config.access_log.as_deref()
    }

    fn directory(config: &MirrorConfig) -> Result<Option<LogDirectory>> {
        DataDirectory::open(&config.data)?.log_directory()
    }

    async fn state(config: &MirrorConfig) -> Result<ServerState> {
        let passphrase = read_secret(&config.passphrase_file)?;
        Ok(DataDirectory::open(&config.data)?.open_state(&passphrase).await?.0)
    }
}
