//! Events of proofs of reserves.

use crate::{
    Amount, Asset, Digest, Network, ProposalId, UserId, WalletId, deposit::BlockRef, event::events,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

events! {
    ReservesEvent:

    /// The epoch counts what the log says up to this entry.
    pub struct Opened = "reserves.opened" {
        /// Counted from 1.
        pub epoch: u32,
        /// `None` if the policy's schedule opened the epoch.
        pub proposal: Option<ProposalId>,
    }

    /// The roots of trees fix what each client is owed.
    pub struct Committed = "reserves.committed" {
        pub epoch: u32,
        /// One for each asset that is owed to anybody.
        pub trees: BTreeMap<Asset, Tree>,
    }

    /// The server looked up what wallets have on their chain.
    pub struct Counted = "reserves.counted" {
        pub epoch: u32,
        pub network: Network,
        /// The chain's state after this block.
        pub block: BlockRef,
        /// Some of the network's wallets, with every asset that each held.
        pub wallets: BTreeMap<WalletId, BTreeMap<Asset, OnChain>>,
    }

    /// A wallet's key signed for this epoch.
    pub struct Proven = "reserves.proven" {
        pub epoch: u32,
        pub wallet: WalletId,
        /// Of [`crate::approval_message::reserve_proof`], in the form that other software reads on the
        /// wallet's network, such as BIP 322.
        pub signature: String,
    }

    /// The epoch's totals are hidden: only commitments to them are published. The next event is
    /// its seal.
    ///
    /// Published with its receipt instead of the seal, which has the totals. The receipt also contains
    /// the hash of the seal, as the next event of the same entry. So no field may help to guess what the
    /// seal contains, and [`Sealed::reserves`] is missing here.
    pub struct Hidden = "reserves.hidden" {
        pub epoch: u32,
        pub user: UserId,
        /// SHA-256 of the commitments. Only users with the epoch's secret can tell what they contain.
        pub commitments: Digest,
        /// The same as [`Sealed::root`].
        pub root: Digest,
    }

    /// A user closed the epoch, so its totals can be published.
    pub struct Sealed = "reserves.sealed" {
        pub epoch: u32,
        pub user: UserId,
        /// By asset, because too much of one never makes up for too little of another.
        pub totals: BTreeMap<Asset, Total>,
        /// SHA-256 of [`super::Epoch::manifest`].
        pub reserves: Digest,
        /// [`strongroom_eventlog::reserves::epoch_root`], to which clients' files lead.
        pub root: Digest,
    }

    /// A user gave the epoch up.
    pub struct Aborted = "reserves.aborted" {
        pub epoch: u32,
        pub user: UserId,
        /// Never personal data, because the log can't forget.
        pub reason: String,
    }

    /// A user recorded what happened to a sealed epoch.
    pub struct Remarked = "reserves.remarked" {
        pub epoch: u32,
        pub user: UserId,
        pub remark: Remark,
        /// Never personal data, because the log can't forget.
        pub reason: String,
    }
}

/// The tree of an asset's claims ([`strongroom_eventlog::reserves`]).
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tree {
    /// How many levels the tree has below its root.
    pub depth: u8,
    pub root: Digest,
}

/// What a wallet has of an asset on its chain, in base units.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OnChain {
    /// As the server's node says.
    pub chain: Amount,
    /// How much less that is than the log says, without what payments under way explain.
    pub missing: Amount,
}

/// What an asset's clients are owed, and what wallets hold for them, in base units.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Total {
    pub owed: Amount,
    /// In wallets whose keys have signed. Never more than the log says.
    pub held: Amount,
    /// In other wallets. Nobody has shown that it can be spent.
    pub unproven: Amount,
}

/// What happened to a sealed epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Remark {
    /// The institution gave every client their file.
    Delivered,
    /// A supervisor derived the same result from the log.
    Confirmed,
    /// A supervisor or a client says that it is wrong. Supervisors and auditors record that.
    Disputed,
}
