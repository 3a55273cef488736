//! Withdrawals through nodes that drop transactions, lag or can't look them up, and withdrawals that
//! signers broadcast without the server or that wait for the fee budget.

use super::faults::FaultyLog;
use super::nodes::{CoreNode, ETHEREUM, EvmNode, rpc_response};
use super::records::initialize;
use super::transfers::{Node, authorize, sign_attempt, submit};
use super::{simulate, until};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use strongroom_chains::{self as chains, SignedTx, TxParams, ethereum, family};
use strongroom_commands::transfer::Transfers;
use strongroom_commands::withdrawal_fees::WithdrawalFees;
use strongroom_commands::worker::{Job as _, Next, Worker, WorkerHandle};
use strongroom_commands::{Bus, reasons};
use strongroom_commands_testkit::{BusExt as _, TestWallet};
use strongroom_domain::proposal::CancelOnChain;
use strongroom_domain::transfer::{AttemptSigned, Transfer};
use strongroom_domain::{Amount, Command, Network, Reason, TransferId, policy::Policy};

/// The UTXO network on which a test can sign with a plain ECDSA key.
const CASH: Network = Network::BITCOIN_CASH_REGTEST;

struct Withdrawal {
    log: FaultyLog,
    bus: Bus,
    network: Network,
    wallet: TestWallet,
    transfer: TransferId,
}

impl Withdrawal {
    /// Returns a withdrawal whose first attempt awaits its signatures.
    async fn authorized(network: Network) -> Self {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(network, &[1_000_000_000]).await;
        let fees = if network == ETHEREUM {
            let gas = ethereum::MIN_GAS;
            TxParams::new(&ethereum::EthereumTxParams {
                next_base_fee: 1,
                priority_fee: 1,
                gas,
                other_costs: 0,
            })
        } else {
            bus.derive_address(wallet.id, chains::bitcoin::CHANGE, None).await;
            TxParams::new(&chains::bitcoin::BitcoinTxParams {
                per_kvb: 2_000,
                floor_per_kvb: 1_000,
            })
        };
        let transfer = bus.withdraw(&wallet, 100_000, 210_000).await;
        authorize(&bus, transfer, &fees).await;
        Self { log, bus, network, wallet, transfer }
    }

    /// Records a broadcast that no node remembers.
    async fn broadcast(&self) {
        let transfer = self.transfer;
        let SignedTx { raw, id: transaction } = sign_attempt(&self.bus, transfer, 1);
        let signed = AttemptSigned { attempt: 1, raw, transaction };
        self.bus.run(Command::RecordSigned { transfer, signed }).await;
        self.bus.run(Command::RecordBroadcast { transfer, attempt: 1 }).await;
    }

    async fn dropped(network: Network) -> Self {
        let withdrawal = Self::authorized(network).await;
        withdrawal.broadcast().await;
        withdrawal
    }

    async fn start(&self, respond: impl Fn(&Value) -> Value + Send + Sync + 'static) -> Worker {
        let node = Node::start(&self.log, respond).await;
        let mut worker = Worker::new(&self.bus);
        submit(self.network, &node, &self.bus, &mut worker);
        worker
    }

    async fn set_fee_budget(&self, per_day: Amount) {
        let set = |policy: &mut Policy| {
            policy.withdrawal_fees_per_day.insert(self.network, per_day);
        };
        self.bus.change_policy(set).await;
    }

    fn is_confirmed(&self) -> bool {
        self.bus.state_of(self.transfer) == "confirmed"
    }

    async fn waits_for(&self, worker: &WorkerHandle, reason: Reason) {
        let waiting = || worker.waiting(Transfers::NAME, self.transfer);
        until(&reason, worker, || waiting().is_some_and(|wait| wait.reason == reason)).await;
    }
}

fn error(request: &Value, message: &str) -> Value {
    json!({ "id": request["id"], "error": { "code": -32_000, "message": message } })
}

#[test]
fn a_dropped_transaction_is_rebroadcast_without_a_search_even_without_an_index() {
    simulate(async {
        let withdrawal = Withdrawal::dropped(CASH).await;
        let chain = CoreNode::for_network(CASH);
        let searched = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&searched);
        let respond = move |request: &Value| {
            let is_search = request["method"] == "getblock" && request["params"][1] == 1;
            counter.fetch_add(usize::from(is_search), Relaxed);
            chain.respond(request)
        };
        let worker = withdrawal.start(respond).await;
        until(&"the confirmation", &worker.handle(), || withdrawal.is_confirmed()).await;
        assert_eq!(searched.load(Relaxed), 0);
    });
}

