//! Validates a policy before it is proposed or enacted, rejecting anything malformed, unsafe or
//! misleading.
//!
//! Group membership changes independently of the policy, so it is checked in `governance/rights.rs`
//! instead. Problems that only deserve a warning are reported by `lint`.
//!
//! A rule's *scope* selects the transfers that it applies to, and a *permit* is a rule that allows
//! them at all. A client's *class* is its level in the policy; a lower class never allows more.

use super::{
    Destination, EffectKind, GasStation, OfflineSessionLimits, Policy, PolicyRule, PriceSource,
    Requirement, Scope, Threshold,
    rules::{check_requirements, is_quorum},
};
use crate::aggregates::approvals::signature;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
};
use strongroom_primitives::{Asset, ErrorCode, Network, Reason, Refusal, TimeSpan, reasons};

#[cfg(test)]
mod tests;

/// The upper bound on delays, cooling-off periods and proposal lifetimes: 30 days, in seconds.
/// `usage::MAX_LOOKBACK_S` depends on it.
pub const MAX_WAIT_S: u64 = 30 * 86_400;
/// The upper bound on how long a price stays valid: one week, in seconds.
pub const MAX_PRICE_S: u64 = 7 * 86_400;
/// The minimum interval between scheduled proofs of reserves: one hour, in seconds.
pub const MIN_EPOCH_S: u64 = 3_600;
/// The maximum size of a policy as JSON, in bytes. A log entry of up to 2 MiB must hold it twice.
const MAX_BYTES: usize = 1_000_000;
/// The maximum number of rules in a policy.
pub const MAX_RULES: usize = 1_000;
/// The most observers that a network can require.
pub const MAX_OBSERVERS: u8 = 9;
const MAX_NETWORKS: usize = 200;
const MAX_TOKENS: usize = 1_000;
/// With more decimals, one whole unit would exceed 2^128 base units.
const MAX_DECIMALS: u8 = 38;

pub(super) fn invalid<T>(reason: Reason) -> Result<T, Refusal> {
    ErrorCode::PolicyInvalid.refuse(reason)
}

impl Policy {
    /// Validates the policy on its own, without regard to the enrolled users or the previous
    /// policy.
    ///
    /// # Errors
    ///
    /// Returns the first problem found, typically as [`ErrorCode::PolicyInvalid`].
    pub fn check(&self) -> Result<(), Refusal> {
        self.check_length()?;
        self.check_settings()?;
        if self.rules.len() > MAX_RULES {
            return invalid(reasons::too_many_policy_rules(MAX_RULES));
        }
        let matches = self.label_matcher();
        let mut ids = BTreeSet::new();
        for rule in &self.rules {
            if !ids.insert(&rule.id) {
                return invalid(reasons::duplicate_rule_id(&rule.id));
            }
            // A rule with an unmatched label looks like a safeguard but never applies.
            if let Some(label) =
                rule.scope.destinations.iter().find(|label| !matches(&rule.scope, label))
            {
                return invalid(reasons::rule_destination_unknown(&rule.id, label));
            }
            self.check_rule(rule).map_err(|Refusal { code, reason }| {
                Refusal::new(code, reasons::policy_rule_invalid(&rule.id, reason))
            })?;
        }
        self.check_book_transfers()?;
        self.check_functions()?;
        self.check_any_destination()
    }

    /// Validates the contract functions that the allowlist permits.
    fn check_functions(&self) -> Result<(), Refusal> {
        for Destination { network, address, label, calls } in self.contracts() {
            if !network.has_calls() || address.is_any() {
                return invalid(reasons::destination_cannot_have_calls(label));
            }
            if calls.iter().collect::<BTreeSet<_>>().len() != calls.len() {
                return invalid(reasons::duplicate_allowlisted_function(label));
            }
            // Revocations are exempt only for fungible tokens. On an NFT collection, `approve` with
            // 0 would give away token ID 0.
            let is_fungible = self.tokens.credits_all(*network, address);
            for function in
                calls.iter().filter(|function| !(is_fungible && function.is_revocation()))
            {
                if let Err(reason) = function.check_admissible(*network, &self.tokens) {
                    return invalid(reasons::allowlisted_function_invalid(
                        label,
                        &function.to_string(),
                        reason,
                    ));
                }
            }
        }
        Ok(())
    }

