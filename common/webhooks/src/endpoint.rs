//! Webhook endpoints, and the IP addresses that they may use. Private addresses must be allowed
//! explicitly. Otherwise, an attacker who controls a URL's DNS name could make the server send
//! requests into its own network (SSRF).

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use reqwest::{
    Client, Url,
    dns::{Addrs, Name, Resolve, Resolving},
};
use serde::{Deserialize, Serialize};
use strongroom_domain::{Timestamp, UserId};
use uuid::Uuid;

use crate::{AllowedOrigin, SecretError, Secrets, SigningSecret};

/// A webhook endpoint that is defined in the configuration file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WebhookConfig {
    /// The endpoint's unique ID in the API: 1 to 32 lowercase letters, digits and hyphens.
    pub id: String,
    /// The URL to which events are posted. It must use `https://`, unless `allow_private` is set,
    /// and must not contain a username or password.
    pub url: String,
    /// The file that holds the signing secret (`whsec_…`), with mode 0600. To rotate the secret,
    /// put the new one on the first line and the old one on the second. No restart is needed.
    pub secret_file: PathBuf,
    /// The event types to send, such as `transaction.updated` or `alert.*`. An empty list selects
    /// all types except reminders. Default: `[]`.
    #[serde(default)]
    pub events: Vec<String>,
    /// Whether the URL may use `http://` and resolve to a private or loopback address. Default:
    /// `false`.
    #[serde(default)]
    pub allow_private: bool,
    /// The log position after which a new endpoint starts receiving events. Default: the end of the
    /// log.
    #[serde(default)]
    pub after: Option<u64>,
    /// The maximum number of delivery attempts per message. With the default backoff, 28 attempts
    /// span two to three days. Default: `28`.
    #[serde(default = "attempts")]
    pub attempts: u32,
    /// The delay before the first retry, in milliseconds. It doubles with each failure, up to six
    /// hours, and is randomly shortened by up to half. Default: `1000`.
    #[serde(default = "first_pause")]
    pub first_pause_ms: u64,
    /// How long to wait for a response, in seconds, from 1 to 120. Default: `15`.
    #[serde(default = "seconds")]
    pub timeout_s: u64,
}

const fn attempts() -> u32 {
    28
}

const fn first_pause() -> u64 {
    1000
}

const fn seconds() -> u64 {
    15
}

/// The type of the event that reports that an alert has opened or closed.
pub const ALERT_UPDATED: &str = "alert.updated";
/// The type of the event that reports an approaching deadline. It is only sent to endpoints that
/// subscribe to it explicitly.
pub const REMINDER_DUE: &str = "reminder.due";

/// A receiver of webhooks.
pub struct Endpoint {
    /// The `id` in the configuration file, or the UUID of an endpoint that was created through the
    /// API.
    pub id: String,
    /// The URL to which events are posted. Its path and query can contain a secret.
    pub url: Url,
    /// The subscribed event types, each of which can end in `*`. An empty list selects all types
    /// except reminders.
    pub events: Vec<String>,
    /// The log position after which the endpoint's events begin. If `None`, they begin at the head
    /// of the log when the endpoint is first used.
    pub after: Option<u64>,
    /// Where the endpoint is defined.
    pub source: EndpointSource,
    /// `None` if the endpoint is disabled.
    pub(crate) client: Option<Client>,
    pub(crate) attempts: u32,
    pub(crate) first_pause: Duration,
}

/// Where an [`Endpoint`] is defined.
pub enum EndpointSource {
    /// The configuration file, which names the file with the endpoint's secrets.
    Config(PathBuf),
    /// The API.
    Api(ManagedEndpoint),
}

/// An endpoint that was created through the API, as the server's encrypted state stores it.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ManagedEndpoint {
    /// The endpoint's ID.
    pub id: Uuid,
    /// See [`Endpoint::url`].
    pub url: String,
    /// See [`Endpoint::events`].
    pub events: Vec<String>,
    /// See [`Endpoint::after`].
    pub after: u64,
    /// The only caller that may rotate the secret.
    pub created_by: UserId,
    /// When it was created.
    pub created_at: Timestamp,
    /// When it was created, or its secret was last rotated.
    pub updated_at: Timestamp,
    /// The signing secret.
    pub secret: SigningSecret,
    /// The secret before the last rotation, and the time until which messages are also signed with
    /// it.
    pub previous_secret: Option<(SigningSecret, Timestamp)>,
}

