//! Tests the `reserves` job, which produces a proof of reserves (an *epoch*). A wallet is counted
//! at the balance that a node finds on chain, and only if its key signs for it. If the node is
//! behind or the key doesn't sign, a user can still seal the epoch, but must state the number of
//! unproven wallets, which aren't counted.

use super::cluster::SignerCluster;
use super::faults::{Faults, FaultyLog};
use super::nodes::{CoreNode, LITECOIN, client};
use super::records::Model;
use super::transfers::Node;
use super::{Scenario, simulate, until};
use serde_json::{Value, json};
use std::sync::Arc;
use strongroom_chains::bitcoin::{Chain, Destination};
use strongroom_commands::deposits::Blocks;
use strongroom_commands::proof::Proofs;
use strongroom_commands::reconciliation::{LastComparison, Reconciliation};
use strongroom_commands::reserves::{Comparisons, Epochs, ITEM};
use strongroom_commands::worker::{Job as _, Worker, WorkerHandle};
use strongroom_commands::{Bus, ChainNodes, reasons};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::key::{Protocol, Quarantined};
use strongroom_domain::proposal::ProveReserves;
use strongroom_domain::{Amount, Command, Reason, reason::ReasonParam};
use strongroom_domain_testkit::names::{INITIATOR, any_failure};
use tokio::sync::mpsc;

/// What a node reports about the wallet's only UTXO.
#[derive(Clone, Copy, PartialEq, Eq)]
enum UtxoReport {
    Unspent,
    Gone,
    /// The node lacks the block that contains it.
    Behind,
}

/// An epoch that a quorum has opened, and a wallet with one UTXO.
pub(crate) struct ProofOfReserves {
    cluster: SignerCluster,
    node: Node,
    faults: Arc<Faults>,
}

impl ProofOfReserves {
    async fn with(log: &FaultyLog, report: UtxoReport) -> Self {
        let cluster = SignerCluster::new(log).await;
        let key = cluster.keys(Protocol::FrostSecp256k1Tr, 1).await[0];
        let address = cluster.funded_wallet(key).await.address;
        let rules = Chain::for_network(LITECOIN).unwrap();
        let script = Destination::parse(rules, address.as_str()).unwrap();
        let unspent = json!({
            "txid": "01".repeat(32), "vout": 0, "amount": 0.01, "height": 1,
            "scriptPubKey": hex::encode(script.script()),
        });
        let chain = CoreNode::for_network(LITECOIN);
        let respond = move |request: &Value| {
            let mut response = chain.respond(request);
            if let Some(unspents) = response.pointer_mut("/result/unspents")
                && report == UtxoReport::Unspent
            {
                *unspents = json!([unspent]);
            }
            if request["method"] == "getblockchaininfo" && report == UtxoReport::Behind {
                response["result"] = json!({ "blocks": 0, "bestblockhash": rules.genesis });
            }
            response
        };
        let node = Node::start(log, respond).await;
        cluster.bus.propose_and_approve(ProveReserves {}.into()).await;
        Self { cluster, node, faults: Arc::clone(&log.faults) }
    }

    /// Runs all jobs until `holds` returns true.
    async fn run(&self, holds: impl Fn(&WorkerHandle) -> bool) {
        let bus = &self.cluster.bus;
        let mut worker = Worker::new(bus);
        self.start(bus, &mut worker);
        let handle = worker.handle();
        until(&"a proof of reserves", &handle, || holds(&handle)).await;
    }

    /// Asserts that a user must name the unproven wallet, and that it doesn't count.
    async fn is_sealed_without_its_wallet(&self) {
        let bus = &self.cluster.bus;
        let seal =
            |unproven| Command::SealReserves { epoch: 1, unproven, hidden: None, user: INITIATOR };
        assert!(bus.try_run(seal(0)).await.is_err(), "sealed as if the key had signed");
        let total = bus.read(|state| {
            state.reserves.open().unwrap().totals().unwrap()[&LITECOIN.native_asset()]
        });
        assert_eq!((total.owed, total.held), (Amount::new(1_000_000), Amount::ZERO));
        bus.run(seal(1)).await;
        assert!(bus.read(|state| state.reserves.open().is_none()));
    }
}

