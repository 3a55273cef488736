//! Attestations: signed confirmations that the log's claims about a blockchain are true.
//!
//! Signers have no chain access, so they can't tell whether a deposit or a transfer really
//! happened. *Observers* close that gap: they are services run by independent operators, which
//! compare the log with their own chain nodes and sign the facts that match. This module defines
//! those facts and tracks who has attested to each. `rules/assurance/observers.rs` decides how many
//! attestations are required, and `rules/assurance/evidence.rs` which commands need them.
//!
//! Observers attest only what the log states. Where a command itself needs evidence, the server
//! first records a [`ChainClaim`], which posts nothing.

pub use super::reconciliation::{ClaimRecorded, Observed};
use crate::aggregates::{
    governance::ServiceAccountSignature,
    ledger::deposit::BlockRef,
    transfers::transfer::{Confirmed, Transfer},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};
use strongroom_primitives::{
    Amount, DepositId, Position, ProposalId, Timestamp, TransferId, UserId, WalletId,
    reason::{IntoReasonParam, ReasonParam},
    reasons,
};

/// The maximum number of facts in one attestation, which keeps its log entry small.
pub const MAX_FACTS: usize = 1_000;

/// A claim in the log about on-chain state, which signers can't verify themselves.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AttestedFact {
    /// The deposit is confirmed on chain, exactly as the log records it. For a balance deposit,
    /// the address held at least the reported balance after that block. For the native asset of a
    /// UTXO, the log also records exactly the tokens in that output.
    Deposit(DepositId),
    /// Every attempt of the transfer, up to and including `attempt`, has expired without entering a
    /// block. Only for networks on which nothing but expiry invalidates a transaction.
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
    /// The transfer's [`ChainClaim::Outcome`] is true. If that transaction didn't pay, it is final,
    /// and no other attempt can still pay.
    Outcome(TransferId),
    /// The chain has another confirmed block at the height of the deposit's.
    DepositOrphaned(DepositId),
    /// The chain has another confirmed block at the height in which the transfer was confirmed.
    PaymentOrphaned(TransferId),
    /// The wallet's Safe exists on chain, with the pinned code.
    SafeDeployed(WalletId),
}

/// The server's report of an on-chain event that the ledger follows only once it is attested.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum ChainClaim {
    /// One of a transfer's transactions is in a block.
    Outcome(TransferOutcome),
    /// A reorg removed the deposit's block. Its client can't spend it while this claim is open.
    DepositOrphaned(DepositId),
    /// A reorg removed the block of a confirmed transfer.
    PaymentOrphaned(TransferId),
}

/// Which of a transfer's transactions was mined, and with what result.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TransferOutcome {
    /// The transfer that the transaction ends.
    pub transfer: TransferId,
    /// The number of the mined attempt. For a payment with CPFP children, that is the last child,
    /// which can't be in a block without the others.
    pub attempt: u32,
    /// The block that contains it.
    pub block: BlockRef,
    /// Whether it paid the destination. `false` for a cancellation or a failed transaction.
    pub is_paid: bool,
    /// What the network charged for all of the transfer's transactions, in base units of the native
    /// asset.
    pub fee: Amount,
    /// See [`Confirmed::executed_in`]. `None` unless it paid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub executed_in: Option<strongroom_primitives::Txid>,
}

impl TransferOutcome {
    /// Returns the outcome that a confirmation asserts. The attempt's signed transaction determines
    /// everything else that the ledger posts, such as the amount paid and the change.
    pub fn paid(transfer: TransferId, confirmed: &Confirmed) -> Self {
        let (attempt, block) = (confirmed.last_attempt(), confirmed.block.clone());
        let executed_in = confirmed.executed_in.clone();
        Self { transfer, attempt, block, is_paid: true, fee: confirmed.fee, executed_in }
    }
}

impl ChainClaim {
    /// Returns the fact by which observers attest this claim.
    pub const fn fact(&self) -> AttestedFact {
        match self {
            Self::Outcome(outcome) => AttestedFact::Outcome(outcome.transfer),
            Self::DepositOrphaned(id) => AttestedFact::DepositOrphaned(*id),
            Self::PaymentOrphaned(id) => AttestedFact::PaymentOrphaned(*id),
        }
    }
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
    #[serde(with = "strongroom_primitives::as_list")]
    agreed: BTreeMap<AttestedFact, Vec<ObservedBy>>,
    /// The open claims, by the fact that attests each.
    #[serde(with = "strongroom_primitives::as_list")]
    claims: BTreeMap<AttestedFact, ClaimRecorded>,
    /// The uncredited deposits that have had enough attestations. Unlike `agreed`, this survives
    /// changes of governance, which the server can cause by tightening the policy.
    attested_deposits: BTreeSet<DepositId>,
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
}

impl fmt::Display for AttestedFact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Deposit(id) => write!(f, "deposit {id} is confirmed"),
            Self::Unpaid { transfer, attempt } => {
                write!(f, "transfer {transfer} is unpaid up to attempt {attempt}")
            }
            Self::Reserve { epoch, wallet } => {
                write!(f, "wallet {wallet} holds what epoch {epoch} counts")
            }
            Self::SafeDeployed(id) => write!(f, "the Safe of wallet {id} is deployed"),
            Self::Outcome(id) => write!(f, "transfer {id} has the reported outcome and fee"),
            Self::DepositOrphaned(id) => write!(f, "a reorg removed the block of deposit {id}"),
            Self::PaymentOrphaned(id) => write!(f, "a reorg removed the block of transfer {id}"),
        }
    }
}

