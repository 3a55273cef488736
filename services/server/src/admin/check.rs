//! `strongroom-server check`: checks the server's configuration and dependencies, and suggests
//! fixes. It is safe to run while the server is running.

use std::{fs, net::SocketAddr, path::Path, process::Command, time::Duration};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use clap::Args;
use strongroom_admin::LogDirectory;
use strongroom_api::{application::views::Component, config::Config};
use strongroom_commands::reasons::account_class_undeclared;
use strongroom_domain::{Network, WalletId, labels::LabelTarget};
use strongroom_http::builder_with_ca;
use strongroom_rpc::{MissingCall, NodeConfig, NodeConfigErrorKind, NodePool, missing_calls};
use strongroom_secrets::free_disk_bytes;
use strongroom_terminal::{Checklist, CliOutput, wait_for};
use tokio::{
    net::TcpStream,
    time::{sleep, timeout},
};

use crate::{
    admin::{
        ServerConfigFile, admission::describe_token, components, gas_stations, hardening, proxy,
        token::read_directory,
    },
    check_configuration,
    data_directory::DataDirectory,
};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How many times to poll, once a second, because the server and signers may have just started.
const MAX_ATTEMPTS: u32 = 20;
const MIN_FREE_BYTES: u64 = 1 << 30;
const MAX_NAMED_WALLETS: usize = 10;
/// Twice the interval of the packaged backup timer.
const MAX_BACKUP_AGE: Duration = Duration::from_hours(2);
/// The threshold of the packaged alert rule.
const MAX_STANDBY_LAG: u64 = 1_000;
/// Scanning more blocks than this for deposits takes hours.
const MAX_NEEDLESS_BLOCKS: u64 = 10_000;

#[derive(Args)]
pub(crate) struct ServerCheck {
    #[command(flatten)]
    pub(super) config: ServerConfigFile,
}

impl ServerCheck {
    pub(crate) fn run(&self, stdout: &mut CliOutput<'_>) -> Result<()> {
        self.run_with_clock(clock(), stdout)
    }

    /// Runs the checks, given the result of [`clock`].
    pub(super) fn run_with_clock(
        &self,
        clock: Result<String>,
        stdout: &mut CliOutput<'_>,
    ) -> Result<()> {
        let config = self.config.read()?;
        let mut list = Checklist::new(stdout);
        let configuration =
            check_configuration(&config).map(|()| "the server accepts it".to_owned());
        list.require("configuration", configuration.map_err(|error| anyhow!("{error}")))?;
        let directory = read_directory(&config);
        list.require("log", describe_log(&config, directory.as_ref()))?;
        let directory = directory.unwrap_or_default();
        wait_for(check_all(&config, &directory, &mut list))?;
        if config.peer.is_some()
            && let Err(error) = proxy::check(&self.config.config, &config)
        {
            list.require("proxy", Err(error))?;
        }
        list.advise("clock", clock)?;
        for (subject, result) in hardening::checks(&config, &directory) {
            list.advise(subject, result)?;
        }
        list.finish()
    }
}

async fn check_all(
    config: &Config,
    directory: &LogDirectory,
    list: &mut Checklist<'_, '_>,
) -> Result<()> {
    // The gate, our service in front of a Lightning node, responds only to the running server,
    // which opens an alert if it is unreachable.
    for node in config.nodes.iter().filter(|node| node.gate_key.is_none()) {
        let policy = directory.governance.in_force().map(|governance| &governance.policy);
        let depth = policy.ok().and_then(|policy| policy.confirmations.get(&node.network).copied());
        check_node(
            node,
            depth.unwrap_or_else(|| node.network.default_confirmations()).into(),
            list,
        )
        .await?;
    }
    check_tokens(config, directory, list).await?;
    if let Ok(governance) = directory.governance.in_force() {
        let accounts = gas_stations::check_accounts(&governance.policy, &directory.native_accounts);
        list.require("gas stations", accounts)?;
    }
    list.advise("wallets", wallets_have_nodes(config, directory))?;
    check_server(config, directory, list).await?;
    if let Some(origin) = &config.sign_in.origin {
        list.require(
            "origin",
            reaches_active_server(origin, config.ca_certificate.as_deref()).await,
        )?;
    }
    list.advise("disk", free_space(&config.data))?;
    list.advise("backup", last_backup(&config.data))
}

