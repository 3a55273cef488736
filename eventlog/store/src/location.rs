//! Parses the configured location of an event log, and opens the matching backend.
//!
//! The server and the audit tools go through [`LogLocation`], so that they work the same with a
//! SQLite file and a PostgreSQL database. KurrentDB URLs are parsed here too, but the
//! `eventlog/kurrentdb` crate opens them.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use sqlx::postgres::{PgConnectOptions, PgSslMode};

use crate::key_values::KeyValues;
use crate::log::AppendLog;
use crate::log::RawLog;
use crate::open::{OpenError, StoreOptions};
use crate::postgres::{PostgresAudit, PostgresKeyValues, PostgresLog};
use crate::sqlite::SqliteLog;
use crate::sqlite::audit::SqliteAudit;
use crate::sqlite::key_values::SqliteKeyValues;

/// The location of an event log. Parsing rejects a URL that contains a password.
///
/// The accepted forms are:
///
/// - `PATH` or `sqlite:PATH`
/// - `postgres://user@host:port[,host:port…]/database`
/// - `kurrentdb://host:port` or `esdb://host:port`
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogLocation {
    /// The path of a SQLite database file.
    Sqlite(PathBuf),
    /// A PostgreSQL URL, which may list several hosts.
    Postgres(String),
    /// A KurrentDB or EventStoreDB URL. Only the `eventlog/kurrentdb` crate can open it.
    Kurrent(String),
}

/// The reason why a string is not a valid [`LogLocation`].
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LocationError {
    /// The string, or the path after `sqlite:`, is empty.
    #[error("the log location is empty: use a path, sqlite:PATH, postgres://… or kurrentdb://…")]
    Empty,
    /// No backend handles the URL's scheme.
    #[error(
        "{scheme}:// is not supported for the log: use a path, sqlite:PATH, postgres://… or \
        kurrentdb://…"
    )]
    Scheme { scheme: String },
    /// The URL contains a password, which would leak through process lists, shell histories and
    /// logs.
    #[error(
        "a {scheme}:// URL must not contain a password: write user@host, and put the password into \
         a file with mode 0600"
    )]
    Password { scheme: String },
    /// The URL has no host, or an empty one in its host list.
    #[error("the {scheme}:// URL has no host: write {scheme}://host")]
    NoHost { scheme: String },
}

impl LogLocation {
    /// Returns `true` for a PostgreSQL URL that lists several hosts.
    pub fn is_postgres_cluster(&self) -> bool {
        matches!(self, Self::Postgres(url) if url_of_each_host(url).len() > 1)
    }

    /// Returns the host and port of each PostgreSQL server whose TLS certificate a connection
    /// verifies. With any other `sslmode`, an expired certificate stops nothing.
    pub fn verified_hosts(&self) -> Vec<(String, u16)> {
        let Self::Postgres(url) = self else { return Vec::new() };
        let hosts = url_of_each_host(url).into_iter();
        hosts
            .filter_map(|url| url.parse::<PgConnectOptions>().ok())
            .filter(|host| host.get_socket().is_none())
            .filter(|host| {
                matches!(host.get_ssl_mode(), PgSslMode::VerifyCa | PgSslMode::VerifyFull)
            })
            .map(|host| (host.get_host().to_owned(), host.get_port()))
            .collect()
    }

    /// Returns the file with the CA certificates for PostgreSQL, if the URL has an `sslrootcert`.
    pub fn ca_file(&self) -> Option<PathBuf> {
        let Self::Postgres(url) = self else { return None };
        let mut parameters = url.split_once('?')?.1.split('&');
        parameters.find_map(|parameter| parameter.strip_prefix("sslrootcert=")).map(PathBuf::from)
    }

    /// Opens the log for appending, creating it if necessary.
    ///
    /// # Errors
    ///
    /// [`OpenError::Locked`] if another process has the log open for appending,
    /// [`OpenError::Corrupt`] if its tail fails verification, and [`OpenError::Refused`] for a
    /// KurrentDB location.
    pub async fn open(&self, options: &StoreOptions) -> Result<Arc<dyn AppendLog>, OpenError> {
        match self {
            Self::Sqlite(path) => {
                let path = path.clone();
                let options = options.clone();
                // Opening verifies the tail of the log, which is slow and blocks.
                let open = move || SqliteLog::open_with(path, &options);
                Ok(Arc::new(blocking(open).await?))
            }
            Self::Postgres(url) => Ok(Arc::new(PostgresLog::open(url, options).await?)),
            Self::Kurrent(_) => Err(no_kurrentdb()),
        }
    }

