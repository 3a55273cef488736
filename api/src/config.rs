//! The custody server's configuration file, `strongroom.toml`. Secrets live in separate files, and
//! relative paths are resolved against the directory of the configuration file.

use std::{
    fs,
    net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4},
    num::NonZeroU32,
    path::{Path, PathBuf},
    time::Duration,
};

use ipnet::IpNet;
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error as _},
};
use strongroom_domain::{SignerId, UserId};
use strongroom_rpc::NodeConfig;
use strongroom_service::Logging;
use strongroom_store::{LogLocation, StoreOptions};

/// The custody server's configuration.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// The institution's legal name, which the console prints on reports. Default: none.
    pub institution: Option<String>,
    /// The IP address and port on which the API and the console listen.
    /// Default: `"127.0.0.1:3008"`.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    /// A separate IP address and port for `/healthz`, `/readyz` and `/metrics`, which also responds
    /// while the server is waiting for the event log. `/metrics` is served only here. Default:
    /// none.
    pub monitor: Option<SocketAddr>,
    /// The IP address of the other server in a failover pair, which uses the same ports.
    /// `strongroom-server standby export` and `proxy-config` need it. Default: none.
    pub peer: Option<IpAddr>,
    /// The data directory created by `strongroom-server init`.
    pub data: PathBuf,
    /// The file that contains the data directory's passphrase. Its mode must be 0600.
    pub passphrase_file: PathBuf,
    /// The file with the certificate (PEM) of the private CA that issued the TLS certificate of
    /// `sign_in.origin`. The deployment file hands it to the other hosts. Default: none.
    pub ca_certificate: Option<PathBuf>,
    /// The format and level of the server's diagnostic messages.
    #[serde(default)]
    pub log: Logging,
    /// The file to which each HTTP request is appended as a line of JSON, for a SIEM. Default: none.
    pub access_log: Option<PathBuf>,
    /// The database that stores the event log.
    #[serde(default)]
    pub log_store: LogStore,
    /// The signers to which the server connects. Default: `[]`.
    #[serde(default)]
    pub signers: Vec<SignerConfig>,
    /// The blockchain nodes, with one entry per network. Default: `[]`.
    #[serde(default)]
    pub nodes: Vec<NodeConfig>,
    /// The external witnesses to which the server submits checkpoints. Default: `[]`.
    #[serde(default)]
    pub witnesses: Vec<WitnessConfig>,
    /// Webhook endpoints, and the origins that endpoints created through the API may use.
    #[serde(default)]
    pub webhooks: crate::webhooks::WebhookSettings,
    /// The SMTP server for e-mail notifications. Without it, no e-mail is sent. Default: none.
    pub mail: Option<crate::mail::MailConfig>,
    /// Public access to the event log.
    #[serde(default)]
    pub transparency: Transparency,
    /// Authorization settings.
    #[serde(default)]
    pub authorization: crate::authorization::AuthorizationConfig,
    /// The console's origin, the trusted reverse proxies and single sign-on.
    #[serde(default)]
    pub sign_in: SignInConfig,
    /// Separate listen addresses for sections of the console.
    #[serde(default)]
    pub console: ConsoleConfig,
    /// Reconciliation settings. Reconciliation always runs, even without this section.
    #[serde(default)]
    pub reconciliation: ReconciliationConfig,
    /// The feed of signed prices. Default: none.
    pub prices: Option<PricesConfig>,
    /// The audit controls to evaluate. Without this section, none are evaluated. Default: none.
    pub controls: Option<ControlsConfig>,
    /// The collector for transfer traces. Without it, no traces are exported. Default: none.
    pub traces: Option<TracesConfig>,
    /// Polling intervals and timeouts.
    #[serde(default)]
    pub timing: Timing,
    /// Size limits, rate limits and quotas.
    #[serde(default)]
    pub limits: Limits,
}

/// The database that stores the event log.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct LogStore {
    /// A file path, `sqlite:PATH`, `postgres://user@host:port/database` or `kurrentdb://host:port`.
    /// For a PostgreSQL cluster, separate the hosts with commas. Default: the file `log.db` in the
    /// data directory.
    #[serde(deserialize_with = "location")]
    pub location: Option<LogLocation>,
    /// The file that contains the database password, if one is required. Its mode must be 0600.
    /// Default: none.
    pub password_file: Option<PathBuf>,
}

