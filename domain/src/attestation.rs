//! Attestations: signed confirmations that the log's claims about a blockchain are true.
//!
//! Signers have no chain access, so they can't tell whether a deposit or a transfer really
//! happened. *Observers* close that gap: they are services run by independent operators, which
//! compare the log with their own chain nodes and sign the facts that match. This module defines
//! those facts and tracks who has attested to each. `decision/observers.rs` decides how many
//! attestations are required.

pub use crate::reconciliation::Observed;
use crate::{
    DepositId, ProposalId, Timestamp, TransferId, UserId, WalletId,
    governance::ServiceAccountSignature,
    reason::{IntoReasonParam, ReasonParam},
    reasons,
    transfer::Transfer,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The maximum number of facts in one attestation, which keeps its log entry small.
pub const MAX_FACTS: usize = 1_000;

/// A claim in the log about on-chain state, which signers can't verify themselves.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AttestedFact {
    /// The deposit is confirmed on chain, exactly as the log records it. For a balance deposit,
    /// the address held at least the reported balance after that block.
    Deposit(DepositId),
    /// The transfer's payment is confirmed in the recorded block, at the recorded cost.
    Paid(TransferId),
    /// No attempt of the transfer, up to and including `attempt`, has paid or can still pay.
    Unpaid {
        /// The unpaid transfer.
        transfer: TransferId,
        /// The number of the last attempt that the fact covers.
        attempt: u32,
    },
    /// The wallet holds the funds that the open proof of reserves counts for it.
    Reserve {
        /// The number of the proof of reserves.
        epoch: u32,
        /// The wallet whose funds were counted.
        wallet: WalletId,
    },
}

/// An observer's signed confirmation that its own nodes show these facts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Attestation {
    /// The confirmed facts, at most [`MAX_FACTS`].
    pub facts: BTreeSet<AttestedFact>,
    /// The observer's signature over [`crate::approval_message::attestation`].
    pub signed: ServiceAccountSignature,
}

/// The party that attested to a fact.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ObservedBy {
    /// A service account with the observer role.
    Observer(UserId),
    /// A quorum of compliance officers who checked the chain manually. Their approval substitutes
    /// for all observers.
    Officers(ProposalId),
}

/// The attestations collected so far for facts that are still needed.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Attestations {
    /// The parties that have attested to each fact.
    #[serde(with = "crate::as_list")]
    agreed: BTreeMap<AttestedFact, Vec<ObservedBy>>,
    /// The timestamp of each observer's latest log entry.
    last_entries: BTreeMap<UserId, Timestamp>,
    /// The wallets whose funds a reorg has changed since the open proof of reserves began.
    reorged_wallets: BTreeSet<WalletId>,
}

impl AttestedFact {
    /// Returns the fact that none of a transfer's attempts so far can pay, or `None` if the
    /// transfer has no attempts or has ended.
    pub fn unpaid(transfer: &Transfer) -> Option<Self> {
        let attempts = transfer.attempts()?;
        let transfer = attempts.request.intent.transfer;
        Some(Self::Unpaid { transfer, attempt: attempts.current.attempt })
    }

    /// Returns the fact that is needed to end a transfer: [`Self::Paid`] if the log records it as
    /// confirmed, and otherwise [`Self::Unpaid`].
    pub fn for_transfer(transfer: &Transfer) -> Option<Self> {
        let Transfer::Confirmed(payment) = transfer else { return Self::unpaid(transfer) };
        Some(Self::Paid(payment.attempts.request.intent.transfer))
    }
}

impl fmt::Display for AttestedFact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deposit(id) => write!(f, "deposit {id} is confirmed"),
            Self::Paid(id) => write!(f, "transfer {id} is paid"),
            Self::Unpaid { transfer, attempt } => {
                write!(f, "transfer {transfer} is unpaid up to attempt {attempt}")
            }
            Self::Reserve { epoch, wallet } => {
                write!(f, "wallet {wallet} holds what epoch {epoch} counts")
            }
        }
    }
}

impl IntoReasonParam for AttestedFact {
    fn into_param(self) -> ReasonParam {
        ReasonParam::Reason(match self {
            Self::Deposit(id) => reasons::fact_deposit_confirmed(id),
            Self::Paid(id) => reasons::fact_transfer_paid(id),
            Self::Unpaid { transfer, attempt } => reasons::fact_transfer_unpaid(transfer, attempt),
            Self::Reserve { epoch, wallet } => reasons::fact_reserves_held(wallet, epoch),
        })
    }
}

impl Attestations {
    /// Returns the parties that have attested to `fact`.
    pub fn authors(&self, fact: AttestedFact) -> &[ObservedBy] {
        self.agreed.get(&fact).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns the facts that have at least one attestation.
    pub fn facts(&self) -> impl Iterator<Item = AttestedFact> {
        self.agreed.keys().copied()
    }

    /// Returns the timestamp of an observer's latest log entry. An old one doesn't imply an outage,
    /// because an observer writes nothing while no fact awaits it.
    pub fn last_entry(&self, observer: UserId) -> Option<Timestamp> {
        self.last_entries.get(&observer).copied()
    }

    /// Returns whether a reorg has changed the wallet's funds since the open proof of reserves
    /// began.
    pub(crate) fn had_reorg(&self, wallet: WalletId) -> bool {
        self.reorged_wallets.contains(&wallet)
    }

    pub(crate) fn record_reorg(&mut self, wallet: WalletId) {
        self.reorged_wallets.insert(wallet);
    }

    pub(crate) fn add(&mut self, observed: &Observed, time: Timestamp) {
        for fact in &observed.facts {
            self.agreed.entry(*fact).or_default().push(observed.author);
        }
        if let ObservedBy::Observer(id) = observed.author {
            self.last_entries.insert(id, time);
        }
    }

    /// Discards the attestations of a fact that is no longer needed, or whose content in the log
    /// has changed.
    pub(crate) fn prune(&mut self, fact: AttestedFact) {
        self.agreed.remove(&fact);
    }

    /// Discards the attestations for a proof of reserves that has closed.
    pub(crate) fn discard_reserves(&mut self) {
        self.agreed.retain(|fact, _| !matches!(fact, AttestedFact::Reserve { .. }));
        self.reorged_wallets.clear();
    }

    /// Discards all attestations after a governance change, so that none counts from a removed
    /// observer, a stolen key or an older policy. Observers attest again automatically.
    pub(crate) fn discard_all(&mut self) {
        self.agreed.clear();
    }
}
