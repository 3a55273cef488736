//! Sets up a soak: a deployment with a proxy for each signer, two HSM tokens with the same key, and
//! three funded wallets that sign in different ways.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value, json};
use strongroom_api_types::KeyRow;
use strongroom_api_types::objects::{Account, Address, Wallet};
use strongroom_domain::{Asset, FundsModel, Network};

use super::storm::{PARTICIPANTS, POOL};
use super::tcp_proxy::TcpProxy;
use crate::prelude::*;
use crate::steps::clone_hsm;
use crate::withdrawals::coins;
use strongroom_sandbox::deployment::{Deployment, Networks, replicate, token};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, CustodyAccount, TIMEOUT, amounts, is_proven};

/// Withdrawal number `n` pays this amount plus `n`, so that each amount is unique.
const AMOUNT: u128 = 1_000_000;
/// The size of a UTXO that pays one withdrawal and its fee, with change.
const COIN: u64 = 2_000_000;

/// An account that pays, and the destination of its payments.
#[derive(Clone)]
pub(super) struct SoakWallet {
    /// Describes its asset, or how its key signs.
    pub(super) name: String,
    pub(super) custody: CustodyAccount,
    pub(super) destination: String,
    /// The total of the account's deposits.
    pub(super) funds: u128,
    /// No earlier block can contain a payment.
    pub(super) first_block: u64,
    /// `None` for the native asset.
    pub(super) token: Option<SoakToken>,
    /// The max fees that are lower than the usual one, by the withdrawal's amount.
    pub(super) tight_max_fees: BTreeMap<u128, u128>,
    /// The destination's Lightning invoices, by amount.
    pub(super) invoices: BTreeMap<u128, String>,
}

#[derive(Clone)]
pub(super) struct SoakToken {
    pub(super) asset: Asset,
    pub(super) contract: String,
    /// The address to which the destination's owner moves the tokens.
    pub(super) sink: String,
}

impl SoakWallet {
    pub(super) fn new(
        name: &str,
        custody: CustodyAccount,
        destination: String,
        funds: u128,
    ) -> Self {
        let (name, tight_max_fees, invoices) = (name.to_owned(), BTreeMap::new(), BTreeMap::new());
        Self {
            name,
            custody,
            destination,
            funds,
            first_block: 1,
            token: None,
            tight_max_fees,
            invoices,
        }
    }

    /// Returns the body of a withdrawal request. Repeating it returns the same withdrawal.
    pub(super) fn request(&self, amount: u128) -> Value {
        let network = self.custody.network;
        let (_, _, max_fee) = amounts(network);
        json!({
            "external_id": format!("{}-{amount}", self.custody.account),
            "auto_sign": !self.tight_max_fees.contains_key(&amount),
            "account_id": self.custody.account,
            "wallet_id": self.custody.wallet,
            "asset": self.token.as_ref().map_or(network.native_asset(), |token| token.asset),
            "amount": amount.to_string(),
            "destination": self.invoices.get(&amount).unwrap_or(&self.destination),
            "max_fee": self.tight_max_fees.get(&amount).unwrap_or(&max_fee).to_string(),
        })
    }

    /// Returns the unique amount of withdrawal `number`.
    pub(super) fn amount(number: usize) -> u128 {
        AMOUNT + u128::try_from(number).expect("a number")
    }
}

/// Sets everything up. `count` is the number of withdrawals that each wallet must be able to pay.
pub(super) fn prepare(root: &Path, count: usize) -> (Deployment, Vec<TcpProxy>, Vec<SoakWallet>) {
    let mut strongroom = Deployment::start(root, Networks::without_bitcoin());
    let proxies = connect_by_proxies(&mut strongroom);
    let creator = strongroom.signers[POOL[0]].hsm.clone().expect("a token");
    clone_hsm(&creator, &mut strongroom.signers[POOL[1]]);
    let litecoin = Network::LITECOIN_REGTEST;
    // Two withdrawals share a transaction at the usual pace, and more after an outage.
    strongroom.batch(litecoin, 2_000);
    let ethereum = Network::ETHEREUM_DEV;
    // Each limit has just enough room for every withdrawal at its max fee.
    let limits = [(litecoin, 1), (ethereum, 2)].map(|(network, wallets)| {
        let each = SoakWallet::amount(count) + amounts(network).2;
        (network, each * wallets * u128::try_from(count).expect("a number"))
    });
    for signer in &mut strongroom.signers {
        signer.limit_spending(&limits);
    }
    let destinations: Vec<_> = [litecoin, ethereum, ethereum]
        .map(|network| (network, strongroom.external_address(network)))
        .into();
    strongroom.staff.allow(&destinations);
    let participants = PARTICIPANTS.as_slice();
    let keys = [
        ("frost-secp256k1-tr/1", 2, participants),
        ("dkls23-secp256k1/1", 2, participants),
        ("pkcs11-secp256k1/1", 1, POOL.as_slice()),
    ];
    let wallets = ["FROST 2 of 3, litecoin", "dkls23 2 of 3, ether", "HSM pool of 2, ether"];
    let wallets = keys.into_iter().zip(wallets).zip(destinations);
    let wallets = wallets.map(|((key, name), (network, destination))| {
        let (protocol, threshold, participants) = key;
        let key = key_of(&strongroom, protocol, threshold, participants);
        let custody = wallet(&strongroom, network, key);
        let funds = fund(&strongroom, &custody, COIN, count);
        SoakWallet::new(name, custody, destination, funds)
    });
    let wallets = wallets.collect();
    (strongroom, proxies, wallets)
}

