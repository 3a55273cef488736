//! The Travel Rule in both directions against TRISA's Go library, on which TRISA Envoy is built.

use crate::{
    peer::Peer,
    travel::{TRANSACTION, inquiry, stranger, travel_address, vasp},
    vasp::VaspServers,
};
use serde_json::json;
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, transfer},
    scenario::HALF,
};
use strongroom_compliance::travel::Holder;
use strongroom_domain::{
    counterparties::{Counterparty, TrpVersion},
    screening::{ScreeningCheck, ScreeningVerdict},
};

/// Starts the peer, and admits it as the guide says.
async fn admitted_peer(vasp: &VaspServers) -> Peer {
    let peer = Peer::start_trisa(vasp, &vasp.ledger.lock().await.destination(ETH));
    vasp.admit(&Counterparty { protocol: TrpVersion::V3_1, ..peer.known_as() }).await;
    peer
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs trisa"]
async fn trisa_reads_both_names_approves_a_withdrawal_and_learns_its_txid() {
    let vasp = vasp().await;
    let mut peer = admitted_peer(&vasp).await;
    let to = peer.own["address"].as_str().unwrap().to_owned();
    let withdrawal = vasp.pay("Jones, Bob", Holder::Institution(to)).await;
    vasp.work().await;
    let verdict = vasp.verdict(&withdrawal, &ScreeningCheck::TravelRule);
    assert_eq!(verdict, Some(ScreeningVerdict::Clear));
    let inquiry = peer.next_request();
    assert_eq!(inquiry["path"], "/transfers?mode=trp&t=i");
    let parsed = ["originator", "beneficiary", "amount"].map(|field| inquiry[field].clone());
    assert_eq!(parsed, [json!(["Smith, Alice"]), json!(["Jones, Bob"]), json!(0.5)]);

    let txid = vasp.execute().await;
    vasp.work().await;
    let confirmation = peer.next_request();
    assert_eq!(confirmation["txid"], txid);
    assert_eq!([&inquiry["number"], &confirmation["number"]], [&json!(transfer(1)); 2]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs trisa"]
async fn a_deposit_that_trisa_announces_is_cleared() {
    let vasp = vasp().await;
    let mut peer = admitted_peer(&vasp).await;
    let number = "7f3c2a10-0000-4000-8000-000000000001";
    let mut body = inquiry(&peer, "Smith Alice", 0.5);
    body["asset"] = json!({ "slip0044": "ETH" });
    let to = travel_address(&vasp).await;
    assert_eq!(peer.send_as(&json!({ "to": to, "say": body, "number": number }))["status"], 200);
    vasp.work().await;
    let resolution = peer.next_request();
    assert_eq!(resolution["number"], number);
    let callback = &resolution["approved"]["callback"];
    let paid = json!({ "to": callback, "say": { "txid": TRANSACTION }, "number": number });
    assert_eq!(peer.send_as(&paid)["status"], 200);

    let deposit = vasp.receive(TRANSACTION, HALF, &stranger()).await;
    vasp.work().await;
    assert_eq!(vasp.verdict(&deposit, &ScreeningCheck::TravelRule), Some(ScreeningVerdict::Clear));
}
