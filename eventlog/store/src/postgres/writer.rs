//! The single session that writes to a PostgreSQL log. It runs on the sequencer's thread, and
//! stores the batches that the [`Sequencer`] forms from queued appends. Each batch is one statement
//! and thus one transaction, so a crash leaves all of it or nothing.
//!
//! The session holds a *lease*: the database terminates it after ten idle seconds, so that another
//! server can take over. An idle session therefore sends pings. A *fencing token* keeps a deposed
//! writer from appending. A writer that can't confirm its lease stops, because its server would
//! otherwise keep serving outdated state beside its successor.

use std::sync::Arc;
use std::time::{Duration, Instant};

use sqlx::postgres::PgConnection;
use sqlx::{Connection, Row as _};
use tokio::time::error::Elapsed;
use tokio::time::{sleep, timeout};

use super::commit::replicated;
use super::query;
use super::session::{LEASE, Target, close};
use crate::append::Idempotency;
use crate::open::OpenError;
use crate::read::ReadError;
use crate::sequencer::{Batch, OutcomesByKey, Sequencer};
use crate::sql::integer;
use crate::tip::{CheckedAppend, Tip};
use crate::tree::LeafTile;

/// The size limit of a batch. Only a batch that consists of a single append may exceed it.
const MAX_BATCH_BYTES: usize = 8 * 1024 * 1024;

/// A smaller batch may wait for more appends, because storing this many takes about as long as
/// storing one.
const MIN_BATCH: usize = 64;

/// Roughly how long callers take to submit their next append after a response. A small batch waits
/// this long for them. The actual sleep can take twice as long.
const CALLER_PAUSE: Duration = Duration::from_micros(50);

/// How long to wait for a database that is reachable but doesn't respond, as when it has no replica.
const DATABASE_TIMEOUT: Duration = Duration::from_mins(1);

const APPEND: &str = "SELECT strongroom_log.append($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11,
    $12, $13, $14, $15, $16, $17, $18)";

const OUTCOMES: &str =
    "SELECT kept.request_sha256, kept.outcome, kept.position, kept.caller, kept.key
    FROM unnest($1::text[], $2::text[]) AS requested (caller, key)
    JOIN strongroom_log.outcomes AS kept
      ON kept.caller = requested.caller AND kept.key = requested.key";

/// An error that stops the log permanently.
#[derive(Debug, thiserror::Error)]
enum WriterError {
    #[error("PostgreSQL failed, so the last appends may or may not have been stored: {0}")]
    Postgres(#[from] sqlx::Error),
    #[error(
        "PostgreSQL didn't respond within a minute, so the last appends may or may not have been \
        stored"
    )]
    Timeout(#[from] Elapsed),
    #[error(
        "PostgreSQL no longer confirms our lock, so another server may have taken \
        over, and the last appends may or may not have been stored: check the network"
    )]
    LeaseExpired,
    #[error(
        "another server writes to this log now: the database's head or fencing token differs \
        from ours"
    )]
    Fenced,
    #[error("{0}")]
    Read(#[from] ReadError),
}

/// Distinguishes a slow statement from a lost session, by checking the lock over a second
/// connection. On the session's own connection, a commit that waits for a replica looks the same as
/// a network that drops packets.
struct Lease {
    target: Target,
    /// The process ID of the session in the database.
    backend: i32,
}

impl Lease {
    /// Waits for a statement of the session, for as long as the session still holds the lock.
    async fn guard<T, E: Into<WriterError>>(
        &self,
        statement: impl Future<Output = Result<T, E>>,
    ) -> Result<T, WriterError> {
        let expired = async { while timeout(LEASE, Box::pin(self.is_held())).await == Ok(true) {} };
        tokio::select! {
            biased;
            result = timeout(DATABASE_TIMEOUT, statement) => result?.map_err(Into::into),
            () = expired => Err(WriterError::LeaseExpired),
        }
    }

    /// Waits until another connection can tell whether the lock is held. It sleeps first, so that a
    /// statement of normal duration opens no connection.
    async fn is_held(&self) -> bool {
        loop {
            sleep(LEASE / 5).await;
            if let Ok(is_held) = self.target.holds_lock(self.backend).await {
                return is_held;
            }
        }
    }
}

/// The connection that holds the log's write lock.
pub(crate) struct WritingSession {
    db: PgConnection,
    lease: Arc<Lease>,
    /// This session's sequence number. The database rejects batches with an older token, so a
    /// server that has lost the lock can no longer write.
    fencing_token: i64,
    /// The number of appends in the last batch.
    last_batch: usize,
    /// When the database last responded.
    last_contact: Instant,
}

impl WritingSession {
    /// Takes the write lock and a new fencing token, and verifies the tail of the log.
    pub(crate) async fn open(target: &Target) -> Result<(Self, Tip), OpenError> {
        let silent = "PostgreSQL didn't commit within a minute: check the network, and whether it \
            has a replica";
        let opened = timeout(DATABASE_TIMEOUT, Box::pin(Self::take_over(target))).await;
        opened.map_err(|_elapsed| OpenError::Unavailable(silent.to_owned()))?
    }

    async fn take_over(target: &Target) -> Result<(Self, Tip), OpenError> {
        let mut db = target.sequencer().await?;
        let backend = sqlx::query_scalar("SELECT pg_backend_pid()").fetch_one(&mut db).await?;
        let lease = Arc::new(Lease { target: target.clone(), backend });
        // Fence before verifying the tail, so that no earlier session can append afterward. Once
        // the new token has reached a replica, so has everything that earlier sessions committed.
        let taking =
            sqlx::query_scalar("SELECT strongroom_log.take_fencing_token()").fetch_one(&mut db);
        let fencing_token = replicated(Box::pin(taking)).await?;
        let tip = query::verified_tip(&mut db).await?;
        Ok((Self { db, lease, fencing_token, last_batch: 0, last_contact: Instant::now() }, tip))
    }

