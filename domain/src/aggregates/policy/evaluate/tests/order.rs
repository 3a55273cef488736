//! Property tests of policy evaluation: the order of rules never matters, adding a restrictive rule
//! never overturns a refusal, and nothing passes without a permit, an allowlist entry, a max fee
//! and a quorum.

use crate::aggregates::policy::{
    tests::{inputs::*, random::*},
    *,
};
use proptest::prelude::*;
use std::collections::BTreeMap;

/// The kinds of rule that a transfer needs in order to pass, so adding one can overturn a refusal.
/// All other kinds can only refuse or add requirements.
const COMPLETING: [EffectKind; 4] =
    [EffectKind::Permit, EffectKind::Tiers, EffectKind::Approvals, EffectKind::MaxFee];

fn by_rule(decision: &PolicyDecision) -> BTreeMap<Label, RuleVerdict> {
    decision.verdicts.iter().map(|verdict| (verdict.rule.clone(), verdict.clone())).collect()
}

/// Whether `more` requires at least the delay and the approvals that `less` does.
fn requires_no_less(more: &PolicyDecision, less: &PolicyDecision) -> bool {
    let requires = |group: &std::collections::BTreeSet<_>, approvals: u8| {
        more.quorums.0.iter().any(|part| part.group == *group && part.approvals >= approvals)
    };
    more.delay_s >= less.delay_s
        && less.quorums.0.iter().all(|part| requires(&part.group, part.approvals))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_order_of_rules_never_matters(
        (policy, shuffled) in any_policy().prop_flat_map(|policy| {
            let rules = Just(policy.rules.clone()).prop_shuffle();
            (Just(policy.clone()), rules.prop_map(move |rules| Policy { rules, ..policy.clone() }))
        }),
        input in any_input(),
    ) {
        let decision = input.evaluate(&policy);
        prop_assert_eq!(&decision, &input.evaluate(&shuffled));
        prop_assert!(decision.verdicts.is_sorted_by(|a, b| a.rule < b.rule));
    }

    #[test]
    fn a_new_restrictive_rule_never_overturns_a_refusal(
        policy in any_policy(),
        (scope, effect) in body(),
        input in any_input(),
    ) {
        let kind = effect.kind();
        let (before, mut more) = (input.evaluate(&policy), policy.clone());
        more.rules.push(scoped("z-added", scope, effect));
        let after = input.evaluate(&more);
        let verdicts = by_rule(&after);
        for rule in &policy.rules {
            let was = before.verdicts.iter().find(|verdict| verdict.rule == rule.id);
            prop_assert_eq!(was, verdicts.get(&rule.id), "an existing rule's verdict changed");
        }
        if before.allowed().is_err() && !COMPLETING.contains(&kind) {
            prop_assert!(after.allowed().is_err(), "{} made it pass", kind);
        }
        if before.allowed().is_ok() && after.allowed().is_ok() {
            prop_assert!(requires_no_less(&after, &before));
        }
    }

    #[test]
    fn an_allowed_transfer_is_permitted_allowlisted_capped_and_approved(
        policy in any_policy(),
        input in any_input(),
    ) {
        let decision = input.evaluate(&policy);
        let any = |kind| decision.verdicts.iter().any(|v| v.kind == kind && v.passed
            && policy.rules.iter().any(|rule| rule.id == v.rule));
        if let Ok(quorums) = decision.allowed() {
            prop_assert!(any(EffectKind::Permit) && any(EffectKind::MaxFee));
            prop_assert!(policy.label(input.intent.network(), &input.intent.destination).is_some());
            prop_assert!(quorums.check().is_ok());
            let initiator = [input.initiator].into();
            prop_assert!(quorums.reachable_without(&initiator));
        }
    }
}
