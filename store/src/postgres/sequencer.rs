//! The only session that writes, on its own thread. While a batch is being stored, the next one is
//! prepared if it is large. An append is answered after its commit. After a failed commit the
//! sequencer stops, because nobody knows whether it was made until the log is reopened and verified.
//!
//! The database ends a session that was silent for ten seconds (the lease), and then another server can
//! take over the log. So an idle sequencer sends pings.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use sqlx::Connection;
use sqlx::postgres::PgConnection;
use strongroom_ledger::{Head, TreeHead};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{JoinError, JoinHandle};

use super::batch::{Answers, BatchRows, OutcomesByKey};
use super::commit::replicated;
use super::session::{LEASE, Target, close};
use super::{SequencerState, query, tree};
use crate::append::{AppendError, Appended};
use crate::open::{OpenError, Options};
use crate::read::ReadError;
use crate::tip::{Checked, Tip};
use crate::tree::CompletedHashes;

/// In bytes. The last append of a batch may exceed it.
const BATCH_BYTES: usize = 8 * 1024 * 1024;
/// A batch with fewer appends waits for the previous one, because storing so few takes about as long
/// as storing one.
const MIN_BATCH: usize = 64;
/// How long callers take to continue after an answer. A small batch waits so long for their next
/// requests. Sleeping takes up to twice as long.
const CALLER_PAUSE: Duration = Duration::from_micros(50);
/// How long to wait for the answer to a batch. If the database can't reach us for that long, it has
/// already given the log to another server.
const DATABASE_TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) type AnswerSender = oneshot::Sender<Result<Appended, AppendError>>;

pub(crate) struct Request {
    pub(crate) checked: Checked,
    pub(crate) answer: AnswerSender,
}

