//! Publishes *checkpoints* of the event log: its signed size and Merkle root. A *witness* (a signer
//! or an outside party) cosigns a checkpoint only if it extends the last one it saw, so a
//! compromised server can't show different histories to different parties.
//!
//! In each *round*, the server signs a checkpoint and submits it to all witnesses. It is
//! *witnessed* once more than half of them have cosigned it, and signers use no key without such
//! checkpoints. Each key requires its own number of recent cosignatures, so the server runs another
//! round if a request needs newer ones. If witnesses don't respond, the rest of the server keeps
//! running.
//!
//! External parties get a checkpoint (in receipts, tiles and `/checkpoint`) only after it has been
//! written to disk, where the next start compares it with the log. The server therefore notices if
//! the log has lost entries that external parties know of. Signers get it earlier, because they
//! remember what they cosigned.

mod cache;
mod health;
mod history;
mod policy;
mod port;
mod publish;
mod round;
mod saved;

pub use cache::{CheckpointCache, CheckpointWatch, NewestCheckpoints};
pub use health::Health;
pub use policy::{CosignedCheckpoint, Policy};
pub use port::{CheckpointSigner, CheckpointStore, CosignOutcome, Submission, Witness};
pub use saved::{LogRollbackError, load_saved, load_saved_earlier};

use self::{
    health::{SharedHealth, describe_missing},
    publish::{Item, Publisher},
    round::TrackedWitness,
};
use crate::{Bus, reasons, worker::Worker};
use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};
use strongroom_domain::{KeyId, Reason, governance::ActiveGovernance};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, timeout},
};

/// When checkpoints are made, and how long callers wait for them.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointSettings {
    /// The maximum time between two checkpoints while there are new entries.
    pub every: Duration,
    /// The number of unwitnessed entries that triggers a checkpoint early.
    pub entries: u64,
    /// How long callers wait for a checkpoint that covers their entry.
    pub witness_timeout: Duration,
}

impl Default for CheckpointSettings {
    fn default() -> Self {
        Self {
            every: Duration::from_secs(1),
            entries: 256,
            witness_timeout: Duration::from_secs(5),
        }
    }
}

/// The dependencies of [`Checkpoints::start`].
pub struct CheckpointParts {
    /// Provides the log and the governance configuration.
    pub bus: Bus,
    /// Contains the checkpoint that was saved before the server started.
    pub checkpoint_cache: CheckpointCache,
    /// All configured witnesses. Only those in the governance configuration are contacted.
    pub witnesses: Vec<Arc<dyn Witness>>,
    /// Signs checkpoints with the log's keys.
    pub signer: Arc<dyn CheckpointSigner>,
    /// Persists checkpoints across restarts.
    pub store: Arc<dyn CheckpointStore>,
    /// The timing of rounds.
    pub settings: CheckpointSettings,
}

/// Too few witnesses have cosigned an entry, or not recently enough. Try again later.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}", Reason::from(self.clone()))]
pub struct NotWitnessed {
    /// The entry's position in the log.
    pub position: u64,
    /// Why the entry isn't witnessed yet.
    pub reason: Reason,
}

impl From<NotWitnessed> for Reason {
    fn from(NotWitnessed { position, reason }: NotWitnessed) -> Self {
        reasons::entry_not_witnessed(position, reason)
    }
}

/// The name of the job that publishes checkpoints.
pub const CHECKPOINTS_JOB: &str = "checkpoints";

/// A handle to the job that publishes checkpoints, for waiting on them. Clones share the job.
#[derive(Clone)]
pub struct Checkpoints(Arc<Shared>);

struct Shared {
    bus: Bus,
    checkpoint_cache: CheckpointCache,
    /// The newest checkpoint on disk.
    on_disk: watch::Sender<Option<Arc<CosignedCheckpoint>>>,
    witnesses: Vec<TrackedWitness>,
    signer: Arc<dyn CheckpointSigner>,
    store: Arc<dyn CheckpointStore>,
    settings: CheckpointSettings,
    /// The highest position that a caller waits for.
    wanted_position: AtomicU64,
    /// The number of callers that wait for cosignatures.
    waiting_callers: AtomicUsize,
    /// Wakes the job for an item.
    requests: mpsc::UnboundedSender<Item>,
    started: Instant,
    /// The number of the last round that has begun.
    last_round: AtomicU64,
    health: SharedHealth,
}

