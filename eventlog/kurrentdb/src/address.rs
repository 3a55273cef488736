//! Parses the `kurrentdb://` URL that locates the event log, when the log is opened.
//!
//! The password must come from a file, so a URL that contains one is rejected. So is a URL that
//! would send the password without TLS.

use std::time::Duration;

use kurrentdb::ClientSettings;

use strongroom_store::OpenError;

const DEFAULT_STREAM: &str = "eventlog";
/// The maximum length of a stream name, in bytes.
const MAX_STREAM_NAME: usize = 64;

/// The parameters that this crate handles itself. Only the last is also known to the client
/// library.
const OWN_PARAMETERS: [&str; 3] = ["stream", "retries", "defaultdeadline"];
/// The parameters passed on to the client library. It silently ignores unknown ones, so
/// misspellings must be caught here.
const CLIENT_PARAMETERS: [&str; 10] = [
    "tls",
    "tlscafile",
    "usercertfile",
    "userkeyfile",
    "connectionname",
    "discoveryinterval",
    "maxdiscoverattempts",
    "gossiptimeout",
    "keepaliveinterval",
    "keepalivetimeout",
];

/// A parsed log URL: the KurrentDB cluster, the stream, and the retry settings.
pub(super) struct Address {
    pub(super) settings: ClientSettings,
    /// The user name. The password comes from a file.
    pub(super) user: Option<String>,
    pub(super) stream: String,
    /// The timeout of a single call.
    pub(super) deadline: Duration,
    /// How many times to retry a call that gets no response.
    pub(super) retries: u32,
}

impl Address {
    /// Parses `kurrentdb://[user@]host:port[,…][?parameter=value&…]`.
    pub(super) fn parse(url: &str) -> Result<Self, OpenError> {
        let (scheme, rest) = url.split_once("://").ok_or_else(|| refused("it has no scheme"))?;
        let (authority, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (user, hosts) =
            authority.rsplit_once('@').map_or((None, authority), |(user, hosts)| {
                (Some(user.to_owned()).filter(|user| !user.is_empty()), hosts)
            });
        if user.as_ref().is_some_and(|user| user.contains(':')) {
            return Err(refused("it must not contain a password: put the password into a file"));
        }
        let mut address = Self {
            settings: ClientSettings::default(),
            user,
            stream: DEFAULT_STREAM.to_owned(),
            deadline: Duration::from_secs(10),
            retries: 8,
        };
        let mut client_parameters = Vec::new();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = name.to_ascii_lowercase();
            if OWN_PARAMETERS.contains(&name.as_str()) {
                address.set(&name, value)?;
            } else if CLIENT_PARAMETERS.contains(&name.as_str()) {
                client_parameters.push(format!("{name}={value}"));
            } else {
                return Err(refused(&format!("the parameter {name} is not supported")));
            }
        }
        // Omit the user, or the client library would send it with an empty password.
        let url_without_user =
            format!("{scheme}://{}?{}", hosts.trim_end_matches('/'), client_parameters.join("&"));
        address.settings =
            url_without_user.parse().map_err(|error: kurrentdb::ClientSettingsParseError| {
                refused(&format!("the client library cannot parse it: {error}"))
            })?;
        if address.user.is_some() && !address.settings.is_secure_mode_enabled() {
            return Err(refused(
                "with tls=false the password would be sent unencrypted: remove tls=false, or \
                 remove the user if the server needs none",
            ));
        }
        Ok(address)
    }

    /// Sets one of [`OWN_PARAMETERS`].
    fn set(&mut self, name: &str, value: &str) -> Result<(), OpenError> {
        let number =
            || {
                let limit = 1..=3_600_000;
                value.parse::<u32>().ok().filter(|number| limit.contains(number)).ok_or_else(|| {
                    refused(&format!("{name} must be a whole number from 1 to 3600000"))
                })
            };
        match name {
            "retries" => self.retries = number()?,
            "defaultdeadline" => self.deadline = Duration::from_millis(number()?.into()),
            _ => {
                // This excludes `$`, because KurrentDB reserves stream names that begin with it.
                let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".:_-".contains(&byte);
                if !(1..=MAX_STREAM_NAME).contains(&value.len()) || !value.bytes().all(allowed) {
                    return Err(refused(
                        "stream must consist of 1 to 64 of the characters A-Z a-z 0-9 . : _ -",
                    ));
                }
                value.clone_into(&mut self.stream);
            }
        }
        Ok(())
    }
}

fn refused(reason: &str) -> OpenError {
    OpenError::Refused(format!("the URL of the log cannot be used: {reason}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason(url: &str) -> String {
        match Address::parse(url) {
            Err(OpenError::Refused(reason)) => reason,
            Err(other) => panic!("{url}: {other}"),
            Ok(_) => panic!("{url} was accepted"),
        }
    }

    #[test]
    fn a_url_names_server_user_stream_and_limits() {
        let plain = Address::parse("kurrentdb://localhost:2113?tls=false").unwrap();
        assert_eq!((plain.stream.as_str(), plain.user, plain.retries), ("eventlog", None, 8));
        assert!(!plain.settings.is_secure_mode_enabled());
        let url = "esdb://strongroom@a:2113,b:2113?stream=vault-1&retries=3&defaultDeadline=250";
        let full = Address::parse(url).unwrap();
        assert_eq!(full.settings.hosts().len(), 2);
        assert_eq!(full.settings.default_authenticated_user(), &None);
        assert_eq!((full.stream.as_str(), full.retries), ("vault-1", 3));
        assert_eq!(full.user.as_deref(), Some("strongroom"));
        assert_eq!(full.deadline, Duration::from_millis(250));
    }

    #[test]
    fn weaker_connections_are_refused() {
        assert!(reason("kurrentdb://me@host?tls=false").contains("unencrypted"));
        assert!(reason("kurrentdb://host?tlsVerifyCert=false").contains("tlsverifycert"));
        assert!(reason("kurrentdb://host?nodePreference=follower").contains("nodepreference"));
        assert!(reason("kurrentdb://host?stream=$all").contains("stream"));
        assert!(reason("kurrentdb://host?retries=0").contains("retries"));
        assert!(!reason("kurrentdb://me:geheim@host").contains("geheim"));
    }
}
