//! Tests of `Policy::tightens`, which decides whether one security officer may enact a policy
//! change without a quorum. The new policy must allow nothing that the old one refused, and require
//! at least the same approvals and delay.
//!
//! Fixtures are in `policy/tests/inputs.rs`.

use crate::aggregates::policy::{
    tests::{inputs::*, random::*},
    *,
};
use proptest::prelude::*;
use std::collections::BTreeSet;
use strongroom_primitives::{Amount, WalletId};

/// The policy in force, which the tests modify.
fn old() -> Policy {
    let days = BTreeSet::from([Day::Monday, Day::Tuesday]);
    let tiers = [(100, 2, 0), (200, 3, 60)].map(|(up_to, m, delay_s)| ApprovalTier {
        up_to: Amount::new(up_to),
        require: vec![approvals_from(m, "board")],
        delay_s,
    });
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(500) };
    let mut policy = policy([
        rule("h-hours", Hours { days, from_minute: 0, to_minute: 600 }),
        rule("i-day", Velocity { window_s: DAY, per: LimitPer::All, max }),
        rule("j-tiers", Tiers { measure: Measure::AssetAmount(LTC), tiers: tiers.into() }),
        rule("k-cool", Allowlist { cooling_off_s: 60 }),
        rule("l-cleared", cleared(3_600)),
    ]);
    policy.reserves_every_s = Some(DAY);
    policy.book_transfers = vec![approvals_from(3, "desk")];
    policy
}

type Change = fn(&mut Policy);

/// Replaces the effect of the rule `id`.
fn set_effect(policy: &mut Policy, id: &str, new: impl Into<RuleEffect>) {
    let rule = policy.rules.iter_mut().find(|rule| rule.id == label(id)).expect("a rule");
    rule.effect = new.into();
}

/// Replaces the velocity limit.
fn max(policy: &mut Policy, units: u128, window_s: u64) {
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(units) };
    set_effect(policy, "i-day", Velocity { window_s, per: LimitPer::All, max });
}

/// Replaces the permitted hours.
fn hours(policy: &mut Policy, days: &[Day], from_minute: u16, to_minute: u16) {
    let days = days.iter().copied().collect();
    set_effect(policy, "h-hours", Hours { days, from_minute, to_minute });
}