#[test]
fn a_dropped_transaction_is_rebroadcast_although_its_lookup_fails_or_hangs() {
    for hangs in [false, true] {
        simulate(async {
            let withdrawal = Withdrawal::dropped(ETHEREUM).await;
            let chain = EvmNode::for_network(ETHEREUM);
            let respond = move |request: &Value| {
                if request["method"] != "eth_getTransactionByHash" || chain.count() > 0 {
                    chain.respond(request)
                } else if hangs {
                    Value::Null
                } else {
                    error(request, "transaction indexing is in progress")
                }
            };
            let worker = withdrawal.start(respond).await;
            until(&hangs, &worker.handle(), || withdrawal.is_confirmed()).await;
        });
    }
}

#[test]
fn a_canceled_payment_is_not_rebroadcast_and_its_cancellation_needs_no_lookup() {
    simulate(async {
        let withdrawal = Withdrawal::dropped(ETHEREUM).await;
        let cancellation = CancelOnChain { transfer: withdrawal.transfer, excluded_by: None };
        withdrawal.bus.propose_and_approve(cancellation.into()).await;
        let chain = Arc::new(EvmNode::for_network(ETHEREUM));
        let served = Arc::clone(&chain);
        let respond = move |request: &Value| {
            if request["method"] == "eth_getTransactionByHash" {
                return error(request, "transaction indexing is in progress");
            }
            served.respond(request)
        };
        let worker = withdrawal.start(respond).await;
        withdrawal.waits_for(&worker.handle(), reasons::replacement_lacks_signers()).await;
        assert_eq!(chain.count(), 0);
    });
}

#[test]
fn a_lagging_replicas_rejection_raises_no_alert() {
    for message in ["nonce too low", "insufficient funds for gas * price + value"] {
        simulate(async {
            let withdrawal = Withdrawal::dropped(ETHEREUM).await;
            let chain = EvmNode::for_network(ETHEREUM);
            let is_lagging = Arc::new(AtomicBool::new(true));
            let lags = Arc::clone(&is_lagging);
            let respond = move |request: &Value| {
                if request["method"] == "eth_sendRawTransaction" && lags.load(Relaxed) {
                    return error(request, message);
                }
                chain.respond(request)
            };
            let worker = withdrawal.start(respond).await;
            let handle = worker.handle();
            withdrawal.waits_for(&handle, reasons::retrying_rejected_transaction()).await;
            assert!(handle.alerts().is_empty());
            is_lagging.store(false, Relaxed);
            until(&message, &handle, || withdrawal.is_confirmed()).await;
        });
    }
}

#[test]
fn an_unrecognized_error_that_persists_raises_an_alert_about_its_transfer() {
    simulate(async {
        let withdrawal = Withdrawal::dropped(ETHEREUM).await;
        let chain = EvmNode::for_network(ETHEREUM);
        let respond = move |request: &Value| {
            if request["method"] == "eth_sendRawTransaction" {
                return error(request, "the recipient is on a denylist");
            }
            chain.respond(request)
        };
        let worker = withdrawal.start(respond).await;
        let handle = worker.handle();
        let alert = || handle.alerts().into_iter().find(|((job, _), _)| *job == Transfers::NAME);
        until(&"an alert", &handle, || alert().is_some()).await;
        let reason = alert().unwrap().1.reason;
        assert_eq!(reason.code(), "broadcast_keeps_failing");
        assert!(reason.diagnostic().unwrap().contains("denylist"), "{reason}");
    });
}

