//! Tests of the policy linter, which warns about policies that are valid but probably mistaken:
//! rules that never fire, contradictions, look-alike tokens, and *holes* (missing limits or
//! checks).
//!
//! An *observer* independently attests to what happened on a chain. Fixtures are in
//! `policy/tests/inputs.rs`.

use crate::aggregates::{
    keys::key::Protocol,
    ledger::wallet::Tier,
    policy::{tests::inputs::*, *},
};
use std::collections::BTreeSet;
use strongroom_primitives::{Amount, Network, WalletId, reasons};

/// A policy with no findings, which permits only LTC and limits it in every way, plus the rules in
/// `more`.
fn clean(more: impl IntoIterator<Item = PolicyRule>) -> Policy {
    let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(500) };
    let tiers = vec![ApprovalTier {
        up_to: Amount::new(100),
        require: vec![approvals_from(2, "desk")],
        delay_s: 0,
    }];
    let mut policy = policy([
        rule("g-day", Velocity { window_s: DAY, per: LimitPer::All, max }),
        rule("h-tiers", Tiers { measure: Measure::AssetAmount(LTC), tiers }),
    ]);
    // Narrow the permit (rule 0) to LTC, and remove the Ethereum fee rule (rule 3), which could
    // then never fire.
    policy.rules[0].scope.assets = BTreeSet::from([LTC]);
    policy.rules.remove(3);
    policy.rules.extend(more);
    policy
}

/// Lints `policy`, and returns the rule and kind of each finding.
fn found(policy: &Policy) -> Vec<(String, FindingKind)> {
    let findings = lint(policy, &TestTransfer::new().groups);
    findings.into_iter().map(|finding| (finding.rule.to_string(), finding.kind)).collect()
}

/// Asserts that `policy` has exactly this one finding.
fn assert_finding(policy: &Policy, rule: &str, kind: FindingKind) {
    assert_eq!(found(policy), [(rule.to_owned(), kind)]);
}

fn only(asset: strongroom_primitives::Asset) -> Scope {
    Scope { assets: BTreeSet::from([asset]), ..Scope::default() }
}

#[test]
fn a_sound_policy_has_no_findings() {
    assert_eq!(found(&clean([])), []);
}

#[test]
fn tokens_whose_symbols_look_alike_are_found() {
    let mut policy = clean([]);
    for (symbol, contract) in [("usdc", "0x1"), ("usdce", "0x2"), ("dai", "0x3"), ("da1", "0x4")] {
        admit(&mut policy, symbol, contract);
    }
    let similar = |rule: &str| (rule.to_owned(), FindingKind::Similar);
    assert_eq!(found(&policy), ["token-da1", "token-dai", "token-usdce"].map(similar));
}

#[test]
fn a_rule_that_can_never_fire_is_found() {
    let unknown_label =
        Scope { destinations: BTreeSet::from([label("unknown")]), ..Scope::default() };
    let elsewhere = Scope { networks: BTreeSet::from([Network::ETHEREUM_DEV]), ..only(LTC) };
    for (scope, effect) in [
        (unknown_label, RuleEffect::Forbid),
        (elsewhere, RuleEffect::Forbid),
        (only(ETH), RuleEffect::Delay(Delay { seconds: 60 })),
        (only(LTC), max_balance(ETH, 1)),
        (only(LTC), RuleEffect::MaxFee(MaxFee { asset: ETH, max: Amount::new(1) })),
    ] {
        let policy = clean([scoped("x-never", scope, effect)]);
        assert_finding(&policy, "x-never", FindingKind::CanNeverFire);
    }
    let again = clean([scoped(
        "x-again",
        only(LTC),
        Approvals { require: vec![approvals_from(2, "desk")] },
    )]);
    assert_finding(&again, "x-again", FindingKind::CanNeverFire);
}

#[test]
fn rules_that_contradict_each_other_are_found() {
    let forbidden = clean([rule("x-forbid", RuleEffect::Forbid)]);
    assert_finding(&forbidden, "a-permit", FindingKind::Contradicts);
    let hours = |id, from_minute, to_minute| {
        let days = BTreeSet::from([Day::Monday]);
        rule(id, Hours { days, from_minute, to_minute })
    };
    let never_open = clean([hours("x-am", 0, 720), hours("y-pm", 720, 1_440)]);
    assert_finding(&never_open, "x-am", FindingKind::Contradicts);
    assert_eq!(found(&clean([hours("x-am", 0, 721), hours("y-pm", 720, 1_440)])), []);
}