    /// Opens the log read-only for an audit, without verifying it.
    ///
    /// Only [`StoreOptions::password_file`] is used from `options`.
    pub async fn audit(&self, options: &StoreOptions) -> Result<Box<dyn RawLog>, OpenError> {
        match self {
            Self::Sqlite(path) => {
                let path = path.clone();
                Ok(Box::new(blocking(move || SqliteAudit::open_read_only(path)).await?))
            }
            Self::Postgres(url) => Ok(Box::new(PostgresAudit::open_read_only(url, options).await?)),
            Self::Kurrent(_) => Err(no_kurrentdb()),
        }
    }

    /// Opens the key-value store for server state that is kept outside the log, such as sessions.
    ///
    /// On PostgreSQL the store is in the log's database, where all servers share it, and the log's
    /// tables must already exist. For other backends it is the SQLite database `file`, which is
    /// created if necessary.
    pub async fn key_values(
        &self,
        options: &StoreOptions,
        file: &Path,
    ) -> Result<Arc<dyn KeyValues>, OpenError> {
        if let Self::Postgres(url) = self {
            return Ok(Arc::new(PostgresKeyValues::open(url, options).await?));
        }
        let file = file.to_owned();
        Ok(Arc::new(blocking(move || SqliteKeyValues::open(&file)).await?))
    }
}

/// Splits a multi-host URL into one URL per host.
///
/// `postgres://user@db1,db2/eventlog` becomes `postgres://user@db1/eventlog` and
/// `postgres://user@db2/eventlog`.
pub(crate) fn url_of_each_host(url: &str) -> Vec<String> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let (authority, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let (user, hosts) = authority.split_at(authority.rfind('@').map_or(0, |at| at + 1));
    hosts.split(',').map(|host| format!("{scheme}://{user}{host}{path}")).collect()
}

fn no_kurrentdb() -> OpenError {
    OpenError::Refused(
        "this binary can't read from KurrentDB: run `strongroom-server log export` on the \
        server, and read the export instead"
            .to_owned(),
    )
}

/// Runs `open` on Tokio's blocking thread pool.
async fn blocking<T: Send + 'static>(
    open: impl FnOnce() -> Result<T, OpenError> + Send + 'static,
) -> Result<T, OpenError> {
    let opened = tokio::task::spawn_blocking(open).await;
    opened.unwrap_or_else(|error| Err(OpenError::Unavailable(error.to_string())))
}

impl FromStr for LogLocation {
    type Err = LocationError;

    fn from_str(text: &str) -> Result<Self, LocationError> {
        if let Some((scheme, rest)) = text.split_once("://") {
            let new_location: fn(String) -> Self = match scheme {
                "postgres" | "postgresql" => Self::Postgres,
                "kurrentdb" | "kurrentdb+discover" | "esdb" | "esdb+discover" => Self::Kurrent,
                _ => return Err(LocationError::Scheme { scheme: scheme.to_owned() }),
            };
            check_url(scheme, rest)?;
            return Ok(new_location(text.to_owned()));
        }
        match text.strip_prefix("sqlite:").unwrap_or(text) {
            "" => Err(LocationError::Empty),
            path => Ok(Self::Sqlite(PathBuf::from(path))),
        }
    }
}

/// Requires a host and rejects a password. `rest` is the URL after `://`. The backend validates
/// everything else.
fn check_url(scheme: &str, rest: &str) -> Result<(), LocationError> {
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    // Take everything before the last `@`, so that a `/` or `@` in a password can't hide it.
    let user = rest.rsplit_once('@').map_or("", |(user, _)| user);
    let query = rest.split_once('?').map_or("", |(_, query)| query).to_ascii_lowercase();
    let names_password = query.split(['&', '#']).any(|pair| {
        let name = pair.split('=').next().unwrap_or_default();
        name.contains("password") || name.contains("passwd")
    });
    if user.contains(':') || names_password {
        return Err(LocationError::Password { scheme: scheme.to_owned() });
    }
    let host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    // The host may instead be a Unix socket directory: `postgres:///db?host=/run/postgresql`.
    let names_host = query.split('&').any(|pair| pair.starts_with("host="));
    if host.split(',').any(str::is_empty) && !names_host {
        return Err(LocationError::NoHost { scheme: scheme.to_owned() });
    }
    Ok(())
}

impl fmt::Display for LogLocation {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sqlite(path) => write!(out, "sqlite:{}", path.display()),
            Self::Postgres(url) | Self::Kurrent(url) => out.write_str(url),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(text: &str) -> Result<LogLocation, LocationError> {
        text.parse()
    }

