//! The reconciliation aggregate: discrepancies between the log and either a chain or a read model.
//!
//! A wallet's discrepancy is always a *shortfall*: the chain has less than the log. It stays open
//! until a user resolves it with an explanation. A surplus is recorded as a deposit instead.
//!
//! A *record* is a value that is compared with the log: a wallet's on-chain balance, or a counter
//! in a read model. The server compares the records periodically, so repeated findings are
//! deduplicated. While a discrepancy is open, only a larger shortfall is recorded for the same
//! record. After a user has explained it, a new one is recorded only if the gap between the two
//! values changes.
//!
//! The aggregate also stores the attestations and scans of observers: independent services that
//! verify the server's claims about a chain with their own nodes.

use super::{
    attestation::{Attestations, AttestedFact, ChainClaim, ObservedBy},
    gate::{GateEventKind, Gates},
    scan::{Scan, Scans},
};
use crate::aggregates::{
    Aggregate, Corrupt, events,
    governance::TlsPublicKey,
    ledger::deposit::{BlockRef, check_name},
    transfers::freeze::check_reason,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Address, Amount, Asset, DiscrepancyId, ErrorCode, Label, Network, OutPoint, Position, Refusal,
    Timestamp, UserId, WalletId, reasons,
};

#[cfg(test)]
mod tests;

events! {
    ReconciliationEvent:

    /// The server found a record that disagrees with the log.
    pub struct DiscrepancyFound = "reconciliation.discrepancy_found" {
        /// The id of the new discrepancy.
        pub discrepancy: DiscrepancyId,
        /// The record and both values.
        pub kind: DiscrepancyKind,
        /// The user responsible for explaining it.
        pub owner: UserId,
    }

    /// A user closed a discrepancy with an explanation.
    pub struct DiscrepancyResolved = "reconciliation.discrepancy_resolved" {
        /// The discrepancy that was closed.
        pub discrepancy: DiscrepancyId,
        /// The user who explained it.
        pub user: UserId,
        /// The explanation. Must not contain personal data, because the log can't be erased.
        pub reason: String,
    }

    /// An observer, or compliance officers in its place, attested that the chain agrees with the
    /// log.
    pub struct Observed = "reconciliation.observed" {
        /// The observer or officers who attested.
        pub author: ObservedBy,
        /// The attested facts, limited to those that were being waited for.
        pub facts: BTreeSet<AttestedFact>,
    }

    /// The server reported a reorg or a transfer's outcome, which observers must attest before the
    /// ledger follows it.
    pub struct ClaimRecorded = "reconciliation.claim_recorded" {
        /// What the server's node shows.
        pub claim: ChainClaim,
        /// The position of the previous entry. Observers sign it too, so that the attestation of an
        /// earlier, equal claim can't be replayed.
        pub after: Position,
    }

    /// The server withdrew a claim, because its node no longer shows it.
    pub struct ClaimWithdrawn = "reconciliation.claim_withdrawn" {
        /// The fact that would have attested the claim.
        pub fact: AttestedFact,
    }

    /// An observer compared blocks with the log. Outside each scan's gaps, the log omits no deposit
    /// and no reorg.
    pub struct Scanned = "reconciliation.scanned" {
        /// The party that signed the scans.
        pub author: ObservedBy,
        /// The compared blocks of each network, limited to the networks that need scans.
        pub scans: BTreeMap<Network, Scan>,
        /// The position of the last entry that they were compared with.
        pub log: Position,
        /// When the author signed, by its own clock.
        pub signed_at: Timestamp,
    }

    /// The next signed event of a Lightning gate was recorded. It posts nothing.
    pub struct GateEventRecorded = "reconciliation.gate_event_recorded" {
        /// The key that signed it.
        pub gate: TlsPublicKey,
        /// The gate's network.
        pub network: Network,
        /// The gate's wallet.
        pub wallet: WalletId,
        /// The event's number and hash.
        pub at: BlockRef,
        /// When it happened, by the gate's clock.
        pub time: Timestamp,
        /// The payment or outcome that it reports, if the ledger has yet to follow it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub awaited: Option<GateEventKind>,
    }
}

/// The maximum number of addresses or UTXOs that a discrepancy names.
pub const MAX_NAMED_SHORTFALLS: usize = 20;

/// The funds that are missing at one address, or in one UTXO.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Shortfall {
    /// The address that should hold the funds.
    pub address: Address,
    /// The UTXO, on networks that have them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub utxo: Option<OutPoint>,
    /// The missing amount in base units.
    pub amount: Amount,
}

