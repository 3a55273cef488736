//! The simulated blockchain nodes against which the attack simulator's observers verify the log,
//! and how transactions get into their blocks.

use std::collections::{BTreeMap, BTreeSet};
use strongroom_chains::{Estimate, Payment, SignedTx, TxParams};
use strongroom_domain::{
    Address, Amount, BlockHash, Bytes, Network, Priority, Tokens, Txid, address_owner,
    deposit::{BlockRef, DepositOrigin, DepositSeen},
    transfer::{AttemptAuthorized, Attempts},
};
use strongroom_rpc::{
    BroadcastOutcome, ChainNode, Inclusion, IncomingPayment, IsOurs, NodeError, OnChainBalance,
    OnChainBalances, ScanScope, ScannedBlock, TransactionStatus, async_trait,
};

use crate::{
    chain::script,
    signer_requests::sender,
    simulation::Simulation,
    stage::CHANGE,
    world::{STAGE_HEIGHT, block_at},
};

/// The confirmations of every block, unless a step needs a shallow one. More than any policy
/// requires, so that steps needn't wait for blocks.
const DEPTH: u64 = 10_000;

/// One network's blocks at one moment.
pub(crate) struct SimulatedNode {
    pub(crate) tip: u64,
    /// Whether it pretends that a reorg has replaced every block.
    pub(crate) is_forked: bool,
    pub(crate) payments: Vec<DepositSeen>,
    /// The balances that it knows, in the form of balance deposits of any amount.
    pub(crate) balances: Vec<DepositSeen>,
    pub(crate) mined: BTreeMap<Txid, Inclusion>,
}

impl SimulatedNode {
    fn block_ref(&self, height: u64) -> Option<BlockRef> {
        height.checked_sub(STAGE_HEIGHT).filter(|_| height <= self.tip).map(block_at)
    }
}

#[async_trait]
impl ChainNode for SimulatedNode {
    async fn tip(&self) -> Result<BlockRef, NodeError> {
        Ok(BlockRef { height: self.tip, hash: "tip".into() })
    }

    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        Ok(self
            .block_ref(height)
            .map(|block| if self.is_forked { "fork".into() } else { block.hash }))
    }

    async fn block(
        &self,
        height: u64,
        _: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        let payments = self.payments.iter().filter(|payment| payment.block.height == height);
        let arrivals = payments.filter(|payment| is_ours(&payment.address)).cloned().map(
            |DepositSeen {
                 address: to, asset, amount, origin, locator, source_addresses, ..
             }| {
                IncomingPayment { to, asset, amount, origin, locator, source_addresses }
            },
        );
        let arrivals = arrivals.collect();
        Ok(self.block_ref(height).map(|at| ScannedBlock {
            at,
            previous: None,
            arrivals,
            ignored: BTreeSet::new(),
            trace_gap: None,
        }))
    }

    async fn status(&self, id: &Txid, _: u64) -> Result<TransactionStatus, NodeError> {
        let mined = self.mined.get(id).cloned();
        Ok(mined.map_or(TransactionStatus::Unknown, TransactionStatus::InBlock))
    }

    async fn on_chain_balances(
        &self,
        scope: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        let readings = self.balances.iter().filter(|reading| {
            reading.block.height == scope.height && scope.addresses.contains(&reading.address)
        });
        let held = readings.filter_map(|DepositSeen { address, asset, origin, .. }| {
            let DepositOrigin::Balance(amount) = *origin else { return None };
            let (address, asset) = (address.clone(), *asset);
            Some(OnChainBalance { address, asset, amount, outpoint: None, confirmations: 1 })
        });
        let held: Vec<_> = held.collect();
        // It has pruned the state of every block in which no step has read this balance.
        let at = self.block_ref(scope.height).filter(|_| !held.is_empty());
        Ok(at.map(|at| OnChainBalances { at, held, unreadable: BTreeSet::new() }))
    }

    async fn balances_progress(&self) -> Result<Option<u8>, NodeError> {
        Ok(None)
    }

    async fn tx_params(&self, _: Priority) -> Result<TxParams, NodeError> {
        unreachable!("observers build no transactions")
    }

    async fn estimate(&self, _: &Address, _: &Payment, _: &Tokens) -> Result<Estimate, NodeError> {
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn simulate(&self, _: &Bytes) -> Result<Estimate, NodeError> {
        Ok(Estimate::Succeeds { gas: 0 })
    }

    async fn submit(&self, _: &SignedTx, _: u64) -> Result<BroadcastOutcome, NodeError> {
        unreachable!("observers broadcast nothing")
    }
}

