//! Fee bumps on a UTXO network, with real signers and a mempool that the test controls.

use super::cluster::SignerCluster;
use super::faults::FaultyLog;
use super::max_fees::{await_reason, suggested_max_fee};
use super::nodes::{CoreNode, LITECOIN, client, rpc_response};
use super::signers::NewSigner;
use super::transfers::Node;
use super::{advance, clock, simulate, until};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use strongroom_chains::bitcoin::{BitcoinTxParams, Chain, SignedView, decode_signed};
use strongroom_chains::{
    Estimate, Payer, PlannedTx, StuckTransfer, TxParams, WalletContext, family, planner,
};
use strongroom_commands::transfer::{TransferSettings, Transfers};
use strongroom_commands::worker::{Job as _, Worker};
use strongroom_commands::{Bus, CommandError, reasons};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::key::{KeyScheme, Protocol};
use strongroom_domain::proposal::{CancelOnChain, RaiseMaxFee};
use strongroom_domain::transfer::{
    AttemptAuthorized, AttemptSigned, Attempts, Confirmed, PartiallySigned, ReturnAuthorized,
    ReturnPurpose, Transfer,
};
use strongroom_domain::{Amount, Command, Spends, TransferId, Txid};

/// A mempool in front of a [`CoreNode`].
struct Mempool {
    chain: CoreNode,
    /// Oldest first, each with the request that submitted it.
    pending: Vec<(SignedView, Value)>,
    /// Transactions that it doesn't accept again.
    evicted: Vec<Txid>,
    /// A transaction that lacks its signatures. It doesn't verify any others.
    unsigned: Vec<u8>,
    /// The fee estimate, in coins per kvB.
    market: Value,
    /// The error for a replacement. `None` accepts it.
    rejection: Option<&'static str>,
}

impl Mempool {
    fn respond(&mut self, request: &Value) -> Value {
        let parameter = &request["params"][0];
        let is_pending = self.pending.iter().any(|(other, _)| *parameter == other.id.as_str());
        match request["method"].as_str().unwrap() {
            "estimatesmartfee" => rpc_response(request, &json!({ "feerate": self.market })),
            "getrawtransaction" | "getmempoolentry" if is_pending => {
                rpc_response(request, &json!({}))
            }
            "sendrawtransaction" => self.accept(request),
            _ => self.chain.respond(request),
        }
    }

    fn accept(&mut self, request: &Value) -> Value {
        let refuse = |message: &str| json!({ "id": request["id"], "error": { "code": -26, "message": message } });
        let raw = hex::decode(request["params"][0].as_str().unwrap()).unwrap();
        let sent = decode_signed(Chain::for_network(LITECOIN).unwrap(), &raw).unwrap();
        if raw == self.unsigned {
            return refuse("mandatory-script-verify-flag-failed");
        }
        if self.evicted.contains(&sent.id) {
            return refuse("mempool min fee not met");
        }
        if self.evicted.contains(&sent.spends[0].txid) {
            return refuse("bad-txns-inputs-missingorspent");
        }
        let input = json!([sent.spends[0].txid, sent.spends[0].vout]);
        let unspent = self.chain.respond(&json!({ "method": "gettxout", "params": input }));
        if unspent["result"].is_null() {
            return self.chain.respond(request);
        }
        let response = rpc_response(request, &json!(sent.id));
        let conflict = self.pending.iter().position(|(other, _)| other.spends == sent.spends);
        match (conflict, self.rejection) {
            (Some(index), _) if self.pending[index].0.id == sent.id => {}
            (Some(_), Some(message)) => return refuse(message),
            (Some(index), None) => self.pending[index] = (sent, request.clone()),
            (None, _) => self.pending.push((sent, request.clone())),
        }
        response
    }

    fn mine_oldest(&mut self) {
        let (_, request) = self.pending.remove(0);
        self.chain.respond(&request);
    }
}

/// A withdrawal, and the jobs that pay it.
struct Withdrawal {
    id: TransferId,
    bus: Bus,
    worker: Worker,
    mempool: Arc<Mutex<Mempool>>,
    _cluster: SignerCluster,
}

impl Withdrawal {
    /// Returns once the first attempt is in the mempool.
    async fn start() -> Self {
        Self::with_key(Protocol::FrostSecp256k1Tr).await
    }

    async fn with_key(protocol: Protocol) -> Self {
        let withdrawal = Self::after_breach(protocol, async |_, _| {}).await;
        withdrawal.await_state("broadcast").await;
        withdrawal
    }

