//! A golden test of the stored form of policy decisions.
//!
//! Reason codes and parameters are part of the log format, because readers of the log re-evaluate
//! the policy and must get identical bytes. This test compares passing and refusing verdicts of the
//! first 13 kinds of rule with `decisions.json`.

use crate::aggregates::policy::{tests::inputs::*, *};
use std::collections::BTreeSet;
use strongroom_primitives::{Amount, WalletId};
use strongroom_testkit::golden::Golden;

/// The rules that are added to the base policy of `policy/tests/inputs.rs`. Their IDs start with a
/// letter that fixes the order of their verdicts.
fn rules() -> Vec<PolicyRule> {
    let days = BTreeSet::from([Day::Monday, Day::Tuesday]);
    let tiers = vec![
        ApprovalTier {
            up_to: Amount::new(100),
            require: vec![approvals_from(1, "board")],
            delay_s: 0,
        },
        ApprovalTier {
            up_to: Amount::new(200),
            require: vec![approvals_from(2, "board")],
            delay_s: 60,
        },
    ];
    let value = VelocityLimit::Value { minor_units: Amount::new(150) };
    let units = VelocityLimit::Amount { asset: LTC, units: Amount::new(150) };
    let velocity = |per, max| RuleEffect::Velocity(Velocity { window_s: DAY, per, max });
    let to_bank = Scope { destinations: BTreeSet::from([label("bank")]), ..Scope::default() };
    let over = Some(Threshold::Value { minor_units: Amount::new(150) });
    vec![
        rule("e-cool", Allowlist { cooling_off_s: DAY }),
        rule("f-tiers", Tiers { measure: Measure::AssetAmount(LTC), tiers: tiers.clone() }),
        rule("g-value", Tiers { measure: Measure::ReferenceValue, tiers }),
        rule("h-units", velocity(LimitPer::Wallet, units)),
        rule("i-worth", velocity(LimitPer::All, value)),
        rule("j-count", velocity(LimitPer::Client, VelocityLimit::Count { transfers: 2 })),
        rule("k-hours", Hours { days, from_minute: 480, to_minute: 1_080 }),
        rule("l-delay", Delay { seconds: 30 }),
        rule("m-maker", RuleEffect::MakerNotChecker),
        rule("n-max-balance", max_balance(LTC, 150)),
        rule("o-cleared", cleared(3_600)),
        scoped("p-own", to_bank, RuleEffect::OwnWallets),
        scoped("s-over", Scope { over, ..Scope::default() }, RuleEffect::Forbid),
    ]
}

/// Transfers that between them make each rule pass, and refuse for each of its reasons.
fn inputs() -> Vec<TestTransfer> {
    let mut good = TestTransfer::new();
    good.quote(LTC, 100_000_000, good.at);
    let changes: [fn(&mut TestTransfer); 13] = [
        // Each line changes the default transfer, which sends 100 base units to `exchange`.
        |_| (),
        |w| w.intent.amount = Amount::new(201),
        // An earlier transfer of 100 that counts toward the limits, with and without a price.
        |w| w.add_earlier_transfer(20, w.at, 100, Some(100)),
        |w| w.add_earlier_transfer(20, w.at, 100, None),
        |w| w.intent.destination = address("rltc1qthief"),
        |w| w.add_to_allowlist(LTC.network(), "rltc1qexchange", w.at),
        // No destination has an allowlist date.
        |w| w.since.clear(),
        // 20:00, which is outside the allowed hours.
        |w| w.at = at(20 * 3_600),
        |w| w.intent.max_fee = Amount::new(11),
        // No group has any approvers.
        |w| w.groups.clear(),
        |w| w.intent.destination = address("rltc1qbank"),
        |w| {
            w.intent.destination = address("rltc1qbank");
            w.refills = Some(WalletId(id(40)));
        },
        |w| {
            w.intent.destination = address("rltc1qours");
            w.refills = Some(WalletId(id(40)));
        },
    ];
    let payments = changes.into_iter().map(|change| {
        let mut input = good.clone();
        change(&mut input);
        input
    });
    payments.chain([TestTransfer::new()]).collect()
}

#[test]
fn golden_reasons_of_decisions_match_the_golden_file() {
    let mut policy = policy(rules());
    let mut decisions: Vec<_> = inputs().iter().map(|input| input.evaluate(&policy)).collect();
    policy.rules.clear();
    decisions.push(TestTransfer::new().evaluate(&policy));
    let kinds: BTreeSet<_> =
        decisions.iter().flat_map(|decision| &decision.verdicts).map(|v| v.kind).collect();
    // Later kinds of rule check their verdicts in their own files.
    assert_eq!(kinds.len(), 13, "a kind is missing: {kinds:?}");
    let written = serde_json::to_string_pretty(&decisions).expect("JSON") + "\n";
    Golden::stored_format("domain/src/aggregates/policy/evaluate/decisions.json").check(&written);
}