    fn check_book_transfers(&self) -> Result<(), Refusal> {
        check_requirements(&self.book_transfers).map_err(|Refusal { code, reason }| {
            Refusal::new(code, reasons::book_transfer_quorum_invalid(reason))
        })?;
        if self.book_transfers.is_empty() || is_quorum(&self.book_transfers) {
            return Ok(());
        }
        let approvals = self.book_transfers.iter().map(|required| usize::from(required.approvals));
        invalid(reasons::book_transfer_quorum_invalid(reasons::quorum_too_small(approvals.sum())))
    }

    /// Refuses a policy that is too large for a log entry, before approvers are asked to vote on
    /// it.
    fn check_length(&self) -> Result<(), Refusal> {
        let bytes = serde_json::to_vec(self).map_or(usize::MAX, |text| text.len());
        if bytes <= MAX_BYTES {
            return Ok(());
        }
        invalid(reasons::policy_too_large(
            bytes,
            MAX_BYTES,
            self.destinations.len(),
            self.rules.len(),
        ))
    }

    /// Checks that a velocity limit covers every network whose allowlist has the wildcard
    /// destination `any`.
    fn check_any_destination(&self) -> Result<(), Refusal> {
        for Destination { network, .. } in
            self.destinations.iter().filter(|destination| destination.address.is_any())
        {
            let network_scope = Scope { networks: [*network].into(), ..Scope::default() };
            if !self.limits(&network_scope, None) {
                return invalid(reasons::any_destination_unlimited(*network));
            }
        }
        Ok(())
    }

    /// Checks that addresses and labels are unique on each network, and that no label is reserved.
    fn check_allowlist(&self) -> Result<(), Refusal> {
        let mut places = BTreeSet::new();
        let mut labels = BTreeSet::new();
        for destination in &self.destinations {
            if !places.insert((destination.network, &destination.address)) {
                return invalid(reasons::duplicate_allowlist_address(&destination.address));
            }
            if destination.label.is_reserved() {
                return invalid(reasons::destination_label_reserved(&destination.label));
            }
            if !labels.insert((destination.network, &destination.label)) {
                let label = &destination.label;
                let network = destination.network;
                return invalid(reasons::duplicate_destination_label(network, label));
            }
        }
        Ok(())
    }

    /// Checks that no EVM chain is admitted under two names, which would credit its deposits twice
    /// and make a transaction that is signed for one valid on the other.
    fn check_networks(&self) -> Result<(), Refusal> {
        if self.confirmations.len() > MAX_NETWORKS {
            return invalid(reasons::too_many_policy_networks(MAX_NETWORKS));
        }
        let mut by_chain_id = BTreeMap::new();
        for network in self.confirmations.keys().copied() {
            if let Some(other) = network.chain_id().and_then(|id| by_chain_id.insert(id, network)) {
                return invalid(reasons::duplicate_chain_id(network, other));
            }
        }
        Ok(())
    }

    /// Checks that observers are required only on admitted networks that they can see.
    fn check_observers(&self) -> Result<(), Refusal> {
        for (&network, count) in &self.observers {
            if !self.confirmations.contains_key(&network) {
                return invalid(reasons::observed_network_not_admitted(network));
            }
            if network.has_own_node() {
                return invalid(reasons::own_node_has_observers(network));
            }
            if !(1..=MAX_OBSERVERS).contains(count) {
                return invalid(reasons::observer_count_out_of_range(network, MAX_OBSERVERS));
            }
        }
        Ok(())
    }

    /// Checks that each fee budget for withdrawals is for an admitted network, and isn't zero.
    fn check_fee_budgets(&self) -> Result<(), Refusal> {
        for (&network, per_day) in &self.withdrawal_fees_per_day {
            if !self.confirmations.contains_key(&network) {
                return invalid(reasons::fee_budget_network_not_admitted(network));
            }
            if per_day.is_zero() {
                return invalid(reasons::withdrawal_fee_budget_zero(network));
            }
        }
        Ok(())
    }

    /// Returns whether `asset` is an admitted network's native asset, or an admitted fungible token.
    fn admits_fungible(&self, asset: strongroom_primitives::Asset) -> bool {
        let token = self.tokens.0.get(&asset);
        token.is_some_and(|token| !token.id.is_collection())
            || self.confirmations.keys().any(|network| network.native_asset() == asset)
    }

