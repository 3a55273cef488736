//! The PostgreSQL database, which has a single writer and any number of readers.
//!
//! Projections can be queried as of any entry, so rows are never overwritten. Instead, each version
//! of a row records the range of entries for which it is valid, in `since` and `until`.

use super::schema;
use sqlx::{
    AssertSqlSafe, ConnectOptions as _, Connection as _, Postgres, Row as _,
    postgres::{PgArguments, PgConnectOptions, PgConnection},
    query::Query,
};
use std::collections::BTreeMap;
use strongroom_domain::Digest;
use strongroom_eventlog::TreeHead;
use strongroom_projections::{FORMAT, Row, RowChange};
use strongroom_replay::{AuditFinding, LogFinding};
use tokio::runtime::Runtime;

/// Takes the writer's advisory lock. Its key is "SRlg" in ASCII and 2, because the institution's
/// services use 1 and 3.
const LOCK: &str = "SELECT pg_try_advisory_lock(1397910631, 2)";

/// A startup parameter that detects poolers such as PgBouncer, which reject or drop it.
const DIRECT: &str = "strongroom.direct";
const GET_DIRECT: &str = "SELECT current_setting('strongroom.direct', true)";

/// A database connection with a blocking interface.
pub(crate) struct Database {
    pub(crate) db: PgConnection,
    pub(crate) runtime: Runtime,
}

/// Verified entries, with the subtrees and rows derived from them. The data is stored by column, as
/// `unnest` requires.
#[derive(Default)]
pub(crate) struct Batch {
    positions: Vec<i64>,
    entries: Vec<String>,
    payloads: Vec<String>,
    roots: Vec<Vec<u8>>,
    levels: Vec<i16>,
    numbers: Vec<i64>,
    hashes: Vec<Vec<u8>>,
    pub(crate) findings: Vec<AuditFinding>,
    /// New rows, by projection.
    rows: BTreeMap<&'static str, Versions>,
}

/// New versions of a projection's rows.
#[derive(Default)]
struct Versions {
    new: Vec<Row>,
    /// The index in `new` of each row's newest version.
    newest: BTreeMap<u64, usize>,
    /// Rows whose stored version is now superseded.
    ended_rows: Vec<i64>,
    /// For each of `ended_rows`, the entry that changed it.
    ended_since: Vec<i64>,
}

/// Converts a position for PostgreSQL. Positions end at 2^53 - 1, so none is too large.
pub(crate) fn integer(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

pub(crate) fn failed(error: &sqlx::Error) -> LogFinding {
    LogFinding::unreadable(format!("the database: {error}"))
}

impl Batch {
    pub(crate) const fn len(&self) -> usize {
        self.positions.len()
    }

    /// Adds an entry. `tree` is the tree head after it.
    pub(crate) fn entry(&mut self, entry: String, payload: String, tree: TreeHead) {
        self.positions.push(integer(tree.size));
        self.entries.push(entry);
        self.payloads.push(payload);
        self.roots.push(tree.root.as_bytes().to_vec());
    }

    pub(crate) fn subtree(&mut self, level: u8, number: u64, hash: Digest) {
        self.levels.push(level.into());
        self.numbers.push(integer(number));
        self.hashes.push(hash.as_bytes().to_vec());
    }

    /// Adds the change that the entry at `since` made to a row.
    pub(crate) fn change(&mut self, change: RowChange, since: u64) {
        let RowChange { projection, row, content } = change;
        let versions = self.rows.entry(projection).or_default();
        let earlier = versions.newest.remove(&row);
        if let Some(earlier) = earlier.and_then(|index| versions.new.get_mut(index)) {
            earlier.set("until", since);
        } else if content.as_ref().is_none_or(|content| content.position() != since) {
            // An earlier entry created the row, so the database has a version of it that ends now.
            versions.ended_rows.push(integer(row));
            versions.ended_since.push(integer(since));
        }
        if let Some(mut content) = content {
            content.set("row", row);
            content.set("since", since);
            content.set("until", schema::STILL);
            versions.newest.insert(row, versions.new.len());
            versions.new.push(content);
        }
    }
}

impl Database {
    /// Connects with read-only access.
    pub(crate) fn reader(url: &str) -> Result<Self, LogFinding> {
        let mut this = Self::connect(url)?;
        let sql = "SET ROLE strongroom_analyst; SET default_transaction_read_only = on";
        this.run(async |db| sqlx::raw_sql(sql).execute(db).await)?;
        Ok(this)
    }

    /// Connects as the sole writer, and creates the tables if the database is empty.
    pub(crate) fn writer(url: &str) -> Result<Self, LogFinding> {
        let mut this = Self::connect(url)?;
        // Another build may have different projections, in which case it needs its own database.
        let schema = schema::schema();
        let format = Digest::tagged("regulator", &[&schema, &FORMAT.to_string()]).to_string();
        match this.run(async |db| open(db, schema, &format).await)? {
            None => Ok(this),
            Some(refused) => Err(LogFinding::unreadable(format!("the database {refused}"))),
        }
    }

    fn connect(url: &str) -> Result<Self, LogFinding> {
        // Any user on this host can read a process's arguments.
        let parsed = reqwest::Url::parse(url)
            .map_err(|error| LogFinding::unreadable(format!("--database isn't a URL: {error}")))?;
        let mut names = parsed.query_pairs().map(|(name, _)| name.to_lowercase());
        if parsed.password().is_some() || names.any(|name| name.contains("password")) {
            let message = "--database can't contain a password: put it into ~/.pgpass (mode 0600)";
            return Err(LogFinding::unreadable(message));
        }
        let options: PgConnectOptions = url.parse().map_err(|error| failed(&error))?;
        let options = options
            .application_name("strongroom-mirror")
            .options([(DIRECT, "on")])
            .disable_statement_logging();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(LogFinding::unreadable)?;
        let db = runtime.block_on(connect(&options))?;
        Ok(Self { db, runtime })
    }

    /// Runs `work` on the connection, blocking until it completes.
    pub(crate) fn run<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut PgConnection) -> sqlx::Result<T>,
    ) -> Result<T, LogFinding> {
        self.runtime.block_on(work(&mut self.db)).map_err(|error| failed(&error))
    }

    pub(crate) fn execute(
        &mut self,
        query: Query<'_, Postgres, PgArguments>,
    ) -> Result<(), LogFinding> {
        self.run(async |db| query.execute(db).await).map(drop)
    }

    /// Reads at most `limit` entries after a position, each with its payload.
    pub(crate) fn entries(
        &mut self,
        after: u64,
        limit: u64,
    ) -> Result<Vec<(String, String)>, LogFinding> {
        let sql = "SELECT entry, payload FROM log.entries WHERE position > $1
                   ORDER BY position LIMIT $2";
        let query = sqlx::query_as(sql).bind(integer(after)).bind(integer(limit));
        self.run(async |db| query.fetch_all(db).await)
    }
}