    /// Starts the jobs once `attack` has written to the log, which has the approved withdrawal.
    async fn after_breach(protocol: Protocol, attack: impl AsyncFnOnce(&Bus, TransferId)) -> Self {
        let log = FaultyLog::new(&Arc::default());
        let mempool = Arc::new(Mutex::new(Mempool {
            chain: CoreNode::for_network(LITECOIN),
            pending: Vec::new(),
            evicted: Vec::new(),
            unsigned: Vec::new(),
            market: json!(0.0001),
            rejection: None,
        }));
        let shared = Arc::clone(&mempool);
        let node = Node::start(&log, move |request| shared.lock().unwrap().respond(request)).await;
        let count = if protocol.scheme() == KeyScheme::Multisig { 3 } else { 2 };
        let names = ["signer 1", "signer 2", "signer 3"].into_iter().take(count);
        let new = names.map(NewSigner::create).collect();
        let cluster = SignerCluster::with_signers(&log, new, Vec::new()).await;
        let key = cluster.keys(protocol, 1).await[0];
        let wallet = cluster.funded_wallet(key).await;
        let id = cluster.bus.withdraw(&wallet, 100_000, 200_000).await;
        attack(&cluster.bus, id).await;
        let bus = Bus::open(Arc::new(log.reopen()), clock).await.unwrap();
        let mut worker = Worker::new(&bus);
        let nodes = client(LITECOIN, node.address);
        node.watch(&nodes, &bus, &mut worker);
        let (signers, checkpoints) = cluster.start(&bus, &mut worker);
        let soon = Duration::from_secs(5);
        let settings = TransferSettings { look_every: soon, stuck_after: soon };
        worker.start(Transfers::new(bus.clone(), signers, checkpoints, nodes, settings));
        Self { id, bus, worker, mempool, _cluster: cluster }
    }

    /// Returns once the node has rejected attempt 2, and attempt 3 is a child of the first.
    async fn with_child() -> Self {
        let withdrawal = Self::start().await;
        withdrawal.mempool().rejection = Some("txn-mempool-conflict");
        withdrawal.mempool().market = json!(0.0005);
        withdrawal.await_pending(3).await;
        withdrawal
    }

    fn mempool(&self) -> MutexGuard<'_, Mempool> {
        self.mempool.lock().unwrap()
    }

    fn attempts(&self) -> Attempts {
        self.bus.read(|state| state.transfers[&self.id].attempts().unwrap().clone())
    }

    async fn await_state(&self, name: &str) {
        until(&name, &self.worker.handle(), || self.bus.state_of(self.id) == name).await;
    }

    async fn await_pending(&self, attempt: u32) {
        let is_pending = || {
            self.attempts().complete.get(&attempt).is_some_and(|complete| {
                let txid = &complete.signed.transaction;
                self.mempool().pending.iter().any(|(pending, _)| pending.id == *txid)
            })
        };
        until(&attempt, &self.worker.handle(), is_pending).await;
    }

    /// Waits until `attempt` is signed, whether or not the mempool accepts it.
    async fn await_signed(&self, attempt: u32) {
        until(&attempt, &self.worker.handle(), || self.attempts().complete.contains_key(&attempt))
            .await;
    }

    /// Makes the mempool reject these attempts, and their children. It keeps those that it has.
    fn refuse(&self, numbers: &[u32]) {
        let attempts = self.attempts();
        let txid = |number| attempts.complete[number].signed.transaction.clone();
        self.mempool().evicted = numbers.iter().map(txid).collect();
    }

    /// Raises the market fee, and waits until the mempool has accepted `attempt`.
    async fn bump_to(&self, attempt: u32) {
        self.mempool().rejection = None;
        self.mempool().market = json!(0.003);
        self.await_pending(attempt).await;
    }

    /// Mines blocks that leave out the mempool, until `attempt` is authorized.
    async fn stall_until(&self, attempt: u32) {
        for _ in 0..100 {
            self.mempool().chain.mine_empty_block();
            for _ in 0..25 {
                advance(Duration::from_millis(200)).await;
            }
            if self.attempts().current.attempt >= attempt {
                return;
            }
        }
        panic!("{attempt}: {:?}", self.worker.handle().all_waiting());
    }

    /// Returns the total fee of a signed attempt and its ancestors.
    fn package_fee(&self, attempt: u32) -> u128 {
        self.attempts().package_fee(attempt).unwrap().units()
    }

    /// Records that attempt 1 has confirmed with the child `cpfp`, and that a reorg has reverted it.
    async fn invent_reorg(&self, cpfp: Option<u32>) {
        let (attempts, transfer, last) = (self.attempts(), self.id, cpfp.unwrap_or(1));
        let intent = &attempts.request.intent;
        let change = self.bus.read(|state| {
            let wallet = WalletContext::from_state(state, intent.wallet).unwrap();
            family(LITECOIN).unwrap().change(&wallet, &attempts.complete[&last].signed.raw).unwrap()
        });
        let confirmed = Confirmed {
            attempt: 1,
            cpfp,
            transaction: attempts.complete[&1].signed.transaction.clone(),
            vout: 0,
            block: BlockRef { height: 2, hash: "ff".repeat(32).into() },
            paid: intent.amount,
            fee: attempts.package_fee(last).unwrap(),
            executed_in: None,
        };
        self.bus.run(Command::ConfirmTransfer { transfer, confirmed, change }).await;
        self.bus.run(Command::RevertTransfer { transfer }).await;
    }

    /// Mines the mempool, and returns the numbers of the payment and the last child that confirm.
    async fn confirm(&self) -> (u32, Option<u32>) {
        while !self.mempool().pending.is_empty() {
            self.mempool().mine_oldest();
        }
        self.await_state("confirmed").await;
        self.bus.read(|state| {
            let Transfer::Confirmed(payment) = &state.transfers[&self.id] else { unreachable!() };
            (payment.confirmed.attempt, payment.confirmed.cpfp)
        })
    }
}

