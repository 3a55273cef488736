//! The data with which the sandbox starts: the wallets, the clients and the policy of a small
//! exchange.

use std::panic::resume_unwind;

use serde_json::{Value, json};
use strongroom_domain::{Asset, Network, key::Protocol};

use super::{Deployment, Desk, warm_wallet::warm_wallet};
use crate::{
    journey::{CONFIRMED_DEPTH, Custody},
    regtest::{BitcoinRegtest as _, COIN},
};

const LITECOIN: Network = Network::LITECOIN_REGTEST;
const ETHEREUM: Network = Network::ETHEREUM_DEV;

/// One whole unit of each asset, in base units.
const LTC: u128 = 100_000_000;
const ETH: u128 = 1_000_000_000_000_000_000;
const USDX: u128 = 1_000_000;

/// The ERC-20 token of the sample data.
#[derive(Clone, Debug)]
pub struct SampleToken {
    /// Its name in the policy.
    pub asset: Asset,
    /// The address of its contract, whose supply the node's first account holds.
    pub contract: String,
    /// The decimal places of its amounts.
    pub decimals: u8,
}

impl Deployment {
    /// Creates a hot wallet on Litecoin and on Ethereum and a warm one on Litecoin, with funded
    /// house accounts and clients, and lets all wallets pay any address. Returns once every deposit
    /// is credited, which takes an observer.
    pub(super) fn add_sample_data(&self, has_auto_approvers: bool) -> SampleToken {
        let Self { desk, networks, .. } = self;
        let ([litecoin, ether, warm], contract) = std::thread::scope(|scope| {
            let litecoin = scope.spawn(|| hot_wallet(desk, LITECOIN, Protocol::FrostSecp256k1Tr));
            let ether = scope.spawn(|| hot_wallet(desk, ETHEREUM, Protocol::Dkls23Secp256k1));
            let warm = scope.spawn(|| warm_wallet(desk, LITECOIN));
            // A coinbase matures after 100 blocks.
            networks.litecoin.mine(105);
            let contract = networks.ethereum.deploy(COIN);
            let wallets = [litecoin, ether, warm]
                .map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)));
            (wallets, contract)
        });
        let token = self.admit_sample_token(contract);
        let SampleToken { asset, ref contract, .. } = token;
        desk.keep_up(&ether);
        enact_policy(desk, asset, has_auto_approvers);

        let client = |wallet: &Custody, name: &str| {
            let custody = desk.neighbor(wallet);
            desk.label_client(&custody, name);
            custody
        };
        let aurora = client(&litecoin, "Aurora Capital");
        let pension = client(&litecoin, "Pension Fund 17");
        let harbor = client(&ether, "Harbor Trading");
        let tokens = desk.in_token(&harbor, asset);
        let coins =
            [(&litecoin, 5 * LTC), (&warm, 60 * LTC), (&aurora, 25 * LTC), (&pension, 8 * LTC)];
        for (custody, amount) in coins {
            networks.litecoin.fund(&custody.address, amount.try_into().expect("a small amount"));
        }
        let ethers = [(&ether, 20 * ETH), (&harbor, 4 * ETH)];
        for (custody, amount) in ethers {
            networks.ethereum.fund(&custody.address, amount);
        }
        networks.ethereum.pay_token(contract, &tokens.address, 12_500 * USDX);
        networks.mine(LITECOIN, CONFIRMED_DEPTH);
        networks.mine(ETHEREUM, CONFIRMED_DEPTH);
        // The house account in ether is left out, because the fees of sweeps change its balance at
        // once.
        for (custody, amount) in
            coins.into_iter().chain([(&harbor, 4 * ETH), (&tokens, 12_500 * USDX)])
        {
            desk.await_available(&custody.account, amount);
        }
        token
    }

    /// Admits a deployed [`COIN`] as USDX.
    pub(super) fn admit_sample_token(&self, contract: String) -> SampleToken {
        let asset: Asset = "ethereum-dev/usdx".parse().expect("an asset");
        self.desk.admit(asset, &format!("erc20:{contract}"));
        SampleToken { asset, contract, decimals: 6 }
    }
}

/// Creates a wallet with a 2-of-3 MPC key, and returns its house account.
fn hot_wallet(desk: &Desk, network: Network, protocol: Protocol) -> Custody {
    let house = desk.house_custody(desk.key_of(protocol), network);
    desk.label_wallet(&house, &format!("Exchange {}", network.symbol()));
    desk.label_client(&house, &format!("Own funds in {}", network.symbol()));
    house
}

/// Removes all other networks from a policy. On these two, it allows any destination, and it enables
/// book transfers.
pub(super) fn admit_only(policy: &mut Value, networks: [Network; 2]) {
    let any = |network| json!({ "network": network, "address": "any", "label": "clients" });
    policy["destinations"] = json!(networks.map(any));
    policy["book_transfers"] = json!([{ "approvals": 2, "group": "approvers" }]);
    let confirmations = policy["confirmations"].as_object_mut().expect("an object");
    let is_local = |name: &str| networks.iter().any(|network| network.name() == name);
    let others = confirmations.keys().filter(|name| !is_local(name));
    let asset_prefixes: Vec<_> = others.map(|name| format!("\"{name}/")).collect();
    confirmations.retain(|name, _| is_local(name));
    policy["rules"].as_array_mut().expect("a list").retain(|rule| {
        let rule = rule.to_string();
        !asset_prefixes.iter().any(|prefix| rule.contains(prefix))
    });
}

/// Adds the wildcard destination to the allowlist, with the velocity limits that it requires, enables
/// book transfers, and requires an observer.
fn enact_policy(desk: &Desk, token: Asset, has_auto_approvers: bool) {
    let mut policy = desk.policy();
    admit_only(&mut policy, [LITECOIN, ETHEREUM]);
    policy["rules"].as_array_mut().expect("a list").extend([
        daily_limit(LITECOIN.native_asset(), 1_000 * LTC),
        daily_limit(ETHEREUM.native_asset(), 1_000 * ETH),
        daily_limit(token, 1_000_000 * USDX),
        json!({ "id": "observed", "effect": { "cleared": { "check": "observers:1", "max_age_s": 86_400 } } }),
    ]);
    if has_auto_approvers {
        leave_to_auto_approvers(&mut policy);
    }
    desk.enact(policy);
}

/// Makes auto-approvers, instead of humans, approve a policy's withdrawals and book transfers.
pub(super) fn leave_to_auto_approvers(policy: &mut Value) {
    for part in ["rules", "book_transfers"] {
        let text = policy[part].to_string().replace("\"approvers\"", "\"auto-approvers\"");
        policy[part] = text.parse().expect("JSON");
    }
}

/// Returns a velocity rule that limits each wallet to `units` of an asset per day.
pub(super) fn daily_limit(asset: Asset, units: u128) -> Value {
    let id = format!("wallet-a-day-{}", asset.symbol().to_lowercase());
    let max = json!({ "amount": { "asset": asset, "units": units.to_string() } });
    json!({ "id": id, "effect": { "velocity": { "window_s": 86_400, "per": "wallet", "max": max } } })
}
