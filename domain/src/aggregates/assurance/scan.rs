//! Scans: signed statements that the log omits nothing from a range of blocks (decision 0084).
//!
//! An attestation stops a false statement, but not an omission. So each observer (an independent
//! service with its own nodes) also reads every block, compares it with the log, and signs how far
//! it got. The blocks that enough observers have scanned form the network's [`ScanCursor`].
//!
//! Deposits and transfers are finalized by scans, and deposits are pruned only where the cursor
//! covers their block. Neither depends on a height or a count that only the server reports.

pub use super::{heights::Heights, reconciliation::Scanned};
use crate::aggregates::{
    assurance::attestation::ObservedBy, governance::ServiceAccountSignature,
    ledger::deposit::BlockRef,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{Network, Position, Timestamp};

/// The maximum number of ranges in a scan's gaps, and in its unaccounted blocks. Widening a gap is always safe, so an observer
/// with more uses [`Heights::coarsened_to`].
pub const MAX_GAPS: usize = 256;

/// The maximum number of separate ranges that a cursor covers. Each scan can add new ones, so a
/// single observer could otherwise grow every reader's state, and its work per scan, without limit.
pub const MAX_CURSOR_RANGES: usize = 4_096;

/// The result of comparing one network's blocks with the log.
///
/// It states that, outside `gaps` and up to `block`:
///
/// 1. Every confirmed transfer's block is on the chain.
/// 2. From `first` on, every credited deposit is on the chain as recorded. Where honest nodes
///    differ, as with balance deposits and contract payments, only its block is compared.
/// 3. From `first` on, and outside `unaccounted`, every payment to one of our addresses is credited or
///    attested, with no open claim of a reorg, unless the rules reject it as a deposit.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scan {
    /// The height at which the comparison of deposits began. An observer that resumes from the
    /// cursor repeats [`ScanCursor::first`], or deposits that are credited late are never finalized.
    pub first: u64,
    /// The last compared block. It has the policy's `finalized_after` confirmations.
    pub block: BlockRef,
    /// The blocks that the observer couldn't read, or that contradict what the log has booked.
    pub gaps: Heights,
    /// The blocks with a payment to us that is neither credited nor attested. They hold up no
    /// transfer, because a token's issuer can put such a payment into every block.
    #[serde(default, skip_serializing_if = "Heights::is_empty")]
    pub unaccounted: Heights,
}

impl Scan {
    /// Returns whether the scan vouches for the transfers that were confirmed at `height`.
    pub fn covers_transfers(&self, height: u64) -> bool {
        height <= self.block.height && !self.gaps.contains(height)
    }

    /// Returns whether the scan vouches for the deposits at `height`, and that none is missing.
    pub fn covers_deposits(&self, height: u64) -> bool {
        self.first <= height && self.covers_transfers(height) && !self.unaccounted.contains(height)
    }

    /// Returns all heights for which [`Self::covers_deposits`] holds.
    pub fn covered_deposits(&self) -> Heights {
        self.gaps.with(self.unaccounted.ranges()).complement_in(self.first..=self.block.height)
    }
}

/// An observer's signed scans. One entry has all its networks, because air-gapped signers must read
/// every entry, and an observer also signs periodically to show that it is running.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedScans {
    /// The scan of each network.
    pub scans: BTreeMap<Network, Scan>,
    /// The last entry that the scans were compared with. It must be witnessed, because nothing else
    /// binds the signature to one history.
    pub log: Position,
    /// The observer's signature over [`crate::approval_message::scans`].
    pub signed: ServiceAccountSignature,
}

/// The blocks of one network from which the log omits no deposit, according to enough scans. It
/// never shrinks, because scans end at a depth at which no reorg is expected.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ScanCursor {
    /// The lowest covered height. Deposits below it are neither finalized nor pruned.
    pub first: u64,
    /// The highest covered height.
    pub height: u64,
    /// The heights between the two that aren't covered yet. Their deposits can always be reported.
    pub gaps: Heights,
}

impl ScanCursor {
    /// Returns whether enough scans have covered the deposits at `height`.
    pub fn covers(&self, height: u64) -> bool {
        (self.first..=self.height).contains(&height) && !self.gaps.contains(height)
    }

