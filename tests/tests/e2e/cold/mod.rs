//! Cold wallets on real nodes. Each air-gapped signer is a process in a network namespace without
//! interfaces. Custodians type at its terminal, and photograph its QR codes.

mod camera;
mod host;
mod recording;
mod terminal;

use std::{
    thread,
    time::{Duration, Instant},
};

use host::{Decide, SignerHost, show_signed, sign};
use serde_json::{Value, json};
use strongroom_domain::{Asset, Network, wallet::Tier};
use strongroom_sandbox::{
    deployment::{Client, Deployment, Desk, Networks},
    journey::{Payment, TIMEOUT, amounts, text},
    regtest::COIN,
};

use crate::multisig::{self, Cosigner};

const LITECOIN: Network = Network::LITECOIN_REGTEST;
const ETHEREUM: Network = Network::ETHEREUM_DEV;

/// A set of enrolled air-gapped signers, and the offline signing sessions that their custodians
/// hold.
struct AirGappedSigners<'a> {
    desk: &'a Desk,
    hosts: Vec<SignerHost>,
}

impl<'a> AirGappedSigners<'a> {
    /// Creates and enrolls one signer for each name.
    fn enroll(strongroom: &'a Deployment, names: &[&str], with_hsm: bool) -> Self {
        let Deployment { desk, root, .. } = strongroom;
        let hosts = thread::scope(|scope| {
            let create = |name| scope.spawn(move || SignerHost::create(desk, root, name, with_hsm));
            let created: Vec<_> = names.iter().copied().map(create).collect();
            created.into_iter().map(|host| host.join().unwrap()).collect::<Vec<_>>()
        });
        for host in &hosts {
            let enrollment = host.enrollment();
            let enroll = ["signer", "enroll", enrollment.to_str().unwrap()];
            let response = desk.run_cli(&enroll).unwrap();
            desk.approve(&text(&response, "id"));
        }
        Self { desk, hosts }
    }

    /// Returns the signers that have pending work.
    fn due(&self) -> Vec<&SignerHost> {
        let alerts = self.desk.initiator().get("/alerts").ok();
        let alerts = alerts.as_array().unwrap().iter();
        let alerts: String =
            alerts.filter(|alert| alert["role"] == "key_custodian").map(Value::to_string).collect();
        self.hosts.iter().filter(|host| alerts.contains(&host.id)).collect()
    }

    /// Holds an offline session with every signer that has pending work. Returns the transcripts.
    fn run_offline_session(&self, decide: Decide<'_>) -> Vec<String> {
        let due = self.due();
        let desk = self.desk;
        thread::scope(|scope| {
            let offline_sessions = due
                .into_iter()
                .map(|host| scope.spawn(move || host.run_offline_session(desk, decide)));
            let offline_sessions: Vec<_> = offline_sessions.collect();
            offline_sessions
                .into_iter()
                .map(|offline_session| offline_session.join().unwrap())
                .collect()
        })
    }

    /// Holds offline sessions whenever signers have pending work, until `holds` returns true.
    fn run_sessions_until(&self, holds: impl Fn(&Client) -> bool) {
        let client = self.desk.initiator();
        let started = Instant::now();
        while !holds(&client) {
            assert!(started.elapsed() < 2 * TIMEOUT, "{}", client.get("/alerts").body);
            self.run_offline_session(&sign);
            // Meanwhile the jobs process the responses.
            thread::sleep(Duration::from_millis(300));
        }
    }

    /// Requests a key, and holds offline sessions until it is in one of `states`.
    fn key(&self, request: &Value, states: &[&str]) -> String {
        let response = self.desk.post_and_approve("/keys", request);
        let key = text(&response, "key");
        self.run_sessions_until(|client| is_in(client, &key, states));
        key
    }

    fn ids(&self) -> Vec<&str> {
        self.hosts.iter().map(|host| &*host.id).collect()
    }
}

fn is_in(client: &Client, key: &str, states: &[&str]) -> bool {
    let key = client.get(&format!("/keys/{key}")).ok();
    assert!(key["state"] != "failed", "the ceremony failed: {key}");
    let is_proven = key["state"] == "unproven" || key["proof"] != "awaited";
    is_proven && states.iter().any(|state| key["state"] == *state)
}

