//! Tests of `Policy::check`, which rejects policies that are malformed, out of bounds or unsafe.
//!
//! Some tests also cover `Policy::tightens`: one security officer can enact a strictly safer change
//! alone, whereas any other change needs a quorum. Fixtures are in `policy/tests/inputs.rs`.

use crate::aggregates::{
    governance::TlsPublicKey,
    policy::{tests::inputs::*, *},
};
use strongroom_primitives::{Amount, ErrorCode, reason::ReasonParam};

/// A valid Ed25519 public key (RFC 8032, section 7.1, test 1).
fn key() -> Bytes {
    "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a".parse().expect("a key")
}

/// The base policy with a real key for its price source, so that it passes `check`.
fn valid_policy() -> Policy {
    let mut policy = policy([]);
    policy.prices.as_mut().expect("a source").key = key();
    policy
}

type Change = fn(&mut Policy);

fn tier(up_to: u128) -> ApprovalTier {
    ApprovalTier { up_to: Amount::new(up_to), require: vec![approvals_from(2, "desk")], delay_s: 0 }
}

fn add(policy: &mut Policy, effect: impl Into<RuleEffect>) {
    policy.rules.push(rule("x", effect));
}

fn add_tiers(policy: &mut Policy, tiers: Vec<ApprovalTier>) {
    add(policy, Tiers { measure: Measure::ReferenceValue, tiers });
}

fn velocity(policy: &mut Policy, window_s: u64, max: VelocityLimit) {
    add(policy, Velocity { window_s, per: LimitPer::All, max });
}

fn hours(policy: &mut Policy, days: &[Day], from_minute: u16, to_minute: u16) {
    let days = days.iter().copied().collect();
    add(policy, Hours { days, from_minute, to_minute });
}

/// A scope that matches transfers worth more than `minor` cents.
fn above(minor: u128) -> Scope {
    let over = Some(Threshold::Value { minor_units: Amount::new(minor) });
    Scope { over, ..Scope::default() }
}

/// A velocity limit of one transfer, of any amount.
const ONE: VelocityLimit = VelocityLimit::Count { transfers: 1 };

#[test]
fn a_policy_too_large_for_a_log_entry_is_refused() {
    let with = |destinations: u32| {
        let mut policy = valid_policy();
        policy.destinations.extend((0..destinations).map(|n| Destination {
            network: LTC.network(),
            address: address(&format!("rltc1q{n:038}")),
            label: label(&format!("payee-{n}")),
            calls: Vec::new(),
        }));
        policy.check().map_err(|refusal| refusal.reason)
    };
    assert_eq!(with(8_000), Ok(()));
    let reason = with(12_000).unwrap_err();
    assert_eq!(reason.code(), "policy_too_large");
    assert_eq!(reason.param("max_bytes"), Some(&ReasonParam::Number(1_000_000)));
}

#[test]
fn tokens_have_distinct_contracts_and_are_not_the_native_asset() {
    let mut policy = valid_policy();
    let usdc = admit(&mut policy, "usdc", "0xab");
    assert_eq!(policy.check(), Ok(()));
    let refused = |policy: &Policy| policy.check().map_err(|refusal| refusal.code);
    let mut twice = policy.clone();
    admit(&mut twice, "usdt", "0xAB");
    assert_eq!(refused(&twice), Err(ErrorCode::PolicyInvalid));
    let mut native = policy.clone();
    let token = native.tokens.0.remove(&usdc).expect("admitted");
    native.tokens.0.insert(ETH, token.clone());
    assert_eq!(refused(&native), Err(ErrorCode::PolicyInvalid));
    // The same contract address on another network is a different token.
    policy.tokens.0.insert("polygon/usdc".parse().expect("an asset"), token);
    assert_eq!(policy.check(), Ok(()));
}

