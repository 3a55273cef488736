//! What the observer has read of one chain, and the [`Scan`] that follows from it. It lives only in
//! memory, because after a restart the log's cursor shows what is left to read.
//!
//! Blocks are read once, as soon as they are confirmed. A scan vouches for one only when:
//!
//! 1. **It is final.** Each block must extend the one before it, so reading the later ones proves
//!    that it is still on the chain.
//! 2. **Its reading is *checked*.** Reading filters payments by the log's addresses and tokens, and
//!    a compromised server could hold back the newest. So the filter is kept until witnesses have
//!    cosigned the log after the reading. If it turns out to be outdated, the block is read again.
//! 3. **The log accounts for its payments,** and has booked nothing else at its height.

#![expect(clippy::single_range_in_vec_init, reason = "`Heights` takes lists of ranges")]

use super::{
    chain::BlockDeposits,
    deposits::{is_accounted_for, is_same_payment},
};
use crate::reasons;
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};
use strongroom_domain::{
    BlockHash, DepositId, Network, Reason, State, Timestamp,
    deposit::{BlockRef, DepositSeen},
    scan::{Heights, MAX_GAPS, Scan, ScanCursor},
};
use strongroom_rpc::BlockFilter;

/// Where reading begins if no block is final yet. Not every network's nodes serve block 0.
const FIRST_HEIGHT: u64 = 1;
/// The memory that a reading takes besides its addresses and payments, counted in addresses.
const READING_SIZE: usize = 32;
/// Unchecked readings of this many addresses are checked without waiting for the next scan.
const CHECK_AT_SIZE: usize = 100_000;
/// Above this many addresses, unchecked readings are dropped, and their blocks read again later.
/// This bounds memory while witnesses are unavailable.
const MAX_UNCHECKED_SIZE: usize = 1_000_000;
/// How many final blocks' hashes are kept, so that a transfer that is booked late needs no request.
const KEPT_FINAL_HASHES: u64 = 256;

type Payments = Arc<BTreeMap<DepositId, DepositSeen>>;

/// Which readings a scan relies on.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Readings {
    /// Only the checked ones. No other scan may be signed.
    Checked,
    /// All, to predict whether a check is worth a checkpoint.
    All,
}

/// A block's reading that isn't checked yet.
struct Reading {
    /// A time at which the block existed.
    at: Timestamp,
    filter: Arc<BlockFilter>,
    size: usize,
}

/// A deposit or transfer in a final block, which the log hasn't finalized.
pub(super) struct BookedFact<'a> {
    pub(super) block: &'a BlockRef,
    /// The deposit, if any honest node lists it among the block's payments. Its block's hash isn't
    /// enough: where no attestation is required, the server could credit a fraction of a payment
    /// under the same ID in another block, and finalizing that would bury the real one.
    pub(super) payment: Option<(DepositId, &'a DepositSeen)>,
}

/// Each height from `first` to just below `next` is read, unread, or covered by the log's cursor.
pub(super) struct Progress {
    network: Network,
    first: u64,
    /// No block below this one is read.
    birth_height: u64,
    /// Where reading in sequence began.
    start: u64,
    /// The next block to read in sequence.
    next: u64,
    /// The height of the tip when the last block was read in sequence.
    tip: u64,
    /// The hashes of recent blocks, and of those in which the log has booked something.
    hashes: BTreeMap<u64, BlockHash>,
    unread: Heights,
    unchecked: BTreeMap<u64, Reading>,
    /// The total size of `unchecked`.
    unchecked_size: usize,
    /// The payments to our addresses, by height. See [`Self::prune_payments`].
    payments: BTreeMap<u64, Payments>,
}

/// Returns the highest block with `depth` confirmations, or `None` if the chain is too short.
fn height_at_depth(tip: u64, depth: u32) -> Option<u64> {
    tip.saturating_add(1).checked_sub(depth.into())
}

/// Whether nodes find this deposit in its block even without traces or the block's state.
fn is_always_listed(seen: &DepositSeen) -> bool {
    !(seen.origin.is_balance() || seen.is_contract_payment() || seen.is_unlogged_token())
}

fn are_accounted_for(state: &State, payments: &Payments) -> bool {
    payments.iter().all(|(id, seen)| is_accounted_for(state, *id, seen))
}

