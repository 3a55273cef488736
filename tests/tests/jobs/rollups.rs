//! Withdrawals through a rollup's sequencer, which has no mempool or charges an L1 data fee.

use super::cluster::SignerCluster;
use super::faults::FaultyLog;
use super::nodes::{ETHEREUM, EvmNode, OPTIMISM, client, rpc_response};
use super::records::initialize;
use super::transfers::{Node, authorize, pay, sign_attempt, submit};
use super::{clock, simulate, until};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use strongroom_chains::{SignedTx, ethereum};
use strongroom_commands::Bus;
use strongroom_commands::transfer::Transfers;
use strongroom_commands::worker::{Job as _, Worker};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::key::Protocol;
use strongroom_domain::transfer::{
    AttemptAuthorized, AttemptSigned, ReturnAuthorized, ReturnPurpose,
};
use strongroom_domain::wallet::Tier;
use strongroom_domain::{Command, Intent, Network, Priority, Spends};

const BALANCE: u128 = 1_000_000_000;
/// More consecutive errors than the worker tolerates before it sets an item aside.
const FAILED_BROADCASTS: usize = 7;
/// The selector of `getL1FeeUpperBound`.
const L1_FEE: &str = "0xf1c7a58b";

/// Returns the transaction that a request broadcasts, if any.
fn broadcast(network: Network, request: &Value) -> Option<ethereum::SignedView> {
    (request["method"] == "eth_sendRawTransaction").then(|| {
        let raw = request["params"][0].as_str().unwrap().trim_start_matches("0x");
        let chain = ethereum::Chain::for_network(network).unwrap();
        ethereum::decode_signed(chain, &hex::decode(raw).unwrap()).unwrap()
    })
}

fn reject(request: &Value, message: &str) -> Value {
    json!({ "id": request["id"], "error": { "code": -32_000, "message": message } })
}

#[test]
fn withdrawals_behind_a_nonce_gap_confirm_without_an_alert() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[BALANCE]).await;
        let chain = EvmNode::for_network(ETHEREUM);
        let tries = AtomicUsize::new(0);
        let respond = move |request: &Value| {
            let sent = broadcast(ETHEREUM, request);
            match sent.map(|sent| usize::try_from(sent.unsigned.account_nonce()).unwrap()) {
                Some(0) if tries.fetch_add(1, Ordering::Relaxed) < FAILED_BROADCASTS => {
                    reject(request, "queue full")
                }
                Some(nonce) if nonce > chain.count() => reject(request, "nonce too high"),
                Some(_) | None => chain.respond(request),
            }
        };
        let node = Node::start(&log, respond).await;
        let nodes = client(ETHEREUM, node.address);
        let fees = nodes.node(ETHEREUM).unwrap().tx_params(Priority::Medium).await.unwrap();
        let mut transfers = Vec::new();
        for _ in 0..3 {
            let transfer = bus.withdraw(&wallet, 1_000, 210_000).await;
            authorize(&bus, transfer, &fees).await;
            let SignedTx { raw, id: transaction } = sign_attempt(&bus, transfer, 1);
            let signed = AttemptSigned { attempt: 1, raw, transaction };
            bus.run(Command::RecordSigned { transfer, signed }).await;
            transfers.push(transfer);
        }

        let mut worker = Worker::new(&bus);
        submit(ETHEREUM, &node, &bus, &mut worker);
        let handle = worker.handle();
        until(&"three confirmations", &handle, || {
            for wait in transfers.iter().filter_map(|id| handle.waiting(Transfers::NAME, *id)) {
                assert!(wait.alert.is_none(), "{wait:?}");
            }
            transfers.iter().all(|id| bus.state_of(*id) == "confirmed")
        })
        .await;
        log.assert_counts(&[("transfer.attempt_authorized", 3)]).await;
    });
}

