//! The log is served as it is stored, so that any caller with access can check its hashes. It
//! contains no token.

use crate::home::{SERVER_PASSPHRASE, ServerHome};
use sha2::{Digest as _, Sha256};
use strongroom_eventlog::Payload;

#[tokio::test]
async fn served_entries_can_be_checked_byte_by_byte() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let head = server.get(&eve, "/log/head").await;
    let mut leaf = "0".repeat(64);
    let mut after = 0;
    loop {
        let page = server.get(&eve, &format!("/log/entries?limit=5&after={after}")).await;
        for event in page.body["items"].as_array().unwrap() {
            let entry = event["entry"].as_str().unwrap();
            let parsed: serde_json::Value = serde_json::from_str(entry).unwrap();
            assert_eq!(parsed["prev"], leaf);
            let payload = Payload::parse(event["payload"].as_str().unwrap().as_bytes()).unwrap();
            assert_eq!(parsed["payload_root"], payload.root().to_string());
            leaf = hex::encode(Sha256::new_with_prefix([0]).chain_update(entry).finalize());
            assert_eq!(event["leaf"], leaf);
            after += 1;
            assert_eq!(event["position"], after);
        }
        if page.body["next"].is_null() {
            break;
        }
    }
    assert_eq!((&head.body["position"], &head.body["leaf"]), (&after.into(), &leaf.into()));
    server.stop().await;
}

#[tokio::test]
async fn no_token_and_no_passphrase_is_in_the_log_or_the_public_files() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let ian = home.token("ian");
    let body = serde_json::json!({ "asset": "litecoin-regtest/ltc" });
    server.post(&ian, "/accounts", "k", &body).await;
    server.stop().await;
    let secret = ian.rsplit('_').next().unwrap().to_owned();
    for needle in [secret.as_str(), SERVER_PASSPHRASE] {
        for file in std::fs::read_dir(home.path("data")).unwrap() {
            let path = file.unwrap().path();
            let bytes = std::fs::read(&path).unwrap();
            let is_there = bytes.windows(needle.len()).any(|part| part == needle.as_bytes());
            assert!(!is_there, "{}", path.display());
        }
    }
}

/// Otherwise every planned failover would wait for the clients that follow the log.
#[tokio::test]
async fn a_stopping_server_cuts_off_long_polls() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let url = format!("{}/api/v1/log/entries?after=1000000&wait_s=20", server.origin());
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let poll = tokio::spawn(client.get(url).bearer_auth(&eve).send());
    server.get(&eve, "/log/head").await;
    server.stop().await;
    assert!(poll.await.unwrap().is_err());
}