/// A 3-of-5 wallet with three air-gapped signers, an online signer, and a PSBT cosigner.
#[test]
fn golden_cold_wallet_refills_a_hot_one_and_gets_the_excess_back() {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let signers = AirGappedSigners::enroll(&strongroom, &["zurich", "oslo", "geneva"], false);
    let desk = &strongroom.desk;
    let cosigner = Cosigner::new(&desk.binaries, &strongroom.root, 0);
    let participants = [signers.ids(), vec![&*desk.signers[3]]].concat();
    let cosigners = json!([{ "name": "vault", "key": cosigner.key(&desk.binaries) }]);
    let request = json!({ "protocol": "multisig-p2wsh/1", "threshold": 3,
        "participants": participants, "cosigners": cosigners });
    let key = signers.key(&request, &["unproven", "active"]);
    multisig::prove(&strongroom, &key, &cosigner);
    signers.run_sessions_until(|client| is_in(client, &key, &["active"]));

    let (deposit, refilled, _) = amounts(LITECOIN);
    let cold = desk.custody_in(Tier::Cold, key, LITECOIN);
    strongroom.deposit(&cold, deposit);
    desk.keep_up(&cold);
    let hot = desk.custody(LITECOIN);
    // The hot wallet sends any excess over the first amount to the cold wallet. Below the third
    // amount, it is refilled to the second.
    desk.limit(&hot, &cold, [refilled * 2, refilled, refilled / 2]);
    let hot = desk.neighbor(&hot);

    // The server requests a refill. One custodian distrusts it, and one leaves it to others.
    let is_asked = |proposals: &Value| proposals["data"].as_array().unwrap().len() == 1;
    let proposals = desk.initiator().wait("/approvals?state=pending", TIMEOUT, is_asked);
    let refill = text(&proposals["data"][0], "id");
    desk.approve(&refill);
    let decide = |host: &SignerHost, amount: &str| match &*host.name {
        "zurich" => "no unannounced session".to_owned(),
        "oslo" => sign(host, amount),
        _ => String::new(),
    };
    let started = Instant::now();
    while signers.due().len() < signers.hosts.len() {
        assert!(started.elapsed() < TIMEOUT, "the refill doesn't wait for all custodians");
        thread::sleep(Duration::from_millis(100));
    }
    let read = signers.run_offline_session(&decide);
    let offline_sessions = desk.initiator().get("/offline-sessions").ok();
    assert!(offline_sessions.to_string().contains("unannounced session"), "{offline_sessions}");
    let [out, back] = ["out", "back"].map(|name| strongroom.root.join(name));
    multisig::psbt(&strongroom, &["export", &refill, "--out", out.to_str().unwrap()]).unwrap();
    let files = multisig::PsbtFiles { unsigned: &out, signed: &back };
    multisig::sign(&strongroom, &cold, &cosigner, &files, "2.00000000 LTC\n");
    show_signed(desk, &refill, &back);
    let settled = strongroom.settle(LITECOIN, &refill);
    let signed = read.iter().find(|text| text.contains(&format!("\nsign transfer {refill}: done")));
    let state = text(&settled["transaction"], "state");
    let story = format!("{}\nA few blocks later the transfer is {state}.\n", signed.unwrap());

    // Now the hot wallet has too much, and returns it automatically.
    strongroom.deposit(&hot, deposit);
    // The refill is fanned out too, within the hot wallet.
    let path = format!("/transactions?wallet_id={}&type=rebalance&state=confirmed", hot.wallet);
    let page = desk.initiator().wait(&path, TIMEOUT, |page| {
        strongroom.networks.mine(LITECOIN, 1);
        page["data"][0].is_object()
    });
    let returned = desk.wait_for(&text(&page["data"][0], "id"), &["confirmed"]);
    assert_eq!(returned["decision"]["to"], cold.wallet.as_str(), "{returned}");
    let balances = desk.initiator().get("/balances").ok();
    let books = balances
        .as_array()
        .unwrap()
        .iter()
        .find(|balance| balance["asset"] == "litecoin-regtest/ltc");
    let [custody, cold] = ["custody", "cold"].map(|part| &books.unwrap()[part]["debits"]);
    assert!(*cold != "0" && cold != custody, "{balances}");
    strongroom.audit();
    recording::check(&story);
}

