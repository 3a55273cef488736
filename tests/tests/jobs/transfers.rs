//! Scenarios for the jobs that use nodes: `blocks`, `transfers` and `internal_transfers`. Each runs
//! many times, with a different call failing each time (`main.rs`), and in the end everything must
//! have happened exactly once.

use super::cluster::SignerCluster;
use super::faults::FaultyLog;
use super::nodes::{CoreNode, ETHEREUM, EvmNode, LITECOIN, client, ethereum_node, rpc_response};
use super::records::initialize;
use super::{Scenario, advance, clock, http, simulate, until};
use bitcoin::secp256k1::{Message, Secp256k1, SecretKey};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use strongroom_chains::{
    self as chains, Estimate, PlannedTx, SignedTx, SigningPayload, TxParams, ethereum, planner,
};
use strongroom_commands::deposits::Blocks;
use strongroom_commands::internal_transfers::InternalTransfers;
use strongroom_commands::signers::Signers;
use strongroom_commands::transfer::{
    FeeEstimate, TransferSettings, Transfers, check_payment, check_speed_up, default_max_fee,
};
use strongroom_commands::worker::{Job as _, Worker, WorkerHandle};
use strongroom_commands::{Bus, ChainNodes, CommandError, reasons};
use strongroom_commands_testkit::{BusExt as _, participants, payee, unreachable_signers};
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::governance::Role;
use strongroom_domain::key::Protocol;
use strongroom_domain::proposal::Subject;
use strongroom_domain::transfer::{AttemptAuthorized, AttemptSigned, Confirmed, Transfer};
use strongroom_domain::wallet::Rotation;
use strongroom_domain::{Amount, Command, Intent, KeyId, Network, ProposalId, TransferId};
use strongroom_domain_testkit::names::INITIATOR;
use strongroom_harness::cursors::MemoryCursors;
use uuid::Uuid;

/// A stand-in for a node, and the server's scan cursors.
pub(crate) struct Node {
    pub(crate) address: SocketAddr,
    cursors: Arc<MemoryCursors>,
}

impl Node {
    pub(crate) async fn start(
        log: &FaultyLog,
        respond: impl Fn(&Value) -> Value + Send + Sync + 'static,
    ) -> Self {
        let respond = move |_: &str, request: Value| respond(&request);
        Self { address: http::serve(&log.faults, respond).await, cursors: Arc::default() }
    }

    /// Starts the job that scans new blocks.
    pub(crate) fn watch(&self, nodes: &Arc<ChainNodes>, bus: &Bus, worker: &mut Worker) {
        worker.start(Blocks {
            bus: bus.clone(),
            nodes: Arc::clone(nodes),
            cursors: self.cursors.clone(),
            birth_heights: BTreeMap::new(),
            interval: Duration::from_secs(1),
            worker: worker.handle(),
        });
    }
}

fn credited(bus: &Bus) -> usize {
    bus.read(|state| state.deposits.values().filter(|deposit| deposit.name() == "credited").count())
}

/// Two payments to one of our addresses.
pub(crate) struct Deposit(Node);

impl Scenario for Deposit {
    async fn prepare(log: &FaultyLog) -> Self {
        let address = initialize(log).await.funded_wallet(ETHEREUM, &[]).await.address;
        Self(Node::start(log, move |request| ethereum_node(request, &address)).await)
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        self.0.watch(&client(ETHEREUM, self.0.address), bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        credited(bus) == 2
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("deposit.seen", 2), ("deposit.credited", 2)]).await;
    }
}

/// Like [`Deposit`], but the node withholds the first payment's block for several minutes.
pub(crate) struct SkippedBlock(Deposit);

impl SkippedBlock {
    async fn with(log: &FaultyLog, lacks_it: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        let address = initialize(log).await.funded_wallet(ETHEREUM, &[]).await.address;
        let respond = move |request: &Value| {
            if request["params"] == json!(["0x2", true]) && lacks_it() {
                let error = json!({ "code": -32_000, "message": "the block is corrupt" });
                return json!({ "jsonrpc": "2.0", "id": request["id"], "error": error });
            }
            ethereum_node(request, &address)
        };
        Self(Deposit(Node::start(log, respond).await))
    }
}

