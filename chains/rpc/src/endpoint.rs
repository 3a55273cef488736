//! The address and the login of a node. Contains the path of the password file, not the password.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use zeroize::Zeroizing;

const DEFAULT_TIME_LIMIT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum EndpointError {
    #[error("the node's address is not a URL: expected one like http://127.0.0.1:18443")]
    NotAUrl,
    #[error("the node's address must begin with http:// or https://")]
    Scheme,
    /// Credentials in a URL would appear in program logs and process lists.
    #[error("the node's address contains credentials: configure a cookie or password file instead")]
    CredentialsInUrl,
}

/// How to log in to a node. Files are read for each call, because nodes write a new cookie at each
/// start.
#[derive(Debug, Clone)]
pub enum Credentials {
    /// For nodes without a login, such as anvil or a local Ethereum node.
    None,
    /// Bitcoin Core's `.cookie`: one line `user:password`.
    CookieFile(PathBuf),
    PasswordFile {
        /// The user's name. For nodes without JSON-RPC, the name of the header that has the password.
        user: String,
        /// Has the password on its first line. Only the server should be able to read it.
        file: PathBuf,
    },
}

#[derive(Clone)]
pub struct Endpoint {
    pub(crate) url: reqwest::Url,
    credentials: Credentials,
    pub(crate) time_limit: Duration,
    pub(crate) tls: Option<Arc<ClientConfig>>,
}

impl Endpoint {
    /// An HTTP or HTTPS address, with a time limit of 30 seconds for each call.
    ///
    /// HTTPS trusts only public certificate authorities. A node with its own certificate, which is
    /// btcd's default, must run on the same host with `--notls`, or behind a proxy.
    pub fn new(url: &str, credentials: Credentials) -> Result<Self, EndpointError> {
        let url = reqwest::Url::parse(url).map_err(|_| EndpointError::NotAUrl)?;
        if !matches!(url.scheme(), "http" | "https") {
            return Err(EndpointError::Scheme);
        }
        if !url.username().is_empty() || url.password().is_some() {
            return Err(EndpointError::CredentialsInUrl);
        }
        Ok(Self { url, credentials, time_limit: DEFAULT_TIME_LIMIT, tls: None })
    }

    /// Sets the time limit for a call, including its repetitions and the pauses between them.
    /// Operations with several calls, such as a search through blocks, can take longer.
    #[must_use]
    pub fn with_time_limit(mut self, limit: Duration) -> Self {
        self.time_limit = limit;
        self
    }

    /// Connects with this instead of trusting certificate authorities.
    #[must_use]
    pub(crate) fn with_tls(mut self, tls: Arc<ClientConfig>) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Host and port. Leaves out path and query, which may contain a provider's access key.
    pub fn name(&self) -> String {
        let host = self.url.host_str().unwrap_or("?");
        match self.url.port_or_known_default() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        }
    }

    pub(crate) async fn login(&self) -> Result<Option<Login>, String> {
        match &self.credentials {
            Credentials::None => Ok(None),
            Credentials::CookieFile(file) => {
                let line = first_line(file).await?;
                let (user, password) = line.split_once(':').ok_or_else(|| {
                    format!("{} has no line of the form user:password", file.display())
                })?;
                let password = Zeroizing::new(password.to_owned());
                Ok(Some(Login { user: user.to_owned(), password }))
            }
            Credentials::PasswordFile { user, file } => {
                Ok(Some(Login { user: user.clone(), password: first_line(file).await? }))
            }
        }
    }
}

// Hides path and query, which may contain a provider's access key.
impl fmt::Debug for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Endpoint({})", self.name())
    }
}

/// Credentials for one call. The HTTP client doesn't print them, but it also doesn't wipe its copy
/// from memory.
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) password: Zeroizing<String>,
}

async fn first_line(file: &Path) -> Result<Zeroizing<String>, String> {
    let text = tokio::fs::read_to_string(file)
        .await
        .map(Zeroizing::new)
        .map_err(|error| format!("its credentials file {}: {error}", file.display()))?;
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
