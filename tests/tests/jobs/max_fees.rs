//! Withdrawals through a node whose pool demands a higher tip than the node suggests.
//!
//! The server bumps the tip until the withdrawal reaches its *max fee*, the limit that its
//! approvers signed. It then raises one alert, which suggests a higher limit.

use super::cluster::SignerCluster;
use super::faults::FaultyLog;
use super::nodes::{ETHEREUM, EvmNode, client, rpc_response};
use super::transfers::{Node, pay};
use super::{clock, simulate, until};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use strongroom_chains::ethereum;
use strongroom_commands::transfer::{TransferScratch, TransferSettings, Transfers, check_speed_up};
use strongroom_commands::worker::{Job as _, Next, OpenAlert, Worker, WorkerHandle};
use strongroom_commands::{Bus, CommandError};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::key::Protocol;
use strongroom_domain::policy::RuleEffect;
use strongroom_domain::proposal::RaiseMaxFee;
use strongroom_domain::reason::ReasonParam;
use strongroom_domain::wallet::Tier;
use strongroom_domain::{Amount, TransferId};

/// The pool's minimum, in wei. The base fee and the suggested tip are 1 wei.
const MIN_TIP: u128 = 7;
const GAS: u128 = 21_000;

/// Controls the node's fee estimates.
#[derive(Default)]
struct Estimates {
    /// Raises the base fee to 4 wei.
    is_spiking: AtomicBool,
    is_failing: AtomicBool,
    failures: AtomicUsize,
}

async fn demanding_node(log: &FaultyLog, estimates: Arc<Estimates>) -> Node {
    let node = EvmNode::for_network(ETHEREUM);
    let chain = ethereum::Chain::for_network(ETHEREUM).unwrap();
    let respond = move |request: &Value| {
        let refuse = |message: &str| {
            let error = json!({ "code": -32_000, "message": message });
            json!({ "jsonrpc": "2.0", "id": request["id"], "error": error })
        };
        if request["method"] == "eth_feeHistory" && estimates.is_failing.load(Ordering::Relaxed) {
            estimates.failures.fetch_add(1, Ordering::Relaxed);
            return refuse("internal error");
        }
        if request["method"] == "eth_feeHistory" && estimates.is_spiking.load(Ordering::Relaxed) {
            return rpc_response(request, &json!({ "baseFeePerGas": ["0x4", "0x4"] }));
        }
        if request["method"] == "eth_sendRawTransaction" {
            let raw = request["params"][0].as_str().unwrap().trim_start_matches("0x");
            let sent = ethereum::decode_signed(chain, &hex::decode(raw).unwrap()).unwrap();
            if sent.unsigned.gas().max_priority_fee < MIN_TIP {
                return refuse("transaction underpriced");
            }
        }
        node.respond(request)
    };
    Node::start(log, respond).await
}

/// Returns the only alert about any transfer.
fn only_alert(worker: &WorkerHandle) -> OpenAlert {
    let mut alerts = worker.alerts();
    alerts.retain(|(job, _), _| *job == Transfers::NAME);
    assert_eq!(alerts.len(), 1, "{alerts:?}");
    alerts.pop_first().unwrap().1
}

pub(crate) fn suggested_max_fee(worker: &WorkerHandle) -> Amount {
    let reason = only_alert(worker).reason;
    let Some(ReasonParam::Amount(max_fee)) = reason.param("sufficient_max_fee") else {
        panic!("{reason}")
    };
    max_fee.amount
}

pub(crate) async fn await_reason(worker: &WorkerHandle, transfer: TransferId, code: &str) {
    let waiting = || worker.waiting(Transfers::NAME, transfer);
    until(&code, worker, || waiting().is_some_and(|wait| wait.reason.code() == code)).await;
}

async fn cap_max_fees(bus: &Bus, cap: Amount) {
    bus.change_policy(|policy| {
        for rule in &mut policy.rules {
            if let RuleEffect::MaxFee(limit) = &mut rule.effect {
                limit.max = cap;
            }
        }
    })
    .await;
}

