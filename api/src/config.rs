//! `strongroom.toml`. Secrets are in files of their own. Relative paths begin at the directory of the
//! configuration.

use std::{
    fs,
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    num::NonZeroU32,
    path::{Path, PathBuf},
    time::Duration,
};

use ipnet::IpNet;
use serde::{Deserialize, Deserializer, de::Error as _};
use strongroom_domain::{SignerId, UserId};
use strongroom_rpc::NodeConfig;
use strongroom_service::Logging;
use strongroom_store::{LogLocation, StoreOptions};

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The address to listen on. Default: 127.0.0.1:3008.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    /// An address for `/healthz`, `/readyz` and `/metrics` that also responds while the server waits for the log.
    /// Only this address has `/metrics`. Default: none.
    pub monitor: Option<SocketAddr>,
    /// The data directory that `strongroom-server setup` created.
    pub data: PathBuf,
    /// File with the passphrase of the data directory. Its mode must be 0600.
    pub passphrase_file: PathBuf,
    #[serde(default)]
    pub log: Logging,
    #[serde(default)]
    pub log_store: LogStore,
    #[serde(default)]
    pub signers: Vec<SignerConfig>,
    /// One node for each network.
    #[serde(default)]
    pub nodes: Vec<NodeConfig>,
    #[serde(default)]
    pub witnesses: Vec<WitnessConfig>,
    #[serde(default)]
    pub webhooks: crate::webhooks::WebhookSettings,
    /// If it is missing, the server sends no e-mail.
    pub mail: Option<crate::mail::MailConfig>,
    #[serde(default)]
    pub transparency: Transparency,
    #[serde(default)]
    pub authorization: crate::authorization::AuthorizationConfig,
    #[serde(default)]
    pub sign_in: SignInConfig,
    #[serde(default)]
    pub console: ConsoleConfig,
    /// Reconciliation always runs. This section only changes its defaults.
    #[serde(default)]
    pub reconciliation: ReconciliationConfig,
    pub prices: Option<PricesConfig>,
    /// If it is missing, the server checks no controls.
    pub controls: Option<ControlsConfig>,
    /// If it is missing, the server sends no traces.
    pub traces: Option<TracesConfig>,
    #[serde(default)]
    pub timing: Timing,
    #[serde(default)]
    pub limits: Limits,
}

