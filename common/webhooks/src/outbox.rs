//! The durable queue of webhook messages, in `webhooks.db`.
//!
//! It holds pending and failed messages, and the most recently delivered ones, which a user can
//! resend. Messages about log events can be rebuilt from the log. Each endpoint has a *cursor*: the
//! position of the last entry whose messages have been queued.

use std::{
    path::Path,
    sync::{Mutex, PoisonError},
};

use rusqlite::{Connection, OptionalExtension as _, Row, params};
use serde::{Deserialize, Serialize};
use strongroom_worker::StepError;

use super::{Queue, message::NewMessage};

/// The delivery status of a [`Message`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Delivery {
    /// The message awaits its first attempt or a retry.
    Pending,
    /// The receiver responded with a 2xx status.
    Delivered,
    /// All attempts failed. A user can resend the message.
    Failed,
}

/// A message in the outbox, with its delivery status.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Message {
    /// The sequence number in the outbox, which determines the order of delivery.
    pub place: u64,
    /// The endpoint's ID.
    pub webhook: String,
    /// The event's ID, which is also the `webhook-id` header.
    pub id: String,
    /// The event's type, such as `transaction.updated`.
    pub kind: String,
    /// The position of the event's log entry. 0 if there is none, or if the message is sent out of
    /// order.
    pub position: u64,
    /// Messages in the same lane are sent in order.
    pub lane: String,
    /// The event, in JSON.
    pub body: String,
    /// The delivery status.
    pub delivery: Delivery,
    /// The number of attempts since the message was queued or last resent.
    pub attempts: u32,
    /// When the next attempt is due, in microseconds since the Unix epoch. 0 means immediately.
    pub next_at: u64,
    /// The result of the last attempt: an HTTP status, or an error.
    pub last: Option<String>,
}

/// An endpoint's progress and backlog.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QueueStatus {
    /// The position of the last entry for which messages were created.
    pub cursor: u64,
    /// The number of messages that await delivery.
    pub pending: u64,
    /// The number of messages that have exhausted their attempts.
    pub failed: u64,
}

impl Delivery {
    /// Returns the lowercase name under which the status is stored.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Delivered => "delivered",
            Self::Failed => "failed",
        }
    }

    fn from_name(name: &str) -> Option<Self> {
        [Self::Pending, Self::Delivered, Self::Failed]
            .into_iter()
            .find(|delivery| delivery.name() == name)
    }
}

const SCHEMA: &str = "
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE IF NOT EXISTS webhooks (
        id TEXT PRIMARY KEY,
        cursor INTEGER NOT NULL
    ) STRICT;
    CREATE TABLE IF NOT EXISTS messages (
        place INTEGER PRIMARY KEY AUTOINCREMENT,
        webhook TEXT NOT NULL,
        id TEXT NOT NULL,
        kind TEXT NOT NULL,
        position INTEGER NOT NULL,
        lane TEXT NOT NULL,
        body TEXT NOT NULL,
        delivery TEXT NOT NULL,
        attempts INTEGER NOT NULL,
        next_at INTEGER NOT NULL,
        last TEXT,
        UNIQUE (webhook, id)
    ) STRICT;
    CREATE INDEX IF NOT EXISTS pending ON messages (webhook, lane, place)
        WHERE delivery = 'pending';
    CREATE INDEX IF NOT EXISTS in_order ON messages (webhook, place);
    CREATE INDEX IF NOT EXISTS by_delivery ON messages (webhook, delivery, place);
";
/// How many delivered messages are kept per endpoint, so that they can be resent.
const MAX_DELIVERED: u64 = 10_000;

// These queries run for every message or page. Each uses an index to read only the rows that it
// needs, however large the backlog.

/// Selects a queue's next message. The index is forced because SQLite could prefer `by_delivery`,
/// and would then scan all of the endpoint's pending messages.
const NEXT_MESSAGE: &str = "SELECT * FROM messages INDEXED BY pending
    WHERE webhook = ?1 AND lane = ?2 AND delivery = 'pending' ORDER BY place LIMIT 1";
const FIRST_WAITING_POSITION: &str = "SELECT position FROM messages INDEXED BY by_delivery
    WHERE webhook = ?1 AND delivery = 'pending' AND position > ?2 ORDER BY place LIMIT 1";
/// Removes all but the newest delivered messages.
const PRUNE: &str = "DELETE FROM messages
    WHERE webhook = ?1 AND delivery = 'delivered' AND place <= (
        SELECT place FROM messages WHERE webhook = ?1 AND delivery = 'delivered'
        ORDER BY place DESC LIMIT 1 OFFSET ?2)";
const RETRY_NOW: &str =
    "UPDATE messages SET next_at = 0 WHERE webhook = ?1 AND delivery = 'pending'";
