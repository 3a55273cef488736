//! Connects to PostgreSQL, finds the primary, and sets up sessions for writing or reading the log.
//!
//! The *sequencer* is the log's single writer. Only its session holds the log's advisory lock and
//! can append. Every session switches to a least-privilege role. A database that is configured to
//! acknowledge commits before they are durable is rejected.

use std::mem::offset_of;
use std::path::PathBuf;
use std::time::Duration;

use sqlx::postgres::{PgConnectOptions, PgConnection};
use sqlx::{ConnectOptions, Connection, Row};
use strongroom_eventlog::{Entry, Position};

use crate::location::{LogLocation, url_of_each_host};
use crate::open::{OpenError, StoreOptions};
use crate::password::Password;
use crate::read::ReadError;

/// PostgreSQL 15, in the format of `server_version_num`. Older versions are no longer maintained.
const MIN_VERSION: i32 = 150_000;
/// The version of the tables in `schema.sql`.
const FORMAT: i32 = 2;
const SCHEMA: &str = include_str!("schema.sql");
// A view in `schema.sql` reads these fields by key.
const _: [usize; 2] = [offset_of!(Entry, time), offset_of!(Entry, actor)];

/// The database terminates the sequencer's session after this much idle time, which releases the
/// lock so that another server can take over.
pub(crate) const LEASE: Duration = Duration::from_secs(10);

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long each host of a multi-host URL has to report whether it is the primary.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Plans are cached while the tables are still small, so these settings force them to use indexes.
const PLANNER_SETTINGS: &str = "SET plan_cache_mode = force_generic_plan; SET enable_seqscan = off;
  SET enable_hashjoin = off; SET enable_mergejoin = off; SET jit = off; SET work_mem = '32MB';";
/// Makes the database end a session whose client is silent for [`LEASE`]. The TCP settings cover a
/// network that fails in the middle of a statement or a response, when the session isn't idle.
const LEASE_SETTINGS: &str = "SET idle_session_timeout = '10s'; SET tcp_user_timeout = '10s';
  SET tcp_keepalives_idle = 5; SET tcp_keepalives_interval = 2; SET tcp_keepalives_count = 3;";
/// Initializes the sequencer's session. `commit.rs` depends on receiving warnings.
const SEQUENCER: &str = "SET ROLE strongroom_sequencer; SET statement_timeout = 0;
  SET lock_timeout = 0; SET client_min_messages = warning;";
/// Initializes a read-only session, which may stay idle indefinitely regardless of the database's
/// default.
pub(crate) const READER: &str =
    "SET ROLE strongroom_reader; SET default_transaction_read_only = on;
  SET idle_session_timeout = 0;";

/// A custom startup parameter that detects connection poolers. PgBouncer and the like reject or
/// drop it, so a session that has it is a direct connection.
const DIRECT: &str = "strongroom.direct";
const GET_DIRECT: &str = "SELECT current_setting('strongroom.direct', true)";
const NOT_DIRECT: &str = "connect to PostgreSQL directly, because a pooler such as PgBouncer \
could keep the log locked after this process exits";

/// Takes the log's advisory lock. The two keys must match `schema.sql`: "SRlg" in ASCII, and 1.
const TRY_LOCK: &str = "SELECT pg_try_advisory_lock(1397910631, 1)";
const HOLDS_LOCK: &str = "SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory'
  AND classid = 1397910631 AND objid = 1 AND granted AND pid = $1)";
const UNLOCK: &str = "SELECT pg_advisory_unlock_all()";

/// The address and credentials of a database on one host.
#[derive(Clone)]
pub(crate) struct Target {
    options: PgConnectOptions,
    /// The database and host, without the user, for error messages.
    name: String,
}

impl Target {
    /// Resolves `postgres://user@host:port/database` to one host: the primary, if the URL lists
    /// several.
    ///
    /// The choice is fixed, because readers must see what the sequencer wrote. After a failover the
    /// log stops and must be reopened.
    pub(crate) async fn find(url: &str, options: &StoreOptions) -> Result<Self, OpenError> {
        match <[Self; 1]>::try_from(Self::for_each_host(url, options)?) {
            Ok([target]) => Ok(target),
            Err(targets) => find_primary(targets).await,
        }
    }

    /// Returns one target per host in the URL. Reads the password file, but doesn't connect.
    pub(crate) fn for_each_host(url: &str, options: &StoreOptions) -> Result<Vec<Self>, OpenError> {
        match url.parse::<LogLocation>().map_err(|error| OpenError::Refused(error.to_string()))? {
            LogLocation::Postgres(_) => {}
            LogLocation::Sqlite(_) | LogLocation::Kurrent(_) => {
                return Err(OpenError::Refused("this is not a postgres:// URL".to_owned()));
            }
        }
        url_of_each_host(url).iter().map(|url| Self::new(url, options)).collect()
    }

