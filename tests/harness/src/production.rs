//! An exchange's deployment as the guides recommend it, for the production benchmark: the log in
//! PostgreSQL, four signers, a mirror, an observer, a compliance server and two auto-approvers.
//! Every service keeps its default timing and limits.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use strongroom_domain::{Asset, Network, key::Protocol};

use strongroom_sandbox::deployment::{Deployment, Mirror, Networks, OrderCallback, Staff};
use strongroom_sandbox::journey::{CustodyAccount, unowned_address};
use strongroom_sandbox::regtest::COIN;
use strongroom_sandbox::regtest::process::Process;

use crate::compliance::ComplianceServer;
use crate::prelude::*;
use crate::redundancy::{Database, Redundancy};

const BITCOIN: Network = Network::BITCOIN_REGTEST;
const ETHEREUM: Network = Network::ETHEREUM_DEV;

/// The house funds with which each wallet starts, in a single deposit.
const HOUSE_SATOSHIS: u128 = 1_000_000_000;
const HOUSE_WEI: u128 = 1_000_000_000_000_000_000_000;
/// A daily limit that no benchmark reaches, in base units.
const HIGH_LIMIT: u128 = 1_000_000_000_000_000_000_000;
/// How long a Bitcoin withdrawal waits for others to share its transaction, in milliseconds.
const BATCH_MS: u64 = 1_000;

/// The ERC-20 token of a [`ProductionDeployment`].
#[derive(Clone, Debug)]
pub struct SampleToken {
    /// Its name in the policy.
    pub asset: Asset,
    /// The address of its contract, whose supply the node's first account holds.
    pub contract: String,
}

/// A running production deployment. Dropping it kills all its processes.
pub struct ProductionDeployment {
    /// The custody server, the signers, the observer and the chain nodes.
    pub deployment: Deployment,
    /// The mirror, which the exchange calls.
    pub mirror: Mirror,
    /// The house account of the Bitcoin wallet, whose key is FROST.
    pub bitcoin: CustodyAccount,
    /// The house account of the Ethereum wallet, whose key is threshold ECDSA.
    pub ethereum: CustodyAccount,
    /// The house account of a second Ethereum wallet, whose single-address key is in SoftHSM.
    pub hsm: CustodyAccount,
    /// The ERC-20 token.
    pub token: SampleToken,
    /// For each protocol, the time from requesting a key until it was active. MPC keys are 2-of-3.
    pub key_generation: Vec<(Protocol, Duration)>,
    /// The location of the event log.
    pub log: String,
    /// The standby and the proxy, if the deployment has them.
    pub redundancy: Option<Redundancy>,
    _compliance: ComplianceServer,
    _auto_approvers: [Process; 2],
    /// The log's database server. Declared last so that it outlives its clients.
    pub database: Database,
}

impl ProductionDeployment {
    /// Starts the deployment in an empty directory. `kyt_url` is a screening service's adapter.
    /// If `is_redundant`, all services reach the server through nginx, and it has a standby.
    pub fn start(
        root: &Path,
        orders: &OrderCallback,
        kyt_url: &str,
        database: Database,
        is_redundant: bool,
    ) -> Self {
        let log = database.create_log();
        let mut deployment = Deployment::initialize(root, Networks::start(), None, Some(&log));
        deployment.batch(BITCOIN, BATCH_MS);
        if !is_redundant {
            deployment.server.add_monitor();
        }
        deployment.slow_down_polling();
        let redundancy = is_redundant.then(|| Redundancy::add(&mut deployment));
        deployment.enroll_observer("");

        let staff = &deployment.staff;
        let protocols =
            [Protocol::FrostSecp256k1Tr, Protocol::Dkls23Secp256k1, Protocol::Pkcs11Secp256k1];
        let mut key_generation = Vec::new();
        let [frost, ecdsa, hsm] = protocols.map(|protocol| {
            let started = Instant::now();
            let key = staff.key_of(protocol);
            key_generation.push((protocol, started.elapsed()));
            key
        });
        let bitcoin = staff.open_house_account(frost, BITCOIN);
        let ethereum = staff.open_house_account(ecdsa, ETHEREUM);
        let hsm = staff.open_house_account(hsm, ETHEREUM);
        deployment.observer().start();
        let staff = &deployment.staff;
        let asset = "ethereum-dev/usdx".parse().expect("an asset");
        let token = SampleToken { asset, contract: deployment.networks.ethereum.deploy(COIN) };
        staff.admit(asset, &format!("erc20:{}", token.contract));
        for (house, amount) in [(&bitcoin, HOUSE_SATOSHIS), (&ethereum, HOUSE_WEI)] {
            deployment.deposit(house, amount);
            staff.set_gas_station(house);
        }
        deployment.deposit(&hsm, HOUSE_WEI);

        let listed = unowned_address(ETHEREUM);
        let mut compliance = ComplianceServer::start(&deployment, "529900T8BM49AURSDO55", &listed);
        compliance.restart_with(&format!("[[service]]\nname = \"kyt\"\nurl = {kyt_url:?}\n"));
        let origin = deployment.server.origin();
        let auto_approvers =
            [1, 2].map(|number| orders.start_auto_approver_for(&origin, &deployment, number).1);
        enact_policy(staff, token.asset);
        let mirror = deployment.start_mirror(|_| ());
        Self {
            deployment,
            mirror,
            bitcoin,
            ethereum,
            hsm,
            token,
            key_generation,
            log,
            redundancy,
            _compliance: compliance,
            _auto_approvers: auto_approvers,
            database,
        }
    }
}

/// Lets auto-approvers pay any address that passes screening, within velocity limits.
fn enact_policy(staff: &Staff, token: Asset) {
    let mut policy = staff.policy();
    let any = |network| json!({ "network": network, "address": "any", "label": "clients" });
    policy["destinations"] = json!([BITCOIN, ETHEREUM].map(any));
    let assets = [BITCOIN.native_asset(), ETHEREUM.native_asset(), token];
    let mut rules = Vec::from(assets.map(daily_limit));
    let kyt = json!({ "cleared": { "check": "service:kyt", "max_age_s": 86_400 } });
    rules.push(json!({ "id": "kyt", "effect": kyt }));
    let litecoin = Network::LITECOIN_REGTEST.name();
    for setting in ["confirmations", "observers"] {
        policy[setting].as_object_mut().expect("an object").remove(litecoin);
    }
    let earlier = policy["rules"].as_array().expect("a list").iter().map(Value::to_string);
    for rule in earlier.filter(|rule| !rule.contains(litecoin)) {
        rules.push(rule.replace("\"approvers\"", "\"auto-approvers\"").parse().expect("JSON"));
    }
    policy["rules"] = json!(rules);
    policy["book_transfers"] = json!([{ "approvals": 2, "group": "auto-approvers" }]);
    policy["compliance"]["services"] = json!({ "kyt": { "low": "clear" } });
    policy["gas_station"][ETHEREUM.name()]["per_day"] = Value::from(HOUSE_WEI.to_string());
    staff.enact(policy);
}

fn daily_limit(asset: Asset) -> Value {
    let id = format!("wallet-a-day-{}", asset.symbol().to_lowercase());
    let max = json!({ "amount": { "asset": asset, "units": HIGH_LIMIT.to_string() } });
    json!({ "id": id, "effect": { "velocity": { "window_s": 86_400, "per": "wallet", "max": max } } })
}
