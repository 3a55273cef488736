//! Evaluates a policy for one transfer: on request, and again before signers sign.
//!
//! A rule applies if the transfer matches its *scope*. Every applicable rule must pass, regardless
//! of order, and so must the built-in rules in `always.rs`. Their requirements are merged: the
//! highest number of approvals from each group, the longest delay, and the union of the screening
//! checks.

mod always;
mod value;

pub(super) use always::BUILT_IN_RULES;

use super::{
    Cleared, Destination, EffectKind, Policy, PolicyDecision, PolicyInput, PolicyRule, Quorums,
    Requirement, RuleVerdict, Scope, Threshold, Valuation,
};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{Label, Reason};

#[cfg(test)]
mod tests;

/// The result of evaluating one rule, including what it requires if it passes.
pub(crate) struct RuleOutcome {
    pub(super) passed: bool,
    pub(super) reason: Reason,
    /// The approvals that the rule requires.
    pub(super) require: Vec<Requirement>,
    /// The time lock that the rule requires, in seconds.
    pub(super) delay_s: u64,
    /// The screening checks that the rule requires.
    pub(super) cleared: Option<Cleared>,
}

impl RuleOutcome {
    fn new(passed: bool, reason: Reason) -> Self {
        Self { passed, reason, require: Vec::new(), delay_s: 0, cleared: None }
    }

    pub(super) fn pass(reason: Reason) -> Self {
        Self::new(true, reason)
    }

    pub(super) fn refuse(reason: Reason) -> Self {
        Self::new(false, reason)
    }

    fn verdict(self, rule: Label, kind: EffectKind) -> RuleVerdict {
        let Self { passed, reason, .. } = self;
        RuleVerdict { rule, kind, passed, reason }
    }
}

/// The context shared by all rules while one transfer is evaluated.
pub(crate) struct Evaluation<'a> {
    pub(super) policy: &'a Policy,
    pub(super) input: &'a PolicyInput<'a>,
    /// The destination's allowlist entry, if it has one.
    pub(super) listed: Option<&'a Destination>,
    /// The transfer's value, or the reason why it is unknown.
    pub(super) priced: Result<Valuation, Reason>,
}

impl Policy {
    /// Evaluates all applicable rules, including the built-in ones, for a transfer.
    ///
    /// A denial is part of the result: see [`PolicyDecision::allowed`].
    pub fn evaluate(&self, input: &PolicyInput<'_>) -> PolicyDecision {
        let intent = input.intent;
        let evaluation = Evaluation {
            policy: self,
            input,
            listed: self.listed(intent.network(), &intent.destination),
            priced: self.priced(input),
        };
        let mut verdicts = Vec::new();
        let mut require = Vec::new();
        let mut delay_s = 0;
        let mut checks = BTreeMap::new();
        // One officer or a compromised server can lower a client's class, so the rules that apply
        // to every class must require a valid quorum on their own. A built-in rule checks that
        // against this second set.
        let mut require_for_all_classes = Vec::new();
        for rule in &self.rules {
            let Some(outcome) = evaluation.evaluate_rule(rule) else { continue };
            if outcome.passed {
                require.extend(outcome.require.iter().cloned());
                if self.is_for_all_classes(&rule.scope) {
                    require_for_all_classes.extend(outcome.require.iter().cloned());
                }
                delay_s = delay_s.max(outcome.delay_s);
                if let Some(cleared) = &outcome.cleared {
                    cleared.add_to(&mut checks);
                }
            }
            verdicts.push(outcome.verdict(rule.id.clone(), rule.effect.kind()));
        }
        let quorums = Quorums::resolve(&require, input.context.groups);
        let quorums_for_all_classes =
            Quorums::resolve(&require_for_all_classes, input.context.groups);
        evaluation.add_built_in_verdicts(&quorums, &quorums_for_all_classes, &mut verdicts);
        verdicts.sort_by(|a, b| a.rule.cmp(&b.rule));
        // A denied transfer gets no proposal, so its decision has no quorums, delay or checks.
        let passed = verdicts.iter().all(|verdict| verdict.passed);
        PolicyDecision {
            policy_version: self.version,
            verdicts,
            quorums: if passed { quorums } else { Quorums::default() },
            delay_s: if passed { delay_s } else { 0 },
            checks: if passed { checks } else { BTreeMap::new() },
            priced: evaluation.priced.ok(),
        }
    }
}

impl Evaluation<'_> {
    /// Evaluates one rule, or returns `None` if it does not apply. Fails closed if the scope
    /// depends on a value that is unknown.
    fn evaluate_rule(&self, rule: &PolicyRule) -> Option<RuleOutcome> {
        match self.is_in(&rule.scope) {
            Ok(true) => rule.effect.inner().evaluate(self, &rule.scope),
            Ok(false) => None,
            Err(reason) => Some(RuleOutcome::refuse(reason)),
        }
    }

    /// Whether the transfer is in `scope`. If that depends on its value and the value is unknown,
    /// the error gives the reason.
    fn is_in(&self, scope: &Scope) -> Result<bool, Reason> {
        let input = self.input;
        let intent = self.input.intent;
        let paid = intent.asset.without_item();
        let fits_all_sets =
            scope.fits_wallet(intent.wallet, intent.network, input.wallet_tier, paid)
                && fits(&scope.clients, &input.client)
                && fits_optional(&scope.classes, input.class)
                && scope.fits_destination(self.listed)
                && fits(&scope.initiators, &input.initiator);
        match scope.over {
            _ if !fits_all_sets => Ok(false),
            None => Ok(true),
            Some(Threshold::Amount { asset, units }) => Ok(asset == paid && intent.amount > units),
            Some(Threshold::Value { minor_units }) => match &self.priced {
                Ok(priced) => Ok(priced.value > minor_units),
                Err(reason) => Err(reason.clone()),
            },
        }
    }
}

/// Like [`fits`], for an optional value. `None` matches only an empty set.
pub(super) fn fits_optional<T: Ord>(set: &BTreeSet<T>, value: Option<&T>) -> bool {
    set.is_empty() || value.is_some_and(|value| set.contains(value))
}

/// Whether `value` matches one filter of a rule's scope. An empty set matches everything.
pub(super) fn fits<T: Ord>(set: &BTreeSet<T>, value: &T) -> bool {
    set.is_empty() || set.contains(value)
}