impl Scenario for SkippedBlock {
    const IS_SLOW: bool = true;

    async fn prepare(log: &FaultyLog) -> Self {
        let attempts = AtomicUsize::new(0);
        Self::with(log, move || attempts.fetch_add(1, Ordering::Relaxed) < 9).await
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        self.0.start(bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        self.0.is_complete(bus)
    }

    async fn check(&self, log: &FaultyLog) {
        self.0.check(log).await;
    }
}

#[test]
fn a_block_that_a_node_lacks_stops_no_other() {
    simulate(async {
        let mut log = FaultyLog::new(&Arc::default());
        let is_lost = Arc::new(AtomicBool::new(true));
        let lacks_it = Arc::clone(&is_lost);
        let SkippedBlock(Deposit(node)) =
            SkippedBlock::with(&log, move || lacks_it.load(Ordering::Relaxed)).await;
        for count in [1, 2] {
            log = log.reopen();
            let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
            let nodes = client(ETHEREUM, node.address);
            let mut worker = Worker::new(&bus);
            node.watch(&nodes, &bus, &mut worker);
            let handle = worker.handle();
            until(&count, &handle, || credited(&bus) == count).await;
            if count == 1 {
                until(&"an alert", &handle, || !handle.alerts().is_empty()).await;
                // The job withholds its tip for a while, which pauses reconciliation. Once it
                // resumes, the missed deposit counts as a surplus.
                assert_eq!(nodes.recorded_tip(ETHEREUM), None);
                advance(Duration::from_hours(1)).await;
                until(&"a comparison", &handle, || nodes.recorded_tip(ETHEREUM).is_some()).await;
                // The server starts again, and its node has the block now.
                is_lost.store(false, Ordering::Relaxed);
            }
        }
    });
}

/// At first the node leaves the deposit out of block 2.
#[test]
fn a_rescan_finds_a_missed_deposit_and_credits_no_other_twice() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = &initialize(&log).await;
        let address = bus.funded_wallet(ETHEREUM, &[]).await.address;
        let is_hidden = Arc::new(AtomicBool::new(true));
        let hides = Arc::clone(&is_hidden);
        let respond = move |request: &Value| {
            let mut response = ethereum_node(request, &address);
            if request["params"] == json!(["0x2", true]) && hides.load(Ordering::Relaxed) {
                response["result"]["transactions"] = json!([]);
            }
            response
        };
        let node = Node::start(&log, respond).await;
        let nodes = client(ETHEREUM, node.address);
        let mut worker = Worker::new(bus);
        node.watch(&nodes, bus, &mut worker);
        let handle = worker.handle();
        let is_at_tip = || nodes.recorded_tip(ETHEREUM).is_some();
        until(&"the first scan", &handle, is_at_tip).await;
        assert_eq!(credited(bus), 1);
        is_hidden.store(false, Ordering::Relaxed);
        // The first of these is above the cursor, so it changes nothing.
        for (from, deposits) in [(9, 1), (2, 2), (0, 2)] {
            node.cursors.rescans().insert(ETHEREUM, from);
            until(&from, &handle, || node.cursors.rescans().is_empty() && is_at_tip()).await;
            assert_eq!(credited(bus), deposits);
        }
        log.assert_counts(&[("deposit.seen", 2), ("deposit.credited", 2)]).await;
    });
}

