//! An integrator that uses only a mirror, from a new client to a confirmed withdrawal. A mirror
//! serves the API from its own verified copy of the log, and forwards writes to the server.

use serde_json::json;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::{
    deployment::{Deployment, Networks},
    journey::{CONFIRMED_DEPTH, TIMEOUT, new_idempotency_key, text},
};

const NETWORK: Network = Network::LITECOIN_REGTEST;

#[test]
#[ignore = "needs softhsm, litecoind, anvil"]
fn a_deposit_and_a_withdrawal_go_through_a_mirror() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let destination = strongroom.allowlisted_address(NETWORK);
    let wallet = strongroom.staff.open_account(NETWORK).wallet;
    let mut mirror = strongroom.start_mirror(|_| ());
    let api = mirror.client();
    assert_eq!(strongroom.staff.initiator().get("/mirror").status, 404);

    let client =
        text(&api.post("/clients", &json!({ "external_id": new_idempotency_key() })).ok(), "id");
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
    strongroom.staff.approve(&text(&transaction, "approval_id"));
    let id = text(&transaction, "id");
    strongroom.settle(NETWORK, &id);
    let path = format!("/transactions/{id}");
    let paid = api.wait(&path, TIMEOUT, |transaction| transaction["state"] == "confirmed");
    assert!(strongroom.is_on_chain(NETWORK, &text(&paid, "txid")));
    mirror.stop();
    strongroom.audit_and_stop();
}
