//! The mirror's configuration file, `mirror.toml`.

use std::{
    net::{Ipv4Addr, SocketAddr, SocketAddrV4},
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Result, bail, ensure};
use serde::Deserialize;
use strongroom_api::{
    authorization::AuthorizationConfig,
    config::{Limits, SignInConfig, read_toml},
    webhooks::WebhookSettings,
};
use strongroom_credentials::approval_key::ApprovalKey;
use strongroom_domain::{Digest, UserId};
use strongroom_follower::{Client, Identity, Sign};
use strongroom_secrets::{Secret, confidential_url, read_secret_text};
use strongroom_service::Logging;

/// The lowest `max_staleness_s`. Cosignatures have whole seconds, and need time to be renewed.
const LOWEST_MAX_STALENESS_S: u64 = 10;

/// `mirror.toml`: a mirror's configuration. Relative paths are resolved against its directory.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MirrorConfig {
    /// The IP address and port on which the API and the approval pages listen.
    /// Default: `"127.0.0.1:3018"`.
    #[serde(default = "default_listen")]
    pub(crate) listen: SocketAddr,
    /// A separate IP address and port for `/healthz`, `/readyz` and `/metrics`. `/metrics` is served
    /// only here. Default: none.
    pub(crate) monitor: Option<SocketAddr>,
    /// The data directory, which holds the copy of the log, the projections, API tokens and webhook
    /// endpoints. It is created if necessary.
    pub(crate) data: PathBuf,
    /// The file with the passphrase of the data directory and of `key`. Its mode must be 0600.
    pub(crate) passphrase_file: PathBuf,
    /// The custody server's origin, such as `https://custody.example`.
    pub(crate) server: String,
    /// The file with the certificate (PEM) of the private CA that issued the custody server's TLS
    /// certificate. It is trusted for nothing else. Default: none.
    pub(crate) ca_certificate: Option<PathBuf>,
    /// The genesis hash: the hash of the log's first entry, in hex. Take it from your records of the
    /// setup, and not from the server.
    pub(crate) genesis: Digest,
    /// The ID of the service account under which the mirror reads the log and forwards writes.
    /// Requires `key`. Default: none.
    pub(crate) service_account: Option<UserId>,
    /// The directory of the service account's key, as created by `init`. Default: none.
    pub(crate) key: Option<PathBuf>,
    /// For a read-only mirror, instead of `service_account`: the file with an API token of the
    /// custody server. Its mode must be 0600. Default: none.
    pub(crate) token_file: Option<PathBuf>,
    /// The compliance server's origin, to which identities and payees are forwarded. Default: none.
    pub(crate) compliance: Option<String>,
    /// Like `ca_certificate`, for the compliance server. Default: none.
    pub(crate) compliance_ca_certificate: Option<PathBuf>,
    /// How old the witnesses' cosignatures may get before the mirror is stale, in seconds. At least
    /// 10. Default: `120`.
    #[serde(default = "default_max_staleness_s")]
    pub(crate) max_staleness_s: u64,
    /// The format and level of the mirror's diagnostic messages.
    #[serde(default)]
    pub(crate) log: Logging,
    /// The file to which each HTTP request is appended as a line of JSON, for a SIEM. Default: none.
    pub(crate) access_log: Option<PathBuf>,
    /// Webhook endpoints, and the origins that endpoints created through the API may use.
    #[serde(default)]
    pub(crate) webhooks: WebhookSettings,
    /// Authorization settings.
    #[serde(default)]
    pub(crate) authorization: AuthorizationConfig,
    /// The mirror's own origin, the trusted reverse proxies and single sign-on.
    #[serde(default)]
    pub(crate) sign_in: SignInConfig,
    /// Size limits and rate limits.
    #[serde(default)]
    pub(crate) limits: Limits,
}

const fn default_listen() -> SocketAddr {
    SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 3018))
}

const fn default_max_staleness_s() -> u64 {
    120
}

/// The servers to which a mirror connects.
pub(crate) struct Upstreams {
    pub(crate) custody: Client,
    pub(crate) compliance: Option<Client>,
}

impl MirrorConfig {
    /// Reads and validates the file, and resolves its relative paths.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let mut config: Self = read_toml(path)?;
        let directory = path.parent().unwrap_or(Path::new(""));
        let optional =
            config.key.iter_mut().chain(&mut config.token_file).chain(&mut config.access_log);
        let optional =
            optional.chain(&mut config.ca_certificate).chain(&mut config.compliance_ca_certificate);
        for path in [&mut config.data, &mut config.passphrase_file].into_iter().chain(optional) {
            *path = directory.join(&*path);
        }
        config.sign_in.sso.iter_mut().for_each(|sso| sso.resolve_paths(directory));
        for webhook in &mut config.webhooks.endpoints {
            webhook.resolve_paths(directory);
        }
        ensure!(
            config.max_staleness_s >= LOWEST_MAX_STALENESS_S,
            "`max_staleness_s` must be at least {LOWEST_MAX_STALENESS_S}"
        );
        let compliance = config.compliance.iter().map(|url| ("compliance", url));
        for (setting, url) in compliance.chain([("server", &config.server)]) {
            ensure!(
                confidential_url::<reqwest::Url>(url).is_some_and(|url| url.path() == "/"),
                "`{setting}` must be an origin without a path, with https://, or with http:// on \
                 this host"
            );
        }
        Ok(config)
    }

    /// Opens the credential, and creates the clients that use it. `passphrase` decrypts `key`.
    pub(crate) fn upstreams(&self, passphrase: &Secret) -> Result<Upstreams> {
        let ca = self.ca_certificate.as_deref();
        match (self.service_account, &self.key, &self.token_file, &self.compliance) {
            (Some(id), Some(key), None, compliance) => {
                let key = ApprovalKey::open(key, passphrase)?;
                let sign: Sign = Arc::new(move |text: &str| key.sign(text));
                let client = |url: &str, ca| {
                    let identity = Identity::ServiceAccount { id, sign: Arc::clone(&sign) };
                    Client::with_ca(url, identity, ca)
                };
                let compliance_ca = self.compliance_ca_certificate.as_deref();
                let compliance =
                    compliance.as_deref().map(|url| client(url, compliance_ca)).transpose()?;
                Ok(Upstreams { custody: client(&self.server, ca)?, compliance })
            }
            (None, None, Some(token_file), None) => {
                let token = Identity::Token(read_secret_text(token_file)?);
                Ok(Upstreams {
                    custody: Client::with_ca(&self.server, token, ca)?,
                    compliance: None,
                })
            }
            _ => bail!(
                "set either `service_account` and `key`, or for a read-only mirror, `token_file` \
                 without `compliance`"
            ),
        }
    }
}