impl Progress {
    /// Starts at the cursor's last block. Without a cursor, starts at `birth_height`, or at the
    /// latest final block if that is lower or `birth_height` is 0.
    pub(super) fn new(
        network: Network,
        cursor: Option<&ScanCursor>,
        birth_height: u64,
        tip: u64,
        depth: u32,
    ) -> Self {
        let last_final = height_at_depth(tip, depth).unwrap_or(FIRST_HEIGHT);
        let birth = (birth_height > 0).then(|| birth_height.min(last_final));
        let start = cursor.map(|cursor| cursor.height).max(birth).unwrap_or(last_final);
        let mut progress = Self {
            network,
            first: start,
            birth_height: birth.unwrap_or_default(),
            start,
            next: start,
            tip,
            hashes: BTreeMap::new(),
            unread: Heights::default(),
            unchecked: BTreeMap::new(),
            unchecked_size: 0,
            payments: BTreeMap::new(),
        };
        progress.extend_down_to(birth.unwrap_or(start));
        progress
    }

    fn extend_down_to(&mut self, first: u64) {
        if first < self.first {
            let last = self.first.saturating_sub(1);
            self.unread = self.unread.with([first..=last]);
            self.first = first;
        }
    }

    /// Takes over what the log's cursor covers, and leaves its gaps to be read.
    pub(super) fn follow_cursor(&mut self, cursor: &ScanCursor) {
        self.extend_down_to(cursor.first);
        if !self.unread.is_empty() {
            self.unread = self.unread.without(cursor.covered().ranges());
        }
    }

    /// Returns the next block to read in sequence.
    pub(super) const fn next_height(&self) -> u64 {
        self.next
    }

    /// Returns the block that the next one must extend, if it is known.
    pub(super) fn last_block(&self) -> Option<BlockRef> {
        let height = self.next.checked_sub(1)?;
        Some(BlockRef { height, hash: self.hashes.get(&height)?.clone() })
    }

    /// Returns whether the hashes in memory show that `block` is `later` or one of its ancestors.
    /// That holds even if a reorg has since replaced them.
    pub(super) fn links(&self, block: &BlockRef, later: &BlockRef) -> bool {
        let has = |block: &BlockRef| self.hashes.get(&block.height) == Some(&block.hash);
        block.height <= later.height && has(block) && has(later)
    }

    /// Returns the highest final block that reading in sequence has passed.
    fn last_final(&self, depth: u32) -> Option<u64> {
        height_at_depth(self.tip, depth).min(self.next.checked_sub(1))
    }

    /// Returns whether final blocks are left to read in sequence.
    pub(super) fn is_catching_up(&self, depth: u32) -> bool {
        height_at_depth(self.tip, depth) >= Some(self.next)
    }

    /// Adds the next block, unless it doesn't extend the last one. `tip` must have been polled
    /// before the block was read.
    pub(super) fn push(&mut self, block: &BlockDeposits, tip: u64, now: Timestamp) -> bool {
        let is_next = block.at.height == self.next
            && self.last_block().is_none_or(|last| block.previous == Some(last.hash));
        if is_next {
            self.add(block, now);
            (self.next, self.tip) = (self.next.saturating_add(1), tip);
        }
        is_next
    }

    /// Drops the last block, which a reorg has replaced.
    pub(super) fn pop(&mut self) {
        self.next = self.next.saturating_sub(1);
        self.discard_from(self.next);
        self.unread = self.unread.without([self.next..=u64::MAX]);
    }

    /// Leaves the next block unread, and up to `more` final ones after it. Nothing links the blocks
    /// before it to later ones, so those that aren't final yet must be read again too.
    pub(super) fn skip(&mut self, more: u64, tip: u64, depth: u32) {
        let first_recent = self.last_final(depth).map_or(0, |last| last.saturating_add(1));
        let from = first_recent.max(self.start).min(self.next);
        let last_final = height_at_depth(tip, depth).unwrap_or_default();
        let last = self.next.saturating_add(more).min(last_final).max(self.next);
        self.discard_from(from);
        self.unread = self.unread.with([from..=last]);
        (self.next, self.tip) = (last.saturating_add(1), tip);
    }

    fn discard_from(&mut self, height: u64) {
        drop(self.hashes.split_off(&height));
        drop(self.payments.split_off(&height));
        drop(self.unchecked.split_off(&height));
        self.count_unchecked();
    }

    fn count_unchecked(&mut self) {
        self.unchecked_size = self.unchecked.values().map(|reading| reading.size).sum();
    }

