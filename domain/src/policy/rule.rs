//! One rule of a policy: which transfers it applies to, and what it requires of them.

use super::{Destination, Label, Policy, QuantityError, RuleEffect, VelocityLimit, evaluate::fits};
use crate::{Amount, Asset, ClientId, Network, UserId, WalletId, wallet::Tier};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicyRule {
    pub id: Label,
    #[serde(default, skip_serializing_if = "Scope::is_everything")]
    pub scope: Scope,
    pub effect: RuleEffect,
}

/// The transfers to which a rule applies: those that match every set. An empty set matches all.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scope {
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub assets: BTreeSet<Asset>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub networks: BTreeSet<Network>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub wallets: BTreeSet<WalletId>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub wallet_tiers: BTreeSet<Tier>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub clients: BTreeSet<ClientId>,
    /// The classes that the policy gives clients.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub classes: BTreeSet<Label>,
    /// Labels of destinations on the allowlist, or `allowlisted` for all of them except `any`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub destinations: BTreeSet<Label>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub initiators: BTreeSet<UserId>,
    /// Only transfers above this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub over: Option<Threshold>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Threshold {
    /// In base units. The rule doesn't apply to other assets.
    Amount { asset: Asset, units: Amount },
    /// In minor units of the reference currency, such as cents.
    Value { minor_units: Amount },
}

impl Threshold {
    pub(super) fn read(text: &str, policy: &Policy) -> Result<Self, QuantityError> {
        match VelocityLimit::read(text, policy)? {
            VelocityLimit::Amount { asset, units } => Ok(Self::Amount { asset, units }),
            VelocityLimit::Value { minor_units } => Ok(Self::Value { minor_units }),
            VelocityLimit::Count { .. } => Err(QuantityError::wanted(text, "an amount or a value")),
        }
    }
}

impl From<Threshold> for VelocityLimit {
    fn from(over: Threshold) -> Self {
        match over {
            Threshold::Amount { asset, units } => Self::Amount { asset, units },
            Threshold::Value { minor_units } => Self::Value { minor_units },
        }
    }
}

impl Scope {
    pub fn is_everything(&self) -> bool {
        *self == Self::default()
    }

    /// Whether `destinations` selects a payee with this allowlist entry, or with none.
    pub fn fits_destination(&self, listed: Option<&Destination>) -> bool {
        self.destinations.is_empty()
            || listed.is_some_and(|listed| {
                self.destinations.contains(&listed.label)
                    || (!listed.address.is_any() && self.selects_all_allowlisted())
            })
    }

    /// Whether `destinations` has `allowlisted`, so that it also selects entries that are added later.
    pub(crate) fn selects_all_allowlisted(&self) -> bool {
        self.destinations.iter().any(Label::is_allowlisted)
    }

    /// Whether the sets about wallets, their tiers, networks and assets match.
    pub(super) fn fits_wallet(
        &self,
        wallet: WalletId,
        network: Network,
        tier: Tier,
        asset: Asset,
    ) -> bool {
        fits(&self.assets, &asset.without_item())
            && fits(&self.networks, &network)
            && fits(&self.wallets, &wallet)
            && fits(&self.wallet_tiers, &tier)
    }

    /// Whether the rule applies on a network whose wallets can hold the asset.
    pub(super) fn has_networks_of(&self, asset: Asset) -> bool {
        self.networks.is_empty() || self.networks.iter().any(|network| network.holds(asset))
    }

    /// Whether the rule depends only on the wallet and the asset, and not on who is paid, who asks or how much.
    pub(super) fn is_about_wallets(&self) -> bool {
        self.clients.is_empty()
            && self.classes.is_empty()
            && self.destinations.is_empty()
            && self.initiators.is_empty()
            && self.over.is_none()
    }

    /// Whether this scope surely contains all transfers of the other.
    pub fn covers(&self, other: &Self) -> bool {
        fn contains_all<T: Ord>(wide: &BTreeSet<T>, narrow: &BTreeSet<T>) -> bool {
            wide.is_empty() || (!narrow.is_empty() && narrow.is_subset(wide))
        }
        contains_all(&self.assets, &other.assets)
            && contains_all(&self.networks, &other.networks)
            && contains_all(&self.wallets, &other.wallets)
            && contains_all(&self.wallet_tiers, &other.wallet_tiers)
            && contains_all(&self.clients, &other.clients)
            && contains_all(&self.classes, &other.classes)
            && contains_all(&self.destinations, &other.destinations)
            && contains_all(&self.initiators, &other.initiators)
            && (self.over.is_none() || self.over == other.over)
    }
}
