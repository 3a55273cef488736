//! Detects reorgs, reverts the deposits and transfers that they undid, and finalizes the transfers
//! that are too deep for one.
//!
//! A block is *watched* while it holds a deposit or transfer that isn't final. A block's hash
//! commits to its ancestors. So while the previous tip is still on the chain, every block that was
//! verified under it is too, and a new tip costs one request however many blocks are watched. A
//! watched block is looked up only after a start or a reorg, and once more when it is finalized, in
//! case a load balancer mixed the responses of two forks.
//!
//! If the policy requires *observers* (independent services with their own nodes), the server can't
//! revert anything on its own word. It records a *claim* of the reorg in the log, and waits for the
//! observers to attest it. The scan continues meanwhile, because the claim locks the deposit.
//! Likewise, a transfer is finalized only once observers have scanned its block.

use super::{
    ChainScratch, Reader,
    block_history::MAX_BLOCKS,
    chain_changed,
    recent::{confirmed_payments, finalized_after, is_finalized, seen_on_chain},
};
use crate::{CommandError, Request, worker::StepError};
use futures::{StreamExt as _, stream};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    Actor, BlockHash, Command, TransferId,
    attestation::ChainClaim,
    check_transfer_scanned,
    deposit::{BlockRef, DepositSeen},
};
use uuid::Uuid;

/// The maximum number of watched blocks that one step looks up, so that new blocks don't wait.
const MAX_LOOKUPS_PER_STEP: usize = 64;
const MAX_PARALLEL_LOOKUPS: usize = 8;
/// The most transfers that one entry finalizes. A batch has an event for each of its members too.
const MAX_FINALIZED_PER_ENTRY: usize = 128;

/// The watched blocks that are known to be on the chain.
#[derive(Default)]
pub(super) struct VerifiedBlocks {
    /// The tip of which they are ancestors.
    tip: Option<BlockRef>,
    /// Whether each block was already finalized when the node returned it.
    blocks: BTreeMap<BlockRef, bool>,
}

impl VerifiedBlocks {
    /// Records a block that the node has just returned. `depth` is the policy's `finalized_after`.
    pub(super) fn insert(&mut self, block: BlockRef, depth: u64) {
        let is_final = self.is_deep(&block, depth);
        self.blocks.insert(block, is_final);
    }

    pub(super) fn contains(&self, block: &BlockRef) -> bool {
        self.blocks.contains_key(block)
    }

    /// Returns whether the block is finalized, and has been verified since.
    pub(super) fn is_final(&self, block: &BlockRef, depth: u64) -> bool {
        self.is_deep(block, depth) && self.blocks.get(block) == Some(&true)
    }

    fn is_deep(&self, block: &BlockRef, depth: u64) -> bool {
        self.tip.as_ref().is_some_and(|tip| is_finalized(block.height, tip.height, depth))
    }

    fn needs_lookup(&self, block: &BlockRef, depth: u64) -> bool {
        self.blocks.get(block).is_none_or(|was_final| !was_final && self.is_deep(block, depth))
    }
}