/// The record that disagrees with the log, and both values.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum DiscrepancyKind {
    /// A wallet's balance according to the log and to its chain, at the depth that counts as
    /// confirmed.
    Balance {
        /// The wallet that was compared.
        wallet: WalletId,
        /// The asset that was compared.
        asset: Asset,
        /// The balance according to the log, in base units.
        ledger: Amount,
        /// `ledger` minus all shortfalls. A surplus at another address or UTXO doesn't count.
        chain: Amount,
        /// The largest shortfalls, at most [`MAX_NAMED_SHORTFALLS`].
        largest: Vec<Shortfall>,
        /// The block after which the on-chain balance was read.
        block: BlockRef,
    },
    /// A counter in a read model, compared with the log at the same position.
    ReadModel {
        /// The name of the counter.
        counter: Label,
        /// The value according to the log.
        ledger: Amount,
        /// The value in the read model.
        model: Amount,
    },
}

/// The open discrepancies, the gaps that users have explained, and the observers' attestations.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reconciliation {
    open: BTreeMap<DiscrepancyId, Discrepancy>,
    /// An index of the records that have open discrepancies, so that most comparisons needn't scan
    /// `open`.
    about: BTreeSet<ReconciledRecord>,
    /// The last explained discrepancy of each record, keyed by [`ReconciledRecord`] as a string.
    explained: BTreeMap<String, DiscrepancyKind>,
    /// The ids of closed discrepancies, kept to prevent reuse.
    resolved: BTreeSet<DiscrepancyId>,
    /// The facts that observers have attested.
    pub attestations: Attestations,
    /// The blocks that observers have compared with the log.
    pub scans: Scans,
    /// The events that Lightning gates have signed.
    pub gates: Gates,
}

/// An open discrepancy.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Discrepancy {
    /// The record and both values.
    pub kind: DiscrepancyKind,
    /// The user responsible for explaining it.
    pub owner: UserId,
    /// The time at which it was recorded.
    pub at: Timestamp,
}

/// Identifies a record that is compared with the log, independent of its value.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum ReconciledRecord {
    /// A wallet's on-chain balance of an asset.
    Balance(WalletId, Asset),
    /// A named counter in a read model.
    Counter(Label),
}

/// The difference between a record and the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Gap {
    /// The two agree.
    None,
    /// A surplus: the record exceeds the log by this amount.
    More(Amount),
    /// A shortfall: the record is below the log by this amount.
    Less(Amount),
}

/// A command to the [`Reconciliation`] aggregate.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Records a discrepancy, unless it is already covered. See
    /// [`Reconciliation::needs_recording`].
    Find(DiscrepancyFound),
    /// Closes a discrepancy with an explanation. The caller has authorized the user.
    Resolve(DiscrepancyResolved),
}

impl DiscrepancyKind {
    /// Returns the record that was compared.
    pub fn about(&self) -> ReconciledRecord {
        match self {
            Self::Balance { wallet, asset, .. } => ReconciledRecord::Balance(*wallet, *asset),
            Self::ReadModel { counter, .. } => ReconciledRecord::Counter(counter.clone()),
        }
    }

    /// Returns the difference between the record and the log.
    pub fn gap(&self) -> Gap {
        let (ledger, other) = match self {
            Self::Balance { ledger, chain, .. } => (*ledger, *chain),
            Self::ReadModel { ledger, model, .. } => (*ledger, *model),
        };
        match (other.checked_sub(ledger), ledger.checked_sub(other)) {
            (Some(Amount::ZERO), _) | (None, None) => Gap::None,
            (Some(more), _) => Gap::More(more),
            (None, Some(less)) => Gap::Less(less),
        }
    }

    /// Returns whether this shortfall is at least as large as `other`, in total and at each place.
    /// Otherwise a spurious one, or a harmless loss of one wei, could hide a theft.
    fn covers(&self, other: &Self) -> bool {
        let Self::Balance { largest, .. } = other else { return false };
        let is_covered = |it: &Shortfall| it.amount <= self.missing(&it.address, it.utxo.as_ref());
        self.gap().shortfall() >= other.gap().shortfall() && largest.iter().all(is_covered)
    }

    /// Returns what an address or one of its UTXOs lacks. One that isn't named can lack at most what
    /// the named ones leave of the total.
    fn missing(&self, address: &Address, utxo: Option<&OutPoint>) -> Amount {
        let (Self::Balance { largest, .. }, Gap::Less(total)) = (self, self.gap()) else {
            return Amount::ZERO;
        };
        match largest.iter().find(|it| it.address == *address && it.utxo.as_ref() == utxo) {
            Some(named) => named.amount.min(total),
            None => largest.iter().fold(total, |rest, it| rest.saturating_sub(it.amount)),
        }
    }
}

