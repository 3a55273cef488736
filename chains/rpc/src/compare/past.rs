//! Determines an address's balance at a past block.
//!
//! A *balance deposit* credits funds that reconciliation found at an address without a known
//! transaction, so its only evidence is that balance. Observers, the independent services that
//! check the event log against their own nodes, verify it with this module.
//!
//! The result depends only on the chain, so showing an observer a different log can't change it.

use crate::{ChainNode, NftCandidates, NodeError, ScanScope, TraceGap};
use futures::{StreamExt as _, stream};
use strongroom_domain::{Address, Amount, Tokens, deposit::DepositSeen};

/// The maximum number of later blocks that are read to work back from the current balance.
const MAX_LATER_BLOCKS: u64 = 10_000;
/// How many of them are read concurrently.
const PARALLEL_BLOCKS: usize = 4;

/// What a node shows about a balance at a past block.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PastBalance {
    /// The node has that block's state.
    Exactly(Amount),
    /// The node has only its current state. This is the current balance minus all later payments to
    /// the address, and so is too low if funds have left since.
    AtLeast(Amount),
    /// The node can't determine the balance.
    Unknown,
}

/// The progress of [`past_balance`], which lets the next call continue after an error. Nodes without
/// historical state report only final blocks, so no reorg invalidates it.
#[derive(Default)]
pub struct LaterInflows {
    subject: Option<(DepositSeen, Tokens)>,
    /// The height of the last block that `sum` includes.
    height: u64,
    sum: Amount,
}

/// Returns the balance of the deposit's address and asset after the deposit's block. The caller
/// must have checked that this block is on the node's chain.
pub async fn past_balance(
    node: &dyn ChainNode,
    tokens: &Tokens,
    deposit: &DepositSeen,
    later: &mut LaterInflows,
) -> Result<PastBalance, NodeError> {
    let DepositSeen { address, asset, block, .. } = deposit;
    // Clients don't report payments in an unsupported token, so those couldn't be subtracted.
    if let Some(token) = tokens.get(*asset)
        && node.unsupported_reason(token).await?.is_some()
    {
        return Ok(PastBalance::Unknown);
    }
    let item = asset.item().map(|_| (address.clone(), [*asset].into()));
    let items: NftCandidates = item.into_iter().collect();
    let addresses = std::slice::from_ref(address);
    let scope = ScanScope { addresses, tokens, items: &items, height: block.height };
    let balances = node.on_chain_balances(scope).await?;
    let Some(balances) = balances.filter(|balances| !balances.unreadable.contains(asset)) else {
        return Ok(PastBalance::Unknown);
    };
    let held = balances.held.iter().find(|held| held.address == *address && held.asset == *asset);
    let balance = held.map_or(Amount::ZERO, |held| held.amount);
    if balances.at == *block {
        return Ok(PastBalance::Exactly(balance));
    }
    if !(1..=MAX_LATER_BLOCKS).contains(&balances.at.height.saturating_sub(block.height)) {
        return Ok(PastBalance::Unknown);
    }
    let subject = Some((deposit.clone(), tokens.clone()));
    if later.subject != subject {
        *later = LaterInflows { subject, height: block.height, sum: Amount::ZERO };
    }
    let mut inflows = stream::iter(later.height.saturating_add(1)..=balances.at.height)
        .map(|height| inflow(node, tokens, deposit, height))
        .buffered(PARALLEL_BLOCKS);
    while let Some(inflow) = inflows.next().await {
        let Some(amount) = inflow? else { return Ok(PastBalance::Unknown) };
        later.height = later.height.saturating_add(1);
        later.sum = later.sum.saturating_add(amount);
    }
    Ok(PastBalance::AtLeast(balance.saturating_sub(later.sum)))
}

/// Returns what a block paid to the deposit's address in its asset, including our own transfers.
/// `None` if the node may have missed a payment, which another observer could attest as a deposit.
async fn inflow(
    node: &dyn ChainNode,
    tokens: &Tokens,
    deposit: &DepositSeen,
    height: u64,
) -> Result<Option<Amount>, NodeError> {
    let mut is_ours = |address: &Address| *address == deposit.address;
    let block = node.block(height, tokens, &mut is_ours).await?;
    let complete = block.filter(|block| match block.trace_gap {
        None => true,
        Some(TraceGap::MissingMetadata | TraceGap::MissingReceipt(_)) => false,
        Some(TraceGap::Disabled | TraceGap::Unsupported(_) | TraceGap::Failed(_)) => {
            !deposit.asset.is_native()
        }
    });
    Ok(complete.map(|block| {
        let payments = block.arrivals.iter().filter(|payment| payment.asset == deposit.asset);
        payments.fold(Amount::ZERO, |sum, payment| sum.saturating_add(payment.amount))
    }))
}
