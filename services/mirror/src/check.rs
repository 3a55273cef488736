//! `strongroom-mirror check`: checks the configuration, the credential and the custody server, and
//! suggests fixes. It changes nothing, so it is safe to run while the mirror is running.
//!
//! A mirror is a read replica that verifies the custody server's log. It *halts* if it detects a
//! fork.

use std::{collections::BTreeSet, future::Future, time::Duration};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use serde::Deserialize;
use strongroom_api::{authorization::LOG_READERS, sign_in::SignIn};
use strongroom_credentials::ServiceKind;
use strongroom_domain::governance::Role;
use strongroom_eventlog::leaf_hash;
use strongroom_follower::{AskError, Client};
use strongroom_secrets::read_secret;
use strongroom_terminal::{Checklist, CliOutput};
use tokio::time::timeout;

use crate::{
    config::{MirrorConfig, Upstreams},
    data_directory::DataDirectory,
    expiry,
};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs all checks, and fails if a required one does.
pub(crate) async fn run(config: &MirrorConfig, stdout: &mut CliOutput<'_>) -> Result<()> {
    let mut list = Checklist::new(stdout);
    list.require("configuration", configuration(config))?;
    match open_credential(config) {
        Ok(Upstreams { custody, compliance }) => {
            list.require("credential", Ok("it can be opened".to_owned()))?;
            let (roles, reached) = match granted_roles(&custody).await {
                Ok(roles) => (Some(roles), Ok(format!("{} accepts it", custody.url()))),
                Err(error) => (None, Err(error)),
            };
            list.require("server", reached)?;
            if let Some(roles) = roles {
                list.require("roles", describe_roles(config, &roles))?;
                list.require("genesis", same_genesis(config, &custody).await)?;
            }
            if let Some(compliance) = compliance {
                // Any response will do: its API has no route without personal data.
                let response = in_time(compliance.forward("/healthz", None, 1024)).await;
                list.require(
                    "compliance",
                    response.map(|_| format!("{} responds", compliance.url())),
                )?;
            }
        }
        Err(error) => list.require("credential", Err(error))?,
    }
    match DataDirectory::open(&config.data) {
        Ok(directory) => {
            list.require("halt", not_halted(&directory))?;
            let log = match directory.log_directory() {
                Ok(log) => log,
                Err(error) => {
                    list.advise("log", Err(error))?;
                    None
                }
            };
            let governance = log.as_ref().map(|log| &log.governance);
            list.advise("expiry", expiry::check(config, &directory, governance).await)?;
        }
        Err(error) => list.require("data", Err(error))?,
    }
    list.finish()
}

fn configuration(config: &MirrorConfig) -> Result<String> {
    config.webhooks.open_endpoints()?;
    let site = SignIn::main_site(ServiceKind::Mirror, &config.sign_in, config.listen)?;
    Ok(format!("the mirror accepts it, and its origin is {}", site.origin()))
}

fn open_credential(config: &MirrorConfig) -> Result<Upstreams> {
    config.upstreams(&read_secret(&config.passphrase_file)?)
}

async fn in_time<T>(request: impl Future<Output = Result<T, AskError>>) -> Result<T> {
    Ok(timeout(RESPONSE_TIMEOUT, request).await.context("the server doesn't respond in time")??)
}

/// Returns the roles that the server grants to the mirror's credential.
async fn granted_roles(server: &Client) -> Result<BTreeSet<Role>> {
    #[derive(Deserialize)]
    struct Me {
        roles: BTreeSet<Role>,
    }
    let me = in_time(server.get("/api/v1/me")).await.map_err(|error| {
        anyhow!(
            "{error}. If this persists, check that `server` is the custody server's own origin, and \
             that the credential is enrolled and hasn't expired"
        )
    })?;
    Ok(serde_json::from_value::<Me>(me).ok().context("the server's response is malformed")?.roles)
}

fn describe_roles(config: &MirrorConfig, roles: &BTreeSet<Role>) -> Result<String> {
    ensure!(
        LOG_READERS.iter().any(|role| roles.contains(role)),
        "none of the credential's roles may read the log: grant `initiator`, `relay` or `auditor`"
    );
    let has = |role| config.service_account.is_some() && roles.contains(&role);
    let purpose = if has(Role::Initiator) {
        "with `initiator`, the mirror forwards writes"
    } else if has(Role::Relay) {
        "with `relay`, the mirror forwards only votes"
    } else {
        "the mirror is read-only"
    };
    Ok(purpose.to_owned())
}

async fn same_genesis(config: &MirrorConfig, server: &Client) -> Result<String> {
    let entries = in_time(server.entries(0, 0)).await?;
    let genesis = leaf_hash(&entries.first().context("the server's log is empty")?.entry);
    ensure!(
        genesis == config.genesis,
        "the server's log begins with {genesis}. Compare `genesis` with your own records of the setup, \
         and don't copy this value"
    );
    Ok("the server's log begins with the pinned entry".to_owned())
}

fn not_halted(directory: &DataDirectory) -> Result<String> {
    if let Some(reason) = directory.halt_reason()? {
        bail!(
            "{reason}. Investigate, and then run `strongroom-mirror resume` (docs/operate/mirror.md)"
        );
    }
    Ok("the mirror hasn't halted".to_owned())
}
