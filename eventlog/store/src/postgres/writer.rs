//! The only session that writes. It stores each batch in one statement, which is also the transaction, so a crash leaves
//! all of the batch or nothing.
//!
//! The database ends a session that was silent for ten seconds (the lease), and then another server can
//! take over the log. So an idle session sends pings.

use std::time::{Duration, Instant};

use sqlx::postgres::PgConnection;
use sqlx::{Connection, Row as _};
use tokio::time::error::Elapsed;
use tokio::time::timeout;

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

/// Only a batch with a single append is larger.
const MAX_BATCH_BYTES: usize = 8 * 1024 * 1024;

/// A batch with fewer appends waits for more, because storing so few takes about as long as storing one.
const MIN_BATCH: usize = 64;

/// How long callers take to continue after a response. A small batch waits so long for their next
/// requests. Sleeping takes up to twice as long.
const CALLER_PAUSE: Duration = Duration::from_micros(50);

/// How long to wait for the response to a batch. If the database can't reach us for that long, it has
/// already given the log to another server.
const DATABASE_TIMEOUT: Duration = Duration::from_mins(1);

const APPEND: &str = "SELECT strongroom_log.append($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11,
    $12, $13, $14, $15, $16, $17, $18)";

const OUTCOMES: &str =
    "SELECT kept.request_sha256, kept.outcome, kept.position, kept.caller, kept.key
    FROM unnest($1::text[], $2::text[]) AS requested (caller, key)
    JOIN strongroom_log.outcomes AS kept
      ON kept.caller = requested.caller AND kept.key = requested.key";

/// An error that stops the log for good.
#[derive(Debug, thiserror::Error)]
enum WriterError {
    #[error("PostgreSQL failed, and nobody knows whether the last appends were stored: {0}")]
    Postgres(#[from] sqlx::Error),
    #[error(
        "PostgreSQL didn't respond within a minute: nobody knows whether the last appends were \
         stored"
    )]
    Silent(#[from] Elapsed),
    #[error(
        "another server writes to this log now: the database has another head or fencing token than ours"
    )]
    Fenced,
    #[error("{0}")]
    Read(#[from] ReadError),
}

pub(crate) struct WritingSession {
    db: PgConnection,
    /// The number of this session. The database refuses batches of earlier ones, so a server that
    /// lost the log can't write to it any more.
    fencing_token: i64,
    /// The number of appends in the last batch.
    last_batch: usize,
    /// When the database last responded.
    last_contact: Instant,
}

impl WritingSession {
    /// Takes the lock and a new fencing token, and verifies the end of the log.
    pub(crate) async fn open(target: &Target) -> Result<(Self, Tip), OpenError> {
        let mut db = target.sequencer().await?;
        // Before the end of the log is verified, so that no earlier session can append after it.
        // Once the fencing token has reached a replica, so has everything that earlier sessions left.
        let taking =
            sqlx::query_scalar("SELECT strongroom_log.take_fencing_token()").fetch_one(&mut db);
        let taken = timeout(DATABASE_TIMEOUT, replicated(Box::pin(taking))).await;
        let silent = "PostgreSQL didn't commit within a minute: see whether it has a replica";
        let fencing_token =
            taken.map_err(|_elapsed| OpenError::Unavailable(silent.to_owned()))??;
        let tip = query::verified_tip(&mut db).await?;
        Ok((Self { db, fencing_token, last_batch: 0, last_contact: Instant::now() }, tip))
    }

    /// Stores batches until the log is closed or something fails.
    pub(crate) async fn run(mut self, mut sequencer: Sequencer) {
        match self.store_batches(&mut sequencer).await {
            // Everything is stored. The session also ends if this fails.
            Ok(()) => drop(close(self.db).await),
            Err(error) => sequencer.stop(error.to_string()),
        }
    }

    async fn store_batches(&mut self, sequencer: &mut Sequencer) -> Result<(), WriterError> {
        loop {
            // A third of the lease, so that the database hears from us in time even if a ping is late.
            match timeout(LEASE / 3, sequencer.wait()).await {
                Ok(true) => self.store_batch(sequencer).await?,
                Ok(false) => return Ok(()),
                Err(_idle) => {}
            }
            // Appends that store nothing can keep us busy while the database hears nothing. A ping also
            // notices if the database has ended the session.
            if self.last_contact.elapsed() >= LEASE / 3 {
                timeout(DATABASE_TIMEOUT, self.db.ping()).await??;
                self.last_contact = Instant::now();
            }
        }
    }

    async fn store_batch(&mut self, sequencer: &mut Sequencer) -> Result<(), WriterError> {
        self.take_batch(sequencer);
        let known_outcomes = timeout(DATABASE_TIMEOUT, self.outcomes(&sequencer.keys())).await??;
        let batch = sequencer.decide(known_outcomes);
        if !batch.is_empty() {
            if !timeout(DATABASE_TIMEOUT, replicated(Box::pin(self.store(&batch)))).await?? {
                return Err(WriterError::Fenced);
            }
            self.last_contact = Instant::now();
        }
        sequencer.confirm(batch);
        Ok(())
    }

    /// Waits as long as more appends arrive, until there are as many as in the last batch, because one commit for
    /// everybody is faster than two that take turns.
    fn take_batch(&mut self, sequencer: &mut Sequencer) {
        let mut count_before = 0;
        let mut count = sequencer.take_queued(MAX_BATCH_BYTES, CheckedAppend::weight);
        while count_before < count && count < self.last_batch.min(MIN_BATCH) {
            count_before = count;
            // This thread has nothing else to do, and Tokio's shortest sleep is a millisecond.
            std::thread::sleep(CALLER_PAUSE);
            count = sequencer.take_queued(MAX_BATCH_BYTES, CheckedAppend::weight);
        }
        self.last_batch = count;
    }

    /// Looks up the stored responses for these requests, in one query.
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

    /// Returns false, and stores nothing, if the database has another head than the batch follows, or another
    /// server has taken a new fencing token. After an error nobody knows whether the batch was stored.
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

/// One value of each row, because `unnest` needs a list for each column.
fn column<'a, R, T>(rows: &'a [R], value: impl Fn(&'a R) -> T) -> Vec<T> {
    rows.iter().map(value).collect()
}
