//! The gas stations of a new policy, and the check that a policy's gas stations have accounts.

use std::{collections::BTreeMap, fmt::Write as _};

use anyhow::{Result, ensure};
use strongroom_domain::{AccountId, Network, policy::Policy};

/// For each native asset, a `max_fee` that covers a token sweep with its gas top-up, and a `per_day`.
const LIMITS: [(&str, &str, &str); 6] = [
    ("AVAX", "0.05", "1"),
    ("BNB", "0.005", "0.1"),
    ("POL", "1", "20"),
    ("SOL", "0.01", "0.2"),
    ("STRK", "10", "200"),
    ("TRX", "50", "1000"),
];
/// The limits for ether, and for assets that [`LIMITS`] lacks.
const DEFAULT_LIMITS: (&str, &str) = ("0.01", "0.2");

/// Returns the part of `policy.toml` that gives each account-based network a default gas station.
/// UTXO networks have no sweeps.
pub(super) fn template(networks: &[Network]) -> String {
    let mut text = String::new();
    for network in networks.iter().filter(|network| !network.funds().has_utxos()) {
        let listed = LIMITS.into_iter().find(|limits| limits.0 == network.symbol());
        let (max_fee, per_day) = listed.map_or(DEFAULT_LIMITS, |limits| (limits.1, limits.2));
        let _ = writeln!(
            text,
            "\n# What sweeps may cost (docs/wallets/sweeps.md). `strongroom wallet create` prints the address to fund.\n\
             [gas_station.{network}]\nmax_fee = \"{max_fee}\"\nper_day = \"{per_day}\""
        );
    }
    text
}

/// Checks that each gas station has its network's default account, which is opened on first use, or
/// one of the existing `native_accounts` on that network.
pub(super) fn check_accounts(
    policy: &Policy,
    native_accounts: &BTreeMap<AccountId, Network>,
) -> Result<String> {
    for (network, station) in &policy.gas_station {
        let account = station.account;
        ensure!(
            account == AccountId::default_gas_station(*network)
                || native_accounts.get(&account) == Some(network),
            "the gas station of {network} names account {account}, but no such account in {} \
             exists: remove `account` from the policy to use the default house account",
            network.native_asset()
        );
    }
    Ok(if policy.gas_station.is_empty() { "the policy has none" } else { "each has an account" }
        .to_owned())
}

#[cfg(test)]
mod tests {
    use strongroom_cli::policy::file as policy_file;
    use uuid::Uuid;

    use super::*;

    const NETWORK: Network = Network::ETHEREUM;

    /// Returns a policy whose file names no account for its gas station.
    fn policy() -> Policy {
        let example = include_str!("../../../../examples/config/policy.example.toml");
        policy_file::read(&format!("{example}{}", template(&[NETWORK])), 1).unwrap()
    }

    #[test]
    fn a_gas_station_needs_the_default_account_or_an_existing_one_on_its_network() {
        let mut policy = policy();
        check_accounts(&policy, &BTreeMap::new()).unwrap();
        for account in
            [AccountId(Uuid::from_u128(7)), AccountId::default_gas_station(Network::SOLANA)]
        {
            policy.gas_station.get_mut(&NETWORK).unwrap().account = account;
            assert!(check_accounts(&policy, &BTreeMap::new()).is_err());
            assert!(check_accounts(&policy, &[(account, Network::SOLANA)].into()).is_err());
            check_accounts(&policy, &[(account, NETWORK)].into()).unwrap();
        }
    }
}