    /// Returns the highest unread block up to `highest` that is final. Only its depth shows that a
    /// block that is read by itself stays on the chain.
    pub(super) fn last_unread(&self, highest: u64, depth: u32) -> Option<u64> {
        let highest = highest.min(self.last_final(depth)?);
        let range = self.unread.ranges().take_while(|range| *range.start() <= highest).last()?;
        Some(highest.min(*range.end())).filter(|height| *height >= self.birth_height)
    }

    /// Adds a block that [`Self::last_unread`] has named.
    pub(super) fn fill(&mut self, block: &BlockDeposits, now: Timestamp) {
        let height = block.at.height;
        if self.unread.contains(height) {
            self.unread = self.unread.without([height..=height]);
            self.add(block, now);
        }
    }

    fn add(&mut self, block: &BlockDeposits, now: Timestamp) {
        let BlockDeposits { at, filter, by_id, .. } = block;
        self.hashes.insert(at.height, at.hash.clone());
        if !by_id.is_empty() {
            self.payments.insert(at.height, Arc::clone(by_id));
        }
        let size = READING_SIZE + filter.size() + by_id.len();
        self.unchecked.insert(at.height, Reading { at: now, filter: Arc::clone(filter), size });
        self.unchecked_size = self.unchecked_size.saturating_add(size);
        if self.unchecked_size > MAX_UNCHECKED_SIZE {
            let dropped = mem::take(&mut self.unchecked);
            self.mark_unread(dropped.into_keys().collect());
        }
    }

    fn mark_unread(&mut self, heights: Vec<u64>) {
        for height in &heights {
            self.payments.remove(height);
        }
        self.unread = self.unread.with(heights.into_iter().map(|height| height..=height));
        self.count_unchecked();
    }

    /// Returns whether the unchecked readings take too much memory to wait for the next scan.
    pub(super) const fn needs_check(&self) -> bool {
        self.unchecked_size >= CHECK_AT_SIZE
    }

    /// Checks the readings from before `as_of`. `is_outdated` must know every entry that was
    /// witnessed by then.
    pub(super) fn check(&mut self, as_of: Timestamp, is_outdated: impl Fn(&BlockFilter) -> bool) {
        let mut outdated = Vec::new();
        self.unchecked.retain(|height, reading| {
            let is_due = reading.at <= as_of;
            if is_due && is_outdated(reading.filter.as_ref()) {
                outdated.push(*height);
            }
            !is_due
        });
        self.mark_unread(outdated);
    }

    /// Prunes the payments of checked, final blocks that the log accounts for, which only an
    /// attested reorg can change. They are kept while one of their deposits awaits scans.
    pub(super) fn prune_payments(&mut self, state: &State, depth: u32) {
        let (network, last_final) = (self.network, self.last_final(depth));
        let cursor = state.reconciliation.scans.cursor(network);
        let is_scanned = state.required_scans(network) > 0;
        self.payments.retain(|&height, payments| {
            let is_settled = cursor.is_some_and(|cursor| cursor.covers(height))
                || (Some(height) <= last_final
                    && !self.unchecked.contains_key(&height)
                    && are_accounted_for(state, payments));
            let mut unfinalized = state.unfinalized_deposits(network, height..=height);
            !is_settled || (is_scanned && unfinalized.next().is_some())
        });
    }

