//! The attack simulator's blocks, which its nodes serve to observers. A sibling wallet's network
//! has the same heights and hashes as the main one.
//!
//! Payments and transactions go into the *current* block, the one above the tip. Blocks are mined
//! only when a step needs confirmations, so the last few events can usually still be reorged.

use std::collections::BTreeMap;
use strongroom_domain::{
    Txid,
    deposit::{BlockRef, DepositOrigin, DepositSeen},
};
use strongroom_rpc::Inclusion;

/// The confirmations that the stages' policies require.
pub(crate) const CONFIRMATIONS: u32 = 3;
/// The policies' `finalized_after`. No reorg replaces a block with this many confirmations.
pub(crate) const FINAL_DEPTH: u32 = 12;
/// The height of the block that has the stage's deposits.
pub(crate) const STAGE_HEIGHT: u64 = 100;

/// The best chain at one moment.
#[derive(Clone)]
pub(crate) struct Blocks {
    /// The height of the current block.
    pub(crate) height: u64,
    /// The lowest height that each reorg has replaced.
    forks: Vec<u64>,
    /// What third parties have paid to the wallets.
    pub(crate) deposits: Vec<DepositSeen>,
    /// What mined transactions have paid to the wallets' own addresses.
    pub(crate) own_payments: Vec<DepositSeen>,
    /// The balances that were read, in the form of balance deposits of any amount.
    pub(crate) balances: Vec<DepositSeen>,
    /// Nodes fill in the confirmations.
    pub(crate) mined: BTreeMap<Txid, Inclusion>,
}

impl Default for Blocks {
    fn default() -> Self {
        Self {
            height: STAGE_HEIGHT,
            forks: Vec::new(),
            deposits: Vec::new(),
            own_payments: Vec::new(),
            balances: Vec::new(),
            mined: BTreeMap::new(),
        }
    }
}

/// Returns the block that has the stage's deposits.
pub(crate) fn stage_block() -> BlockRef {
    Blocks::default().current()
}

/// Whether two deposits are equal, except for their source addresses.
pub(crate) fn is_same_payment(first: &DepositSeen, second: &DepositSeen) -> bool {
    first.locator == second.locator
        && *first
            == DepositSeen { source_addresses: first.source_addresses.clone(), ..second.clone() }
}

impl Blocks {
    /// Returns the block that the chain has, or will have, at this height.
    pub(crate) fn at(&self, height: u64) -> BlockRef {
        let replacements = self.forks.iter().filter(|fork| **fork <= height).count();
        BlockRef { height, hash: format!("{replacements:032x}{height:032x}").into() }
    }

    pub(crate) fn current(&self) -> BlockRef {
        self.at(self.height)
    }

    /// Whether the chain has another block at this one's height.
    pub(crate) fn is_orphaned(&self, block: &BlockRef) -> bool {
        self.at(block.height) != *block
    }

    /// Whether the block at `height` has at least `depth` confirmations.
    pub(crate) fn is_confirmed(&self, height: u64, depth: u32) -> bool {
        self.height.saturating_sub(height) >= u64::from(depth)
    }

    /// Mines until the block at `height` has `depth` confirmations, unless it is a future one.
    pub(crate) fn confirm(&mut self, height: u64, depth: u32) {
        if height <= self.height {
            self.height = self.height.max(height + u64::from(depth));
        }
    }

    /// Mines until everything so far is final.
    pub(crate) fn finalize(&mut self) {
        self.confirm(self.height, FINAL_DEPTH);
    }

    /// Replaces the blocks from `fork` on with empty ones, and confirms these. Returns the deposits
    /// that were in them.
    pub(crate) fn reorg(&mut self, fork: u64) -> Vec<DepositSeen> {
        self.forks.push(fork);
        self.confirm(self.height, CONFIRMATIONS);
        self.own_payments.retain(|payment| payment.block.height < fork);
        self.balances.retain(|reading| reading.block.height < fork);
        self.mined.retain(|_, mined| mined.at.height < fork);
        self.deposits.extract_if(.., |deposit| deposit.block.height >= fork).collect()
    }

    /// Whether an observer may attest a deposit, once its block is confirmed.
    pub(crate) fn bears_out(&self, seen: &DepositSeen) -> bool {
        let is_same_place = |real: &&DepositSeen| {
            (&real.address, real.asset, &real.block) == (&seen.address, seen.asset, &seen.block)
        };
        // For a balance deposit, observers check only that the address held that much.
        if let DepositOrigin::Balance(claimed) = seen.origin {
            return self.balances.iter().filter(is_same_place).any(
                |real| matches!(real.origin, DepositOrigin::Balance(balance) if balance >= claimed),
            );
        }
        // On UTXO networks, the server's node may be unable to name the sources.
        let omits_sources =
            seen.source_addresses.is_none() && seen.asset.network().funds().has_utxos();
        self.deposits.iter().chain(&self.own_payments).filter(is_same_place).any(|real| {
            (omits_sources || real.source_addresses == seen.source_addresses)
                && (&real.locator, real.amount, real.origin)
                    == (&seen.locator, seen.amount, seen.origin)
        })
    }
}
