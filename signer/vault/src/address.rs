//! The address of a Vault server. An address over which the token would travel unencrypted is
//! refused.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    str::FromStr,
};

use serde::Deserialize;
use thiserror::Error;
use ureq::http::Uri;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Address {
    /// Its certificate is checked against the configured authorities.
    Tls(Uri),
    /// `http://127.0.0.1:port` or `http://[::1]:port`: a Vault Agent or Proxy on this host.
    Loopback(Uri),
    Socket(PathBuf),
}

#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum AddressError {
    #[error(
        "{0:?} is not a Vault address: write https://host:port, http://127.0.0.1:port (an agent on \
         this host), or unix:/path/of/its/socket"
    )]
    Malformed(String),
    #[error(
        "the Vault address {0:?} would send the token in clear: write https://, or 127.0.0.1 for an \
         agent on this host"
    )]
    Unencrypted(String),
    #[error(
        "the Vault address {0:?} contains a path, a query or a user name: write only https://host:port"
    )]
    NotOnlyHost(String),
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        let malformed = || AddressError::Malformed(text.to_owned());
        if let Some(path) = text.strip_prefix("unix:") {
            let path = Path::new(path);
            return if path.is_absolute() {
                Ok(Self::Socket(path.to_owned()))
            } else {
                Err(malformed())
            };
        }
        let url: Uri = text.parse().map_err(|_any| malformed())?;
        let scheme = url.scheme_str().ok_or_else(malformed)?;
        let authority = url.authority().ok_or_else(malformed)?;
        if url.path() != "/" || text.contains(['?', '#', '@']) {
            return Err(AddressError::NotOnlyHost(text.to_owned()));
        }
        // The library would connect to the default port in place of one that it can't read.
        let has_bad_port = authority.port().is_none() && authority.as_str() != authority.host();
        if has_bad_port || authority.host().is_empty() {
            return Err(malformed());
        }
        // A name can lead to another host, even `localhost`.
        let ip_address = authority.host().trim_matches(['[', ']']).parse::<IpAddr>();
        match scheme {
            "https" => Ok(Self::Tls(url)),
            "http" if ip_address.is_ok_and(|ip| ip.is_loopback()) => Ok(Self::Loopback(url)),
            "http" => Err(AddressError::Unencrypted(text.to_owned())),
            _ => Err(malformed()),
        }
    }
}

impl TryFrom<String> for Address {
    type Error = AddressError;

    fn try_from(text: String) -> Result<Self, AddressError> {
        text.parse()
    }
}

impl Address {
    /// The base URL of requests. Over a socket, the host's name has no meaning.
    pub(crate) fn base(&self) -> String {
        match self {
            Self::Tls(url) | Self::Loopback(url) => {
                url.to_string().trim_end_matches('/').to_owned()
            }
            Self::Socket(_) => "http://vault".to_owned(),
        }
    }

    /// The address as the configuration spells it, for messages.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Tls(_) | Self::Loopback(_) => self.base(),
            Self::Socket(path) => format!("unix:{}", path.display()),
        }
    }
}
