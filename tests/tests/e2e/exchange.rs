//! Attacks on an exchange that pays any address (`docs/integrate/exchange.md`), with the sandbox's
//! services and policy.
//!
//! Its *auto-approvers* are services that vote in place of humans. They approve a request only if
//! it matches an *order* in the exchange's own accounting system. A compromised server can request
//! anything in the initiator's name, so the attacker has the initiator's API token. The tests of
//! the example exchange itself are in its own directory.

use std::time::SystemTime;

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_api_types::objects::Account;
use strongroom_domain::{Date, Network};
use strongroom_harness::auto_approvers::{Orders, serve_orders};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::demo::{Demo, DemoOptions};
use strongroom_sandbox::deployment::{Deployment, OrderCallback};
use strongroom_sandbox::journey::{TIMEOUT, text, unowned_address};
use strongroom_sandbox::regtest::ports::free_port;

const NETWORK: Network = Network::ETHEREUM_DEV;

/// What the hot wallet pays in a day, in wei.
const MAX_ETHER_A_DAY: u128 = 10_000_000_000_000_000_000;
/// More than half of that.
const LARGE: u128 = MAX_ETHER_A_DAY / 10 * 6;
const SMALL: u128 = MAX_ETHER_A_DAY / 100;

#[test]
fn an_exchange_pays_only_its_own_orders() {
    let port = free_port();
    let orders = serve_orders(port);
    let callback = OrderCallback { url: format!("http://127.0.0.1:{port}/orders"), token: None };
    let root = tempfile::tempdir().unwrap();
    let demo =
        Demo::start(root.path(), &DemoOptions { orders: Some(callback), ..DemoOptions::default() });
    let strongroom = &demo.deployment;
    let units = MAX_ETHER_A_DAY.to_string();
    let max = json!({ "amount": { "asset": NETWORK.native_asset(), "units": units } });
    let limit = json!({ "velocity": { "window_s": 86_400, "per": "wallet", "max": max } });
    strongroom.staff.add_rule("hot-wallet-a-day", &limit);

    let attacker = Attacker::new(&demo, orders);
    let unordered = attacker.request(&attacker.withdrawal("never-ordered", SMALL));
    attacker.changed_withdrawals_are_rejected();
    attacker.a_changed_book_transfer_is_rejected();
    attacker.the_fee_stays_below_the_policys_max_fee();
    attacker.true_orders_stop_at_the_hot_wallets_limit();
    // Meanwhile the auto-approvers have voted on later proposals, so they have seen this one.
    strongroom.staff.await_state(&unordered, &[TransferState::PendingApproval]);
    let loot =
        strongroom.networks.ethereum.must("eth_getBalance", json!([attacker.address, "latest"]));
    assert_eq!(loot, format!("{LARGE:#x}"), "only the true order was paid");
    each_line_of_a_statement_has_a_receipt(strongroom, &attacker.victim);

    demo.into_deployment().audit_and_stop();
}

fn each_line_of_a_statement_has_a_receipt(strongroom: &Deployment, account: &str) {
    let staff = &strongroom.staff;
    let client = staff.initiator();
    let policy = strongroom.root.join("policy").display().to_string();
    std::fs::write(&policy, client.text("/log/policy")).unwrap();
    let receipt = strongroom.root.join("line.receipt").display().to_string();
    let statement = client.get(&format!("/accounts/{account}/statement")).ok();
    let lines = statement["data"].as_array().unwrap();
    assert!(lines.len() >= 2, "{statement}");
    for line in lines {
        let path = format!("/postings/{}/receipt", text(line, "id"));
        std::fs::write(&receipt, client.text(&path)).unwrap();
        let (code, report) = staff.replay(&["receipt", &receipt, "--policy", &policy]);
        assert_eq!(code, 0, "{report}");
    }
}

/// An attacker who is after the ether in the exchange's house account.
struct Attacker<'a> {
    strongroom: &'a Deployment,
    wallet: String,
    /// The house account.
    victim: String,
    /// The account of a client.
    accomplice: String,
    orders: Orders,
    address: String,
    today: Date,
}

