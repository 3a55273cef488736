//! Scenarios for the jobs that use signers: `checkpoints`, `signers`, `ceremonies` and `proofs`.
//! Each runs many times, with a different call failing each time (`main.rs`), and in the end
//! everything must have happened exactly once.

use super::cluster::{SignerCluster, proven_epoch};
use super::faults::FaultyLog;
use super::{Scenario, clock, simulate, until};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use strongroom_commands::signers::Signers;
use strongroom_commands::worker::Worker;
use strongroom_commands::{Bus, reasons};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::key::Protocol;
use strongroom_domain::{Command, KeyId, ProposalId, planned_change};
use strongroom_domain_testkit::names::INITIATOR;
use uuid::Uuid;

/// A log without a checkpoint, and a signer that couldn't use a key. The server retries until the
/// signer can use the key, or reports that it never will.
pub(crate) struct CosignedCheckpoints {
    cluster: SignerCluster,
    key: KeyId,
    /// The server's connections.
    connections: Mutex<Option<Signers>>,
}

impl Scenario for CosignedCheckpoints {
    async fn prepare(log: &FaultyLog) -> Self {
        let cluster = SignerCluster::new(log).await;
        let participants = cluster.signers();
        let expires_at = clock().plus_seconds(3_600);
        let protocol = Protocol::FrostSecp256k1Tr;
        // The key is never approved, so the signer refuses to use it.
        let (key, _) = cluster.bus.propose_key(protocol, participants, expires_at).await;
        Self { cluster, key, connections: Mutex::default() }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        let (signers, _) = self.cluster.start(bus, worker);
        signers.mark_key_unusable(
            self.cluster.signers()[0],
            self.key,
            &reasons::signer_reports_unavailable(),
        );
        *self.connections.lock().unwrap() = Some(signers);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        let connections = self.connections.lock().unwrap();
        let are_well = |signers: &Signers| {
            signers.disconnected_signers().is_empty() && signers.unusable_keys().is_empty()
        };
        connections.as_ref().is_some_and(are_well) && self.cluster.is_witnessed(bus)
    }

    async fn check(&self, _: &FaultyLog) {
        self.cluster.check_checkpoint();
    }
}

/// A new key.
pub(crate) struct Ceremony {
    cluster: SignerCluster,
    key: KeyId,
}

impl Scenario for Ceremony {
    async fn prepare(log: &FaultyLog) -> Self {
        let cluster = SignerCluster::new(log).await;
        let key = cluster.request_key(Protocol::FrostSecp256k1Tr).await;
        Self { cluster, key }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        self.cluster.start(bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        proven_epoch(bus, self.key) == Some(1)
    }

    async fn check(&self, log: &FaultyLog) {
        let by_each = [("key.round_published", 4), ("key.confirmed", 2)];
        log.assert_counts(&by_each).await;
        log.assert_counts(&[("key.activated", 1), ("key.proven", 1)]).await;
    }
}

/// In round 4, the other participant has already stored and confirmed its share.
#[test]
fn a_key_is_generated_although_a_signer_restarts() {
    for round in 2..=4 {
        simulate(async {
            let log = FaultyLog::new(&Arc::default());
            let Ceremony { cluster, key } = Ceremony::prepare(&log).await;
            log.faults.restart_signer_before(round);
            let mut worker = Worker::new(&cluster.bus);
            cluster.start(&cluster.bus, &mut worker);
            until(&round, &worker.handle(), || proven_epoch(&cluster.bus, key) == Some(2)).await;
            log.assert_counts(&[("key.ceremony_retried", 1), ("key.activated", 1)]).await;
        });
    }
}

/// A refresh of a key's shares, with the same signers.
pub(crate) struct Refresh {
    cluster: SignerCluster,
    key: KeyId,
}

impl Scenario for Refresh {
    async fn prepare(log: &FaultyLog) -> Self {
        let cluster = SignerCluster::new(log).await;
        let key = cluster.keys(Protocol::FrostSecp256k1Tr, 1).await[0];
        let bus = &cluster.bus;
        let change = bus.read(|state| planned_change(state, key, BTreeSet::new(), None));
        let proposal = ProposalId(Uuid::now_v7());
        let change = change.unwrap();
        let expires_at = clock().plus_seconds(3_600);
        bus.run(Command::RequestKeyChange { proposal, change, initiator: INITIATOR, expires_at })
            .await;
        bus.approve(proposal).await;
        Self { cluster, key }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        self.cluster.start(bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        proven_epoch(bus, self.key) == Some(2)
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("key.change_retried", 0), ("key.change_failed", 0)]).await;
        log.assert_counts(&[("key.epoch_confirmed", 2), ("key.epoch_advanced", 1)]).await;
        // One of them is the proof with the previous shares.
        log.assert_counts(&[("key.proven", 2)]).await;
    }
}
