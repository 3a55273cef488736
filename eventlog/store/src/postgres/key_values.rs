//! The PostgreSQL implementation of [`KeyValues`], for server state outside the log, such as
//! sessions.
//!
//! The table is in the `strongroom_state` schema of the log's database. All servers of the log
//! share it, and auditors have no access to it.

use async_trait::async_trait;
use sqlx::postgres::{PgConnection, PgRow};
use sqlx::{Connection, Row};

use super::commit::replicated;
use super::connections::Connections;
use super::session::Target;
use crate::key_values::{
    GET, KeyValueChange, KeyValues, KeyValuesError, LIST, StoredValue, end, sorted,
};
use crate::open::{OpenError, StoreOptions};

/// Initializes each connection. The timeouts are short because a server that stalls mid-write holds
/// row locks that block the others. `commit.rs` depends on receiving warnings.
const SESSION: &str = "SET ROLE strongroom_sequencer; SET search_path = strongroom_state;
  SET default_transaction_isolation = 'read committed'; SET idle_session_timeout = 0;
  SET idle_in_transaction_session_timeout = '5s'; SET lock_timeout = '10s';
  SET client_min_messages = warning;";

pub(crate) struct PostgresKeyValues {
    connections: Connections,
}

impl PostgresKeyValues {
    pub(crate) async fn open(url: &str, options: &StoreOptions) -> Result<Self, OpenError> {
        let target = Target::find(url, options).await?;
        target.try_session(SESSION).await?;
        Ok(Self { connections: Connections::open(&target, options, SESSION).await? })
    }
}

#[async_trait]
impl KeyValues for PostgresKeyValues {
    async fn get(&self, key: &str) -> Result<Option<StoredValue>, KeyValuesError> {
        let key = key.to_owned();
        self.connections
            .run::<_, KeyValuesError>(move |db| {
                Box::pin(async move {
                    let row = sqlx::query(GET).bind(key).fetch_optional(db).await?;
                    Ok(row.as_ref().map(stored).transpose()?)
                })
            })
            .await
    }

    async fn database_version(&self) -> Result<String, KeyValuesError> {
        // Distributions append their package's version.
        const VERSION: &str = "SELECT split_part(current_setting('server_version'), ' ', 1)";
        self.connections
            .run::<_, KeyValuesError>(|db| {
                Box::pin(async move { Ok(sqlx::query(VERSION).fetch_one(db).await?.try_get(0)?) })
            })
            .await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<StoredValue>, KeyValuesError> {
        let range = [prefix.to_owned(), end(prefix)];
        self.connections
            .run::<_, KeyValuesError>(move |db| {
                Box::pin(async move {
                    let [first, end] = range;
                    let rows = sqlx::query(LIST).bind(first).bind(end).fetch_all(db).await?;
                    Ok(rows.iter().map(stored).collect::<Result<Vec<_>, _>>()?)
                })
            })
            .await
    }

    async fn write(&self, changes: Vec<KeyValueChange>) -> Result<bool, KeyValuesError> {
        let changes = sorted(changes)?;
        self.connections
            .run::<_, KeyValuesError>(move |db| {
                Box::pin(async move { Ok(replicated(Box::pin(write(db, &changes))).await?) })
            })
            .await
    }
}

/// Applies `changes` in one transaction. Returns `false` and rolls back if any value has changed
/// since it was read.
async fn write(db: &mut PgConnection, changes: &[KeyValueChange]) -> Result<bool, sqlx::Error> {
    let mut transaction = db.begin().await?;
    for KeyValueChange { key, expected_version, version, value, statement } in changes {
        let query =
            sqlx::query(*statement).bind(key).bind(expected_version).bind(version).bind(value);
        if query.execute(&mut *transaction).await?.rows_affected() == 0 {
            transaction.rollback().await?;
            return Ok(false);
        }
    }
    transaction.commit().await?;
    Ok(true)
}

fn stored(row: &PgRow) -> Result<StoredValue, sqlx::Error> {
    Ok(StoredValue { key: row.try_get(0)?, version: row.try_get(1)?, value: row.try_get(2)? })
}

impl From<sqlx::Error> for KeyValuesError {
    fn from(error: sqlx::Error) -> Self {
        Self(error.to_string())
    }
}