    /// Returns whether any admitted network may have real funds, so that the mainnet rules apply.
    pub fn admits_real_funds(&self) -> bool {
        self.confirmations.keys().any(|network| network.may_have_real_funds())
    }

    /// Refuses a network that no quorum has admitted by adding it to `confirmations`.
    pub(crate) fn check_admits(&self, network: Network) -> Result<(), Refusal> {
        if self.confirmations.contains_key(&network) {
            return Ok(());
        }
        invalid(reasons::confirmations_not_configured(network))
    }

    /// Validates everything except the rules.
    fn check_settings(&self) -> Result<(), Refusal> {
        self.check_allowlist()?;
        self.check_networks()?;
        self.check_observers()?;
        self.check_fee_budgets()?;
        if self.confirmations.values().any(|blocks| *blocks == 0) {
            return invalid(reasons::zero_confirmations());
        }
        let finalizes_too_early = |(network, blocks): (&Network, &u32)| {
            self.confirmations.get(network).is_none_or(|confirmations| blocks < confirmations)
        };
        if self.finalized_after.iter().any(finalizes_too_early) {
            return invalid(reasons::finalized_before_confirmed());
        }
        // Lightning has no blocks, so the gate (the service beside the institution's node) presents
        // each of its events as one. None is ever reverted, so there is nothing to wait for.
        let waits = |(network, blocks): (&Network, &u32)| network.has_own_node() && *blocks > 1;
        if self.confirmations.iter().chain(&self.finalized_after).any(waits) {
            return invalid(reasons::own_node_confirmations_not_one());
        }
        self.check_tokens()?;
        if let Some(asset) = self.service_fees.keys().find(|asset| !self.admits_fungible(**asset)) {
            return invalid(reasons::service_fee_asset_invalid(*asset));
        }
        if let Some(asset) = self.max_float.keys().find(|asset| !self.admits_fungible(**asset)) {
            return invalid(reasons::float_limit_invalid(*asset));
        }
        if self.gas_station.values().any(|gas_station| {
            gas_station.max_fee.is_zero() || gas_station.max_fee > gas_station.per_day
        }) {
            return invalid(reasons::gas_station_limits_invalid());
        }
        let has_unsupported_node = |(network, gas_station): (&Network, &GasStation)| {
            gas_station.node.is_some() && !network.has_own_node()
        };
        if self.gas_station.iter().any(has_unsupported_node) {
            return invalid(reasons::gas_station_node_unsupported());
        }
        duration_in("proposals_stay_open", self.proposal_lifetime_s, 60..=MAX_WAIT_S)?;
        if self.reserves_every_s.is_some_and(|every| every < MIN_EPOCH_S) {
            return invalid(reasons::reserves_interval_too_short(TimeSpan(MIN_EPOCH_S)));
        }
        let OfflineSessionLimits { max_age_s, transfer_lifetime_s } = self.offline_sessions();
        duration_in("offline_sessions.max_age", max_age_s, 3_600..=604_800)?;
        duration_in("offline_sessions.transfers_stay_open", transfer_lifetime_s, 60..=MAX_WAIT_S)?;
        if let Some(rules) = &self.compliance {
            rules.check()?;
        }
        if let Some(PriceSource { key, max_age_s, currency }) = &self.prices {
            if !currency.is_id() {
                return invalid(reasons::price_currency_invalid(currency));
            }
            if !signature::is_public_key(key) {
                return invalid(reasons::price_source_key_invalid(&key.to_string()));
            }
            duration_in("prices.max_age", *max_age_s, 1..=MAX_PRICE_S)?;
        }
        Ok(())
    }

    fn check_tokens(&self) -> Result<(), Refusal> {
        if self.tokens.0.len() > MAX_TOKENS {
            return invalid(reasons::too_many_policy_tokens(MAX_TOKENS));
        }
        let mut contracts = BTreeSet::new();
        for (asset, token) in &self.tokens.0 {
            if asset.is_native() {
                return invalid(reasons::token_is_native_asset(*asset));
            }
            if asset.item().is_some() {
                let collection = asset.without_item();
                return invalid(reasons::policy_names_single_nft(*asset, collection));
            }
            if token.id.is_collection() && token.decimals != 0 {
                return invalid(reasons::collection_has_decimals(*asset));
            }
            // Compare in lowercase, because addresses that differ only in case can be the same
            // contract.
            let contract = token.id.contract().as_str().to_ascii_lowercase();
            if !contracts.insert((asset.network(), contract)) {
                return invalid(reasons::duplicate_token_contract(*asset));
            }
            if token.decimals > MAX_DECIMALS {
                return invalid(reasons::too_many_token_decimals(*asset, MAX_DECIMALS));
            }
            if token.min_sweep.is_zero() {
                return invalid(reasons::zero_min_sweep(*asset));
            }
        }
        Ok(())
    }

