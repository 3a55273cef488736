//! An observer (the service that verifies deposits against its own node) whose node can't trace
//! blocks.
//!
//! It can verify a plain payment of 100 wei, but not 7 wei that a contract paid in an internal
//! call. Those are credited only once the observer has a fallback node that can trace.

use super::enroll_observer;
use serde_json::json;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{CONFIRMED_DEPTH, TIMEOUT};
use strongroom_sandbox::regtest::serve_json;

#[test]
fn a_contract_payment_waits_until_a_fallback_can_trace_it() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let custody = strongroom.staff.open_account(Network::ETHEREUM_DEV);
    let alerts = enroll_observer(&mut strongroom);
    let node = strongroom.networks.ethereum.shared();
    let proxied = node.shared();
    let proxy = serve_json(move |call| {
        if call["method"] == "debug_traceBlockByHash" {
            json!({ "id": call["id"], "error": { "code": -32_601, "message": "no such method" } })
        } else {
            proxied.forward(call)
        }
    });
    let path = strongroom.observer().config();
    let config = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, config.replace(&node.url(), &proxy)).unwrap();
    strongroom.observer().start();

    node.pay_from_contract(&custody.address, 7);
    node.fund(&custody.address, 100);
    node.mine(CONFIRMED_DEPTH);
    let client = strongroom.staff.initiator();
    let account = format!("/accounts/{}", custody.account);
    alerts.await_alert("deposit");
    client.wait(&account, TIMEOUT, |response| response["available"] == "100");

    strongroom.observer().kill();
    let url = format!("url = {:?}", node.url());
    let with_fallback = format!("url = {proxy:?}\nfallbacks = [{{ {url} }}]");
    std::fs::write(&path, config.replace(&url, &with_fallback)).unwrap();
    strongroom.observer().start();
    client.wait(&account, TIMEOUT, |response| response["available"] == "107");
    strongroom.audit_and_stop();
}