#[test]
fn the_tip_escalates_to_the_max_fee_and_one_alert_suggests_a_sufficient_one() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let estimates = Arc::new(Estimates::default());
        let node = demanding_node(&log, Arc::clone(&estimates)).await;
        let cluster = SignerCluster::new(&log).await;
        let key = cluster.keys(Protocol::Dkls23Secp256k1, 1).await[0];
        let wallet = cluster.bus.create_wallet(ETHEREUM, key, Tier::Hot).await;
        cluster.bus.fund(&wallet, &[1_000_000_000]).await;
        let first = cluster.bus.withdraw(&wallet, 1_000, 6 * GAS).await;
        let log = log.reopen();
        let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
        let mut worker = Worker::new(&bus);
        pay(&cluster, ETHEREUM, &node, &bus, &mut worker);
        let handle = &worker.handle();

        // It offers tips of 1, 2, 4 and 6 wei.
        await_reason(handle, first, "stuck_at_max_fee").await;
        log.assert_counts(&[("transfer.attempt_signed", 4)]).await;
        let alert = only_alert(handle);
        let speed_up = check_speed_up(&bus, &client(ETHEREUM, node.address), handle, first).await;
        let Err(CommandError::Refused(refusal)) = speed_up else { panic!("{speed_up:?}") };
        assert_eq!(refusal.reason, alert.reason);

        // Neither node errors nor a queue behind it open another alert.
        estimates.is_failing.store(true, Ordering::Relaxed);
        until(&"node errors", handle, || estimates.failures.load(Ordering::Relaxed) > 6).await;
        estimates.is_failing.store(false, Ordering::Relaxed);
        let second = bus.withdraw(&wallet, 1_000, 3 * GAS).await;
        await_reason(handle, second, "awaiting_earlier_nonce").await;
        await_reason(handle, first, "stuck_without_subsidy").await;
        assert_eq!(only_alert(handle).since, alert.since);

        let max_fee = suggested_max_fee(handle);
        bus.propose_and_approve(RaiseMaxFee { transfer: first, max_fee }.into()).await;
        until(&"the confirmation", handle, || bus.state_of(first) == "confirmed").await;

        // The second withdrawal's next attempt needs 7 wei per gas. The suggested max fee normally
        // adds a margin to that, but never exceeds the policy's cap.
        await_reason(handle, second, "stuck_at_max_fee").await;
        cap_max_fees(&bus, Amount::new(6 * GAS)).await;
        await_reason(handle, second, "max_fee_above_policy").await;
        cap_max_fees(&bus, Amount::new(7 * GAS)).await;
        await_reason(handle, second, "stuck_at_max_fee").await;
        assert_eq!(suggested_max_fee(handle), Amount::new(7 * GAS));
    });
}

#[test]
fn an_alert_stays_the_same_one_if_a_dip_in_fees_allows_attempts() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let estimates = Arc::new(Estimates { is_spiking: true.into(), ..Estimates::default() });
        let node = demanding_node(&log, Arc::clone(&estimates)).await;
        let cluster = SignerCluster::new(&log).await;
        let key = cluster.keys(Protocol::Dkls23Secp256k1, 1).await[0];
        let wallet = cluster.bus.create_wallet(ETHEREUM, key, Tier::Hot).await;
        cluster.bus.fund(&wallet, &[1_000_000_000]).await;
        let transfer = cluster.bus.withdraw(&wallet, 1_000, 3 * GAS).await;
        let bus = Bus::open(Arc::new(log.reopen()), clock).await.unwrap();
        let mut worker = Worker::new(&bus);
        pay(&cluster, ETHEREUM, &node, &bus, &mut worker);
        let handle = &worker.handle();
        await_reason(handle, transfer, "withdrawal_max_fee_too_low").await;
        let since = only_alert(handle).since;

        // The withdrawal is signed, and then replaced until it has used up its max fee.
        estimates.is_spiking.store(false, Ordering::Relaxed);
        await_reason(handle, transfer, "stuck_at_max_fee").await;
        assert_eq!(only_alert(handle).since, since);

        let max_fee = Amount::new(20 * GAS);
        bus.propose_and_approve(RaiseMaxFee { transfer, max_fee }.into()).await;
        until(&"the confirmation", handle, || bus.state_of(transfer) == "confirmed").await;
        assert!(handle.alerts().keys().all(|(job, _)| *job != Transfers::NAME));
    });
}

#[test]
fn a_raise_that_is_approved_during_a_step_causes_no_alert() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let node = demanding_node(&log, Arc::default()).await;
        let cluster = SignerCluster::new(&log).await;
        let key = cluster.keys(Protocol::Dkls23Secp256k1, 1).await[0];
        let bus = &cluster.bus;
        let wallet = bus.create_wallet(ETHEREUM, key, Tier::Hot).await;
        bus.fund(&wallet, &[1_000_000_000]).await;
        let transfer = bus.withdraw(&wallet, 1_000, GAS / 2).await;
        let mut worker = Worker::new(bus);
        let nodes = client(ETHEREUM, node.address);
        node.watch(&nodes, bus, &mut worker);
        let (signers, checkpoints) = cluster.start(bus, &mut worker);
        let settings = TransferSettings::default();
        let job = Transfers::new(bus.clone(), signers, checkpoints, nodes, settings);
        let mut scratch = TransferScratch::default();
        let has_alert = |next: &Next| matches!(next, Next::Wait(wait) if wait.alert.is_some());
        let next = job.step(&transfer, &mut scratch).await.unwrap();
        assert!(has_alert(&next), "{next:?}");

        // Once the cached fees have expired, the step has to wait for the node.
        tokio::time::advance(Duration::from_mins(2)).await;
        let mut step = Box::pin(job.step(&transfer, &mut scratch));
        assert!(futures::FutureExt::now_or_never(&mut step).is_none());
        let max_fee = Amount::new(20 * GAS);
        bus.propose_and_approve(RaiseMaxFee { transfer, max_fee }.into()).await;
        let next = step.await.unwrap();
        assert!(!has_alert(&next), "{next:?}");
    });
}
