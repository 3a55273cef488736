//! Connections to the database. Only one of them, the sequencer's, holds the log's lock, and only
//! it can append to the log. Each connection takes a role that has only the rights it needs. A
//! database whose commits aren't durable is refused.

use std::path::PathBuf;
use std::time::Duration;

use sqlx::postgres::{PgConnectOptions, PgConnection};
use sqlx::{ConnectOptions, Connection, Row};
use strongroom_eventlog::Position;

use crate::location::{LogLocation, url_of_each_host};
use crate::open::{OpenError, StoreOptions};
use crate::password::Password;
use crate::read::ReadError;

/// PostgreSQL 15, as `server_version_num` has it. Older versions are no longer maintained.
const MIN_VERSION: i32 = 150_000;
/// The version of the tables in `schema.sql`.
const FORMAT: i32 = 1;
const SCHEMA: &str = include_str!("schema.sql");

/// The database ends the session of a sequencer after this time without a message, so that another
/// one can take over.
pub(crate) const LEASE: Duration = Duration::from_secs(10);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long each of several hosts can take to say whether it is the primary.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Query plans are made while tables are still small, so these settings make them use indexes.
const PLANNER_SETTINGS: &str = "SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off;
  SET enable_hashjoin = off; SET enable_mergejoin = off; SET jit = off; SET work_mem = '32MB';";
/// `idle_session_timeout` is the [`LEASE`]. `commit.rs` needs the warnings.
const SEQUENCER: &str = "SET ROLE strongroom_sequencer; SET idle_session_timeout = '10s';
  SET statement_timeout = 0; SET lock_timeout = 0; SET tcp_keepalives_idle = 5;
  SET tcp_keepalives_interval = 2; SET tcp_keepalives_count = 3; SET client_min_messages = warning;";
/// A reader may be idle for any time, whatever the database's default is.
pub(crate) const READER: &str =
    "SET ROLE strongroom_reader; SET default_transaction_read_only = on;
  SET idle_session_timeout = 0;";

/// A setting with which each session begins. Poolers such as PgBouncer refuse or drop it, so a
/// session that has it is a direct connection.
const DIRECT: &str = "strongroom.direct";
const GET_DIRECT: &str = "SELECT current_setting('strongroom.direct', true)";
const NOT_DIRECT: &str = "connect to PostgreSQL directly, because a pooler such as PgBouncer could keep the log locked after \
  this program has ended";

/// The two numbers of the advisory lock, as in `schema.sql`: "SRlg" and 1.
const TRY_LOCK: &str = "SELECT pg_try_advisory_lock(1397910631, 1)";
const UNLOCK: &str = "SELECT pg_advisory_unlock_all()";

/// Where a database is, and how to log in.
#[derive(Clone)]
pub(crate) struct Target {
    options: PgConnectOptions,
    /// The database without the user, for messages.
    name: String,
}

impl Target {
    /// Finds the database at `postgres://user@host:port/database`. Of several hosts it takes the primary.
    ///
    /// It stays with this host, because readers must see what the sequencer wrote. After a failover the log stops, and is
    /// opened again.
    pub(crate) async fn find(url: &str, options: &StoreOptions) -> Result<Self, OpenError> {
        match <[Self; 1]>::try_from(Self::for_each_host(url, options)?) {
            Ok([target]) => Ok(target),
            Err(targets) => find_primary(targets).await,
        }
    }

    /// Parses the URL, and reads the password from its file, without connecting.
    pub(crate) fn for_each_host(url: &str, options: &StoreOptions) -> Result<Vec<Self>, OpenError> {
        match url.parse::<LogLocation>().map_err(|error| OpenError::Refused(error.to_string()))? {
            LogLocation::Postgres(_) => {}
            LogLocation::Sqlite(_) | LogLocation::Kurrent(_) => {
                return Err(OpenError::Refused("this is not a postgres:// URL".to_owned()));
            }
        }
        url_of_each_host(url).iter().map(|url| Self::new(url, options)).collect()
    }

    /// `url` has one host. Without a password file, libpq's PGPASSFILE and `~/.pgpass` are used.
    fn new(url: &str, options: &StoreOptions) -> Result<Self, OpenError> {
        let refused = |reason: String| OpenError::Refused(reason);
        let connect: PgConnectOptions = url
            .parse()
            .map_err(|error| refused(format!("the postgres:// URL cannot be read: {error}")))?;
        let mut connect = connect
            .application_name("strongroom")
            .options([(DIRECT, "on")])
            .disable_statement_logging();
        if let Some(file) = &options.password_file {
            connect = connect.password(Password::read(file)?.expose());
        }
        let database = connect.get_database().unwrap_or_else(|| connect.get_username());
        let place = connect.get_socket().map_or_else(
            || format!("{}:{}", connect.get_host(), connect.get_port()),
            |socket| socket.display().to_string(),
        );
        let name = format!("database {database} at {place}");
        Ok(Self { options: connect, name })
    }