/// A signer to which the server connects.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignerConfig {
    /// The signer's ID in the governance configuration.
    pub id: SignerId,
    /// The signer's network address, as `host:port`.
    pub address: String,
}

/// An external witness that cosigns checkpoints of the event log.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WitnessConfig {
    /// The witness's name in the governance configuration.
    pub name: String,
    /// The witness's submission prefix (C2SP tlog-witness). It must use `https://`, or `http://` on
    /// this host.
    pub url: String,
}

/// Public access to the event log.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Transparency {
    /// Whether anyone may read log entries without authenticating. Otherwise, only auditors and
    /// regulators can. Entries contain IDs and event types, but no payloads. Default: `false`.
    pub public_entries: bool,
    /// Whether anyone may open `/proof-of-reserves`, where clients verify their balances. It shows
    /// the totals of exported proofs unless they are hidden, auditors' remarks on them, and the
    /// witness policy. Default: `false`.
    pub public_reserves: bool,
}

/// The console's origin, the trusted reverse proxies and single sign-on.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SignInConfig {
    /// The origin (scheme and host) at which users open the console, such as
    /// `https://custody.example`. Passkeys are bound to it, so don't change it once users have
    /// enrolled. Default: localhost over HTTP, with the port of `listen`.
    pub origin: Option<String>,
    /// The IP ranges of your reverse proxies, whose `X-Forwarded-For` header the server trusts.
    /// Required if `origin` uses HTTPS, because all callers would otherwise appear to have the
    /// proxy's address. Default: none.
    pub trusted_proxies: Option<Vec<IpNet>>,
    /// The OpenID Connect provider for single sign-on. Default: none.
    pub sso: Option<SsoConfig>,
}

/// Single sign-on with an OpenID Connect provider.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SsoConfig {
    /// The provider's issuer URL, exactly as its discovery document has it. It must use `https://`,
    /// or `http://` on this host.
    pub issuer: String,
    /// The client ID under which this service is registered with the provider.
    pub client_id: String,
    /// The file that contains the client secret. Its mode must be 0600.
    pub client_secret_file: PathBuf,
    /// The TOML file that maps the provider's subjects to user IDs, in a table named after the
    /// issuer. It is read at each sign-in.
    pub subjects_file: PathBuf,
    /// A PEM file with the certificates of a private CA, which replace the public CAs for
    /// connections to the provider. Default: none.
    pub certificate_file: Option<PathBuf>,
    /// Whether every console session must begin with single sign-on. API tokens and service
    /// accounts aren't affected. Default: `false`.
    #[serde(default)]
    pub required: bool,
}

impl SsoConfig {
    /// Resolves relative paths against `base`.
    pub fn resolve_paths(&mut self, base: &Path) {
        let files = [&mut self.client_secret_file, &mut self.subjects_file];
        for path in files.into_iter().chain(&mut self.certificate_file) {
            *path = base.join(&*path);
        }
    }
}

/// Separate listen addresses for sections of the console, so that a firewall can isolate them. A
/// section with its own address isn't served on any other. By default, `listen` serves the whole
/// console.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ConsoleConfig {
    /// A separate address for the pages under `/security`. Default: none.
    pub security: Option<SectionConfig>,
    /// A separate address for `/reports` and the pages under `/compliance`. Default: none.
    pub compliance: Option<SectionConfig>,
    /// The origin of the compliance server's console, such as `https://officers.example`. The menu,
    /// approval requests and e-mail notifications link to it. Default: none.
    #[serde(deserialize_with = "link_origin")]
    pub compliance_server: Option<String>,
}

/// Parses an origin that becomes the start of links, so it must not have a scheme like
/// `javascript:`.
fn link_origin<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    let reason = "write only the scheme and the host, like https://officers.example";
    let url: Option<reqwest::Url> =
        strongroom_secrets::confidential_url(&String::deserialize(deserializer)?);
    let url = url.filter(|url| url.path() == "/").ok_or_else(|| D::Error::custom(reason))?;
    Ok(Some(url.origin().ascii_serialization()))
}

