//! Safe wallets, on Safe's own contracts from npm.

use std::{fs, process::Command};

use serde_json::{Value, json};
use strongroom_api_types::{
    TransferState,
    objects::{Account, Address, Deposit, Transaction, Wallet},
    responses::{SafeOwner, SafeWallet},
};
use strongroom_chains::ethereum::safe::SafeTx;
use strongroom_domain::{
    Amount, Asset,
    key::Protocol,
    policy::{Label, MaxBalance, PolicyRule, RuleEffect, Scope},
    wallet::Tier,
};
use strongroom_harness::{prelude::*, steps::Mode};
use strongroom_sandbox::{
    deployment::{Deployment, Hsm, Networks},
    installed::repository_file,
    journey::{CustodyAccount, TIMEOUT, Withdrawal, amounts, text},
    regtest::{Anvil, COIN, SAFE_CONTRACTS},
    timeouts::wait_until,
};

use super::{AirGappedSigners, ETHEREUM, WORK, sign, waits_for};
use crate::observers::compromised_log::CompromisedLog;

const ETHER: u128 = 1_000_000_000_000_000_000;

fn token() -> Asset {
    "ethereum-dev/usdx".parse().unwrap()
}

/// A deployment with an observer, a token, and a hot wallet whose house account is the gas station.
struct Scene {
    strongroom: Deployment,
    hot: CustodyAccount,
    coin: String,
}

impl Scene {
    fn start() -> Self {
        let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
        strongroom.enroll_observer("");
        strongroom.observer().start();
        let staff = &strongroom.staff;
        let hot = staff.open_house_account(staff.key(ETHEREUM), ETHEREUM);
        strongroom.deposit(&hot, 2 * ETHER);
        staff.set_gas_station(&hot);
        let coin = strongroom.networks.ethereum.deploy(COIN);
        staff.admit(token(), &format!("erc20:{coin}"));
        Self { strongroom, hot, coin }
    }

    fn with_contracts() -> Self {
        let scene = Self::start();
        scene.node().deploy_safe_contracts(SAFE_CONTRACTS);
        scene
    }

    fn node(&self) -> &Anvil {
        &self.strongroom.networks.ethereum
    }

    fn mine_until(&self, what: &str, holds: impl Fn() -> bool) {
        wait_until(what, || {
            self.node().mine(1);
            holds()
        });
    }

    fn transaction(&self, id: &str) -> Transaction {
        self.strongroom.staff.initiator().read(&format!("/transactions/{id}"))
    }

    fn mine_until_state(&self, id: &str, state: TransferState) -> Transaction {
        self.mine_until(&format!("{id} to be {state}"), || self.transaction(id).state == state);
        self.transaction(id)
    }

    fn transactions(&self, query: &str) -> Vec<Transaction> {
        self.strongroom.staff.initiator().list(&format!("/transactions?{query}"))
    }

    /// Creates a 2-of-3 key whose owners are connected signers that hold no hot key.
    fn warm_key(&self) -> String {
        self.strongroom.staff.key_of(Protocol::MultisigSafe)
    }

    /// Creates a Safe's wallet, and a client's account at its address.
    fn open_safe(&self, key: String, tier: Tier) -> CustodyAccount {
        let api = self.strongroom.staff.initiator();
        let request = json!({ "network": ETHEREUM, "key_id": key, "tier": tier });
        let wallet = api.post("/wallets", &request).parse::<Wallet>().id.to_string();
        let request = json!({ "asset": ETHEREUM.native_asset() });
        let account = api.post("/accounts", &request).parse::<Account>().id.to_string();
        let derive =
            || api.post(&format!("/wallets/{wallet}/addresses"), &json!({ "account_id": account }));
        assert_eq!(derive().refused(), "observers_missing", "an address before the deployment");
        self.mine_until("the attested deployment", || derive().error_code().is_none());
        let address = derive().parse::<Address>().address.to_string();
        CustodyAccount { network: ETHEREUM, key, wallet, account, address }
    }