const PAGE: &str =
    "SELECT * FROM messages WHERE webhook = ?1 AND place > ?2 ORDER BY place LIMIT ?3";
const PAGE_BY_DELIVERY: &str = "SELECT * FROM messages
    WHERE webhook = ?1 AND place > ?2 AND delivery = ?4 ORDER BY place LIMIT ?3";
const BY_ID: &str = "SELECT * FROM messages WHERE webhook = ?1 AND id = ?2";

/// The SQLite database of webhook messages. All methods block on disk I/O.
pub struct Outbox(Mutex<Connection>);

/// Why the outbox couldn't be read or written.
#[derive(Debug, thiserror::Error)]
pub enum OutboxError {
    /// The database is unavailable.
    #[error("webhooks.db can't be used: {0}")]
    Database(#[from] rusqlite::Error),
    /// The message with this sequence number has an unknown delivery status.
    #[error(
        "webhooks.db is corrupt at message {0}: move the file away, and the server creates a new one"
    )]
    Corrupt(u64),
}

impl From<OutboxError> for StepError {
    fn from(error: OutboxError) -> Self {
        match error {
            OutboxError::Database(_) => Self::unavailable(error),
            OutboxError::Corrupt(_) => Self::failed(error),
        }
    }
}

impl Outbox {
    /// Opens the database at `path`, creating it if necessary.
    pub fn open(path: &Path) -> Result<Self, OutboxError> {
        let db = Connection::open(path)?;
        db.busy_timeout(std::time::Duration::from_secs(5))?;
        db.execute_batch(SCHEMA)?;
        Ok(Self(Mutex::new(db)))
    }

    /// Registers an endpoint if necessary, and returns its cursor. `delivered` is the position up
    /// to which all messages have been delivered or have failed, possibly on another server.
    pub fn begin(&self, webhook: &str, delivered: u64) -> Result<u64, OutboxError> {
        let mut db = self.db();
        let transaction = db.transaction()?;
        // If delivery has progressed beyond this outbox's cursor, another server has been active
        // since, and has also delivered what is still pending here.
        transaction.execute(
            "UPDATE messages SET delivery = 'delivered' WHERE webhook = ?1 AND delivery = 'pending'
             AND position BETWEEN 1 AND ?2
             AND ?2 > (SELECT cursor FROM webhooks WHERE id = ?1)",
            params![webhook, sql_integer(delivered)],
        )?;
        transaction.execute(
            "INSERT INTO webhooks VALUES (?1, ?2)
             ON CONFLICT (id) DO UPDATE SET cursor = max(cursor, ?2)",
            params![webhook, sql_integer(delivered)],
        )?;
        let cursor = "SELECT cursor FROM webhooks WHERE id = ?1";
        let cursor = transaction.query_row(cursor, [webhook], |row| read_unsigned(row, 0))?;
        transaction.commit()?;
        Ok(cursor)
    }

    /// Handles a rollback of the log. If a cursor is beyond the log's `head`, that entry must be
    /// the rollback, and the cursor is rewound to just before it. Drops the messages of the
    /// abandoned entries, so that none is sent or resent.
    pub fn rewind(&self, head: u64) -> Result<(), OutboxError> {
        let mut db = self.db();
        let transaction = db.transaction()?;
        for sql in [
            "DELETE FROM messages WHERE position >= ?1
             AND webhook IN (SELECT id FROM webhooks WHERE cursor > ?1)",
            "UPDATE webhooks SET cursor = ?1 - 1 WHERE cursor > ?1",
        ] {
            transaction.execute(sql, [sql_integer(head)])?;
        }
        Ok(transaction.commit()?)
    }

    /// Returns the position up to which all messages have been delivered or have failed, or `None`
    /// if this outbox doesn't know the endpoint.
    pub fn delivered_up_to(&self, webhook: &str) -> Result<Option<u64>, OutboxError> {
        let cursor = "SELECT cursor FROM webhooks WHERE id = ?1";
        let cursor =
            self.db().query_row(cursor, [webhook], |row| read_unsigned(row, 0)).optional()?;
        let Some(cursor) = cursor else { return Ok(None) };
        let waiting = self.first_waiting(webhook, 0)?;
        Ok(Some(waiting.map_or(cursor, |position| position.saturating_sub(1))))
    }

    /// Returns the first position after `delivered` that has a pending message. Earlier messages
    /// may be pending too, if a user has resent them.
    pub fn first_waiting(&self, webhook: &str, delivered: u64) -> Result<Option<u64>, OutboxError> {
        let db = self.db();
        let mut statement = db.prepare_cached(FIRST_WAITING_POSITION)?;
        let waiting = statement
            .query_row(params![webhook, sql_integer(delivered)], |row| read_unsigned(row, 0));
        Ok(waiting.optional()?)
    }

