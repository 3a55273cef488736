//! The server's jobs while all observers (independent services with their own nodes) are down for
//! hours. Whatever waits says so, one alert opens, and nothing needs a human afterward.

use super::cluster::SignerCluster;
use super::faults::FaultyLog;
use super::max_fees::await_reason;
use super::nodes::{CoreNode, LITECOIN, client};
use super::records::{Model, initialize};
use super::reorgs::{attest, require_observer};
use super::transfers::Node;
use super::{advance, clock, simulate, until};
use std::sync::Arc;
use std::time::Duration;
use strongroom_commands::deposits::Blocks;
use strongroom_commands::reconciliation::{LastComparison, Reconciliation};
use strongroom_commands::screenings::{ScreeningItem, Screenings};
use strongroom_commands::transfer::{TransferSettings, Transfers};
use strongroom_commands::worker::{Job as _, Next, Worker, WorkerHandle};
use strongroom_commands::{Bus, reasons};
use strongroom_commands_testkit::{BusExt as _, TestWallet};
use strongroom_domain::TransferId;
use strongroom_domain::attestation::AttestedFact;
use strongroom_domain::deposit::{BlockRef, DepositSeen};
use strongroom_domain::key::Protocol;
use strongroom_domain_testkit::commands::txid;
use strongroom_domain_testkit::observers::{FIRST, record_scans, scan_up_to, sign_scans};

/// Longer than the delay of any alert.
const OUTAGE: Duration = Duration::from_hours(3);

fn deposit(wallet: &TestWallet, number: u8) -> DepositSeen {
    wallet.deposit(format!("{}:0", txid(number)), 1_000_000)
}

/// Requests a withdrawal whose approval outlasts the outage.
async fn withdraw(bus: &Bus, wallet: &TestWallet) -> TransferId {
    let intent = wallet.intent(100_000, 200_000);
    let transfer = intent.transfer;
    let expires_at = bus.now().plus_seconds(2 * OUTAGE.as_secs());
    bus.approve(bus.request_withdrawal(intent, expires_at).await).await;
    transfer
}

/// Starts the jobs that can wait for observers, and those that they need.
fn start(log: &FaultyLog, cluster: &SignerCluster, node: &Node, bus: &Bus) -> Worker {
    let mut worker = Worker::new(bus);
    let nodes = client(LITECOIN, node.address);
    node.watch(&nodes, bus, &mut worker);
    worker.start(Screenings { bus: bus.clone(), nodes: Arc::clone(&nodes) });
    worker.start(Reconciliation {
        bus: bus.clone(),
        nodes: Arc::clone(&nodes),
        read_model: Arc::new(Model { bus: bus.clone(), faults: Arc::clone(&log.faults) }),
        owner: None,
        every_s: 3_600,
        last: LastComparison::new(&nodes),
    });
    let (signers, checkpoints) = cluster.start(bus, &mut worker);
    let settings = TransferSettings::default();
    worker.start(Transfers::new(bus.clone(), signers, checkpoints, nodes, settings));
    worker
}

/// Returns the subjects of the open alerts.
fn alerts(worker: &WorkerHandle) -> Vec<String> {
    worker.alerts().into_keys().map(|(_, subject)| subject).collect()
}

/// Lets the outage pass, and then two minutes, in which every item takes another step.
async fn outlast_outage() {
    advance(OUTAGE).await;
    for _ in 0..600 {
        advance(Duration::from_millis(200)).await;
    }
}

/// Attests the transfer's outcome once it is claimed, and waits until it is booked.
async fn attest_outcome(bus: &Bus, worker: &WorkerHandle, transfer: TransferId) {
    let is_claimed =
        || bus.read(|state| state.reconciliation.attestations.claimed_outcome(transfer).is_some());
    until(&"the claim", worker, is_claimed).await;
    attest(bus, AttestedFact::Outcome(transfer)).await;
    until(&"the confirmation", worker, || bus.state_of(transfer) == "confirmed").await;
}

async fn scan(bus: &Bus) {
    let (scans, now) = ([(LITECOIN, scan_up_to(0, &[]))].into(), bus.now());
    bus.run(record_scans(bus.read(|state| sign_scans(state, FIRST, now, scans)))).await;
}