/// Where the log is.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogStore {
    /// A path, `sqlite:PATH`, `postgres://user@host:port/database` or `kurrentdb://host:port`. Default:
    /// `log.db` in the data directory. A PostgreSQL cluster has several hosts, with commas between them.
    #[serde(deserialize_with = "location")]
    pub location: Option<LogLocation>,
    /// File with the database's password, if it has one. Its mode must be 0600.
    pub password_file: Option<PathBuf>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignerConfig {
    /// The signer's id in the governance configuration.
    pub id: SignerId,
    /// Host and port.
    pub address: String,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WitnessConfig {
    /// The witness's name in the governance configuration.
    pub name: String,
    /// The witness's submission prefix (C2SP tlog-witness): https://…, or http:// on this host.
    pub url: String,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Transparency {
    /// Whether log entries are public, too. They contain ids and event types, but no payloads. Default:
    /// only auditors read them.
    pub public_entries: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SignInConfig {
    /// Scheme and host in the browser's address bar, such as `https://custody.example`. Passkeys work
    /// only there, so don't change it. Default: `http://localhost` and the port of `listen`.
    pub origin: Option<String>,
    /// The IP ranges of your proxies, whose `X-Forwarded-For` the server trusts. Required with https,
    /// because without them all callers would have the proxy's address.
    pub trusted_proxies: Option<Vec<IpNet>>,
}

/// Sections of the web pages that have an address of their own, so that a firewall can separate them. The server's
/// other addresses don't serve them. Default: `listen` serves all pages.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ConsoleConfig {
    /// `/security`.
    pub security: Option<SectionConfig>,
    /// `/compliance`.
    pub compliance: Option<SectionConfig>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SectionConfig {
    /// The address to listen on, such as 127.0.0.1:8505.
    pub listen: SocketAddr,
    /// Scheme, host and port in the browser's address bar. The host is that of `origin` in `[sign_in]` or below it, because
    /// users use the same passkeys. Default: `http://localhost` and the port of `listen`.
    pub origin: Option<String>,
}

/// Compares the log with the chains and the projections.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ReconciliationConfig {
    /// The user who must explain discrepancies. By default, or if they have left, a security officer.
    pub owner: Option<UserId>,
    /// The interval in seconds. Default: 3600. A discrepancy is recorded when two comparisons in a row
    /// find it. A new shortfall is checked again after a minute.
    pub every_s: u64,
}

impl Default for ReconciliationConfig {
    fn default() -> Self {
        Self { owner: None, every_s: an_hour() }
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PricesConfig {
    /// A file with a signed price in each line, as `strongroom price follow` writes it.
    pub file: Option<PathBuf>,
    /// Instead of `file`: a URL that returns such lines. https://…, or http:// on this host, without user and password.
    pub url: Option<String>,
    /// The interval in seconds. Default: 10.
    #[serde(default = "ten_seconds")]
    pub every_s: u64,
}

/// Controls for auditors. The pages under `/compliance` show what breaks them.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ControlsConfig {
    /// The directory with a file for each control, as `strongroom-server report lint` checks them.
    pub directory: PathBuf,
}

/// Where the server posts a trace of each finished transfer.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TracesConfig {
    /// A receiver of OTLP/JSON, such as `http://127.0.0.1:4318/v1/traces`: https://…, or http:// on this host.
    #[serde(deserialize_with = "receiver_url")]
    pub url: reqwest::Url,
}

fn receiver_url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<reqwest::Url, D::Error> {
    let reason =
        "the url must begin with https://, or with http:// on this host, and have no password";
    strongroom_secrets::confidential_url(&String::deserialize(deserializer)?)
        .ok_or_else(|| D::Error::custom(reason))
}

const fn an_hour() -> u64 {
    3_600
}

const fn ten_seconds() -> u64 {
    10
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Timing {
    /// How often to ask each node for new blocks, in milliseconds. Default: 1000.
    pub block_poll_ms: u64,
    /// How long a transaction can wait for a block, in milliseconds, before the server raises its fee to
    /// the market's, unless three blocks come earlier. Default: 1 200 000.
    pub stuck_after_ms: u64,
    /// How often to check a transaction while no block comes, in milliseconds. Default: 30 000.
    pub transaction_poll_ms: u64,
    /// How long a node's fee estimate is used, in milliseconds. Default: 10 000.
    pub fee_cache_ms: u64,
    /// How long a change of a key's participants waits for a signer that doesn't respond, in milliseconds. Then
    /// it fails. Default: 60 000.
    pub key_change_timeout_ms: u64,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// The longest body, in bytes. Default: 65 536.
    pub max_body_bytes: usize,
    /// The longest time for a response, in seconds. Default: 30.
    pub request_timeout_s: u64,
    /// The most open connections to each address on which the server listens. Further ones wait. A caller's address can
    /// have a quarter of them, unless it is a trusted proxy. The process needs more file descriptors than this. Default:
    /// 1024.
    pub connections: NonZeroU32,
    /// How long a connection can take to send a request's headers, in seconds. Then it is closed.
    /// Default: 10.
    pub header_timeout_s: u64,
    /// The most open requests. Further ones get the status 503. A caller can have a quarter, and gets 429
    /// for more. Requests that stop transfers are always served. Set it lower than `connections`.
    /// Default: 512.
    pub in_flight: usize,
    /// The most requests per second of a user or service account. Default: 2000.
    pub requests_per_second: NonZeroU32,
    /// The most accounts, addresses, withdrawals, proposals and other things that a user, token or service account can create in a
    /// day. Signers keep all of them in memory. Default: 1 000 000.
    pub created_per_day: NonZeroU32,
    /// The same for a token that is limited to some clients. Default: 1000.
    pub client_created_per_day: NonZeroU32,
    /// The most requests per minute without a valid token from an address (IPv6: from a /64 network).
    /// Default: 120.
    pub failures_per_minute: NonZeroU32,
    /// The most open subscriptions. A caller can have a quarter. Default: 64.
    pub subscriptions: usize,
    /// How deep a GraphQL query can be. Default: 16, which GraphiQL needs.
    pub graphql_depth: usize,
    /// How many fields a GraphQL query can ask for. Those of a list count for each row. Default: 2000.
    pub graphql_complexity: usize,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            block_poll_ms: 1000,
            stuck_after_ms: 1_200_000,
            transaction_poll_ms: 30_000,
            fee_cache_ms: 10_000,
            key_change_timeout_ms: 60_000,
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            max_body_bytes: 64 * 1024,
            request_timeout_s: 30,
            connections: NonZeroU32::MIN.saturating_add(1023),
            header_timeout_s: 10,
            in_flight: 512,
            requests_per_second: NonZeroU32::MIN.saturating_add(1999),
            created_per_day: NonZeroU32::MIN.saturating_add(999_999),
            client_created_per_day: NonZeroU32::MIN.saturating_add(999),
            failures_per_minute: NonZeroU32::MIN.saturating_add(119),
            subscriptions: 64,
            graphql_depth: 16,
            graphql_complexity: 2000,
        }
    }
}

const fn default_listen() -> SocketAddr {
    SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 3008))
}