    /// Opens a warm Safe with 5 ETH and 5 tokens of a client. Returns its account in each.
    fn funded_safe(&self) -> (CustodyAccount, CustodyAccount) {
        let safe = self.open_safe(self.warm_key(), Tier::Warm);
        self.strongroom.deposit(&safe, 5 * ETHER);
        let in_token = self.strongroom.staff.open_token_account(&safe, token());
        self.strongroom.deposit_token(&in_token, &self.coin, 5_000_000);
        (safe, in_token)
    }

    fn order(&self, custody: &CustodyAccount, asset: Asset, amount: u128) -> (Value, String) {
        let destination = self.strongroom.allowlisted_address(ETHEREUM);
        let payment = Withdrawal { custody: custody.clone(), destination, amount, max_fee: 0 };
        let staff = &self.strongroom.staff;
        let mut request = if asset.is_native() {
            staff.request(&payment)
        } else {
            staff.request_token(&payment, asset)
        };
        request["max_fee"] = Value::Null;
        (request, payment.destination)
    }

    /// Requests and approves a withdrawal. Returns its ID and its recipient.
    fn withdraw(&self, custody: &CustodyAccount, asset: Asset, amount: u128) -> (String, String) {
        let (request, destination) = self.order(custody, asset, amount);
        (self.strongroom.staff.start_transfer(&request), destination)
    }

    fn describe(&self, safe: &CustodyAccount) -> SafeWallet {
        let described = self.strongroom.staff.run_cli(&["wallet", "safe", &safe.wallet]);
        serde_json::from_value(described.unwrap()).unwrap()
    }

    /// Waits until a hot wallet has broadcast a transfer's call, and returns the call.
    fn pending_call(&self, safe: &CustodyAccount, id: &str) -> String {
        self.strongroom.staff.await_state(id, &[TransferState::Broadcast]);
        self.describe(safe).calls.remove(0).data
    }

    /// Has a stranger send a call to the Safe, ahead of everything in the mempool. Returns the txid.
    fn stranger_submits(&self, safe: &CustodyAccount, data: &str) -> String {
        let pending = self.node().must("eth_getBlockByNumber", json!(["pending", true]));
        let tip =
            |it: &Value| u64::from_str_radix(&text(it, "maxPriorityFeePerGas")[2..], 16).unwrap();
        let highest = pending["transactions"].as_array().unwrap().iter().map(tip).max();
        let [tip, max] =
            [highest.unwrap_or(0) + 1_000_000_000, 100_000_000_000].map(|wei| format!("{wei:#x}"));
        let call = json!({
            "from": self.node().account(5), "to": safe.address, "data": data, "gas": "0x80000",
            "maxFeePerGas": max, "maxPriorityFeePerGas": tip,
        });
        let id = self.node().must("eth_sendTransaction", json!([call]));
        self.node().mine(1);
        id.as_str().unwrap()[2..].to_owned()
    }

    fn start_refill(&self, from: &CustodyAccount, asset: Asset, amount: u128) -> String {
        let request = json!({ "to_wallet_id": self.hot.wallet, "asset": asset, "amount": amount.to_string() });
        let path = format!("/wallets/{}/transfers", from.wallet);
        text(&self.strongroom.staff.post_and_approve(&path, &request), "id")
    }

    fn deposit_count(&self) -> usize {
        self.strongroom.staff.initiator().list::<Deposit>("/deposits").len()
    }

    fn check_books(mut self) {
        self.mine_until("every submission to end", || {
            self.transactions("type=safe_submission&state=broadcast").is_empty()
        });
        self.strongroom.assert_reconciles(ETHEREUM);
        self.strongroom.audit_and_stop();
    }
}