#[test]
fn without_rbf_children_follow_the_market_up_to_a_raised_max_fee() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let (handle, transfer) = (&withdrawal.worker.handle(), withdrawal.id);
        withdrawal.mempool().market = json!(0.003);
        withdrawal.await_pending(4).await;
        assert!(handle.alerts().is_empty(), "{:?}", handle.all_waiting());
        // Attempt 5 uses the rest of the max fee.
        withdrawal.mempool().market = json!(0.01);
        await_reason(handle, transfer, "stuck_at_max_fee").await;
        let max_fee = suggested_max_fee(handle);
        withdrawal.bus.propose_and_approve(RaiseMaxFee { transfer, max_fee }.into()).await;
        withdrawal.await_pending(6).await;
        assert_eq!(withdrawal.mempool().pending.len(), 5);
        assert_eq!(withdrawal.confirm().await, (1, Some(6)));
    });
}

#[test]
fn a_chain_of_children_is_rebroadcast_in_order() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        withdrawal.mempool().market = json!(0.001);
        withdrawal.await_pending(4).await;
        withdrawal.mempool().pending.clear();
        withdrawal.await_pending(4).await;
        assert_eq!(withdrawal.mempool().pending.len(), 3);
        assert_eq!(withdrawal.confirm().await, (1, Some(4)));
    });
}

#[test]
fn an_evicted_child_is_replaced_together_with_its_descendants() {
    for (is_payment_mined, replacement) in [(true, 5), (false, 6)] {
        simulate(async {
            let withdrawal = Withdrawal::with_child().await;
            withdrawal.mempool().market = json!(0.001);
            withdrawal.await_pending(4).await;
            let children = withdrawal.mempool().pending.split_off(1);
            withdrawal.mempool().evicted =
                children.into_iter().map(|(child, _)| child.id).collect();
            withdrawal.mempool().market = json!(0.002);
            if is_payment_mined {
                withdrawal.mempool().mine_oldest();
            }
            withdrawal.await_pending(replacement).await;
            assert_eq!(withdrawal.attempts().complete[&replacement].parent(), Some(1));
            assert_eq!(withdrawal.confirm().await, (1, Some(replacement)));
        });
    }
}

#[test]
fn without_rbf_the_chain_continues_from_a_replaced_child_that_returns() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let child = withdrawal.mempool().pending.pop().unwrap();
        withdrawal.refuse(&[3]);
        withdrawal.mempool().market = json!(0.001);
        // Attempt 4 is a child of the evicted one, and attempt 5 replaces both.
        withdrawal.await_pending(5).await;
        withdrawal.await_state("broadcast").await;
        withdrawal.mempool().pending[1] = child;
        withdrawal.refuse(&[5]);
        withdrawal.mempool().market = json!(0.0015);
        withdrawal.await_pending(6).await;
        assert_eq!(withdrawal.attempts().complete[&6].parent(), Some(4));
        assert_eq!(withdrawal.confirm().await, (1, Some(6)));
    });
}

