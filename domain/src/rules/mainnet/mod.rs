//! The *mainnet rules*: what a configuration must meet once its policy admits a network with real
//! funds. There is no override.
//!
//! They are checked at genesis, and for each change both when it is proposed and when it takes
//! effect. A security officer's tightening is never checked, because it allows nothing new.

mod fees;
mod keys;
mod passkeys;
mod policy;
mod quorums;

pub(in crate::rules) use keys::check_key;
pub(in crate::rules) use passkeys::check_second_origin;

use crate::{
    aggregates::{
        governance::{ActiveGovernance, GovernanceConfig},
        policy::Policy,
    },
    state::State,
};
use strongroom_primitives::{Network, Refusal};

/// Every rule on the configuration, in the order in which they are reported. [`check_key`] applies to
/// each new wallet instead, and [`check_second_origin`] to votes.
const RULES: &[MainnetRule] = &[
    MainnetRule::Policy(policy::check_observers),
    MainnetRule::Policy(policy::check_withdrawal_limits),
    MainnetRule::Policy(policy::check_book_transfer_limits),
    MainnetRule::Policy(fees::check_budgets),
    MainnetRule::Policy(fees::check_gas_stations),
    MainnetRule::Governance(passkeys::check_origins),
    MainnetRule::Governance(quorums::check_spare_member),
];

/// A rule on a proposed configuration. The [`State`] is the one before the change.
enum MainnetRule {
    /// Depends on the policy alone. Other changes skip it, so that nothing in a tightened policy can
    /// block the removal of a compromised user.
    Policy(fn(&State, &Policy) -> Result<(), Refusal>),
    /// Depends on more than the policy, so it is checked for every change.
    Governance(fn(&State, &ActiveGovernance) -> Result<(), Refusal>),
}

/// Checks an initial configuration against the mainnet rules, as signers will.
///
/// # Errors
///
/// Refuses the first rule that it breaks, and names the setting to change.
pub fn check_mainnet_rules(config: &GovernanceConfig) -> Result<(), Refusal> {
    check(&State::default(), &config.into())
}

/// Checks the configuration that would result from a genesis entry or a change.
pub(in crate::rules) fn check(state: &State, next: &ActiveGovernance) -> Result<(), Refusal> {
    if !next.policy.admits_real_funds() {
        return Ok(());
    }
    let is_new_policy = !state.policy().is_ok_and(|policy| policy.version == next.policy.version);
    RULES.iter().try_for_each(|rule| match rule {
        MainnetRule::Policy(rule) if is_new_policy => rule(state, &next.policy),
        MainnetRule::Policy(_) => Ok(()),
        MainnetRule::Governance(rule) => rule(state, next),
    })
}

/// Returns the admitted networks that may have real funds.
fn real_networks(policy: &Policy) -> impl Iterator<Item = Network> {
    policy.confirmations.keys().copied().filter(|network| network.may_have_real_funds())
}