/// Why an endpoint can't be used as it is defined.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, thiserror::Error)]
pub enum EndpointError {
    /// This ID is malformed, or is used by more than one endpoint.
    #[error(
        "webhook `{0}`: choose an id of 1 to 32 lower-case letters, digits and hyphens that no other webhook has"
    )]
    Name(String),
    /// The URL of endpoint `id` is unusable for `reason`. The URL is omitted, because it may
    /// contain a password.
    #[error("webhook {id}: {reason}")]
    Url { id: String, reason: &'static str },
    /// Endpoint `id` subscribes to the unknown event type described by `source`.
    #[error("webhook {id}: {source}")]
    Events { id: String, source: UnknownEventType },
    /// The secret file of endpoint `id` is unreadable or malformed, as described by `source`.
    #[error("webhook {id}: {source}")]
    Secret { id: String, source: SecretError },
}

/// A subscription that matches no event type, so that its endpoint would silently miss events.
#[derive(Debug, thiserror::Error)]
#[error("`{pattern}` matches no event type. The types are {known}")]
pub struct UnknownEventType {
    pattern: String,
    known: String,
}

/// Checks that each pattern matches one of the `known` event types.
pub fn check_event_types(patterns: &[String], known: &[&str]) -> Result<(), UnknownEventType> {
    let unknown = patterns.iter().find(|pattern| !known.iter().any(|kind| matches(pattern, kind)));
    unknown.map_or(Ok(()), |pattern| {
        Err(UnknownEventType { pattern: pattern.clone(), known: known.join(", ") })
    })
}

fn matches(pattern: &str, kind: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == kind, |prefix| kind.starts_with(prefix))
}

fn subscribes(patterns: &[String], kind: &str) -> bool {
    if kind == REMINDER_DUE {
        return patterns.iter().any(|pattern| pattern != "*" && matches(pattern, kind));
    }
    patterns.is_empty() || patterns.iter().any(|pattern| matches(pattern, kind))
}

impl Endpoint {
    /// Opens the endpoints of a configuration file, for a service that emits `event_types`. Reads
    /// all secrets, so that mistakes are found at startup.
    pub fn all(
        configured: &[WebhookConfig],
        event_types: &[&str],
    ) -> Result<Vec<Self>, EndpointError> {
        let mut names = std::collections::BTreeSet::new();
        configured
            .iter()
            .map(|config| {
                if !is_name(&config.id) || !names.insert(&config.id) {
                    return Err(EndpointError::Name(config.id.clone()));
                }
                check_event_types(&config.events, event_types)
                    .map_err(|source| EndpointError::Events { id: config.id.clone(), source })?;
                Self::configured(config.clone())
            })
            .collect()
    }

    fn configured(config: WebhookConfig) -> Result<Self, EndpointError> {
        let id = config.id;
        let invalid = |reason| EndpointError::Url { id: id.clone(), reason };
        let url = parse_url(&config.url).map_err(invalid)?;
        let client = client(&url, config.allow_private, config.timeout_s).map_err(invalid)?;
        Secrets::read(&config.secret_file)
            .map_err(|source| EndpointError::Secret { id: id.clone(), source })?;
        Ok(Self {
            id,
            url,
            events: config.events,
            after: config.after,
            source: EndpointSource::Config(config.secret_file),
            client: Some(client),
            attempts: config.attempts,
            first_pause: Duration::from_millis(config.first_pause_ms.max(1)),
        })
    }

    /// Opens an endpoint that was created through the API. It is disabled unless an entry of
    /// `allowed` permits its URL, so removing an origin from the configuration also stops existing
    /// endpoints.
    pub fn managed(
        managed: ManagedEndpoint,
        allowed: &[AllowedOrigin],
    ) -> Result<Self, EndpointError> {
        let id = managed.id.to_string();
        let invalid = |reason| EndpointError::Url { id: id.clone(), reason };
        let url = parse_url(&managed.url).map_err(invalid)?;
        let permitting = allowed.iter().filter(|origin| origin.permits(&url));
        let allow_private = permitting.map(|origin| origin.allow_private).max();
        let client = allow_private.and_then(|private| client(&url, private, seconds()).ok());
        Ok(Self {
            id,
            url,
            events: managed.events.clone(),
            after: Some(managed.after),
            source: EndpointSource::Api(managed),
            client,
            attempts: attempts(),
            first_pause: Duration::from_millis(first_pause()),
        })
    }

    /// Returns whether the configuration allows the endpoint's origin. See [`Self::managed`].
    pub const fn is_origin_allowed(&self) -> bool {
        self.client.is_some()
    }