fn set_max_balances(scene: &Scene, safe: &CustodyAccount, ether: [u128; 3], tokens: [u128; 3]) {
    scene.strongroom.staff.change_policy(|policy| {
        policy.rules.retain(|rule| !matches!(rule.effect, RuleEffect::MaxBalance(_)));
        for (id, asset, limits) in
            [("ether", ETHEREUM.native_asset(), ether), ("usdx", token(), tokens)]
        {
            let [max, keep, low] = limits.map(Amount::new);
            let colder = safe.wallet.parse().unwrap();
            policy.rules.push(PolicyRule {
                id: Label::try_from(format!("hot-{id}")).unwrap(),
                scope: Scope {
                    wallets: [scene.hot.wallet.parse().unwrap()].into(),
                    ..Scope::default()
                },
                effect: MaxBalance { asset, max, keep, low, colder }.into(),
            });
        }
    });
}

/// Has two owners' HSMs sign a payment that Safe's own SDK builds, and returns its call data.
fn sign_with_sdk(node: &Anvil, safe: &CustodyAccount, to: &str, hsms: &[&Hsm]) -> String {
    node.deploy_safe_contracts(["MultiSend", "MultiSendCallOnly"]);
    let hsm = |hsm: &&Hsm| {
        let pin = fs::read_to_string(&hsm.pin_file).unwrap();
        json!({ "module": hsm.module, "configuration": hsm.configuration, "pin": pin.trim() })
    };
    let input = json!({
        "url": node.url(), "safe": safe.address, "to": to, "wei": ETHER.to_string(),
        "keyId": safe.key.replace('-', ""), "hsms": hsms.iter().map(hsm).collect::<Vec<_>>(),
    });
    let script = repository_file("tests/tests/e2e/cold/safe.mjs");
    let modules = repository_file(".tools/node_modules");
    let output =
        Command::new("node").args([script, modules]).arg(input.to_string()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Three SoftHSM tokens own the Safe, two of them air-gapped.
#[test]
fn a_cold_safe_takes_the_excess_refills_and_outlives_strongroom() {
    let mut scene = Scene::with_contracts();
    let (staff, hot) = (&scene.strongroom.staff, &scene.hot);
    let signers = AirGappedSigners::enroll(&scene.strongroom, &["zurich", "oslo"], true);
    let owners = [signers.ids(), vec![&staff.signers[3]]].concat();
    let key = signers.key(
        &json!({ "protocol": Protocol::MultisigSafe, "threshold": 2, "participants": owners }),
        &["active"],
    );
    let safe = scene.open_safe(key, Tier::Cold);
    assert!(scene.describe(&safe).owners.iter().all(|owner| owner.derivation_path.is_none()));

    scene.strongroom.deposit(hot, 8 * ETHER);
    scene.strongroom.deposit_token(&staff.open_token_account(hot, token()), &scene.coin, 9_000_000);
    set_max_balances(&scene, &safe, [4 * ETHER, 2 * ETHER, 0], [4_000_000, 2_000_000, 0]);
    scene.mine_until("the excess", || {
        scene.transactions("type=rebalance&state=confirmed").len() == 2
    });
    assert_eq!(scene.node().token_balance(&scene.coin, &safe.address), 7_000_000);
    assert!(scene.node().balance(&safe.address) > 7 * ETHER);

    let deposits = scene.deposit_count();
    set_max_balances(
        &scene,
        &safe,
        [6 * ETHER, 4 * ETHER, 3 * ETHER],
        [6_000_000, 4_000_000, 3_000_000],
    );
    let proposed = || scene.transactions("type=rebalance&state=pending_approval");
    wait_until("both refills", || proposed().len() == 2);
    let refills = proposed();
    for refill in &refills {
        staff.approve(&refill.approval_id.unwrap().to_string());
        staff.await_state(&refill.id.to_string(), &[TransferState::Signing]);
    }
    let zurich = &signers.hosts[0];
    staff.initiator().wait(WORK, TIMEOUT, |work| waits_for(work, zurich));
    let transcript = zurich.run_offline_session(staff, &sign);
    assert!(transcript.contains(&format!("pays 2.000000 USDX to {}", hot.address)), "{transcript}");
    assert!(
        transcript.contains(&format!("Safe:         {}, nonce 1", safe.address)),
        "{transcript}"
    );
    for refill in &refills {
        let paid = scene.mine_until_state(&refill.id.to_string(), TransferState::Confirmed);
        assert!(scene.strongroom.is_on_chain(ETHEREUM, paid.txid.unwrap().as_str()));
    }
    assert_eq!(scene.node().token_balance(&scene.coin, &hot.address), 4_000_000);
    let hsms: Vec<_> = signers.hosts.into_iter().filter_map(|host| host.hsm).collect();
    scene.strongroom.assert_reconciles(ETHEREUM);
    assert_eq!(scene.deposit_count(), deposits, "a refill was credited as a deposit");
    scene.strongroom.audit();
    scene.strongroom.server.kill();

    let heir = scene.strongroom.external_address(ETHEREUM);
    let call = sign_with_sdk(scene.node(), &safe, &heir, &[&hsms[0], &hsms[1]]);
    scene.node().call_contract(Some(&safe.address), &call[2..]);
    scene.node().mine(1);
    assert_eq!(scene.node().balance(&heir), ETHER);
}

#[test]
fn the_books_stay_right_if_a_stranger_submits() {
    let scene = Scene::with_contracts();
    let (safe, in_token) = scene.funded_safe();
    let (staff, node, deposits) = (&scene.strongroom.staff, scene.node(), scene.deposit_count());

    // A stranger front-runs the refills, so the hot wallet's own submissions revert.
    for (asset, amount) in [(ETHEREUM.native_asset(), ETHER), (token(), 1_000_000)] {
        let id = scene.start_refill(&safe, asset, amount);
        let txid = scene.stranger_submits(&safe, &scene.pending_call(&safe, &id));
        assert_eq!(
            scene.mine_until_state(&id, TransferState::Confirmed).txid.unwrap().as_str(),
            txid
        );
    }

    // The submission reverts, which releases nothing, and a stranger replays it.
    let (id, payee) = scene.withdraw(&in_token, token(), 1_000_000);
    let call = scene.pending_call(&safe, &id);
    node.behave_now(&scene.coin, Mode::Paused);
    scene.mine_until("the final revert", || {
        scene.transactions("type=safe_submission&state=failed").len() == 3
    });
    staff.await_reason(&id, "safe_call_would_revert");
    assert_eq!(staff.available(&in_token.account), 4_000_000);
    staff
        .security_officer()
        .post("/freezes", &json!({ "scope": { "wallet": scene.hot.wallet }, "reason": "test" }))
        .ok();
    node.behave_now(&scene.coin, Mode::Usual);
    scene.stranger_submits(&safe, &call);
    scene.mine_until_state(&id, TransferState::Confirmed);
    assert_eq!(node.token_balance(&scene.coin, &payee), 1_000_000);
    assert_eq!(staff.available(&in_token.account), 4_000_000);
    assert_eq!(scene.deposit_count(), deposits, "a refill was credited as a deposit");
    scene.check_books();
}

/// The log can't verify an owner's `approveHash`, but it must book the payment. So it also accepts a
/// compromised server's word that a transaction is signed, which must strand nothing.
#[test]
fn a_payment_is_booked_in_whatever_form_its_owners_approve_it() {
    let mut scene = Scene::with_contracts();
    let (staff, node) = (&scene.strongroom.staff, scene.node());
    let signers = AirGappedSigners::enroll(&scene.strongroom, &["zurich", "oslo"], true);
    let owners = [signers.ids(), vec![&staff.signers[3]]].concat();
    let key = signers.key(
        &json!({ "protocol": Protocol::MultisigSafe, "threshold": 2, "participants": owners }),
        &["active"],
    );
    let safe = scene.open_safe(key, Tier::Cold);
    scene.strongroom.deposit(&safe, 5 * ETHER);
    let id = scene.start_refill(&safe, ETHEREUM.native_asset(), ETHER);
    staff.await_state(&id, &[TransferState::Signing]);

    let chain_id = node.must("eth_chainId", json!([]));
    let payment = SafeTx {
        chain_id: u64::from_str_radix(&chain_id.as_str().unwrap()[2..], 16).unwrap(),
        safe: safe.address.parse().unwrap(),
        nonce: 0,
        to: scene.hot.address.parse().unwrap(),
        value: ETHER,
        data: Vec::new(),
    };
    let mut signatures = String::new();
    for SafeOwner { address, .. } in &scene.describe(&safe).owners[..2] {
        node.must("anvil_impersonateAccount", json!([address]));
        node.must("anvil_setBalance", json!([address, format!("{ETHER:#x}")]));
        let approve_hash = format!("0xd4d9bdcd{}", payment.id());
        let call = json!({ "from": address, "to": safe.address, "data": approve_hash });
        node.must("eth_sendTransaction", json!([call]));
        signatures = format!("{signatures}{:0>64}{:064}01", &address[2..], 0);
    }
    node.mine(1);
    let call = payment.call(&hex::decode(signatures).unwrap());
    let txid = scene.stranger_submits(&safe, &format!("0x{}", hex::encode(call.as_slice())));
    assert_eq!(scene.mine_until_state(&id, TransferState::Confirmed).txid.unwrap().as_str(), txid);

    let id = scene.start_refill(&safe, ETHEREUM.native_asset(), ETHER);
    staff.await_state(&id, &[TransferState::Signing]);
    let hosts = signers.hosts;
    scene.strongroom.restart_server(|stopped| {
        CompromisedLog::open(stopped).claim_signed(id.parse().unwrap());
    });
    let (staff, zurich) = (&scene.strongroom.staff, &hosts[0]);
    staff.await_state(&id, &[TransferState::Signing]);
    staff.initiator().wait(WORK, TIMEOUT, |work| waits_for(work, zurich));
    zurich.run_offline_session(staff, &sign);
    scene.mine_until_state(&id, TransferState::Confirmed);
    scene.check_books();
}

#[test]
fn only_a_used_nonce_releases_a_safes_funds() {
    let scene = Scene::with_contracts();
    let (safe, in_token) = scene.funded_safe();
    let (staff, node) = (&scene.strongroom.staff, scene.node());

    let (id, payee) = scene.withdraw(&in_token, token(), 1_000_000);
    let call = scene.pending_call(&safe, &id);
    node.behave_now(&scene.coin, Mode::Paused);
    let reverted = scene.stranger_submits(&safe, &call);
    let excluded =
        staff.run_cli(&["transaction", "cancel", &id, "--on-chain", "--excluded-by", &reverted]);
    let refusal = excluded.unwrap_err();
    assert!(refusal.contains("hasn't used nonce 0"), "{refusal}");
    staff.cancel_stuck(&id);
    scene.mine_until_state(&id, TransferState::CanceledOnChain);
    node.behave_now(&scene.coin, Mode::Usual);
    scene.stranger_submits(&safe, &call);
    assert_eq!(node.token_balance(&scene.coin, &payee), 0, "a canceled payment was replayed");

    // The Safe logs a success, but the token has moved nothing.
    let (id, _) = scene.withdraw(&in_token, token(), 1_000_000);
    scene.pending_call(&safe, &id);
    node.behave_now(&scene.coin, Mode::ReturnsFalse);
    scene.mine_until_state(&id, TransferState::Failed);
    assert_eq!(staff.available(&in_token.account), 5_000_000);

    // A withdrawal to one of our own deposit addresses is a deposit there.
    let other = staff.open_account_with_key(staff.key(ETHEREUM), ETHEREUM);
    staff.allow(&[(ETHEREUM, other.address.clone())]);
    let (mut request, _) = scene.order(&safe, ETHEREUM.native_asset(), ETHER);
    request["destination"] = json!(other.address);
    staff.start_transfer(&request);
    scene.mine_until("the deposit", || staff.available(&other.account) == ETHER);

    // The payee's code pays half of it back.
    let (request, payee) = scene.order(&safe, ETHEREUM.native_asset(), 2 * ETHER);
    node.must("anvil_setCode", json!([payee, "0x5f5f5f5f60023404335af100"]));
    let paid = scene.mine_until_state(&staff.start_transfer(&request), TransferState::Confirmed);
    let is_refund =
        |deposit: &Deposit| deposit.locator.contains(paid.txid.as_ref().unwrap().as_str());
    scene.mine_until("the refund", || {
        staff.initiator().list("/deposits?state=credited").iter().any(is_refund)
    });
    scene.check_books();
}

#[test]
fn a_safe_proves_its_reserves_and_is_rotated() {
    let mut scene = Scene::start();
    let key = scene.warm_key();
    let request = json!({ "network": ETHEREUM, "key_id": key, "tier": "warm" });
    let refused = scene.strongroom.staff.initiator().post("/wallets", &request);
    assert!(refused.body.to_string().contains("lacks the canonical SafeL2"), "{}", refused.body);
    scene.node().deploy_safe_contracts(SAFE_CONTRACTS);
    let (old, _) = scene.funded_safe();
    let staff = &scene.strongroom.staff;
    let mut show = staff.binaries.cli();
    show.args(["wallet", "safe", &old.wallet, "--config"])
        .arg(staff.institution.initiator.config(&staff.url));
    let shown = String::from_utf8(show.output().unwrap().stdout).unwrap();
    assert_eq!(
        shown.lines().filter(|line| line.ends_with("/0/0") || line.ends_with("KMS")).count(),
        3,
        "{shown}"
    );
    scene.strongroom.prove_reserves();

    let new = scene.open_safe(key, Tier::Warm);
    let max_fee = amounts(ETHEREUM).2.to_string();
    scene.strongroom.staff.propose_and_approve(&json!({ "rotate": {
        "wallet": old.wallet, "successor": new.wallet, "fee_account": scene.hot.account,
        "max_fee": max_fee, "fee_total": "0",
    } }));
    let key = || scene.strongroom.staff.initiator().get(&format!("/keys/{}", old.key)).ok();
    scene.mine_until("the old key's retirement", || key()["state"] == "retired");
    assert_eq!(scene.node().balance(&new.address), 5 * ETHER);
    assert_eq!(scene.node().token_balance(&scene.coin, &new.address), 5_000_000);
    scene.check_books();
}

/// Nine of the owners are air-gapped, and keep their keys in files.
#[test]
#[ignore = "slow"]
fn a_safe_of_ten_owners_pays() {
    let scene = Scene::with_contracts();
    let staff = &scene.strongroom.staff;
    let signers = AirGappedSigners::enroll(
        &scene.strongroom,
        &["a", "b", "c", "d", "e", "f", "g", "h", "i"],
        false,
    );
    let owners = [signers.ids(), vec![&staff.signers[3]]].concat();
    let key = signers.key(
        &json!({ "protocol": Protocol::MultisigSafe, "threshold": 7, "participants": owners }),
        &["active"],
    );
    let safe = scene.open_safe(key, Tier::Cold);
    scene.strongroom.deposit(&safe, 5 * ETHER);
    let (id, payee) = scene.withdraw(&safe, ETHEREUM.native_asset(), 2 * ETHER);
    signers.run_sessions_until(|_| {
        scene.node().mine(1);
        scene.transaction(&id).state == TransferState::Confirmed
    });
    assert_eq!(scene.node().balance(&payee), 2 * ETHER);
    scene.check_books();
}