    /// Stores batches until the log is closed or an error stops it.
    pub(crate) async fn run(mut self, mut sequencer: Sequencer) {
        match self.store_batches(&mut sequencer).await {
            // Everything is stored, and the session ends even if closing fails.
            Ok(()) => drop(timeout(LEASE, close(self.db)).await),
            Err(error) => sequencer.stop(error.to_string()),
        }
    }

    async fn store_batches(&mut self, sequencer: &mut Sequencer) -> Result<(), WriterError> {
        loop {
            // Wake after a third of the lease, so that even a late ping renews it in time.
            match timeout(LEASE / 3, sequencer.wait()).await {
                Ok(true) => self.store_batch(sequencer).await?,
                Ok(false) => return Ok(()),
                Err(_idle) => {}
            }
            // Check on every iteration: a stream of rejected appends can keep us busy without any
            // database traffic. The ping also detects a session that the database has terminated.
            if self.last_contact.elapsed() >= LEASE / 3 {
                self.lease.guard(self.db.ping()).await?;
                self.last_contact = Instant::now();
            }
        }
    }

    /// Forms, stores and acknowledges one batch.
    async fn store_batch(&mut self, sequencer: &mut Sequencer) -> Result<(), WriterError> {
        self.take_batch(sequencer);
        let lease = Arc::clone(&self.lease);
        let known_outcomes = lease.guard(self.outcomes(&sequencer.keys())).await?;
        let batch = sequencer.decide(known_outcomes);
        if !batch.is_empty() {
            if !lease.guard(replicated(Box::pin(self.store(&batch)))).await? {
                return Err(WriterError::Fenced);
            }
            self.last_contact = Instant::now();
        }
        sequencer.confirm(batch);
        Ok(())
    }

    /// Collects the next batch, waiting while appends keep arriving until there are as many as in
    /// the last batch, up to [`MIN_BATCH`]. One commit for all callers is faster than two groups
    /// that alternate.
    fn take_batch(&mut self, sequencer: &mut Sequencer) {
        let mut count_before = 0;
        let mut count = sequencer.take_queued(MAX_BATCH_BYTES, CheckedAppend::weight);
        while count_before < count && count < self.last_batch.min(MIN_BATCH) {
            count_before = count;
            // Blocking is fine on this dedicated thread, and Tokio's shortest sleep is a
            // millisecond.
            std::thread::sleep(CALLER_PAUSE);
            count = sequencer.take_queued(MAX_BATCH_BYTES, CheckedAppend::weight);
        }
        self.last_batch = count;
    }

    /// Looks up the responses already stored under these idempotency keys, in one query.
    async fn outcomes(&mut self, requests: &[&Idempotency]) -> Result<OutcomesByKey, WriterError> {
        let mut known_outcomes = OutcomesByKey::new();
        if requests.is_empty() {
            return Ok(known_outcomes);
        }
        let query = sqlx::query(OUTCOMES)
            .bind(column(requests, |request| request.caller.as_str()))
            .bind(column(requests, |request| request.key.as_str()));
        for row in query.fetch_all(&mut self.db).await? {
            known_outcomes
                .insert((row.try_get(3)?, row.try_get(4)?), query::outcome_from_row(&row)?);
        }
        Ok(known_outcomes)
    }

    /// Commits `batch`. Returns `false` and stores nothing if the batch doesn't extend the
    /// database's head, or if another server has taken a newer fencing token. After an error, the
    /// batch may or may not have been stored.
    async fn store(&mut self, batch: &Batch) -> Result<bool, sqlx::Error> {
        let Batch { before, tip, rows, outcomes, completed_hashes, .. } = batch;
        let tiles = &completed_hashes.leaf_tiles;
        let subtrees = &completed_hashes.subtrees;
        let payloads = rows.iter().map(|row| std::str::from_utf8(&row.payload));
        let payloads: Vec<_> = payloads.collect::<Result<_, _>>().map_err(std::io::Error::other)?;
        // In the order of the parameters of `append` in `schema.sql`.
        sqlx::query_scalar(APPEND)
            .bind(self.fencing_token)
            .bind(integer(before.position.get()))
            .bind(before.leaf.as_bytes().as_slice())
            .bind(integer(tip.head.position.get()))
            .bind(tip.head.leaf.as_bytes().as_slice())
            .bind(tip.tree_head().root.as_bytes().as_slice())
            .bind(payloads)
            .bind(column(rows, |row| row.entry.as_slice()))
            .bind(column(tiles, |tile| integer(tile.index)))
            .bind(column(tiles, LeafTile::bytes))
            .bind(column(subtrees, |subtree| i16::from(subtree.level)))
            .bind(column(subtrees, |subtree| integer(subtree.index)))
            .bind(column(subtrees, |subtree| subtree.hash.as_bytes().as_slice()))
            .bind(column(outcomes, |response| response.idempotency.caller.as_str()))
            .bind(column(outcomes, |response| response.idempotency.key.as_str()))
            .bind(column(outcomes, |response| response.idempotency.request_sha256.0.as_slice()))
            .bind(column(outcomes, |response| response.idempotency.outcome.as_slice()))
            .bind(column(outcomes, |response| Some(integer(response.position?.get()))))
            .fetch_one(&mut self.db)
            .await
    }
}

/// Collects one field of every row into an array, because `unnest` takes one array per column.
fn column<'a, R, T>(rows: &'a [R], value: impl Fn(&'a R) -> T) -> Vec<T> {
    rows.iter().map(value).collect()
}
