//! Renders how a configuration bounds the *exposure*, for the messages that set or change it.
//!
//! It depends only on the governance configuration. Balances and wallets would change during a
//! vote, so limits are stated per wallet of each tier. The output is signed, so any change to the
//! wording invalidates existing signatures.

use super::{Message, Phrase, PolicyDifference, phrase};
use crate::aggregates::{
    governance::ActiveGovernance,
    ledger::wallet::Tier,
    policy::{Groups, OutflowBound, Route, RouteFinder, RouteSource, worst_fee},
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{Amount, Asset, Network, UserId, WalletId};
use uuid::Uuid;

const DAY_S: u64 = 86_400;
/// The most pairs of an asset and a rule or tier that are analyzed. Signers render the message of
/// every vote, so a huge policy must not be able to stall them.
const MAX_WORK: usize = 250_000;
const NOTHING: &str = "nothing";
const EVERYTHING: &str = "THE WHOLE BALANCE";

/// What a configuration lets an attacker take in 24 hours. Anything that isn't listed is nothing.
#[derive(Default)]
struct ConfiguredLimits {
    /// What can leave one wallet of a tier.
    withdrawals: BTreeMap<(Network, Asset, Tier), Phrase>,
    /// The other ways to lose funds, by name.
    others: BTreeMap<Phrase, Phrase>,
}

/// A limit that differs between two configurations.
struct Change {
    name: Phrase,
    before: Phrase,
    after: Phrase,
}

/// Analyzes one configuration.
struct Analysis<'a> {
    governance: &'a ActiveGovernance,
    finder: RouteFinder<'a>,
    groups: Groups,
    /// One wallet for each class that rules can tell apart.
    wallets: Vec<Option<WalletId>>,
    everyone: BTreeSet<UserId>,
    auto_approvers: BTreeSet<UserId>,
}

impl<'a> Analysis<'a> {
    /// Returns `None` if the policy is too large.
    fn new(governance: &'a ActiveGovernance) -> Option<Self> {
        let policy = &governance.policy;
        let assets = policy.confirmations.len().saturating_add(policy.tokens.0.len());
        let work =
            policy.rules.len().saturating_add(policy.required().count()).saturating_mul(assets);
        if work > MAX_WORK {
            return None;
        }
        let rules = policy.rules.iter();
        let named: BTreeSet<_> = rules.flat_map(|rule| &rule.scope.wallets).copied().collect();
        let unnamed =
            (0..u128::MAX).map(|n| WalletId(Uuid::from_u128(n))).find(|id| !named.contains(id));
        // Without particular wallets, no limit for one counts, which overestimates.
        let wallets = if work.saturating_mul(named.len()) > MAX_WORK {
            vec![None]
        } else {
            named.into_iter().map(Some).chain([unnamed]).collect()
        };
        let everyone: BTreeSet<_> = governance.users.keys().copied().collect();
        let auto_approvers = everyone.iter().copied().filter(|id| governance.is_auto_approver(*id));
        Some(Self {
            governance,
            finder: RouteFinder::new(policy),
            groups: governance.groups(),
            wallets,
            auto_approvers: auto_approvers.collect(),
            everyone,
        })
    }

    fn quantity(&self, amount: Amount, asset: Asset) -> Phrase {
        if amount == Amount::MAX {
            return phrase!("{}", EVERYTHING);
        }
        Phrase::quantity(&self.governance.policy.tokens, amount, asset)
    }