impl Gap {
    /// Returns the size of the shortfall in base units, or `None` if this isn't one.
    pub const fn shortfall(self) -> Option<Amount> {
        if let Self::Less(missing) = self { Some(missing) } else { None }
    }
}

impl std::fmt::Display for ReconciledRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Balance(id, asset) => write!(f, "{asset} in wallet {id}"),
            Self::Counter(label) => write!(f, "counter {label}"),
        }
    }
}

impl Reconciliation {
    /// Returns all open discrepancies.
    pub fn open(&self) -> impl Iterator<Item = (DiscrepancyId, &Discrepancy)> {
        self.open.iter().map(|(id, discrepancy)| (*id, discrepancy))
    }

    /// Returns the discrepancy with this id, if it is open.
    pub fn get(&self, id: DiscrepancyId) -> Option<&Discrepancy> {
        self.open.get(&id)
    }

    /// Returns whether a finding must be recorded, because no open discrepancy covers it.
    ///
    /// Whether an [explanation](Self::explains) still covers a shortfall is for the server to say,
    /// because the log doesn't know if the funds came back in between.
    pub fn needs_recording(&self, kind: &DiscrepancyKind) -> bool {
        let about = kind.about();
        match (&about, kind.gap()) {
            (_, Gap::None) | (ReconciledRecord::Balance(..), Gap::More(_)) => false,
            (ReconciledRecord::Balance(..), Gap::Less(_)) => {
                !self.open_about(about).any(|open| open.covers(kind))
            }
            (ReconciledRecord::Counter(_), gap) => {
                !self.about.contains(&about)
                    && self.explained.get(&about.to_string()).map(DiscrepancyKind::gap) != Some(gap)
            }
        }
    }

    /// Returns whether an open discrepancy from block `height` or later covers this shortfall. An older
    /// one may be about funds that have since come back.
    pub fn is_found_since(&self, kind: &DiscrepancyKind, height: u64) -> bool {
        self.open_about(kind.about()).any(|open| {
            matches!(open, DiscrepancyKind::Balance { block, .. } if block.height >= height)
                && open.covers(kind)
        })
    }

    /// Returns whether the wallet's last resolved discrepancy covers this shortfall.
    pub fn explains(&self, kind: &DiscrepancyKind) -> bool {
        self.explained.get(&kind.about().to_string()).is_some_and(|last| last.covers(kind))
    }

    /// Returns whether a wallet has an open shortfall of an asset.
    pub fn has_shortfall(&self, wallet: WalletId, asset: Asset) -> bool {
        self.shortfall(wallet, asset).is_some()
    }

    /// Returns the largest open shortfall of an asset in a wallet, in base units.
    fn shortfall(&self, wallet: WalletId, asset: Asset) -> Option<Amount> {
        let about = ReconciledRecord::Balance(wallet, asset);
        // Fast path: the index almost never contains the record, which avoids the scan.
        if !self.about.contains(&about) {
            return None;
        }
        self.open_about(about).filter_map(|kind| kind.gap().shortfall()).max()
    }

    /// Returns the open discrepancies of a record.
    fn open_about(&self, about: ReconciledRecord) -> impl Iterator<Item = &DiscrepancyKind> {
        self.open.values().map(|open| &open.kind).filter(move |kind| kind.about() == about)
    }

    /// Returns whether an open discrepancy names `address` as lacking some of an asset.
    pub fn is_short_at(&self, wallet: WalletId, asset: Asset, address: &Address) -> bool {
        let names = |it: &Shortfall| it.address == *address && !it.amount.is_zero();
        self.open_about(ReconciledRecord::Balance(wallet, asset)).any(|kind| {
            matches!(kind, DiscrepancyKind::Balance { largest, .. } if largest.iter().any(names))
        })
    }

    /// Returns what `address` was last found to lack of an asset, whether or not a user has
    /// explained it, and the height of the block after which it did.
    pub(crate) fn missing_at(
        &self,
        wallet: WalletId,
        asset: Asset,
        address: &Address,
    ) -> Option<(Amount, u64)> {
        let about = ReconciledRecord::Balance(wallet, asset);
        let explained = self.explained.get(&about.to_string());
        let found = self.open_about(about).chain(explained).filter_map(|kind| {
            let DiscrepancyKind::Balance { block, largest, .. } = kind else { return None };
            // A finding that is written off still names its addresses, and supersedes older ones.
            let missing = kind.missing(address, None);
            let is_named = largest.iter().any(|it| it.address == *address);
            (is_named || !missing.is_zero()).then_some((missing, block.height))
        });
        found.max_by_key(|(_, height)| *height).filter(|(missing, _)| !missing.is_zero())
    }

