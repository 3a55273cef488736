//! Policies: the rules that a transfer must pass before users are asked to approve it. All that apply must pass, so
//! another rule never lets more pass, except the first that permits it, limits its fee or asks for approvals. Signers
//! and auditors evaluate the policy again, and must get the same result.

mod check;
mod compliance;
mod decision;
mod evaluate;
mod input;
mod label;
mod lint;
mod offline_sessions;
mod quantity;
mod quorums;
mod rule;
mod rules;
mod span;
#[cfg(test)]
mod tests;
mod tighten;

pub use check::{MAX_PRICE_S, MAX_RULES, MAX_WAIT_S, MIN_EPOCH_S};
pub use compliance::{
    ClientRules, ComplianceRules, KeepYears, ListRules, ScreeningOutcome, TravelRules,
};
pub use decision::{PolicyDecision, RuleVerdict, Valuation};
pub use input::{AllowlistDates, PolicyContext, PolicyInput};
pub use label::{Label, LabelError, is_hidden};
pub use lint::{FindingKind, LintFinding, lint, lint_observers};
pub use offline_sessions::OfflineSessionLimits;
pub use quantity::{CENTS, QuantityError, format_amount, parse_amount, places};
pub use quorums::{Groups, Quorum, Quorums, Requirement};
pub use rule::{PolicyRule, Scope, Threshold};
pub use rules::*;
pub use span::TimeSpan;

use crate::{
    AccountId, Address, Amount, Bytes, ClientId, Intent, Network, Tokens, call::Function,
    clients::Clients,
};
use evaluate::{Evaluation, RuleOutcome};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A destination on the allowlist.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Destination {
    pub network: Network,
    /// In its canonical spelling, or [`Address::ANY`].
    pub address: Address,
    /// Approvers see this name.
    pub label: Label,
    /// The functions that wallets may call. A destination that has any gets no plain payments.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calls: Vec<Function>,
}

/// The rules in force, until a quorum changes them or an officer tightens them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Policy {
    /// 1 in the governance configuration. Each change adds 1.
    pub version: u32,
    /// The allowlist.
    pub destinations: Vec<Destination>,
    /// A transfer must pass all that apply to it, in any order.
    pub rules: Vec<PolicyRule>,
    /// The approvals that a book transfer needs. If there are none, nobody can book.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub book_transfers: Vec<Requirement>,
    /// How many blocks make a deposit or a transfer final. The block that contains it is the first.
    pub confirmations: BTreeMap<Network, u32>,
    /// See [`Policy::finalized_after`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub finalized_after: BTreeMap<Network, u32>,
    /// The most that a cancellation may cost if a quorum approved it, in base units of the native
    /// asset. The institution pays what is above the payment's max fee.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cancellation_fees: BTreeMap<Network, Amount>,
    /// A token is never removed, because earlier entries are about it.
    #[serde(default, skip_serializing_if = "Tokens::is_empty")]
    pub tokens: Tokens,
    /// Who pays for internal transfers, and how much.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub gas_station: BTreeMap<Network, GasStation>,
    /// The longest time that a proposal may stay open.
    pub proposal_lifetime_s: u64,
    /// `None` if no rule looks at values.
    pub prices: Option<PriceSource>,
    /// How often a proof of reserves is opened without a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserves_every_s: Option<u64>,
    /// `None` for [`OfflineSessionLimits::USUAL`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub offline_sessions: Option<OfflineSessionLimits>,
    /// `None` if the institution has no compliance server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compliance: Option<ComplianceRules>,
}

/// Who pays for moves inside a wallet, which nobody approves.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GasStation {
    /// The institution's own account in the network's native asset. It can also pay the fees for
    /// any client's tokens.
    pub account: AccountId,
    /// The most that one move may cost, in base units of the native asset. Gas that is sent to an
    /// address counts, because the move out of that address uses it.
    pub max_fee: Amount,
    /// The most that all moves of a day (UTC) may cost together.
    pub per_day: Amount,
    /// The institution's own node, on networks where wallets are with one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<OwnNode>,
}

/// A Lightning node of the institution.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnNode {
    /// Its address on the Bitcoin chain, to which more funds for it are paid.
    pub funding: Address,
    /// The nodes to which it may open channels.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub peers: BTreeSet<Address>,
}

/// Who says what an asset is worth.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PriceSource {
    /// Ed25519 public key that signs prices.
    pub key: Bytes,
    /// Such as `usd`.
    pub currency: Label,
    /// Rules that need a newer price refuse the transfer.
    pub max_age_s: u64,
}

