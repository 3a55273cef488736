//! Follows the custody server's log, and copies it to the mirror (a read replica that doesn't trust
//! the server).
//!
//! The invariant is that **the local log contains only witnessed entries,** so nothing that reads
//! it has to check. An entry is *witnessed* once enough witnesses have cosigned a checkpoint that
//! includes it. Each step therefore starts from a checkpoint: it downloads the entries up to it,
//! checks them against its root and its cosignatures, and only then appends them.
//!
//! Anything that a faulty network or an overloaded server could also cause is retried, and makes
//! the mirror stale if it lasts. A second history, or a witnessed entry that breaks a rule, halts it.

use std::{
    fs,
    io::{BufReader, BufWriter, Seek as _},
    sync::Arc,
    time::Duration,
};

use strongroom_api::application::{ContradictionKind, MirrorStatus};
use strongroom_chains::{InvalidEntry, verify_next};
use strongroom_commands::{
    Bus,
    bus::{Replica, ReplicationError},
    checkpoints::{CosignedCheckpoint, Policy},
};
use strongroom_domain::{Digest, Reason, RecordedEntry, State, Stream, Timestamp};
use strongroom_eventlog::{
    ChainError, Checkpoint, Frontier, HashChain, Note, Position, TreeHead,
    export::{ExportError, ExportReader, ExportWriter, RawEntry},
    leaf_hash,
};
use strongroom_follower::{AskError, Client};
use strongroom_secrets::{IfExists, free_disk_bytes, write_durably};
use strongroom_service::clock;
use strongroom_store::{frontier, tree_head};
use tempfile::{SpooledTempFile, spooled_tempfile_in};
use tokio::{
    sync::watch,
    task::block_in_place,
    time::{Instant, sleep, sleep_until},
};

use crate::{data_directory::DataDirectory, reasons};

/// The longest long poll, in seconds. Witnesses renew cosignatures that are older than this, so on an
/// idle log they cosign at least every 30 seconds.
const MAX_WAIT_S: u64 = 15;
/// The minimum time between two steps, each of which costs the server a round of cosignatures.
const STEP_INTERVAL: Duration = Duration::from_millis(100);
/// The pause after a failed step.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// While the server is unavailable, the pause is at most the outage so far divided by this. Forwarded
/// writes wait for the next step, so a longer one would prolong every failover.
const OUTAGE_DIVISOR: u32 = 20;
/// Downloaded entries beyond this many bytes wait for their verdict on disk.
const SPOOL_MEMORY_BYTES: usize = 4 << 20;
/// A download is abandoned before it leaves less disk space than this.
const MIN_FREE_BYTES: u64 = 256 << 20;
/// An append ends at this many entries, or with the entry that takes it past [`BATCH_BYTES`].
const BATCH_ENTRIES: usize = 256;
const BATCH_BYTES: usize = 1 << 20;

/// The custody server's checkpoints and entries, as it chooses to serve them.
pub trait LogFeed: Send + Sync {
    /// See [`Client::next_checkpoint`].
    fn next_checkpoint(
        &self,
        after: u64,
        wait_s: u64,
    ) -> impl Future<Output = Result<String, AskError>> + Send;
    /// Returns a page of the entries after position `after`, without waiting for new ones.
    fn entries(&self, after: u64) -> impl Future<Output = Result<Vec<RawEntry>, AskError>> + Send;
}

impl LogFeed for Client {
    async fn next_checkpoint(&self, after: u64, wait_s: u64) -> Result<String, AskError> {
        Self::next_checkpoint(self, after, wait_s).await
    }

    async fn entries(&self, after: u64) -> Result<Vec<RawEntry>, AskError> {
        Self::entries(self, after, 0).await
    }
}

/// The only writer of a mirror's log and status. It needs a multi-threaded Tokio runtime.
pub struct LogFollower<F> {
    server: F,
    replica: Replica,
    directory: DataDirectory,
    genesis: Digest,
    /// The number of the last rollback that the operator has accepted, or 0.
    rollback: u32,
    status: watch::Sender<MirrorStatus>,
}

/// Why a step failed.
enum Setback {
    /// The next step may succeed.
    Retry(Reason),
    /// The server has served false entries. Like `Retry`, but opens an alert at once.
    FalseEntries(Reason),
    /// The operator must investigate.
    Halt(Reason),
    /// The mirror's own files can't be used, so the process must exit.
    Fatal(anyhow::Error),
}

impl From<AskError> for Setback {
    fn from(error: AskError) -> Self {
        Self::Retry(reasons::upstream_unavailable().with_diagnostic(error))
    }
}

fn fatal(error: impl Into<anyhow::Error>) -> Setback {
    Setback::Fatal(error.into())
}

fn invalid_entry(error: impl std::fmt::Display) -> Setback {
    Setback::FalseEntries(reasons::served_entry_invalid().with_diagnostic(error))
}