impl Checkpoints {
    /// Starts the publishing job on `worker`, and returns a handle to it.
    pub fn start(parts: CheckpointParts, worker: &mut Worker) -> Self {
        let CheckpointParts { bus, checkpoint_cache, witnesses, signer, store, settings } = parts;
        let (requests, requested) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            on_disk: watch::Sender::new(checkpoint_cache.newest()),
            bus,
            checkpoint_cache,
            witnesses: witnesses.into_iter().map(TrackedWitness::new).collect(),
            signer,
            store,
            settings,
            wanted_position: AtomicU64::new(0),
            waiting_callers: AtomicUsize::new(0),
            requests,
            started: Instant::now(),
            last_round: AtomicU64::new(0),
            health: SharedHealth::default(),
        });
        worker.start_with(Publisher(Arc::clone(&shared)), requested);
        Self(shared)
    }

    /// Waits until signers would accept a request that depends on the entry: enough witnesses must
    /// have cosigned it, recently enough to leave time for the request. If necessary, a round
    /// starts immediately, and all waiting callers share it.
    ///
    /// `common_witnesses` is the number of witnesses that any two checkpoints must have in common,
    /// so that two histories of the log can't both have enough cosignatures unless that many
    /// witnesses cheat. `State::required_witness_overlap` returns it for a key. Without a key, it
    /// is 1.
    pub async fn wait_until_witnessed(
        &self,
        position: u64,
        common_witnesses: u16,
    ) -> Result<(), NotWitnessed> {
        let shared = &self.0;
        let requirements = shared.bus.read(|state| {
            let governance = state.governance.in_force().map_err(|refusal| refusal.reason)?;
            Ok::<_, Reason>((
                governance.cosignatures(common_witnesses),
                governance.witnessing.max_age_s,
            ))
        });
        let (needed, max_age_s) =
            requirements.map_err(|reason| NotWitnessed { position, reason })?;
        let now_s = shared.bus.now().micros() / 1_000_000;
        // Signers refuse cosignatures older than `max_age_s`. Leave half of that for the request.
        let since = now_s.saturating_sub(max_age_s / 2);
        let _waiting = Waiting::one(&shared.waiting_callers);
        let is_enough = |newest: &NewestCheckpoints| newest.cosigners(position, since) >= needed;
        if shared.reach(position, shared.checkpoint_cache.subscribe(), is_enough).await? {
            return Ok(());
        }
        let count = shared.checkpoint_cache.subscribe().borrow().cosigners(position, since);
        let reason = describe_missing(count, needed, &shared.health.now().silent);
        Err(shared.not_witnessed(position, reason))
    }

    /// Waits until signers would use the key for a request that depends on the entry.
    pub(crate) async fn wait_for_witnesses(
        &self,
        key: KeyId,
        position: u64,
    ) -> Result<(), NotWitnessed> {
        self.wait_until_witnessed(
            position,
            self.0.bus.read(|state| state.required_witness_overlap(key)),
        )
        .await
    }

    /// Like [`Self::wait_for_witnesses`], for the log's last entry. Returns its position.
    pub(crate) async fn wait_for_witnessed_head(&self, key: KeyId) -> Result<u64, NotWitnessed> {
        let position = self.0.bus.log().head().position.get();
        self.wait_for_witnesses(key, position).await.map(|()| position)
    }

    /// Waits until a checkpoint on disk covers this entry, and returns it for external parties. Its
    /// cosignatures may be old.
    pub async fn publish(&self, position: u64) -> Result<Arc<CosignedCheckpoint>, NotWitnessed> {
        let shared = &self.0;
        let Some(origin) = shared.origin() else {
            return Err(NotWitnessed { position, reason: reasons::log_not_initialized() });
        };
        let covers = |kept: &Option<Arc<CosignedCheckpoint>>| {
            kept.as_ref().is_some_and(|kept| kept.origin == origin && kept.head.size >= position)
        };
        let reached = shared.reach(position, shared.on_disk.subscribe(), covers).await?;
        let published = self.published().filter(|_| reached);
        published.ok_or_else(|| shared.not_witnessed(position, reasons::checkpoint_round_running()))
    }

    /// Waits for a checkpoint of the whole log that mirrors (read replicas) accept, with
    /// cosignatures that are at most `max_age_s` old. On an idle log, witnesses cosign the same
    /// tree again, which proves to a mirror that no witnessed entry is being withheld.
    ///
    /// After [`CheckpointSettings::witness_timeout`], returns an older one if there is any.
    pub async fn renew(&self, max_age_s: u64) -> Option<Arc<CosignedCheckpoint>> {
        let shared = &self.0;
        let policy = shared.bus.read(Policy::for_mirrors).ok()?;
        let position = shared.bus.log().head().position.get();
        let now = shared.bus.now();
        // On a busy log, the very newest checkpoint may always lack the slower witnesses.
        let best = |newest: &NewestCheckpoints| {
            let best = newest.newest_with(policy.needed());
            best.filter(|best| best.origin == policy.origin()).cloned()
        };
        let is_current = |newest: &NewestCheckpoints| {
            best(newest).is_some_and(|best| {
                best.head.size >= position && policy.as_of(&best).plus_seconds(max_age_s) >= now
            })
        };
        // New entries get a round anyway. Counting this caller would cause another one after it.
        let waiting =
            (shared.witnessed_size() >= position).then(|| Waiting::one(&shared.waiting_callers));
        drop(shared.reach(position, shared.checkpoint_cache.subscribe(), is_current).await);
        drop(waiting);
        let checkpoint = best(&shared.checkpoint_cache.subscribe().borrow())?;
        // External parties must never see more than the checkpoint on disk covers.
        self.publish(checkpoint.head.size).await.ok()?;
        Some(checkpoint)
    }

    /// Returns the newest checkpoint on disk.
    pub fn published(&self) -> Option<Arc<CosignedCheckpoint>> {
        self.0.on_disk.borrow().clone()
    }

    /// Returns the checkpoints to carry to an air-gapped signer that has read the log up to
    /// `position`, smallest first. The last ones have the newest cosignature of each witness.
    pub fn for_air_gapped_signer(&self, position: u64) -> Vec<Arc<CosignedCheckpoint>> {
        let checkpoint_cache = &self.0.checkpoint_cache;
        let (newest, _) = checkpoint_cache.subscribe().borrow().after(0);
        let first = newest.front().map_or(u64::MAX, |checkpoint| checkpoint.head.size);
        let earlier = checkpoint_cache
            .earlier(position)
            .into_iter()
            .filter(|checkpoint| checkpoint.head.size < first);
        earlier.chain(newest).collect()
    }

    /// Returns the current status of rounds and witnesses.
    pub fn health(&self) -> Health {
        self.0.health.now()
    }

    /// Returns the witness policy of the current governance configuration. Fails if the log isn't
    /// initialized.
    pub fn policy(&self) -> Result<Arc<Policy>, Reason> {
        self.0.policy()
    }
}

