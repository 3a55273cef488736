//! The way out without Strongroom (`docs/wallets/recover.md`), in one scenario for every chain
//! family: fund an MPC wallet, back it up, reshare, back it up again, fund more addresses, delete
//! every log and signer, and empty the wallet with the shards alone.
//!
//! A *shard* is one Shamir part of a key share's backup. A recovery *sheet* has the public data
//! that is needed to use the shards.

mod backups;
mod family;
mod spending;
mod tool;

use std::collections::BTreeMap;

use serde_json::json;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CustodyAccount, TIMEOUT, amounts, text};

use backups::Backups;
use family::{Balance, Chain, Family};
use tool::Tool;

/// The index of the last deposit address, far beyond any wallet software's gap limit.
const LAST: usize = 1_000;
/// The number of addresses that the tool derives (`--count`): `LAST`, rounded up.
const COUNT: &str = "1100";
/// The index of an address that receives only a token, and so can't pay its own fee.
const TOKEN_ONLY: usize = 500;
/// The base units in each token deposit.
const TOKENS: u128 = 5_000_000;

#[test]
fn shards_alone_empty_a_litecoin_wallet() {
    recover(Family::Litecoin);
}

#[test]
#[ignore = "slow"]
fn shards_alone_empty_a_bitcoin_cash_wallet() {
    recover(Family::Cash);
}

#[test]
#[ignore = "slow"]
fn shards_alone_empty_an_evm_wallet() {
    recover(Family::Evm);
}

#[test]
#[ignore = "slow"]
fn shards_alone_empty_a_tron_wallet() {
    recover(Family::Tron);
}

#[test]
#[ignore = "slow"]
fn shards_alone_empty_a_solana_wallet() {
    recover(Family::Solana);
}

#[test]
#[ignore = "slow"]
fn shards_alone_empty_a_cardano_wallet() {
    recover(Family::Cardano);
}

#[test]
#[ignore = "needs starknet"]
fn shards_alone_empty_a_starknet_wallet() {
    recover(Family::Starknet);
}

fn recover(family: Family) {
    let strongroom = Deployment::temporary(family.networks());
    let token = family.create_token(&strongroom.networks);
    let key = strongroom.staff.key_of(family.protocol());
    let first = strongroom.staff.open_account_with_key(key, family.network());
    let to = withdraw_once(&strongroom, &first);

    let safe = tempfile::tempdir().unwrap();
    let old = Backups::make(&strongroom, &first.key, [0, 2], &safe.path().join("old"));
    reshare(&strongroom, &first.key);
    // The new participant's share is one of the two, so it can't be an old one by accident.
    let new = Backups::make(&strongroom, &first.key, [3, 2], &safe.path().join("new"));
    // As in practice, the sheets know none of these addresses.
    let issued = issue_addresses(&strongroom, &first);
    deposit_at_late_addresses(&strongroom, family, &first, &issued, token.as_deref());
    let binaries = strongroom.staff.binaries.clone();
    let chain = Chain { family, networks: destroy(strongroom), token };

    let tool = Tool { binaries, family, directory: safe.path().to_owned(), to };
    let listed = tool.addresses(&new);
    for (path, address) in &issued {
        assert_eq!(listed.get(path), Some(address), "{path}");
    }
    let is_in_use = |path: &&String| issued.contains_key(*path) || path.starts_with("1/");
    let wallet: Vec<_> = listed.keys().filter(is_in_use).map(|path| listed[path].clone()).collect();
    let destination = [tool.to.clone()];
    let (held, before) = (chain.balance(&wallet), chain.balance(&destination));
    // Both deposits, less the withdrawal. On UTXO networks, the first one is now change.
    let (deposit, withdrawn, max_fee) = amounts(family.network());
    assert!(held.native >= 2 * deposit - withdrawn - max_fee, "{held:?}");
    assert_eq!(held.token, if chain.token.is_some() { 2 * TOKENS } else { 0 });

    spending::collect_chain_data(&chain, &tool, &listed, &spending::SAMPLE);
    tool.rejects_mistakes(&old, &new);
    tool.agrees_with_python(&old, &new, &listed);
    spending::empty_wallet(&chain, &tool, &new, &listed);

    let Balance { native, token } = chain.balance(&wallet);
    assert!(native <= family.unavoidable_remainder() && token == 0, "{native} and {token} remain");
    let after = chain.balance(&destination);
    assert_eq!(after.token - before.token, held.token);
    let cost = held.native - (after.native - before.native);
    assert!(cost < max_fee, "the recovery cost {cost}");
}

