//! Mirrors: real `strongroom-mirror` processes that follow a real deployment.

mod api;
mod following;
mod identical;
mod lies;

use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_sandbox::{
    deployment::{ApiResponse, Client, Deployment, Networks},
    journey::{CONFIRMED_DEPTH, TIMEOUT, fresh_key, text},
    regtest::serve_json,
};

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// Reads every page of a list.
fn list(api: &Client, path: &str) -> Vec<Value> {
    let separator = if path.contains('?') { '&' } else { '?' };
    let mut page = api.get(path).ok();
    let mut items = page["data"].as_array().unwrap().clone();
    while page["has_more"] == true {
        page = api.get(&format!("{path}{separator}cursor={}", text(&page, "next_cursor"))).ok();
        items.extend(page["data"].as_array().unwrap().iter().cloned());
    }
    items
}

fn create_client(api: &Client) -> ApiResponse {
    api.post("/clients", &json!({ "external_id": fresh_key() }))
}

#[track_caller]
fn assert_problem(response: &ApiResponse, status: u16, code: &str) {
    assert_eq!((response.status, response.refused()), (status, code), "{}", response.body);
}

fn wait_until(goal: &str, is_reached: impl Fn() -> bool) {
    let started = Instant::now();
    while !is_reached() {
        assert!(started.elapsed() < TIMEOUT, "waited in vain until {goal}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// An integrator's webhook receiver.
struct Receiver {
    url: String,
    events: Arc<Mutex<Vec<Value>>>,
}

impl Receiver {
    fn start() -> Self {
        let events = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&events);
        let url = serve_json(move |event| {
            received.lock().unwrap().push(event.clone());
            json!({})
        });
        Self { url, events }
    }

    fn events(&self) -> Vec<Value> {
        self.events.lock().unwrap().clone()
    }
}

#[test]
#[ignore = "needs softhsm, litecoind, anvil"]
fn a_deposit_and_a_withdrawal_go_through_a_mirror() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let destination = strongroom.allowlisted_address(NETWORK);
    let wallet = strongroom.desk.custody(NETWORK).wallet;
    let mut mirror = strongroom.start_mirror(|_| ());
    let api = mirror.client();
    assert_eq!(strongroom.desk.initiator().get("/mirror").status, 404);

    let client = text(&create_client(&api).ok(), "id");
    let request = json!({ "client_id": client });
    let address = api.post(&format!("/wallets/{wallet}/addresses"), &request).ok();
    strongroom.networks.utxo(NETWORK).fund(&text(&address, "address"), 100_000_000);
    strongroom.networks.mine(NETWORK, CONFIRMED_DEPTH);
    let account = format!("/accounts/{}", text(&address, "account_id"));
    api.wait(&account, TIMEOUT, |account| account["available"] == "100000000");

    let order = json!({
        "external_id": "w-1", "client_id": client, "wallet_id": wallet,
        "asset": NETWORK.native_asset(), "amount_decimal": "0.5", "destination": destination,
    });
    let transaction = api.post("/transactions", &order).ok();
    strongroom.desk.approve(&text(&transaction, "approval_id"));
    let id = text(&transaction, "id");
    strongroom.settle(NETWORK, &id);
    let path = format!("/transactions/{id}");
    let paid = api.wait(&path, TIMEOUT, |transaction| transaction["state"] == "confirmed");
    assert!(strongroom.node_knows(NETWORK, &text(&paid, "txid")));
    mirror.stop();
    strongroom.audit_and_stop();
}