/// Connects, and rejects a pooler before taking any lock, because a pooler could keep the lock
/// after this process exits.
async fn connect(options: &PgConnectOptions) -> Result<PgConnection, LogFinding> {
    let pooled = || {
        let reason = "--database must point to PostgreSQL itself, not a pooler such as PgBouncer";
        LogFinding::unreadable(reason)
    };
    let connected = PgConnection::connect_with(options).await;
    let mut db = connected.map_err(|error| {
        let code = error.as_database_error().and_then(sqlx::error::DatabaseError::code);
        // protocol_violation: "unsupported startup parameter".
        if code.as_deref() == Some("08P01") { pooled() } else { failed(&error) }
    })?;
    let row = sqlx::raw_sql(GET_DIRECT).fetch_one(&mut db).await;
    let setting = row.and_then(|row| row.try_get::<Option<String>, _>(0));
    setting.map_err(|error| failed(&error))?.ok_or_else(pooled)?;
    Ok(db)
}

/// Prepares the database for writing, or returns the reason why it can't be used. Takes the lock
/// first, so that two processes can't both initialize it. A crash leaves either all tables or none.
async fn open(
    db: &mut PgConnection,
    schema: String,
    format: &str,
) -> Result<Option<&'static str>, sqlx::Error> {
    let is_free: bool = sqlx::query_scalar(LOCK).fetch_one(&mut *db).await?;
    if !is_free {
        return Ok(Some("is being written to by another strongroom-mirror"));
    }
    let has_schema = "SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = 'log')";
    let is_filled: bool = sqlx::query_scalar(has_schema).fetch_one(&mut *db).await?;
    if is_filled {
        let stored_format: Option<String> =
            sqlx::query_scalar("SELECT format FROM log.format").fetch_optional(&mut *db).await?;
        let is_same = stored_format.as_deref() == Some(format);
        let other =
            "was filled by another version of this program: create a new one, and fill it again";
        return Ok((!is_same).then_some(other));
    }
    let mut transaction = db.begin().await?;
    sqlx::raw_sql(AssertSqlSafe(schema)).execute(&mut *transaction).await?;
    sqlx::query("INSERT INTO log.format VALUES ($1)")
        .bind(format)
        .execute(&mut *transaction)
        .await?;
    transaction.commit().await?;
    Ok(None)
}

/// Stores a batch atomically, so that the projections match the entries even after a crash.
pub(crate) async fn store(db: &mut PgConnection, batch: Batch) -> Result<(), sqlx::Error> {
    let mut transaction = db.begin().await?;
    sqlx::query(
        "INSERT INTO log.entries
         SELECT * FROM unnest($1::bigint[], $2::text[], $3::text[], $4::bytea[])",
    )
    .bind(batch.positions)
    .bind(batch.entries)
    .bind(batch.payloads)
    .bind(batch.roots)
    .execute(&mut *transaction)
    .await?;
    sqlx::query(
        "INSERT INTO log.subtrees SELECT * FROM unnest($1::smallint[], $2::bigint[], $3::bytea[])",
    )
    .bind(batch.levels)
    .bind(batch.numbers)
    .bind(batch.hashes)
    .execute(&mut *transaction)
    .await?;
    for AuditFinding { kind, position, message } in batch.findings {
        sqlx::query("INSERT INTO log.findings VALUES ($1, $2, $3)")
            .bind(integer(position))
            .bind(kind.to_string())
            .bind(message.replace('\0', "\u{fffd}"))
            .execute(&mut *transaction)
            .await?;
    }
    for (projection, Versions { new, ended_rows, ended_since, newest: _ }) in batch.rows {
        // The projection's name is a trusted constant. Old versions are closed before new ones are
        // inserted, because this statement closes whichever version of a row is current.
        let end = format!(
            "UPDATE history.\"{projection}\" AS old SET until = ended.since
             FROM unnest($1::bigint[], $2::bigint[]) AS ended (\"row\", since)
             WHERE old.\"row\" = ended.\"row\" AND old.until = {}",
            schema::STILL
        );
        sqlx::query(AssertSqlSafe(end))
            .bind(ended_rows)
            .bind(ended_since)
            .execute(&mut *transaction)
            .await?;
        let add = format!(
            "INSERT INTO history.\"{projection}\"
             SELECT * FROM json_populate_recordset(null::history.\"{projection}\", $1::json)"
        );
        let new = serde_json::to_string(&new).map_err(|error| sqlx::Error::Encode(error.into()))?;
        sqlx::query(AssertSqlSafe(add)).bind(new).execute(&mut *transaction).await?;
    }
    transaction.commit().await
}
