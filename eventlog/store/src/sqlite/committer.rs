//! Stores batches through the only connection that writes. A batch has the appends of several
//! callers, which share one transaction and one fsync. After a failed fsync the committer never
//! tries again, because the disk's contents are unknown until the log is reopened and verified.

use rusqlite::{Connection, params};
use strongroom_eventlog::Head;

use super::{WriteLock, query, tree};
use crate::append::Idempotency;
use crate::log::RawOutcome;
use crate::read::ReadError;
use crate::sequencer::{OutcomesByKey, Sequencer};
use crate::sql::integer;
use crate::tip::{CheckedAppend, Row, Tip};

/// Only a batch with a single append is larger.
const MAX_BATCH_BYTES: usize = 8 * 1024 * 1024;

/// SQLite's write-ahead log (WAL) is copied into the database when its entries have about this size. Appends wait
/// meanwhile: with 8 MiB, twice as long. A smaller value would cost more throughput, because each copy needs three fsyncs.
const MAX_WAL_BYTES: usize = 1024 * 1024;

/// Counts for each batch besides its entries, so that the WAL has at most 512 batches.
const BATCH_OVERHEAD: usize = 2 * 1024;

/// An error that stops the log for good.
#[derive(Debug, thiserror::Error)]
enum Fatal {
    #[error("SQLite failed: {0}")]
    Sqlite(#[from] rusqlite::Error),
    #[error("{0}")]
    Read(#[from] ReadError),
}

pub(crate) struct Committer {
    db: Connection,
    /// About how much the WAL has that the database lacks.
    wal_bytes: usize,
    _lock: WriteLock,
}

impl Committer {
    pub(crate) fn new(db: Connection, lock: WriteLock) -> Self {
        db.set_prepared_statement_cache_capacity(32);
        Self { db, wal_bytes: 0, _lock: lock }
    }

    /// Stores batches until the log is closed or something fails. It blocks, so it needs a thread of its own.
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

    /// Stores the queued appends in one transaction with one fsync. A crash before the commit leaves nothing of them.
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
        // A batch without entries doesn't move the head. It may have responses to refused requests.
        if !batch.rows.is_empty() {
            self.set_head(&batch.tip)?;
        }
        self.execute("COMMIT")?;
        let bytes = batch.rows.iter().map(|row| row.entry.len() + row.payload.len());
        self.wal_bytes += bytes.sum::<usize>() + BATCH_OVERHEAD;
        sequencer.confirm(batch);
        Ok(())
    }

    /// Copies the WAL into the database. SQLite calls this a checkpoint, which has nothing to do
    /// with the log's signed checkpoints. Its automatic one wouldn't report a failed fsync.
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