/// The node would reject both payments. The one that the policy forbids must still pass this check,
/// so that the policy's refusal is recorded in the log.
#[test]
fn the_policy_refuses_a_payment_before_the_node_does() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[1_000_000_000]).await;
        let chain = EvmNode::for_network(ETHEREUM);
        let respond = move |request: &Value| {
            let is_payment = request["method"] == "eth_estimateGas";
            if is_payment && request["params"][0]["value"] != "0x0" {
                let error = json!({ "code": 3, "message": "execution reverted: not now" });
                return json!({ "jsonrpc": "2.0", "id": request["id"], "error": error });
            }
            chain.respond(request)
        };
        let nodes = client(ETHEREUM, Node::start(&log, respond).await.address);
        let allowed = wallet.intent(1_000, 210_000);
        let stranger = format!("0x{:040x}", 7).parse().unwrap();
        let forbidden = Intent { destination: stranger, ..allowed.clone() };
        for (intent, is_refused) in [(allowed, true), (forbidden, false)] {
            let proposal = ProposalId(Uuid::now_v7());
            let expires_at = bus.now().plus_seconds(600);
            let request =
                Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at };
            let checked = check_payment(&bus, &nodes, &request).await;
            assert_eq!(checked.is_err(), is_refused, "{checked:?}");
        }
    });
}

/// The policy allows a max fee that exceeds the wallet's balance.
#[test]
fn the_default_max_fee_is_ten_times_the_planned_fee() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[1_000_000_000]).await;
        let chain = EvmNode::for_network(ETHEREUM);
        let node = Node::start(&log, move |request| chain.respond(request)).await;
        let nodes = client(ETHEREUM, node.address);
        for subtract_fee in [false, true] {
            let mut intent = Intent { subtract_fee, ..wallet.intent(1_000_000, 0) };
            let max_fee = default_max_fee(&bus, &nodes, &intent, INITIATOR).await;
            intent.max_fee = max_fee;
            let proposal = ProposalId(Uuid::now_v7());
            let expires_at = bus.now().plus_seconds(600);
            let request =
                Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at };
            let estimate = check_payment(&bus, &nodes, &request).await.unwrap();
            assert_eq!(estimate, FeeEstimate::Planned(Amount::new(max_fee.units() / 10)));
        }
        // A client who can pay the fee, but not ten times as much, isn't refused.
        let usual = default_max_fee(&bus, &nodes, &wallet.intent(1_000_000, 0), INITIATOR).await;
        let left = usual.units() / 2;
        let intent = wallet.intent(1_000_000_000 - left, 0);
        assert_eq!(default_max_fee(&bus, &nodes, &intent, INITIATOR).await, Amount::new(left));
    });
}

/// Authorizes the first attempt of a transfer. Its key would be in an HSM, which no test here has.
pub(crate) async fn authorize(
    bus: &Bus,
    transfer: TransferId,
    fees: &TxParams,
) -> AttemptAuthorized {
    let (payer, request) = bus.read(|state| {
        let request = state.transfers[&transfer].request().unwrap().clone();
        (chains::Payer::from_state(state, &request).unwrap(), request)
    });
    let family = planner(request.intent.network()).unwrap();
    let estimate = Estimate::Succeeds { gas: ethereum::MIN_GAS };
    let (planned, spends) = family.plan(&payer, &request, &estimate, fees).unwrap();
    let PlannedTx { unsigned, fee } = planned;
    let key = payer.key.plan.key;
    let signers = participants(Protocol::Pkcs11Secp256k1);
    let attempt = AttemptAuthorized { attempt: 1, unsigned, fee, key, signers };
    bus.run(Command::AuthorizeAttempt { transfer, attempt: attempt.clone(), spends }).await;
    attempt
}

/// A signed transfer that no node has.
pub(crate) struct SignedTransfer {
    pub(crate) bus: Bus,
    pub(crate) transfer: TransferId,
    transaction: String,
    fee: Amount,
}

impl SignedTransfer {
    pub(crate) async fn prepare(log: &FaultyLog) -> Self {
        let bus = initialize(log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[1_000_000_000]).await;
        let transfer = bus.withdraw(&wallet, 1_000, 210_000).await;
        let gas = ethereum::MIN_GAS;
        let fees =
            ethereum::EthereumTxParams { next_base_fee: 1, priority_fee: 1, gas, other_costs: 0 };
        let fee = authorize(&bus, transfer, &TxParams::new(&fees)).await.fee;
        let SignedTx { raw, id: transaction } = sign_attempt(&bus, transfer, 1);
        let signed = AttemptSigned { attempt: 1, raw, transaction: transaction.clone() };
        bus.run(Command::RecordSigned { transfer, signed }).await;
        Self { bus, transfer, transaction: transaction.to_string(), fee }
    }

