//! Evaluates a policy. Every rule that applies must pass, in any order, and so must the built-in ones. What the rules
//! ask for is combined: the most approvals of each group, the longest delay, and all checks of compliance.

mod always;
mod value;

pub(super) use always::{BUILT_IN_RULES, refill_reason};

use super::{
    Cleared, Destination, EffectKind, Label, Policy, PolicyDecision, PolicyInput, PolicyRule,
    Quorums, Requirement, RuleVerdict, Scope, Threshold, Valuation,
};
use std::collections::{BTreeMap, BTreeSet};

#[cfg(test)]
mod tests;

/// How one rule judges a transfer.
pub(crate) struct RuleOutcome {
    pub(super) passed: bool,
    pub(super) reason: String,
    pub(super) inputs: BTreeMap<Label, String>,
    /// The approvals that the rule asks for, if it passes.
    pub(super) require: Vec<Requirement>,
    /// How long the transfer waits, if the rule passes.
    pub(super) delay_s: u64,
    /// What compliance must clear.
    pub(super) cleared: Option<Cleared>,
}

impl RuleOutcome {
    pub(super) fn new(passed: bool, reason: impl Into<String>) -> Self {
        let reason = reason.into();
        let inputs = BTreeMap::new();
        let require = Vec::new();
        Self { passed, reason, inputs, require, delay_s: 0, cleared: None }
    }

    pub(super) fn pass(reason: impl Into<String>) -> Self {
        Self::new(true, reason)
    }

    pub(super) fn refuse(reason: impl Into<String>) -> Self {
        Self::new(false, reason)
    }

    /// Adds something that the rule looked at. A name that isn't a label is a bug, and left out.
    pub(super) fn with_input(mut self, name: &str, value: &impl ToString) -> Self {
        if let Ok(name) = Label::try_from(name.to_owned()) {
            self.inputs.insert(name, value.to_string());
        }
        self
    }

    fn verdict(self, rule: Label, kind: EffectKind) -> RuleVerdict {
        let Self { passed, reason, inputs, .. } = self;
        RuleVerdict { rule, kind, passed, inputs, reason }
    }
}

/// A transfer, and what several rules need to know about it.
pub(crate) struct Evaluation<'a> {
    pub(super) policy: &'a Policy,
    pub(super) case: &'a PolicyInput<'a>,
    /// The destination's entry on the allowlist.
    pub(super) listed: Option<&'a Destination>,
    /// What the transfer is worth, or why its value is unknown.
    pub(super) priced: Result<Valuation, String>,
}

impl Policy {
    pub fn evaluate(&self, case: &PolicyInput<'_>) -> PolicyDecision {
        let intent = case.intent;
        let evaluation = Evaluation {
            policy: self,
            case,
            listed: self.listed(intent.network(), &intent.destination),
            priced: self.priced(case),
        };
        let mut verdicts = Vec::new();
        let mut require = Vec::new();
        let mut delay_s = 0;
        let mut checks = BTreeMap::new();
        // One officer or a compromised server can lower a client's class. So the rules that apply to every class must ask
        // for a valid quorum on their own, which a built-in rule checks with this second set.
        let mut require_for_all_classes = Vec::new();
        for rule in self.rules.iter().filter(|rule| rule.observers().is_none()) {
            let Some(response) = evaluation.evaluate_rule(rule) else { continue };
            if response.passed {
                require.extend(response.require.iter().cloned());
                if self.is_for_all_classes(&rule.scope) {
                    require_for_all_classes.extend(response.require.iter().cloned());
                }
                delay_s = delay_s.max(response.delay_s);
                if let Some(cleared) = &response.cleared {
                    cleared.add_to(&mut checks);
                }
            }
            verdicts.push(response.verdict(rule.id.clone(), rule.effect.kind()));
        }
        let quorums = Quorums::resolve(&require, case.facts.groups);
        let quorums_for_all_classes = Quorums::resolve(&require_for_all_classes, case.facts.groups);
        evaluation.add_built_in_verdicts(&quorums, &quorums_for_all_classes, &mut verdicts);
        verdicts.sort_by(|a, b| a.rule.cmp(&b.rule));
        // Nobody is asked about a refused transfer, so its decision has no quorums, delay or checks.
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
    /// Returns `None` if the rule doesn't apply.
    fn evaluate_rule(&self, rule: &PolicyRule) -> Option<RuleOutcome> {
        match self.is_in(&rule.scope) {
            Ok(true) => rule.effect.inner().evaluate(self, &rule.scope),
            Ok(false) => None,
            Err(reason) => Some(RuleOutcome::refuse(reason)),
        }
    }

    /// Whether the transfer is in a rule's scope. The error says why its value is unknown, if that depends on it.
    fn is_in(&self, scope: &Scope) -> Result<bool, String> {
        let case = self.case;
        let intent = self.case.intent;
        let paid = intent.asset.without_item();
        let fits_all_sets =
            scope.fits_wallet(intent.wallet, intent.network, case.wallet_tier, paid)
                && fits(&scope.clients, &case.client)
                && fits_some(&scope.classes, case.class)
                && scope.fits_destination(self.listed)
                && fits(&scope.initiators, &case.initiator);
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

/// Like [`fits`]. A missing value matches only an empty set.
pub(super) fn fits_some<T: Ord>(set: &BTreeSet<T>, value: Option<&T>) -> bool {
    set.is_empty() || value.is_some_and(|value| set.contains(value))
}

/// Whether a value matches a set of a rule's scope. An empty set matches everything.
pub(super) fn fits<T: Ord>(set: &BTreeSet<T>, value: &T) -> bool {
    set.is_empty() || set.contains(value)
}