/// Applies `change` to the approval tiers.
fn edit_tiers(policy: &mut Policy, change: impl FnOnce(&mut Vec<ApprovalTier>)) {
    let rule = policy.rules.iter_mut().find(|rule| rule.id == label("j-tiers"));
    match rule.map(|rule| &mut rule.effect) {
        Some(RuleEffect::Tiers(Tiers { tiers, .. })) => change(tiers),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_policy_with_any_stricter_part_is_tighter() {
    let changes: [Change; 25] = [
        |_| (),
        |p| p.book_transfers.clear(),
        |p| p.book_transfers = vec![approvals_from(4, "desk")],
        |p| p.book_transfers.push(approvals_from(1, "board")),
        |p| p.offline_sessions = Some(OfflineSessionLimits::DEFAULT),
        |p| {
            p.offline_sessions =
                Some(OfflineSessionLimits { max_age_s: 3_600, transfer_lifetime_s: 60 });
        },
        |p| p.reserves_every_s = Some(DAY - 1),
        |p| drop(p.destinations.pop()),
        |p| p.prices.as_mut().expect("a source").max_age_s = 1,
        |p| p.confirmations.extend([(LTC.network(), 7)]),
        |p| p.finalized_after.extend([(LTC.network(), 101)]),
        |p| p.rules.push(rule("z-no", RuleEffect::Forbid)),
        |p| p.rules.push(rule("z-more", Approvals { require: vec![approvals_from(1, "board")] })),
        |p| p.rules.push(max_fee("z-fee", LTC, 5)),
        |p| p.rules.retain(|rule| rule.id != label("a-permit")),
        |p| {
            set_effect(
                p,
                "b-desk",
                Approvals { require: vec![approvals_from(3, "desk"), approvals_from(1, "board")] },
            );
        },
        |p| set_effect(p, "c-fee", MaxFee { asset: LTC, max: Amount::new(9) }),
        |p| max(p, 499, DAY),
        |p| max(p, 500, 2 * DAY),
        |p| hours(p, &[Day::Monday], 60, 120),
        |p| edit_tiers(p, |tiers| drop(tiers.pop())),
        |p| edit_tiers(p, |tiers| tiers[0].up_to = Amount::new(50)),
        |p| edit_tiers(p, |tiers| tiers[0].delay_s = 1),
        |p| set_effect(p, "l-cleared", cleared(60)),
        |p| p.rules.reverse(),
    ];
    for (n, change) in changes.iter().enumerate() {
        let mut new = old();
        change(&mut new);
        assert_eq!(new.tightens(&old()), Ok(()), "change {n}");
    }
}

#[test]
fn a_policy_with_any_looser_part_is_not_tighter() {
    let changes: [Change; 30] = [
        |p| p.book_transfers = vec![approvals_from(2, "desk")],
        |p| p.book_transfers = vec![approvals_from(4, "board")],
        |p| {
            p.offline_sessions =
                Some(OfflineSessionLimits { max_age_s: 86_401, ..OfflineSessionLimits::DEFAULT });
        },
        |p| {
            p.offline_sessions = Some(OfflineSessionLimits {
                transfer_lifetime_s: 1_209_601,
                ..OfflineSessionLimits::DEFAULT
            });
        },
        |p| p.reserves_every_s = Some(DAY + 1),
        |p| p.reserves_every_s = None,
        |p| p.destinations[0].address = address("rltc1qthief"),
        |p| p.destinations[0].label = label("other"),
        |p| p.proposal_lifetime_s += 1,
        |p| p.proposal_lifetime_s -= 1,
        |p| p.prices.as_mut().expect("a source").max_age_s += 1,
        |p| p.prices.as_mut().expect("a source").key = Bytes(vec![8; 32]),
        |p| p.prices = None,
        |p| p.confirmations.extend([(LTC.network(), 5)]),
        |p| p.finalized_after.extend([(LTC.network(), 99)]),
        |p| p.confirmations.clear(),
        |p| p.rules.push(rule("z-permit", RuleEffect::Permit)),
        |p| p.rules.push(max_fee("z-fee", Network::BITCOIN.native_asset(), 5)),
        |p| p.rules.retain(|rule| rule.id != label("i-day")),
        |p| p.rules[0].scope.assets = BTreeSet::from([LTC]),
        |p| {
            set_effect(
                p,
                "b-desk",
                Approvals { require: vec![approvals_from(1, "desk"), approvals_from(3, "board")] },
            );
        },
        |p| set_effect(p, "b-desk", Approvals { require: vec![approvals_from(4, "board")] }),
        |p| set_effect(p, "c-fee", MaxFee { asset: LTC, max: Amount::new(11) }),
        |p| set_effect(p, "c-fee", MaxFee { asset: ETH, max: Amount::new(1) }),
        |p| max(p, 501, DAY),
        |p| max(p, 500, DAY - 1),
        |p| hours(p, &[Day::Monday], 599, 601),
        |p| edit_tiers(p, |tiers| tiers[1].up_to = Amount::new(201)),
        |p| edit_tiers(p, |tiers| tiers[0].up_to = Amount::new(101)),
        |p| set_effect(p, "k-cool", Allowlist { cooling_off_s: 59 }),
    ];
    for (n, change) in changes.iter().enumerate() {
        let mut new = old();
        change(&mut new);
        assert!(new.tightens(&old()).is_err(), "change {n}");
    }
}

/// A transfer without a valid quorum is refused, so a rule that supplies one would let it pass.
#[test]
fn supplying_a_missing_quorum_is_not_tighter() {
    let mut no_quorum = old();
    no_quorum.rules.retain(|rule| rule.id != label("b-desk") && rule.id != label("j-tiers"));
    let mut requires_two = no_quorum.clone();
    requires_two.rules.push(rule("z-asks", Approvals { require: vec![approvals_from(2, "desk")] }));
    assert!(requires_two.tightens(&no_quorum).is_err());
    let mut requires_one = no_quorum;
    requires_one.rules.push(rule("z-asks", Approvals { require: vec![approvals_from(1, "desk")] }));
    assert!(requires_two.tightens(&requires_one).is_err());
}

#[test]
fn only_a_quorum_allows_book_transfers() {
    let without_book_transfers = Policy { book_transfers: Vec::new(), ..old() };
    assert!(old().tightens(&without_book_transfers).is_err());
}

/// The wildcard destination, which matches every address not otherwise listed.
fn wildcard_destination() -> Destination {
    let address = address(Address::ANY);
    Destination { network: LTC.network(), address, label: label("any-payee"), calls: Vec::new() }
}

/// Removing an allowlist entry also removes its label. If the address can still be paid (through
/// the wildcard, or as our own wallet), it would escape the rules that select that label.
#[test]
fn removing_a_destination_that_stays_payable_is_not_tighter() {
    let removed = |old: &Policy| {
        let mut new = old.clone();
        new.destinations.remove(0);
        new.tightens(old)
    };
    let mut with_wildcard = old();
    assert_eq!(removed(&with_wildcard), Ok(()));
    with_wildcard.destinations.push(wildcard_destination());
    assert!(removed(&with_wildcard).is_err());
    for name in ["exchange", "allowlisted"] {
        let scope = Scope { destinations: [label(name)].into(), ..Scope::default() };
        let named = policy([scoped("z-no", scope, RuleEffect::Forbid)]);
        assert!(removed(&named).is_err(), "our own wallets can be paid without the allowlist");
    }
}

/// `min_sweep` determines how much a key rotation leaves in the old wallet, from which it can still
/// be withdrawn, so one officer must not change it.
#[test]
fn the_min_sweep_of_a_token_changes_by_a_quorum() {
    let mut old = policy([]);
    let token = admit(&mut old, "usdc", "0xab");
    for (min_sweep, closed, is_tighter) in [(1, true, true), (2, false, false)] {
        let mut new = old.clone();
        let changed = new.tokens.0.get_mut(&token).expect("admitted");
        changed.min_sweep = Amount::new(min_sweep);
        changed.closed = closed;
        assert_eq!(new.tightens(&old).is_ok(), is_tighter, "{min_sweep}");
    }
}

/// A rule with a value threshold refuses every transfer whose value is unknown, so removing it
/// loosens the policy even if its effect is redundant.
#[test]
fn removing_a_rule_with_a_value_threshold_is_not_tighter() {
    let over = Some(Threshold::Value { minor_units: Amount::new(1) });
    let scope = Scope { over, ..Scope::default() };
    let above = policy([scoped("z-above", scope, RuleEffect::MakerNotChecker)]);
    assert!(policy([]).tightens(&above).is_err());
    let plain = policy([rule("z-plain", RuleEffect::MakerNotChecker)]);
    assert_eq!(policy([]).tightens(&plain), Ok(()));
}

#[test]
fn a_tighter_max_balance_keeps_its_colder_wallet() {
    let max_balance = |max, n| {
        let [max, keep, low] = [max, 50, 0].map(Amount::new);
        let max_balance = MaxBalance { asset: LTC, max, keep, low, colder: WalletId(id(n)) };
        policy([rule("z-most", max_balance)])
    };
    assert_eq!(max_balance(99, 40).tightens(&max_balance(100, 40)), Ok(()));
    assert!(max_balance(101, 40).tightens(&max_balance(100, 40)).is_err());
    assert!(max_balance(99, 41).tightens(&max_balance(100, 40)).is_err());
}

/// A compromised server can tighten the policy in an officer's name, and must not be able to choose
/// where excess funds go.
#[test]
fn a_new_max_balance_needs_a_quorum_because_it_moves_funds() {
    assert!(policy([rule("z-most", max_balance(LTC, 100))]).tightens(&policy([])).is_err());
}

/// A random policy and a random edit of it, which may or may not be tighter.
fn changed() -> impl Strategy<Value = (Policy, Policy)> {
    let edits = prop::collection::vec((0..12_usize, 0..4_u8, body()), 1..4);
    let removed = prop::option::of(0..3_usize);
    (any_policy(), edits, any::<bool>(), removed).prop_map(
        |(mut old, edits, with_wildcard, removed)| {
            if with_wildcard {
                old.destinations.push(wildcard_destination());
            }
            let mut new = old.clone();
            if let Some(removed) = removed {
                new.destinations.remove(removed);
            }
            for (n, (at, how, (scope, effect))) in edits.into_iter().enumerate() {
                let at = at.checked_rem(new.rules.len()).unwrap_or_default();
                match (how, new.rules.get_mut(at)) {
                    (0, Some(_)) => drop(new.rules.remove(at)),
                    (1, Some(rule)) if rule.effect.kind() == effect.kind() => rule.effect = effect,
                    (2, Some(rule)) => shrink(&mut rule.effect),
                    _ => new.rules.push(scoped(&format!("s-{n}"), scope, effect)),
                }
            }
            (old, new)
        },
    )
}

/// Makes an effect slightly stricter. Kinds not listed stay unchanged.
#[expect(clippy::wildcard_enum_match_arm, reason = "new kinds needn't be here")]
fn shrink(effect: &mut RuleEffect) {
    let less = |amount: &mut Amount| *amount = Amount::new(amount.units().saturating_sub(20));
    match effect {
        RuleEffect::Velocity(Velocity { max: VelocityLimit::Amount { units, .. }, .. }) => {
            less(units);
        }
        RuleEffect::Velocity(Velocity { max: VelocityLimit::Value { minor_units }, .. }) => {
            less(minor_units);
        }
        RuleEffect::MaxFee(MaxFee { max, .. }) | RuleEffect::MaxBalance(MaxBalance { max, .. }) => {
            less(max);
        }
        RuleEffect::Approvals(Approvals { require }) => {
            for requirement in require {
                requirement.approvals += 1;
            }
        }
        RuleEffect::Tiers(Tiers { tiers, .. }) => {
            for requirement in tiers.iter_mut().flat_map(|tier| &mut tier.require) {
                requirement.approvals += 1;
            }
        }
        RuleEffect::Delay(Delay { seconds }) => *seconds += 1,
        RuleEffect::Velocity(Velocity { max: VelocityLimit::Count { transfers }, .. }) => {
            *transfers = transfers.saturating_sub(1);
        }
        RuleEffect::Allowlist(Allowlist { cooling_off_s }) => *cooling_off_s += 1,
        RuleEffect::Cleared(Cleared { max_age_s, .. }) => *max_age_s /= 2,
        _ => {}
    }
}

#[test]
fn rotation_after_a_compromise_is_stricter_than_a_refresh() {
    let with = |response| {
        let mut next = policy([rule("x-stolen", Compromise { response })]);
        next.version += 1;
        next
    };
    let none = policy([]);
    let refresh = with(OnCompromise::Refresh);
    let rotate = with(OnCompromise::Rotate);
    for (new, old, tighter) in [
        (&rotate, &refresh, true),
        (&refresh, &rotate, false),
        (&rotate, &none, true),
        (&none, &rotate, false),
    ] {
        assert_eq!(new.tightens(old).is_ok(), tighter, "{new:?} after {old:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 768, failure_persistence: None, ..ProptestConfig::default()
    })]

    #[test]
    fn a_tighter_policy_allows_nothing_more(
        (old, new) in changed(),
        inputs in prop::collection::vec(any_input(), 8),
    ) {
        if new.tightens(&old).is_ok() {
            for input in inputs {
                let (was, now) = (input.evaluate(&old), input.evaluate(&new));
                prop_assert!(
                    was.allowed().is_ok() || now.allowed().is_err(),
                    "{old:#?}\n{new:#?}\n{was:#?}\n{now:#?}"
                );
                if now.allowed().is_ok() {
                    prop_assert!(now.delay_s >= was.delay_s);
                    for part in &was.quorums.0 {
                        let kept = now.quorums.0.iter().any(|more| {
                            more.group == part.group && more.approvals >= part.approvals
                        });
                        prop_assert!(kept);
                    }
                }
            }
        }
    }
}

#[test]
fn one_officer_can_require_more_observers_but_not_fewer() {
    let requiring = |network, count| Policy { observers: [(network, count)].into(), ..policy([]) };
    let (here, elsewhere) = (LTC.network(), ETH.network());
    let two_observers = requiring(here, 2);
    assert_eq!(two_observers.tightens(&policy([])), Ok(()));
    assert_eq!(requiring(here, 3).tightens(&two_observers), Ok(()));
    for weaker in [requiring(here, 1), requiring(elsewhere, 3), policy([])] {
        assert!(weaker.tightens(&two_observers).is_err(), "{weaker:?}");
    }
}

/// Adding compliance settings enables the compliance server. Under a screening rule, it could clear
/// transfers that needed a human before.
#[test]
fn one_officer_can_add_sanctions_lists_unless_a_rule_requires_screening() {
    for (before, is_tighter) in
        [(policy([]), true), (policy([rule("x-checked", cleared(DAY))]), false)]
    {
        let compliance = Some(ComplianceRules {
            lists: ListRules { need: [].into(), max_age_s: 3_600, names_at: 92 },
            keep_years: KeepYears::EU,
            services: [].into(),
            clients: None,
            travel_rule: None,
            sample: None,
        });
        let after = Policy { compliance, ..before.clone() };
        assert_eq!(after.tightens(&before).is_ok(), is_tighter);
    }
}

/// `without_unlisted_labels` removes the label from permits, and drops a permit that selected
/// nothing else.
#[test]
fn removing_a_destination_removes_its_label_from_permits() {
    let only = |labels: &[&str]| Scope {
        destinations: labels.iter().map(|name| label(name)).collect(),
        ..Scope::default()
    };
    let mut old = policy([
        scoped("y-both", only(&["exchange", "bank"]), RuleEffect::Permit),
        scoped("z-one", only(&["bank"]), RuleEffect::Permit),
    ]);
    old.prices = None;
    let mut new = old.clone();
    new.destinations.retain(|destination| destination.label != label("bank"));
    assert!(new.check().is_err());
    new.rules = new.without_unlisted_labels(&new.rules);
    assert_eq!((new.check(), new.tightens(&old)), (Ok(()), Ok(())));
    assert_eq!(new.rules.last(), Some(&scoped("y-both", only(&["exchange"]), RuleEffect::Permit)));
    // An empty set selects every destination.
    new.rules.push(scoped("z-one", only(&[]), RuleEffect::Permit));
    assert!(new.tightens(&old).is_err());
}
