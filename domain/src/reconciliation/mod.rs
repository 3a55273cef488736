//! Discrepancies between the log, the chains and the read models. Each stays open until a user
//! explains it, or a quorum credits a client with what the log lacks.
//!
//! The server compares the records again and again. While a discrepancy is open, only a larger shortfall
//! is recorded about the same two records. After an explanation, only another gap between them is news.

use crate::{
    Address, Aggregate, Amount, Asset, Corrupt, DiscrepancyId, ErrorCode, ProposalId, Refusal,
    Timestamp, UserId, WalletId,
    attestation::{Attestations, AttestedFact, ObservedBy},
    deposit::{BlockRef, check_name},
    event::events,
    freeze::check_reason,
    policy::Label,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
mod tests;

events! {
    ReconciliationEvent:

    pub struct DiscrepancyFound = "reconciliation.discrepancy-found" {
        pub discrepancy: DiscrepancyId,
        pub kind: DiscrepancyKind,
        /// The user who must explain it.
        pub owner: UserId,
    }

    /// A user explained it.
    pub struct DiscrepancyResolved = "reconciliation.discrepancy-resolved" {
        pub discrepancy: DiscrepancyId,
        pub user: UserId,
        /// What they found. Never personal data, because the log can't forget.
        pub reason: String,
    }

    /// A quorum credited a client with what a chain has and the log lacks. The deposit follows.
    pub struct DiscrepancyCredited = "reconciliation.discrepancy-credited" {
        pub discrepancy: DiscrepancyId,
        pub proposal: ProposalId,
        /// The discrepancy or a part of it. The next comparison finds the rest.
        pub amount: Amount,
    }

    /// An observer's own nodes show the same as the log, or compliance officers have seen that.
    pub struct Observed = "reconciliation.observed" {
        pub author: ObservedBy,
        /// Only the facts that something waited for.
        pub facts: BTreeSet<AttestedFact>,
    }
}

/// Two records that disagree, and what each says.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum DiscrepancyKind {
    /// A wallet's funds, by the log and by its chain, at the depth that counts as final.
    Balance {
        wallet: WalletId,
        asset: Asset,
        /// In base units.
        ledger: Amount,
        /// In base units.
        chain: Amount,
        /// The only address where the chain has more, on networks where each address has a balance.
        address: Option<Address>,
        /// The chain's state after this block.
        block: BlockRef,
    },
    /// A counter of a read model, and its value by the log at the same position.
    ReadModel { counter: Label, ledger: Amount, model: Amount },
}

/// The open discrepancies, the gaps that users have explained, and what observers agree about.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reconciliation {
    open: BTreeMap<DiscrepancyId, Discrepancy>,
    /// The records that the open discrepancies are about, so that not every comparison searches them.
    about: BTreeSet<ReconciledRecord>,
    /// The last explained discrepancy of each record, by [`ReconciledRecord`] as text. While the gap stays the same, it
    /// isn't recorded again.
    explained: BTreeMap<String, (DiscrepancyId, Gap)>,
    /// Ids of closed discrepancies, because an id is never used again.
    resolved: BTreeSet<DiscrepancyId>,
    /// The height of the chain up to which a quorum has credited what a wallet had of an asset.
    credited: BTreeMap<WalletId, BTreeMap<Asset, u64>>,
    pub attestations: Attestations,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Discrepancy {
    pub kind: DiscrepancyKind,
    pub owner: UserId,
    pub at: Timestamp,
}

/// The record that disagrees with the log, whatever the numbers are.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum ReconciledRecord {
    Balance(WalletId, Asset),
    Counter(Label),
}

/// How far the other record is from the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Gap {
    None,
    /// The other record has so much more.
    More(Amount),
    /// The other record has so much less.
    Less(Amount),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    Find(DiscrepancyFound),
    /// The caller has checked that this user may do so.
    Resolve(DiscrepancyResolved),
    /// A quorum has approved.
    Credit(DiscrepancyCredited),
}

impl DiscrepancyKind {
    pub fn about(&self) -> ReconciledRecord {
        match self {
            Self::Balance { wallet, asset, .. } => ReconciledRecord::Balance(*wallet, *asset),
            Self::ReadModel { counter, .. } => ReconciledRecord::Counter(counter.clone()),
        }
    }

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
}

impl Gap {
    /// How much less the other record has than the log, in base units. `None` unless it has less.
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
    pub fn open(&self) -> impl Iterator<Item = (DiscrepancyId, &Discrepancy)> {
        self.open.iter().map(|(id, discrepancy)| (*id, discrepancy))
    }

    pub fn get(&self, id: DiscrepancyId) -> Option<&Discrepancy> {
        self.open.get(&id)
    }

    /// Whether the discrepancy must be recorded: neither an open one nor the last explanation covers it.
    ///
    /// A shortfall is covered only by an open shortfall that is at least as large. Otherwise an attacker could
    /// open a harmless discrepancy with one wei, and hide a theft behind it.
    pub fn is_news(&self, kind: &DiscrepancyKind) -> bool {
        let about = kind.about();
        let gap = kind.gap();
        let is_covered = match (&about, gap) {
            (_, Gap::None) => true,
            (ReconciledRecord::Balance(wallet, asset), Gap::Less(missing)) => {
                self.shortfall(*wallet, *asset) >= Some(missing)
            }
            (ReconciledRecord::Balance(..) | ReconciledRecord::Counter(_), _) => {
                self.about.contains(&about)
            }
        };
        let explained = self.explained.get(&about.to_string());
        !is_covered && explained.is_none_or(|(_, explained_gap)| *explained_gap != gap)
    }

