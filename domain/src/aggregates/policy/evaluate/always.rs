//! The built-in rules, which apply under every policy and make it deny by default.
//!
//! Every transfer needs a *permit* (a rule that allows it at all), a destination that is
//! allowlisted or in one of our wallets, a rule that caps its fee, and a quorum that can be met
//! without its initiator. They are evaluated last, from the verdicts of the policy's own rules.

use super::{Evaluation, RuleOutcome};
use crate::aggregates::{
    ledger::wallet::destination_successor,
    policy::{EffectKind, PolicyRule, Quorums, RuleVerdict},
};
use std::collections::BTreeSet;
use strongroom_primitives::{Label, Reason, reasons};

/// The kinds of the built-in rules. Each uses its kind's name as its ID, so no policy rule may have
/// one of these IDs.
pub(in crate::aggregates::policy) const BUILT_IN_RULES: [EffectKind; 5] = [
    EffectKind::Permit,
    EffectKind::Allowlist,
    EffectKind::MaxFee,
    EffectKind::Approvals,
    EffectKind::MakerNotChecker,
];

impl Evaluation<'_> {
    /// Describes the destination if it is our own address and so needs no allowlist entry. Signers
    /// re-derive that address to verify it.
    pub(in crate::aggregates::policy) fn own_address(&self) -> Option<Reason> {
        if let Some(wallet) = self.input.refills {
            return Some(reasons::refills_own_wallet(wallet));
        }
        destination_successor(self.input.context.wallets, self.input.intent)
            .map(|_| reasons::own_address_in_successor())
    }

    fn allowlist_outcome(&self) -> RuleOutcome {
        let intent = self.input.intent;
        let functions = self.policy.functions(intent.network, &intent.destination);
        match &intent.call {
            Some(call) if !functions.contains(&call.function) => {
                return RuleOutcome::refuse(reasons::function_not_allowlisted());
            }
            None if !functions.is_empty() => {
                return RuleOutcome::refuse(reasons::destination_requires_call());
            }
            Some(_) | None => {}
        }
        match self.listed.map(|listed| &listed.label) {
            Some(label) => RuleOutcome::pass(reasons::destination_allowlisted(label)),
            None => match self.own_address() {
                Some(description) => RuleOutcome::pass(description),
                None => RuleOutcome::refuse(reasons::destination_not_allowlisted(
                    &intent.destination,
                    intent.network,
                )),
            },
        }
    }

    /// Appends the verdicts of the built-in rules to those of the policy's own rules.
    ///
    /// A transfer that needs no approvals or has no max fee is denied. Rules that apply only to
    /// some client classes (the policy's levels of clients) don't satisfy these requirements,
    /// because one officer or a compromised server can lower a client's class.
    pub(super) fn add_built_in_verdicts(
        &self,
        quorums: &Quorums,
        quorums_for_all_classes: &Quorums,
        verdicts: &mut Vec<RuleVerdict>,
    ) {
        let has_rule = |kind| verdicts.iter().any(|verdict: &RuleVerdict| verdict.kind == kind);
        let tokens = &self.policy.tokens;
        let asset = self.input.intent.asset;
        let permit = if !asset.is_native() && tokens.get(asset).is_none_or(|token| token.closed) {
            RuleOutcome::refuse(reasons::token_not_transferable(asset))
        } else if has_rule(EffectKind::Permit) {
            RuleOutcome::pass(reasons::permitted())
        } else {
            RuleOutcome::refuse(reasons::no_permit_rule())
        };
        let limits_all_fees = |verdict: &RuleVerdict| {
            let is_rule = |rule: &&PolicyRule| rule.id == verdict.rule;
            let rule = self.policy.rules.iter().find(is_rule);
            verdict.kind == EffectKind::MaxFee
                && rule.is_some_and(|rule| self.policy.is_for_all_classes(&rule.scope))
        };
        let max_fee = if verdicts.iter().any(limits_all_fees) {
            RuleOutcome::pass(reasons::fee_limited())
        } else if has_rule(EffectKind::MaxFee) {
            RuleOutcome::refuse(reasons::fee_limited_only_by_class())
        } else {
            RuleOutcome::refuse(reasons::no_max_fee_rule())
        };
        let approvals = approvals_outcome(quorums, quorums_for_all_classes, verdicts);
        let initiator = BTreeSet::from([self.input.initiator]);
        let maker_not_checker = if quorums.reachable_without(&initiator) {
            RuleOutcome::pass(reasons::enough_other_approvers())
        } else if quorums.0.is_empty() {
            RuleOutcome::refuse(reasons::no_approval_rule())
        } else {
            RuleOutcome::refuse(reasons::too_few_other_approvers())
        };
        let outcomes = [
            (EffectKind::Permit, permit),
            (EffectKind::Allowlist, self.allowlist_outcome()),
            (EffectKind::MaxFee, max_fee),
            (EffectKind::Approvals, approvals),
            (EffectKind::MakerNotChecker, maker_not_checker),
        ];
        for (kind, outcome) in outcomes {
            // Never fails: a test checks that the name of every kind is a valid label.
            if let Ok(rule) = Label::try_from(kind.id().to_owned()) {
                verdicts.push(outcome.verdict(rule, kind));
            }
        }
    }
}

/// Checks that the rules require a valid quorum, even without those for specific client classes.
fn approvals_outcome(
    quorums: &Quorums,
    quorums_for_all_classes: &Quorums,
    verdicts: &[RuleVerdict],
) -> RuleOutcome {
    if quorums.0.is_empty() {
        // A rule that denies a transfer contributes no approvals. Repeat its reason, because the
        // caller may see only this verdict.
        let denial = verdicts
            .iter()
            .filter(|verdict| !verdict.passed)
            .filter(|verdict| matches!(verdict.kind, EffectKind::Approvals | EffectKind::Tiers))
            .min_by_key(|verdict| &verdict.rule);
        return RuleOutcome::refuse(match denial {
            Some(denial) => reasons::approval_rule_inapplicable(denial.reason.clone()),
            None => reasons::no_approval_rule(),
        });
    }
    match (quorums.check(), quorums_for_all_classes.check()) {
        (Ok(()), Ok(())) => RuleOutcome::pass(reasons::total_approvals(quorums.approvals())),
        (Err(refusal), _) => RuleOutcome::refuse(refusal.reason),
        (Ok(()), Err(refusal)) => {
            RuleOutcome::refuse(reasons::quorum_depends_on_class(refusal.reason))
        }
    }
}