/// Checks the running server or standby, and what it reaches.
async fn check_server(
    config: &Config,
    directory: &LogDirectory,
    list: &mut Checklist<'_, '_>,
) -> Result<()> {
    let server = format!("http://{}", config.listen);
    // Waiting is pointless if the server can't start.
    let attempts = if list.has_failed() { 1 } else { MAX_ATTEMPTS };
    let metrics = match config.monitor {
        Some(monitor) => Some(metrics_when_ready(monitor, config.signers.len(), attempts).await),
        None => None,
    };
    let standby_lag = metrics.iter().flatten().find_map(|metrics| standby_lag(metrics));
    if let Some(lag) = standby_lag {
        list.require("server", describe_standby(lag))?;
    } else {
        let is_ready = fetch(&format!("{server}/readyz")).await;
        let is_ready = is_ready.map(|_| format!("ready at {server}"));
        let hint = "see `journalctl -u strongroom-server`. Checking a standby requires `monitor`";
        list.require("server", is_ready.context(hint))?;
    }
    for signer in &config.signers {
        let name = directory.name(LabelTarget::Signer(signer.id));
        list.require(&format!("signer {name}"), listens(&signer.address).await)?;
    }
    match config.monitor.zip(metrics) {
        // Only the active server talks to the other components.
        Some(_) if standby_lag.is_some() => Ok(()),
        Some((monitor, Ok(metrics))) => {
            list.require("signers", all_reached(&metrics, config.signers.len()))?;
            match fetch_components(monitor).await {
                Ok(all) => components::check(&all, list)?,
                Err(error) => list.require("components", Err(error))?,
            }
            list.advise("alerts", no_alerts(&metrics))?;
            list.require("approvals", approvals_protected(&metrics))
        }
        Some((_, Err(error))) => list.require("signers", Err(error)),
        None => {
            let reason = anyhow!(
                "`monitor` is not configured: set it so that the server can report which components it reaches"
            );
            list.advise("signers", Err(reason))
        }
    }
}

async fn fetch_components(monitor: SocketAddr) -> Result<Vec<Component>> {
    Ok(serde_json::from_str(&fetch(&format!("http://{monitor}/components")).await?)?)
}

/// Returns the components that the running server has no contact with. A standby has none.
pub(super) async fn absent_components(monitor: SocketAddr) -> Result<Vec<String>> {
    if standby_lag(&running_metrics(monitor).await?).is_some() {
        return Ok(Vec::new());
    }
    Ok(components::absent(&fetch_components(monitor).await?))
}

/// Returns how many entries the server has yet to apply, if it is a standby that can read the log.
fn standby_lag(metrics: &str) -> Option<u64> {
    let mut lines = metrics.lines();
    lines.find_map(|line| line.strip_prefix("strongroom_standby_entries_behind ")?.parse().ok())
}

fn describe_standby(lag: u64) -> Result<String> {
    let detail = format!("a standby, {lag} entries behind");
    ensure!(lag <= MAX_STANDBY_LAG, "{detail}: wait until it has caught up");
    Ok(format!("{detail}. Run this on the active server to check the other components"))
}

fn describe_log(
    config: &Config,
    directory: Result<&LogDirectory, &anyhow::Error>,
) -> Result<String> {
    let governance = &directory.map_err(|error| anyhow!("{error:#}"))?.governance;
    ensure!(governance.in_force().is_ok(), "it is empty: run `strongroom-server genesis run`");
    Ok(format!("{} has the governance configuration", config.log_location()))
}

/// Checks that each wallet's network has a node, without which it neither receives nor pays.
fn wallets_have_nodes(config: &Config, directory: &LogDirectory) -> Result<String> {
    let has_node = |network| config.nodes.iter().any(|node| node.network == network);
    let name = |(id, network): (&WalletId, &Network)| {
        format!("{} ({network})", directory.name(LabelTarget::Wallet(*id)))
    };
    let wallets = directory.wallets.iter();
    let stranded: Vec<_> =
        wallets.clone().filter(|(_, network)| !has_node(**network)).map(name).collect();
    ensure!(stranded.is_empty(), "no node serves {}: add one under [[nodes]]", stranded.join(", "));
    Ok(match wallets.len() {
        0 => "there are none yet".to_owned(),
        1..=MAX_NAMED_WALLETS => {
            format!("nodes serve {}", wallets.map(name).collect::<Vec<_>>().join(", "))
        }
        count => format!("nodes serve all {count}"),
    })
}