impl<'a> Attacker<'a> {
    fn new(demo: &'a Demo, orders: Orders) -> Self {
        let account = |client: &str| {
            let (asset, client) = (NETWORK.native_asset(), demo.staff.client(client));
            let path = format!("/accounts?asset={asset}&client_id={client}");
            demo.deployment.staff.initiator().list::<Account>(&path)[0].id.to_string()
        };
        Self {
            strongroom: &demo.deployment,
            wallet: demo.staff.wallet("Hot ETH").id.to_string(),
            victim: account("Halden Treasury"),
            accomplice: account("Harbor Trading"),
            orders,
            address: unowned_address(NETWORK),
            today: Date::from_timestamp(SystemTime::now().into()),
        }
    }

    fn withdrawal(&self, external_id: &str, amount: u128) -> Value {
        json!({
            "external_id": external_id, "order_date": self.today, "account_id": self.victim, "wallet_id": self.wallet,
            "asset": NETWORK.native_asset(), "amount": amount.to_string(), "destination": self.address,
        })
    }

    /// Stores this order in the accounting system.
    fn store(&self, external_id: &str, order: Value) {
        self.orders.lock().unwrap().insert(external_id.to_owned(), order);
    }

    /// Requests the withdrawal, and returns the transfer's ID.
    fn request(&self, withdrawal: &Value) -> String {
        text(&self.strongroom.staff.initiator().post("/transactions", withdrawal).ok(), "id")
    }

    /// Returns the rule that refuses the withdrawal, and the reason.
    fn refusal(&self, withdrawal: &Value) -> String {
        let response = self.strongroom.staff.initiator().post("/transactions", withdrawal);
        format!("{}: {}", response.refused(), text(&response.body, "detail"))
    }

    fn changed_withdrawals_are_rejected(&self) {
        for (field, ordered) in
            [("amount", (SMALL - 1).to_string()), ("destination", unowned_address(NETWORK))]
        {
            let external_id = format!("another-{field}");
            let withdrawal = self.withdrawal(&external_id, SMALL);
            let mut order = withdrawal.clone();
            order[field] = json!(ordered);
            self.store(&external_id, order);
            self.strongroom
                .staff
                .await_state(&self.request(&withdrawal), &[TransferState::Rejected]);
        }
    }

    fn a_changed_book_transfer_is_rejected(&self) {
        let staff = &self.strongroom.staff;
        let before = staff.available(&self.accomplice);
        let book_transfer = |amount: u128| {
            let amount = amount.to_string();
            json!({
                "external_id": "interest", "order_date": self.today,
                "from": [{ "account_id": self.victim, "amount": amount }],
                "to": [{ "account_id": self.accomplice, "amount": amount }],
            })
        };
        self.store("interest", book_transfer(1));
        let id = text(&staff.initiator().post("/book-transfers", &book_transfer(LARGE)).ok(), "id");
        let is_rejected = |response: &Value| response["state"] == "rejected";
        staff.initiator().wait(&format!("/book-transfers/{id}"), TIMEOUT, is_rejected);
        assert_eq!(staff.available(&self.accomplice), before);
    }

    /// The order names no fee, so the server chooses it.
    fn the_fee_stays_below_the_policys_max_fee(&self) {
        let mut withdrawal = self.withdrawal("expensive", SMALL);
        self.store("expensive", withdrawal.clone());
        withdrawal["max_fee"] = json!(SMALL.to_string());
        let refusal = self.refusal(&withdrawal);
        assert!(refusal.starts_with("max_fee"), "{refusal}");
    }

    /// Here the attacker also controls the accounting system.
    fn true_orders_stop_at_the_hot_wallets_limit(&self) {
        let first = self.withdrawal("first", LARGE);
        self.store("first", first.clone());
        self.strongroom.settle(NETWORK, &self.request(&first));
        let repeated = self.refusal(&self.withdrawal("first", SMALL));
        assert!(repeated.starts_with("external_id_conflict"), "{repeated}");
        let second = self.withdrawal("second", LARGE);
        self.store("second", second.clone());
        let refusal = self.refusal(&second);
        assert!(refusal.contains("hot-wallet-a-day"), "{refusal}");
    }
}
