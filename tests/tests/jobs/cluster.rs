//! A fixture for the tests of background jobs: real signers that follow a test's log, and the
//! server jobs that talk to them (checkpoints, health checks, key ceremonies and proofs of
//! possession).

use super::faults::{Faults, FaultyLog, NoResponse};
use super::nodes::{ETHEREUM, LITECOIN, OPTIMISM};
use super::signers::{NewSigner, RunningSigner};
use super::{clock, until};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use strongroom_commands::ceremony::Ceremonies;
use strongroom_commands::checkpoints::{
    CheckpointCache, CheckpointParts, CheckpointSettings, CheckpointSigner, CheckpointStore,
    Checkpoints, Policy,
};
use strongroom_commands::proof::Proofs;
use strongroom_commands::signers::{HeadSigner, SignerCopies, SignerHealth, Signers};
use strongroom_commands::worker::{Wakeup, Worker};
use strongroom_commands::{Bus, PortError};
use strongroom_commands_testkit::{BusExt as _, TestWallet, server_key, withdrawal_policy};
use strongroom_domain::governance::{Enrollment, TlsPublicKey};
use strongroom_domain::key::{PossessionStatus, Protocol};
use strongroom_domain::wallet::Tier;
use strongroom_domain::{Bytes, KeyId, SignerId};
use strongroom_domain_testkit::checkpoints::log_keys;
use strongroom_eventlog::{LogKeys, LogVerifier, Position, TreeHead};
use strongroom_store::ReadLog as _;

/// Signs checkpoints with the log's keys, and keeps the latest one that witnesses have cosigned.
struct LogSigner {
    keys: LogKeys,
    kept: Mutex<Option<String>>,
    faults: Arc<Faults>,
}

impl CheckpointSigner for LogSigner {
    fn sign(&self, _: &LogVerifier, head: TreeHead) -> Result<String, PortError> {
        Ok(self.keys.sign(head, clock()).unwrap().note().to_string())
    }
}

/// No job needs these signatures, and signers ignore a wrong one.
impl HeadSigner for LogSigner {
    fn sign_head(&self, _: &Bytes, _: &str) -> Result<Bytes, PortError> {
        Ok(Bytes::default())
    }
}

impl CheckpointStore for LogSigner {
    fn save(&self, checkpoint: &str) -> Result<(), PortError> {
        let keep = || *self.kept.lock().unwrap() = Some(checkpoint.to_owned());
        self.faults.call_blocking(keep).map_err(|_: NoResponse| "no response".into())
    }

    fn save_earlier(&self, _: &[&str]) -> Result<(), PortError> {
        Ok(())
    }
}

/// Running signers, which also witness the log.
pub(crate) struct SignerCluster {
    /// The bus that initialized the log. A scenario opens another one after each crash.
    pub(crate) bus: Bus,
    signers: Vec<RunningSigner>,
    log_signer: Arc<LogSigner>,
}

impl SignerCluster {
    /// Initializes the log with two signers, and starts them.
    pub(crate) async fn new(log: &FaultyLog) -> Self {
        Self::with_signers(log, ["signer 1", "signer 2"].map(NewSigner::create).into(), Vec::new())
            .await
    }

    /// Like [`Self::new`], with these connected and air-gapped signers.
    pub(crate) async fn with_signers(
        log: &FaultyLog,
        new: Vec<NewSigner>,
        offline: Vec<Enrollment>,
    ) -> Self {
        let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
        let enrollments = new.iter().map(NewSigner::enrollment).chain(offline).collect();
        bus.initialize_with(enrollments, withdrawal_policy(&[LITECOIN, ETHEREUM, OPTIMISM])).await;
        let genesis = log.read_from(Position::FIRST, 1).await.unwrap()[0].leaf();
        let server = TlsPublicKey(server_key().public_key());
        let mut signers = Vec::new();
        for signer in new {
            signers.push(signer.start(server, genesis, &log.faults).await);
        }
        let keys = log_keys(bus.log_id(), 0);
        let faults = Arc::clone(&log.faults);
        let log_signer = Arc::new(LogSigner { keys, kept: Mutex::default(), faults });
        Self { bus, signers, log_signer }
    }