fn unwitnessed(cause: Reason) -> Setback {
    Setback::Retry(reasons::served_checkpoint_unwitnessed(cause))
}

/// A checkpoint with enough cosignatures.
struct Witnessed {
    checkpoint: CosignedCheckpoint,
    as_of: Timestamp,
}

impl Witnessed {
    /// Verifies a signed note against the log's keys and witnesses in `state`.
    /// `state` must include the rollback with the number `rollback`, or a later one.
    fn verify(state: &State, note: &str, rollback: u32) -> Result<Self, Reason> {
        let governance = state.governance.in_force().map_err(|refusal| refusal.reason)?;
        if governance.rollbacks < rollback {
            return Err(reasons::served_history_abandoned(rollback));
        }
        let policy = Policy::for_mirrors(state)?;
        let checkpoint = policy.verify_witnessed(note)?;
        Ok(Self { as_of: policy.as_of(&checkpoint), checkpoint })
    }
}

impl<F: LogFeed> LogFollower<F> {
    /// Creates a follower, with the status that the last process left behind.
    ///
    /// # Errors
    ///
    /// Fails if the mirror's files can't be read, or belong to a log other than `genesis`.
    pub async fn open(
        server: F,
        replica: Replica,
        directory: DataDirectory,
        genesis: Digest,
    ) -> anyhow::Result<Self> {
        let log = replica.bus().log();
        let first = log.read_from(Position::FIRST, 1).await?;
        anyhow::ensure!(
            first.first().is_none_or(|record| record.leaf() == genesis),
            "{} has the copy of another log than `genesis` names: use another data directory",
            directory.path().display()
        );
        let halted = directory.halt_reason()?;
        let halted = halted.map(|reason| reasons::halted_before_restart().with_diagnostic(reason));
        let status = watch::Sender::new(MirrorStatus { halted, ..MirrorStatus::default() });
        // If this checkpoint is unusable, the first step brings another.
        let saved = fs::read_to_string(directory.checkpoint()).unwrap_or_default();
        let rollback = directory.accepted_rollback()?;
        let this = Self { server, replica, directory, genesis, rollback, status };
        if let Ok(witnessed) = this.bus().read(|state| Witnessed::verify(state, &saved, rollback))
            && let head = witnessed.checkpoint.head
            && tree_head(log.as_ref(), head.size).await.is_ok_and(|own| own == head)
        {
            this.publish(witnessed);
        }
        Ok(this)
    }

    /// Returns the bus, which has the state after the last published entry.
    pub const fn bus(&self) -> &Bus {
        self.replica.bus()
    }

    /// Returns a channel with the mirror's status.
    pub fn status(&self) -> watch::Receiver<MirrorStatus> {
        self.status.subscribe()
    }

    /// Follows the log until the mirror's files fail. After a halt, it never returns, so that the
    /// process keeps alerting and serving proofs.
    pub(crate) async fn run(mut self, max_staleness_s: u64) -> anyhow::Error {
        // The first request doesn't long-poll, so that a restart promptly ends staleness.
        let mut wait_s = 0;
        let mut outage_start = None;
        loop {
            if self.status.borrow().halted.is_some() {
                return std::future::pending().await;
            }
            let started = Instant::now();
            match self.step(wait_s).await {
                Ok(true) => (wait_s, outage_start) = (MAX_WAIT_S.min(max_staleness_s / 4), None),
                Ok(false) => {
                    wait_s = 0;
                    let outage = outage_start.get_or_insert_with(Instant::now).elapsed();
                    sleep(self.retry_pause(outage)).await;
                }
                Err(error) => return error,
            }
            sleep_until(started.checked_add(STEP_INTERVAL).unwrap_or(started)).await;
        }
    }

    /// Returns the pause after a failed step, if steps have failed for the duration `outage`.
    fn retry_pause(&self, outage: Duration) -> Duration {
        let is_outage = |reason: &Reason| reason.code() == reasons::upstream_unavailable::CODE;
        if self.status.borrow().trouble.as_ref().is_some_and(is_outage) {
            RETRY_PAUSE.min(outage / OUTAGE_DIVISOR)
        } else {
            RETRY_PAUSE
        }
    }

