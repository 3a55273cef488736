//! A PostgreSQL log that is opened only for reading, possibly while a server writes to it.

use sqlx::postgres::PgConnection;
use strongroom_ledger::{Head, Position, TreeHead};

use super::session::Target;
use super::{query, tree, verify};
use crate::append::StoredOutcome;
use crate::log::BoxFuture;
use crate::log::{RawLog, RawOutcome, RawRow};
use crate::open::{OpenError, Options};
use crate::read::{ReadError, Record};

/// Opening the log checks nothing. With one host, the database can also be a replica, which may lag behind its primary.
pub struct PostgresAudit {
    db: PgConnection,
}

impl PostgresAudit {
    /// Opens the log at `postgres://user@host:port/database`. The login must be a member of
    /// `strongroom_reader`. Of the options only the password file is used.
    pub async fn open_read_only(url: &str, options: &Options) -> Result<Self, OpenError> {
        Ok(Self { db: Target::find(url, options).await?.reader().await? })
    }

    /// The tree that the database claims to have.
    pub async fn tree_head(&mut self) -> Result<TreeHead, ReadError> {
        tree::head(&mut self.db).await
    }

    /// Returns a page of checked entries; see [`crate::ReadLog::read_from`].
    pub async fn read_from(
        &mut self,
        from: Position,
        limit: usize,
    ) -> Result<Vec<Record>, ReadError> {
        // The head is read first, so that the page can't be older than it.
        let durable = query::head(&mut self.db).await?.position;
        query::read_from(&mut self.db, from, limit, durable).await
    }

    /// The stored answer for a key; see [`crate::ReadLog::outcome`].
    pub async fn outcome(
        &mut self,
        caller: &str,
        key: &str,
    ) -> Result<Option<StoredOutcome>, ReadError> {
        query::outcome(&mut self.db, caller, key).await
    }

    /// Verifies all entries, the tree and the head.
    pub async fn verify_all(&mut self) -> Result<Head, ReadError> {
        verify::verify_all(&mut self.db).await
    }
}

impl RawLog for PostgresAudit {
    fn head(&mut self) -> BoxFuture<'_, Result<Head, ReadError>> {
        Box::pin(query::head(&mut self.db))
    }

    fn raw_after(
        &mut self,
        after: i64,
        limit: usize,
    ) -> BoxFuture<'_, Result<Vec<RawRow>, ReadError>> {
        Box::pin(query::raw_after(&mut self.db, after, limit))
    }

    fn outcomes(&mut self, after: Position) -> BoxFuture<'_, Result<Vec<RawOutcome>, ReadError>> {
        Box::pin(query::outcomes(&mut self.db, after))
    }
}