    #[test]
    fn only_hosts_with_a_verified_certificate_are_listed() {
        let hosts = |text| parsed(text).unwrap().verified_hosts();
        let expected = [("db1".to_owned(), 5433), ("db2".to_owned(), 5434)];
        assert_eq!(hosts("postgres://me@db1:5433,db2:5434/log?sslmode=verify-full"), expected);
        assert_eq!(hosts("postgres://me@db1/log?sslmode=require"), []);
        assert_eq!(hosts("log.db"), []);
    }

    #[test]
    fn a_location_is_a_path_or_a_url() {
        for text in ["log.db", "/var/lib/strongroom/log.db", "sqlite:/tmp/a b.db", "C:odd", "a@b:c"]
        {
            let path = text.strip_prefix("sqlite:").unwrap_or(text);
            assert_eq!(parsed(text), Ok(LogLocation::Sqlite(path.into())));
        }
        for text in [
            "postgres://strongroom@db.example:5432/eventlog",
            "postgresql://localhost/eventlog",
            "postgres:///eventlog?host=/run/postgresql&user=x",
        ] {
            assert_eq!(parsed(text), Ok(LogLocation::Postgres(text.to_owned())));
        }
        for text in ["kurrentdb://localhost:2113?tls=false", "esdb+discover://admin@a,b,c"] {
            assert_eq!(parsed(text), Ok(LogLocation::Kurrent(text.to_owned())));
            assert_eq!(parsed(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn each_host_gets_the_user_and_the_parameters() {
        assert_eq!(
            url_of_each_host("postgres://me@a,[::1]:5433/db?options=x,y"),
            ["postgres://me@a/db?options=x,y", "postgres://me@[::1]:5433/db?options=x,y"]
        );
        assert!(parsed("postgres://a,b").unwrap().is_postgres_cluster());
        assert!(!parsed("postgres://me,you@a/db").unwrap().is_postgres_cluster());
        assert!(matches!(parsed("postgres://me@a,/db"), Err(LocationError::NoHost { .. })));
    }

    #[test]
    fn a_password_in_a_url_is_refused_and_not_repeated() {
        for text in [
            "postgres://me:geheim@host/db",
            "postgres://me:geh/eim@host/db",
            "postgres://me:ge@heim@host",
            "postgres://me@host/db?password=geheim",
            "postgres://me@host/db?sslmode=require&PassWord=geheim",
            "esdb://admin:geheim@localhost:2113",
            "kurrentdb://me@host?userKeyPassword=geheim",
        ] {
            let refused = parsed(text).unwrap_err();
            assert!(matches!(refused, LocationError::Password { .. }), "{text}: {refused:?}");
            assert!(!format!("{refused} {refused:?}").contains("heim"), "{refused}");
        }
    }

    #[test]
    fn errors_name_the_wrong_location() {
        assert_eq!(parsed(""), Err(LocationError::Empty));
        assert_eq!(parsed("sqlite:"), Err(LocationError::Empty));
        let scheme = "mysql".to_owned();
        assert_eq!(parsed("mysql://host/db"), Err(LocationError::Scheme { scheme }));
        assert!(matches!(parsed("postgres://"), Err(LocationError::NoHost { .. })));
        assert!(matches!(parsed("esdb://me@"), Err(LocationError::NoHost { .. })));
    }

    /// The audit tool doesn't link the KurrentDB client.
    #[tokio::test]
    async fn a_log_on_kurrentdb_is_read_from_an_export() {
        let location = parsed("kurrentdb://localhost").unwrap();
        let options = StoreOptions::default();
        let opened = location.open(&options).await;
        let audited = location.audit(&options).await;
        for refused in [opened.err(), audited.err()] {
            let Some(OpenError::Refused(reason)) = refused else { panic!("{refused:?}") };
            assert!(reason.contains("strongroom-server log export"), "{reason}");
        }
    }

    #[tokio::test]
    async fn a_path_opens_as_a_log_and_for_audit() {
        let directory = tempfile::tempdir().unwrap();
        let location =
            parsed(&format!("sqlite:{}", directory.path().join("log.db").display())).unwrap();
        let log = location.open(&StoreOptions::default()).await.unwrap();
        log.append(crate::conformance::append_after(log.head(), &["a"])).await.unwrap();
        let mut audit = location.audit(&StoreOptions::default()).await.unwrap();
        assert_eq!(audit.head().await.unwrap(), log.head());
        assert_eq!(audit.raw_after(0, 10).await.unwrap().len(), 1);
        assert_eq!(audit.raw_after(1, 10).await.unwrap(), []);
        assert_eq!(log.stop_reason(), None);
    }
}