    /// `url` must have a single host. Without a password file, libpq's `PGPASSFILE` and `~/.pgpass`
    /// apply.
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

    /// Opens a connection, and rejects it if it goes through a pooler.
    async fn connect(&self) -> Result<PgConnection, OpenError> {
        let connecting = PgConnection::connect_with(&self.options);
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
        let silent = || format!("the server of {} doesn't respond", self.name);
        let mut db = connected.map_err(|_elapsed| OpenError::Unavailable(silent()))??;
        // Check before taking locks or changing settings, which a pooler would pass on to other
        // clients.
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

    /// Checks over a new connection whether the session with this process ID holds the log's lock.
    pub(crate) async fn holds_lock(&self, backend: i32) -> Result<bool, OpenError> {
        let mut db = self.connect().await?;
        let holds_lock = sqlx::query_scalar(HOLDS_LOCK).bind(backend).fetch_one(&mut db).await?;
        db.close().await?;
        Ok(holds_lock)
    }

    /// Opens and closes a trial session to surface the exact error, where
    /// [`super::connections::Connections`] would report only that no connection is available.
    pub(crate) async fn try_session(&self, session: &'static str) -> Result<(), OpenError> {
        let mut db = self.connect().await?;
        prepare(&mut db, session).await?;
        Ok(db.close().await?)
    }

    /// Opens the writing session, takes the lock, and creates the tables if necessary.
    ///
    /// The lock comes first, so that two servers can't create the tables concurrently. `prepare`
    /// drops to a less privileged role, so it follows everything that needs the login's own
    /// privileges.
    pub(crate) async fn sequencer(&self) -> Result<PgConnection, OpenError> {
        let mut db = self.connect().await?;
        check_server(&mut db).await?;
        // Otherwise a partition right after the next statement would leave the log locked for hours.
        sqlx::raw_sql(LEASE_SETTINGS).execute(&mut db).await?;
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

    /// Opens a read-only session, and checks the log's format version.
    pub(crate) async fn reader(&self) -> Result<PgConnection, OpenError> {
        let mut db = self.connect().await?;
        prepare(&mut db, READER).await?;
        check_format(&mut db).await?;
        Ok(db)
    }
}

/// Returns the only primary among `targets`. Probes every host, because after a failover the old
/// primary may still be running, and must not be written to.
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
    // Prefer a permanent error such as a wrong password, because retrying won't fix it.
    let no_primary =
        || OpenError::Unavailable(format!("no host is the primary ({})", reasons.join("; ")));
    primary.ok_or_else(|| refusal.unwrap_or_else(no_primary))
}

/// Applies the planner settings, and then runs the initialization SQL in `session`.
pub(crate) async fn prepare(
    db: &mut PgConnection,
    session: &'static str,
) -> Result<(), sqlx::Error> {
    sqlx::raw_sql(PLANNER_SETTINGS).execute(&mut *db).await?;
    sqlx::raw_sql(session).execute(db).await?;
    Ok(())
}

/// Closes the session, first releasing the lock explicitly because the database notices a
/// disconnect only after a delay.
pub(crate) async fn close(mut db: PgConnection) -> Result<(), sqlx::Error> {
    sqlx::query(UNLOCK).execute(&mut db).await?;
    db.close().await
}

/// Rejects a server that is too old, is a standby, doesn't use UTF-8, or acknowledges commits
/// before they are durable.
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

/// Warns if the login role owns the log's schema, and could therefore remove the database-side
/// protection of the log.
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

/// Matches the SQLSTATEs 42P01 (`undefined_table`) and 3F000 (`invalid_schema_name`).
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
            // An operator must fix the credentials, the role's privileges or the database name.
            Some("28000" | "28P01" | "3D000" | "42501" | "42704") => {
                Self::Refused(format!("PostgreSQL refused the session: {error}"))
            }
            // protocol_violation: a pooler rejected `DIRECT` as an "unsupported startup parameter".
            Some("08P01") => Self::Refused(format!("{NOT_DIRECT}: {error}")),
            _ => ReadError::from(error).into(),
        }
    }
}

/// Returns the SQLSTATE (PostgreSQL manual, appendix A), if the error came from the database.
fn sqlstate(error: &sqlx::Error) -> Option<String> {
    error.as_database_error()?.code().map(std::borrow::Cow::into_owned)
}
