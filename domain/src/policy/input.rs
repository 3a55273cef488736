//! What a policy can look at when it evaluates a transfer. It sees nothing else, so everybody who
//! has the log gets the same response.

use super::{Groups, Label, Valuation};
use crate::{
    Address, ClientId, Intent, Network, Timestamp, UserId, WalletId,
    price::Prices,
    usage::{LateRequests, Usage},
    wallet::{Tier, Wallet},
};
use std::collections::BTreeMap;

/// When each destination was added to the allowlist. Those of the log's first policy have the year 1970, because they
/// needn't cool off.
pub type AllowlistDates = BTreeMap<Network, BTreeMap<Address, Timestamp>>;

/// A transfer that a policy evaluates.
#[derive(Clone, Copy, Debug)]
pub struct PolicyInput<'a> {
    pub intent: &'a Intent,
    pub initiator: UserId,
    pub client: ClientId,
    /// `None` if the policy has no classes of clients.
    pub class: Option<&'a Label>,
    pub wallet_tier: Tier,
    /// When the transfer was requested.
    pub at: Timestamp,
    /// The price of an earlier evaluation. Without it, the newest price counts.
    pub priced: Option<&'a Valuation>,
    /// The wallet of ours that gets it, if the server asks for a refill.
    pub refills: Option<WalletId>,
    pub facts: PolicyContext<'a>,
}

/// What the log knew when the transfer was requested.
#[derive(Clone, Copy, Debug)]
pub struct PolicyContext<'a> {
    /// The approvers of each group.
    pub groups: &'a Groups,
    pub destinations_since: &'a AllowlistDates,
    /// Earlier requests. If the transfer itself is among them, only those before it count.
    pub usage: &'a Usage,
    /// Earlier requests that reached a signer late, so that it counts them by its own clock. `None` if only the log's
    /// dates count.
    pub late: Option<&'a LateRequests>,
    pub prices: &'a Prices,
    pub wallets: &'a BTreeMap<WalletId, Wallet>,
}
