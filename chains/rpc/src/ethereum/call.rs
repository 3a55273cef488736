//! Finds out what a call of ours has taken and brought. Contracts don't log everything: no log shows native coins, and
//! WETH logs no transfer when it wraps them. So the caller's balances before and after the block are compared with what
//! the block's transactions and logs explain. This needs no tracing, which many nodes lack.

use super::{
    EthereumNode, RECEIPT,
    block::{Block, Outcome, Receipt, Transaction, address},
    token,
};
use crate::{NodeError, abi::IERC20, collector::PaymentCollector};
use alloy_sol_types::SolCall;
use serde_json::json;
use std::collections::BTreeMap;
use strongroom_chains::{
    Payment,
    ethereum::{asset_of, read_transfer},
};
use strongroom_domain::{
    Address, Amount, Asset, AssetAmounts, Network, Tokens, Txid, deposit::BlockRef,
};

/// Every node knows the balances of this many blocks. geth keeps 128, and Nethermind 64.
const KEPT_BLOCKS: u64 = 64;

/// The two sides of an address's balance over a block. They are equal if the block explains the whole change.
#[derive(Clone, Copy, Default)]
struct Flow {
    /// The balance before the block, and all that is known to have arrived.
    sources: Amount,
    /// The balance after the block, and all that is known to have left.
    uses: Amount,
}

type Flows = BTreeMap<Asset, Flow>;

fn add(sum: &mut Amount, amount: Amount) {
    *sum = sum.saturating_add(amount);
}

/// Adds the tokens that a transaction's logs move to and from an address.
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

/// Returns the sender and the contract, unless the transaction is a plain payment or an allowance. A payment of coins to
/// a token's contract counts as a call, because it can bring tokens.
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
    let is_call = if data.is_empty() {
        payments.tokens.credits_all(network, &contract)
    } else {
        read_transfer(&data).is_none() && !data.starts_with(&IERC20::approveCall::SELECTOR)
    };
    is_call.then_some((caller, contract))
}

impl EthereumNode {
    /// Adds as deposits what our calls in this block have brought without a log.
    pub(super) async fn add_unlogged(
        &self,
        block: &Block,
        payments: &mut PaymentCollector<'_>,
    ) -> Result<(), NodeError> {
        // If an address made several calls, the last one gets all that came, so that nothing counts twice.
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
                    // The prefix keeps a symbol of digits apart from the number of a log.
                    let place = format!("{id}#call.{}", asset.symbol().to_lowercase());
                    let paid = Payment { asset, to: caller.clone(), amount };
                    // Anybody can send coins through a contract in the same block, so their source addresses are unknown.
                    payments.add(
                        paid,
                        place,
                        (!asset.is_native()).then(|| [contract.clone()].into()),
                    );
                }
            }
        }
        Ok(())
    }

    /// See [`ChainNode::tokens_taken`](crate::ChainNode::tokens_taken).
    pub(super) async fn taken_by_call(
        &self,
        caller: &Address,
        id: &Txid,
        at: &BlockRef,
        tokens: &Tokens,
    ) -> Result<Option<AssetAmounts>, NodeError> {
        let block = self.full_block(at.height).await?.ok_or_else(|| self.chain_changed())?;
        let block_flows = self.flows(&block, caller, tokens).await?;
        let mut call_flows = Flows::new();
        let receipt = self.own_receipt(id, &block).await?;
        add_logged(&mut call_flows, &receipt.outcome, caller, self.chain.network, tokens);
        for (asset, Flow { sources, uses }) in block_flows.iter().flatten() {
            add(&mut call_flows.entry(*asset).or_default().uses, sources.saturating_sub(*uses));
        }
        let mut taken: AssetAmounts =
            call_flows.into_iter().map(|(asset, flow)| (asset, flow.uses)).collect();
        taken.retain(|asset, amount| !asset.is_native() && !amount.is_zero());
        Ok((block_flows.is_some() || !taken.is_empty()).then_some(taken))
    }

    /// Returns both sides for the native coins and each fungible token. `None` if the node has forgotten the balances.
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
                tracing::warn!(height, %error, "only reconciliation can find what a call did without a log");
                return Ok(None);
            }
            flows => flows?,
        };
        for (asset, explained) in self.explained(block, caller, tokens).await? {
            if let Some(flow) = flows.get_mut(&asset) {
                add(&mut flow.sources, explained.sources);
                add(&mut flow.uses, explained.uses);
            }
        }
        // A sum that has reached 2^128 says nothing. Only a token's own contract can cause that.
        flows.retain(|_, flow| flow.sources.max(flow.uses).units() < u128::MAX);
        // Balances are read by height, so after a reorg some would be of another block.
        if self.block_hash(height).await?.as_ref() != Some(&block.hash.0) {
            return Err(self.chain_changed());
        }
        Ok(Some(flows))
    }

    /// Reads the balances before and after a block. Leaves out a token whose contract doesn't tell both.
    async fn balances_around(
        &self,
        height: u64,
        caller: &Address,
        tokens: &Tokens,
    ) -> Result<Flows, NodeError> {
        let network = self.chain.network;
        let previous = height.saturating_sub(1);
        let native = Flow {
            sources: Amount::new(self.balance(caller, previous).await?),
            uses: Amount::new(self.balance(caller, height).await?),
        };
        let mut flows = Flows::from([(network.native_asset(), native)]);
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

    /// Adds up the payments, fees and logged tokens of all transactions of a block that concern an address.
    async fn explained(
        &self,
        block: &Block,
        caller: &Address,
        tokens: &Tokens,
    ) -> Result<Flows, NodeError> {
        let network = self.chain.network;
        let is_own = |text: &str| caller.as_str().eq_ignore_ascii_case(text);
        let mut outcomes = self.outcomes(block.number.0).await?;
        let mut flows = Flows::new();
        for transaction in &block.transactions {
            let id = &transaction.hash.0;
            let outcome = self.outcome(id, block, &mut outcomes).await?;
            let outcome = outcome.ok_or_else(|| self.chain_changed())?;
            add_logged(&mut flows, &outcome, caller, network, tokens);
            let value =
                transaction.value().map_err(|reason| self.rpc.malformed(RECEIPT, &reason))?;
            let moved = Amount::new(if outcome.succeeded() { value } else { 0 });
            let native = flows.entry(network.native_asset()).or_default();
            if transaction.to.as_deref().is_some_and(is_own) {
                add(&mut native.sources, moved);
            }
            if is_own(&transaction.from) {
                let cost = self.cost(&self.own_receipt(id, block).await?).await?;
                add(&mut native.uses, moved.saturating_add(cost));
            }
        }
        Ok(flows)
    }

    async fn own_receipt(&self, id: &Txid, block: &Block) -> Result<Receipt, NodeError> {
        let receipt: Option<Receipt> =
            self.rpc.request(RECEIPT, json!([format!("0x{id}")])).await?;
        let is_in_block = |receipt: &Receipt| receipt.outcome.is_of(id, &block.hash.0);
        receipt.filter(is_in_block).ok_or_else(|| self.chain_changed())
    }

    fn chain_changed(&self) -> NodeError {
        self.rpc.unavailable("its chain changed while the effects of a call were read")
    }
}
