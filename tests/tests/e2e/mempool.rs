//! Unconfirmed deposits appear in the API, but never in the log or a balance.

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT, text};
use strongroom_sandbox::regtest::BitcoinRegtest as _;

#[test]
fn a_replaced_mempool_deposit_disappears_without_a_trace() {
    let network = Network::LITECOIN_REGTEST;
    let mut strongroom = Deployment::temporary(Networks::with_rbf());
    strongroom.configure_node(network, "mempool_deposits = true");
    let (staff, node) = (&strongroom.staff, &strongroom.networks.litecoin);
    let custody = staff.open_account(network);
    let other = staff.open_another_account(&custody);
    let client = staff.initiator();
    let await_only = |txid: &Value| {
        let list = client.wait("/unconfirmed-deposits", TIMEOUT, |list| {
            let locator = list["data"][0]["locator"].as_str();
            locator.is_some_and(|at| at.starts_with(txid.as_str().unwrap()))
        });
        assert_eq!(list["data"].as_array().unwrap().len(), 1, "{list}");
        list["data"][0].clone()
    };

    node.mine(101);
    // The last argument signals RBF.
    let txid = node.must("sendtoaddress", json!([custody.address, "1", "", "", false, true]));
    let first = await_only(&txid);
    let fields = ["state", "account_id", "amount"].map(|field| text(&first, field));
    assert_eq!(fields, ["unconfirmed", custody.account.as_str(), "100000000"]);
    assert_eq!(
        client.get(&format!("/unconfirmed-deposits?account_id={}", other.account)).ok()["data"],
        json!([])
    );

    let second = await_only(&node.must("bumpfee", json!([txid]))["txid"]);
    assert_eq!(client.get("/deposits").ok()["data"], json!([]));
    assert_eq!(staff.available(&custody.account), 0);

    node.mine(CONFIRMED_DEPTH);
    staff.await_available(&custody.account, 100_000_000);
    let deposits = client.get("/deposits").ok();
    assert_eq!(deposits["data"].as_array().unwrap().len(), 1);
    assert_eq!(deposits["data"][0]["id"], text(&second, "id"));
    assert_eq!(client.get("/unconfirmed-deposits").ok()["data"], json!([]));
}