/// A compromised server has left a cancellation that fits in no block, and holds the wallet's first nonce.
#[test]
fn a_cancellation_that_nodes_reject_is_replaced() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let chain = EvmNode::for_network(ETHEREUM);
        let respond = move |request: &Value| match broadcast(ETHEREUM, request) {
            Some(sent) if sent.unsigned.gas().limit > 30_000_000 => {
                reject(request, "exceeds block gas limit")
            }
            Some(_) | None => chain.respond(request),
        };
        let node = Node::start(&log, respond).await;
        let cluster = SignerCluster::new(&log).await;
        let key = cluster.keys(Protocol::Dkls23Secp256k1, 1).await[0];
        let bus = &cluster.bus;
        let wallet = bus.create_wallet(ETHEREUM, key, Tier::Hot).await;
        bus.fund(&wallet, &[BALANCE]).await;
        let transfer = bus.withdraw(&wallet, 1_000, 100_000_000).await;
        let gas = ethereum::Gas { limit: 50_000_000, max_fee_per_gas: 1, max_priority_fee: 1 };
        let evm = ethereum::Chain::for_network(ETHEREUM).unwrap();
        let cancellation = ethereum::cancel(evm, &wallet.address, 0, gas).unwrap();
        let signers = bus.read(|state| state.keys[&key].existing().unwrap().signers());
        let (unsigned, fee) = (cancellation.to_bytes(), cancellation.fee().unwrap());
        let attempt = AttemptAuthorized { attempt: 2, unsigned, fee, key, signers };
        let first = AttemptAuthorized { attempt: 1, ..attempt.clone() };
        let spends = Spends::AccountNonce(0);
        bus.run(Command::AuthorizeAttempt { transfer, attempt: first, spends }).await;
        let returned = ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt };
        bus.run(Command::AuthorizeReturn { transfer, returned }).await;

        let log = log.reopen();
        let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
        let mut worker = Worker::new(&bus);
        pay(&cluster, ETHEREUM, &node, &bus, &mut worker);
        until(&"a broadcast", &worker.handle(), || {
            bus.state_of(transfer) != "signing" && bus.state_of(transfer) != "signed"
        })
        .await;
        log.assert_counts(&[("transfer.attempt_signed", 2), ("transfer.attempt_broadcast", 1)])
            .await;
    });
}

/// The L1 data fee rises fiftyfold just as the first attempt is broadcast.
#[test]
fn a_whole_balance_is_paid_after_the_l1_fee_outgrows_its_reserve() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let chain = EvmNode::for_network(OPTIMISM);
        let has_risen = AtomicBool::new(false);
        let respond = move |request: &Value| {
            let sent = broadcast(OPTIMISM, request);
            has_risen.fetch_or(sent.is_some(), Ordering::Relaxed);
            let l1_fee: u128 = if has_risen.load(Ordering::Relaxed) { 50_000 } else { 1_000 };
            if request["params"][0]["data"].as_str().is_some_and(|data| data.starts_with(L1_FEE)) {
                return rpc_response(request, &json!(format!("0x{l1_fee:064x}")));
            }
            if let Some(sent) = sent {
                let (_, value) = sent.unsigned.pays().unwrap();
                if value.units() + sent.unsigned.fee().unwrap().units() + l1_fee > BALANCE {
                    return reject(request, "insufficient funds for gas * price + value");
                }
            }
            chain.respond(request)
        };
        let node = Node::start(&log, respond).await;
        let cluster = SignerCluster::new(&log).await;
        let key = cluster.keys(Protocol::Dkls23Secp256k1, 1).await[0];
        let bus = &cluster.bus;
        let wallet = bus.create_wallet(OPTIMISM, key, Tier::Hot).await;
        bus.fund(&wallet, &[BALANCE]).await;
        let intent = Intent { subtract_fee: true, ..wallet.intent(BALANCE, 1_000_000) };
        let transfer = intent.transfer;
        let proposal = bus.request_withdrawal(intent, bus.now().plus_seconds(600)).await;
        bus.approve(proposal).await;

        let log = log.reopen();
        let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
        let mut worker = Worker::new(&bus);
        pay(&cluster, OPTIMISM, &node, &bus, &mut worker);
        until(&"a confirmation", &worker.handle(), || bus.state_of(transfer) == "confirmed").await;
        log.assert_counts(&[("transfer.attempt_signed", 2), ("transfer.attempt_broadcast", 1)])
            .await;
    });
}
