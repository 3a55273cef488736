//! Runs the checkpoint publisher on an in-memory log with three witnesses.

use super::witness::TestWitness;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use strongroom_commands::checkpoints::{
    CheckpointCache, CheckpointParts, CheckpointSettings, CheckpointSigner, CheckpointStore,
    Checkpoints, CosignedCheckpoint, Witness,
};
use strongroom_commands::worker::{Wakeup, Worker};
use strongroom_commands::{Bus, PortError};
use strongroom_commands_testkit::{BusExt as _, empty_bus};
use strongroom_domain::Network;
use strongroom_domain_testkit::{
    checkpoints::log_keys,
    genesis::{genesis_command, governance_for, policy_for, simulated_signer},
    names::{LOG, clock},
};
use strongroom_eventlog::{LogKeys, LogVerifier, TreeHead};
use tokio::sync::watch;

/// The signers that witness the log. Two of them are enough, unless a key requires more.
const SIGNERS: [u8; 3] = [1, 2, 3];

/// Returns settings under which a round starts only on a caller's request.
pub(crate) fn on_demand() -> CheckpointSettings {
    CheckpointSettings {
        every: Duration::from_hours(1),
        entries: u64::MAX,
        witness_timeout: Duration::from_mins(1),
    }
}

/// The log's keys, with a count of the signatures that they have made.
pub(crate) struct Keys {
    keys: LogKeys,
    signed: AtomicU64,
}

impl Keys {
    pub(crate) fn signature_count(&self) -> u64 {
        self.signed.load(Ordering::SeqCst)
    }
}

impl CheckpointSigner for Keys {
    fn sign(&self, log: &LogVerifier, head: TreeHead) -> Result<String, PortError> {
        assert_eq!(*log, self.keys.verifier());
        self.signed.fetch_add(1, Ordering::SeqCst);
        let now = strongroom_eventlog::Timestamp::from_micros(clock().micros());
        Ok(self.keys.sign(head, now).unwrap().note().to_string())
    }
}

/// Stores the checkpoint in memory, or fails with the error in `broken`.
#[derive(Default)]
pub(crate) struct MemoryCheckpointStore {
    kept: Mutex<Option<String>>,
    pub(crate) earlier: Mutex<Vec<String>>,
    pub(crate) broken: Mutex<Option<String>>,
}

impl MemoryCheckpointStore {
    pub(crate) fn kept(&self) -> Option<String> {
        self.kept.lock().unwrap().clone()
    }
}

impl CheckpointStore for MemoryCheckpointStore {
    fn save(&self, checkpoint: &str) -> Result<(), PortError> {
        if let Some(reason) = self.broken.lock().unwrap().clone() {
            return Err(reason.into());
        }
        *self.kept.lock().unwrap() = Some(checkpoint.to_owned());
        Ok(())
    }

    fn save_earlier(&self, checkpoints: &[&str]) -> Result<(), PortError> {
        *self.earlier.lock().unwrap() = checkpoints.iter().map(ToString::to_string).collect();
        Ok(())
    }
}

/// The running job.
pub(crate) struct Publisher {
    checkpoints: Checkpoints,
    pub(crate) worker: Worker,
}

impl std::ops::Deref for Publisher {
    type Target = Checkpoints;

    fn deref(&self) -> &Checkpoints {
        &self.checkpoints
    }
}

/// A publisher's dependencies. They outlive it, so that tests can restart it.
pub(crate) struct PublisherParts {
    pub(crate) bus: Bus,
    pub(crate) witnesses: Vec<TestWitness>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) store: Arc<MemoryCheckpointStore>,
    pub(crate) checkpoint_cache: CheckpointCache,
    pub(crate) changes: watch::Sender<u64>,
}

impl PublisherParts {
    pub(crate) async fn new() -> Self {
        let keys = log_keys(LOG, 0);
        Self {
            bus: witnessed_bus().await,
            witnesses: SIGNERS.map(|number| TestWitness::new(number, keys.verifier())).into(),
            keys: Arc::new(Keys { keys, signed: AtomicU64::new(0) }),
            store: Arc::default(),
            checkpoint_cache: CheckpointCache::new(None),
            changes: watch::Sender::new(0),
        }
    }

    pub(crate) fn publish(&self, settings: CheckpointSettings) -> Publisher {
        let witness = |witness: &TestWitness| -> Arc<dyn Witness> { Arc::new(witness.clone()) };
        let mut worker = Worker::new(&self.bus);
        worker.wake_on(self.changes.subscribe(), Wakeup::Signers);
        let parts = CheckpointParts {
            bus: self.bus.clone(),
            checkpoint_cache: self.checkpoint_cache.clone(),
            witnesses: self.witnesses.iter().map(witness).collect(),
            signer: Arc::<Keys>::clone(&self.keys),
            store: Arc::<MemoryCheckpointStore>::clone(&self.store),
            settings,
        };
        Publisher { checkpoints: Checkpoints::start(parts, &mut worker), worker }
    }

    /// Waits until the cached checkpoint satisfies `matches`.
    pub(crate) async fn wait_until_shown(
        &self,
        matches: impl Fn(&CosignedCheckpoint) -> bool,
    ) -> Arc<CosignedCheckpoint> {
        let mut updates = self.checkpoint_cache.subscribe();
        let shown = updates
            .wait_for(|shown| shown.newest().is_some_and(|checkpoint| matches(checkpoint)))
            .await;
        Arc::clone(shown.unwrap().newest().unwrap())
    }
}

/// Initializes a log. Each call uses the same genesis command, but at another time, so the logs'
/// hashes differ.
pub(crate) async fn witnessed_bus() -> Bus {
    let bus = empty_bus().await;
    let signers = SIGNERS.map(simulated_signer).into();
    bus.run(genesis_command(governance_for(LOG, signers, policy_for(Vec::new(), [])))).await;
    bus
}

/// Appends one entry and returns its position.
pub(crate) async fn append(bus: &Bus) -> u64 {
    bus.open_account(Network::ETHEREUM_DEV).await;
    bus.log().head().position.get()
}
