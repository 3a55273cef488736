//! Tests the `blocks` job when the log and the server's node disagree about a deposit. The job
//! reverts a credited deposit only if an observer (an independent service with its own nodes) has
//! attested the reorg.
//!
//! Also tests the `transfers` job when a reorg has replaced the block of a claimed outcome.

use super::faults::FaultyLog;
use super::nodes::{ETHEREUM, EvmNode, client, ethereum_node, ethereum_payment};
use super::records::initialize;
use super::transfers::{Node, SignedTransfer, node_with_used_nonce, submit};
use super::{simulate, until};
use std::sync::Arc;
use strongroom_commands::deposits::Blocks;
use strongroom_commands::transfer::Transfers;
use strongroom_commands::worker::Job as _;
use strongroom_commands::{Bus, worker::Worker};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::attestation::{AttestedFact, ChainClaim, TransferOutcome};
use strongroom_domain::deposit::{BlockRef, DepositSeen};
use strongroom_domain::governance::{Role, UserChange};
use strongroom_domain::{Amount, Command, DepositId};
use strongroom_domain_testkit::commands::txid;
use strongroom_domain_testkit::observers::{FIRST, service_account, sign_facts, unsigned};

pub(crate) async fn require_observer(bus: &Bus) {
    let account = service_account(FIRST, &[Role::Observer], bus.now());
    bus.propose_and_approve(UserChange::EnrollServiceAccount(account).into()).await;
    bus.change_policy(|policy| {
        policy.observers = policy.confirmations.keys().map(|network| (*network, 1)).collect();
    })
    .await;
}

pub(crate) async fn attest(bus: &Bus, fact: AttestedFact) {
    let (log, signed) = (bus.log_id(), unsigned(FIRST, bus.now()));
    let attestation = bus.read(|state| sign_facts(state, log, signed, &[fact]));
    bus.run(Command::Observe(attestation)).await;
}

/// After a failover, the node may be on the stale fork, which still has the deposit's block.
#[test]
fn only_an_attested_reorg_outranks_the_node() {
    for (is_attested, balance) in [(false, 700), (true, 0)] {
        simulate(async {
            let log = FaultyLog::new(&Arc::default());
            let bus = initialize(&log).await;
            let wallet = bus.funded_wallet(ETHEREUM, &[]).await;
            let deposit = bus.credit(wallet.deposit(txid(1).to_string(), 700)).await;
            require_observer(&bus).await;
            bus.run(Command::RecordClaims(vec![ChainClaim::DepositOrphaned(deposit)])).await;
            if is_attested {
                attest(&bus, AttestedFact::DepositOrphaned(deposit)).await;
            }
            let chain = EvmNode::for_network(ETHEREUM);
            let node = Node::start(&log, move |request| chain.respond(request)).await;
            let nodes = client(ETHEREUM, node.address);
            let mut worker = Worker::new(&bus);
            node.watch(&nodes, &bus, &mut worker);
            until(&is_attested, &worker.handle(), || nodes.recorded_tip(ETHEREUM).is_some()).await;
            let total = bus.read(|state| state.accounts[&wallet.account].active().unwrap().total);
            assert_eq!(total.units(), balance);
        });
    }
}

/// The node lacks the transaction in both cases, which alone doesn't refute the claim.
#[test]
fn a_claimed_outcome_is_withdrawn_only_if_its_block_was_replaced() {
    for (hash, is_kept) in [(format!("{:064x}", 3), true), ("ff".repeat(32), false)] {
        simulate(async {
            let log = FaultyLog::new(&Arc::default());
            let SignedTransfer { bus, transfer, .. } = SignedTransfer::prepare(&log).await;
            require_observer(&bus).await;
            let block = BlockRef { height: 2, hash: hash.into() };
            let fee = Amount::new(21_000);
            let outcome = TransferOutcome {
                transfer,
                attempt: 1,
                block,
                is_paid: false,
                fee,
                executed_in: None,
            };
            bus.run(Command::RecordClaims(vec![ChainClaim::Outcome(outcome)])).await;
            let node = Node::start(&log, node_with_used_nonce).await;
            let mut worker = Worker::new(&bus);
            submit(ETHEREUM, &node, &bus, &mut worker);
            let handle = worker.handle();
            let is_rejected = || {
                handle.waiting(Transfers::NAME, transfer).is_some_and(|wait| wait.alert.is_some())
            };
            until(&is_kept, &handle, is_rejected).await;
            let is_claimed = bus.read(|state| {
                state.reconciliation.attestations.claimed_outcome(transfer).is_some()
            });
            assert_eq!(is_claimed, is_kept);
        });
    }
}

/// Waits until the job has queued the payment in this block of [`ethereum_node`]. Then attests and
/// credits it, as the observer and the `screenings` job would.
async fn credit_payment(bus: &Bus, worker: &Worker, height: u64) {
    let deposit = DepositId::derive(ETHEREUM, &ethereum_payment(height));
    let is_queued = || {
        bus.read(|state| {
            state.deposits.get(&deposit).is_some_and(|found| found.name() == "pending_screening")
        })
    };
    until(&height, &worker.handle(), is_queued).await;
    attest(bus, AttestedFact::Deposit(deposit)).await;
    bus.run(Command::CreditDeposit { deposit, confirmations: 2 }).await;
}