#[test]
fn without_rbf_the_chain_continues_from_an_evicted_package_that_returns() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let package = std::mem::take(&mut withdrawal.mempool().pending);
        withdrawal.refuse(&[1, 2, 3]);
        withdrawal.await_pending(4).await;
        withdrawal.await_state("broadcast").await;
        withdrawal.mempool().pending = package;
        withdrawal.refuse(&[]);
        // The node rejects attempt 5, another replacement.
        withdrawal.mempool().market = json!(0.0015);
        withdrawal.await_pending(6).await;
        assert_eq!(withdrawal.attempts().complete[&6].parent(), Some(3));
        assert_eq!(withdrawal.confirm().await, (1, Some(6)));
    });
}

#[test]
fn a_child_is_priced_from_the_package_in_the_mempool() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let package = std::mem::take(&mut withdrawal.mempool().pending);
        withdrawal.refuse(&[1, 2, 3]);
        withdrawal.mempool().market = json!(0.003);
        withdrawal.await_pending(4).await;
        withdrawal.await_state("broadcast").await;
        // The spike ends, and the cheap package returns in place of its expensive replacement.
        withdrawal.mempool().market = json!(0.0005);
        withdrawal.mempool().pending = package;
        withdrawal.refuse(&[]);
        withdrawal.stall_until(5).await;
        withdrawal.await_pending(6).await;
        // Twice the rate, for three transactions instead of two.
        assert!(withdrawal.package_fee(6) < 3 * withdrawal.package_fee(3));
        assert_eq!(withdrawal.confirm().await, (1, Some(6)));
    });
}

#[test]
fn a_stalled_payment_is_replaced_although_the_current_attempt_is_another_ones_child() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        withdrawal.mempool().pending.clear();
        withdrawal.refuse(&[1, 3]);
        withdrawal.await_pending(2).await;
        withdrawal.mempool().rejection = None;
        // Attempt 2 pays the market rate, so only the stall explains a bump.
        withdrawal.stall_until(4).await;
        withdrawal.await_pending(4).await;
        assert!(2 * withdrawal.package_fee(4) > 3 * withdrawal.package_fee(2));
        assert_eq!(withdrawal.confirm().await, (4, None));
    });
}

#[test]
fn a_payment_that_is_evicted_before_its_child_is_broadcast_is_replaced() {
    simulate(async {
        let withdrawal = Withdrawal::start().await;
        withdrawal.refuse(&[1]);
        withdrawal.mempool().rejection = Some("txn-mempool-conflict");
        withdrawal.mempool().market = json!(0.0005);
        withdrawal.await_signed(3).await;
        withdrawal.refuse(&[1, 2]);
        withdrawal.mempool().pending.clear();
        withdrawal.await_pending(4).await;
        assert_eq!(withdrawal.confirm().await, (4, None));
    });
}

#[test]
fn a_child_is_bumped_if_its_parent_confirms_despite_a_cancellation() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let cancellation = CancelOnChain { transfer: withdrawal.id, excluded_by: None };
        withdrawal.bus.propose_and_approve(cancellation.into()).await;
        withdrawal.await_signed(4).await;
        withdrawal.mempool().mine_oldest();
        withdrawal.mempool().market = json!(0.003);
        withdrawal.await_pending(5).await;
        assert_eq!(withdrawal.confirm().await, (1, Some(5)));
    });
}

#[test]
fn a_child_is_bumped_after_its_parent_has_confirmed() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        withdrawal.mempool().mine_oldest();
        let handle = withdrawal.worker.handle();
        let awaits_child = || {
            let waiting = handle.waiting(Transfers::NAME, withdrawal.id);
            waiting.is_some_and(|wait| wait.reason == reasons::awaiting_cpfp_child())
        };
        until(&"the parent confirms", &handle, awaits_child).await;
        withdrawal.bump_to(4).await;
        withdrawal.await_state("broadcast").await;
        assert_eq!(withdrawal.confirm().await, (1, Some(4)));
    });
}