    /// Retries until one step has succeeded. Fails if the mirror halts first.
    pub(crate) async fn catch_up(&mut self) -> anyhow::Result<()> {
        while !self.step(0).await? {
            if let Some(reason) = &self.status.borrow().halted {
                anyhow::bail!("{reason}");
            }
            sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Advances to the server's next checkpoint, waiting up to `wait_s` seconds for new entries.
    /// Returns whether that succeeded. If not, the status has the reason.
    ///
    /// # Errors
    ///
    /// Fails if the mirror's own files can't be used.
    pub async fn step(&mut self, wait_s: u64) -> anyhow::Result<bool> {
        let (note, result) = match self.server.next_checkpoint(self.size(), wait_s).await {
            Ok(note) => {
                let result = self.advance(&note).await;
                (note, result)
            }
            Err(error) => (String::new(), Err(error.into())),
        };
        if let Err(Setback::FalseEntries(cause)) = &result {
            let reason = reasons::served_entries_false(cause.clone());
            self.status.borrow().contradictions.record(ContradictionKind::Entries, reason);
        }
        match result {
            Ok(()) => return Ok(true),
            Err(Setback::Retry(reason) | Setback::FalseEntries(reason)) => {
                if self.status.borrow().trouble.as_ref() != Some(&reason) {
                    tracing::warn!(%reason, "can't follow the log");
                }
                self.status.send_modify(|status| status.trouble = Some(reason));
            }
            Err(Setback::Halt(reason)) => {
                tracing::error!(%reason, "halted");
                // Recorded first, so that a crash can't undo a halt that was already reported.
                let recorded =
                    block_in_place(|| self.directory.record_halt(&reason.to_string(), &note));
                self.status.send_modify(|status| status.halted = Some(reason));
                recorded?;
            }
            Err(Setback::Fatal(error)) => return Err(error),
        }
        Ok(false)
    }

    fn size(&self) -> u64 {
        self.bus().log().head().position.get()
    }

    async fn advance(&mut self, note: &str) -> Result<(), Setback> {
        let claimed = claimed_head(note)?;
        let own = self.size();
        let witnessed = self.bus().read(|state| Witnessed::verify(state, note, self.rollback));
        let witnessed = if claimed.size > own {
            // The new entries may change the witnesses. Finding out takes a copy of the state.
            let trial = witnessed.is_err().then(|| self.bus().read(State::clone));
            let (mut spool, mut trial) = self.download(claimed, trial).await?;
            // A new key can raise the number of cosignatures that these very entries need.
            if trial.is_none() && block_in_place(|| changes_keys(&mut spool))? {
                (spool, trial) =
                    self.download(claimed, Some(self.bus().read(State::clone))).await?;
            }
            let witnessed =
                trial.map_or(witnessed, |state| Witnessed::verify(&state, note, self.rollback));
            let witnessed = witnessed.map_err(unwitnessed)?;
            self.append(spool).await?;
            witnessed
        } else {
            self.compare(claimed, witnessed).await?
        };
        let text = witnessed.checkpoint.text.clone();
        self.publish(witnessed);
        // A crash before this write leaves an older checkpoint, which the log still extends.
        let path = self.directory.checkpoint();
        block_in_place(|| write_durably(&path, text.as_bytes(), IfExists::Replace)).map_err(fatal)
    }

    /// Compares the log with a checkpoint that covers no new entries, and returns the checkpoint if
    /// it confirms the whole log.
    async fn compare(
        &self,
        claimed: TreeHead,
        witnessed: Result<Witnessed, Reason>,
    ) -> Result<Witnessed, Setback> {
        let log = self.bus().log();
        if tree_head(log.as_ref(), claimed.size).await.map_err(fatal)? != claimed {
            // A rollback changes the log's origin, so its checkpoints don't verify here.
            let fork =
                if witnessed.is_ok() { reasons::witnessed_fork } else { reasons::served_fork };
            return Err(Setback::Halt(fork(claimed.size)));
        }
        let witnessed = witnessed.map_err(unwitnessed)?;
        if claimed.size < self.size() {
            let reason = reasons::served_checkpoint_outdated(claimed.size, self.size());
            return Err(Setback::Retry(reason));
        }
        Ok(witnessed)
    }

    /// Downloads the entries that extend the log to `claimed`, and checks that they yield its root.
    /// `trial` is an optional scratch copy of the state, against which they are verified and to
    /// which they are applied.
    async fn download(
        &self,
        claimed: TreeHead,
        trial: Option<State>,
    ) -> Result<(SpooledTempFile, Option<State>), Setback> {
        let log = self.bus().log();
        let spool = spooled_tempfile_in(SPOOL_MEMORY_BYTES, self.directory.path());
        let mut download = Download {
            genesis: self.genesis,
            published: self.size(),
            chain: HashChain::resume(log.head()),
            tree: frontier(log.as_ref()).await.map_err(fatal)?,
            trial,
            spool: ExportWriter::new(BufWriter::new(spool)),
        };
        while let served = download.tree.size()
            && served < claimed.size
        {
            // An unwitnessed checkpoint can claim any size, and the server can invent entries for it.
            let free_bytes = free_disk_bytes(self.directory.path());
            if free_bytes.is_some_and(|free_bytes| free_bytes < MIN_FREE_BYTES) {
                return Err(Setback::Retry(reasons::mirror_disk_full(served, claimed.size)));
            }
            let mut page = self.server.entries(served).await?;
            if page.is_empty() {
                return Err(Setback::Retry(reasons::served_entries_missing(claimed.size, served)));
            }
            page.truncate(
                usize::try_from(claimed.size.saturating_sub(served)).unwrap_or(usize::MAX),
            );
            block_in_place(|| page.iter().try_for_each(|entry| download.add(entry)))?;
        }
        if download.tree.head() != claimed {
            return Err(Setback::FalseEntries(reasons::served_entries_unwitnessed(claimed.size)));
        }
        let spool = download.spool.finish().map_err(fatal)?;
        let mut spool = spool.into_inner().map_err(|error| fatal(error.into_error()))?;
        spool.rewind().map_err(fatal)?;
        Ok((spool, download.trial))
    }

    /// Appends witnessed entries. A crash leaves some of them, which are witnessed too.
    async fn append(&mut self, spool: SpooledTempFile) -> Result<(), Setback> {
        let mut entries = ExportReader::new(BufReader::new(spool));
        loop {
            let (mut batch, mut bytes) = (Vec::new(), 0_usize);
            while batch.len() < BATCH_ENTRIES
                && bytes < BATCH_BYTES
                && let Some(entry) = entries.next().transpose().map_err(fatal)?
            {
                bytes = bytes.saturating_add(entry.payload.len());
                batch.push(entry);
            }
            if batch.is_empty() {
                return Ok(());
            }
            self.replica.extend(batch).await.map_err(|error| match error {
                ReplicationError::Invalid(InvalidEntry::Violation(violation)) => {
                    Setback::Halt(reasons::witnessed_entry_unlawful().with_diagnostic(violation))
                }
                // A newer version may have written it, in which case an upgrade is all it takes.
                ReplicationError::Invalid(error) => invalid_entry(error),
                ReplicationError::Stopped(_) => fatal(error),
            })?;
        }
    }

    fn publish(&self, Witnessed { checkpoint, as_of }: Witnessed) {
        // A time in the future would keep the mirror current after the feed has stopped.
        let as_of = as_of.min(clock::now());
        self.status.send_modify(|status| {
            status.checkpoint = Some(Arc::new(checkpoint));
            status.as_of = status.as_of.max(Some(as_of));
            status.trouble = None;
        });
    }
}

/// Returns whether a downloaded entry has an event of a key, and rewinds the download.
fn changes_keys(spool: &mut SpooledTempFile) -> Result<bool, Setback> {
    let mut has_key_event = false;
    for raw in ExportReader::new(BufReader::new(&mut *spool)) {
        let streams =
            RecordedEntry::streams(&raw.map_err(fatal)?.payload).map_err(invalid_entry)?;
        has_key_event |= streams.iter().any(|stream| matches!(stream, Stream::Key(_)));
    }
    spool.rewind().map_err(fatal)?;
    Ok(has_key_event)
}

/// Reads the tree head of a signed note, without verifying it.
fn claimed_head(note: &str) -> Result<TreeHead, Setback> {
    let checkpoint =
        note.parse::<Note>().ok().and_then(|note| note.text().parse::<Checkpoint>().ok());
    let head = checkpoint.map(|checkpoint| checkpoint.head()).filter(|head| head.size > 0);
    head.ok_or_else(|| Setback::Retry(reasons::served_checkpoint_malformed()))
}

/// Entries that aren't known to be witnessed yet.
struct Download {
    genesis: Digest,
    /// The number of entries in the mirror's log.
    published: u64,
    chain: HashChain,
    tree: Frontier,
    trial: Option<State>,
    spool: ExportWriter<BufWriter<SpooledTempFile>>,
}

impl Download {
    fn add(&mut self, raw: &RawEntry) -> Result<(), Setback> {
        let leaf = leaf_hash(&raw.entry);
        if self.tree.size() == 0 && leaf != self.genesis {
            return Err(Setback::Retry(reasons::served_genesis_differs(leaf)));
        }
        self.chain.extend(&raw.entry, &raw.payload).map_err(|error| {
            let is_next = self.tree.size() == self.published;
            if is_next && matches!(error, ChainError::PrevMismatch { .. }) {
                Setback::Halt(reasons::served_fork(self.published))
            } else {
                invalid_entry(error)
            }
        })?;
        if let Some(state) = &mut self.trial {
            let recorded = verify_next(state, raw).map_err(invalid_entry)?;
            state.evolve(&recorded).map_err(invalid_entry)?;
        }
        self.tree.push(leaf, |_, _, _| ());
        self.spool.write(&raw.entry, &raw.payload).map_err(|error| {
            if matches!(error, ExportError::Io(_)) { fatal(error) } else { invalid_entry(error) }
        })
    }
}