    pub(crate) fn options(&self) -> PgConnectOptions {
        self.options.clone()
    }

    async fn connect(&self) -> Result<PgConnection, OpenError> {
        let connecting = PgConnection::connect_with(&self.options);
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
        let silent = || format!("the server of {} doesn't respond", self.name);
        let mut db = connected.map_err(|_elapsed| OpenError::Unavailable(silent()))??;
        // Checked before anything is locked or set, because a pooler would give it to others.
        let setting = sqlx::raw_sql(GET_DIRECT).fetch_one(&mut db).await?;
        if setting.try_get::<Option<String>, _>(0)?.is_none() {
            return Err(OpenError::Refused(NOT_DIRECT.to_owned()));
        }
        Ok(db)
    }

    async fn is_primary(&self) -> Result<bool, OpenError> {
        let mut db = self.connect().await?;
        let is_primary: bool =
            sqlx::query_scalar("SELECT NOT pg_is_in_recovery()").fetch_one(&mut db).await?;
        db.close().await?;
        Ok(is_primary)
    }

    /// Opens a session and closes it again, to get the exact error if that fails.
    /// [`super::connections::Connections`] would only report that there is no connection.
    pub(crate) async fn try_session(&self, session: &'static str) -> Result<(), OpenError> {
        let mut db = self.connect().await?;
        prepare(&mut db, session).await?;
        Ok(db.close().await?)
    }

    /// The session that writes. It takes the lock, and creates the tables if needed.
    ///
    /// The lock comes first, so that two servers can't create the tables at once. `prepare` comes
    /// after all that needs the login's own rights, because it changes to a role with fewer.
    pub(crate) async fn sequencer(&self) -> Result<PgConnection, OpenError> {
        let mut db = self.connect().await?;
        check_server(&mut db).await?;
        let locked: bool = sqlx::query_scalar(TRY_LOCK).fetch_one(&mut db).await?;
        if !locked {
            return Err(OpenError::Locked { path: PathBuf::from(&self.name) });
        }
        create_tables(&mut db).await?;
        warn_if_owner(&mut db).await?;
        prepare(&mut db, SEQUENCER).await?;
        check_format(&mut db).await?;
        Ok(db)
    }

    /// A read-only session for a log.
    pub(crate) async fn reader(&self) -> Result<PgConnection, OpenError> {
        let mut db = self.connect().await?;
        prepare(&mut db, READER).await?;
        check_format(&mut db).await?;
        Ok(db)
    }
}

/// Asks every host, because an old primary can still run after a failover, and nothing may be written to that one.
async fn find_primary(targets: Vec<Target>) -> Result<Target, OpenError> {
    let mut primary: Option<Target> = None;
    let mut refusal = None;
    let mut reasons = Vec::new();
    for target in targets {
        let response = tokio::time::timeout(PROBE_TIMEOUT, target.is_primary()).await;
        match response {
            Ok(Ok(true)) => {
                if let Some(first) = &primary {
                    return Err(OpenError::Unavailable(format!(
                        "{} and {} are both primaries: stop the old one",
                        first.name, target.name
                    )));
                }
                primary = Some(target);
            }
            Ok(Ok(false)) => reasons.push(format!("{} is a replica", target.name)),
            Ok(Err(OpenError::Unavailable(reason))) => {
                reasons.push(format!("{}: {reason}", target.name));
            }
            Ok(Err(error)) => refusal = Some(error),
            Err(_elapsed) => reasons.push(format!("{} doesn't respond", target.name)),
        }
    }
    // Waiting doesn't help against a wrong password, so such an error comes first.
    let no_primary =
        || OpenError::Unavailable(format!("no host is the primary ({})", reasons.join("; ")));
    primary.ok_or_else(|| refusal.unwrap_or_else(no_primary))
}

/// Sets how queries are planned, and then runs the SQL in `session`.
pub(crate) async fn prepare(
    db: &mut PgConnection,
    session: &'static str,
) -> Result<(), sqlx::Error> {
    sqlx::raw_sql(PLANNER_SETTINGS).execute(&mut *db).await?;
    sqlx::raw_sql(session).execute(db).await?;
    Ok(())
}

/// Releases the lock explicitly, because the database notices the end of a session a little later.
pub(crate) async fn close(mut db: PgConnection) -> Result<(), sqlx::Error> {
    sqlx::query(UNLOCK).execute(&mut db).await?;
    db.close().await
}