#[test]
fn children_of_a_confirmed_payment_that_use_up_the_max_fee_open_an_alert() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let (handle, transfer) = (&withdrawal.worker.handle(), withdrawal.id);
        withdrawal.mempool().market = json!(0.003);
        withdrawal.await_pending(4).await;
        withdrawal.mempool().mine_oldest();
        await_reason(handle, transfer, reasons::awaiting_cpfp_child().code()).await;
        // Attempt 5 uses the rest of the max fee.
        withdrawal.mempool().market = json!(0.01);
        await_reason(handle, transfer, "stuck_at_max_fee").await;
        let max_fee = suggested_max_fee(handle);
        withdrawal.bus.propose_and_approve(RaiseMaxFee { transfer, max_fee }.into()).await;
        withdrawal.await_pending(6).await;
        withdrawal.await_state("broadcast").await;
        assert_eq!(withdrawal.confirm().await, (1, Some(6)));
    });
}

#[test]
fn a_payment_whose_child_was_never_signed_confirms_with_another_one() {
    simulate(async {
        let withdrawal = Withdrawal::start().await;
        let (bus, transfer) = (&withdrawal.bus, withdrawal.id);
        let Attempts { request, current, .. } = withdrawal.attempts();
        // Neither can be signed, because it doesn't state the transaction's fee.
        let fee = current.fee.saturating_add(Amount::new(1));
        let unsignable = |attempt| AttemptAuthorized { attempt, fee, ..current.clone() };
        let returns = ReturnPurpose::Cpfp { parent: 1 };
        let returned = ReturnAuthorized { returns, attempt: unsignable(2) };
        let spends = bus.read(|state| {
            state.wallets[&request.intent.wallet].active().unwrap().funds.spends(transfer).unwrap()
        });
        // Together, so that the job doesn't replace the first.
        tokio::join!(
            biased;
            bus.run(Command::AuthorizeReturn { transfer, returned }),
            bus.run(Command::AuthorizeAttempt { transfer, attempt: unsignable(3), spends }),
            async { withdrawal.mempool().mine_oldest() },
        );
        // Until it learns of the block, the job may try a fee bump first.
        let child = || withdrawal.attempts().cpfp_children(1).next().map(|it| it.signed.attempt);
        until(&"a child", &withdrawal.worker.handle(), || child().is_some()).await;
        let child = child().unwrap();
        withdrawal.await_pending(child).await;
        assert_eq!(withdrawal.confirm().await, (1, Some(child)));
    });
}

fn fee_rate(per_kvb: u64) -> TxParams {
    TxParams::new(&BitcoinTxParams { per_kvb, floor_per_kvb: 1_000 })
}

/// Plans a valid first attempt for a key without cosigners.
async fn first_attempt(bus: &Bus, transfer: TransferId) -> (AttemptAuthorized, Spends) {
    let wallet = bus.read(|state| state.transfers[&transfer].request().unwrap().intent.wallet);
    bus.next_address(wallet, None).await;
    bus.read(|state| {
        let request = state.transfers[&transfer].request().unwrap();
        let (payer, estimate) =
            (Payer::from_state(state, request).unwrap(), Estimate::Succeeds { gas: 0 });
        let planned =
            planner(LITECOIN).unwrap().plan(&payer, request, &estimate, &fee_rate(10_000));
        let (PlannedTx { unsigned, fee }, spends) = planned.unwrap();
        let (key, signers) =
            (payer.key.plan.key, payer.key.participants.values().copied().collect());
        (AttemptAuthorized { attempt: 1, unsigned, fee, key, signers }, spends)
    })
}

#[test]
fn an_unreadable_first_attempt_fails_its_transfer() {
    simulate(async {
        let withdrawal =
            Withdrawal::after_breach(Protocol::FrostSecp256k1Tr, async |bus, transfer| {
                let (attempt, spends) = first_attempt(bus, transfer).await;
                let attempt = AttemptAuthorized { unsigned: vec![1].into(), ..attempt };
                bus.run(Command::AuthorizeAttempt { transfer, attempt, spends }).await;
            });
        withdrawal.await.await_state("failed").await;
    });
}

#[test]
fn an_unreadable_cancellation_is_replaced() {
    simulate(async {
        let withdrawal =
            Withdrawal::after_breach(Protocol::FrostSecp256k1Tr, async |bus, transfer| {
                let (attempt, spends) = first_attempt(bus, transfer).await;
                let junk =
                    AttemptAuthorized { attempt: 2, unsigned: vec![1].into(), ..attempt.clone() };
                bus.run(Command::AuthorizeAttempt { transfer, attempt, spends }).await;
                let returned =
                    ReturnAuthorized { returns: ReturnPurpose::Cancellation, attempt: junk };
                bus.run(Command::AuthorizeReturn { transfer, returned }).await;
            });
        let withdrawal = withdrawal.await;
        withdrawal.await_state("broadcast").await;
        withdrawal.mempool().mine_oldest();
        for _ in 0..100 {
            withdrawal.mempool().chain.mine_empty_block();
        }
        withdrawal.await_state("canceled_on_chain").await;
    });
}