#[test]
fn an_unreachable_quorum_is_found() {
    for require in [
        vec![approvals_from(2, "ghosts")],
        vec![approvals_from(5, "desk")],
        // If the initiator is one of the desk's four users, only three can approve.
        vec![approvals_from(4, "desk")],
    ] {
        let policy = clean([rule("x-all", Approvals { require })]);
        assert!(found(&policy).contains(&("x-all".to_owned(), FindingKind::Contradicts)));
    }
    // Each rule alone leaves at least one of the desk's four users to spare. Together they need all
    // four, so none of them could be the initiator.
    let mut groups = TestTransfer::new().groups;
    groups.insert(label("seniors"), groups[&label("desk")].iter().take(2).copied().collect());
    let policy = clean([
        rule(
            "x-two",
            Approvals { require: vec![approvals_from(1, "seniors"), approvals_from(1, "desk")] },
        ),
        rule("y-more", Approvals { require: vec![approvals_from(3, "desk")] }),
    ]);
    let findings = lint(&policy, &groups);
    assert!(findings.iter().any(|finding| finding.kind == FindingKind::Contradicts));
}

#[test]
fn a_permit_without_a_limit_is_a_hole() {
    for (rule, expected) in [
        ("c-fee", reasons::asset_without_fee_limit(LTC)),
        ("g-day", reasons::asset_without_velocity_limit(LTC)),
    ] {
        let mut policy = clean([]);
        policy.rules.retain(|other| other.id != label(rule));
        let findings = lint(&policy, &TestTransfer::new().groups);
        let [finding] = findings.as_slice() else { panic!("{findings:?}") };
        assert_eq!(finding.kind, FindingKind::Hole);
        assert_eq!(finding.reason, expected);
    }
    let mut unserved = clean([]);
    unserved.confirmations.clear();
    assert_finding(&unserved, "a-permit", FindingKind::Hole);
    let mut everything = clean([]);
    everything.rules[0].scope = Scope::default();
    assert!(found(&everything).iter().all(|(_, kind)| *kind == FindingKind::Hole));
    assert!(!found(&everything).is_empty());
}

#[test]
fn a_limit_for_each_wallet_also_limits_each_transfer() {
    let without_tiers = |per| {
        let max = VelocityLimit::Amount { asset: LTC, units: Amount::new(500) };
        let mut policy = clean([rule("x-day", Velocity { window_s: DAY, per, max })]);
        policy.rules.retain(|other| other.id != label("g-day") && other.id != label("h-tiers"));
        policy
    };
    assert_eq!(found(&without_tiers(LimitPer::Wallet)), []);
    assert_finding(&without_tiers(LimitPer::Destination), "a-permit", FindingKind::Hole);
}

/// Development chains and our own Lightning node need no observers.
#[test]
fn a_public_network_without_observers_is_found() {
    let mut policy = clean([]);
    policy.confirmations.extend([(Network::BITCOIN, 6), (Network::LIGHTNING, 1)]);
    policy.observers.insert(LTC.network(), 1);
    assert_finding(&policy, "network-bitcoin", FindingKind::Hole);
    policy.observers.insert(Network::BITCOIN, 1);
    assert_eq!(found(&policy), []);
}

#[test]
fn a_forbid_on_allowlisted_overrides_a_permit_for_one_label_unless_it_is_any() {
    let allowlisted = Scope { destinations: [label("allowlisted")].into(), ..Scope::default() };
    let mut policy = clean([scoped("x-forbid", allowlisted, RuleEffect::Forbid)]);
    policy.rules[0].scope.destinations = [policy.destinations[0].label.clone()].into();
    let overridden = (policy.rules[0].id.to_string(), FindingKind::Contradicts);
    assert!(found(&policy).contains(&overridden));
    policy.destinations[0].address = "any".parse().unwrap();
    assert!(!found(&policy).contains(&overridden));
}

#[test]
fn real_funds_under_a_threshold_ecdsa_key_need_a_max_balance_for_each_asset() {
    let [id, colder] = [1, 2].map(|n| WalletId(uuid::Uuid::from_u128(n)));
    let (network, protocol) = (Network::ETHEREUM, Protocol::Dkls23Secp256k1);
    let wallet = LintedWallet { id, network, tier: Tier::Hot, protocol };
    let wallets = [
        wallet,
        LintedWallet { network: Network::ETHEREUM_DEV, ..wallet },
        LintedWallet { protocol: Protocol::Pkcs11Secp256k1, ..wallet },
    ];
    let mut policy = clean([]);
    admit(&mut policy, "usdc", "0x1");
    let (_, token) = policy.tokens.0.pop_first().unwrap();
    let usdc = "ethereum/usdc".parse().unwrap();
    policy.tokens.0.insert(usdc, token);
    for asset in [network.native_asset(), usdc] {
        let findings = lint_wallets(&policy, &wallets);
        assert_eq!(findings[0].reason, reasons::threshold_ecdsa_uncapped(id, asset));
        let [max, keep, low] = [9, 5, 0].map(Amount::new);
        policy.rules.push(rule("cap", MaxBalance { asset, max, keep, low, colder }));
    }
    assert_eq!(lint_wallets(&policy, &wallets), []);
}