    /// Checks that the client classes in a rule's scope exist, and that a lower class never allows
    /// more. One officer or a compromised server can lower a client's class.
    fn check_classes(&self, rule: &PolicyRule) -> Result<(), Refusal> {
        let PolicyRule { scope, effect, .. } = rule;
        let clients = self.compliance.as_ref().and_then(|rules| rules.clients.as_ref());
        let classes = clients.map_or_default(|rules| rules.classes.as_slice());
        if let Some(class) = scope.classes.iter().find(|class| !classes.contains(class)) {
            return invalid(reasons::rule_class_unknown(class));
        }
        let is_permit = effect.kind() == EffectKind::Permit;
        // From the lowest class up, the classes in scope must come first for a restriction, and
        // last for a permit.
        if classes.is_sorted_by_key(|class| scope.classes.contains(class) == is_permit) {
            return Ok(());
        }
        invalid(if is_permit {
            reasons::permit_omits_higher_classes()
        } else {
            reasons::rule_omits_lower_classes()
        })
    }

    fn check_rule(&self, rule: &PolicyRule) -> Result<(), Refusal> {
        if !rule.id.is_id() {
            return invalid(reasons::identifier_invalid(&rule.id));
        }
        if super::evaluate::BUILT_IN_RULES
            .iter()
            .any(|kind| String::from(rule.id.clone()) == kind.id())
        {
            return invalid(reasons::rule_id_reserved());
        }
        match rule.scope.over {
            Some(_) if rule.effect.kind() == EffectKind::Permit => {
                return invalid(reasons::permit_has_threshold());
            }
            Some(Threshold::Value { .. }) => self.require_price_source()?,
            Some(Threshold::Amount { asset, .. }) => self.require_decimals(asset)?,
            None => {}
        }
        if let Some(asset) = rule.effect.inner().only_asset() {
            self.require_decimals(asset)?;
        }
        if let Some(item) = rule.scope.assets.iter().find(|asset| asset.item().is_some()) {
            return refuse_item(*item);
        }
        self.check_classes(rule)?;
        rule.effect.inner().check(self, &rule.scope)
    }

    /// Refuses an amount of a single NFT, or of an unknown token, whose decimals are unknown too.
    pub(super) fn require_decimals(&self, asset: Asset) -> Result<(), Refusal> {
        match self.tokens.decimals(asset) {
            Some(_) if asset.item().is_some() => refuse_item(asset),
            Some(_) => Ok(()),
            None => invalid(reasons::rule_token_unknown(asset)),
        }
    }

    /// Refuses a value-based rule if the policy has no price source.
    pub(super) fn require_price_source(&self) -> Result<(), Refusal> {
        match self.prices {
            Some(_) => Ok(()),
            None => invalid(reasons::no_price_source()),
        }
    }

    /// Returns every list of approval requirements with its rule. A tiered rule yields one list for
    /// each tier.
    pub fn required(&self) -> impl Iterator<Item = (&PolicyRule, &[Requirement])> {
        self.rules.iter().flat_map(|rule| {
            rule.effect.inner().required().into_iter().map(move |require| (rule, require))
        })
    }
}

/// Refuses a rule about a single NFT. It would never apply, because evaluation matches whole
/// collections.
fn refuse_item(item: Asset) -> Result<(), Refusal> {
    invalid(reasons::policy_names_single_nft(item, item.without_item()))
}

/// Checks that a duration is within `range`. `setting` is its key in a policy file.
pub(super) fn duration_in(
    setting: &str,
    seconds: u64,
    range: RangeInclusive<u64>,
) -> Result<(), Refusal> {
    if range.contains(&seconds) {
        return Ok(());
    }
    let (min, max) = range.into_inner();
    invalid(reasons::duration_out_of_range(
        setting,
        TimeSpan(seconds),
        TimeSpan(min),
        TimeSpan(max),
    ))
}