    /// Adds messages and moves the cursor, in one transaction.
    pub fn advance(
        &self,
        webhook: &str,
        messages: &[NewMessage],
        cursor: u64,
    ) -> Result<(), OutboxError> {
        let mut db = self.db();
        let transaction = db.transaction()?;
        let updated = transaction.execute(
            "UPDATE webhooks SET cursor = ?2 WHERE id = ?1",
            params![webhook, sql_integer(cursor)],
        )?;
        // The webhook may have been removed since the messages were created.
        for message in messages.iter().filter(|_| updated > 0) {
            insert(&transaction, webhook, message)?;
        }
        transaction.prepare_cached(PRUNE)?.execute(params![webhook, sql_integer(MAX_DELIVERED)])?;
        Ok(transaction.commit()?)
    }

    /// Queues a message, unless it already exists.
    pub(crate) fn put(&self, webhook: &str, message: &NewMessage) -> Result<(), OutboxError> {
        Ok(insert(&self.db(), webhook, message)?)
    }

    /// Deletes a webhook's cursor and messages.
    pub(crate) fn remove(&self, webhook: &str) -> Result<(), OutboxError> {
        let db = self.db();
        db.execute("DELETE FROM messages WHERE webhook = ?1", [webhook])?;
        db.execute("DELETE FROM webhooks WHERE id = ?1", [webhook])?;
        Ok(())
    }

    /// Returns the queues that have messages to deliver.
    pub(crate) fn queues(&self) -> Result<Vec<Queue>, OutboxError> {
        let db = self.db();
        let waiting = "SELECT DISTINCT webhook, lane FROM messages WHERE delivery = 'pending'";
        let mut statement = db.prepare_cached(waiting)?;
        let queue = |row: &Row<'_>| Ok(Queue { webhook: row.get(0)?, lane: row.get(1)? });
        Ok(statement.query_map([], queue)?.collect::<rusqlite::Result<_>>()?)
    }

    /// Returns the queue's next message to deliver.
    pub(crate) fn first(&self, queue: &Queue) -> Result<Option<Message>, OutboxError> {
        let db = self.db();
        let mut statement = db.prepare_cached(NEXT_MESSAGE)?;
        statement.query_and_then([&queue.webhook, &queue.lane], message)?.next().transpose()
    }

    /// Marks a message as delivered, without syncing to disk. If a power failure undoes this, the
    /// message is sent again with the same ID.
    pub(crate) fn delivered(&self, place: u64, last: &str) -> Result<(), OutboxError> {
        let db = self.db();
        let mut statement = db.prepare_cached(
            "UPDATE messages SET delivery = 'delivered', attempts = attempts + 1, last = ?2
             WHERE place = ?1",
        )?;
        db.pragma_update(None, "synchronous", "NORMAL")?;
        let updated = statement.execute(params![sql_integer(place), last]);
        // Restored even after an error, because all other writes must be durable.
        db.pragma_update(None, "synchronous", "FULL")?;
        updated?;
        Ok(())
    }

    /// Records a failed attempt, and schedules the next one for `next_at`. `None` marks the message
    /// as failed.
    pub(crate) fn failed(
        &self,
        place: u64,
        last: &str,
        next_at: Option<u64>,
    ) -> Result<(), OutboxError> {
        let delivery = next_at.map_or(Delivery::Failed, |_| Delivery::Pending);
        self.db().execute(
            "UPDATE messages SET delivery = ?2, attempts = attempts + 1, last = ?3,
             next_at = coalesce(?4, next_at) WHERE place = ?1",
            params![sql_integer(place), delivery.name(), last, next_at.map(sql_integer)],
        )?;
        Ok(())
    }

    /// Makes all of an endpoint's pending messages due immediately.
    pub(crate) fn retry_now(&self, webhook: &str) -> Result<(), OutboxError> {
        self.db().execute(RETRY_NOW, [webhook])?;
        Ok(())
    }

    /// Resets a message to pending. Returns `None` if it doesn't exist.
    pub(crate) fn resend(&self, webhook: &str, id: &str) -> Result<Option<Message>, OutboxError> {
        self.db().execute(
            "UPDATE messages SET delivery = 'pending', attempts = 0, next_at = 0
             WHERE webhook = ?1 AND id = ?2",
            [webhook, id],
        )?;
        self.message(webhook, id)
    }

    /// Returns a webhook's message, or `None` if the outbox doesn't have it.
    pub fn message(&self, webhook: &str, id: &str) -> Result<Option<Message>, OutboxError> {
        let db = self.db();
        let mut statement = db.prepare_cached(BY_ID)?;
        statement.query_and_then([webhook, id], message)?.next().transpose()
    }