/// Compares each admitted token with its chain, because an issuer can upgrade its contract.
async fn check_tokens(
    config: &Config,
    directory: &LogDirectory,
    list: &mut Checklist<'_, '_>,
) -> Result<()> {
    let Ok(governance) = directory.governance.in_force() else { return Ok(()) };
    for (asset, token) in &governance.policy.tokens.0 {
        let subject = format!("token {asset}");
        let result = timeout(RESPONSE_TIMEOUT, describe_token(config, *asset, token)).await;
        let result = result.unwrap_or_else(|_| Err(anyhow!("its node doesn't respond")));
        // A token that is in use can't be removed from the policy, only closed. Once it is closed,
        // a mismatch is only a warning.
        if token.closed {
            list.advise(&subject, result)?;
        } else {
            list.require(&subject, result)?;
        }
    }
    Ok(())
}

/// Checks a node and its fallbacks, which must have the state of `depth` blocks below the tip.
async fn check_node(node: &NodeConfig, depth: u64, list: &mut Checklist<'_, '_>) -> Result<()> {
    let subject = format!("node {}", node.network);
    let height = node_height(node, 0).await;
    let is_slow =
        node.birth_height == 0 && height.as_ref().is_ok_and(|height| *height > MAX_NEEDLESS_BLOCKS);
    let is_up = height.is_ok();
    list.require(&subject, height.map(|height| format!("at height {height}")))?;
    if is_up {
        check_calls(node, 0, depth, &subject, list).await?;
    }
    for number in 1..=node.fallbacks.len() {
        let subject = format!("{subject}, fallback {number}");
        let height = node_height(node, number).await.map(|height| format!("at height {height}"));
        let is_up = height.is_ok();
        list.advise(&subject, height)?;
        if is_up {
            check_calls(node, number, depth, &subject, list).await?;
        }
    }
    if let Some(warning) = node.network.preview_warning() {
        list.advise(&subject, Err(anyhow!(warning)))?;
    }
    if is_slow {
        let reason =
            anyhow!("set `birth_height` before the first wallet, or the whole chain is scanned");
        list.advise(&subject, Err(reason))?;
    }
    Ok(())
}

/// Lists each call that a node doesn't serve. Only a primary node can fail the check.
async fn check_calls(
    node: &NodeConfig,
    index: usize,
    depth: u64,
    subject: &str,
    list: &mut Checklist<'_, '_>,
) -> Result<()> {
    let pool = node_pool(node)?;
    let client = pool.nodes().get(index).copied().context("it has no client")?;
    let missing = match missing_calls(client.as_ref(), depth).await {
        Ok(missing) => missing,
        Err(error) => return list.require(subject, Err(error.into())),
    };
    if missing.is_empty() {
        return list.require(subject, Ok("serves every call that Strongroom makes".to_owned()));
    }
    for MissingCall { call, needed_for, is_required, error } in missing {
        let problem = anyhow!("{call} fails, which Strongroom needs for {needed_for}: {error}");
        if is_required && index == 0 {
            list.require(subject, Err(problem))?;
        } else {
            list.advise(subject, Err(problem))?;
        }
    }
    Ok(())
}

fn node_pool(node: &NodeConfig) -> Result<std::sync::Arc<NodePool>> {
    let no_gate = |_| Err(NodeConfigErrorKind::GateUnsupported);
    let mut clients = NodeConfig::clients(std::slice::from_ref(node), no_gate)?;
    clients.remove(&node.network).context("it has no client")
}

/// Returns the height of a node's tip. `index` is 0 for the primary node; fallbacks start at 1.
pub(super) async fn node_height(node: &NodeConfig, index: usize) -> Result<u64> {
    let pool = node_pool(node)?;
    let client = pool.nodes().get(index).copied().context("it has no client")?;
    let tip = timeout(RESPONSE_TIMEOUT, client.tip()).await.context("it doesn't respond")?;
    let height = tip?.height;
    if let Some(class) = client.missing_account_class().await? {
        bail!("{}", account_class_undeclared(node.network, &class));
    }
    if let Some(setting) = client.missing_setting().await? {
        bail!("add `{setting}` to the node's configuration (docs/operate/networks.md)");
    }
    Ok(height)
}

/// Only the active server listens, and it isn't ready before it has replayed the log.
async fn reaches_active_server(origin: &str, ca: Option<&Path>) -> Result<String> {
    fetch_with_ca(&format!("{origin}/readyz"), ca).await.with_context(|| {
        format!(
            "{origin} doesn't reach the active server: check its DNS name and certificate, and \
             compare the proxy's configuration with `strongroom-server proxy-config`"
        )
    })?;
    Ok(format!("{origin} reaches the active server"))
}

