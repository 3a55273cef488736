//! Makes a configuration meet the mainnet rules, for tests that need a network with real funds.

use crate::{
    TestLedger,
    commands::token_plan,
    genesis::rule,
    observers::service_account,
    passkeys::{MIRROR_ORIGIN, list_origins},
};
use strongroom_domain::{
    Amount, Timestamp, UserId,
    governance::{GovernanceConfig, Role, UserChange},
    key::{CeremonyPlan, Waiver},
    policy::{BookVelocity, LimitPer, Policy, Velocity, VelocityLimit},
};
use uuid::Uuid;

/// The observer that [`comply`] and [`prerequisites`] enroll.
pub const MAINNET_OBSERVER: UserId = UserId(Uuid::from_u128(0xd0));

/// Adds what `policy` lacks for each admitted network with real funds: one observer, and a fee
/// budget and daily limits that no test reaches. These are named like `limit-bitcoin-btc` and
/// `book-bitcoin-btc`.
pub fn comply_policy(policy: &mut Policy) {
    for network in policy.confirmations.clone().into_keys() {
        if !network.may_have_real_funds() {
            continue;
        }
        if !network.has_own_node() {
            policy.observers.entry(network).or_insert(1);
        }
        policy.withdrawal_fees_per_day.entry(network).or_insert(Amount::new(10_u128.pow(24)));
        let tokens = policy.tokens.on(network).map(|(asset, _)| asset);
        for asset in tokens.chain([network.native_asset()]).collect::<Vec<_>>() {
            let max = VelocityLimit::Amount { asset, units: Amount::new(10_u128.pow(24)) };
            let limit = Velocity { window_s: 86_400, per: LimitPer::All, max };
            let name = asset.to_string().replace('/', "-");
            let mut rules = vec![rule(&format!("limit-{name}"), limit)];
            if !policy.book_transfers.is_empty() {
                rules.push(rule(&format!("book-{name}"), BookVelocity(limit)));
            }
            rules.retain(|new| policy.rules.iter().all(|old| old.id != new.id));
            policy.rules.extend(rules);
        }
    }
}

/// Applies [`comply_policy`], enrolls [`MAINNET_OBSERVER`], and lists [`MIRROR_ORIGIN`].
pub fn comply(mut config: GovernanceConfig) -> GovernanceConfig {
    let now = TestLedger::empty().now;
    config.service_accounts.push(service_account(MAINNET_OBSERVER, &[Role::Observer], now));
    config.approval_origins.insert(MIRROR_ORIGIN.to_owned());
    comply_policy(&mut config.policy);
    config
}

/// The changes that an existing log needs before its policy can admit a network with real funds.
pub fn prerequisites(now: Timestamp) -> [UserChange; 2] {
    let observer = service_account(MAINNET_OBSERVER, &[Role::Observer], now);
    [UserChange::EnrollServiceAccount(observer), list_origins(&[MIRROR_ORIGIN], &[])]
}

/// Like [`token_plan`], with the waiver that lets the key hold real funds.
pub fn waived_token_plan() -> CeremonyPlan {
    CeremonyPlan { waivers: [Waiver::SingleSigner].into(), ..token_plan() }
}
