//! Read-only access to a PostgreSQL log for audit tools, possibly while a server writes to it.

use async_trait::async_trait;
use sqlx::postgres::PgConnection;
use strongroom_eventlog::{Head, Position};

use super::query;
use super::session::Target;
use crate::log::{RawLog, RawOutcome, RawRow};
use crate::open::{OpenError, StoreOptions};
use crate::read::ReadError;

/// A [`RawLog`] on PostgreSQL. Opening it verifies no entries.
///
/// If the URL has a single host, that host may be a replica, which can lag behind its primary.
pub struct PostgresAudit {
    db: PgConnection,
}

impl PostgresAudit {
    /// Opens the log at `postgres://user@host:port/database`.
    ///
    /// The login role must be a member of `strongroom_reader`. Only [`StoreOptions::password_file`]
    /// is used from `options`.
    pub async fn open_read_only(url: &str, options: &StoreOptions) -> Result<Self, OpenError> {
        Ok(Self { db: Target::find(url, options).await?.reader().await? })
    }
}

#[async_trait]
impl RawLog for PostgresAudit {
    async fn head(&mut self) -> Result<Head, ReadError> {
        Ok(query::heads(&mut self.db).await?.0)
    }

    async fn raw_after(&mut self, after: i64, limit: usize) -> Result<Vec<RawRow>, ReadError> {
        Ok(query::rows_from(&mut self.db, after.saturating_add(1), limit).await?.rows)
    }

    async fn outcomes(&mut self, after: Position) -> Result<Vec<RawOutcome>, ReadError> {
        query::outcomes(&mut self.db, after).await
    }
}