    /// Returns up to `limit` messages whose [sequence number](Message::place) is greater than
    /// `after`, oldest first, optionally filtered by status.
    pub fn list(
        &self,
        webhook: &str,
        delivery: Option<Delivery>,
        after: u64,
        limit: u32,
    ) -> Result<Vec<Message>, OutboxError> {
        let db = self.db();
        let after = sql_integer(after);
        match delivery.map(Delivery::name) {
            None => db
                .prepare_cached(PAGE)?
                .query_and_then(params![webhook, after, limit], message)?
                .collect(),
            Some(state) => db
                .prepare_cached(PAGE_BY_DELIVERY)?
                .query_and_then(params![webhook, after, limit, state], message)?
                .collect(),
        }
    }

    /// Returns an endpoint's `limit` newest messages, newest first, optionally filtered by status.
    pub fn newest(
        &self,
        webhook: &str,
        delivery: Option<Delivery>,
        limit: u32,
    ) -> Result<Vec<Message>, OutboxError> {
        let query =
            "SELECT * FROM messages WHERE webhook = ?1 AND delivery = coalesce(?2, delivery)
            ORDER BY place DESC LIMIT ?3";
        let values = params![webhook, delivery.map(Delivery::name), limit];
        self.db().prepare_cached(query)?.query_and_then(values, message)?.collect()
    }

    /// Returns an endpoint's cursor and message counts, which are all zero for an unknown endpoint.
    pub fn queue_status(&self, webhook: &str) -> Result<QueueStatus, OutboxError> {
        let figures = "SELECT coalesce((SELECT cursor FROM webhooks WHERE id = ?1), 0),
            (SELECT count(*) FROM messages WHERE webhook = ?1 AND delivery = 'pending'),
            (SELECT count(*) FROM messages WHERE webhook = ?1 AND delivery = 'failed')";
        let db = self.db();
        let queue_status = db.query_row(figures, [webhook], |row| {
            let cursor = read_unsigned(row, 0)?;
            let pending = read_unsigned(row, 1)?;
            Ok(QueueStatus { cursor, pending, failed: read_unsigned(row, 2)? })
        });
        Ok(queue_status?)
    }

    fn db(&self) -> std::sync::MutexGuard<'_, Connection> {
        // The connection is still usable after a panic.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn insert(db: &Connection, webhook: &str, message: &NewMessage) -> rusqlite::Result<()> {
    let NewMessage { id, kind, position, lane, body } = message;
    // The message exists if the cursor was lost, or if it is announced again.
    let mut statement = db.prepare_cached(
        "INSERT OR IGNORE INTO messages
            (webhook, id, kind, position, lane, body, delivery, attempts, next_at)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, 'pending', 0, 0)",
    )?;
    statement.execute(params![webhook, id, kind, sql_integer(*position), lane, body])?;
    Ok(())
}

/// SQLite has no unsigned integers. Positions and times are small enough.
fn sql_integer(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

fn read_unsigned(row: &Row<'_>, column: usize) -> rusqlite::Result<u64> {
    let stored: i64 = row.get(column)?;
    Ok(u64::try_from(stored).unwrap_or(0))
}

fn message(row: &Row<'_>) -> Result<Message, OutboxError> {
    let place = read_unsigned(row, 0)?;
    let delivery: String = row.get(7)?;
    Ok(Message {
        place,
        webhook: row.get(1)?,
        id: row.get(2)?,
        kind: row.get(3)?,
        position: read_unsigned(row, 4)?,
        lane: row.get(5)?,
        body: row.get(6)?,
        delivery: Delivery::from_name(&delivery).ok_or(OutboxError::Corrupt(place))?,
        attempts: row.get(8)?,
        next_at: read_unsigned(row, 9)?,
        last: row.get(10)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the query plans: with a scan or a sort, lookups would slow down as the backlog grows.
    #[test]
    fn no_look_up_takes_longer_when_more_messages_wait() {
        let directory = tempfile::tempdir().unwrap();
        let outbox = Outbox::open(&directory.path().join("webhooks.db")).unwrap();
        let db = outbox.db();
        for (sql, index) in [
            (NEXT_MESSAGE, "INDEX pending"),
            (PRUNE, "INDEX by_delivery"),
            (FIRST_WAITING_POSITION, "INDEX by_delivery"),
            (PAGE, "INDEX in_order"),
            (PAGE_BY_DELIVERY, "INDEX by_delivery"),
            (BY_ID, "INDEX sqlite_autoindex_messages_1"),
        ] {
            let mut plan = db.prepare(&format!("EXPLAIN QUERY PLAN {sql}")).unwrap();
            let values = vec![None::<i64>; plan.parameter_count()];
            let steps = plan.query_map(rusqlite::params_from_iter(values), |row| row.get(3));
            let steps: Vec<String> = steps.unwrap().collect::<Result<_, _>>().unwrap();
            let is_indexed = |step: &String| step.contains(index) || step.contains("SUBQUERY");
            assert!(steps.iter().all(is_indexed), "{sql}: {steps:?}");
        }
    }
}