    /// Starts the jobs that work with signers, except `transfers`.
    pub(crate) fn start(&self, bus: &Bus, worker: &mut Worker) -> (Signers, Checkpoints) {
        let endpoints = self.signers.iter().map(RunningSigner::endpoint).collect();
        let checkpoint_cache = CheckpointCache::new(None);
        let head_signer: Arc<dyn HeadSigner> = Arc::<LogSigner>::clone(&self.log_signer);
        let signers = Signers::start(
            bus,
            &server_key(),
            endpoints,
            &checkpoint_cache,
            &head_signer,
            [].into(),
        );
        worker.wake_on(signers.changes(), Wakeup::Signers);
        let parts = CheckpointParts {
            bus: bus.clone(),
            checkpoint_cache,
            witnesses: signers.witnesses(bus),
            signer: Arc::<LogSigner>::clone(&self.log_signer),
            store: Arc::<LogSigner>::clone(&self.log_signer),
            settings: CheckpointSettings::default(),
        };
        let checkpoints = Checkpoints::start(parts, worker);
        worker.start(SignerHealth(signers.clone()));
        worker.start(Ceremonies {
            bus: bus.clone(),
            signers: signers.clone(),
            checkpoints: checkpoints.clone(),
            participant_timeout: Duration::from_mins(15),
        });
        worker.start(Proofs {
            bus: bus.clone(),
            signers: signers.clone(),
            checkpoints: checkpoints.clone(),
        });
        (signers, checkpoints)
    }

    pub(crate) fn signers(&self) -> Vec<SignerId> {
        self.signers.iter().map(|signer| signer.id).collect()
    }

    /// Requests a key, and has a quorum approve it. Both signers must sign with it.
    pub(crate) async fn request_key(&self, protocol: Protocol) -> KeyId {
        self.bus.approve_key(protocol, self.signers()).await
    }

    /// Has the signers generate `count` keys and prove possession of them.
    pub(crate) async fn keys(&self, protocol: Protocol, count: usize) -> Vec<KeyId> {
        let mut keys = Vec::new();
        for _ in 0..count {
            keys.push(self.request_key(protocol).await);
        }
        let bus = &self.bus;
        let mut worker = Worker::new(bus);
        self.start(bus, &mut worker);
        let are_proven = || keys.iter().all(|key| proven_epoch(bus, *key) == Some(1));
        until(&"keys are made", &worker.handle(), are_proven).await;
        keys
    }

    pub(crate) async fn wallet(&self, key: KeyId) -> TestWallet {
        self.bus.create_wallet(LITECOIN, key, Tier::Hot).await
    }

    /// Creates a hot Litecoin wallet for `key`, with one UTXO of 0.01 coins.
    pub(crate) async fn funded_wallet(&self, key: KeyId) -> TestWallet {
        let wallet = self.wallet(key).await;
        self.bus.fund(&wallet, &[1_000_000]).await;
        wallet
    }

    /// The newest checkpoint.
    pub(crate) fn checkpoint(&self) -> String {
        self.log_signer.kept.lock().unwrap().clone().unwrap()
    }

    /// Whether the kept checkpoint covers the whole log.
    pub(crate) fn is_witnessed(&self, bus: &Bus) -> bool {
        let kept = self.log_signer.kept.lock().unwrap();
        // The lines of a checkpoint (C2SP tlog-checkpoint) begin with the log's name and its size.
        let size = kept.as_ref().and_then(|text| text.lines().nth(1));
        size.is_some_and(|size| size == bus.log().head().position.get().to_string())
    }

    /// Asserts that the kept checkpoint is valid under the log's governance configuration.
    pub(crate) fn check_checkpoint(&self) {
        let kept = self.log_signer.kept.lock().unwrap();
        self.bus.read(|state| {
            let policy = Policy::new(state.governance.in_force().unwrap()).unwrap();
            policy.verify_witnessed(kept.as_ref().unwrap()).unwrap();
        });
    }
}

/// Returns the epoch of the key's latest proof of possession.
pub(crate) fn proven_epoch(bus: &Bus, key: KeyId) -> Option<u32> {
    bus.read(|state| match state.keys.get(&key)?.active().ok()?.proof {
        PossessionStatus::Given { epoch } => Some(epoch),
        PossessionStatus::Awaited => None,
    })
}

#[test]
fn a_server_that_starts_with_its_clock_ahead_dates_no_entry_in_the_future() {
    super::simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let cluster = SignerCluster::new(&log).await;
        let bus = Bus::open(Arc::new(log.reopen()), || clock().plus_seconds(3_600)).await.unwrap();
        let endpoints = cluster.signers.iter().map(RunningSigner::endpoint).collect();
        // The signers' responses carry their time, by which the bus corrects its clock.
        SignerCopies::new(&bus, &server_key(), endpoints).claims().await;
        assert!(bus.now() <= clock().plus_seconds(60));
    });
}
