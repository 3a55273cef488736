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
use crate::{Asset, ErrorCode, Network, Refusal, Token, approval_message};
use std::collections::BTreeSet;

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
const MAX_TOKENS: usize = 1_000;
/// With more decimals, one whole unit would exceed 2^128 base units.
const MAX_DECIMALS: u8 = 38;

pub(super) fn invalid<T>(reason: impl Into<crate::Reason>) -> Result<T, Refusal> {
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
            return invalid(format!("a policy has {MAX_RULES} rules at most"));
        }
        let matches = self.label_matcher();
        let mut ids = BTreeSet::new();
        for rule in &self.rules {
            if !ids.insert(&rule.id) {
                return invalid(format!("two rules are called {}", rule.id));
            }
            // A rule with an unmatched label looks like a safeguard but never applies.
            if let Some(label) =
                rule.scope.destinations.iter().find(|label| !matches(&rule.scope, label))
            {
                return invalid(format!(
                    "rule {}: no destination on its networks has the label `{label}`: correct the label, or \
                     remove it from the rule",
                    rule.id
                ));
            }
            self.check_rule(rule).map_err(|Refusal { code: kind, reason }| {
                Refusal::new(kind, format!("rule {}: {reason}", rule.id))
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
                return invalid(format!(
                    "{label}: only a single contract on an EVM network can have calls"
                ));
            }
            if calls.iter().collect::<BTreeSet<_>>().len() != calls.len() {
                return invalid(format!("{label} has the same function twice"));
            }
            // Revocations are exempt only for fungible tokens. On an NFT collection, `approve` with
            // 0 would give away token ID 0.
            let is_fungible = self.tokens.credits_all(*network, address);
            for function in
                calls.iter().filter(|function| !(is_fungible && function.is_revocation()))
            {
                if let Err(reason) = function.check_admissible(*network, &self.tokens) {
                    return invalid(format!("{label} can't have `{function}`: {reason}"));
                }
            }
        }
        Ok(())
    }

    fn check_book_transfers(&self) -> Result<(), Refusal> {
        check_requirements(&self.book_transfers).map_err(|Refusal { code, reason }| {
            Refusal::new(code, format!("book-transfers: {reason}"))
        })?;
        if self.book_transfers.is_empty() || is_quorum(&self.book_transfers) {
            return Ok(());
        }
        invalid("book-transfers: two or more must approve")
    }

    /// Refuses a policy that is too large for a log entry, before approvers are asked to vote on
    /// it.
    fn check_length(&self) -> Result<(), Refusal> {
        let bytes = serde_json::to_vec(self).map_or(usize::MAX, |text| text.len());
        if bytes <= MAX_BYTES {
            return Ok(());
        }
        invalid(format!(
            "it has {bytes} bytes in the log, and {MAX_BYTES} is the limit: remove some of its {} destinations \
             and {} rules",
            self.destinations.len(),
            self.rules.len()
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
                return invalid(format!(
                    "the allowlist has `any` on {network}, so a `velocity` rule must limit the amount \
                     or the value of all transfers there within an hour or more, for each wallet or for all \
                     together"
                ));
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
                return invalid(format!("{} is on the allowlist twice", destination.address));
            }
            if destination.label.is_reserved() {
                return invalid(format!(
                    "the label `{}` is reserved, so approvers would misread it: choose another",
                    destination.label
                ));
            }
            if !labels.insert((destination.network, &destination.label)) {
                let label = &destination.label;
                let network = destination.network;
                return invalid(format!("two destinations on {network} are called {label}"));
            }
        }
        Ok(())
    }

    /// Validates everything except the rules.
    fn check_settings(&self) -> Result<(), Refusal> {
        self.check_allowlist()?;
        if self.confirmations.values().any(|blocks| *blocks == 0) {
            return invalid("a network's confirmations must be at least 1");
        }
        let finalizes_too_early = |(network, blocks): (&Network, &u32)| {
            self.confirmations.get(network).is_none_or(|confirmations| blocks < confirmations)
        };
        if self.finalized_after.iter().any(finalizes_too_early) {
            return invalid("finalized_after must be at least a network's confirmations");
        }
        // A replaced Lightning gate numbers its events from 1 again. That would look like a reorg
        // to anything still waiting for a second block.
        let waits = |(network, blocks): (&Network, &u32)| network.has_own_node() && *blocks > 1;
        if self.confirmations.iter().chain(&self.finalized_after).any(waits) {
            return invalid(
                "payments on a node of the institution's own are confirmed at once: its network's \
                 confirmations and finalized_after can only be 1",
            );
        }
        self.check_tokens()?;
        if self.gas_station.values().any(|gas_station| {
            gas_station.max_fee.is_zero() || gas_station.max_fee > gas_station.per_day
        }) {
            return invalid("gas-station: max-fee must be at least 1, and at most per-day");
        }
        let is_elsewhere = |(network, gas_station): (&Network, &GasStation)| {
            gas_station.node.is_some() && !network.has_own_node()
        };
        if self.gas_station.iter().any(is_elsewhere) {
            return invalid(
                "gas-station: wallets on this network are with no node of the institution's own",
            );
        }
        if !(60..=MAX_WAIT_S).contains(&self.proposal_lifetime_s) {
            return invalid("proposal_lifetime_s must be between 60 and 2592000 (30 days)");
        }
        if self.reserves_every_s.is_some_and(|every| every < MIN_EPOCH_S) {
            return invalid("reserves_every_s must be at least 3600 (an hour)");
        }
        let OfflineSessionLimits { max_age_s, transfer_lifetime_s } = self.offline_sessions();
        if !(3_600..=604_800).contains(&max_age_s) {
            return invalid(
                "offline_sessions' max_age_s must be between 3600 (an hour) and 604800 (7 days)",
            );
        }
        if !(60..=MAX_WAIT_S).contains(&transfer_lifetime_s) {
            return invalid(
                "offline_sessions' transfer_lifetime_s must be between 60 and 2592000 (30 days)",
            );
        }
        if let Some(rules) = &self.compliance {
            rules.check()?;
        }
        if let Some(PriceSource { key, max_age_s, currency }) = &self.prices {
            if !currency.is_id() {
                return invalid(format!("prices can't be in `{currency}`: write it as usd"));
            }
            if !approval_message::is_public_key(key) {
                return invalid(format!(
                    "the price source's key {key} isn't an Ed25519 public key"
                ));
            }
            if !(1..=MAX_PRICE_S).contains(max_age_s) {
                return invalid("prices' max_age_s must be between 1 and 604800 (7 days)");
            }
        }
        Ok(())
    }

    fn check_tokens(&self) -> Result<(), Refusal> {
        if self.tokens.0.len() > MAX_TOKENS {
            return invalid(format!("a policy has {MAX_TOKENS} tokens at most"));
        }
        let mut contracts = BTreeSet::new();
        for (asset, token) in &self.tokens.0 {
            if asset.is_native() {
                return invalid(format!("{asset} is the network's native asset, not a token"));
            }
            if asset.item().is_some() {
                let collection = asset.without_item();
                return invalid(format!(
                    "{asset} is one item: admit the whole collection {collection}"
                ));
            }
            if token.id.is_collection() && token.decimals != 0 {
                return invalid(format!(
                    "{asset} has no decimals: nobody can have part of an item"
                ));
            }
            // Compare in lowercase, because addresses that differ only in case can be the same
            // contract.
            let contract = token.id.contract().as_str().to_ascii_lowercase();
            if !contracts.insert((asset.network(), contract)) {
                return invalid(format!("{asset} has the contract of another token"));
            }
            if token.decimals > MAX_DECIMALS {
                return invalid(format!("{asset} may have at most {MAX_DECIMALS} decimals"));
            }
            if token.min_sweep.is_zero() {
                return invalid(format!("{asset} needs a min_sweep of at least 1"));
            }
        }
        Ok(())
    }

    /// Checks that every token of the `old` policy keeps its ID and decimals, because earlier log
    /// entries refer to it.
    pub(crate) fn check_keeps_tokens(&self, old: &Self) -> Result<(), Refusal> {
        let is_kept = |(asset, was): &(&Asset, &Token)| {
            let now = self.tokens.0.get(*asset);
            now.is_some_and(|now| now.id == was.id && now.decimals == was.decimals)
        };
        match old.tokens.0.iter().find(|token| !is_kept(token)) {
            None => Ok(()),
            Some((asset, was)) => invalid(format!(
                "{asset} must stay {} with {} decimals: a token can be closed, but not changed",
                was.id, was.decimals
            )),
        }
    }

    /// Checks that the client classes in a rule's scope exist, and that a lower class never allows
    /// more. One officer or a compromised server can lower a client's class.
    fn check_classes(&self, rule: &PolicyRule) -> Result<(), Refusal> {
        let PolicyRule { scope, effect, .. } = rule;
        let clients = self.compliance.as_ref().and_then(|rules| rules.clients.as_ref());
        let classes = clients.map(|rules| rules.classes.as_slice()).unwrap_or_default();
        if let Some(class) = scope.classes.iter().find(|class| !classes.contains(class)) {
            return invalid(format!("`compliance.clients` has no class `{class}`"));
        }
        let is_permit = effect.kind() == EffectKind::Permit;
        // From the lowest class up, the classes in scope must come first for a restriction, and
        // last for a permit.
        if classes.is_sorted_by_key(|class| scope.classes.contains(class) == is_permit) {
            return Ok(());
        }
        let others = if is_permit { "higher" } else { "lower" };
        invalid(format!(
            "it must apply to all {others} classes of clients too, so that nobody gains by a lower class"
        ))
    }

    fn check_rule(&self, rule: &PolicyRule) -> Result<(), Refusal> {
        if !rule.id.is_id() {
            return invalid("its id must have 1 to 40 of a-z, 0-9 and -");
        }
        if super::evaluate::BUILT_IN_RULES
            .iter()
            .any(|kind| String::from(rule.id.clone()) == kind.id())
        {
            return invalid("its id belongs to a built-in rule: choose another one");
        }
        match rule.scope.over {
            Some(_) if rule.effect.kind() == EffectKind::Permit => {
                return invalid(
                    "a permit can't have `over`, because it would forbid small amounts",
                );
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
            None => invalid(format!("it has an amount of {asset}, which isn't in `tokens`")),
        }
    }

    /// Refuses a value-based rule if the policy has no price source.
    pub(super) fn require_price_source(&self) -> Result<(), Refusal> {
        match self.prices {
            Some(_) => Ok(()),
            None => invalid("it looks at values, so the policy must name a price source"),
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
    invalid(format!(
        "it is about {item}: rules are about whole collections, so name {}",
        item.without_item()
    ))
}

/// Checks that the duration setting `name` does not exceed [`MAX_WAIT_S`].
pub(super) fn wait(name: &str, seconds: u64) -> Result<(), Refusal> {
    if seconds <= MAX_WAIT_S {
        return Ok(());
    }
    invalid(format!("{name} must be 2592000 (30 days) at most"))
}
