//! Where `strongroom-server api-token` finds the server's API tokens and the names in its log.

use anyhow::Result;
use strongroom_admin::{LogDirectory, TokenHost};
use strongroom_api::config::Config;
use strongroom_domain::UserId;
use strongroom_service::state::ServerState;

use crate::admin::{
    ServerConfigFile,
    log::{each_row, server_state},
};

impl TokenHost for ServerConfigFile {
    type Config = Config;
    const BINARY: &'static str = crate::expiry::BINARY;

    fn load(&self) -> Result<Config> {
        self.read()
    }

    fn default_owner(_: &Config) -> Option<UserId> {
        None
    }

    fn access_log(config: &Config) -> Option<&std::path::Path> {
        config.access_log.as_deref()
    }

    fn directory(config: &Config) -> Result<Option<LogDirectory>> {
        read_directory(config).map(Some)
    }

    async fn state(config: &Config) -> Result<ServerState> {
        server_state(config).await
    }
}

/// Reads the names in the server's log.
pub(crate) fn read_directory(config: &Config) -> Result<LogDirectory> {
    let mut directory = LogDirectory::default();
    each_row(config, "Reading the log", |row| directory.apply(row))?;
    Ok(directory)
}
