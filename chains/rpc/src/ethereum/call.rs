//! Determines which tokens our own contract calls spent and received.
//!
//! Event logs don't show everything: WETH logs no `Transfer` when it wraps. So this module compares
//! the calling address's token balances before and after the block with what the block's logs
//! explain, and attributes the difference to the call.

use super::{
    EthereumNode,
    block::{Block, Outcome, Transaction, address},
    token,
};
use crate::{NodeError, abi::IERC20, collector::PaymentCollector};
use alloy_sol_types::SolCall;
use std::collections::BTreeMap;
use strongroom_chains::{
    Payment,
    ethereum::{asset_of, read_transfer},
};
use strongroom_domain::{
    Address, Amount, Asset, AssetAmounts, Network, Tokens, Txid, deposit::BlockRef,
};

/// How many recent blocks every node keeps the state of. geth keeps 128, and Nethermind 64.
const KEPT_BLOCKS: u64 = 64;

/// The sources and uses of one token at an address during a block. They are equal if the block's
/// logs explain the whole change in balance.
#[derive(Clone, Copy, Default)]
struct Flow {
    /// The opening balance plus all known inflows.
    sources: Amount,
    /// The closing balance plus all known outflows.
    uses: Amount,
}

type Flows = BTreeMap<Asset, Flow>;

fn add(sum: &mut Amount, amount: Amount) {
    *sum = sum.saturating_add(amount);
}

/// Adds the token transfers to and from `caller` that a transaction logged.
fn add_logged(
    flows: &mut Flows,
    outcome: &Outcome,
    caller: &Address,
    network: Network,
    tokens: &Tokens,
) {
    for log in &outcome.logs {
        for movement in log.movements(network) {
            let Some(asset) = asset_of(tokens, network, &log.address, movement.moved) else {
                continue;
            };
            if movement.to == *caller {
                add(&mut flows.entry(asset).or_default().sources, movement.amount);
            }
            if movement.from == *caller {
                add(&mut flows.entry(asset).or_default().uses, movement.amount);
            }
        }
    }
}

/// Returns the sender and the contract if the transaction is a contract call from one of our
/// addresses. Plain transfers and `approve` calls are excluded.
///
/// The result determines a deposit's locator (its unique ID on the chain), so it must not depend on
/// the policy's tokens. Otherwise a rescan under a new policy would record the same tokens again.
fn caller_and_contract(
    transaction: &Transaction,
    payments: &mut PaymentCollector<'_>,
) -> Option<(Address, Address)> {
    let network = payments.network;
    let caller =
        address(network, &transaction.from).ok().filter(|from| (payments.is_ours)(from))?;
    let contract = address(network, transaction.to.as_ref()?).ok()?;
    let input = transaction.input.as_ref()?;
    let data = hex::decode(input.trim_start_matches("0x")).ok()?;
    let is_call = !data.is_empty()
        && read_transfer(&data).is_none()
        && !data.starts_with(&IERC20::approveCall::SELECTOR);
    is_call.then_some((caller, contract))
}

impl EthereumNode {
    /// Adds, as deposits, the tokens that our calls in this block received without an event log.
    pub(super) async fn add_unlogged_tokens(
        &self,
        block: &Block,
        payments: &mut PaymentCollector<'_>,
    ) -> Result<(), NodeError> {
        // If an address made several calls, attribute everything to the last one, so that nothing
        // is counted twice.
        let mut last_calls = BTreeMap::new();
        for transaction in &block.transactions {
            if let Some((caller, contract)) = caller_and_contract(transaction, payments) {
                last_calls.insert(caller, (&transaction.hash.0, contract));
            }
        }
        for (caller, (id, contract)) in last_calls {
            let flows = self.flows(block, &caller, payments.tokens).await?;
            for (asset, Flow { sources, uses }) in flows.unwrap_or_default() {
                let amount = uses.saturating_sub(sources);
                if !amount.is_zero() {
                    // The `call.` prefix keeps an all-digit symbol from colliding with a log index.
                    let locator = format!("{id}#call.{}", asset.symbol().to_lowercase());
                    let paid = Payment { asset, to: caller.clone(), amount };
                    payments.add(paid, locator, Some([contract.clone()].into()));
                }
            }
        }
        Ok(())
    }