    /// Lowers an address's shortfalls by what the ledger no longer counts. Otherwise the loss could
    /// be written off twice, and would hide the next one.
    pub(crate) fn write_off(
        &mut self,
        wallet: WalletId,
        asset: Asset,
        address: &Address,
        amount: Amount,
    ) {
        let about = ReconciledRecord::Balance(wallet, asset);
        let open = self.open.values_mut().map(|open| &mut open.kind);
        for kind in open.chain(self.explained.values_mut()).filter(|kind| kind.about() == about) {
            let amount = amount.min(kind.missing(address, None));
            let DiscrepancyKind::Balance { ledger, largest, .. } = kind else { continue };
            *ledger = ledger.saturating_sub(amount);
            if let Some(named) = largest.iter_mut().find(|it| it.address == *address) {
                named.amount = named.amount.saturating_sub(amount);
            }
        }
    }

    /// Closes a discrepancy and returns it. `None` means that it wasn't open, so the log is
    /// corrupt.
    fn close(&mut self, id: DiscrepancyId) -> Option<Discrepancy> {
        let closed = self.open.remove(&id)?;
        let about = closed.kind.about();
        if self.open.values().all(|open| open.kind.about() != about) {
            self.about.remove(&about);
        }
        self.resolved.insert(id);
        Some(closed)
    }
}

impl Aggregate for Reconciliation {
    const KIND: &'static str = "reconciliation";
    type Command = Command;
    type Event = ReconciliationEvent;

    fn decide(&self, command: Command) -> Result<Vec<ReconciliationEvent>, Refusal> {
        match command {
            Command::Find(new) => {
                if self.open.contains_key(&new.discrepancy)
                    || self.resolved.contains(&new.discrepancy)
                {
                    return ErrorCode::IdTaken.refuse(reasons::discrepancy_id_taken());
                }
                if let DiscrepancyKind::Balance { block, largest, .. } = &new.kind {
                    if largest.len() > MAX_NAMED_SHORTFALLS {
                        return ErrorCode::DiscrepancyState.refuse(
                            reasons::discrepancy_too_many_shortfalls(MAX_NAMED_SHORTFALLS),
                        );
                    }
                    check_name(block.hash.as_str())?;
                }
                // Only the server knows whether the funds of an older finding came back in between.
                let is_new = match (&new.kind, new.kind.gap()) {
                    (DiscrepancyKind::Balance { block, .. }, Gap::Less(_)) => {
                        !self.is_found_since(&new.kind, block.height)
                    }
                    (kind, _) => self.needs_recording(kind),
                };
                if is_new { Ok(vec![new.into()]) } else { Ok(Vec::new()) }
            }
            Command::Resolve(resolved) => {
                check_reason(&resolved.reason)?;
                if self.open.contains_key(&resolved.discrepancy) {
                    return Ok(vec![resolved.into()]);
                }
                ErrorCode::DiscrepancyState
                    .refuse(reasons::discrepancy_not_open(resolved.discrepancy))
            }
        }
    }

    fn evolve(&mut self, event: &ReconciliationEvent, time: Timestamp) -> Result<(), Corrupt> {
        let corrupt = |state| Err(Corrupt { aggregate: Self::KIND, state, event: event.kind() });
        match event {
            ReconciliationEvent::DiscrepancyFound(new) => {
                let DiscrepancyFound { discrepancy, kind, owner } = new;
                let open = Discrepancy { kind: kind.clone(), owner: *owner, at: time };
                if self.open.insert(*discrepancy, open).is_some() {
                    return corrupt("open already");
                }
                self.about.insert(kind.about());
            }
            ReconciliationEvent::DiscrepancyResolved(resolved) => {
                let Some(Discrepancy { kind, at, .. }) = self.close(resolved.discrepancy) else {
                    return corrupt("not open");
                };
                // Otherwise resolving an older finding afterward would make it the last word.
                let is_older =
                    |open: &&mut Discrepancy| open.kind.about() == kind.about() && open.at < at;
                self.open
                    .values_mut()
                    .filter(is_older)
                    .for_each(|older| older.kind.clone_from(&kind));
                self.explained.insert(kind.about().to_string(), kind);
            }
            ReconciliationEvent::Observed(observed) => self.attestations.add(observed, time),
            ReconciliationEvent::ClaimRecorded(recorded) => self.attestations.add_claim(recorded),
            ReconciliationEvent::ClaimWithdrawn(withdrawn) => {
                self.attestations.prune(withdrawn.fact);
            }
            ReconciliationEvent::Scanned(scanned) => {
                self.scans.add(scanned);
                self.attestations.record_entry(scanned.author, time);
            }
            ReconciliationEvent::GateEventRecorded(recorded) => self.gates.add(recorded, time),
        }
        Ok(())
    }
}
