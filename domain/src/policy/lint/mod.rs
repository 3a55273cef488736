//! Finds what users should know about a policy before they vote on it: rules without effect,
//! contradictions, and holes. [`Policy::check`] refuses invalid policies.

use super::{EffectKind, Groups, Label, Policy, PolicyRule, Quorums, Scope, Threshold};
use crate::{Asset, Network};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[cfg(test)]
mod tests;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FindingKind {
    /// The rule applies to no transfer that could pass.
    CanNeverFire,
    /// Together with another rule, or with the users in its groups, it lets nothing pass.
    Contradicts,
    /// Something is permitted without a limit, or can't be carried out.
    Hole,
    /// A token can be mistaken for another one, or an amount of it for another amount.
    Similar,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LintFinding {
    /// The rule's id, `book-transfers`, `token-` and a symbol, or `network-` and a name.
    pub rule: Label,
    pub kind: FindingKind,
    pub reason: String,
}

impl LintFinding {
    /// About a token that can be mistaken for another one. Always `Some`, because every symbol
    /// makes a label.
    pub fn for_token(token: Asset, reason: String) -> Option<Self> {
        let rule = Label::try_from(format!("token-{}", token.symbol().to_lowercase())).ok()?;
        Some(Self { rule, kind: FindingKind::Similar, reason })
    }
}

/// Returns all findings, in the order of the rules' ids.
pub fn lint(policy: &Policy, groups: &Groups) -> Vec<LintFinding> {
    let mut findings = BTreeSet::new();
    let mut add = |rule: &PolicyRule, kind, reason: String| {
        findings.insert(LintFinding { rule: rule.id.clone(), kind, reason });
    };
    for rule in &policy.rules {
        if let Some(reason) = why_never_applies(policy, rule) {
            add(rule, FindingKind::CanNeverFire, reason);
        }
        for reason in contradictions(policy, rule, groups) {
            add(rule, FindingKind::Contradicts, reason);
        }
        for (kind, reason) in rule.effect.inner().lint(policy, rule) {
            add(rule, kind, reason);
        }
    }
    findings.extend(similar_tokens(policy));
    findings.extend(unlimited_book_transfers(policy));
    findings.into_iter().collect()
}

fn unlimited_book_transfers(policy: &Policy) -> Option<LintFinding> {
    if policy.book_transfers.is_empty() || policy.limits_book_transfers() {
        return None;
    }
    let reason = "its approvers can move every balance to one account: add a `book-velocity` rule"
        .to_owned();
    Some(LintFinding {
        rule: Label::try_from("book-transfers".to_owned()).ok()?,
        kind: FindingKind::Hole,
        reason,
    })
}

/// Finds networks on which the server is believed, and rules that need every observer. `enrolled` is the number of
/// observers in the governance configuration, if it is known.
pub fn lint_observers(policy: &Policy, enrolled: Option<usize>) -> Vec<LintFinding> {
    let mut findings = Vec::new();
    // A limit on the value leaves only small deposits to the server. Any other scope leaves whole wallets or assets.
    let is_observed = |network: &Network| {
        let whole_network = Scope { networks: [*network].into(), ..Scope::default() };
        policy.observer_rules().any(|(rule, _)| {
            let over = rule.scope.over.filter(|over| matches!(over, Threshold::Amount { .. }));
            Scope { over, ..rule.scope.clone() }.covers(&whole_network)
        })
    };
    // Development chains have no usual speed, and neither has a node of ours.
    let public_networks =
        policy.confirmations.keys().filter(|network| network.seconds_for(1).is_some());
    for network in public_networks.filter(|network| !is_observed(network)) {
        let Ok(rule) = Label::try_from(format!("network-{network}")) else { continue };
        let reason = format!(
            "a compromised server can invent deposits on {network}: add a rule with the check `observers:1` for all of it"
        );
        findings.push(LintFinding { rule, kind: FindingKind::Hole, reason });
    }
    for (rule, count) in policy.observer_rules() {
        if rule.scope.over.is_some() {
            let reason = "a compromised server can invent any number of deposits below its `over`"
                .to_owned();
            findings.push(LintFinding { rule: rule.id.clone(), kind: FindingKind::Hole, reason });
        }
        if enrolled.is_some_and(|enrolled| enrolled <= usize::from(count)) {
            let reason = "deposits wait whenever one observer is away: enroll another".to_owned();
            findings.push(LintFinding { rule: rule.id.clone(), kind: FindingKind::Hole, reason });
        }
    }
    findings
}

/// Finds tokens of one network whose symbols look alike: `usdc` and `usdce`, or `dai` and `da1`.
fn similar_tokens(policy: &Policy) -> Vec<LintFinding> {
    // Returns the same text for symbols that look the same.
    let normalize = |symbol: &str| symbol.to_lowercase().replace('0', "o").replace(['1', 'i'], "l");
    let mut findings = Vec::new();
    for (asset, token) in &policy.tokens.0 {
        let own_symbol = normalize(&asset.symbol());
        let native = asset.network().native_asset();
        let others = policy.tokens.on(asset.network()).map(|(other, _)| other).chain([native]);
        let is_like =
            |other: &Asset| other != asset && own_symbol.starts_with(&normalize(&other.symbol()));
        for other in others.filter(is_like) {
            let reason = format!(
                "{asset} can be mistaken for {other}: compare the whole id {} with its issuer's page",
                token.id
            );
            findings.extend(LintFinding::for_token(*asset, reason));
        }
    }
    findings
}

fn permits(policy: &Policy) -> impl Iterator<Item = &PolicyRule> {
    policy.rules.iter().filter(|rule| rule.effect.kind() == EffectKind::Permit)
}

/// Returns the assets in a scope.
pub(super) fn assets(policy: &Policy, scope: &Scope) -> Vec<Asset> {
    let fits = |asset: &Asset| {
        (scope.assets.is_empty() || scope.assets.contains(asset)) && scope.has_networks_of(*asset)
    };
    let tokens = policy.tokens.0.keys().copied();
    Network::ALL.map(Network::native_asset).into_iter().chain(tokens).filter(fits).collect()
}

/// Whether a value can match both sets of two scopes. An empty set matches everything.
fn meet<T: Ord>(a: &BTreeSet<T>, b: &BTreeSet<T>) -> bool {
    a.is_empty() || b.is_empty() || !a.is_disjoint(b)
}

/// Whether some transfer can be in both scopes.
pub(super) fn overlap(policy: &Policy, a: &Scope, b: &Scope) -> bool {
    let both = assets(policy, b);
    let is_in_both = |listed| a.fits_destination(Some(listed)) && b.fits_destination(Some(listed));
    assets(policy, a).iter().any(|asset| both.contains(asset))
        && meet(&a.wallets, &b.wallets)
        && meet(&a.wallet_tiers, &b.wallet_tiers)
        && meet(&a.clients, &b.clients)
        && meet(&a.classes, &b.classes)
        && (meet(&a.destinations, &b.destinations) || policy.destinations.iter().any(is_in_both))
        && meet(&a.initiators, &b.initiators)
}

/// Returns why a rule applies to no transfer that could pass.
fn why_never_applies(policy: &Policy, rule: &PolicyRule) -> Option<String> {
    let scope = &rule.scope;
    let scope_assets = assets(policy, scope);
    if scope_assets.is_empty() {
        return Some("none of its assets is on one of its networks".to_owned());
    }
    // Observers also look at deposits, so their rules need neither a destination nor a permit.
    if rule.observers().is_some() {
        return None;
    }
    // Neither do book transfers.
    if rule.effect.kind() == EffectKind::BookVelocity {
        return rule.effect.inner().never_applies(&scope_assets);
    }
    let destinations =
        policy.destinations.iter().filter(|destination| scope.fits_destination(Some(destination)));
    if !destinations
        .into_iter()
        .any(|destination| scope_assets.iter().any(|asset| destination.network.holds(*asset)))
    {
        return Some("the allowlist has no destination in its scope".to_owned());
    }
    if let Some(reason) = rule.effect.inner().never_applies(&scope_assets) {
        return Some(reason);
    }
    if rule.effect.kind() != EffectKind::Permit
        && !permits(policy).any(|permit| overlap(policy, &permit.scope, scope))
    {
        return Some("no permit covers a transfer in its scope".to_owned());
    }
    let duplicate = policy.rules.iter().find(|other| {
        other.id < rule.id && other.effect == rule.effect && other.scope.covers(scope)
    });
    duplicate.map(|other| format!("rule {} requires the same of all its transfers", other.id))
}

/// Finds quorums that the users of the groups can't reach.
fn contradictions(policy: &Policy, rule: &PolicyRule, groups: &Groups) -> Vec<String> {
    let mut reasons = Vec::new();
    let own_requirements = policy.required().filter(|(other, _)| other.id == rule.id);
    for (_, require) in own_requirements {
        // A user counts once, so other users must give the approvals that other rules ask for.
        let other_approvals = policy.required().filter(|(other, _)| {
            other.effect.kind() == EffectKind::Approvals
                && other.id != rule.id
                && other.scope.covers(&rule.scope)
        });
        let other_requirements = other_approvals.flat_map(|(_, require)| require);
        let requirements = require.iter().chain(other_requirements);
        if let Some(reason) = unmeetable(&Quorums::resolve(requirements, groups)) {
            reasons.push(reason);
        }
    }
    reasons
}

/// Returns why the quorums can't be reached, either never or if one of the approvers makes the request.
fn unmeetable(quorums: &Quorums) -> Option<String> {
    if quorums.0.is_empty() {
        return None;
    }
    if quorums.approvals() >= 2
        && let Err(refusal) = quorums.check()
    {
        return Some(refusal.reason);
    }
    let is_indispensable = |user: &&_| !quorums.still_possible_without(&BTreeSet::from([**user]));
    let users = quorums.users();
    let indispensable = users.iter().filter(is_indispensable).count();
    (indispensable > 0).then(|| {
        format!(
            "if one of {indispensable} of its approvers makes a request, the others can't approve \
             it"
        )
    })
}