    /// See [`ChainNode::tokens_spent`](crate::ChainNode::tokens_spent).
    pub(super) async fn tokens_spent_by_call(
        &self,
        caller: &Address,
        id: &Txid,
        at: &BlockRef,
        tokens: &Tokens,
    ) -> Result<Option<AssetAmounts>, NodeError> {
        let mut block = self.full_block(at.height).await?.ok_or_else(|| self.chain_changed())?;
        // Polygon's state-sync transactions spend none of our tokens, so don't wait for a receipt
        // of one, which may never come.
        self.remove_unreadable_state_syncs(&mut block, &mut BTreeMap::new()).await;
        let block_flows = self.flows(&block, caller, tokens).await?;
        let mut call_flows = Flows::new();
        let outcome = self.outcome(id, &block, &mut BTreeMap::new()).await?;
        let outcome = outcome.ok_or_else(|| self.chain_changed())?;
        add_logged(&mut call_flows, &outcome, caller, self.chain.network, tokens);
        for (asset, Flow { sources, uses }) in block_flows.iter().flatten() {
            add(&mut call_flows.entry(*asset).or_default().uses, sources.saturating_sub(*uses));
        }
        let mut taken: AssetAmounts =
            call_flows.into_iter().map(|(asset, flow)| (asset, flow.uses)).collect();
        taken.retain(|_, amount| !amount.is_zero());
        Ok((block_flows.is_some() || !taken.is_empty()).then_some(taken))
    }

    /// Returns the flows of each fungible token, or `None` if the node has
    /// pruned that block's state.
    async fn flows(
        &self,
        block: &Block,
        caller: &Address,
        tokens: &Tokens,
    ) -> Result<Option<Flows>, NodeError> {
        let height = block.number.0;
        let mut flows = match self.balances_around(height, caller, tokens).await {
            Err(error @ NodeError::Rejected { .. })
                if self.tip().await?.height.saturating_sub(height) >= KEPT_BLOCKS =>
            {
                tracing::warn!(height, %error, "state is pruned; only reconciliation can find the call's unlogged transfers");
                return Ok(None);
            }
            flows => flows?,
        };
        for (asset, logged_flows) in self.logged_flows(block, caller, tokens).await? {
            if let Some(flow) = flows.get_mut(&asset) {
                add(&mut flow.sources, logged_flows.sources);
                add(&mut flow.uses, logged_flows.uses);
            }
        }
        // A saturated sum is meaningless. Only a token's own contract can cause one.
        flows.retain(|_, flow| flow.sources.max(flow.uses).units() < u128::MAX);
        // Balances are read by height, so a reorg in between would mix two blocks.
        if self.block_hash(height).await?.as_ref() != Some(&block.hash.0) {
            return Err(self.chain_changed());
        }
        Ok(Some(flows))
    }

    /// Reads the balances before and after a block. Omits a token unless its contract returns both.
    async fn balances_around(
        &self,
        height: u64,
        caller: &Address,
        tokens: &Tokens,
    ) -> Result<Flows, NodeError> {
        let network = self.chain.network;
        let previous = height.saturating_sub(1);
        let mut flows = Flows::new();
        let fungible: Vec<_> =
            tokens.on(network).filter(|(_, token)| !token.id.is_collection()).collect();
        for (asset, token) in fungible {
            if let Some(sources) = token::balance(self, token, None, caller, previous).await?
                && let Some(uses) = token::balance(self, token, None, caller, height).await?
            {
                flows.insert(asset, Flow { sources, uses });
            }
        }
        Ok(flows)
    }

    /// Sums the logged token transfers in a block that affect `caller`.
    async fn logged_flows(
        &self,
        block: &Block,
        caller: &Address,
        tokens: &Tokens,
    ) -> Result<Flows, NodeError> {
        let network = self.chain.network;
        let mut outcomes = self.outcomes(block.number.0).await?;
        let mut flows = Flows::new();
        for transaction in &block.transactions {
            let id = &transaction.hash.0;
            let outcome = self.outcome(id, block, &mut outcomes).await?;
            let outcome = outcome.ok_or_else(|| self.chain_changed())?;
            add_logged(&mut flows, &outcome, caller, network, tokens);
        }
        Ok(flows)
    }

    fn chain_changed(&self) -> NodeError {
        self.rpc.unavailable("its chain changed while the effects of a call were read")
    }
}