/// Neither a forged partial signature nor a false claim of all of them keeps cosigners from signing.
#[test]
fn a_multisig_payment_at_its_max_fee_is_signed_whatever_the_server_claims() {
    simulate(async {
        let withdrawal = Withdrawal::with_key(Protocol::MultisigP2tr).await;
        let (bus, transfer, attempts) = (&withdrawal.bus, withdrawal.id, withdrawal.attempts());
        let (PlannedTx { unsigned, fee }, bare, spends) = bus.read(|state| {
            let wallet = WalletContext::from_state(state, attempts.request.intent.wallet).unwrap();
            let max_fee = attempts.request.fee_limit();
            let stuck = StuckTransfer { attempts: &attempts, returns: None, max_fee };
            let bump = planner(LITECOIN).unwrap().replace(&wallet, &stuck, &fee_rate(9_000_000));
            let bump = bump.unwrap();
            let bare =
                family(LITECOIN).unwrap().without_signatures(wallet.sender(), &bump.unsigned);
            (bump, bare.unwrap(), wallet.active_wallet.funds.spends(transfer).unwrap())
        });
        assert_eq!(fee, attempts.request.fee_limit());
        let attempt = AttemptAuthorized { attempt: 2, unsigned, fee, ..attempts.current };
        let partial =
            PartiallySigned { attempt: 2, cosigner: 1, signatures: vec![vec![1; 64].into()] };
        withdrawal.mempool().unsigned.clone_from(&bare.raw.0);
        let signed = AttemptSigned { attempt: 2, raw: bare.raw, transaction: bare.id };
        // Together, so that the job has no time to sign in between.
        let (_, forged, _) = tokio::join!(
            biased;
            bus.run(Command::AuthorizeAttempt { transfer, attempt, spends }),
            bus.try_run(Command::RecordPartial { transfer, partial }),
            bus.run(Command::RecordSigned { transfer, signed }),
        );
        let Err(CommandError::Refused(refusal)) = forged else { panic!("{forged:?}") };
        assert_eq!(
            refusal.reason.code(),
            strongroom_domain::reasons::partial_signatures_invalid::CODE
        );
        withdrawal.refuse(&[1]);
        withdrawal.mempool().pending.clear();
        withdrawal.await_pending(3).await;
        assert_eq!(withdrawal.attempts().current.fee, fee);
    });
}

#[test]
fn an_unreadable_child_of_a_confirmed_payment_is_replaced() {
    simulate(async {
        let withdrawal = Withdrawal::start().await;
        let current = withdrawal.attempts().current;
        let attempt = AttemptAuthorized { attempt: 2, unsigned: vec![1].into(), ..current };
        let returned = ReturnAuthorized { returns: ReturnPurpose::Cpfp { parent: 1 }, attempt };
        withdrawal.bus.run(Command::AuthorizeReturn { transfer: withdrawal.id, returned }).await;
        withdrawal.mempool().mine_oldest();
        withdrawal.await_pending(3).await;
        assert_eq!(withdrawal.confirm().await, (1, Some(3)));
    });
}

#[test]
fn a_transfer_confirms_in_its_childs_block_and_again_after_a_reorg_of_only_that() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let (bus, transfer) = (&withdrawal.bus, withdrawal.id);
        let height = || bus.read(|state| state.last_booked_height(LITECOIN));
        // The payment is in block 2.
        assert_eq!(withdrawal.confirm().await, (1, Some(3)));
        assert_eq!(height(), Some(3));
        withdrawal.mempool().chain.empty_last_block();
        bus.run(Command::RevertTransfer { transfer }).await;
        withdrawal.await_pending(3).await;
        // The recipient is still paid, so there is nothing to tell them.
        let handle = &withdrawal.worker.handle();
        await_reason(handle, transfer, reasons::awaiting_cpfp_child::CODE).await;
        assert_eq!(handle.waiting(Transfers::NAME, transfer).unwrap().alert, None);
        assert_eq!(withdrawal.confirm().await, (1, Some(3)));
        assert_eq!(height(), Some(4));
    });
}