/// The address of one section of the console.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SectionConfig {
    /// The IP address and port to listen on, such as `127.0.0.1:8505`.
    pub listen: SocketAddr,
    /// The origin (scheme, host and port) at which users open this section. Because users keep the
    /// same passkeys, the host must be that of `sign_in.origin` or a subdomain of it. Default:
    /// localhost over HTTP, with the port of `listen`.
    pub origin: Option<String>,
}

/// Reconciliation, which compares the event log with the chains and the projections.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ReconciliationConfig {
    /// The ID of the user who is responsible for explaining discrepancies. If that user has left, a
    /// security officer takes over. Default: a security officer.
    pub owner: Option<UserId>,
    /// The interval between comparisons, in seconds. A discrepancy is recorded once two consecutive
    /// comparisons have found it. A new shortfall is rechecked after one minute. Default: `3600`.
    pub every_s: u64,
}

impl Default for ReconciliationConfig {
    fn default() -> Self {
        Self { owner: None, every_s: an_hour() }
    }
}

/// The feed of signed prices.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PricesConfig {
    /// A file with one signed price per line, as written by `strongroom price-feed`. Default:
    /// none.
    pub file: Option<PathBuf>,
    /// A URL that returns the same format, as an alternative to `file`. It must use `https://`, or
    /// `http://` on this host, and must not contain credentials. Default: none.
    pub url: Option<String>,
    /// The polling interval, in seconds. Default: `10`.
    #[serde(default = "ten_seconds")]
    pub every_s: u64,
}

/// Audit controls. The console shows their violations under `/compliance`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ControlsConfig {
    /// The directory that contains one file per control. `strongroom-server report lint` validates
    /// these files.
    pub directory: PathBuf,
}

/// The OpenTelemetry collector to which the server exports a trace of each finished transfer.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TracesConfig {
    /// The URL of an OTLP/JSON receiver, such as `http://127.0.0.1:4318/v1/traces`. It must use
    /// `https://`, or `http://` on this host.
    #[serde(deserialize_with = "receiver_url")]
    pub url: reqwest::Url,
}

fn receiver_url<'de, D: Deserializer<'de>>(deserializer: D) -> Result<reqwest::Url, D::Error> {
    let reason =
        "the URL must use https://, or http:// on this host, and must not contain a password";
    strongroom_secrets::confidential_url(&String::deserialize(deserializer)?)
        .ok_or_else(|| D::Error::custom(reason))
}

const fn an_hour() -> u64 {
    3_600
}

const fn ten_seconds() -> u64 {
    10
}

/// Polling intervals and timeouts.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Timing {
    /// How often each node is polled for new blocks, in milliseconds. Default: `1000`.
    pub block_poll_ms: u64,
    /// How long a transaction may remain unmined before the server bumps its fee to the market
    /// rate, in milliseconds. The bump comes sooner if three blocks pass without the transaction.
    /// Default: `1200000`.
    pub stuck_after_ms: u64,
    /// How often a pending transaction is rechecked between blocks, in milliseconds.
    /// Default: `30000`.
    pub transaction_poll_ms: u64,
    /// How long a node's fee estimate is cached, in milliseconds. Default: `10000`.
    pub fee_cache_ms: u64,
    /// How long a key refresh or reshare waits for an unresponsive signer before it fails, in
    /// milliseconds. Default: `60000`.
    pub key_change_timeout_ms: u64,
}