/// Funds the wallet's first address, and withdraws a part. That leaves change on UTXO networks, and
/// uses a nonce on others. Returns the withdrawal's destination.
fn withdraw_once(strongroom: &Deployment, first: &CustodyAccount) -> String {
    let (deposit, amount, _) = amounts(first.network);
    let destination = strongroom.allowlisted_address(first.network);
    strongroom.deposit(first, deposit);
    strongroom.withdraw(&first.withdrawal(&destination, amount));
    destination
}

/// Issues [`LAST`] more deposit addresses. Returns all of the wallet's, by path.
fn issue_addresses(strongroom: &Deployment, first: &CustodyAccount) -> BTreeMap<String, String> {
    const CALLERS: usize = 50;
    let staff = &strongroom.staff;
    let (path, request) =
        (format!("/wallets/{}/addresses", first.wallet), json!({"account_id": first.account}));
    let issue = || {
        let client = staff.initiator();
        let responses = (0..LAST / CALLERS).map(|_| client.post(&path, &request).ok());
        responses.map(|issued| (text(&issued, "path"), text(&issued, "address"))).collect()
    };
    let mut addresses = BTreeMap::from([("0/0".to_owned(), first.address.clone())]);
    std::thread::scope(|scope| {
        let callers: Vec<_> = (0..CALLERS).map(|_| scope.spawn(issue)).collect();
        for caller in callers {
            let issued: Vec<_> = caller.join().unwrap();
            addresses.extend(issued);
        }
    });
    assert_eq!(addresses.len(), LAST + 1);
    addresses
}

/// The policy has no gas station, so the server sweeps none of these deposits.
fn deposit_at_late_addresses(
    strongroom: &Deployment,
    family: Family,
    first: &CustodyAccount,
    addresses: &BTreeMap<String, String>,
    token: Option<&str>,
) {
    let at = |custody: &CustodyAccount, index: usize| CustodyAccount {
        address: addresses[&format!("0/{index}")].clone(),
        ..custody.clone()
    };
    strongroom.deposit(&at(first, LAST), amounts(first.network).0);
    let Some(contract) = token else { return };
    let asset = format!("{}/usdx", first.network).parse().unwrap();
    let decimals = if family == Family::Starknet { 18 } else { 6 };
    strongroom.staff.admit_with_decimals(asset, &family.token_id(contract), decimals);
    let in_token = strongroom.staff.open_token_account(first, asset);
    for index in [TOKEN_ONLY, LAST] {
        strongroom.deposit_token(&at(&in_token, index), contract, TOKENS);
    }
}

/// Replaces the first signer with the fourth, which gives every participant a new share.
fn reshare(strongroom: &Deployment, key: &str) {
    let staff = &strongroom.staff;
    let change = json!({"dropped": [staff.signers[0]], "joining": staff.signers[3]});
    staff.post_and_approve(&format!("/keys/{key}/changes"), &change);
    staff.initiator().wait(&format!("/keys/{key}"), TIMEOUT, |key| {
        key["change"].is_null() && key["proof"] != "awaited" && key["epoch"] != 1
    });
}

/// Stops the server and the signers, and deletes the logs, shares, HSM and users' keys. Only the
/// chain nodes survive.
fn destroy(mut strongroom: Deployment) -> Networks {
    strongroom.server.kill();
    for signer in &mut strongroom.signers {
        signer.kill();
    }
    let log = strongroom.log_file();
    let shares = strongroom.signers.iter().map(|signer| &signer.data);
    assert!(shares.chain([&log]).all(|path| path.exists() && path.starts_with(&strongroom.root)));
    std::fs::remove_dir_all(&strongroom.root).unwrap();
    strongroom.networks
}