impl Scenario for ProofOfReserves {
    async fn prepare(log: &FaultyLog) -> Self {
        Self::with(log, UtxoReport::Unspent).await
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        let (signers, checkpoints) = self.cluster.start(bus, worker);
        let nodes = client(LITECOIN, self.node.address);
        self.node.watch(&nodes, bus, worker);
        let last = LastComparison::new(&nodes);
        let reconciliation = worker.start(Reconciliation {
            bus: bus.clone(),
            nodes,
            read_model: Arc::new(Model { bus: bus.clone(), faults: Arc::clone(&self.faults) }),
            owner: Some(INITIATOR),
            every_s: 3_600,
            last: last.clone(),
        });
        worker.start(Epochs {
            proofs: Proofs { bus: bus.clone(), signers, checkpoints },
            secret: Box::new(|_| Ok([7; 32])),
            comparisons: Comparisons { last, request: reconciliation },
        });
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        bus.read(|state| state.reserves.open().is_some_and(|open| open.unproven() == 0))
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[
            ("reserves.committed", 1),
            ("reserves.counted", 1),
            ("reserves.proven", 1),
            ("reconciliation.discrepancy_found", 0),
        ])
        .await;
    }
}

#[test]
fn what_a_node_lacks_counts_for_nothing() {
    simulate(async {
        let proof = ProofOfReserves::with(&FaultyLog::new(&Arc::default()), UtxoReport::Gone).await;
        let bus = &proof.cluster.bus;
        proof.run(|_| proof.is_complete(bus)).await;
        let totals = bus.read(|state| state.reserves.open().unwrap().totals().unwrap());
        let total = totals[&LITECOIN.native_asset()];
        assert_eq!((total.owed, total.held), (Amount::new(1_000_000), Amount::ZERO));
    });
}

#[test]
fn a_proof_names_a_network_without_a_node() {
    simulate(async {
        let proof =
            ProofOfReserves::with(&FaultyLog::new(&Arc::default()), UtxoReport::Unspent).await;
        let bus = &proof.cluster.bus;
        let mut worker = Worker::new(bus);
        let (signers, checkpoints) = proof.cluster.start(bus, &mut worker);
        let (request, _requests) = mpsc::unbounded_channel();
        let last = LastComparison::new(&ChainNodes::new());
        worker.start(Epochs {
            proofs: Proofs { bus: bus.clone(), signers, checkpoints },
            secret: Box::new(|_| Ok([7; 32])),
            comparisons: Comparisons { last, request },
        });
        let handle = worker.handle();
        let is_reported = |reason: &Reason| *reason == reasons::reserves_need_node(LITECOIN);
        let holds = || handle.alerts().values().any(|alert| is_reported(&alert.reason));
        until(&"an alert about a missing node", &handle, holds).await;
    });
}

#[test]
fn a_node_that_is_behind_counts_no_wallet() {
    simulate(async {
        let proof =
            ProofOfReserves::with(&FaultyLog::new(&Arc::default()), UtxoReport::Behind).await;
        let is_behind = |worker: &WorkerHandle| {
            let blocks = worker.waiting(Blocks::NAME, LITECOIN);
            let epoch = worker.waiting(Epochs::NAME, ITEM);
            blocks.is_some_and(|waiting| waiting.reason.code() == "node_behind")
                && epoch.is_some_and(|waiting| {
                    waiting.reason == reasons::reserves_awaiting_reconciliation(vec![LITECOIN])
                })
        };
        proof.run(is_behind).await;
        proof.is_sealed_without_its_wallet().await;
    });
}

#[test]
fn a_user_ends_a_proof_for_which_a_key_does_not_sign() {
    simulate(async {
        let proof =
            ProofOfReserves::with(&FaultyLog::new(&Arc::default()), UtxoReport::Unspent).await;
        let bus = &proof.cluster.bus;
        let key = bus.read(|state| *state.keys.keys().next().unwrap());
        let quarantined = Quarantined { reason: any_failure(), culprit: None };
        bus.run(Command::QuarantineKey { key, quarantined }).await;
        proof.run(|worker| reports_cause(worker, &reasons::key_wrong_state("quarantined"))).await;
        proof.is_sealed_without_its_wallet().await;
    });
}

#[test]
fn a_user_ends_a_proof_for_which_a_signer_refuses_to_sign() {
    simulate(async {
        let proof =
            ProofOfReserves::with(&FaultyLog::new(&Arc::default()), UtxoReport::Unspent).await;
        proof.faults.refuse_reserves();
        proof.run(|worker| reports_cause(worker, &reasons::signer_hsm_key_unusable())).await;
        proof.is_sealed_without_its_wallet().await;
    });
}

/// Whether an alert gives this reason for a key that has not signed.
fn reports_cause(worker: &WorkerHandle, cause: &Reason) -> bool {
    let names_cause = |reason: &Reason| {
        reason.code() == "reserves_awaiting_signatures"
            && reason.param("wallets") == Some(&ReasonParam::Number(1))
            && reason.root_cause() == cause
    };
    worker.alerts().values().any(|alert| names_cause(&alert.reason))
}