#[test]
fn a_reorg_of_a_payment_together_with_its_child_opens_an_alert() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let (handle, transfer) = (&withdrawal.worker.handle(), withdrawal.id);
        withdrawal.invent_reorg(Some(3)).await;
        await_reason(handle, transfer, reasons::confirmation_reverted::CODE).await;
        assert!(handle.waiting(Transfers::NAME, transfer).unwrap().alert.is_some());
    });
}

#[test]
fn a_child_is_bumped_after_the_reorg_of_a_transfer_that_was_being_canceled() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let cancellation = CancelOnChain { transfer: withdrawal.id, excluded_by: None };
        withdrawal.bus.propose_and_approve(cancellation.into()).await;
        withdrawal.await_signed(4).await;
        withdrawal.invent_reorg(Some(3)).await;
        withdrawal.mempool().mine_oldest();
        withdrawal.mempool().market = json!(0.003);
        withdrawal.await_pending(5).await;
        assert_eq!(withdrawal.confirm().await, (1, Some(5)));
    });
}

/// The reorg of a transfer that was being canceled bars every other attempt.
#[test]
fn a_required_child_is_built_despite_an_invented_reorg() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let (bus, transfer) = (&withdrawal.bus, withdrawal.id);
        bus.propose_and_approve(CancelOnChain { transfer, excluded_by: None }.into()).await;
        withdrawal.await_signed(4).await;
        withdrawal.invent_reorg(Some(3)).await;
        assert!(withdrawal.attempts().is_barred_by_reorg());
        let child = withdrawal.attempts().complete[&3].authorized.clone();
        let attempt = AttemptAuthorized { attempt: 5, unsigned: vec![1].into(), ..child };
        let returned = ReturnAuthorized { returns: ReturnPurpose::Cpfp { parent: 3 }, attempt };
        bus.run(Command::AuthorizeReturn { transfer, returned }).await;
        withdrawal.mempool().mine_oldest();
        withdrawal.mempool().mine_oldest();
        withdrawal.await_pending(6).await;
        assert_eq!(withdrawal.confirm().await, (1, Some(6)));
    });
}

#[test]
fn without_rbf_a_multisig_payment_gets_no_child_and_waits_for_a_block() {
    simulate(async {
        let withdrawal = Withdrawal::with_key(Protocol::MultisigP2tr).await;
        let (handle, transfer) = (&withdrawal.worker.handle(), withdrawal.id);
        let attempt = AttemptAuthorized { attempt: 2, ..withdrawal.attempts().current };
        let returned = ReturnAuthorized { returns: ReturnPurpose::Cpfp { parent: 1 }, attempt };
        let child = withdrawal.bus.try_run(Command::AuthorizeReturn { transfer, returned }).await;
        let Err(CommandError::Refused(refusal)) = child else { panic!("{child:?}") };
        assert_eq!(refusal.reason.code(), "transaction_cpfp_impossible");

        withdrawal.mempool().rejection = Some("txn-mempool-conflict");
        withdrawal.mempool().market = json!(0.0005);
        await_reason(handle, transfer, "stuck_behind_mempool_conflict").await;
        assert_eq!(withdrawal.confirm().await, (1, None));
    });
}

#[test]
fn a_withdrawal_returns_to_rbf_once_the_parent_is_evicted() {
    simulate(async {
        let withdrawal = Withdrawal::with_child().await;
        let evicted = std::mem::take(&mut withdrawal.mempool().pending);
        withdrawal.mempool().evicted = evicted.into_iter().map(|(evicted, _)| evicted.id).collect();
        withdrawal.await_pending(2).await;
        withdrawal.bump_to(4).await;
        assert_eq!(withdrawal.confirm().await, (4, None));
    });
}

#[test]
fn a_reverted_withdrawal_is_bumped_even_if_its_first_attempt_returns() {
    simulate(async {
        let withdrawal = Withdrawal::start().await;
        withdrawal.invent_reorg(None).await;
        let first = withdrawal.mempool().pending[0].1.clone();
        withdrawal.bump_to(2).await;
        withdrawal.await_state("broadcast").await;
        // The node restarts, and a peer sends it the first attempt.
        withdrawal.mempool().accept(&first);
        withdrawal.await_pending(2).await;
        assert_eq!(withdrawal.confirm().await, (2, None));
    });
}