    /// Describes the most that can leave any one wallet of this tier, if anything can. Refills bring
    /// its funds within reach of other wallets, so their limit is shown where it is the higher one.
    fn outflow(&self, network: Network, asset: Asset, tier: Tier) -> Option<Phrase> {
        let source = |wallet| RouteSource { wallet, network, tier, asset, initiator: None };
        let routes = self.wallets.iter().flat_map(|wallet| self.finder.routes(source(*wallet)));
        let (refills, payments): (Vec<_>, Vec<_>) = routes
            .filter(|route| route.is_open_to(&self.everyone, &self.groups))
            .partition(|route| route.is_internal);
        let [refilled, paid] = [&refills, &payments].map(|routes| {
            let limits: Vec<_> = routes.iter().map(Route::amount_limits).collect();
            OutflowBound::new(&limits, DAY_S).amount
        });
        let withdrawals = self.withdrawals(network, asset, &payments);
        if refilled <= paid || !self.governance.policy.gas_station.contains_key(&network) {
            return withdrawals;
        }
        let withdrawals = withdrawals.unwrap_or_else(|| phrase!("no withdrawals"));
        Some(phrase!(
            "{}; {} by refills of other wallets",
            withdrawals,
            self.quantity(refilled, asset)
        ))
    }

    /// Describes the most that one wallet can pay by `routes`, if there are any.
    fn withdrawals(&self, network: Network, asset: Asset, routes: &[Route<'_>]) -> Option<Phrase> {
        let fee = worst_fee(network, routes.iter().map(|route| route.max_fee.0).max()?);
        let fees: Vec<_> = routes.iter().map(|route| route.fee_limits(fee)).collect();
        let budget = self.governance.policy.withdrawal_fees_per_day.get(&network);
        // The budget renews at midnight, so 24 hours can include two.
        let budgets =
            budget.map_or(Amount::MAX, |daily| worst_fee(network, daily.saturating_mul(2)));
        let fees = match OutflowBound::new(&fees, DAY_S).amount.min(budgets) {
            Amount::MAX => phrase!("UNLIMITED fees"),
            amount => phrase!("fees of {}", self.quantity(amount, network.native_asset())),
        };
        let amount = |voters: &BTreeSet<UserId>| {
            let open = routes.iter().filter(|route| route.is_open_to(voters, &self.groups));
            let limits: Vec<_> = open.map(Route::amount_limits).collect();
            OutflowBound::new(&limits, DAY_S).amount
        };
        let unattended = Some(amount(&self.auto_approvers)).filter(|amount| !amount.is_zero());
        let unattended =
            unattended.map(|amount| phrase!("; {} without humans", self.quantity(amount, asset)));
        let total = self.quantity(amount(&self.everyone), asset);
        Some(phrase!("{} and {}{}", total, fees, unattended))
    }

    fn limits(&self) -> ConfiguredLimits {
        let (governance, policy) = (self.governance, &self.governance.policy);
        let mut limits = ConfiguredLimits::default();
        for &network in policy.confirmations.keys() {
            for asset in policy.assets_on(network) {
                for tier in Tier::ALL {
                    let limit = self.outflow(network, asset, tier);
                    limits.withdrawals.extend(limit.map(|limit| ((network, asset, tier), limit)));
                }
                if !policy.book_transfers.is_empty() {
                    let limit =
                        self.quantity(policy.book_transfer_bound(asset, DAY_S).amount, asset);
                    limits.others.insert(phrase!("{} by book transfers", asset), limit);
                }
            }
            if let Some(station) = policy.gas_station.get(&network) {
                let budgets = worst_fee(network, station.per_day.saturating_mul(2));
                let limit = self.quantity(budgets, network.native_asset());
                limits.others.insert(phrase!("fees from the gas station on {}", network), limit);
            }
            if policy.is_unobserved(network, 0) {
                let name = phrase!("to the server, on {} without observers", network);
                limits.others.insert(name, phrase!("{}", EVERYTHING));
            }
        }
        let mut by_host = BTreeMap::<_, BTreeSet<_>>::new();
        for (user, origin) in governance.passkeys() {
            let host = if governance.approval_origins.is_empty() {
                phrase!("the server")
            } else {
                phrase!("the host of {}", Phrase::untrusted(origin))
            };
            by_host.entry(host).or_default().insert(user);
        }
        for (host, _) in by_host.iter().filter(|(_, users)| governance.is_controlled_by(users)) {
            let name = phrase!("to {}, through a quorum's passkeys", host);
            limits.others.insert(name, phrase!("{}", EVERYTHING));
        }
        limits
    }
}

impl ConfiguredLimits {
    /// Returns the limits that differ in `next`. Tiers that all change alike share one entry.
    fn changes_to(&self, next: &Self) -> Vec<Change> {
        let shown = |limit: Option<&Phrase>| limit.cloned().unwrap_or_default().or(NOTHING);
        let mut changes = Vec::new();
        let keys = self.withdrawals.keys().chain(next.withdrawals.keys());
        let assets: BTreeSet<_> = keys.map(|&(network, asset, _)| (network, asset)).collect();
        for (network, asset) in assets {
            let place = (network != asset.network()).then(|| phrase!(" on {}", network));
            let tiers = Tier::ALL.map(|tier| {
                let limit = |limits: &Self| shown(limits.withdrawals.get(&(network, asset, tier)));
                (phrase!(" {}", tier.name()), [limit(self), limit(next)])
            });
            let is_uniform =
                tiers.iter().all(|(_, one)| tiers.iter().all(|(_, other)| one == other));
            let count = if is_uniform { 1 } else { tiers.len() };
            for (tier, [before, after]) in tiers.into_iter().take(count) {
                let tier = (!is_uniform).then_some(tier);
                let name = phrase!("{} from each{} wallet{}", asset, tier, place);
                changes.push(Change { name, before, after });
            }
        }
        let names: BTreeSet<_> = self.others.keys().chain(next.others.keys()).collect();
        changes.extend(names.into_iter().map(|name| Change {
            name: name.clone(),
            before: shown(self.others.get(name)),
            after: shown(next.others.get(name)),
        }));
        changes.retain(|change| change.before != change.after);
        changes
    }
}

/// Returns the limits that differ between `old`, or no configuration, and `next`.
fn changes(old: Option<&ActiveGovernance>, next: &ActiveGovernance) -> Vec<Change> {
    let limits = |governance| Analysis::new(governance).map(|analysis| analysis.limits());
    let before = old.map_or_else(|| Some(ConfiguredLimits::default()), limits);
    if let Some((before, after)) = before.zip(limits(next)) {
        return before.changes_to(&after);
    }
    let after = phrase!("UNKNOWN, because a policy is too large to analyze here");
    vec![Change { name: phrase!("every limit"), before: phrase!("not compared"), after }]
}

/// Renders every limit of an initial configuration.
pub(super) fn whole(governance: &ActiveGovernance) -> Message {
    let limits = changes(None, governance);
    Message::default()
        .line("what its limits let an attacker take in 24 hours:")
        .lines(limits.iter().map(|limit| phrase!("  {}: {}", limit.name, limit.after)))
}

/// Renders the limits that differ between two configurations, or nothing if none does.
pub(crate) fn change(old: &ActiveGovernance, next: &ActiveGovernance) -> Message {
    let changes = changes(Some(old), next);
    let heading = "what the limits let an attacker take in 24 hours changes";
    let lines = changes.iter().flat_map(|Change { name, before, after }| {
        [phrase!("  ! {}: {}", name, before), phrase!("    becomes: {}", after)]
    });
    Message::default().fields("Exposure:", (!changes.is_empty()).then_some(heading)).lines(lines)
}

/// Returns how a change of the configuration moves what its limits let an attacker take in 24 hours,
/// worded as in the approval message.
pub fn exposure_differences(
    old: &ActiveGovernance,
    next: &ActiveGovernance,
) -> Vec<PolicyDifference> {
    let changes = changes(Some(old), next);
    let difference = |Change { name, before, after }| PolicyDifference {
        name: name.to_string(),
        before: Some(before.to_string()),
        after: Some(after.to_string()),
    };
    changes.into_iter().map(difference).collect()
}
