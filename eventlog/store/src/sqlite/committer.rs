//! The single writer of a SQLite log. It runs on the sequencer's thread, and stores the batches
//! that the [`Sequencer`] forms from queued appends, each with one transaction and one fsync.
//!
//! A failed fsync is never retried, because the contents of the disk are unknown until the log is
//! reopened and verified.

use rusqlite::{Connection, params};
use strongroom_eventlog::Head;

use super::{WriteLock, query, segments, tree};
use crate::{
    append::Idempotency,
    log::RawOutcome,
    read::ReadError,
    sequencer::{OutcomesByKey, Sequencer},
    sql::integer,
    tip::{CheckedAppend, Row, Tip},
};

/// The size limit of a batch. Only a batch that consists of a single append may exceed it.
const MAX_BATCH_BYTES: usize = 8 * 1024 * 1024;

/// The write-ahead log (WAL) is checkpointed once its entries reach about this size.
///
/// Appends stall during a checkpoint, twice as long at 8 MiB. A smaller value would cost
/// throughput, because each checkpoint takes three fsyncs.
const MAX_WAL_BYTES: usize = 1024 * 1024;

/// Bytes added to the WAL estimate for every batch, which limits the WAL to about 512 batches.
const BATCH_OVERHEAD: usize = 2 * 1024;

/// An error that stops the log permanently.
#[derive(Debug, thiserror::Error)]
enum Fatal {
    #[error("SQLite failed: {0}")]
    Sqlite(#[from] rusqlite::Error),
    #[error("{0}")]
    Read(#[from] ReadError),
}

/// Owns the only writing connection, and the lock that excludes other processes.
pub(crate) struct Committer {
    db: Connection,
    /// An estimate of the bytes written to the WAL since the last checkpoint.
    wal_bytes: usize,
    _lock: WriteLock,
}

impl Committer {
    pub(crate) fn new(db: Connection, lock: WriteLock) -> Self {
        db.set_prepared_statement_cache_capacity(32);
        Self { db, wal_bytes: 0, _lock: lock }
    }

    /// Stores batches until the log is closed or an error stops it. This blocks, so it needs a
    /// dedicated thread.
    pub(crate) fn run(mut self, mut sequencer: Sequencer) {
        while sequencer.wait_blocking() {
            if let Err(fatal) = self.store_batch(&mut sequencer) {
                return sequencer.stop(fatal.to_string());
            }
        }
        if let Err(fatal) = self.checkpoint() {
            sequencer.stop(fatal.to_string());
        }
    }

    /// Stores the queued appends in one transaction with one fsync. A crash before the commit
    /// leaves none of them.
    fn store_batch(&mut self, sequencer: &mut Sequencer) -> Result<(), Fatal> {
        if self.wal_bytes > MAX_WAL_BYTES {
            self.checkpoint()?;
        }
        sequencer.take_queued(MAX_BATCH_BYTES, CheckedAppend::weight);
        self.execute("BEGIN IMMEDIATE")?;
        let mut known_outcomes = OutcomesByKey::new();
        for request in sequencer.keys() {
            let stored = query::outcome(&self.db, &request.caller, &request.key)?;
            known_outcomes.extend(stored.map(|stored| (request.name(), stored)));
        }
        let batch = sequencer.decide(known_outcomes);
        self.insert_entries(&batch.rows)?;
        batch.outcomes.iter().try_for_each(|outcome| self.insert_outcome(outcome))?;
        tree::store(&self.db, &batch.completed_hashes)?;
        // A batch without entries doesn't move the head, but may store responses to refused
        // requests.
        if !batch.rows.is_empty() {
            self.set_head(&batch.tip)?;
            segments::seal(&self.db, batch.tip.head.position)?;
        }
        self.execute("COMMIT")?;
        let bytes = batch.rows.iter().map(|row| row.entry.len() + row.payload.len());
        self.wal_bytes += bytes.sum::<usize>() + BATCH_OVERHEAD;
        sequencer.confirm(batch);
        Ok(())
    }

    /// Runs a WAL checkpoint, which is unrelated to the log's signed checkpoints. We do this
    /// explicitly because SQLite's automatic checkpoint wouldn't report a failed fsync.
    fn checkpoint(&mut self) -> Result<(), Fatal> {
        self.wal_bytes = 0;
        self.db.query_row("PRAGMA wal_checkpoint(PASSIVE)", [], |_| Ok(()))?;
        Ok(())
    }

    fn insert_outcome(&self, response: &RawOutcome) -> Result<(), Fatal> {
        let Idempotency { caller, key, request_sha256, outcome } = &response.idempotency;
        let position = response.position.map(|position| integer(position.get()));
        self.db
            .prepare_cached("INSERT INTO outcomes VALUES (?1, ?2, ?3, ?4, ?5)")?
            .execute(params![caller, key, request_sha256.as_bytes(), outcome, position])?;
        Ok(())
    }

    fn insert_entries(&self, rows: &[Row]) -> Result<(), Fatal> {
        let mut statement = self.db.prepare_cached("INSERT INTO entries VALUES (?1, ?2, ?3)")?;
        for row in rows {
            statement.execute(params![integer(row.head.position.get()), row.entry, row.payload])?;
        }
        Ok(())
    }

    fn set_head(&self, tip: &Tip) -> Result<(), Fatal> {
        let Head { position, leaf } = tip.head;
        let root = tip.tree_head().root;
        let changed = self
            .db
            .prepare_cached("UPDATE head SET position = ?1, leaf = ?2, root = ?3 WHERE id = 1")?
            .execute(params![integer(position.get()), leaf.as_bytes(), root.as_bytes()])?;
        if changed == 1 {
            Ok(())
        } else {
            Err(ReadError::corrupt(position, "the head row is missing").into())
        }
    }

    fn execute(&self, sql: &str) -> Result<(), Fatal> {
        self.db.prepare_cached(sql)?.execute([])?;
        Ok(())
    }
}