    /// Starts a node that mines the transaction into block 2.
    async fn accepting_node(&self, log: &FaultyLog) -> Node {
        let transaction = self.transaction.clone();
        let payee = payee(ETHEREUM);
        let is_submitted = AtomicBool::new(false);
        let respond = move |request: &Value| match request["method"].as_str().unwrap() {
            "eth_sendRawTransaction" => {
                is_submitted.store(true, Ordering::Relaxed);
                rpc_response(request, &json!(format!("0x{transaction}")))
            }
            "eth_getTransactionByHash" if is_submitted.load(Ordering::Relaxed) => {
                let block = format!("0x{:064x}", 3);
                let from = format!("0x{:040x}", 7);
                let transaction =
                    json!({ "blockHash": block, "from": from, "to": from, "input": "0x" });
                rpc_response(request, &transaction)
            }
            "eth_getTransactionByHash" => rpc_response(request, &Value::Null),
            "eth_getTransactionCount" => rpc_response(request, &json!("0x0")),
            _ => ethereum_node(request, &payee),
        };
        Node::start(log, respond).await
    }
}

/// Starts the jobs that submit transactions, without signers.
pub(crate) fn submit(network: Network, node: &Node, bus: &Bus, worker: &mut Worker) {
    let nodes = client(network, node.address);
    node.watch(&nodes, bus, worker);
    let (signers, checkpoints) = unreachable_signers(bus);
    worker.start(Transfers::new(
        bus.clone(),
        signers,
        checkpoints,
        nodes,
        TransferSettings::default(),
    ));
}

/// A transfer that is signed, but not submitted.
pub(crate) struct SignedPayment {
    node: Node,
    transfer: TransferId,
}

impl Scenario for SignedPayment {
    async fn prepare(log: &FaultyLog) -> Self {
        let signed = SignedTransfer::prepare(log).await;
        Self { node: signed.accepting_node(log).await, transfer: signed.transfer }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        submit(ETHEREUM, &self.node, bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        bus.read(|state| state.transfers[&self.transfer].name() == "confirmed")
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("transfer.attempt_broadcast", 1), ("transfer.confirmed", 1)]).await;
        log.assert_counts(&[("account.hold_posted", 1)]).await;
    }
}

/// A confirmed transfer whose block was replaced while the server was down.
pub(crate) struct UndonePayment {
    node: Node,
    transfer: TransferId,
}

impl Scenario for UndonePayment {
    async fn prepare(log: &FaultyLog) -> Self {
        let signed = SignedTransfer::prepare(log).await;
        let node = signed.accepting_node(log).await;
        let SignedTransfer { bus, transfer, transaction, fee } = signed;
        bus.run(Command::RecordBroadcast { transfer, attempt: 1 }).await;
        let block = BlockRef { height: 2, hash: "ff".repeat(32).into() };
        let paid = Amount::new(1_000);
        let confirmed = Confirmed {
            attempt: 1,
            cpfp: None,
            transaction: transaction.into(),
            vout: 0,
            block,
            paid,
            fee,
            executed_in: None,
        };
        bus.run(Command::ConfirmTransfer { transfer, confirmed, change: Vec::new() }).await;
        Self { node, transfer }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        submit(ETHEREUM, &self.node, bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        bus.read(|state| matches!(&state.transfers[&self.transfer], Transfer::Confirmed(payment) if payment.confirmed.block.hash.as_str() == format!("{:064x}", 3)))
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("transfer.reverted", 1), ("transfer.confirmed", 2)]).await;
        log.assert_counts(&[("account.hold_posted", 2), ("wallet.reservation_restored", 1)]).await;
    }
}