/// An NFT collection must have 0 decimals. Neither the token list nor a rule can name a single
/// item.
#[test]
fn a_collection_is_admitted_as_a_whole() {
    let mut policy = valid_policy();
    let bayc = admit(&mut policy, "bayc", "0xab");
    let mut change = |change: &dyn Fn(&mut strongroom_primitives::Token)| {
        change(policy.tokens.0.get_mut(&bayc).expect("admitted"));
        policy.check().is_ok()
    };
    assert!(!change(&|token| token.id = "erc721:0xab".parse().expect("an id")), "6 decimals");
    assert!(change(&|token| token.decimals = 0));
    let item: strongroom_primitives::Asset = format!("{bayc}#7").parse().expect("an item");
    let mut with_item = policy.clone();
    let token = with_item.tokens.0.remove(&bayc).expect("admitted");
    with_item.tokens.0.insert(item, token);
    assert!(with_item.check().is_err());
    let about = |asset: strongroom_primitives::Asset| {
        let over = Threshold::Amount { asset, units: Amount::new(1) };
        [
            Scope { assets: [asset].into(), ..Scope::default() },
            Scope { over: Some(over), ..Scope::default() },
        ]
    };
    for (asset, expected) in [(bayc, true), (item, false)] {
        for scope in about(asset) {
            let mut with_rule = policy.clone();
            with_rule.rules.push(scoped("x", scope, RuleEffect::Forbid));
            assert_eq!(with_rule.check().is_ok(), expected, "{asset}");
        }
    }
}

#[test]
fn an_officer_can_only_close_a_token() {
    let mut old = valid_policy();
    let usdc = admit(&mut old, "usdc", "0xab");
    let after = |change: &dyn Fn(&mut strongroom_primitives::Token)| {
        let mut next = old.clone();
        change(next.tokens.0.get_mut(&usdc).expect("admitted"));
        next.tightens(&old).is_ok()
    };
    assert!(after(&|token| token.closed = true));
    assert!(!after(&|token| token.min_sweep = Amount::ZERO));
    assert!(!after(&|token| token.decimals = 7));
    assert!(!after(&|token| token.id = "erc20:0xcd".parse().expect("an id")));
    let gone = valid_policy();
    assert!(gone.tightens(&old).is_err(), "only a quorum removes one");
    assert!(old.tightens(&gone).is_err(), "only a quorum admits one");
}

/// The wildcard destination `any` requires a velocity limit on the network's total amount or value,
/// over at least an hour.
#[test]
fn the_wildcard_destination_requires_a_velocity_limit() {
    let allows_over =
        |window_s, network: Network, (limited, per, max): (Network, LimitPer, VelocityLimit)| {
            let mut policy = valid_policy();
            let address = address("any");
            let label = label("any-payee");
            policy.destinations.push(Destination { network, address, label, calls: Vec::new() });
            let scope = Scope { networks: [limited].into(), ..Scope::default() };
            policy.rules.push(scoped("x", scope, Velocity { window_s, per, max }));
            policy.check().is_ok()
        };
    let allows = |network, limit| allows_over(DAY, network, limit);
    let ours = Network::LIGHTNING;
    let sum = VelocityLimit::Amount { asset: ours.native_asset(), units: Amount::new(1) };
    let value = VelocityLimit::Value { minor_units: Amount::new(1) };
    assert!(
        allows(ours, (ours, LimitPer::Wallet, sum)) && allows(ours, (ours, LimitPer::All, value))
    );
    assert!(!allows(ours, (Network::BITCOIN, LimitPer::Wallet, sum)), "limited elsewhere");
    assert!(
        !allows(ours, (ours, LimitPer::Destination, sum)),
        "the limit resets for each destination"
    );
    assert!(!allows(ours, (ours, LimitPer::Wallet, ONE)), "a count doesn't limit the amount");
    assert!(!allows_over(60, ours, (ours, LimitPer::Wallet, sum)), "the window is too short");
    assert!(allows(LTC.network(), (LTC.network(), LimitPer::Wallet, value)));
    assert!(!allows(LTC.network(), (ours, LimitPer::Wallet, value)), "limited elsewhere");
}

#[test]
fn an_officer_can_lower_but_not_raise_the_gas_station_budget() {
    let with = |account: u128, max_fee: u128, per_day: u128| {
        let max_fee = Amount::new(max_fee);
        let per_day = Amount::new(per_day);
        let mut policy = valid_policy();
        policy.gas_station = [(
            ETH.network(),
            GasStation { account: AccountId(id(account)), max_fee, per_day, node: None },
        )]
        .into();
        policy
    };
    let old = with(1, 10, 100);
    assert_eq!(old.check(), Ok(()));
    for wrong in [with(1, 0, 100), with(1, 101, 100)] {
        assert!(wrong.check().is_err());
    }
    assert_eq!(with(1, 9, 90).tightens(&old), Ok(()));
    assert_eq!(valid_policy().tightens(&old), Ok(()));
    for looser in [with(2, 10, 100), with(1, 11, 100), with(1, 10, 101)] {
        assert!(looser.tightens(&old).is_err());
    }
    assert!(old.tightens(&valid_policy()).is_err());
}