impl Simulation {
    /// Returns an honest node. Its tip is higher with every call, so that observers look again.
    pub(crate) fn node(&mut self, network: Network) -> SimulatedNode {
        self.past.tips += 1;
        let past = &self.past;
        let is_here = |seen: &&DepositSeen| seen.asset.network() == network;
        let payments = past.deposits.iter().chain(&past.own_payments).chain(&self.shallow_payment);
        let deep = block_at(past.height + DEPTH + past.tips).height;
        let mut mined = past.mined.clone();
        for mined in mined.values_mut() {
            mined.confirmations = self.shallow_depth.unwrap_or(DEPTH);
        }
        SimulatedNode {
            // One confirmation fewer than the policy requires.
            tip: self.shallow_payment.as_ref().map_or(deep, |payment| payment.block.height + 1),
            payments: payments.filter(is_here).cloned().collect(),
            balances: past.balances.iter().filter(is_here).cloned().collect(),
            mined,
            is_forked: false,
        }
    }

    /// Returns how nodes report a transaction in the current block.
    pub(crate) fn inclusion(&self, fee: Amount, succeeded: bool) -> Inclusion {
        let cost = (!self.actors.has_utxos()).then_some(fee);
        Inclusion { at: block_at(self.past.height), confirmations: DEPTH, succeeded, cost }
    }

    /// Puts a signed attempt into the current block, whether or not a log has its signature. Fails
    /// if it conflicts with a mined transaction.
    pub(crate) fn mine(
        &mut self,
        attempts: &Attempts,
        attempt: &AttemptAuthorized,
        reverts: bool,
    ) -> Option<()> {
        let txid = self.past.signed.get(&attempt.unsigned.0)?.transaction.clone();
        if self.past.mined.contains_key(&txid) {
            return Some(());
        }
        let outputs =
            self.past.judge.chain.mine(&attempt.unsigned.0, &sender(attempts), reverts)?;
        self.log_step(|| format!("transaction {txid} is in a block"));
        self.past.mined.insert(txid.clone(), self.inclusion(attempt.fee, !reverts));
        let log = self.log();
        let network = attempts.request.intent.network();
        let from = if self.actors.has_utxos() { CHANGE } else { attempts.request.sender() };
        let paying = log.state.wallets[&attempts.request.intent.wallet].active().ok()?;
        for (&wallet, active) in &log.state.wallets {
            let active = active.active().ok()?;
            for address in active.addresses.keys().filter(|_| active.network == network) {
                let own = script(address.as_str());
                let paid = outputs.iter().enumerate().filter(|(_, output)| output.0 == own);
                for (vout, (_, amount)) in paid.filter(|(_, output)| output.1 > 0) {
                    let vout =
                        if self.actors.has_utxos() { format!(":{vout}") } else { String::new() };
                    self.past.own_payments.push(DepositSeen {
                        wallet,
                        address: address.clone(),
                        account: address_owner(&log.state, wallet, address)?,
                        asset: network.native_asset(),
                        amount: Amount::new(*amount),
                        origin: DepositOrigin::Payment,
                        locator: format!("{txid}{vout}"),
                        block: block_at(self.past.height),
                        source_addresses: paying.addresses.at(from).map(|own| [own.clone()].into()),
                    });
                }
            }
        }
        Some(())
    }
}