/// An error that stops the sequencer for good.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Fatal {
    #[error("PostgreSQL failed, and nobody knows whether the last appends were stored: {0}")]
    Postgres(#[from] sqlx::Error),
    #[error(
        "PostgreSQL didn't answer within a minute: nobody knows whether the last appends were \
         stored"
    )]
    Silent,
    #[error(
        "another server writes to this log now: the database has another head or term than ours"
    )]
    Fenced,
    #[error("{0}")]
    Read(#[from] ReadError),
    #[error("a bug of this program: {0}")]
    Bug(&'static str),
}

pub(crate) struct Sequencer {
    /// The session that writes. `None` while it stores a batch.
    db: Option<PgConnection>,
    /// Reads what the next batch needs to know, meanwhile.
    reader: PgConnection,
    in_flight: Option<InFlight>,
    queue: mpsc::Receiver<Request>,
    heads: watch::Sender<Head>,
    state: Arc<SequencerState>,
    tip: Tip,
    /// The answers of the batch that is being stored, by which repetitions are recognised.
    previous_answers: OutcomesByKey,
    /// The most appends that share one commit.
    max_batch: usize,
    /// The number of this sequencer. The database refuses batches of earlier ones, so a server that
    /// lost the log can't write to it any more.
    term: i64,
    /// How many appends the last stored batch had, until the next batch is taken.
    last_batch: usize,
    /// When the database last answered the session that writes.
    last_contact: Instant,
}

/// A batch that is being stored, and the answers to send afterwards.
struct InFlight {
    storing: JoinHandle<Result<PgConnection, Fatal>>,
    head: Head,
    results: Results,
}

type Results = Vec<(AnswerSender, Result<Appended, AppendError>)>;

/// A batch that is ready to be stored. Its answers are sent after it and all earlier ones were
/// stored.
struct Prepared {
    rows: BatchRows,
    before: Head,
    head: Head,
    tree: TreeHead,
    completed_hashes: CompletedHashes,
    results: Results,
}

enum Event {
    Request(Option<Request>),
    Stored(Result<Result<PgConnection, Fatal>, JoinError>),
    Idle,
}

impl Sequencer {
    /// Takes the lock and a new term, and verifies the end of the log.
    pub(crate) async fn open(
        target: &Target,
        options: &Options,
        queue: mpsc::Receiver<Request>,
        state: Arc<SequencerState>,
    ) -> Result<Self, OpenError> {
        let mut db = target.sequencer().await?;
        // Before the end of the log is verified, so that no earlier sequencer can append after it.
        // Once the term has reached a replica, so has everything that earlier sequencers left.
        let taking = replicated(Box::pin(take_term(&mut db)));
        let taken = tokio::time::timeout(DATABASE_TIMEOUT, taking).await;
        let silent = "PostgreSQL didn't commit within a minute: see whether it has a replica";
        let term = taken.map_err(|_elapsed| OpenError::Unavailable(silent.to_owned()))??;
        let (head, time) = query::verify_tail(&mut db).await?;
        let tree = tree::reopen(&mut db).await?;
        let tip = Tip::new(head, time, tree);
        let (heads, _) = watch::channel(head);
        Ok(Self {
            db: Some(db),
            reader: target.reader().await?,
            in_flight: None,
            queue,
            heads,
            state,
            tip,
            previous_answers: OutcomesByKey::default(),
            max_batch: options.batch.max(1),
            term,
            last_batch: 0,
            last_contact: Instant::now(),
        })
    }

    pub(crate) fn heads(&self) -> watch::Receiver<Head> {
        self.heads.subscribe()
    }

    /// Stores batches until every handle is dropped or something fails.
    pub(crate) async fn run(mut self) {
        match self.store_batches().await {
            Ok(()) => {
                if let Some(db) = self.db {
                    // Everything is stored. The session also ends if this fails.
                    let _ = close(db).await;
                }
            }
            Err(fatal) => {
                self.record_stop(&fatal);
                tracing::error!(reason = %fatal, "the log has stopped; reopen and verify it");
            }
        }
    }

    async fn store_batches(&mut self) -> Result<(), Fatal> {
        loop {
            match self.next_event().await {
                Event::Request(Some(first)) => {
                    let prepared = self.prepare_batch(first).await?;
                    // Record the reason before the batch and its answers are dropped.
                    self.wait_until_stored().await.inspect_err(|fatal| self.record_stop(fatal))?;
                    self.start_storing(prepared)?;
                    // Requests that store nothing could keep us busy while the database hears
                    // nothing.
                    if self.in_flight.is_none() && self.last_contact.elapsed() >= LEASE / 3 {
                        self.ping().await?;
                    }
                }
                Event::Request(None) => return self.wait_until_stored().await,
                Event::Stored(stored) => self.finish_storing(stored)?,
                Event::Idle => self.ping().await?,
            }
        }
    }

    async fn next_event(&mut self) -> Event {
        match &mut self.in_flight {
            Some(in_flight) => tokio::select! {
                biased;
                stored = &mut in_flight.storing => Event::Stored(stored),
                request = self.queue.recv() => Event::Request(request),
            },
            // A third of the lease, so that the database hears from us in time even if a ping is late.
            None => match tokio::time::timeout(LEASE / 3, self.queue.recv()).await {
                Ok(request) => Event::Request(request),
                Err(_) => Event::Idle,
            },
        }
    }

    /// Shows the database that we are alive, and notices if it has ended the session.
    async fn ping(&mut self) -> Result<(), Fatal> {
        let pinging = async {
            if let Some(db) = &mut self.db {
                db.ping().await?;
                self.last_contact = Instant::now();
            }
            self.reader.ping().await
        };
        Ok(tokio::time::timeout(DATABASE_TIMEOUT, pinging).await.map_err(|_| Fatal::Silent)??)
    }

    /// Must be called before answers are dropped, because their receivers look for the reason.
    fn record_stop(&self, fatal: &Fatal) {
        let _ = self.state.stopped.set(fatal.to_string());
    }

    /// Decides about the queued appends, and builds their entries.
    async fn prepare_batch(&mut self, first: Request) -> Result<Prepared, Fatal> {
        let (appends, senders) = self.take_batch(first).await?;
        let decided = tokio::time::timeout(DATABASE_TIMEOUT, self.decide_all(appends)).await;
        match decided.unwrap_or(Err(Fatal::Silent)) {
            Ok((mut prepared, results)) => {
                prepared.results = senders.into_iter().zip(results).collect();
                Ok(prepared)
            }
            Err(fatal) => {
                self.record_stop(&fatal);
                Err(fatal)
            }
        }
    }

    /// Takes the queued requests, which then share one commit. If there are only a few, first waits for
    /// the previous batch, because one commit for everybody is faster than two that take turns.
    async fn take_batch(
        &mut self,
        first: Request,
    ) -> Result<(Vec<Checked>, Vec<AnswerSender>), Fatal> {
        let mut requests = vec![first];
        let min_batch = MIN_BATCH.min(self.max_batch);
        self.take_queued(&mut requests);
        if requests.len() < min_batch {
            self.wait_until_stored().await?;
            self.take_queued(&mut requests);
            let last_batch = std::mem::take(&mut self.last_batch).min(min_batch);
            let mut previous_len = 0;
            // Waits as long as more requests arrive, until there are as many as in the last batch.
            while previous_len < requests.len() && requests.len() < last_batch {
                previous_len = requests.len();
                // This thread has nothing else to do, and Tokio's shortest sleep is a millisecond.
                std::thread::sleep(CALLER_PAUSE);
                self.take_queued(&mut requests);
            }
        }
        Ok(requests.into_iter().map(|request| (request.checked, request.answer)).unzip())
    }

    fn take_queued(&mut self, requests: &mut Vec<Request>) {
        let weights = requests.iter().map(|request| request.checked.weight());
        let mut bytes: usize = weights.sum();
        while requests.len() < self.max_batch && bytes <= BATCH_BYTES {
            let Ok(next) = self.queue.try_recv() else { break };
            bytes += next.checked.weight();
            requests.push(next);
        }
    }

    /// Decides about each append. Returns the batch, and the answer to each caller.
    async fn decide_all(
        &mut self,
        appends: Vec<Checked>,
    ) -> Result<(Prepared, Vec<Result<Appended, AppendError>>), Fatal> {
        let before = self.tip.head;
        let keys = appends.iter().filter_map(|checked| checked.idempotency.as_ref()).collect();
        let previous_answers = std::mem::take(&mut self.previous_answers);
        let mut answers = Answers::look_up(&mut self.reader, previous_answers, keys).await?;
        let mut rows = BatchRows::default();
        let mut results = Vec::with_capacity(appends.len());
        for checked in appends {
            results.push(decide(&mut self.tip, &mut answers, checked, &mut rows)?);
        }
        self.previous_answers = answers.into_new();
        let head = self.tip.head;
        let tree = self.tip.tree_head();
        let completed_hashes = self.tip.completed_hashes();
        Ok((Prepared { rows, before, head, tree, completed_hashes, results: Vec::new() }, results))
    }

    /// Starts to store a batch in one statement, which is one transaction. The previous batch must
    /// be stored.
    fn start_storing(&mut self, prepared: Prepared) -> Result<(), Fatal> {
        let Prepared { rows, before, head, tree, completed_hashes, results } = prepared;
        if rows.is_empty() {
            send_answers(results);
            return Ok(());
        }
        let term = self.term;
        let db = self.db.take();
        let mut db = db.ok_or_else(|| Fatal::Bug("the session that writes is away"))?;
        let storing = tokio::spawn(async move {
            let storing = rows.store(&mut db, term, before, head, tree, &completed_hashes);
            match tokio::time::timeout(DATABASE_TIMEOUT, replicated(Box::pin(storing))).await {
                Ok(Ok(true)) => Ok(db),
                Ok(Ok(false)) => Err(Fatal::Fenced),
                Ok(Err(error)) => Err(error.into()),
                Err(_) => Err(Fatal::Silent),
            }
        });
        self.in_flight = Some(InFlight { storing, head, results });
        Ok(())
    }

    /// Waits until the current batch is stored.
    async fn wait_until_stored(&mut self) -> Result<(), Fatal> {
        let Some(in_flight) = &mut self.in_flight else { return Ok(()) };
        let stored = (&mut in_flight.storing).await;
        self.finish_storing(stored)
    }

    /// Sends the answers of a stored batch.
    fn finish_storing(
        &mut self,
        stored: Result<Result<PgConnection, Fatal>, JoinError>,
    ) -> Result<(), Fatal> {
        let stored = stored.unwrap_or(Err(Fatal::Bug("storing a batch panicked")));
        self.db = Some(stored.inspect_err(|fatal| self.record_stop(fatal))?);
        self.last_contact = Instant::now();
        if let Some(InFlight { head, results, .. }) = self.in_flight.take() {
            self.state.commits.fetch_add(1, Ordering::Relaxed);
            self.last_batch = results.len();
            if head != *self.heads.borrow() {
                self.heads.send_replace(head);
            }
            send_answers(results);
        }
        Ok(())
    }
}

async fn take_term(db: &mut PgConnection) -> Result<i64, sqlx::Error> {
    let (term,): (i64,) = sqlx::query_as("SELECT strongroom_log.take_term()").fetch_one(db).await?;
    Ok(term)
}

fn send_answers(results: Results) {
    for (sender, result) in results {
        // If the caller no longer waits, only the answer is lost.
        let _ = sender.send(result);
    }
}

/// Decides about one append. The inner error is the answer to its caller.
fn decide(
    tip: &mut Tip,
    answers: &mut Answers,
    checked: Checked,
    rows: &mut BatchRows,
) -> Result<Result<Appended, AppendError>, Fatal> {
    if let Some(key) = &checked.idempotency
        && let Err(refused) = key.check(answers.stored(key))
    {
        return Ok(Err(refused));
    }
    let extended = tip.extend(&checked);
    let Ok(appended) = extended else { return Ok(extended) };
    let position = checked.position();
    checked.rows.into_iter().try_for_each(|row| rows.add_entry(row))?;
    if let Some(key) = checked.idempotency {
        answers.add_answer(&key, position);
        rows.add_answer(key, position);
    }
    Ok(Ok(appended))
}