fn location<'de, D: Deserializer<'de>>(text: D) -> Result<Option<LogLocation>, D::Error> {
    String::deserialize(text)?.parse().map(Some).map_err(D::Error::custom)
}

#[derive(Debug, thiserror::Error)]
#[error("the configuration {} is wrong: {reason}", path.display())]
pub struct ConfigError {
    path: PathBuf,
    reason: String,
}

/// Says what is wrong in which line. The line isn't repeated, because it may contain a password.
fn error_with_line(text: &str, error: &toml::de::Error) -> String {
    let before = error.span().and_then(|span| text.get(..span.start));
    let line = before.map_or(1, |before| before.lines().count().max(1));
    format!("line {line}: {}", error.message())
}

impl Config {
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let refuse = |reason: String| ConfigError { path: path.to_owned(), reason };
        let text = fs::read_to_string(path).map_err(|error| refuse(error.to_string()))?;
        let config: Self =
            toml::from_str(&text).map_err(|error| refuse(error_with_line(&text, &error)))?;
        Ok(config.below(path.parent().unwrap_or(Path::new("."))))
    }

    pub fn log_location(&self) -> LogLocation {
        let in_data_directory = || LogLocation::Sqlite(self.data.join("log.db"));
        self.log_store.location.clone().unwrap_or_else(in_data_directory)
    }

    pub fn log_options(&self) -> StoreOptions {
        StoreOptions {
            password_file: self.log_store.password_file.clone(),
            // Each commit also wakes the projections, the jobs and the connections to signers.
            max_commit_pause: Duration::from_millis(10),
            ..StoreOptions::default()
        }
    }

    /// Makes relative paths begin at `base`.
    fn below(mut self, base: &Path) -> Self {
        let resolve = |path: &mut PathBuf| *path = base.join(&*path);
        resolve(&mut self.data);
        resolve(&mut self.passphrase_file);
        self.log_store.password_file.iter_mut().for_each(resolve);
        if let Some(LogLocation::Sqlite(path)) = &mut self.log_store.location {
            resolve(path);
        }
        if let Some(prices) = &mut self.prices {
            prices.file.iter_mut().for_each(resolve);
        }
        if let Some(controls) = &mut self.controls {
            resolve(&mut controls.directory);
        }
        for webhook in &mut self.webhooks.endpoints {
            webhook.below(base);
        }
        if let Some(mail) = &mut self.mail {
            mail.below(base);
        }
        for node in &mut self.nodes {
            node.below(base);
        }
        self
    }
}