#[test]
fn an_officer_can_only_remove_peers_of_the_lightning_node() {
    let with = |funding: &str, peers: &[&str]| {
        let account = AccountId(id(1));
        let max_fee = Amount::new(10);
        let per_day = Amount::new(100);
        let peers = peers.iter().map(|peer| address(peer)).collect();
        let gate_key = TlsPublicKey([1; 32]);
        let node =
            Some(OwnNode { id: address("02ours"), gate_key, funding: address(funding), peers });
        let mut policy = valid_policy();
        policy.gas_station =
            [(Network::LIGHTNING, GasStation { account, max_fee, per_day, node })].into();
        policy
    };
    let old = with("bc1qours", &["02aa", "02bb"]);
    assert_eq!(with("bc1qours", &["02aa"]).tightens(&old), Ok(()));
    for looser in [valid_policy(), with("bc1qother", &["02aa"]), with("bc1qours", &["02cc"])] {
        assert!(looser.tightens(&old).is_err());
    }
    let changes: [fn(&mut OwnNode); 2] =
        [|node| node.id = address("02other"), |node| node.gate_key = TlsPublicKey([2; 32])];
    for change in changes {
        let mut other = old.clone();
        change(other.gas_station.get_mut(&Network::LIGHTNING).unwrap().node.as_mut().unwrap());
        assert!(other.tightens(&old).is_err());
    }
}

#[test]
fn values_exactly_at_a_limit_are_allowed() {
    let changes: [Change; 15] = [
        |_| (),
        |p| {
            p.offline_sessions =
                Some(OfflineSessionLimits { max_age_s: 3_600, transfer_lifetime_s: 60 });
        },
        |p| {
            p.offline_sessions =
                Some(OfflineSessionLimits { max_age_s: 604_800, transfer_lifetime_s: MAX_WAIT_S });
        },
        |p| p.reserves_every_s = Some(MIN_EPOCH_S),
        |p| p.rules.clear(),
        |p| p.proposal_lifetime_s = 60,
        |p| p.proposal_lifetime_s = MAX_WAIT_S,
        |p| p.prices.as_mut().expect("a source").max_age_s = MAX_PRICE_S,
        |p| velocity(p, MAX_WINDOW_S, ONE),
        |p| velocity(p, 3_600, ONE),
        |p| add(p, cleared(MAX_SCREENING_AGE_S)),
        |p| add(p, Allowlist { cooling_off_s: MAX_WAIT_S }),
        |p| hours(p, &[Day::Monday], 1_439, 1_440),
        |p| add_tiers(p, (1..=64).map(tier).collect()),
        |p| p.rules.push(scoped("x", above(1), RuleEffect::Forbid)),
    ];
    for (n, change) in changes.iter().enumerate() {
        let mut policy = valid_policy();
        change(&mut policy);
        assert_eq!(policy.check(), Ok(()), "change {n}");
    }
}