/// The node omits the transaction's gas limit, so every lookup of the cause fails.
fn node_with_revert(request: &Value, tip: usize) -> Value {
    let mut request = request.clone();
    if request["method"] == "eth_getTransactionByHash" {
        let block = format!("0x{:064x}", 3);
        let sent = json!({ "blockHash": block, "from": payee(ETHEREUM), "input": "0x" });
        return rpc_response(&request, &sent);
    }
    if request["params"][0] == "latest" {
        request["params"][0] = json!(format!("{tip:#x}"));
    }
    let mut response = ethereum_node(&request, &payee(ETHEREUM));
    if request["method"] == "eth_getTransactionReceipt" {
        response["result"]["status"] = json!("0x0");
    }
    response
}

#[test]
fn a_revert_is_reported_at_once_and_recorded_even_without_its_cause() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let SignedTransfer { bus, transfer, .. } = SignedTransfer::prepare(&log).await;
        bus.run(Command::RecordBroadcast { transfer, attempt: 1 }).await;
        let tip = Arc::new(AtomicUsize::new(2));
        let height = Arc::clone(&tip);
        let respond =
            move |request: &Value| node_with_revert(request, height.load(Ordering::Relaxed));
        let node = Node::start(&log, respond).await;
        let mut worker = Worker::new(&bus);
        submit(ETHEREUM, &node, &bus, &mut worker);
        let handle = worker.handle();
        let fee = ETHEREUM.native_asset().amount(Amount::new(21_000));
        let expected = reasons::failed_in_block(reasons::execution_reverted(), fee);
        let is_reported = || {
            let waiting = handle.waiting(Transfers::NAME, transfer);
            waiting.is_some_and(|wait| wait.reason == expected && wait.alert.is_some())
        };
        until(&"the alert", &handle, is_reported).await;
        assert_eq!(bus.state_of(transfer), "broadcast");
        let speed_up = check_speed_up(&bus, &ChainNodes::new(), &handle, transfer).await;
        assert!(matches!(speed_up, Err(CommandError::Refused(_))), "{speed_up:?}");
        tip.store(101, Ordering::Relaxed);
        until(&"the outcome", &handle, || bus.state_of(transfer) == "failed").await;
    });
}

#[test]
fn a_revert_that_is_finalized_when_it_is_first_seen_still_raises_an_alert() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let SignedTransfer { bus, transfer, .. } = SignedTransfer::prepare(&log).await;
        bus.run(Command::RecordBroadcast { transfer, attempt: 1 }).await;
        let node = Node::start(&log, |request| node_with_revert(request, 101)).await;
        let mut worker = Worker::new(&bus);
        submit(ETHEREUM, &node, &bus, &mut worker);
        let handle = worker.handle();
        let is_reported = || {
            handle.alerts().values().any(|open| open.reason.code() == "failed_in_finalized_block")
        };
        until(&"the alert", &handle, is_reported).await;
        assert_eq!(bus.state_of(transfer), "failed");
    });
}

pub(crate) fn node_with_used_nonce(request: &Value) -> Value {
    match request["method"].as_str().unwrap() {
        "eth_sendRawTransaction" => {
            let error = json!({ "code": -32000, "message": "nonce too low" });
            json!({ "jsonrpc": "2.0", "id": request["id"], "error": error })
        }
        "eth_getTransactionByHash" => rpc_response(request, &Value::Null),
        "eth_getTransactionCount" => rpc_response(request, &json!("0x1")),
        _ => ethereum_node(request, &payee(ETHEREUM)),
    }
}

