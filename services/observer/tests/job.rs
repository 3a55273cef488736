//! Tests that an observer, which checks the log's payments against its own node, raises no false
//! alert for a fee above the withdrawal's max fee. On OP Stack networks, the L1 data fee can cause
//! that.

#![expect(
    clippy::unwrap_used,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::{collections::BTreeMap, sync::Arc};

use strongroom_chains::{Estimate, Payment, SignedTx, TxParams};
use strongroom_domain::{
    Address, Amount, BlockHash, Bytes, Command, Digest, Network, Priority, State, Timestamp,
    Tokens, Txid, UserId, attestation::AttestedFact, deposit::BlockRef,
};
use strongroom_domain_testkit::{
    TestLedger,
    commands::{block, confirm, signed},
    names::{ETH_WALLET, transfer},
    observers::FIRST,
};
use strongroom_follower::AskError;
use strongroom_observer::{ObservedLog, Observer, ObserverItem, ObserverScratch, ObserverSettings};
use strongroom_rpc::{
    BroadcastOutcome, ChainNode, Inclusion, IsOurs, NodeError, NodePool, OnChainBalances,
    ReadState, ScanScope, ScannedBlock, TransactionStatus, async_trait,
};
use strongroom_worker::{Job as _, Next, StepError};

const NETWORK: Network = Network::OPTIMISM;
/// The max fee of a [`TestLedger`]'s withdrawals.
const MAX_FEE: u128 = 1_000;

struct FixedLog(State);

impl ReadState for FixedLog {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.0)
    }
}

impl ObservedLog for FixedLog {
    fn now(&self) -> Timestamp {
        self.0.time
    }

    fn service_account(&self) -> UserId {
        FIRST
    }

    async fn observe(&self, _: &BTreeMap<AttestedFact, Digest>) -> Result<(), StepError> {
        unreachable!()
    }

    async fn report_unread(&self, _: Network, _: u64) -> Result<(), AskError> {
        unreachable!()
    }
}

/// A node at which every transaction has succeeded in block 1.
struct StubNode {
    cost: Amount,
}

#[async_trait]
impl ChainNode for StubNode {
    async fn status(&self, _: &Txid, _: u64) -> Result<TransactionStatus, NodeError> {
        let inclusion =
            Inclusion { at: block(1), confirmations: 1, succeeded: true, cost: Some(self.cost) };
        Ok(TransactionStatus::InBlock(inclusion))
    }

    async fn tip(&self) -> Result<BlockRef, NodeError> {
        unreachable!()
    }

    async fn block_hash(&self, _: u64) -> Result<Option<BlockHash>, NodeError> {
        unreachable!()
    }

    async fn block(
        &self,
        _: u64,
        _: &Tokens,
        _: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        unreachable!()
    }

    async fn tx_params(&self, _: Priority) -> Result<TxParams, NodeError> {
        unreachable!()
    }

    async fn estimate(&self, _: &Address, _: &Payment, _: &Tokens) -> Result<Estimate, NodeError> {
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn simulate(&self, _: &Bytes) -> Result<Estimate, NodeError> {
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn submit(&self, _: &SignedTx, _: u64) -> Result<BroadcastOutcome, NodeError> {
        unreachable!()
    }

    async fn on_chain_balances(
        &self,
        _: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        unreachable!()
    }

    async fn balances_progress(&self) -> Result<Option<u8>, NodeError> {
        unreachable!()
    }
}

/// Signs withdrawal 1, and returns the command that confirms it with this fee.
fn confirmation(ledger: &mut TestLedger, fee: u128) -> Command {
    ledger.start_signing(1, ETH_WALLET, 5_000);
    ledger.run(signed(1, 1));
    let mut command = confirm(1, 1, 5_000, None);
    let Command::ConfirmTransfer { confirmed, .. } = &mut command else { unreachable!() };
    confirmed.fee = Amount::new(fee);
    command
}

/// Returns whether an observer raises an alert if withdrawal 1 has cost this much on chain.
async fn raises_alert(ledger: &TestLedger, cost: u128) -> bool {
    let pool = NodePool::new(Arc::new(StubNode { cost: Amount::new(cost) }), Vec::new(), None);
    let (log, nodes) = (FixedLog(ledger.state.clone()), [(NETWORK, Arc::new(pool))].into());
    let (observer, _) = Observer::new(log, nodes, ObserverSettings::default());
    let item = ObserverItem::Transfer(transfer(1));
    let next = observer.step(&item, &mut ObserverScratch::default()).await.unwrap();
    matches!(next, Next::Wait(wait) if wait.alert.is_some())
}

/// If the policy requires no observers, the ledger can't debit more than the max fee.
#[tokio::test]
async fn a_fee_that_was_capped_at_the_max_fee_raises_no_alert() {
    for (fee, cost, is_false) in [(MAX_FEE, 1_200, false), (999, 1_200, true), (MAX_FEE, 999, true)]
    {
        let mut ledger = TestLedger::on(NETWORK);
        let command = confirmation(&mut ledger, fee);
        ledger.run(command);
        assert_eq!(raises_alert(&ledger, cost).await, is_false, "{fee} debited, {cost} paid");
    }
}

/// An observer that objected would never attest the payment, so it couldn't be finalized.
#[tokio::test]
async fn an_attested_fee_above_the_max_fee_raises_no_alert() {
    let mut ledger = TestLedger::on(NETWORK).with_observers();
    let command = confirmation(&mut ledger, 1_200);
    ledger.run_attested(command);
    assert!(!raises_alert(&ledger, 1_200).await);
    assert!(raises_alert(&ledger, 1_100).await);
}
