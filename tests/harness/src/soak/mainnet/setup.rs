//! Sets up the soak test under mainnet conditions: long chains, and a server and an observer (an
//! independent chain verifier) that each reach the nodes through their own unreliable proxy, a
//! `Provider`. Each network gets a wallet with a gas station (an account that pays for sweeps), a
//! funded client and a token.

use std::path::Path;

use serde_json::json;
use strongroom_api_types::objects::Address;
use strongroom_domain::{Asset, Network, key::Protocol};

use super::MainnetSoak;
use super::chain::SoakChain;
use super::miner::Miner;
use super::provider::Provider;
use crate::prelude::*;
use crate::soak::setup::{SoakToken, SoakWallet};
use crate::steps::NodeFamily;
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::journey::{
    CONFIRMED_DEPTH, CustodyAccount, amounts, text, unowned_address,
};

/// The defaults, scaled from Ethereum's block time to ours.
const TIMING: &str = "block_poll_ms = 200\nfee_cache_ms = 1700\ntransaction_poll_ms = 5000";
/// One in this many withdrawals of a native asset is *tight*, and so is the last one: its max fee
/// is only twice the initial fee.
const TIGHT_EVERY: usize = 10;
/// One in this many deposits goes to the same address as an earlier one.
const REUSE_EVERY: usize = 4;

pub(super) fn prepare(
    root: &Path,
    soak: &MainnetSoak,
) -> (Deployment, Vec<Miner>, Vec<SoakWallet>) {
    let networks = soak.start_networks();
    let chains: Vec<_> = soak.networks.iter().copied().map(SoakChain::new).collect();
    for chain in &chains {
        chain.mine_history(&networks, soak.history);
    }
    let mut strongroom = Deployment::start(root, networks);
    let accounts: Vec<_> =
        chains.iter().map(|chain| fund(&mut strongroom, *chain, soak.count)).collect();
    let mut configs = vec![strongroom.server.config()];
    // Observers can't see the payments of our Lightning node.
    let is_observed = strongroom.gate.is_none();
    if is_observed {
        strongroom.enroll_observer("");
        configs.push(strongroom.observer().config());
    }
    let mut miners = Vec::new();
    for (seed, chain) in (soak.seed << 8..).zip(chains) {
        let providers = configs.iter().map(|config| add_provider(config, chain.network, seed));
        miners.push(Miner::new(chain, providers.collect(), seed));
        if chain.family == NodeFamily::Bitcoin && soak.seed.is_multiple_of(2) {
            strongroom.batch(chain.network, 5_000);
        }
        chain.set_fees(&strongroom.networks, 1);
    }
    strongroom.server.set_timing(TIMING);
    strongroom.server.reconcile_every(&strongroom.staff.institution.officer.id, 5);
    strongroom.restart_server(|_| ());
    if is_observed {
        strongroom.observer().start();
    }
    let mut wallets = Vec::new();
    for (miner, custody) in miners.iter_mut().zip(accounts) {
        let native = native_wallet(&strongroom, custody, soak.count);
        miner.deposits = token_wallet(&strongroom, miner.chain, &native, soak.count);
        wallets.push(SoakWallet { first_block: soak.history.into(), ..native });
        wallets.extend(miner.deposits.iter().map(|(wallet, _)| wallet.clone()));
    }
    (strongroom, miners, wallets)
}

/// Puts a provider between a service and a network's node, from the service's next start on.
fn add_provider(config: &Path, network: Network, seed: u64) -> Provider {
    let text = std::fs::read_to_string(config).expect("a configuration");
    let (_, rest) = text.split_once(&format!("\"{network}\"\nurl = \"")).expect("a node");
    let (url, _) = rest.split_once('"').expect("a URL");
    let provider = Provider::start(url, seed);
    let text = text.replace(&format!("{url:?}"), &format!("{:?}", provider.url));
    std::fs::write(config, text).expect("a configuration");
    provider
}