#[test]
fn an_outage_opens_one_alert_and_everything_catches_up_afterward() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let chain = CoreNode::for_network(LITECOIN);
        let node = Node::start(&log, move |request| chain.respond(request)).await;
        let cluster = SignerCluster::new(&log).await;
        let keys = cluster.keys(Protocol::FrostSecp256k1Tr, 2).await;
        let (wallet, other) = (cluster.funded_wallet(keys[0]).await, cluster.wallet(keys[1]).await);
        cluster.bus.credit(deposit(&other, 2)).await;
        let replaced = BlockRef { height: 1, hash: "ff".repeat(32).into() };
        let orphaned =
            cluster.bus.credit(DepositSeen { block: replaced, ..deposit(&other, 3) }).await;
        cluster.bus.change_policy(|policy| policy.proposal_lifetime_s = 86_400).await;
        require_observer(&cluster.bus).await;
        let bus = Bus::open(Arc::new(log.reopen()), clock).await.unwrap();
        let worker = start(&log, &cluster, &node, &bus);
        let handle = &worker.handle();
        let is_disputed = || bus.read(|state| state.reorg_claims(LITECOIN).next().is_some());
        until(&"the claim of the reorg", handle, is_disputed).await;
        // This node's blocks list no deposits, so the scan would revert one that it came across.
        let is_scanned = || handle.waiting(Blocks::NAME, LITECOIN).is_some();
        until(&"the scan", handle, is_scanned).await;
        let pending = bus.credit(deposit(&wallet, 4)).await;

        // The first is paid despite the other wallet's reorg. The second needs its change.
        let mut transfers = Vec::new();
        for from in [&wallet, &wallet, &other] {
            let transfer = withdraw(&bus, from).await;
            await_reason(handle, transfer, reasons::awaiting_observers::CODE).await;
            transfers.push(transfer);
        }
        let states: Vec<_> = transfers.iter().map(|transfer| bus.state_of(*transfer)).collect();
        assert_eq!(states, ["broadcast", "approved", "approved"]);
        assert!(alerts(handle).is_empty(), "{:?}", handle.all_waiting());
        outlast_outage().await;
        until(&"one alert", handle, || alerts(handle) == ["observers"]).await;

        attest(&bus, AttestedFact::DepositOrphaned(orphaned)).await;
        for transfer in transfers {
            attest_outcome(&bus, handle, transfer).await;
        }
        attest(&bus, AttestedFact::Deposit(pending)).await;
        let is_credited = || bus.read(|state| state.deposits[&pending].name() == "credited");
        until(&"the credit", handle, is_credited).await;
        scan(&bus).await;
        // This node reports no UTXOs, so reconciliation may now open alerts of its own.
        let has_closed = || alerts(handle).iter().all(|subject| subject != "observers");
        until(&"the end of the alert", handle, has_closed).await;
    });
}

#[test]
fn a_withdrawal_of_disputed_funds_opens_no_alert_of_its_own() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let chain = CoreNode::for_network(LITECOIN);
        let node = Node::start(&log, move |request| chain.respond(request)).await;
        let cluster = SignerCluster::new(&log).await;
        let keys = cluster.keys(Protocol::FrostSecp256k1Tr, 1).await;
        let wallet = cluster.wallet(keys[0]).await;
        let replaced = BlockRef { height: 1, hash: "ff".repeat(32).into() };
        cluster.bus.credit(DepositSeen { block: replaced, ..deposit(&wallet, 2) }).await;
        cluster.bus.change_policy(|policy| policy.proposal_lifetime_s = 86_400).await;
        require_observer(&cluster.bus).await;
        let bus = Bus::open(Arc::new(log.reopen()), clock).await.unwrap();
        let worker = start(&log, &cluster, &node, &bus);
        let handle = &worker.handle();
        let is_disputed = || bus.read(|state| state.reorg_claims(LITECOIN).next().is_some());
        until(&"the claim of the reorg", handle, is_disputed).await;

        let transfer = withdraw(&bus, &wallet).await;
        await_reason(handle, transfer, "balance_disputed").await;
        assert!(alerts(handle).is_empty(), "{:?}", handle.all_waiting());
        outlast_outage().await;
        until(&"one alert", handle, || alerts(handle) == ["observers"]).await;
    });
}

#[test]
fn an_outage_opens_an_alert_even_if_only_finality_waits() {
    simulate(async {
        let bus = initialize(&FaultyLog::new(&Arc::default())).await;
        bus.funded_wallet(LITECOIN, &[1_000_000]).await;
        require_observer(&bus).await;
        scan(&bus).await;
        let mut worker = Worker::new(&bus);
        worker.start(Screenings { bus: bus.clone(), nodes: Arc::default() });
        let handle = &worker.handle();
        // The first outlasts the scan, and the second the alert's delay.
        outlast_outage().await;
        assert!(handle.waiting(Screenings::NAME, "scans").is_some());
        outlast_outage().await;
        assert_eq!(alerts(handle), ["observers"]);
        scan(&bus).await;
        until(&"the end of the alert", handle, || alerts(handle).is_empty()).await;
    });
}

#[test]
fn observers_are_not_blamed_while_the_server_skips_their_scans() {
    simulate(async {
        let bus = initialize(&FaultyLog::new(&Arc::default())).await;
        bus.funded_wallet(LITECOIN, &[1_000_000]).await;
        require_observer(&bus).await;
        let job = Screenings { bus: bus.clone(), nodes: Arc::default() };
        let reason = async || {
            let next = job.step(&ScreeningItem::Scans, &mut ()).await;
            let Ok(Next::Wait(wait)) = next else { panic!("{next:?}") };
            wait.reason
        };
        job.nodes.note_skipped_scans(&[LITECOIN].into(), bus.now());
        assert_eq!(reason().await, reasons::scans_above_node_tip(LITECOIN));
        advance(OUTAGE).await;
        assert_eq!(reason().await.code(), reasons::awaiting_observers::CODE);
    });
}