/// Size limits, rate limits and quotas.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    /// The maximum size of a request body, in bytes. Default: `65536`.
    pub max_body_bytes: usize,
    /// The maximum time to handle a request, in seconds. Default: `30`.
    pub request_timeout_s: u64,
    /// The maximum number of open connections per listen address. Further connections are queued. A
    /// single IP address can use a quarter of them, unless it is a trusted proxy. The process's
    /// file descriptor limit must be higher than this. Default: `1024`.
    pub connections: NonZeroU32,
    /// How long a client may take to send a request's headers before its connection is closed, in
    /// seconds. Default: `10`.
    pub header_timeout_s: u64,
    /// The maximum number of concurrent requests. Further requests get status 503. A single caller
    /// can use a quarter of them, and gets 429 beyond that. Requests that stop transfers are always
    /// served. Keep this below `connections`. Default: `512`.
    pub in_flight: usize,
    /// The maximum number of requests per second for each user or service account. Default: `2000`.
    pub requests_per_second: NonZeroU32,
    /// The maximum number of accounts, addresses, withdrawals, proposals and other objects that a
    /// user, API token or service account can create per day. Signers keep all of these in memory.
    /// Default: `1000000`.
    pub created_per_day: NonZeroU32,
    /// Replaces `created_per_day` for API tokens that are restricted to specific clients.
    /// Default: `1000`.
    pub client_created_per_day: NonZeroU32,
    /// The maximum number of sign-in requests and failed authentications per minute from one IP
    /// address (for IPv6, one /64 network). Default: `120`.
    pub failures_per_minute: NonZeroU32,
    /// The maximum number of open GraphQL subscriptions. A single caller can use a quarter of them.
    /// Default: `64`.
    pub subscriptions: usize,
    /// The maximum nesting depth of a GraphQL query. GraphiQL requires the default. Default: `16`.
    pub graphql_depth: usize,
    /// The maximum number of fields that a GraphQL query can select. The fields of a list count
    /// once per row. Default: `2000`.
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

/// The configuration file is unreadable or invalid.
#[derive(Debug, thiserror::Error)]
#[error("can't load the configuration file {}: {reason}", path.display())]
pub struct ConfigError {
    path: PathBuf,
    reason: String,
}

/// Formats a parse error with its line number. The line itself isn't quoted, because it may contain
/// a password.
fn error_with_line(text: &str, error: &toml::de::Error) -> String {
    let before = error.span().and_then(|span| text.get(..span.start));
    let line = before.map_or(1, |before| before.lines().count().max(1));
    format!("line {line}: {}", error.message())
}

/// Reads and parses a configuration file. An error names the line, without quoting it.
pub fn read_toml<T: DeserializeOwned>(path: &Path) -> Result<T, ConfigError> {
    let refuse = |reason: String| ConfigError { path: path.to_owned(), reason };
    let text = fs::read_to_string(path).map_err(|error| refuse(error.to_string()))?;
    toml::from_str(&text).map_err(|error| refuse(error_with_line(&text, &error)))
}

impl Config {
    /// Reads and parses the configuration file, and resolves its relative paths.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let config: Self = read_toml(path)?;
        Ok(config.resolve_paths(path.parent().unwrap_or(Path::new("."))))
    }

    /// Returns the location of the event log: the configured one, or `log.db` in the data
    /// directory.
    pub fn log_location(&self) -> LogLocation {
        let in_data_directory = || LogLocation::Sqlite(self.data.join("log.db"));
        self.log_store.location.clone().unwrap_or_else(in_data_directory)
    }

    /// Returns the options with which the server opens the event log.
    pub fn log_options(&self) -> StoreOptions {
        StoreOptions {
            password_file: self.log_store.password_file.clone(),
            // Each commit also wakes the projections, the jobs and the connections to signers.
            max_commit_pause: Duration::from_millis(10),
            cache_appended_for: Duration::from_secs(10),
            ..StoreOptions::default()
        }
    }

    /// Resolves relative paths against `base`.
    fn resolve_paths(mut self, base: &Path) -> Self {
        let resolve = |path: &mut PathBuf| *path = base.join(&*path);
        resolve(&mut self.data);
        resolve(&mut self.passphrase_file);
        self.ca_certificate.iter_mut().for_each(resolve);
        self.access_log.iter_mut().for_each(resolve);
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
            webhook.resolve_paths(base);
        }
        if let Some(mail) = &mut self.mail {
            mail.resolve_paths(base);
        }
        if let Some(sso) = &mut self.sign_in.sso {
            sso.resolve_paths(base);
        }
        for node in &mut self.nodes {
            node.resolve_paths(base);
        }
        self
    }
}