/// Creates a wallet with a gas station, and returns a funded client's account in it.
fn fund(strongroom: &mut Deployment, chain: SoakChain, count: usize) -> CustodyAccount {
    let SoakChain { network, family } = chain;
    let (deposit, _, max_fee) = amounts(network);
    if family == NodeFamily::Lightning {
        let client = strongroom.open_lightning_account();
        strongroom.deposit(&client, deposit);
        return client;
    }
    let staff = &strongroom.staff;
    // An HSM key has only one address.
    let has_nonces = network.funds().has_nonces();
    let key = if has_nonces { staff.key_of(Protocol::Dkls23Secp256k1) } else { staff.key(network) };
    let house = staff.open_house_account(key, network);
    let client = staff.open_another_account(&house);
    strongroom.deposit(&house, deposit * 40);
    let mut policy = staff.policy();
    let per_day = max_fee * 10 * u128::try_from(count).expect("a number");
    policy["gas_station"][network.to_string()] = json!({
        "account": house.account, "max_fee": max_fee.to_string(), "per_day": per_day.to_string(),
    });
    if !network.funds().hides_recent_blocks() {
        policy["confirmations"][network.to_string()] = json!(CONFIRMED_DEPTH);
    }
    staff.enact(policy);
    // Change can be spent only once it is confirmed.
    let deposits = if network.funds().has_utxos() { count.min(30) } else { 1 };
    for _ in 0..deposits {
        strongroom.send(&client, deposit);
    }
    staff.await_available(&client.account, deposit * u128::try_from(deposits).expect("a number"));
    client
}

fn native_wallet(strongroom: &Deployment, custody: CustodyAccount, count: usize) -> SoakWallet {
    let (staff, network) = (&strongroom.staff, custody.network);
    let destination = strongroom.allowlisted_address(network);
    let funds = staff.available(&custody.account);
    let mut wallet = SoakWallet::new(&network.to_string(), custody, destination, funds);
    let amounts = (0..count).map(SoakWallet::amount);
    if NodeFamily::from(network) == NodeFamily::Lightning {
        let lightning = strongroom.networks.lightning();
        wallet.invoices = amounts.map(|amount| (amount, lightning.invoice(amount))).collect();
        return wallet;
    }
    let request = wallet.request(SoakWallet::amount(0));
    let preview = staff.initiator().post("/transactions/preview", &request).ok();
    let fee: u128 = text(&preview, "fee").parse().expect("an amount");
    let tight = amounts.rev().step_by(TIGHT_EVERY).map(|amount| (amount, fee * 2));
    wallet.tight_max_fees = tight.collect();
    // Request the tight withdrawals now, because they would be refused once fees have risen. Each
    // is signed only when its turn comes.
    for amount in wallet.tight_max_fees.keys() {
        staff.initiator().post("/transactions", &wallet.request(*amount)).ok();
    }
    wallet
}

/// Admits a token, and returns the client's account in it with the address of each deposit.
fn token_wallet(
    strongroom: &Deployment,
    chain: SoakChain,
    native: &SoakWallet,
    count: usize,
) -> Option<(SoakWallet, Vec<String>)> {
    let (staff, network) = (&strongroom.staff, chain.network);
    let (standard, contract) = chain.create_token(&strongroom.networks)?;
    let asset: Asset = format!("{network}/usdx").parse().expect("an asset");
    let decimals = if chain.family == NodeFamily::Starknet { 18 } else { 6 };
    staff.admit_with_decimals(asset, &format!("{standard}:{contract}"), decimals);
    // On Cardano, tokens come and go with ADA, which must not count toward the native withdrawals.
    let owner = staff.open_another_account(&native.custody);
    let destination = strongroom.allowlisted_address(network);
    let (client, path) = (staff.initiator(), format!("/wallets/{}/addresses", owner.wallet));
    let mut addresses = Vec::<String>::new();
    for number in 1..=count {
        addresses.push(if number.is_multiple_of(REUSE_EVERY) {
            addresses[number * 3 / 4 - 1].clone()
        } else {
            client
                .post(&path, &json!({ "account_id": owner.account }))
                .parse::<Address>()
                .address
                .to_string()
        });
    }
    let funds = SoakWallet::amount(count) * u128::try_from(count).expect("a number");
    let wallet = SoakWallet::new(
        &asset.to_string(),
        staff.open_token_account(&owner, asset),
        destination,
        funds,
    );
    let token = Some(SoakToken { asset, contract, sink: unowned_address(network) });
    Some((SoakWallet { token, ..wallet }, addresses))
}
