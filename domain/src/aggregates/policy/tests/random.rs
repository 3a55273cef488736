//! Proptest strategies for policies and transfers. They draw from small sets of values, so that
//! rules often apply and transfers often land exactly on a limit.

use super::{document::examples, inputs::*};
use crate::aggregates::policy::*;
use proptest::{
    collection::vec,
    prelude::*,
    sample::{select, subsequence},
};
use std::collections::BTreeSet;
use strongroom_primitives::{Amount, Timestamp};

fn requirement() -> impl Strategy<Value = Vec<Requirement>> {
    let maybe = |group: &'static str| {
        prop::option::of((1..4_u8).prop_map(move |m| approvals_from(m, group)))
    };
    (maybe("board"), maybe("desk")).prop_map(|(a, b)| a.into_iter().chain(b).collect())
}

fn tiers() -> impl Strategy<Value = Vec<ApprovalTier>> {
    let limits = subsequence(vec![50, 100, 150, 200], 1..=4);
    (limits, vec((requirement(), 0..3_u64), 4)).prop_map(|(limits, effects)| {
        let tiers = limits.into_iter().zip(effects);
        let tier = |(up_to, (require, delay_s))| {
            let up_to = Amount::new(up_to);
            ApprovalTier { up_to, require, delay_s }
        };
        tiers.map(tier).collect()
    })
}

fn max() -> impl Strategy<Value = VelocityLimit> {
    let amount = |units| VelocityLimit::Amount { asset: LTC, units: Amount::new(units) };
    prop_oneof![
        (0..500_u128).prop_map(amount),
        (0..500_u128).prop_map(|units| VelocityLimit::Value { minor_units: Amount::new(units) }),
        (0..5_u32).prop_map(|transfers| VelocityLimit::Count { transfers }),
    ]
}

fn effect() -> impl Strategy<Value = RuleEffect> {
    let assets = || prop_oneof![Just(LTC), Just(ETH)];
    let per = prop_oneof![Just(LimitPer::Wallet), Just(LimitPer::Destination), Just(LimitPer::All)];
    let measure = prop_oneof![
        Just(Measure::ReferenceValue),
        Just(Measure::AssetAmount(LTC)),
        Just(Measure::AssetAmount(ETH))
    ];
    let days = subsequence(Day::ALL.to_vec(), 1..=7).prop_map(BTreeSet::from_iter);
    let minutes = (0..4_u16, 0..4_u16).prop_filter("no empty window", |(from, to)| from != to);
    prop_oneof![
        2 => Just(RuleEffect::Permit),
        1 => Just(RuleEffect::Forbid),
        1 => (0..3_u64).prop_map(|days| RuleEffect::Allowlist(Allowlist { cooling_off_s: days * DAY })),
        3 => (measure, tiers()).prop_map(|(measure, tiers)| RuleEffect::Tiers(Tiers { measure, tiers })),
        3 => requirement().prop_filter("requires an approval", |require| !require.is_empty())
            .prop_map(|require| RuleEffect::Approvals(Approvals { require })),
        3 => (1..72_u64, per, max()).prop_map(|(hours, per, max)| RuleEffect::Velocity(Velocity {
            window_s: hours * 3_600, per, max,
        })),
        1 => (days, minutes).prop_map(|(days, (from, to))| RuleEffect::Hours(Hours {
            days, from_minute: from * 360, to_minute: to * 360,
        })),
        1 => (1..5_u64).prop_map(|seconds| RuleEffect::Delay(Delay { seconds })),
        2 => (assets(), 5..15_u128).prop_map(|(asset, max)| RuleEffect::MaxFee(MaxFee {
            asset, max: Amount::new(max),
        })),
        1 => (assets(), 1..200_u128).prop_map(|(asset, max)| max_balance(asset, max)),
        1 => (1..48_u64).prop_map(|hours| cleared(hours * 3_600)),
        1 => Just(RuleEffect::MakerNotChecker),
        // The documented examples cover every kind, so new kinds are included automatically.
        1 => select(examples()),
    ]
}