#[test]
#[ignore = "slow"]
fn an_offline_hsm_pays_ether_and_a_token() {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let signers = AirGappedSigners::enroll(&strongroom, &["zurich"], true);
    let desk = &strongroom.desk;
    let request = json!({ "protocol": "pkcs11-secp256k1/1", "threshold": 1,
        "participants": signers.ids() });
    let cold = desk.custody_in(Tier::Cold, signers.key(&request, &["active"]), ETHEREUM);
    let (deposit, amount, max_fee) = amounts(ETHEREUM);
    strongroom.deposit(&cold, deposit);
    let token: Asset = "ethereum-dev/usdx".parse().unwrap();
    let contract = strongroom.networks.ethereum.deploy(COIN);
    desk.admit(token, &format!("erc20:{contract}"));
    let in_token = desk.in_token(&cold, token);
    strongroom.deposit_token(&in_token, &contract, 5_000_000);
    let destination = strongroom.allowlisted_address(ETHEREUM);

    let ether = Payment { custody: cold, destination, amount, max_fee };
    let first = desk.start_withdrawal(&ether);
    let coins = Payment { custody: in_token, amount: 2_000_000, ..ether };
    let response = desk.post_and_approve("/transactions", &desk.request_token(&coins, token));
    let both = [first, text(&response, "id")];
    signers.run_sessions_until(|client| {
        strongroom.networks.mine(ETHEREUM, 1);
        both.iter().all(|transfer| {
            client.get(&format!("/transactions/{transfer}")).ok()["state"] == "confirmed"
        })
    });
    let paid = strongroom.networks.ethereum.token_balance(&contract, &coins.destination);
    assert_eq!(paid, 2_000_000);
    strongroom.audit();
}

#[test]
#[ignore = "slow"]
fn custodians_read_a_call_before_its_allowance() {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let signers = AirGappedSigners::enroll(&strongroom, &["zurich"], true);
    let desk = &strongroom.desk;
    let anvil = &strongroom.networks.ethereum;
    let key =
        json!({ "protocol": "pkcs11-secp256k1/1", "threshold": 1, "participants": signers.ids() });
    let cold = desk.custody_in(Tier::Cold, signers.key(&key, &["active"]), ETHEREUM);
    let (deposit, _, max_fee) = amounts(ETHEREUM);
    strongroom.deposit(&cold, deposit);
    desk.keep_up(&cold);
    let token: Asset = "ethereum-dev/usdx".parse().unwrap();
    let contract = anvil.deploy(COIN);
    desk.admit(token, &format!("erc20:{contract}"));
    let custody = desk.in_token(&cold, token);
    strongroom.deposit_token(&custody, &contract, 5_000_000);
    // This contract accepts every call.
    let destination = strongroom.outside_address(ETHEREUM);
    anvil.must("anvil_setCode", json!([destination, "0x00"]));
    let mut policy = desk.policy();
    policy["destinations"].as_array_mut().unwrap().push(json!({
        "label": "pool", "network": ETHEREUM, "address": destination,
        "calls": ["swap(uint256 {amount in usdx}, uint8 {least})"],
    }));
    desk.enact(policy);

    let mut request =
        desk.request_token(&Payment { custody, destination, amount: 2_000_000, max_fee }, token);
    request["call"] = json!({ "function": "swap", "values": { "least": "7" } });
    desk.post_and_approve("/transactions", &request);
    let mut offline_sessions = Vec::new();
    let started = Instant::now();
    while offline_sessions.len() < 3 {
        assert!(started.elapsed() < 2 * TIMEOUT, "{offline_sessions:#?}");
        anvil.mine(1);
        offline_sessions.extend(
            signers
                .run_offline_session(&sign)
                .into_iter()
                .filter(|offline_session| offline_session.contains("Approved by:")),
        );
        thread::sleep(Duration::from_millis(300));
    }
    let have = |words| {
        offline_sessions
            .iter()
            .map(|offline_session| offline_session.contains(words))
            .collect::<Vec<_>>()
    };
    assert_eq!(have("SET ALLOWANCE"), [true, false, true]);
    assert_eq!(have("least:      7"), [true, true, false]);
    assert_eq!(have("USDX` to sign"), [true, true, false]);
}
