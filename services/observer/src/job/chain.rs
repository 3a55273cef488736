//! A network's node, as the observer uses it. Many deposits are in the same block, so the tip and the blocks are kept for
//! some seconds.

use crate::{CustodyConnection, reasons};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use strongroom_domain::{DepositId, Network, State, deposit::DepositSeen};
use strongroom_rpc::{AddressIndex, ChainNode};
use strongroom_worker::StepError;
use tokio::{sync::Mutex, time::Instant};

/// A block is read again after so many poll intervals. It may have been replaced, or the node may have responded too early.
const POLLS_PER_BLOCK: u32 = 3;

/// The deposits that the log should have for a block.
pub(super) type BlockDeposits = Arc<BTreeMap<DepositId, DepositSeen>>;

pub(super) struct Chain {
    pub(super) network: Network,
    pub(super) node: Arc<dyn ChainNode>,
    poll: Duration,
    /// The height of the tip, and when the node was asked.
    tip: Mutex<Option<(Instant, u64)>>,
    /// The lock is held while a block is read, so invented deposits in thousands of blocks don't flood the node.
    blocks: Mutex<RecentBlocks>,
}

struct RecentBlocks {
    index: AddressIndex,
    /// The blocks by their height, and when each was read.
    deposits: BTreeMap<u64, (Instant, BlockDeposits)>,
}

impl Chain {
    pub(super) fn new(network: Network, node: Arc<dyn ChainNode>, poll: Duration) -> Self {
        let blocks = RecentBlocks { index: AddressIndex::new(network), deposits: BTreeMap::new() };
        Self { network, node, poll, tip: Mutex::default(), blocks: Mutex::new(blocks) }
    }

    /// Returns the confirmations that the policy requires. Without a number, nothing is ever final.
    pub(super) fn required_confirmations(&self, state: &State) -> Option<u32> {
        state.governance.in_force().ok()?.policy.confirmations.get(&self.network).copied()
    }

    pub(super) async fn tip_height(&self) -> Result<u64, StepError> {
        let mut tip = self.tip.lock().await;
        if let Some((_, height)) = tip.filter(|(asked_at, _)| asked_at.elapsed() < self.poll) {
            return Ok(height);
        }
        let asked_at = Instant::now();
        // No network is ever set aside, because a human may repair the node at any time.
        let unavailable = |error: strongroom_rpc::NodeError| StepError::unavailable(error);
        let height = self.node.tip().await.map_err(unavailable)?.height;
        *tip = Some((asked_at, height));
        Ok(height)
    }

    /// Returns the highest block with so many confirmations. `None` if the chain is shorter.
    pub(super) async fn confirmed_height(
        &self,
        confirmations: u32,
    ) -> Result<Option<u64>, StepError> {
        Ok(self.tip_height().await?.saturating_add(1).checked_sub(confirmations.into()))
    }

    /// Reads the block at this height with the same code as the custody server.
    pub(super) async fn deposits(
        &self,
        custody: &CustodyConnection,
        height: u64,
    ) -> Result<BlockDeposits, StepError> {
        let mut blocks = self.blocks.lock().await;
        let lifetime = self.poll.saturating_mul(POLLS_PER_BLOCK);
        blocks.deposits.retain(|_, (read_at, _)| read_at.elapsed() < lifetime);
        if let Some((_, deposits)) = blocks.deposits.get(&height) {
            return Ok(Arc::clone(deposits));
        }
        let block = blocks.index.read_block(custody, self.node.as_ref(), height).await?;
        let block =
            block.ok_or_else(|| StepError::Unavailable(reasons::node_missing_block(height)))?;
        let deposits: BlockDeposits = Arc::new(custody.read(|state| {
            let arrivals = block.arrivals.iter();
            let deposits =
                arrivals.filter_map(|arrival| blocks.index.deposit(state, arrival, &block.at));
            deposits.map(|seen| (DepositId::derive(self.network, &seen.locator), seen)).collect()
        }));
        blocks.deposits.insert(height, (Instant::now(), Arc::clone(&deposits)));
        Ok(deposits)
    }
}