#[test]
fn a_transaction_that_a_reorg_drops_is_rebroadcast_before_it_was_due_to_confirm() {
    simulate(async {
        let withdrawal = Withdrawal::dropped(ETHEREUM).await;
        withdrawal.bus.change_policy(|policy| policy.confirmations.extend([(ETHEREUM, 64)])).await;
        let chain = EvmNode::for_network(ETHEREUM);
        let is_reorged = Arc::new(AtomicBool::new(false));
        let is_rebroadcast = Arc::new(AtomicBool::new(false));
        let (reorged, rebroadcast) = (Arc::clone(&is_reorged), Arc::clone(&is_rebroadcast));
        let respond = move |request: &Value| {
            let mut response = chain.respond(request);
            if reorged.load(Relaxed) {
                rebroadcast.fetch_or(request["method"] == "eth_sendRawTransaction", Relaxed);
                if request["method"] == "eth_getTransactionByHash" {
                    return rpc_response(request, &Value::Null);
                }
                if response["result"]["number"] == "0x2" {
                    response["result"]["hash"] = json!("ee".repeat(32));
                    response["result"]["transactions"] = json!([]);
                }
            }
            response
        };
        let worker = withdrawal.start(respond).await;
        withdrawal.waits_for(&worker.handle(), reasons::awaiting_confirmations(65_u64)).await;
        is_reorged.store(true, Relaxed);
        until(&"a rebroadcast", &worker.handle(), || is_rebroadcast.load(Relaxed)).await;
    });
}

/// The log has either no signature, or another one and thus another txid.
#[test]
fn a_withdrawal_that_signers_broadcast_themselves_is_recorded_as_paid() {
    for is_signed_twice in [false, true] {
        simulate(async {
            let withdrawal = Withdrawal::authorized(ETHEREUM).await;
            let SignedTx { raw, id } = sign_attempt(&withdrawal.bus, withdrawal.transfer, 2);
            if is_signed_twice {
                withdrawal.broadcast().await;
            }
            let signature = family(ETHEREUM).unwrap().signatures(&raw).unwrap()[0];
            let chain = EvmNode::for_network(ETHEREUM);
            chain.respond(&json!({ "method": "eth_sendRawTransaction", "params": [raw] }));
            let respond = move |request: &Value| {
                if request["method"] == "eth_sendRawTransaction" {
                    return error(request, "nonce too low");
                }
                let mut response = chain.respond(request);
                if let Some(sent) = response.pointer_mut("/result/transactions/0") {
                    sent["r"] = json!(format!("0x{}", hex::encode(&signature[..32])));
                    sent["s"] = json!(format!("0x{}", hex::encode(&signature[32..])));
                }
                response
            };
            let worker = withdrawal.start(respond).await;
            until(&is_signed_twice, &worker.handle(), || withdrawal.is_confirmed()).await;
            let transfer =
                withdrawal.bus.read(|state| state.transfers[&withdrawal.transfer].clone());
            assert!(
                matches!(transfer, Transfer::Confirmed(paid) if paid.confirmed.transaction == id)
            );
        });
    }
}

#[test]
fn a_withdrawal_over_the_fee_budget_waits_until_an_earlier_one_confirms() {
    simulate(async {
        let first = Withdrawal::authorized(ETHEREUM).await;
        // The first one reserves its max fee of 210 000, but costs a fraction of that.
        first.set_fee_budget(Amount::new(400_000)).await;
        let second = first.bus.withdraw(&first.wallet, 100_000, 210_000).await;
        let chain = EvmNode::for_network(ETHEREUM);
        let worker = first.start(move |request: &Value| chain.respond(request)).await;
        let worker_handle = worker.handle();
        let is_over_budget = || {
            let code = strongroom_domain::reasons::withdrawal_fee_budget_spent::CODE;
            let wait = worker_handle.waiting(Transfers::NAME, second);
            wait.is_some_and(|wait| wait.reason.code() == code && wait.alert.is_some())
        };
        until(&"the wait", &worker_handle, is_over_budget).await;
        first.broadcast().await;
        until(&"its end", &worker_handle, || first.is_confirmed() && !is_over_budget()).await;

        let spent = first.bus.read(|state| state.withdrawal_fees[&ETHEREUM].spent_on(state.time));
        drop(worker);
        let job = WithdrawalFees(first.bus.clone());
        assert_eq!(job.items(), [ETHEREUM]);
        for (per_day, alerts) in [(spent.saturating_mul(3), false), (spent, true)] {
            first.set_fee_budget(per_day).await;
            let next = job.step(&ETHEREUM, &mut ()).await.unwrap();
            assert_eq!(matches!(next, Next::Wait(wait) if wait.alert.is_some()), alerts);
        }
    });
}