/// The node's rejection proves nothing, so no user is advised to cancel the withdrawal until the
/// node has caught up.
#[test]
fn a_rejected_payment_waits_for_a_node_that_lacks_blocks() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let transfer = SignedTransfer::prepare(&log).await.transfer;
        let is_behind = Arc::new(AtomicBool::new(false));
        let lacks_blocks = Arc::clone(&is_behind);
        let respond = move |request: &Value| {
            let mut request = request.clone();
            let asks_for_tip = request["params"][0] == "latest";
            if asks_for_tip && lacks_blocks.load(Ordering::Relaxed) {
                request["params"][0] = json!("0x2");
            }
            node_with_used_nonce(&request)
        };
        let node = Node::start(&log, respond).await;
        let bus = Bus::open(Arc::new(log.reopen()), clock).await.unwrap();
        let nodes = client(ETHEREUM, node.address);
        // The `blocks` job ends before the node falls behind, so that it doesn't notice first.
        let mut watcher = Worker::new(&bus);
        node.watch(&nodes, &bus, &mut watcher);
        until(&"the tip", &watcher.handle(), || nodes.recorded_tip(ETHEREUM).is_some()).await;
        drop(watcher);
        is_behind.store(true, Ordering::Relaxed);

        let mut worker = Worker::new(&bus);
        let (signers, checkpoints) = unreachable_signers(&bus);
        worker.start(Transfers::new(
            bus.clone(),
            signers,
            checkpoints,
            nodes,
            TransferSettings::default(),
        ));
        let handle = worker.handle();
        let waiting = || handle.waiting(Transfers::NAME, transfer);
        let waits_for_node =
            || waiting().is_some_and(|wait| wait.reason == reasons::node_behind(ETHEREUM, 4));
        until(&"a wait for the node", &handle, waits_for_node).await;
        assert!(handle.alerts().is_empty());
        is_behind.store(false, Ordering::Relaxed);
        until(&"an alert", &handle, || waiting().is_some_and(|wait| wait.alert.is_some())).await;
    });
}

/// A signed transfer whose nonce another transaction has used.
pub(crate) struct LostNonce {
    node: Node,
    transfer: TransferId,
    worker: Mutex<Option<WorkerHandle>>,
}

impl Scenario for LostNonce {
    async fn prepare(log: &FaultyLog) -> Self {
        let transfer = SignedTransfer::prepare(log).await.transfer;
        Self {
            node: Node::start(log, node_with_used_nonce).await,
            transfer,
            worker: Mutex::default(),
        }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        submit(ETHEREUM, &self.node, bus, worker);
        *self.worker.lock().unwrap() = Some(worker.handle());
    }

    fn is_complete(&self, _: &Bus) -> bool {
        let worker = self.worker.lock().unwrap();
        let waiting =
            worker.as_ref().and_then(|worker| worker.waiting(Transfers::NAME, self.transfer));
        let alert = waiting.and_then(|waiting| waiting.alert);
        alert.is_some_and(|alert| alert.role == Role::SecurityOfficer)
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("transfer.attempt_broadcast", 0), ("transfer.failed", 0)]).await;
    }
}

/// A Bitcoin Cash withdrawal that was mined with different signatures, and so with a different txid
/// than the log has.
pub(crate) struct SignedTwice {
    node: Node,
    transfer: TransferId,
    transaction: String,
}

const CASH: Network = Network::BITCOIN_CASH_REGTEST;

/// Signs as an HSM would with the private key 1, the first of `POINTS`.
fn sign(hash: [u8; 32], nonce: u8) -> [u8; 64] {
    let mut key = [0; 32];
    key[31] = 1;
    let key = SecretKey::from_slice(&key).unwrap();
    let message = Message::from_digest(hash);
    let signing = Secp256k1::signing_only();
    let signature = signing.sign_ecdsa_with_noncedata(&message, &key, &[nonce; 32]);
    signature.serialize_compact()
}

/// Signs the current attempt of a transfer. Another `nonce` gives other valid signatures.
pub(crate) fn sign_attempt(bus: &Bus, transfer: TransferId, nonce: u8) -> SignedTx {
    let now = bus.now();
    bus.read(|state| {
        let context = chains::TransferContext::from_state(state, transfer).unwrap();
        let payloads = chains::check(&context, now).unwrap().sign;
        let sign = |payload: &SigningPayload| sign(payload.hash().unwrap(), nonce);
        context.assemble(&payloads.iter().map(sign).collect::<Vec<_>>()).unwrap()
    })
}

