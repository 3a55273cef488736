//! Tests the `blocks` job when the log claims that a reorg has removed a deposit, but the server's
//! node still has the deposit's block. The job reverts the deposit only if an observer (an
//! independent service with its own nodes) has attested the claim.
//!
//! Also tests the `transfers` job when a reorg has replaced the block of a claimed outcome.

use super::faults::FaultyLog;
use super::nodes::{ETHEREUM, EvmNode, client};
use super::records::initialize;
use super::transfers::{Node, SignedTransfer, node_with_used_nonce, submit};
use super::{simulate, until};
use std::sync::Arc;
use strongroom_commands::transfer::Transfers;
use strongroom_commands::worker::Job as _;
use strongroom_commands::{Bus, worker::Worker};
use strongroom_commands_testkit::BusExt as _;
use strongroom_domain::attestation::{AttestedFact, ChainClaim, TransferOutcome};
use strongroom_domain::deposit::BlockRef;
use strongroom_domain::governance::{Role, UserChange};
use strongroom_domain::{Amount, Command};
use strongroom_domain_testkit::commands::txid;
use strongroom_domain_testkit::observers::{
    FIRST, OBSERVER_RULE, observer_rule, service_account, sign_facts, unsigned,
};

async fn require_observer(bus: &Bus) {
    let account = service_account(FIRST, &[Role::Observer], bus.now());
    bus.propose_and_approve(UserChange::EnrollServiceAccount(account).into()).await;
    bus.change_policy(|policy| {
        policy.rules.push(observer_rule(OBSERVER_RULE, 1));
        policy.rules.sort_by(|left, right| left.id.cmp(&right.id));
    })
    .await;
}

async fn attest(bus: &Bus, fact: AttestedFact) {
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
            bus.run(Command::RecordClaim(ChainClaim::DepositOrphaned(deposit))).await;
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
            let outcome = TransferOutcome { transfer, attempt: 1, block, is_paid: false, fee };
            bus.run(Command::RecordClaim(ChainClaim::Outcome(outcome))).await;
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
