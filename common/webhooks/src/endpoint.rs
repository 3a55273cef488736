//! A webhook as it is configured, and the addresses that it may use. Private ones must be allowed explicitly. Otherwise
//! an attacker who controls the name in a URL could have the server send requests to hosts in its
//! own network.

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
use serde::Deserialize;

use super::secret::{SecretError, Secrets};

/// `[[webhooks]]`.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WebhookConfig {
    /// Its name in the API: at most 32 lower-case letters, digits and hyphens.
    pub id: String,
    /// The URL to which messages are sent: https://…, or http:// with `allow_private`.
    pub url: String,
    /// File with the secret, `whsec_…`. Its mode must be 0600. To replace the secret, write the new one
    /// in the first line and the old one in the second. No restart is needed.
    pub secret_file: PathBuf,
    /// The events to send, such as `transfer.confirmed`, or `transfer.*` for all of a kind. Default: all.
    #[serde(default)]
    pub events: Vec<String>,
    /// With this, messages also contain the event's fields, with amounts, addresses and users' ids. Default: no.
    #[serde(default)]
    pub payload: bool,
    /// Whether the URL can be in a private network. Default: no.
    #[serde(default)]
    pub allow_private: bool,
    /// The log position after which a new webhook begins. Default: the end of the log.
    #[serde(default)]
    pub after: Option<u64>,
    /// How often to try to send a message. Default: 28, which takes two to three days.
    #[serde(default = "attempts")]
    pub attempts: u32,
    /// The pause after the first failure, in milliseconds. It doubles with each failure, up to six hours.
    /// Default: 1000.
    #[serde(default = "first_pause")]
    pub first_pause_ms: u64,
    /// How long to wait for a response, in seconds. Default: 15.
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

pub struct Endpoint {
    pub config: WebhookConfig,
    pub url: Url,
    pub(crate) client: Client,
}

/// Why a webhook can't be used as it is configured. The server doesn't start.
#[derive(Debug, thiserror::Error)]
pub enum EndpointError {
    #[error(
        "webhook `{0}`: choose an id of 1 to 32 lower-case letters, digits and hyphens that no other webhook has"
    )]
    Name(String),
    /// The URL isn't repeated, because it may contain a password.
    #[error("webhook {id}: {reason}")]
    Url { id: String, reason: String },
    #[error("webhook {id}: {source}")]
    Secret { id: String, source: SecretError },
}

impl Endpoint {
    /// Reads all secrets, so that mistakes are found at the start.
    pub fn all(configured: &[WebhookConfig]) -> Result<Vec<Self>, EndpointError> {
        let mut names = std::collections::BTreeSet::new();
        configured
            .iter()
            .map(|config| {
                if !is_name(&config.id) || !names.insert(&config.id) {
                    return Err(EndpointError::Name(config.id.clone()));
                }
                Self::open(config.clone())
            })
            .collect()
    }

    fn open(config: WebhookConfig) -> Result<Self, EndpointError> {
        let id = config.id.clone();
        let wrong = |reason: &str| EndpointError::Url { id: id.clone(), reason: reason.to_owned() };
        let url: Url = config
            .url
            .parse()
            .map_err(|_| wrong("the url is wrong: write one like https://example.com/hook"))?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(wrong(
                "leave the user and the password out of the url, because logs contain it",
            ));
        }
        match (url.scheme(), config.allow_private) {
            ("https", _) | ("http", true) => {}
            _ => return Err(wrong("the url must begin with https://")),
        }
        let host = url.host_str().ok_or_else(|| wrong("the url has no host"))?;
        let literal = host.trim_start_matches('[').trim_end_matches(']').parse();
        if literal.is_ok_and(|address| !is_public(address)) && !config.allow_private {
            return Err(wrong("the address is private: set allow_private if it belongs to you"));
        }
        // No proxy, because it would resolve names itself, also to private addresses.
        let mut client = strongroom_http::direct_builder()
            .timeout(Duration::from_secs(config.timeout_s.clamp(1, 120)))
            .user_agent(concat!("strongroom/", env!("CARGO_PKG_VERSION")));
        if !config.allow_private {
            client = client.dns_resolver(Arc::new(PublicOnly));
        }
        let client = client.build().map_err(|_| wrong("the HTTP client can't be created"))?;
        Secrets::read(&config.secret_file)
            .map_err(|source| EndpointError::Secret { id, source })?;
        Ok(Self { config, url, client })
    }

    pub fn name(&self) -> &str {
        &self.config.id
    }

    pub fn wants(&self, kind: &str) -> bool {
        self.config.wants(kind)
    }
}

impl WebhookConfig {
    /// Whether the webhook subscribes to events of this type.
    pub fn wants(&self, kind: &str) -> bool {
        let events = &self.events;
        events.is_empty()
            || events.iter().any(|wanted| match wanted.strip_suffix('*') {
                Some(beginning) => kind.starts_with(beginning),
                None => wanted == kind,
            })
    }

    /// A relative path begins at `base`.
    pub fn below(&mut self, base: &Path) {
        self.secret_file = base.join(&self.secret_file);
    }
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=32).contains(&text.len()) && text.bytes().all(is_allowed)
}

/// Resolves names, without private addresses. It is asked for each connection, because a name can change.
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

/// Whether an address is in the public internet, by IANA's registries of special-purpose addresses.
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
    // Global unicast, without those parts of it that stand for something else: Teredo and other
    // IETF protocols (2001::/23), documentation (2001:db8::/32, and 3fff::/20 within 3ff0::/12), 6to4.
    // Addresses of IPv4 within IPv6 are all outside 2000::/3.
    (a & 0xe000) == 0x2000
        && !(a == 0x2001 && b < 0x0200)
        && !(a == 0x2001 && b == 0x0db8)
        && a != 0x2002
        && a & 0xfff0 != 0x3ff0
}