/// A reorg has moved a credited deposit from block 1 to block 2. Block 3 has another one.
#[test]
fn an_unattested_reorg_delays_no_other_deposit() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[]).await;
        let moved = bus.credit(wallet.deposit(ethereum_payment(2), 5)).await;
        require_observer(&bus).await;
        let address = wallet.address.clone();
        let node = Node::start(&log, move |request| ethereum_node(request, &address)).await;
        let nodes = client(ETHEREUM, node.address);
        let mut worker = Worker::new(&bus);
        node.watch(&nodes, &bus, &mut worker);
        let total = || bus.read(|state| state.accounts[&wallet.account].active().unwrap().total);

        credit_payment(&bus, &worker, 3).await;
        assert_eq!(total().units(), 10);
        assert_eq!(nodes.recorded_tip(ETHEREUM), None, "reconciliation waits");

        attest(&bus, AttestedFact::DepositOrphaned(moved)).await;
        credit_payment(&bus, &worker, 2).await;
        assert_eq!(total().units(), 10, "the moved deposit counts once");
        until(&"the tip", &worker.handle(), || nodes.recorded_tip(ETHEREUM).is_some()).await;
    });
}

#[test]
fn a_deposit_with_a_false_amount_is_corrected() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[]).await;
        require_observer(&bus).await;
        let seen = DepositSeen {
            block: BlockRef { height: 2, hash: format!("{:064x}", 3).into() },
            source_addresses: Some([format!("0x{:040x}", 7).parse().unwrap()].into()),
            ..wallet.deposit(ethereum_payment(2), 500)
        };
        let deposit = DepositId::derive(ETHEREUM, &seen.locator);
        bus.run(Command::SeeDeposit { deposit, seen }).await;
        let address = wallet.address.clone();
        let node = Node::start(&log, move |request| ethereum_node(request, &address)).await;
        let mut worker = Worker::new(&bus);
        node.watch(&client(ETHEREUM, node.address), &bus, &mut worker);

        credit_payment(&bus, &worker, 2).await;
        let total = bus.read(|state| state.accounts[&wallet.account].active().unwrap().total);
        assert_eq!(total.units(), 5);
        await_false_deposit_alert(&worker).await;
    });
}

async fn await_false_deposit_alert(worker: &Worker) {
    let handle = &worker.handle();
    let is_open = || {
        let waiting = handle.waiting(Blocks::NAME, ETHEREUM);
        waiting.is_some_and(|waiting| waiting.reason.code() == "false_deposit_reverted")
    };
    until(&"the alert", handle, || is_open() && !handle.alerts().is_empty()).await;
}

/// If the job took it for a sign that the node is behind, the network would stop for good.
#[test]
fn a_deposit_above_the_tip_stops_no_network() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[]).await;
        require_observer(&bus).await;
        let mut deposits = Vec::new();
        for (locator, height) in [(txid(1), 5), (txid(2), 1 << 62)] {
            let deposit = DepositId::derive(ETHEREUM, &locator.to_string());
            let block = BlockRef { height, hash: "ff".repeat(32).into() };
            let seen = DepositSeen { block, ..wallet.deposit(locator.to_string(), 5) };
            bus.run(Command::SeeDeposit { deposit, seen }).await;
            deposits.push(deposit);
        }
        let chain = EvmNode::for_network(ETHEREUM);
        let node = Node::start(&log, move |request| chain.respond(request)).await;
        let nodes = client(ETHEREUM, node.address);
        let mut worker = Worker::new(&bus);
        node.watch(&nodes, &bus, &mut worker);

        until(&"the tip", &worker.handle(), || nodes.recorded_tip(ETHEREUM).is_some()).await;
        let states: Vec<_> =
            bus.read(|state| deposits.iter().map(|id| state.deposits[id].name()).collect());
        assert_eq!(states, ["confirming", "reverted"]);
        await_false_deposit_alert(&worker).await;
    });
}

#[test]
fn a_deposit_that_its_block_lacks_is_reverted_unless_it_is_attested() {
    simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[]).await;
        require_observer(&bus).await;
        let locators = [txid(1).to_string(), txid(2).to_string(), ethereum_payment(2)];
        let deposits = locators.each_ref().map(|locator| DepositId::derive(ETHEREUM, locator));
        for (deposit, locator) in deposits.into_iter().zip(locators) {
            let block = BlockRef { height: 2, hash: format!("{:064x}", 3).into() };
            let seen = DepositSeen { block, ..wallet.deposit(locator, 5) };
            bus.run(Command::SeeDeposit { deposit, seen }).await;
            bus.run(Command::CreditDeposit { deposit, confirmations: 2 }).await;
        }
        attest(&bus, AttestedFact::Deposit(deposits[1])).await;
        let address = wallet.address.clone();
        let node = Node::start(&log, move |request| ethereum_node(request, &address)).await;
        let nodes = client(ETHEREUM, node.address);
        let mut worker = Worker::new(&bus);
        node.watch(&nodes, &bus, &mut worker);

        until(&"the tip", &worker.handle(), || nodes.recorded_tip(ETHEREUM).is_some()).await;
        let states = bus.read(|state| deposits.map(|deposit| state.deposits[&deposit].name()));
        assert_eq!(states, ["reverted", "pending_screening", "pending_screening"]);
        await_false_deposit_alert(&worker).await;
    });
}
