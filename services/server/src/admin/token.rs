//! Where `strongroom-server token` finds the server's API tokens and its governance configuration.

use anyhow::Result;
use strongroom_admin::{TokenHost, replay_governance};
use strongroom_api::config::Config;
use strongroom_domain::{UserId, governance::Governance};
use strongroom_service::state::ServerState;

use crate::admin::{
    ServerConfigFile,
    log::{each_row, server_state},
};

impl TokenHost for ServerConfigFile {
    type Config = Config;

    fn load(&self) -> Result<Config> {
        self.read()
    }

    fn default_owner(_: &Config) -> Option<UserId> {
        None
    }

    fn governance(config: &Config) -> Result<Option<Governance>> {
        read_governance(config).map(Some)
    }

    async fn state(config: &Config) -> Result<ServerState> {
        server_state(config).await
    }
}

/// Replays only the governance events, which is much faster than verifying the log.
pub(crate) fn read_governance(config: &Config) -> Result<Governance> {
    let mut governance = Governance::default();
    each_row(config, |row| replay_governance(&mut governance, row))?;
    Ok(governance)
}
