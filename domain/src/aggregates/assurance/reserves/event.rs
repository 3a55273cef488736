//! The events of the [`Reserves`](super::Reserves) aggregate.
//!
//! An *epoch* is one proof of reserves. It is opened, its liabilities are committed, on-chain
//! balances are counted, wallet keys sign, and finally a user seals or aborts it.

use crate::aggregates::{events, ledger::deposit::BlockRef};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{Amount, Asset, Digest, Network, Pool, ProposalId, UserId, WalletId};

events! {
    ReservesEvent:

    /// An epoch was opened. It covers the balances as of this entry.
    pub struct Opened = "reserves.opened" {
        /// The epoch's number, starting at 1.
        pub epoch: u32,
        /// The approving proposal. `None` if the policy's schedule opened the epoch.
        pub proposal: Option<ProposalId>,
    }

    /// The liabilities were committed: Merkle sum tree roots now fix what each client is owed.
    pub struct Committed = "reserves.committed" {
        /// The epoch's number.
        pub epoch: u32,
        /// One tree for each asset that has liabilities.
        pub trees: BTreeMap<Asset, Tree>,
    }

    /// The server looked up the on-chain balances of some wallets.
    pub struct Counted = "reserves.counted" {
        /// The epoch's number.
        pub epoch: u32,
        /// The network of all these wallets.
        pub network: Network,
        /// The block after which the balances were read.
        pub block: BlockRef,
        /// Some of the network's wallets, each with every asset that it held at the opening.
        pub wallets: BTreeMap<WalletId, BTreeMap<Asset, OnChain>>,
    }

    /// A wallet's key signed for this epoch, proving control of its funds.
    pub struct Proven = "reserves.proven" {
        /// The epoch's number.
        pub epoch: u32,
        /// The wallet whose key signed.
        pub wallet: WalletId,
        /// The signature over [`crate::approval_message::reserve_proof`], in the standard format
        /// for signed messages on the wallet's network, such as BIP 322.
        pub signature: String,
    }

    /// The epoch's totals in each pool, if the deployment uses pools. [`Sealed`] follows in the
    /// same entry. Unlike that, this isn't published, because it has dedicated clients' balances.
    pub struct PoolsTotaled = "reserves.pools_totaled" {
        /// The epoch's number.
        pub epoch: u32,
        /// The totals per pool and asset.
        pub totals: BTreeMap<Pool, BTreeMap<Asset, Total>>,
        /// The same as [`Sealed::reserves`]. It keeps this event's hash, which receipts include,
        /// from revealing confidential totals.
        pub reserves: Digest,
    }

    /// The epoch's totals are confidential, and only commitments to them are published. [`Sealed`]
    /// follows in the same entry.
    ///
    /// This event is published instead of [`Sealed`], which contains the totals. It is published
    /// with its receipt (the proof that it is in the log), which includes the hash of the `Sealed`
    /// event. No field here may therefore help an attacker guess that event's contents, which is
    /// why [`Sealed::reserves`] is omitted.
    pub struct Hidden = "reserves.hidden" {
        /// The epoch's number.
        pub epoch: u32,
        /// The user who sealed the epoch.
        pub user: UserId,
        /// The SHA-256 hash of the commitments. Opening them requires the epoch's secret.
        pub commitments: Digest,
        /// The same as [`Sealed::root`].
        pub root: Digest,
    }

    /// A user completed the epoch, so its totals can be published.
    pub struct Sealed = "reserves.sealed" {
        /// The epoch's number.
        pub epoch: u32,
        /// The user who sealed it.
        pub user: UserId,
        /// The totals per asset, because a surplus of one asset never offsets a shortfall of
        /// another.
        pub totals: BTreeMap<Asset, Total>,
        /// The SHA-256 hash of [`super::Epoch::manifest`].
        pub reserves: Digest,
        /// The [`strongroom_eventlog::reserves::epoch_root`] against which clients verify their
        /// proof files.
        pub root: Digest,
    }

    /// A user abandoned the epoch.
    pub struct Aborted = "reserves.aborted" {
        /// The epoch's number.
        pub epoch: u32,
        /// The user who aborted it.
        pub user: UserId,
        /// The explanation. Must not contain personal data, because the log can't be erased.
        pub reason: String,
    }

    /// A user added a remark to a sealed epoch.
    pub struct Remarked = "reserves.remarked" {
        /// The epoch's number.
        pub epoch: u32,
        /// The author of the remark.
        pub user: UserId,
        /// The kind of remark.
        pub remark: Remark,
        /// The details. Must not contain personal data, because the log can't be erased.
        pub reason: String,
    }
}

/// The commitment to the Merkle sum tree of one asset's liabilities. See
/// [`strongroom_eventlog::reserves`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tree {
    /// The number of levels below the root.
    pub depth: u8,
    /// The root hash.
    pub root: Digest,
}

/// A wallet's on-chain balance of one asset, in base units.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OnChain {
    /// The balance reported by the server's node.
    pub chain: Amount,
    /// The shortfall against the log, excluding what in-flight transfers explain.
    pub missing: Amount,
}

/// The liabilities and reserves of one asset, in base units.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Total {
    /// The total owed to clients. Zero if only house accounts have the asset, which then has no tree.
    pub owed: Amount,
    /// The institution's own funds: the total of the house accounts. Not a part of `owed`.
    pub house: Amount,
    /// The reserves in wallets whose keys have signed. Never more than the log records.
    pub held: Amount,
    /// The reserves that don't count: in wallets whose keys have not signed, and in Lightning nodes.
    pub unproven: Amount,
    /// The part of `held` and `unproven` that the token's issuer has frozen, and that can't be paid out.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub frozen: Amount,
    /// With pools, the sum of what each pool's reserves fall short of its liabilities. A surplus in
    /// one pool doesn't cover another.
    #[serde(default, skip_serializing_if = "super::is_zero")]
    pub pool_shortfall: Amount,
}

/// The kind of annotation on a sealed epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Remark {
    /// The institution delivered every client's proof file.
    Delivered,
    /// A supervisor reproduced the result from the log.
    Confirmed,
    /// A supervisor or client disputes the result. Recorded by supervisors and auditors.
    Disputed,
}