async fn listens(address: &str) -> Result<String> {
    let connect =
        async { anyhow::Ok(timeout(RESPONSE_TIMEOUT, TcpStream::connect(address)).await??) };
    connect.await.with_context(|| format!("is it pinned, and does a firewall block {address}?"))?;
    Ok(format!("listens at {address}"))
}

async fn fetch(url: &str) -> Result<String> {
    fetch_with_ca(url, None).await
}

async fn fetch_with_ca(url: &str, ca: Option<&Path>) -> Result<String> {
    let response = builder_with_ca(ca)?.timeout(RESPONSE_TIMEOUT).build()?.get(url).send().await?;
    ensure!(response.status().is_success(), "{url} responds with {}", response.status());
    Ok(response.text().await?)
}

/// Returns the server's metrics once it has reached all signers or is a current standby, or those
/// of the last attempt.
async fn metrics_when_ready(monitor: SocketAddr, signers: usize, attempts: u32) -> Result<String> {
    for _ in 1..attempts {
        match running_metrics(monitor).await {
            Ok(metrics) if standby_lag(&metrics).is_some_and(|lag| lag <= MAX_STANDBY_LAG) => {
                return Ok(metrics);
            }
            Ok(metrics) if all_reached(&metrics, signers).is_ok() => return Ok(metrics),
            _ => sleep(Duration::from_secs(1)).await,
        }
    }
    running_metrics(monitor).await
}

async fn running_metrics(monitor: SocketAddr) -> Result<String> {
    let metrics = fetch(&format!("http://{monitor}/metrics")).await;
    let metrics = metrics.context("the server doesn't respond at `monitor`")?;
    ensure!(
        total(&metrics, "strongroom_active") == 1 || standby_lag(&metrics).is_some(),
        "unknown while the server is starting, or can't read the log"
    );
    Ok(metrics)
}

/// Sums a metric's values over all labels.
fn total(metrics: &str, name: &str) -> usize {
    let lines = metrics.lines().filter(|line| line.split([' ', '{']).next() == Some(name));
    lines.filter_map(|line| line.rsplit(' ').next()?.parse::<usize>().ok()).sum()
}

fn all_reached(metrics: &str, signers: usize) -> Result<String> {
    let reached = total(metrics, "strongroom_signers_reached");
    ensure!(
        reached >= signers && total(metrics, "strongroom_signers_away") == 0,
        "the server talks to {reached} of {signers}: compare their pins, and run `strongroom status`"
    );
    Ok(format!("the server talks to all {reached}"))
}

fn no_alerts(metrics: &str) -> Result<String> {
    let alerts = total(metrics, "strongroom_alerts_open");
    ensure!(alerts == 0, "{alerts} are open: run `strongroom status`");
    Ok("none is open".to_owned())
}

fn approvals_protected(metrics: &str) -> Result<String> {
    ensure!(
        total(metrics, "strongroom_approvals_exposed") == 0,
        "the policy admits a network with real funds, and passkeys can vote on this server's \
         origin, so a compromised server could choose what approvers sign: list only a mirror in \
         `approval_origins` (docs/operate/mirror.md)"
    );
    Ok("no passkey for this server's origin can move real funds".to_owned())
}

/// Checks that the clock is synchronized. Call it before dropping privileges, because the server's
/// user could hijack a child process that runs under its ID, and with it root's terminal.
pub(super) fn clock() -> Result<String> {
    let response =
        Command::new("timedatectl").args(["show", "--value", "-p", "NTPSynchronized"]).output();
    if !response.is_ok_and(|response| response.stdout.starts_with(b"yes")) {
        bail!(
            "`timedatectl` doesn't report a synchronized clock. Enable NTP, because signers reject incorrect timestamps"
        );
    }
    Ok("synchronized".to_owned())
}

fn free_space(data: &Path) -> Result<String> {
    let bytes =
        free_disk_bytes(data).with_context(|| format!("can't measure {}", data.display()))?;
    let detail = format!("{} MiB are free in {}", bytes >> 20, data.display());
    ensure!(bytes >= MIN_FREE_BYTES, "only {detail}");
    Ok(detail)
}

fn last_backup(data: &Path) -> Result<String> {
    let Ok(file) = fs::metadata(DataDirectory::open(data)?.last_backup()) else {
        bail!("there is none yet: run `strongroom-server backup --out DIRECTORY`");
    };
    let age = file.modified()?.elapsed().unwrap_or_default();
    let detail = format!("the last one is {} minutes old", age.as_secs() / 60);
    ensure!(age <= MAX_BACKUP_AGE, "{detail}: check the backup timer");
    Ok(detail)
}
