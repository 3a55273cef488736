//! The blocks that the deposit scan has read most recently, which locate the fork point of a reorg.
//! The scan's *cursor* persists a sample of them across restarts.

use std::collections::VecDeque;
use strongroom_domain::{BlockHash, deposit::BlockRef};

/// The most recently scanned blocks, lowest first. All lower blocks were scanned too, or don't need
/// to be.
pub(super) struct BlockHistory {
    blocks: VecDeque<BlockRef>,
    /// The height below which no block is ever scanned.
    birth_height: u64,
}

impl BlockHistory {
    pub(super) const fn from_birth(birth_height: u64) -> Self {
        Self { blocks: VecDeque::new(), birth_height }
    }

    /// Restores a saved block history. `None` if its blocks are out of order.
    pub(super) fn resume(birth_height: u64, blocks: &[BlockRef]) -> Option<Self> {
        let mut block_history = Self::from_birth(birth_height);
        for block in blocks {
            if block_history.last().is_some_and(|last| last.height >= block.height) {
                return None;
            }
            block_history.push(block.clone());
        }
        Some(block_history)
    }

    /// Returns the blocks for a cursor, lowest first: the newest, the oldest, and those in between
    /// whose depth is a power of two. That is enough to find a common ancestor after a reorg, and
    /// keeps the write after each block small.
    pub(super) fn blocks(&self) -> Vec<BlockRef> {
        let depths = (0..self.blocks.len()).rev();
        let is_kept = |depth: usize| {
            depth == 0 || depth.is_power_of_two() || depth.saturating_add(1) == self.blocks.len()
        };
        let kept = self.blocks.iter().zip(depths).filter(|(_, depth)| is_kept(*depth));
        kept.map(|(block, _)| block.clone()).collect()
    }

    /// Returns the height of the next block to read.
    pub(super) fn next(&self) -> u64 {
        self.last()
            .map_or(self.birth_height, |last| last.height.saturating_add(1).max(self.birth_height))
    }

    pub(super) fn first(&self) -> Option<&BlockRef> {
        self.blocks.front()
    }

    pub(super) fn last(&self) -> Option<&BlockRef> {
        self.blocks.back()
    }

    /// Returns whether a block with this parent extends the history.
    pub(super) fn continues(&self, height: u64, previous: Option<&BlockHash>) -> bool {
        match self.last() {
            Some(last) if last.height.checked_add(1) == Some(height) => {
                previous == Some(&last.hash)
            }
            // The parent is unknown, so there is nothing to compare.
            _ => true,
        }
    }

    /// Records that this block and all lower ones were read, or needn't be.
    pub(super) fn push(&mut self, block: BlockRef) {
        self.blocks.push_back(block);
        if self.blocks.len() > MAX_BLOCKS {
            self.blocks.pop_front();
        }
    }

    /// Returns the highest block at or below the tip's height.
    pub(super) fn last_up_to(&self, tip: u64) -> Option<&BlockRef> {
        self.blocks.iter().rev().find(|block| block.height <= tip)
    }

    /// Rewinds so that the block at `height` is read again. `parent` is the block below it, or
    /// `None` at the birth height.
    pub(super) fn rewind(&mut self, height: u64, parent: Option<BlockRef>) {
        self.step_back_from(height);
        // Remaining blocks are better, because they also reveal a reorg below `height`.
        if self.blocks.is_empty() {
            self.blocks.extend(parent);
        }
    }

    /// Removes the block at this height and all higher ones, so that they are read again. If none
    /// is left, reading begins at the birth height.
    pub(super) fn step_back_from(&mut self, height: u64) {
        while self.last().is_some_and(|last| last.height >= height) {
            self.blocks.pop_back();
        }
    }
}

/// The number of blocks that the history keeps. After a deeper reorg, the scan resumes at least the
/// policy's finality depth (`finalized_after`) below the oldest of them.
pub(super) const MAX_BLOCKS: usize = 100;