/// Creates a wallet with an MPC key and one with an HSM key, which between them need every signer.
/// Each can pay thousands of withdrawals, provided that blocks confirm the change.
pub(super) fn two_wallets(strongroom: &Deployment) -> Vec<SoakWallet> {
    let wallets = [
        ("FROST 2 of 3, litecoin", Network::LITECOIN_REGTEST),
        ("HSM, ether", Network::ETHEREUM_DEV),
    ];
    let create = |(name, network)| {
        let destination = strongroom.allowlisted_address(network);
        let custody = strongroom.staff.open_account(network);
        let funds = fund(strongroom, &custody, 50 * COIN, 30);
        SoakWallet::new(name, custody, destination, funds)
    };
    wallets.map(create).into()
}

/// Makes the server connect to each signer through a proxy from its next start on.
fn connect_by_proxies(strongroom: &mut Deployment) -> Vec<TcpProxy> {
    strongroom.server.stop();
    let path = strongroom.server.directory.join("strongroom.toml");
    let mut text = std::fs::read_to_string(&path).expect("a configuration");
    let mut proxies = Vec::new();
    for signer in &strongroom.signers {
        let proxy = TcpProxy::start(signer.port);
        let address = |port: u16| format!("address = \"127.0.0.1:{port}\"");
        text = text.replace(&address(signer.port), &address(proxy.port));
        proxies.push(proxy);
    }
    std::fs::write(&path, text).expect("a configuration");
    strongroom.server.start();
    proxies
}

/// Creates a key among the signers with these indexes, and returns its ID once it is usable. A
/// threshold of 1 means the key that both HSMs of `POOL` hold.
fn key_of(
    strongroom: &Deployment,
    protocol: &str,
    threshold: u8,
    participants: &[usize],
) -> String {
    let staff = &strongroom.staff;
    let client = staff.initiator();
    let ids: Vec<_> = participants.iter().map(|participant| &staff.signers[*participant]).collect();
    let request = json!({"protocol": protocol, "threshold": threshold, "participants": ids});
    let key = staff.start_key(&request).to_string();
    let path = format!("/keys/{key}");
    if threshold == 1 {
        // The first HSM has generated the key. The ceremony waits until an operator copies it to
        // the second.
        client.wait_for(&path, |key: &KeyRow| {
            key.state_reason
                .as_ref()
                .is_some_and(|reason| reason.message.contains("copy it from the HSM"))
        });
        let [creator, twin] = POOL.map(|member| token(&strongroom.signers[member]));
        replicate(&creator, &twin);
    }
    client.wait_for(&path, is_proven);
    key
}

fn wallet(strongroom: &Deployment, network: Network, key: String) -> CustodyAccount {
    let client = strongroom.staff.initiator();
    let asset = network.native_asset().to_string();
    let account =
        client.post("/accounts", &json!({"asset": asset})).parse::<Account>().id.to_string();
    let request = json!({"network": network.name(), "key_id": key});
    let wallet = client.post("/wallets", &request).parse::<Wallet>().id.to_string();
    let path = format!("/wallets/{wallet}/addresses");
    let address: Address = client.post(&path, &json!({"account_id": account})).parse();
    CustodyAccount { network, key, wallet, account, address: address.address.to_string() }
}

/// Deposits `count` UTXOs of the size `coin`, or plenty of ether, and returns the account's balance.
fn fund(strongroom: &Deployment, custody: &CustodyAccount, coin: u64, count: usize) -> u128 {
    let funds = match custody.network.funds() {
        FundsModel::Utxo => {
            coins(strongroom, custody, coin, count);
            u128::from(coin) * u128::try_from(count).expect("a number")
        }
        FundsModel::AccountWithMarker | FundsModel::AccountWithExpiry | FundsModel::NodeBalance => {
            unreachable!("no test runs there")
        }
        FundsModel::AccountWithNonce => {
            let (deposit, _, _) = amounts(custody.network);
            let funds = deposit * 100;
            strongroom.networks.ethereum.fund(&custody.address, funds);
            strongroom.networks.mine(custody.network, CONFIRMED_DEPTH);
            funds
        }
    };
    let path = format!("/accounts/{}", custody.account);
    strongroom
        .staff
        .initiator()
        .wait_within(&path, TIMEOUT * 5, |account: &Account| account.available.units() == funds);
    funds
}