impl Reader<'_> {
    /// Discards the scanned and verified blocks that aren't ancestors of `tip`.
    pub(super) async fn follow_tip(
        &self,
        scratch: &mut ChainScratch,
        tip: &BlockRef,
    ) -> Result<(), StepError> {
        // If the scan has reached the previous tip, stepping back checks it.
        if let Some(previous) = &scratch.verified.tip
            && scratch.block_history.last() != Some(previous)
            && !self.is_on_chain(previous, tip).await?
        {
            scratch.verified.blocks.clear();
        }
        self.step_back_to_the_chain(scratch, tip).await?;
        if scratch.block_history.last().is_none_or(|last| last.height <= tip.height) {
            scratch.verified.tip = Some(tip.clone());
        }
        Ok(())
    }

    async fn is_on_chain(&self, block: &BlockRef, tip: &BlockRef) -> Result<bool, StepError> {
        if block.height >= tip.height {
            return Ok(block == tip);
        }
        let hash = self.node.resolve_block_hash(block.height).await?;
        Ok(hash.ok_or_else(chain_changed)? == block.hash)
    }

    /// Discards the scanned blocks that the chain has replaced. Those above the tip stay: a node
    /// that is behind has replaced none.
    pub(super) async fn step_back_to_the_chain(
        &self,
        scratch: &mut ChainScratch,
        tip: &BlockRef,
    ) -> Result<(), StepError> {
        while let Some(block) = scratch.block_history.last_up_to(tip.height).cloned() {
            if self.is_on_chain(&block, tip).await? {
                break;
            }
            if scratch.block_history.first() == Some(&block) {
                // The fork point is unknown. Starting over at the birth height could take weeks.
                let depth = self.bus().read(|state| finalized_after(state, self.network));
                let depth = depth.max(u64::try_from(MAX_BLOCKS).unwrap_or(u64::MAX));
                let from = block.height.saturating_sub(depth);
                tracing::warn!(network = %self.network, from, "rescanning after a deep reorg");
                scratch.verified.blocks.clear();
                return self.rewind(scratch, from).await;
            }
            scratch.block_history.step_back_from(block.height);
            let next = scratch.block_history.next();
            scratch.verified.blocks.retain(|block, _| block.height < next);
        }
        Ok(())
    }

    /// Reverts the deposits and transfers in replaced blocks, and finalizes transfers. Returns
    /// whether all watched blocks were checked.
    pub(super) async fn check_watched_blocks(
        &self,
        scratch: &mut ChainScratch,
        tip: &BlockRef,
    ) -> Result<bool, StepError> {
        let ChainScratch { recent, verified, .. } = scratch;
        let (deposits, payments, depth) = self.bus().read(|state| {
            for (claim, block) in state.reorg_claims(self.network) {
                if let ChainClaim::DepositOrphaned(id) = claim {
                    recent.insert(block.height, *id);
                }
            }
            let payments = confirmed_payments(state, self.network);
            (recent.blocks(state), payments, finalized_after(state, self.network))
        });
        verified
            .blocks
            .retain(|block, _| deposits.contains_key(block) || payments.contains_key(block));
        let due: BTreeSet<u64> = (deposits.keys().chain(payments.keys()))
            .filter(|block| block.height <= tip.height && verified.needs_lookup(block, depth))
            .map(|block| block.height)
            .collect();
        let hashes = self.look_up_hashes(&due).await?;
        // Observers outrank our node, which may be on the stale fork after a failover.
        let attested: BTreeSet<BlockRef> = self.bus().read(|state| {
            let claims = state.reorg_claims(self.network);
            let attested = claims.filter(|(claim, _)| claim.is_attested_reorg(state));
            attested.map(|(_, block)| block.clone()).collect()
        });
        let is_replaced = |block: &BlockRef| {
            attested.contains(block)
                || hashes.get(&block.height).is_some_and(|hash| *hash != block.hash)
        };
        verified.blocks.retain(|block, _| !is_replaced(block));
        for (height, hash) in &hashes {
            verified.insert(BlockRef { height: *height, hash: hash.clone() }, depth);
        }
        self.withdraw_claims(verified, tip).await?;
        let mut finalized = Vec::new();
        for (block, transfers) in payments {
            for transfer in transfers {
                if is_replaced(&block) {
                    self.revert(transfer.0, Command::RevertTransfer { transfer }).await?;
                } else if verified.is_final(&block, depth) && self.is_scanned(transfer) {
                    finalized.push(transfer);
                }
            }
        }
        self.finalize(&finalized).await?;
        for (block, ids) in deposits {
            if is_replaced(&block) {
                for id in ids {
                    self.revert(id.0, Command::RevertDeposit { deposit: id }).await?;
                }
            }
        }
        self.bus().read(|state| recent.prune(state, |block| verified.is_final(block, depth)));
        Ok(hashes.len() == due.len())
    }

    /// Finalizes transfers with as few entries as possible. Those of a refused entry get one each, so
    /// that one transfer can't block the others.
    async fn finalize(&self, transfers: &[TransferId]) -> Result<(), StepError> {
        for chunk in transfers.chunks(MAX_FINALIZED_PER_ENTRY) {
            let together = Command::FinalizeTransfers(chunk.iter().copied().collect());
            match self.bus().execute(Request::new(together, Actor::Watcher)).await {
                Ok(_) => {}
                Err(CommandError::Refused(_)) => {
                    let alone = |id: &TransferId| (id.0, Command::FinalizeTransfers([*id].into()));
                    self.record_all(chunk.iter().map(alone).collect()).await?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Reverts the deposit or transfer `id`. Returns `false` if observers must first attest the
    /// reorg, which is then claimed in the log.
    pub(super) async fn revert(&self, id: Uuid, command: Command) -> Result<bool, StepError> {
        if self.bus().claim(&command).await?.is_some() {
            return Ok(false);
        }
        tracing::warn!(network = %self.network, subject = %id, "a reorg undid a deposit or transfer");
        self.record(id, command).await?;
        Ok(true)
    }

    /// Withdraws the claims of reorgs that the node doesn't show, which unlocks their funds.
    async fn withdraw_claims(
        &self,
        verified: &VerifiedBlocks,
        tip: &BlockRef,
    ) -> Result<(), StepError> {
        let facts: Vec<_> = self.bus().read(|state| {
            let refuted = state
                .reorg_claims(self.network)
                .filter(|(claim, _)| !claim.is_attested_reorg(state))
                .filter(|(_, block)| verified.contains(block) || block.height > tip.height);
            refuted.map(|(claim, _)| claim.fact()).collect()
        });
        for fact in facts {
            self.bus().record(Command::WithdrawClaim { fact }).await?;
        }
        Ok(())
    }

    /// Returns whether a disputed deposit must be reverted before `seen` can be recorded. Either it
    /// may be the same payment under another locator, or share its UTXO, or it is a balance deposit
    /// that covers the block.
    pub(super) fn awaits_reversal(&self, seen: &DepositSeen) -> bool {
        let overlaps = |disputed: &DepositSeen| {
            if disputed.origin.is_balance() {
                disputed.address == seen.address && disputed.block.height >= seen.block.height
            } else {
                DepositSeen::transaction(&disputed.locator)
                    == DepositSeen::transaction(&seen.locator)
            }
        };
        self.bus().read(|state| {
            state.reorg_claims(self.network).any(|(claim, _)| {
                let ChainClaim::DepositOrphaned(id) = claim else { return false };
                state.deposits.get(id).and_then(seen_on_chain).is_some_and(overlaps)
            })
        })
    }

    /// Looks up some of these heights, starting with the highest, which a reorg replaces first.
    /// Fails only if none succeeds, so that a rate-limited node still makes progress.
    async fn look_up_hashes(
        &self,
        heights: &BTreeSet<u64>,
    ) -> Result<BTreeMap<u64, BlockHash>, StepError> {
        let heights: Vec<u64> = heights.iter().rev().take(MAX_LOOKUPS_PER_STEP).copied().collect();
        let look_up = |height: u64| async move {
            let hash = self.node.resolve_block_hash(height).await?;
            Ok::<_, StepError>((height, hash.ok_or_else(chain_changed)?))
        };
        let mut lookups = stream::iter(heights).map(look_up).buffered(MAX_PARALLEL_LOOKUPS);
        let mut hashes = BTreeMap::new();
        while let Some(lookup) = lookups.next().await {
            match lookup {
                Ok((height, hash)) => drop(hashes.insert(height, hash)),
                Err(error) if hashes.is_empty() => return Err(error),
                Err(_) => break,
            }
        }
        Ok(hashes)
    }

    fn is_scanned(&self, transfer: TransferId) -> bool {
        self.bus().read(|state| check_transfer_scanned(state, transfer).is_ok())
    }

    /// Has the watched blocks checked again if the log has a new scan, which can allow a transfer to
    /// be finalized without a new block.
    pub(super) fn follow_scans(&self, scratch: &mut ChainScratch) {
        let scans: Vec<_> = self
            .bus()
            .read(|state| state.reconciliation.scans.signing_times(self.network).collect());
        if scans != scratch.scans {
            scratch.scans = scans;
            scratch.finished_tip = None;
        }
    }
}