impl IntoReasonParam for AttestedFact {
    fn into_param(self) -> ReasonParam {
        ReasonParam::Reason(match self {
            Self::Deposit(id) => reasons::fact_deposit_confirmed(id),
            Self::Unpaid { transfer, attempt } => reasons::fact_transfer_unpaid(transfer, attempt),
            Self::Reserve { epoch, wallet } => reasons::fact_reserves_held(wallet, epoch),
            Self::SafeDeployed(id) => reasons::fact_safe_deployed(id),
            Self::Outcome(id) => reasons::fact_transfer_outcome(id),
            Self::DepositOrphaned(id) => reasons::fact_deposit_orphaned(id),
            Self::PaymentOrphaned(id) => reasons::fact_payment_orphaned(id),
        })
    }
}

impl Attestations {
    /// Returns the parties that have attested to `fact`.
    pub fn authors(&self, fact: AttestedFact) -> &[ObservedBy] {
        self.agreed.get(&fact).map_or_default(Vec::as_slice)
    }

    /// Returns the facts that have at least one attestation.
    pub fn facts(&self) -> impl Iterator<Item = AttestedFact> {
        self.agreed.keys().copied()
    }

    /// Returns the claims that the ledger hasn't followed yet.
    pub fn claims(&self) -> impl Iterator<Item = &ChainClaim> {
        self.claims.values().map(|recorded| &recorded.claim)
    }

    /// Returns the open claims that were recorded after the entry at `position`.
    pub fn claims_after(&self, position: Position) -> impl Iterator<Item = &ChainClaim> {
        let newer = self.claims.values().filter(move |recorded| recorded.after >= position);
        newer.map(|recorded| &recorded.claim)
    }

    /// Returns the open claim that `fact` attests.
    pub fn claim(&self, fact: AttestedFact) -> Option<&ClaimRecorded> {
        self.claims.get(&fact)
    }

    /// Returns the outcome that the server claims for a transfer.
    pub fn claimed_outcome(&self, transfer: TransferId) -> Option<&TransferOutcome> {
        let claim = &self.claim(AttestedFact::Outcome(transfer))?.claim;
        if let ChainClaim::Outcome(outcome) = claim { Some(outcome) } else { None }
    }

    /// Returns whether the server claims that a reorg has removed the deposit's block.
    pub(crate) fn is_disputed(&self, deposit: DepositId) -> bool {
        self.claims.contains_key(&AttestedFact::DepositOrphaned(deposit))
    }

    /// Returns whether an uncredited deposit has ever been attested in its current block, by
    /// compliance officers or by as many observers as the policy then required.
    pub fn was_attested(&self, deposit: DepositId) -> bool {
        self.attested_deposits.contains(&deposit)
    }

    /// Opens a claim. It replaces an earlier one about the same fact, and voids its attestations.
    pub(crate) fn add_claim(&mut self, recorded: &ClaimRecorded) {
        let fact = recorded.claim.fact();
        self.prune(fact);
        self.claims.insert(fact, recorded.clone());
    }

    /// Returns the timestamp of an observer's latest attestation or scan in the log.
    pub fn last_entry(&self, observer: UserId) -> Option<Timestamp> {
        self.last_entries.get(&observer).copied()
    }

    /// Returns whether a reorg has changed the wallet's funds since the open proof of reserves
    /// began, or was only partly booked at that time.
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
        self.record_entry(observed.author, time);
    }

    /// Marks a deposit as attested if compliance officers or `required` observers have confirmed it.
    /// Fewer don't count, or one observer could keep a misreported deposit from being corrected.
    pub(crate) fn mark_if_attested(&mut self, deposit: DepositId, required: u8) {
        let authors = self.authors(AttestedFact::Deposit(deposit));
        let has_officers = authors.iter().any(|author| matches!(author, ObservedBy::Officers(_)));
        if has_officers || authors.len() >= usize::from(required) {
            self.attested_deposits.insert(deposit);
        }
    }

    pub(crate) fn record_entry(&mut self, author: ObservedBy, time: Timestamp) {
        if let ObservedBy::Observer(id) = author {
            self.last_entries.insert(id, time);
        }
    }

    /// Discards the claim and the attestations of a fact that is no longer needed, or whose content
    /// in the log has changed.
    pub(crate) fn prune(&mut self, fact: AttestedFact) {
        self.agreed.remove(&fact);
        self.claims.remove(&fact);
        if let AttestedFact::Deposit(id) = fact {
            self.attested_deposits.remove(&id);
        }
    }

    /// Discards the attestations of a UTXO's native asset, after the log has changed its tokens. It
    /// still [was attested](Self::was_attested), because the payment itself is the same.
    pub(crate) fn discard_utxo(&mut self, native: DepositId) {
        self.agreed.remove(&AttestedFact::Deposit(native));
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
