//! Observers are programs of other operators, with chain nodes of their own. They compare what the log says of
//! blockchains with their nodes, and sign what is true. This file has what they sign, and who has agreed so far.
//! `decision/observers.rs` says how many must agree.

pub use crate::reconciliation::Observed;
use crate::{
    DepositId, DiscrepancyId, ProposalId, Timestamp, TransferId, UserId, WalletId,
    governance::ServiceAccountSignature, transfer::Transfer,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The most facts that one signature covers, so that its entry stays small.
pub const MAX_FACTS: usize = 1_000;

/// Something that the log says of a blockchain, and that signers can't see.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum AttestedFact {
    /// The deposit is final on its chain, exactly as the log has it.
    Deposit(DepositId),
    /// The address of an open discrepancy has the surplus, and no deposit explains it.
    Discrepancy(DiscrepancyId),
    /// The confirmed payment is final in its block, and cost what the log says.
    Paid(TransferId),
    /// No attempt up to this one has paid anybody, or still can.
    Unpaid { transfer: TransferId, attempt: u32 },
    /// The wallet holds what the open proof of reserves counts.
    Reserve { epoch: u32, wallet: WalletId },
}

/// An observer's statement that its own nodes show these facts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Attestation {
    pub facts: BTreeSet<AttestedFact>,
    /// Over [`crate::approval_message::attestation`].
    pub signed: ServiceAccountSignature,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum ObservedBy {
    /// A service account with the role observer.
    Observer(UserId),
    /// A quorum of compliance officers, who have looked at the chain. They replace all observers.
    Officers(ProposalId),
}

/// The agreements about facts that something still waits for.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Attestations {
    #[serde(with = "crate::as_list")]
    agreed: BTreeMap<AttestedFact, Vec<ObservedBy>>,
    /// The date of each observer's newest entry.
    last_entries: BTreeMap<UserId, Timestamp>,
    /// The wallets whose funds a reorg has changed since the open proof of reserves began.
    reorged_wallets: BTreeSet<WalletId>,
}

impl AttestedFact {
    /// Returns the fact that none of a transfer's attempts so far can pay. `None` if it has none, or is over.
    pub fn unpaid(transfer: &Transfer) -> Option<Self> {
        let attempts = transfer.attempts()?;
        let transfer = attempts.request.intent.transfer;
        Some(Self::Unpaid { transfer, attempt: attempts.current.attempt })
    }

    /// Returns the fact on which a transfer's end depends: that it is paid if the log has confirmed it, or else unpaid.
    pub fn for_transfer(transfer: &Transfer) -> Option<Self> {
        let Transfer::Confirmed(payment) = transfer else { return Self::unpaid(transfer) };
        Some(Self::Paid(payment.attempts.request.intent.transfer))
    }
}

impl fmt::Display for AttestedFact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deposit(id) => write!(f, "deposit {id} is confirmed"),
            Self::Discrepancy(id) => write!(f, "the chain has the surplus of discrepancy {id}"),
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

impl Attestations {
    /// Returns who has agreed about a fact.
    pub fn authors(&self, fact: AttestedFact) -> &[ObservedBy] {
        self.agreed.get(&fact).map(Vec::as_slice).unwrap_or_default()
    }

    /// Returns the facts about which somebody has agreed.
    pub fn facts(&self) -> impl Iterator<Item = AttestedFact> {
        self.agreed.keys().copied()
    }

    /// Returns the date of an observer's newest entry. An observer writes none while nothing waits for it.
    pub fn last_entry(&self, observer: UserId) -> Option<Timestamp> {
        self.last_entries.get(&observer).copied()
    }

    pub(crate) fn had_reorg(&self, wallet: WalletId) -> bool {
        self.reorged_wallets.contains(&wallet)
    }

    pub(crate) fn note_reorg(&mut self, wallet: WalletId) {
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

    /// Forgets who agreed about a fact, because it is used up, or the log says something else now.
    pub(crate) fn forget(&mut self, fact: AttestedFact) {
        self.agreed.remove(&fact);
    }

    /// Forgets who agreed about the wallets of a proof of reserves that is closed.
    pub(crate) fn forget_reserves(&mut self) {
        self.agreed.retain(|fact, _| !matches!(fact, AttestedFact::Reserve { .. }));
        self.reorged_wallets.clear();
    }

    /// Forgets all agreements, because the governance configuration has changed. So neither a removed observer nor a stolen key counts,
    /// and no agreement under an older policy. Observers sign again by themselves.
    pub(crate) fn forget_all(&mut self) {
        self.agreed.clear();
    }
}