    /// Returns the deposits and transfers that await scans, except in unread blocks.
    pub(super) fn booked_facts<'a>(&self, state: &'a State, depth: u32) -> Vec<BookedFact<'a>> {
        let is_scanned = state.required_scans(self.network) > 0;
        let Some(last) = self.last_final(depth).filter(|_| is_scanned) else { return Vec::new() };
        let deposits = state.unfinalized_deposits(self.network, self.first..=last);
        let deposits = deposits.map(|(id, seen)| BookedFact {
            block: &seen.block,
            payment: is_always_listed(seen).then_some((id, seen)),
        });
        let transfers = state.unfinalized_transfers(self.network);
        let transfers = transfers.map(|(_, block)| BookedFact { block, payment: None });
        let is_read = |height: u64| height <= last && !self.unread.contains(height);
        deposits.chain(transfers).filter(|fact| is_read(fact.block.height)).collect()
    }

    /// Returns whether a booked fact's block must be looked up. One below the birth height never
    /// is, so it stays a gap.
    pub(super) fn needs_lookup(&self, fact: &BookedFact<'_>) -> bool {
        fact.block.height >= self.birth_height && !self.confirms(fact)
    }

    /// Returns whether the blocks in memory bear out a booked fact.
    fn confirms(&self, fact: &BookedFact<'_>) -> bool {
        let BlockRef { height, hash } = fact.block;
        self.hashes.get(height) == Some(hash)
            && fact.payment.is_none_or(|(id, recorded)| {
                let on_chain = self.payments.get(height).and_then(|payments| payments.get(&id));
                on_chain.is_some_and(|on_chain| is_same_payment(recorded, on_chain))
            })
    }

    /// Returns how the blocks in memory contradict a booked fact. `None` if they don't, or lack its
    /// block.
    pub(super) fn objection(&self, fact: &BookedFact<'_>) -> Option<Reason> {
        let BlockRef { height, hash } = fact.block;
        if self.hashes.get(height)? != hash {
            return Some(reasons::booked_block_orphaned(*height, hash.clone()));
        }
        let (id, recorded) = fact.payment?;
        let cause = match self.payments.get(height)?.get(&id) {
            Some(on_chain) if is_same_payment(recorded, on_chain) => return None,
            Some(_) => reasons::deposit_details_differ(),
            None => reasons::deposit_not_in_block(),
        };
        let amount = recorded.asset.amount(recorded.amount);
        Some(reasons::deposit_contradicted(amount, &recorded.address, *height, cause))
    }

    /// Keeps the payments of a final block that was read again for a booked fact.
    pub(super) fn note_payments(&mut self, block: &BlockDeposits) {
        self.payments.insert(block.at.height, Arc::clone(&block.by_id));
    }

    /// Records a final block's hash. Returns `false` if the chain had another block there before.
    pub(super) fn note_final(&mut self, block: &BlockRef) -> bool {
        *self.hashes.entry(block.height).or_insert_with(|| block.hash.clone()) == block.hash
    }

    /// Prunes the hashes of old blocks, except those with `facts` and those at which a scan may
    /// end.
    pub(super) fn prune_hashes(&mut self, facts: &[BookedFact<'_>], depth: u32) {
        let recent = self.last_final(depth).unwrap_or_default().saturating_sub(KEPT_FINAL_HASHES);
        let booked: BTreeSet<_> = facts.iter().map(|fact| fact.block.height).collect();
        self.hashes.retain(|height, _| {
            *height >= recent
                || booked.contains(height)
                || self.unchecked.range(*height..=height.saturating_add(1)).next().is_some()
        });
    }

    /// Compares what was read with the log. Returns `None` if no block can end a scan yet.
    pub(super) fn scan(&self, state: &State, depth: u32, readings: Readings) -> Option<Scan> {
        // A development chain can go without a final block for days. A scan that covers nothing
        // still shows mirrors that the observer is running.
        if self.start == FIRST_HEIGHT && self.last_final(depth) < Some(FIRST_HEIGHT) {
            let block =
                BlockRef { height: FIRST_HEIGHT, hash: self.hashes.get(&FIRST_HEIGHT)?.clone() };
            let gaps = Heights::from_iter([0..=FIRST_HEIGHT]);
            return Some(Scan { first: self.first, block, gaps, unaccounted: Heights::default() });
        }
        let is_trusted =
            |height: &u64| readings == Readings::All || !self.unchecked.contains_key(height);
        let blocks = self.hashes.range(..=self.last_final(depth)?).rev();
        let mut blocks = blocks.take_while(|(height, _)| **height >= self.start);
        let (&last, hash) = blocks.find(|&(height, _)| is_trusted(height))?;
        let unchecked = self.unchecked.keys().copied().filter(|height| !is_trusted(height));
        let disputed = self.payments.range(..=last);
        let disputed = disputed.filter(|&(_, payments)| !are_accounted_for(state, payments));
        let facts = self.booked_facts(state, depth).into_iter();
        let doubtful = facts.filter(|fact| !self.confirms(fact));
        let heights = unchecked.chain(doubtful.map(|fact| fact.block.height));
        let gaps = self.unread.with(heights.map(|height| height..=height));
        let gaps = gaps.without([last.saturating_add(1)..=u64::MAX]).coarsened_to(MAX_GAPS);
        let unaccounted: Heights = disputed.map(|(height, _)| *height..=*height).collect();
        let block = BlockRef { height: last, hash: hash.clone() };
        Some(Scan {
            first: self.first,
            block,
            gaps,
            unaccounted: unaccounted.coarsened_to(MAX_GAPS),
        })
    }
}