    /// Whether an open discrepancy says that a wallet has less of an asset on its chain than in the
    /// log.
    pub fn lacks(&self, wallet: WalletId, asset: Asset) -> bool {
        self.shortfall(wallet, asset).is_some()
    }

    /// The largest open shortfall of an asset in a wallet, in base units.
    fn shortfall(&self, wallet: WalletId, asset: Asset) -> Option<Amount> {
        let about = ReconciledRecord::Balance(wallet, asset);
        // `self.about` nearly always lacks it, and then no discrepancy is searched.
        if !self.about.contains(&about) {
            return None;
        }
        let kinds = self.open.values().map(|open| &open.kind).filter(|kind| kind.about() == about);
        kinds.filter_map(|kind| kind.gap().shortfall()).max()
    }

    /// Whether a deposit at this height would be credited twice. A quorum has credited everything
    /// that the wallet had of the asset up to there, or can do so.
    pub(crate) fn would_credit_twice(&self, wallet: WalletId, asset: Asset, height: u64) -> bool {
        let credited = self.credited.get(&wallet).and_then(|assets| assets.get(&asset));
        credited.is_some_and(|highest| height <= *highest)
            || self.must_wait_for_decision(wallet, asset, height)
    }

    /// Whether a deposit at this height must wait until users have decided about an open discrepancy, which says that the
    /// chain had more than the log.
    pub fn must_wait_for_decision(&self, wallet: WalletId, asset: Asset, height: u64) -> bool {
        let about = ReconciledRecord::Balance(wallet, asset);
        let is_more = |open: &Discrepancy| match &open.kind {
            DiscrepancyKind::Balance { block, .. } => {
                open.kind.about() == about
                    && matches!(open.kind.gap(), Gap::More(_))
                    && height <= block.height
            }
            DiscrepancyKind::ReadModel { .. } => false,
        };
        self.about.contains(&about) && self.open.values().any(is_more)
    }

    /// Returns an open discrepancy by which a wallet's chain has at least `amount` that the log
    /// lacks.
    pub fn surplus(&self, id: DiscrepancyId, amount: Amount) -> Result<&DiscrepancyKind, Refusal> {
        let refuse = |reason: String| ErrorCode::DiscrepancyState.refuse(reason);
        let Some(Discrepancy { kind, .. }) = self.open.get(&id) else {
            return refuse(not_open(id));
        };
        let (DiscrepancyKind::Balance { wallet, asset, .. }, Gap::More(more)) = (kind, kind.gap())
        else {
            return refuse(
                "no chain has more than the log, so there is nothing to credit".to_owned(),
            );
        };
        if self.lacks(*wallet, *asset) {
            let reason = "the wallet has had a shortfall since this surplus: resolve that first";
            return refuse(reason.to_owned());
        }
        if amount.is_zero() || amount > more {
            return refuse(format!(
                "the discrepancy is {more}: credit at least 1 and at most that"
            ));
        }
        Ok(kind)
    }

    /// Returns `None` if no such discrepancy is open, because then the log is corrupt.
    fn close(&mut self, id: DiscrepancyId) -> Option<Discrepancy> {
        let closed = self.open.remove(&id)?;
        let about = closed.kind.about();
        if self.open.values().all(|open| open.kind.about() != about) {
            self.about.remove(&about);
        }
        self.resolved.insert(id);
        self.attestations.forget(AttestedFact::Discrepancy(id));
        Some(closed)
    }
}

fn not_open(id: DiscrepancyId) -> String {
    format!("no discrepancy {id} is open")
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
                    let reason = "there is or was a discrepancy with this id already";
                    return ErrorCode::IdTaken.refuse(reason);
                }
                if let DiscrepancyKind::Balance { block, .. } = &new.kind {
                    check_name(block.hash.as_str())?;
                }
                // The server compares the records again and again, and records each discrepancy once.
                if self.is_news(&new.kind) { Ok(vec![new.into()]) } else { Ok(Vec::new()) }
            }
            Command::Resolve(resolved) => {
                check_reason(&resolved.reason)?;
                if self.open.contains_key(&resolved.discrepancy) {
                    return Ok(vec![resolved.into()]);
                }
                ErrorCode::DiscrepancyState.refuse(not_open(resolved.discrepancy))
            }
            Command::Credit(credited) => {
                self.surplus(credited.discrepancy, credited.amount)?;
                Ok(vec![credited.into()])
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
                let Some(Discrepancy { kind, .. }) = self.close(resolved.discrepancy) else {
                    return corrupt("not open");
                };
                let explained = (resolved.discrepancy, kind.gap());
                self.explained.insert(kind.about().to_string(), explained);
            }
            ReconciliationEvent::Observed(observed) => self.attestations.add(observed, time),
            // This explains no other discrepancy, because the same amount can arrive again.
            ReconciliationEvent::DiscrepancyCredited(credited) => {
                let Some(Discrepancy { kind, .. }) = self.close(credited.discrepancy) else {
                    return corrupt("not open");
                };
                if let DiscrepancyKind::Balance { wallet, asset, block, .. } = kind {
                    let highest =
                        self.credited.entry(wallet).or_default().entry(asset).or_default();
                    *highest = (*highest).max(block.height);
                }
            }
        }
        Ok(())
    }
}