fn scope() -> impl Strategy<Value = Scope> {
    let assets = prop_oneof![
        4 => Just(BTreeSet::new()),
        2 => Just(BTreeSet::from([LTC])),
        1 => Just(BTreeSet::from([ETH])),
    ];
    let destinations = prop_oneof![
        5 => Just(BTreeSet::new()),
        1 => Just(BTreeSet::from([label("exchange")])),
        1 => Just(BTreeSet::from([label("bank")])),
    ];
    let over = prop_oneof![
        6 => Just(None),
        1 => (0..200_u128).prop_map(|units| {
            Some(Threshold::Amount { asset: LTC, units: Amount::new(units) })
        }),
        1 => (0..200_u128).prop_map(|minor| {
            Some(Threshold::Value { minor_units: Amount::new(minor) })
        }),
    ];
    (assets, destinations, over).prop_map(|(assets, destinations, over)| Scope {
        assets,
        destinations,
        over,
        ..Scope::default()
    })
}

/// A rule's scope and effect, without the scope conditions that its kind doesn't allow.
pub(in crate::aggregates::policy) fn body() -> impl Strategy<Value = (Scope, RuleEffect)> {
    (scope(), effect()).prop_map(|(mut scope, effect)| {
        if matches!(
            effect.kind(),
            EffectKind::Permit | EffectKind::MaxBalance | EffectKind::BookVelocity
        ) {
            scope.over = None;
        }
        if matches!(effect.kind(), EffectKind::MaxBalance | EffectKind::BookVelocity) {
            scope.destinations.clear();
        }
        (scope, effect)
    })
}

/// The base policy of [`inputs`](super::inputs), sometimes without its four rules, plus up to five
/// random rules.
pub(in crate::aggregates::policy) fn any_policy() -> impl Strategy<Value = Policy> {
    let based = prop_oneof![4 => Just(true), 1 => Just(false)];
    (based, vec(body(), 0..6)).prop_map(|(based, bodies)| {
        let rule = |(n, (scope, effect))| scoped(&format!("r-{n}"), scope, effect);
        let mut policy = policy(bodies.into_iter().enumerate().map(rule));
        if !based {
            policy.rules.drain(..4);
        }
        policy
    })
}

/// A transfer with a random history, whose amount is often exactly at a limit.
pub(in crate::aggregates::policy) fn any_input() -> impl Strategy<Value = TestTransfer> {
    let history = vec((0..96_u64, 0..150_u128, prop::option::of(0..150_u128)), 0..8);
    let amount = prop_oneof![Just(50), Just(100), Just(101), Just(150), Just(200), 1..250_u128];
    let transfer = (amount, 5..15_u128, 96..192_u64, any::<bool>(), any::<bool>());
    let quoted = prop::option::of(0..1_200_u64);
    (history, transfer, quoted, 1..10_u128).prop_map(
        |(mut history, (amount, fee, hours, bank, eth), quoted, initiator)| {
            let mut input = TestTransfer::new();
            input.at = at(hours * 3_600);
            input.initiator = strongroom_primitives::UserId(id(initiator));
            history.sort_unstable();
            for (n, (hour, amount, value)) in (100..).zip(history) {
                input.add_earlier_transfer(n, at(hour * 3_600), amount, value);
            }
            input.intent.amount = Amount::new(amount);
            input.intent.max_fee = Amount::new(fee);
            let to = if bank { "rltc1qbank" } else { "rltc1qexchange" };
            input.intent.destination = address(to);
            if eth {
                input.intent.asset = ETH;
                input.intent.network = input.intent.asset.network();
                input.intent.destination = address("0xexchange");
            }
            input.add_to_allowlist(LTC.network(), "rltc1qbank", at(80 * 3_600));
            input.add_to_allowlist(LTC.network(), Address::ANY, Timestamp::EPOCH);
            if let Some(age) = quoted {
                let then = Timestamp::from_micros(input.at.micros() - age * 1_000_000);
                // These prices make one base unit of either asset worth one cent.
                input.quote(LTC, 100_000_000, then);
                input.quote(ETH, 1_000_000_000_000_000_000, then);
            }
            input
        },
    )
}
