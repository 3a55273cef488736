//! A node's URL, credentials and timeout, from which a client is created.
//!
//! An [`Endpoint`] holds only the path of the password file. The password is read for each call.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use zeroize::Zeroizing;

const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(30);
/// Parts of a URL that are at least this long are assumed to be API keys.
const MIN_KEY_LENGTH: usize = 16;

/// Why a node's URL is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    /// The string is not a URL.
    #[error("the node's address is not a URL: expected one like http://127.0.0.1:18443")]
    NotAUrl,
    /// The scheme is neither `http` nor `https`.
    #[error("the node's address must begin with http:// or https://")]
    Scheme,
    /// The URL contains a user name or password, which would leak into logs and process lists.
    #[error("the node's address contains credentials: configure a cookie or password file instead")]
    CredentialsInUrl,
}

/// How to authenticate to a node. Files are reread for each call, because nodes write a new cookie
/// whenever they start.
#[derive(Debug, Clone)]
pub enum Credentials {
    /// No authentication, as with anvil or a local Ethereum node.
    None,
    /// Bitcoin Core's `.cookie`: one line `user:password`.
    CookieFile(PathBuf),
    /// HTTP basic authentication for JSON-RPC, or an API key header for REST APIs.
    PasswordFile {
        /// The user name, or for REST APIs the name of the header that carries the password.
        user: String,
        /// A file whose first line is the password. Only the server should be able to read it.
        file: PathBuf,
    },
}

/// Where and how to connect to a node. Its `Debug` output shows only the host and port.
#[derive(Clone)]
pub struct Endpoint {
    pub(crate) url: reqwest::Url,
    credentials: Credentials,
    pub(crate) time_limit: Duration,
    pub(crate) tls: Option<Arc<ClientConfig>>,
    pub(crate) traces: bool,
}

impl Endpoint {
    /// Creates an endpoint for an HTTP or HTTPS URL, with a timeout of 30 seconds per call.
    ///
    /// HTTPS trusts only public certificate authorities. A node with a self-signed certificate,
    /// which is btcd's default, must run on the same host with `--notls`, or behind a proxy.
    pub fn new(url: &str, credentials: Credentials) -> Result<Self, EndpointError> {
        let url = reqwest::Url::parse(url).map_err(|_| EndpointError::NotAUrl)?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(EndpointError::Scheme);
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(EndpointError::CredentialsInUrl);
        }
        Ok(Self { url, credentials, time_limit: DEFAULT_TIME_LIMIT, tls: None, traces: true })
    }

    /// Sets the timeout for one call, including retries and backoff. Operations that make several
    /// calls, such as a search through blocks, can take longer.
    #[must_use]
    pub fn with_time_limit(mut self, limit: Duration) -> Self {
        self.time_limit = limit;
        self
    }

    /// Sets whether the client reads call traces, which it does by default. See
    /// [`NodeConfig::traces`](crate::NodeConfig::traces).
    #[must_use]
    pub fn with_traces(mut self, traces: bool) -> Self {
        self.traces = traces;
        self
    }

    /// Uses this TLS configuration instead of trusting public certificate authorities.
    #[must_use]
    pub(crate) fn with_tls(mut self, tls: Arc<ClientConfig>) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Returns `host:port`, for logs and errors. Omits the path and query, which may contain a
    /// provider's API key.
    pub fn name(&self) -> String {
        let host = self.url.host_str().unwrap_or("?");
        match self.url.port_or_known_default() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        }
    }

    /// Removes the URL's API keys from a node's message, because error pages often echo the URL.
    pub(crate) fn redact(&self, message: &str) -> String {
        let query = self.url.query().unwrap_or_default().split(['&', '=']);
        let parts = self.url.path().split('/').chain(query);
        let keys = parts.filter(|part| part.len() >= MIN_KEY_LENGTH);
        keys.fold(message.to_owned(), |message, key| message.replace(key, "[redacted]"))
    }

    /// Reads the credentials from their file. Returns `None` if the node requires none.
    pub(crate) async fn login(&self) -> Result<Option<Login>, CredentialsError> {
        match &self.credentials {
            Credentials::None => Ok(None),
            Credentials::CookieFile(file) => {
                let line = first_line(file).await?;
                let (user, password) = line
                    .split_once(':')
                    .ok_or_else(|| CredentialsError::InvalidCookie { file: file.clone() })?;
                let password = Zeroizing::new(password.to_owned());
                Ok(Some(Login { user: user.to_owned(), password }))
            }
            Credentials::PasswordFile { user, file } => {
                Ok(Some(Login { user: user.clone(), password: first_line(file).await? }))
            }
        }
    }
}

// Hides the path and query, which may contain a provider's API key.
impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Endpoint({})", self.name())
    }
}

/// Why the credentials could not be loaded. Never includes the file's contents.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CredentialsError {
    #[error("can't read its credentials file {file}: {error}")]
    Read { file: PathBuf, error: io::Error },
    #[error("{file} has no line of the form user:password")]
    InvalidCookie { file: PathBuf },
}

/// The credentials for one call. The HTTP client doesn't print them, but it doesn't zeroize its
/// copy either.
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) password: Zeroizing<String>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    Login: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

async fn first_line(file: &Path) -> Result<Zeroizing<String>, CredentialsError> {
    let text = tokio::fs::read_to_string(file)
        .await
        .map(Zeroizing::new)
        .map_err(|error| CredentialsError::Read { file: file.to_owned(), error })?;
    Ok(Zeroizing::new(text.lines().next().unwrap_or_default().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::{Credentials, Endpoint, EndpointError};

    #[test]
    fn an_address_with_credentials_in_it_is_refused() {
        for (url, refusal) in [
            ("http://u:p@127.0.0.1:1", EndpointError::CredentialsInUrl),
            ("http://u@127.0.0.1:1", EndpointError::CredentialsInUrl),
            ("ftp://127.0.0.1", EndpointError::Scheme),
            ("127.0.0.1", EndpointError::NotAUrl),
        ] {
            assert_eq!(Endpoint::new(url, Credentials::None).unwrap_err(), refusal, "{url}");
        }
    }

    #[test]
    fn path_and_query_of_an_endpoint_are_never_printed() {
        let endpoint =
            Endpoint::new("https://example.org/v3/CANARY?k=CANARY", Credentials::None).unwrap();
        assert_eq!(format!("{endpoint:?}"), "Endpoint(example.org:443)");
    }
}
