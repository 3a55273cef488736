//! A withdrawal's preview has the verdict that its request then gets.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use strongroom_chains::bitcoin::{Chain, Destination};
use strongroom_domain::Network;
use uuid::Uuid;

use crate::home::{ApiResponse, ServerHome, payment};

/// Returns the error code and the reason code, which are null if the order is accepted.
fn verdict(response: &ApiResponse) -> [&Value; 2] {
    let body = &response.body;
    [&body["code"], body.get("reason_code").unwrap_or(&body["reason"]["code"])]
}

/// Returns changes to a valid order, which together make every stage of its validation refuse.
fn variations(home: &ServerHome, client_without_account: &Value) -> Vec<Value> {
    let chain = Chain::for_network(Network::LITECOIN_REGTEST).unwrap();
    let burn_address = Destination::P2wpkh([0; 20]).address(chain).unwrap();
    vec![
        // The first order takes this external ID, and more than half of the balance.
        json!({ "external_id": "used", "amount": "50000000" }),
        json!({ "amount": "50000000" }),
        json!({ "amount": "0" }),
        json!({ "amount": "1" }),
        json!({ "amount": "900000000" }),
        json!({ "max_fee": "200000" }),
        json!({ "destination": burn_address }),
        json!({ "destination": home.stranger }),
        json!({ "destination": "rltc1q" }),
        json!({ "order_date": "2999-01-01" }),
        json!({ "expires_in_s": 1_000_000 }),
        json!({ "call": { "function": "f", "values": {} } }),
        json!({ "wallet_id": Uuid::now_v7().to_string() }),
        json!({ "account_id": null, "client_id": client_without_account }),
    ]
}

/// Pairs of mistakes show that the checks also run in the same order.
#[tokio::test]
async fn a_preview_and_its_request_agree_on_every_pair_of_mistakes() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let variations = variations(&home, &server.create_client(&home, "new").await["id"]);
    let mut codes = BTreeSet::new();
    for (index, first) in variations.iter().enumerate() {
        for second in &variations[index..] {
            let mut order = payment(home.account, home.wallet, 1_000_000, &home.allowed);
            for variation in [first, second] {
                order.as_object_mut().unwrap().extend(variation.as_object().unwrap().clone());
            }
            let preview = server.post(&ian, "/transactions/preview", "-", &order).await;
            let key = Uuid::now_v7().to_string();
            let request = server.post(&ian, "/transactions", &key, &order).await;
            assert_eq!(verdict(&preview), verdict(&request), "{order}");
            codes.extend(request.body["code"].as_str().map(str::to_owned));
        }
    }
    for code in [
        "account_overdraw",
        "account_state",
        "address_invalid",
        "amount_dust",
        "amount_tier",
        "destination_allowlist",
        "destination_rejects",
        "external_id_conflict",
        "id_date",
        "wallet_state",
    ] {
        assert!(codes.contains(code), "{code} is not among {codes:?}");
    }
    server.stop().await;
}
