//! Tests of policy evaluation that apply to every kind of rule: scopes, valuation and verdicts.
//!
//! A *scope* selects the transfers that a rule applies to, a *value* is an amount in the reference
//! currency, and a *verdict* is one rule's result. Fixtures are in `policy/tests/inputs.rs`.
//!
//! `TestTransfer::new()` sends 100 base units of LTC from hot wallet 3, for client 5, to the
//! allowlisted `exchange`. `policy(rules)` adds `rules` to a base policy that allows it.

mod golden;
mod order;

use crate::aggregates::{
    ledger::wallet::Tier,
    policy::{tests::inputs::*, *},
};
use std::collections::BTreeSet;
use strongroom_primitives::{Amount, ClientId, UserId, WalletId, reasons};

#[test]
fn a_token_is_paid_only_while_it_is_admitted_and_not_closed() {
    let mut input = TestTransfer::new();
    let mut open = policy([]);
    input.intent.asset = admit(&mut open, "usdc", "0xab");
    input.intent.network = input.intent.asset.network();
    input.intent.destination = address("0xexchange");
    input.passes(&open);
    input.is_refused(&policy([]), "permit");
    let mut closed = open.clone();
    closed.tokens.0.get_mut(&input.intent.asset).unwrap().closed = true;
    input.is_refused(&closed, "permit");
}

#[test]
fn the_value_of_a_token_is_that_of_its_whole_units() {
    let mut input = TestTransfer::new();
    let value = RuleEffect::Velocity(Velocity {
        window_s: DAY,
        per: LimitPer::All,
        max: VelocityLimit::Value { minor_units: Amount::new(250) },
    });
    let mut limited = policy([rule("x-value", value)]);
    let usdc = admit(&mut limited, "usdc", "0xab");
    (input.intent.asset, input.intent.destination) = (usdc, address("0xexchange"));
    input.intent.network = usdc.network();
    // One dollar per token, which is a million base units.
    input.quote(usdc, 100, input.at);
    for (amount, passes) in [(2_500_000, true), (2_500_001, false)] {
        input.intent.amount = Amount::new(amount);
        assert_eq!(input.evaluate(&limited).allowed().is_ok(), passes, "{amount}");
    }
}

#[test]
fn an_amount_has_no_value_without_a_current_price() {
    let policy = policy([]);
    let mut input = TestTransfer::new();
    let worth = |input: &TestTransfer, at| {
        let worth = policy.fiat_value(LTC, Amount::new(150_000_000), &input.prices, at);
        worth.map(|priced| priced.value)
    };
    assert_eq!(worth(&input, input.at), None);
    input.quote(LTC, 100, input.at);
    // The test policy accepts prices up to 600 seconds old.
    assert_eq!(worth(&input, input.at.plus_seconds(600)), Some(Amount::new(150)));
    assert_eq!(worth(&input, input.at.plus_seconds(601)), None);
}

#[test]
fn a_scope_applies_only_if_all_its_sets_match() {
    let input = TestTransfer::new();
    let forbid = |scope| policy([scoped("x-forbid", scope, RuleEffect::Forbid)]);
    let matching: [Scope; 7] = [
        Scope { assets: BTreeSet::from([LTC, ETH]), ..Scope::default() },
        Scope { wallets: BTreeSet::from([WalletId(id(3))]), ..Scope::default() },
        Scope { wallet_tiers: BTreeSet::from([Tier::Hot]), ..Scope::default() },
        Scope { clients: BTreeSet::from([ClientId(id(5))]), ..Scope::default() },
        Scope { destinations: BTreeSet::from([label("exchange")]), ..Scope::default() },
        Scope { initiators: BTreeSet::from([UserId(id(INITIATOR))]), ..Scope::default() },
        Scope {
            over: Some(Threshold::Amount { asset: LTC, units: Amount::new(99) }),
            ..Scope::default()
        },
    ];
    for scope in matching {
        input.is_refused(&forbid(scope.clone()), "x-forbid");
        input.passes(&forbid(Scope { assets: BTreeSet::from([ETH]), ..scope }));
    }
    for other in [
        Scope { wallets: BTreeSet::from([WalletId(id(4))]), ..Scope::default() },
        Scope { clients: BTreeSet::from([ClientId(id(6))]), ..Scope::default() },
        Scope { destinations: BTreeSet::from([label("bank")]), ..Scope::default() },
        Scope { initiators: BTreeSet::from([UserId(id(1))]), ..Scope::default() },
        Scope {
            over: Some(Threshold::Amount { asset: LTC, units: Amount::new(100) }),
            ..Scope::default()
        },
        Scope {
            over: Some(Threshold::Amount { asset: ETH, units: Amount::ZERO }),
            ..Scope::default()
        },
    ] {
        input.passes(&forbid(other));
    }
}

/// Fails closed: without a price, a rule with a value threshold denies the transfer.
#[test]
fn a_threshold_in_value_refuses_if_the_value_is_unknown() {
    let over = Some(Threshold::Value { minor_units: Amount::new(1) });
    let scope = Scope { over, ..Scope::default() };
    let above = policy([scoped("x-above", scope, Delay { seconds: 60 })]);
    let mut input = TestTransfer::new();
    input.is_refused(&above, "x-above");
    input.quote(LTC, 1, input.at);
    assert_eq!(input.evaluate(&above).delay_s, 0, "one cent is not above one cent");
    input.intent.amount = Amount::new(100_000_001);
    assert_eq!(input.evaluate(&above).delay_s, 60);
}

#[test]
fn every_verdict_records_its_reason() {
    let decision = TestTransfer::new().evaluate(&policy([]));
    assert_eq!(decision.policy_version, 3);
    let names: Vec<_> = decision.verdicts.iter().map(|verdict| verdict.rule.to_string()).collect();
    let expected = ["a-permit", "allowlist", "approvals", "b-desk", "c-fee", "maker_not_checker"];
    assert_eq!(names[..6], expected);
    assert_eq!(
        names[6..],
        ["max_fee", "permit"],
        "`d-gas` is for another network and has no verdict"
    );
    let recorded: Vec<_> = decision.verdicts.into_iter().map(|verdict| verdict.reason).collect();
    let expected = [
        reasons::permitted(),
        reasons::destination_allowlisted(&label("exchange")),
        reasons::total_approvals(2),
        reasons::requires_approvals(&[approvals_from(2, "desk")]),
        reasons::within_fee_limit(LTC.amount(Amount::new(10))),
        reasons::enough_other_approvers(),
        reasons::fee_limited(),
        reasons::permitted(),
    ];
    assert_eq!(recorded, expected);
}
