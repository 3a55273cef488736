//! Parses the `address` of the `[vault]` configuration, rejecting any that would send the Vault
//! token over the network unencrypted.

use std::{
    net::IpAddr,
    path::{Path, PathBuf},
    str::FromStr,
};

use serde::Deserialize;
use thiserror::Error;
use ureq::http::Uri;

/// How to reach Vault, parsed from an `https://`, loopback `http://` or `unix:` address.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub enum Address {
    /// `https://host:port`. The certificate is verified against the configured CAs.
    Tls(Uri),
    /// `http://127.0.0.1:port` or `http://[::1]:port`: a Vault Agent or Proxy on this host.
    Loopback(Uri),
    /// `unix:/absolute/path`: a Unix socket on this host.
    Socket(PathBuf),
}

/// Why a Vault address was rejected. Each variant holds the address.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum AddressError {
    /// The address isn't a supported URL or an absolute socket path.
    #[error(
        "{0:?} is not a Vault address: write https://host:port, http://127.0.0.1:port (an agent on \
         this host), or unix:/path/of/its/socket"
    )]
    Malformed(String),
    /// The address uses `http://` with a host that isn't a loopback IP address.
    #[error(
        "the Vault address {0:?} would send the token in clear: write https://, or 127.0.0.1 for an \
         agent on this host"
    )]
    Unencrypted(String),
    /// The URL has a path, query, fragment or user name.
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
        // `ureq` would silently fall back to the default port if it can't parse this one.
        let has_bad_port = authority.port().is_none() && authority.as_str() != authority.host();
        if has_bad_port || authority.host().is_empty() {
            return Err(malformed());
        }
        // Require an IP literal: any name, even `localhost`, could resolve to another host.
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
    /// Returns the base URL for requests. For a socket, the host name is a placeholder.
    pub(crate) fn base(&self) -> String {
        match self {
            Self::Tls(url) | Self::Loopback(url) => {
                url.to_string().trim_end_matches('/').to_owned()
            }
            Self::Socket(_) => "http://vault".to_owned(),
        }
    }

    /// Returns the address in configuration syntax, for error messages.
    pub(crate) fn describe(&self) -> String {
        match self {
            Self::Tls(_) | Self::Loopback(_) => self.base(),
            Self::Socket(path) => format!("unix:{}", path.display()),
        }
    }
}
