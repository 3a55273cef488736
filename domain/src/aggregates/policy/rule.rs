//! A single policy rule: its *scope* selects the transfers that it applies to, and its *effect* is
//! what it requires of them. The effects are implemented in `rules/`.

use super::{Destination, Policy, QuantityError, RuleEffect, VelocityLimit, evaluate::fits};
use crate::aggregates::ledger::wallet::Tier;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_primitives::{Amount, Asset, ClientId, Label, Network, UserId, WalletId};

/// One rule of a [`Policy`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PolicyRule {
    /// The rule's name, which appears in verdicts, refusals and approval messages.
    pub id: Label,
    /// The transfers that the rule applies to.
    #[serde(default, skip_serializing_if = "Scope::is_everything")]
    pub scope: Scope,
    /// What the rule requires of those transfers.
    pub effect: RuleEffect,
}

impl PolicyRule {
    /// Returns whether the rule can apply to a transfer from this wallet, in any asset that `policy`
    /// admits on its network.
    pub(crate) fn can_apply(
        &self,
        policy: &Policy,
        wallet: WalletId,
        network: Network,
        tier: Tier,
    ) -> bool {
        let tokens = policy.tokens.on(network).map(|(asset, _)| asset);
        let mut assets: Vec<_> = tokens.chain([network.native_asset()]).collect();
        assets.retain(|asset| self.scope.fits_wallet(wallet, network, tier, *asset));
        if let Some(Threshold::Amount { asset: limited, .. }) = self.scope.over {
            assets.retain(|asset| *asset == limited.without_item());
        }
        !assets.is_empty() && self.effect.inner().never_applies(&assets).is_none()
    }
}

/// The transfers that a rule applies to: those that match every set. An empty set matches
/// everything.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scope {
    /// The asset being transferred. An NFT matches by its collection.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub assets: BTreeSet<Asset>,
    /// The network of the transfer.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub networks: BTreeSet<Network>,
    /// The source wallet.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub wallets: BTreeSet<WalletId>,
    /// The tier of the source wallet.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub wallet_tiers: BTreeSet<Tier>,
    /// The client whose account is debited.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub clients: BTreeSet<ClientId>,
    /// The client's compliance class. See [`Policy::class`].
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub classes: BTreeSet<Label>,
    /// The label of the destination's allowlist entry. The special label `allowlisted` selects
    /// every entry except `any`.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub destinations: BTreeSet<Label>,
    /// The user who requested the transfer.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub initiators: BTreeSet<UserId>,
    /// Restricts the rule to transfers strictly above this threshold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub over: Option<Threshold>,
}

/// The amount or value above which a rule applies.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Threshold {
    /// An amount in base units. The rule doesn't apply to other assets.
    Amount { asset: Asset, units: Amount },
    /// A value in minor units of the reference currency, such as cents.
    Value { minor_units: Amount },
}

impl Threshold {
    /// Parses the `over` key of a rule in a policy file.
    pub(super) fn read(text: &str, policy: &Policy) -> Result<Self, QuantityError> {
        match VelocityLimit::read(text, policy)? {
            VelocityLimit::Amount { asset, units } => Ok(Self::Amount { asset, units }),
            VelocityLimit::Value { minor_units } => Ok(Self::Value { minor_units }),
            VelocityLimit::Count { .. } => {
                Err(QuantityError::expected(text, "an amount or a value"))
            }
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
    /// Returns whether the scope has no conditions, and so matches every transfer.
    pub fn is_everything(&self) -> bool {
        *self == Self::default()
    }

    /// Returns whether `destinations` selects a destination, given its allowlist entry (`None` if
    /// it has none).
    pub fn fits_destination(&self, listed: Option<&Destination>) -> bool {
        self.destinations.is_empty()
            || listed.is_some_and(|listed| {
                self.destinations.contains(&listed.label)
                    || (!listed.address.is_any() && self.selects_all_allowlisted())
            })
    }

    /// Returns whether `destinations` contains `allowlisted`, which also selects entries added
    /// later.
    pub(crate) fn selects_all_allowlisted(&self) -> bool {
        self.destinations.iter().any(Label::is_allowlisted)
    }

    /// Returns whether the conditions on wallet, tier, network and asset match.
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

    /// Returns whether the scope includes a network whose wallets can hold the asset.
    pub(super) fn has_networks_of(&self, asset: Asset) -> bool {
        self.networks.is_empty() || self.networks.iter().any(|network| network.holds(asset))
    }

    /// Returns whether the scope depends only on the wallet and the asset, and not on the client,
    /// destination, initiator or amount.
    pub(super) fn is_about_wallets(&self) -> bool {
        self.clients.is_empty()
            && self.classes.is_empty()
            && self.destinations.is_empty()
            && self.initiators.is_empty()
            && self.over.is_none()
    }

    /// Returns whether this scope is certain to match every transfer that `other` matches. The
    /// check is conservative: `false` doesn't prove the opposite.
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
