//! The built-in rules, which apply under every policy and make it deny by default.
//!
//! Every transfer needs a *permit* (a rule that allows it at all), a destination that is
//! allowlisted or in one of our wallets, a rule that caps its fee, and a quorum that can be met
//! without its initiator. They are evaluated last, from the verdicts of the policy's own rules.

use super::{Evaluation, RuleOutcome};
use crate::{
    WalletId,
    policy::{EffectKind, Label, PolicyRule, Quorums, RuleVerdict},
    wallet::destination_successor,
};
use std::collections::BTreeSet;

/// The kinds of the built-in rules. Each uses its kind's name as its ID, so no policy rule may have
/// one of these IDs.
pub(in crate::policy) const BUILT_IN_RULES: [EffectKind; 5] = [
    EffectKind::Permit,
    EffectKind::Allowlist,
    EffectKind::MaxFee,
    EffectKind::Approvals,
    EffectKind::MakerNotChecker,
];

/// Returns the verdict reason for a refill, a transfer to our own `wallet`, which is exempt from
/// rules about the payee.
pub(in crate::policy) fn refill_reason(wallet: WalletId) -> String {
    format!("it refills our wallet {wallet}")
}

impl Evaluation<'_> {
    /// Describes the destination if it is our own address and so needs no allowlist entry. Signers
    /// re-derive that address to verify it.
    pub(in crate::policy) fn own_address(&self) -> Option<String> {
        if let Some(wallet) = self.case.refills {
            return Some(refill_reason(wallet));
        }
        destination_successor(self.case.facts.wallets, self.case.intent)
            .map(|_| "it is the account's own address in the successor of the wallet".to_owned())
    }

    fn allowlist_outcome(&self) -> RuleOutcome {
        let intent = self.case.intent;
        let functions = self.policy.functions(intent.network, &intent.destination);
        match &intent.call {
            Some(call) if !functions.contains(&call.function) => {
                return RuleOutcome::refuse(
                    "the allowlist lacks this function: a quorum must add it first",
                );
            }
            None if !functions.is_empty() => {
                return RuleOutcome::refuse(
                    "this contract gets no plain payments: call one of its functions",
                );
            }
            Some(_) | None => {}
        }
        match self.listed.map(|listed| &listed.label) {
            Some(label) => {
                RuleOutcome::pass("the destination is on the allowlist").with_input("label", label)
            }
            None => match self.own_address() {
                Some(description) => RuleOutcome::pass(description),
                None => RuleOutcome::refuse(
                    "the destination is not on the allowlist: a quorum must add it first",
                ),
            },
        }
    }

    /// Appends the verdicts of the built-in rules to those of the policy's own rules.
    ///
    /// A transfer that needs no approvals or has no max fee is denied. Rules that apply only to
    /// some client classes don't satisfy these requirements, because one officer or a compromised
    /// server can lower a client's class.
    pub(super) fn add_built_in_verdicts(
        &self,
        quorums: &Quorums,
        quorums_for_all_classes: &Quorums,
        verdicts: &mut Vec<RuleVerdict>,
    ) {
        let has_rule = |kind| verdicts.iter().any(|verdict: &RuleVerdict| verdict.kind == kind);
        let tokens = &self.policy.tokens;
        let asset = self.case.intent.asset;
        let permit = if !asset.is_native() && tokens.get(asset).is_none_or(|token| token.closed) {
            RuleOutcome::refuse(format!("the policy doesn't admit {asset}, or has closed it"))
        } else if has_rule(EffectKind::Permit) {
            RuleOutcome::pass("a rule permits it")
        } else {
            RuleOutcome::refuse("no rule permits it: one must say that this may be paid at all")
        };
        let limits_all_fees = |verdict: &RuleVerdict| {
            let is_rule = |rule: &&PolicyRule| rule.id == verdict.rule;
            let rule = self.policy.rules.iter().find(is_rule);
            verdict.kind == EffectKind::MaxFee
                && rule.is_some_and(|rule| self.policy.is_for_all_classes(&rule.scope))
        };
        let max_fee = if verdicts.iter().any(limits_all_fees) {
            RuleOutcome::pass("a rule limits the fee")
        } else if has_rule(EffectKind::MaxFee) {
            RuleOutcome::refuse("only rules for some classes of clients limit the fee")
        } else {
            RuleOutcome::refuse("no rule limits what may be offered to the network")
        };
        let approvals = match (quorums.check(), quorums_for_all_classes.check()) {
            (Ok(()), Ok(())) => RuleOutcome::pass(describe(quorums)),
            (Err(refusal), _) => RuleOutcome::refuse(refusal.reason),
            (Ok(()), Err(refusal)) => {
                let reason = refusal.reason;
                RuleOutcome::refuse(format!("without rules for some classes of clients: {reason}"))
            }
        };
        let initiator = BTreeSet::from([self.case.initiator]);
        let maker_not_checker = if quorums.reachable_without(&initiator) {
            RuleOutcome::pass("enough others can approve it")
        } else {
            RuleOutcome::refuse("without the one who asks, too few can approve it")
        };
        let responses = [
            (EffectKind::Permit, permit),
            (EffectKind::Allowlist, self.allowlist_outcome()),
            (EffectKind::MaxFee, max_fee),
            (EffectKind::Approvals, approvals),
            (EffectKind::MakerNotChecker, maker_not_checker),
        ];
        for (kind, response) in responses {
            // Never fails: a test checks that the name of every kind is a valid label.
            if let Ok(rule) = Label::try_from(kind.id().to_owned()) {
                verdicts.push(response.verdict(rule, kind));
            }
        }
    }
}

fn describe(quorums: &Quorums) -> String {
    let parts = quorums.0.iter().map(|part| format!("{} of {}", part.approvals, part.group.len()));
    format!("{} must approve", parts.collect::<Vec<_>>().join(" and "))
}