#[test]
fn values_beyond_a_limit_are_refused() {
    let changes: [Change; 38] = [
        |p| {
            p.offline_sessions =
                Some(OfflineSessionLimits { max_age_s: 3_599, ..OfflineSessionLimits::DEFAULT });
        },
        |p| {
            p.offline_sessions =
                Some(OfflineSessionLimits { max_age_s: 604_801, ..OfflineSessionLimits::DEFAULT });
        },
        |p| {
            p.offline_sessions = Some(OfflineSessionLimits {
                transfer_lifetime_s: 59,
                ..OfflineSessionLimits::DEFAULT
            });
        },
        |p| {
            let transfer_lifetime_s = MAX_WAIT_S + 1;
            p.offline_sessions =
                Some(OfflineSessionLimits { transfer_lifetime_s, ..OfflineSessionLimits::DEFAULT });
        },
        |p| p.reserves_every_s = Some(MIN_EPOCH_S - 1),
        |p| p.proposal_lifetime_s = 59,
        |p| p.proposal_lifetime_s = MAX_WAIT_S + 1,
        |p| p.confirmations.extend([(LTC.network(), 0)]),
        |p| p.finalized_after.extend([(LTC.network(), 5)]),
        |p| p.finalized_after.extend([(Network::BITCOIN, 100)]),
        |p| p.confirmations.extend([(Network::LIGHTNING, 2)]),
        |p| p.destinations.push(p.destinations[0].clone()),
        |p| p.destinations[1].label = label("exchange"),
        |p| p.prices.as_mut().expect("a source").key = Bytes(vec![7; 31]),
        |p| p.prices.as_mut().expect("a source").max_age_s = 0,
        |p| p.prices.as_mut().expect("a source").max_age_s = MAX_PRICE_S + 1,
        |p| p.rules.push(p.rules[0].clone()),
        |p| p.rules.push(rule("permit", RuleEffect::Permit)),
        |p| p.rules.push(rule("maker_not_checker", RuleEffect::Forbid)),
        |p| p.rules.push(scoped("x", above(1), RuleEffect::Permit)),
        |p| velocity(p, 3_599, ONE),
        |p| velocity(p, MAX_WINDOW_S + 1, ONE),
        |p| velocity(p, DAY, VelocityLimit::Amount { asset: LTC, units: Amount::new(u128::MAX) }),
        |p| add(p, Allowlist { cooling_off_s: MAX_WAIT_S + 1 }),
        |p| add(p, cleared(59)),
        |p| add(p, cleared(MAX_SCREENING_AGE_S + 1)),
        |p| hours(p, &[], 0, 1),
        |p| hours(p, &[Day::Monday], 1_440, 1),
        |p| hours(p, &[Day::Monday], 0, 1_441),
        |p| hours(p, &[Day::Monday], 60, 60),
        |p| add_tiers(p, Vec::new()),
        |p| add_tiers(p, (1..=65).map(tier).collect()),
        |p| add_tiers(p, vec![tier(2), tier(1)]),
        |p| add_tiers(p, vec![tier(1), tier(1)]),
        |p| add(p, Approvals { require: Vec::new() }),
        |p| add(p, Approvals { require: vec![approvals_from(0, "desk")] }),
        |p| add(p, Approvals { require: vec![approvals_from(11, "desk")] }),
        |p| {
            add(
                p,
                Approvals { require: vec![approvals_from(1, "desk"), approvals_from(2, "desk")] },
            );
        },
    ];
    for (n, change) in changes.iter().enumerate() {
        let mut policy = valid_policy();
        change(&mut policy);
        assert_eq!(
            policy.check().map_err(|refusal| refusal.code),
            Err(ErrorCode::PolicyInvalid),
            "{n}"
        );
    }
}

#[test]
fn a_value_based_rule_needs_a_price_source() {
    let value = VelocityLimit::Value { minor_units: Amount::new(1) };
    let effects = [
        (above(1), RuleEffect::Forbid),
        (
            Scope::default(),
            RuleEffect::Tiers(Tiers { measure: Measure::ReferenceValue, tiers: vec![tier(1)] }),
        ),
        (
            Scope::default(),
            RuleEffect::Velocity(Velocity { window_s: DAY, per: LimitPer::All, max: value }),
        ),
    ];
    for (scope, effect) in effects {
        let mut policy = valid_policy();
        policy.rules.push(scoped("x", scope, effect));
        assert_eq!(policy.check(), Ok(()));
        policy.prices = None;
        assert!(policy.check().is_err(), "{policy:?}");
    }
}

#[test]
fn a_policy_is_stored_without_defaults_and_read_back_the_same() {
    let json = serde_json::to_string(&valid_policy()).expect("JSON");
    assert!(json.contains(r#"{"id":"a-permit","effect":"permit"}"#), "{json}");
    assert_eq!(serde_json::from_str::<Policy>(&json).expect("a policy"), valid_policy());
    let unknown = json.replacen(r#""effect":"permit""#, r#""effect":"permit","more":1"#, 1);
    assert!(serde_json::from_str::<Policy>(&unknown).is_err());
    let inside = r#"{"allowlist":{"cooling_off_s":1,"more":1}}"#;
    assert!(serde_json::from_str::<RuleEffect>(inside).is_err());
}

#[test]
fn observers_can_be_required_only_on_admitted_networks_that_they_can_see() {
    for (network, count, is_valid) in [
        (LTC.network(), 1, true),
        (LTC.network(), MAX_OBSERVERS, true),
        (LTC.network(), 0, false),
        (LTC.network(), 10, false),
        (Network::BITCOIN, 1, false),
        (Network::LIGHTNING, 1, false),
    ] {
        let mut policy = policy([]);
        policy.confirmations.extend([(LTC.network(), 1), (Network::LIGHTNING, 1)]);
        policy.observers.insert(network, count);
        assert_eq!(policy.check_observers().is_ok(), is_valid, "{count} on {network}");
    }
}