/// The default for [`Policy::finalized_after`], in blocks.
const DEFAULT_FINALIZED_AFTER: u32 = 100;

impl Policy {
    /// Returns after how many blocks no reorg is expected to undo a transaction. Until
    /// then the server watches credited deposits and confirmed payments, and doesn't give back the
    /// money of a canceled payment.
    pub fn finalized_after(&self, network: Network) -> u32 {
        let configured = self.finalized_after.get(&network).copied();
        let confirmations = self.confirmations.get(&network).copied();
        // A payment on a node of ours is final at once.
        let usual = if network.has_own_node() { 1 } else { DEFAULT_FINALIZED_AFTER };
        configured.unwrap_or(usual).max(confirmations.unwrap_or_default())
    }

    /// Returns the most that a cancellation may cost if a quorum has abandoned the payment.
    pub fn max_cancellation_fee(&self, intent: &Intent) -> Amount {
        let configured = self.cancellation_fees.get(&intent.network()).copied();
        configured.unwrap_or_default().max(intent.max_fee)
    }

    /// Returns what the allowlist has for an address: the address itself, or `any`.
    pub fn listed(&self, network: Network, address: &Address) -> Option<&Destination> {
        let on_network =
            || self.destinations.iter().filter(move |destination| destination.network == network);
        let own = on_network().find(|destination| destination.address == *address);
        own.or_else(|| on_network().find(|destination| destination.address.is_any()))
    }

    /// Returns the functions that the allowlist has for an address.
    pub fn functions(&self, network: Network, address: &Address) -> &[Function] {
        self.listed(network, address).map_or(&[], |destination| &destination.calls)
    }

    /// Returns the destinations that have functions.
    pub fn contracts(&self) -> impl Iterator<Item = &Destination> {
        self.destinations.iter().filter(|destination| !destination.calls.is_empty())
    }

    /// Returns the allowlist's name for a destination.
    pub fn label(&self, network: Network, address: &Address) -> Option<&Label> {
        self.listed(network, address).map(|destination| &destination.label)
    }

    /// Returns a test of whether a label in a scope selects a destination on one of the scope's networks.
    /// `allowlisted` always passes, because it also selects future entries.
    fn label_matcher(&self) -> impl Fn(&Scope, &Label) -> bool {
        let mut networks = BTreeMap::<_, Vec<_>>::new();
        for destination in &self.destinations {
            networks.entry(destination.label.clone()).or_default().push(destination.network);
        }
        move |scope, label| {
            let mut with_label = networks.get(label).into_iter().flatten();
            label.is_allowlisted()
                || with_label.any(|network| evaluate::fits(&scope.networks, network))
        }
    }

    /// Returns `rules` without the destination labels that this policy's allowlist lacks, and without the rules that
    /// select only such labels. Under this allowlist, the result decides every transfer as `rules` do.
    ///
    /// Call it after removing a destination, because [`Self::check`] refuses a label that matches nothing.
    pub fn without_unlisted_labels(&self, rules: &[PolicyRule]) -> Vec<PolicyRule> {
        let matches = self.label_matcher();
        let pruned = rules.iter().cloned().filter_map(|mut rule| {
            let is_for_all = rule.scope.destinations.is_empty();
            let scope = rule.scope.clone();
            rule.scope.destinations.retain(|label| matches(&scope, label));
            (is_for_all || !rule.scope.destinations.is_empty()).then_some(rule)
        });
        pruned.collect()
    }

    /// Returns the client's class. Without one of this policy it is the lowest, because rules for classes would otherwise
    /// not apply to deposits of clients who aren't admitted yet.
    pub fn class<'a>(&'a self, clients: &'a Clients, client: ClientId) -> Option<&'a Label> {
        let classes = &self.compliance.as_ref()?.clients.as_ref()?.classes;
        let own = clients.class(client).filter(|class| classes.contains(class));
        own.or_else(|| classes.first())
    }

    /// Whether a rule applies to clients of all classes. If it has the highest one and is no permit, it has all others.
    pub(crate) fn is_for_all_classes(&self, scope: &Scope) -> bool {
        let clients = self.compliance.as_ref().and_then(|rules| rules.clients.as_ref());
        let highest = clients.and_then(|rules| rules.classes.last());
        scope.classes.is_empty() || highest.is_some_and(|class| scope.classes.contains(class))
    }

    /// Returns every group that a rule or a book transfer asks.
    pub fn groups(&self) -> BTreeSet<&Label> {
        let requirements = self.required().flat_map(|(_, requirements)| requirements);
        requirements.chain(&self.book_transfers).map(|required| &required.group).collect()
    }
}