impl Shared {
    /// Returns the log's origin (its name in checkpoints), or `None` until the log is initialized.
    fn origin(&self) -> Option<String> {
        self.bus.read(|state| state.governance.in_force().ok().map(ActiveGovernance::origin))
    }

    fn policy(&self) -> Result<Arc<Policy>, Reason> {
        Policy::current(&self.bus).map(Arc::new)
    }

    /// Returns the number of entries that the newest checkpoint covers.
    fn witnessed_size(&self) -> u64 {
        let newest = self.checkpoint_cache.newest();
        // A checkpoint from before a rollback has another origin.
        let current = newest.filter(|newest| self.origin().as_ref() == Some(&newest.origin));
        current.map_or(0, |newest| newest.head.size)
    }

    /// Starts a round unless `is_enough` already holds. Returns whether it held before the timeout.
    async fn reach<T>(
        &self,
        position: u64,
        mut updates: watch::Receiver<T>,
        is_enough: impl Fn(&T) -> bool,
    ) -> Result<bool, NotWitnessed> {
        let end = self.bus.log().head().position.get();
        if position > end {
            return Err(NotWitnessed { position, reason: reasons::position_past_log_end(end) });
        }
        self.wanted_position.fetch_max(position, Ordering::Relaxed);
        if !is_enough(&updates.borrow()) {
            self.request(Item::Round);
        }
        let reached = timeout(self.settings.witness_timeout, updates.wait_for(is_enough)).await;
        Ok(matches!(reached, Ok(Ok(_))))
    }

    /// Runs an item's next step at once.
    fn request(&self, item: Item) {
        // Fails only if the server is stopping.
        let _ = self.requests.send(item);
    }

    fn not_witnessed(&self, position: u64, reason: Reason) -> NotWitnessed {
        NotWitnessed { position, reason: self.health.now().trouble.unwrap_or(reason) }
    }
}

/// Counts one waiting caller until it is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl<'a> Waiting<'a> {
    fn one(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