impl Scenario for SignedTwice {
    async fn prepare(log: &FaultyLog) -> Self {
        let bus = initialize(log).await;
        let wallet = bus.funded_wallet(CASH, &[1_000_000]).await;
        bus.derive_address(wallet.id, chains::bitcoin::CHANGE, None).await;
        let transfer = bus.withdraw(&wallet, 100_000, 50_000).await;
        let fees = chains::bitcoin::BitcoinTxParams { per_kvb: 2_000, floor_per_kvb: 1_000 };
        authorize(&bus, transfer, &TxParams::new(&fees)).await;
        let SignedTx { raw, id: transaction } = sign_attempt(&bus, transfer, 1);
        let submitted = sign_attempt(&bus, transfer, 2);
        let signed = AttemptSigned { attempt: 1, raw, transaction };
        bus.run(Command::RecordSigned { transfer, signed }).await;
        let chain = CoreNode::for_network(CASH);
        chain.respond(&json!({ "method": "sendrawtransaction", "params": [submitted.raw] }));
        let node = Node::start(log, move |request| chain.respond(request)).await;
        Self { node, transfer, transaction: submitted.id.to_string() }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        submit(CASH, &self.node, bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        bus.read(|state| matches!(&state.transfers[&self.transfer], Transfer::Confirmed(payment) if payment.confirmed.transaction.as_str() == self.transaction))
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("transfer.attempt_found", 1), ("transfer.confirmed", 1)]).await;
    }
}

/// The log would refuse the signatures under attempt 2, which doesn't state the transaction's fee.
#[test]
fn a_withheld_transaction_is_recorded_under_the_attempt_that_describes_it() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(CASH, &[1_000_000]).await;
        bus.derive_address(wallet.id, chains::bitcoin::CHANGE, None).await;
        let transfer = bus.withdraw(&wallet, 100_000, 50_000).await;
        let fees = chains::bitcoin::BitcoinTxParams { per_kvb: 2_000, floor_per_kvb: 1_000 };
        authorize(&bus, transfer, &TxParams::new(&fees)).await;
        let withheld = sign_attempt(&bus, transfer, 1);
        let (first, spends) = bus.read(|state| {
            let spends = state.wallets[&wallet.id].active().unwrap().funds.spends(transfer);
            (state.transfers[&transfer].attempts().unwrap().current.clone(), spends.unwrap())
        });
        let fee = first.fee.saturating_add(Amount::new(1));
        let attempt = AttemptAuthorized { attempt: 2, fee, ..first };
        bus.run(Command::AuthorizeAttempt { transfer, attempt, spends }).await;
        let chain = CoreNode::for_network(CASH);
        chain.respond(&json!({ "method": "sendrawtransaction", "params": [withheld.raw] }));
        let node = Node::start(&log, move |request| chain.respond(request)).await;
        let mut worker = Worker::new(&bus);
        submit(CASH, &node, &bus, &mut worker);
        let is_confirmed = || {
            bus.read(|state| {
                let state = &state.transfers[&transfer];
                matches!(state, Transfer::Confirmed(payment) if payment.confirmed.attempt == 1)
            })
        };
        until(&"attempt 1 confirms", &worker.handle(), is_confirmed).await;
    });
}

/// Starts all jobs that payments and internal transfers need. Returns the connections to signers.
pub(crate) fn pay(
    cluster: &SignerCluster,
    network: Network,
    node: &Node,
    bus: &Bus,
    worker: &mut Worker,
) -> Signers {
    pay_through(cluster, client(network, node.address), node, bus, worker)
}

/// Like [`pay`], with the caller's client for the node.
pub(crate) fn pay_through(
    cluster: &SignerCluster,
    nodes: Arc<ChainNodes>,
    node: &Node,
    bus: &Bus,
    worker: &mut Worker,
) -> Signers {
    node.watch(&nodes, bus, worker);
    let (signers, checkpoints) = cluster.start(bus, worker);
    let connections = signers.clone();
    let settings = TransferSettings::default();
    worker.start(Transfers::new(bus.clone(), signers, checkpoints, Arc::clone(&nodes), settings));
    worker.start(InternalTransfers { bus: bus.clone(), nodes });
    connections
}

/// What a withdrawal needs: running signers, and a node that accepts transactions.
struct SignersAndNode {
    cluster: SignerCluster,
    chain: Arc<CoreNode>,
    node: Node,
}