/// Refuses a database that acknowledges commits before they are durable, and a replica, which
/// can't be written to.
async fn check_server(db: &mut PgConnection) -> Result<(), OpenError> {
    let row = sqlx::query(
        "SELECT current_setting('server_version_num')::integer, pg_is_in_recovery(),
           current_setting('server_encoding'), current_setting('fsync'),
           current_setting('full_page_writes'), current_setting('synchronous_commit')",
    )
    .fetch_one(db)
    .await?;
    let version: i32 = row.try_get(0)?;
    if version < MIN_VERSION {
        let reason = format!("PostgreSQL {} is too old: use version 15 or newer", version / 10_000);
        return Err(OpenError::Refused(reason));
    }
    if row.try_get(1)? {
        let reason = "this server is a standby: connect to the primary".to_owned();
        return Err(OpenError::Unavailable(reason));
    }
    let required_settings: [(&str, usize, &[&str]); 4] = [
        ("server_encoding", 2, &["UTF8"]),
        ("fsync", 3, &["on"]),
        ("full_page_writes", 4, &["on"]),
        ("synchronous_commit", 5, &["on", "remote_apply"]),
    ];
    for (setting, column, allowed) in required_settings {
        let value: String = row.try_get(column)?;
        if !allowed.contains(&value.as_str()) {
            let allowed = allowed.join(" or ");
            let reason = format!("the database's {setting} is {value}, but must be {allowed}");
            return Err(OpenError::Refused(reason));
        }
    }
    Ok(())
}

/// Creates the tables if there are none, in one transaction.
async fn create_tables(db: &mut PgConnection) -> Result<(), OpenError> {
    let exists: bool = sqlx::query_scalar(
        "SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'strongroom_log')",
    )
    .fetch_one(&mut *db)
    .await?;
    if !exists {
        let mut transaction = db.begin().await?;
        sqlx::raw_sql(SCHEMA).execute(&mut *transaction).await?;
        transaction.commit().await?;
    }
    Ok(())
}

/// Warns if the login could remove the database's own protection of the log.
async fn warn_if_owner(db: &mut PgConnection) -> Result<(), OpenError> {
    let is_owner: bool = sqlx::query_scalar(
        "SELECT pg_has_role(nspowner, 'MEMBER') FROM pg_namespace WHERE nspname = 'strongroom_log'",
    )
    .fetch_one(db)
    .await?;
    if is_owner {
        tracing::warn!(
            "the server's login owns the log's tables, and could remove their protection: use a \
             login that is only a member of strongroom_sequencer and strongroom_reader"
        );
    }
    Ok(())
}

async fn check_format(db: &mut PgConnection) -> Result<(), OpenError> {
    let format =
        sqlx::query_as("SELECT format FROM strongroom_log.format").fetch_optional(db).await;
    match format {
        Ok(Some((FORMAT,))) => Ok(()),
        Ok(Some((format,))) => Err(OpenError::Format { actual: format, expected: FORMAT }),
        Ok(None) => Err(OpenError::NotALog),
        Err(sqlx::Error::Database(error)) if is_undefined(error.as_ref()) => {
            Err(OpenError::NotALog)
        }
        Err(error) => Err(error.into()),
    }
}

/// 42P01 `undefined_table`, 3F000 `invalid_schema_name`.
fn is_undefined(error: &dyn sqlx::error::DatabaseError) -> bool {
    matches!(error.code().as_deref(), Some("42P01" | "3F000"))
}

impl From<sqlx::Error> for ReadError {
    fn from(error: sqlx::Error) -> Self {
        match sqlstate(&error).as_deref() {
            // data_corrupted, index_corrupted.
            Some("XX001" | "XX002") => Self::corrupt(Position::START, error.to_string()),
            _ => Self::Unavailable { reason: error.to_string() },
        }
    }
}

impl From<sqlx::Error> for OpenError {
    fn from(error: sqlx::Error) -> Self {
        match sqlstate(&error).as_deref() {
            // An operator must change the login, its rights, or the database's name.
            Some("28000" | "28P01" | "3D000" | "42501" | "42704") => {
                Self::Refused(format!("PostgreSQL refuses: {error}"))
            }
            // protocol_violation: "unsupported startup parameter".
            Some("08P01") => Self::Refused(format!("{NOT_DIRECT}: {error}")),
            _ => ReadError::from(error).into(),
        }
    }
}

/// The SQLSTATE (PostgreSQL manual, appendix A), if the database sent one.
fn sqlstate(error: &sqlx::Error) -> Option<String> {
    error.as_database_error()?.code().map(std::borrow::Cow::into_owned)
}