    /// Returns the heights that enough scans have covered.
    pub fn covered(&self) -> Heights {
        self.gaps.complement_in(self.first..=self.height)
    }
}

/// Each author's latest scan of each network, and the cursors that they have advanced.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Scans {
    /// The scans since the last governance change, each with the last entry that it was compared
    /// with.
    #[serde(with = "strongroom_primitives::as_list")]
    latest: BTreeMap<(Network, ObservedBy), (Scan, Position)>,
    /// When each author signed its latest scan. This outlasts governance changes.
    #[serde(with = "strongroom_primitives::as_list")]
    signed_at: BTreeMap<(Network, ObservedBy), Timestamp>,
    cursors: BTreeMap<Network, ScanCursor>,
}

impl Scans {
    /// Returns the network's cursor, or `None` until enough scans have a block in common.
    pub fn cursor(&self, network: Network) -> Option<&ScanCursor> {
        self.cursors.get(&network)
    }

    /// Returns each author's latest scan of `network`, with the last entry that it was compared
    /// with. Any governance change but a renewal discards them.
    pub fn latest(&self, network: Network) -> impl Iterator<Item = (ObservedBy, &Scan, Position)> {
        let here = self.latest.iter().filter(move |((on, _), _)| *on == network);
        here.map(|((_, author), (scan, log))| (*author, scan, *log))
    }

    /// Returns when each author last signed a scan of `network`, by its own clock, so that a scan
    /// that the server held back doesn't look recent. Includes suspended and removed observers.
    pub fn signing_times(&self, network: Network) -> impl Iterator<Item = (ObservedBy, Timestamp)> {
        let here = self.signed_at.iter().filter(move |((on, _), _)| *on == network);
        here.map(|((_, author), at)| (*author, *at))
    }

    /// Returns whether the log has no scan of `network` that `author` signed at `at` or later.
    pub(crate) fn is_new(&self, network: Network, author: ObservedBy, at: Timestamp) -> bool {
        self.signed_at.get(&(network, author)).is_none_or(|last| *last < at)
    }

    /// Counts the latest scans of `network` that were compared with the entry `booked_at`, and for
    /// which `covers` holds.
    ///
    /// An earlier scan says nothing about that entry. Attestations don't expire, so the server
    /// could hold one back across a reorg, and then book its fact in a block that is already scanned.
    pub(crate) fn count(
        &self,
        network: Network,
        booked_at: Position,
        covers: impl Fn(&Scan) -> bool,
    ) -> usize {
        self.latest(network).filter(|(_, scan, log)| *log >= booked_at && covers(scan)).count()
    }

    pub(crate) fn add(&mut self, scanned: &Scanned) {
        for (network, scan) in &scanned.scans {
            self.latest.insert((*network, scanned.author), (scan.clone(), scanned.log));
            self.signed_at.insert((*network, scanned.author), scanned.signed_at);
        }
    }

    /// Extends the network's cursor by the blocks that `required` of the latest scans cover. If
    /// that would exceed [`MAX_CURSOR_RANGES`], it only extends and joins the ranges that it has.
    pub(crate) fn advance(&mut self, network: Network, required: u8) {
        let scans: Vec<_> =
            self.latest(network).map(|(_, scan, _)| scan.covered_deposits()).collect();
        let scans: Vec<_> = scans.iter().collect();
        let agreed = Heights::common_to(&scans, required.max(1).into());
        let before = self.cursor(network).map_or_else(Heights::default, ScanCursor::covered);
        let mut after = before.with(agreed.ranges());
        if after.ranges().len() > MAX_CURSOR_RANGES {
            let starts: BTreeSet<u64> = before.ranges().map(|range| *range.start()).collect();
            let extended = after.ranges().filter(|new| starts.range(new.clone()).next().is_some());
            after = extended.collect();
        }
        if let Some(span) = after.span() {
            let (first, height) = (*span.start(), *span.end());
            let gaps = after.complement_in(span);
            self.cursors.insert(network, ScanCursor { first, height, gaps });
        }
    }

    /// Discards the latest scans after a governance change, so that none counts from a removed
    /// observer, a stolen key or an older policy. The cursors stay, because pruning relied on them.
    pub(crate) fn discard_latest(&mut self) {
        self.latest.clear();
    }
}