    /// Returns whether the endpoint subscribes to events of this type.
    pub fn wants(&self, kind: &str) -> bool {
        subscribes(&self.events, kind)
    }

    /// Returns the secrets that sign at `now`. A file is read for each message, so it can change
    /// without a restart.
    pub(crate) fn secrets(&self, now: Timestamp) -> Result<Secrets, SecretError> {
        let managed = match &self.source {
            EndpointSource::Config(file) => return Secrets::read(file),
            EndpointSource::Api(managed) => managed,
        };
        let previous = managed.previous_secret.iter().filter(|(_, until)| now < *until);
        let secrets = std::iter::once(&managed.secret).chain(previous.map(|(secret, _)| secret));
        Secrets::from_lines(secrets.map(SigningSecret::expose))
            .ok_or_else(|| SecretError::Form(self.id.clone()))
    }
}

fn parse_url(text: &str) -> Result<Url, &'static str> {
    let url: Url = text
        .parse()
        .map_err(|_| "the URL is malformed: write one like https://example.com/hook")?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err("leave the user and the password out of the URL, because logs contain it");
    }
    Ok(url)
}

/// Creates the client for a URL. It follows no redirects.
fn client(url: &Url, allow_private: bool, timeout_s: u64) -> Result<Client, &'static str> {
    match (url.scheme(), allow_private) {
        ("https", _) | ("http", true) => {}
        _ => return Err("the URL must begin with https://"),
    }
    let host = url.host_str().ok_or("the URL has no host")?;
    let literal = host.trim_start_matches('[').trim_end_matches(']').parse();
    if literal.is_ok_and(|address| !is_public(address)) && !allow_private {
        return Err("the address is private: set allow_private if it belongs to you");
    }
    // No proxy, because it would resolve names itself and bypass the check for private addresses.
    let mut client = strongroom_http::direct_builder()
        .timeout(Duration::from_secs(timeout_s.clamp(1, 120)))
        .user_agent(concat!("strongroom/", env!("CARGO_PKG_VERSION")));
    if !allow_private {
        client = client.dns_resolver(Arc::new(PublicOnly));
    }
    client.build().map_err(|_| "the HTTP client can't be created")
}

impl WebhookConfig {
    /// Returns whether the endpoint subscribes to events of this type.
    pub fn wants(&self, kind: &str) -> bool {
        subscribes(&self.events, kind)
    }

    /// Resolves a relative `secret_file` against `base`.
    pub fn resolve_paths(&mut self, base: &Path) {
        self.secret_file = base.join(&self.secret_file);
    }
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=32).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// A DNS resolver that drops private addresses. It runs for every connection, which defeats DNS
/// rebinding.
pub(crate) struct PublicOnly;

impl Resolve for PublicOnly {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let addresses = tokio::net::lookup_host((name.as_str(), 0)).await?;
            let public: Vec<SocketAddr> = addresses.filter(|at| is_public(at.ip())).collect();
            if public.is_empty() {
                let reason = format!(
                    "{} has no public address: set allow_private if it belongs to you",
                    name.as_str()
                );
                return Err(io::Error::other(reason).into());
            }
            Ok(Box::new(public.into_iter()) as Addrs)
        })
    }
}

/// Returns whether an address is globally routable, according to IANA's special-purpose address
/// registries.
pub(crate) fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => is_public_v6(address),
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [a, b, c, _] = address.octets();
    let special = address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || address.is_multicast()
        || address.is_documentation()
        || a == 0
        // Carrier-grade NAT (RFC 6598), IETF protocols, 6to4 relays, benchmarks, reserved.
        || (a == 100 && (64..128).contains(&b))
        || (a == 192 && b == 0 && c == 0)
        || (a == 192 && b == 88 && c == 99)
        || (a == 198 && (b == 18 || b == 19))
        || a >= 240;
    !special
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    let [a, b, ..] = address.segments();
    // Global unicast, minus its special-purpose ranges: Teredo and other IETF protocols
    // (2001::/23), documentation (2001:db8::/32, and 3fff::/20 within 3ff0::/12) and 6to4.
    // IPv4-mapped addresses are all outside 2000::/3.
    (a & 0xe000) == 0x2000
        && !(a == 0x2001 && b < 0x0200)
        && !(a == 0x2001 && b == 0x0db8)
        && a != 0x2002
        && a & 0xfff0 != 0x3ff0
}