impl SignersAndNode {
    async fn new(log: &FaultyLog) -> Self {
        let chain = Arc::new(CoreNode::for_network(LITECOIN));
        let responding = Arc::clone(&chain);
        let node = Node::start(log, move |request| responding.respond(request)).await;
        Self { cluster: SignerCluster::new(log).await, chain, node }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        pay(&self.cluster, LITECOIN, &self.node, bus, worker);
    }

    /// Asserts that one attempt was authorized, signed and submitted, and that its chain has one
    /// transaction.
    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("transfer.attempt_authorized", 1), ("transfer.attempt_signed", 1)])
            .await;
        log.assert_counts(&[("transfer.attempt_broadcast", 1), ("transfer.confirmed", 1)]).await;
        assert_eq!(self.chain.count(), 1);
    }
}

/// An approved transfer.
pub(crate) struct Payment {
    payer: SignersAndNode,
    transfer: TransferId,
}

impl Scenario for Payment {
    async fn prepare(log: &FaultyLog) -> Self {
        let payer = SignersAndNode::new(log).await;
        let key = payer.cluster.keys(Protocol::FrostSecp256k1Tr, 1).await[0];
        let wallet = payer.cluster.funded_wallet(key).await;
        let transfer = payer.cluster.bus.withdraw(&wallet, 100_000, 50_000).await;
        Self { payer, transfer }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        self.payer.start(bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        bus.read(|state| state.transfers[&self.transfer].name() == "confirmed")
    }

    async fn check(&self, log: &FaultyLog) {
        self.payer.check(log).await;
        log.assert_counts(&[("account.hold_posted", 1)]).await;
    }
}

/// Runs a withdrawal until it is confirmed or its key is quarantined, with the first `count`
/// partial signatures invalid.
async fn pay_with_invalid_parts(count: usize) -> FaultyLog {
    let log = FaultyLog::new(&Arc::default());
    let payment = Payment::prepare(&log).await;
    let log = log.reopen();
    log.faults.spoil_parts(count);
    let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
    let mut worker = Worker::new(&bus);
    payment.start(&bus, &mut worker);
    let is_quarantined =
        || bus.read(|state| state.keys.values().any(|key| key.name() == "quarantined"));
    until(&count, &worker.handle(), || payment.is_complete(&bus) || is_quarantined()).await;
    log
}

#[test]
fn no_signer_is_accused_of_one_invalid_partial_signature() {
    simulate(async {
        let log = pay_with_invalid_parts(1).await;
        log.assert_counts(&[("key.quarantined", 0), ("transfer.attempt_signed", 1)]).await;
    });
}

/// Both signers send one in the first session, and one of them in the second.
#[test]
fn a_second_invalid_session_quarantines_the_key() {
    simulate(async {
        let log = pay_with_invalid_parts(3).await;
        log.assert_counts(&[("key.quarantined", 1), ("transfer.attempt_signed", 0)]).await;
    });
}

/// A wallet whose key a quorum has rotated.
pub(crate) struct RotationTransfer {
    payer: SignersAndNode,
    key: KeyId,
}

impl Scenario for RotationTransfer {
    async fn prepare(log: &FaultyLog) -> Self {
        let payer = SignersAndNode::new(log).await;
        let keys = payer.cluster.keys(Protocol::FrostSecp256k1Tr, 2).await;
        let old = payer.cluster.funded_wallet(keys[0]).await;
        let successor = payer.cluster.wallet(keys[1]).await.id;
        let fee_account = old.account;
        let max_fee = Amount::new(50_000);
        let fee_total = max_fee;
        let rotation = Rotation { wallet: old.id, successor, fee_account, max_fee, fee_total };
        payer.cluster.bus.propose_and_approve(Subject::Rotate(rotation)).await;
        Self { key: keys[0], payer }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        self.payer.start(bus, worker);
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        bus.read(|state| state.keys[&self.key].active().is_ok_and(|key| key.retired))
    }

    async fn check(&self, log: &FaultyLog) {
        self.payer.check(log).await;
        log.assert_counts(&[("transfer.internal_requested", 1), ("wallet.transfer_posted", 1)])
            .await;
        log.assert_counts(&[("key.retired", 1)]).await;
    }
}
