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
use strongroom_domain::{
    NetworkClass,
    governance::{Governance, Role},
};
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
    let mut roles = BTreeSet::new();
    match open_credential(config) {
        Ok(Upstreams { custody, compliance }) => {
            list.require("credential", Ok("it can be opened".to_owned()))?;
            let granted = granted_roles(&custody).await.map(|granted| roles = granted);
            let is_reached = granted.is_ok();
            list.require("server", granted.map(|()| format!("{} accepts it", custody.url())))?;
            if is_reached {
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
            let forwards = config.service_account.is_some() && roles.contains(&Role::Initiator);
            let governance = directory.log_directory().map(|log| log.map(|log| log.governance));
            let known = governance.as_ref().ok().and_then(Option::as_ref);
            list.advise("expiry", expiry::check(config, &directory, known).await)?;
            match governance.and_then(observed).transpose() {
                Some(result) if forwards => list.require("observers", result)?,
                Some(result) => list.advise("observers", result)?,
                None => list
                    .advise("observers", Err(anyhow!("unknown until the mirror has caught up")))?,
            }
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

/// Checks that the policy requires observers, which verify deposits against their own nodes, on
/// every network except testnets. Returns `None` if the mirror has no copy of the log yet.
fn observed(governance: Option<Governance>) -> Result<Option<String>> {
    let Some(governance) = governance else { return Ok(None) };
    let unobserved = governance.in_force()?.policy.unobserved_networks();
    let unobserved = unobserved.filter(|network| network.class() != NetworkClass::Testnet);
    let names: Vec<_> = unobserved.map(|network| network.to_string()).collect();
    ensure!(
        names.is_empty(),
        "the policy requires none on {}, so the custody server could invent deposits, and a mirror \
         forwards no writes: add them to `[observers]` (docs/operate/observers.md)",
        names.join(", ")
    );
    Ok(Some("every network with real funds requires an observer".to_owned()))
}
