//! The deposit scan resumes after a restore, and `strongroom-server rescan` rewinds it.

use std::{
    fs,
    sync::{Arc, Mutex},
    time::Duration,
};

use axum::{Json, Router, routing::post};
use serde_json::{Value, json};
use strongroom_chains::bitcoin::Chain;
use strongroom_domain::Network;

use crate::home::{Running, ServerHome, admin};

/// The heights of the blocks that the server has downloaded.
type Downloads = Arc<Mutex<Vec<u64>>>;

const TIP: u64 = 240;

/// Returns a block's hash. The block with the template's deposit has the hash that the log records.
fn hash(height: u64) -> String {
    match height {
        0 => Chain::for_network(Network::LITECOIN_REGTEST).unwrap().genesis.to_owned(),
        101 => "cd".repeat(32),
        _ => format!("{height:064x}"),
    }
}

fn respond(request: &Value, downloads: &Downloads) -> Value {
    let parameter = &request["params"][0];
    let result = match request["method"].as_str().unwrap() {
        "getblockchaininfo" => json!({ "blocks": TIP, "bestblockhash": hash(TIP) }),
        "getblockhash" => json!(hash(parameter.as_u64().unwrap())),
        "getblock" => {
            let height = (1..=TIP).find(|height| *parameter == hash(*height)).unwrap();
            downloads.lock().unwrap().push(height);
            json!({
                "hash": parameter, "height": height, "confirmations": TIP - height + 1,
                "previousblockhash": hash(height - 1), "tx": [],
            })
        }
        _ => Value::Null,
    };
    json!({ "id": request["id"], "result": result })
}

/// Starts a node with empty blocks, and returns its entry for the configuration.
async fn node(downloads: Downloads) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let handler = async move |Json(request): Json<Value>| Json(respond(&request, &downloads));
    let router = Router::new().fallback(post(handler));
    tokio::spawn(async move { axum::serve(listener, router).await });
    format!(
        "[[nodes]]\nnetwork = \"litecoin-regtest\"\nurl = \"http://{address}\"\nbirth_height = 110\n"
    )
}

pub(crate) async fn until(what: &str, is_done: impl AsyncFn() -> bool) {
    let polling = async {
        while !is_done().await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let finished = tokio::time::timeout(Duration::from_mins(2), polling).await;
    assert!(finished.is_ok(), "timed out waiting for {what}");
}

async fn until_at_tip(server: &Running) {
    let is_waiting = async || server.metrics().await.contains("task=\"blocks\",result=\"wait\"");
    until("the tip", is_waiting).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_server_reads_no_block_again_until_a_rescan() {
    let home = ServerHome::new();
    let downloads = Downloads::default();
    let config = node(Arc::clone(&downloads)).await;
    let take_downloads = || {
        let mut heights = std::mem::take(&mut *downloads.lock().unwrap());
        heights.sort_unstable();
        heights
    };
    let run = |words: &[&str]| admin(&[words, &["--config", &home.server_config()]].concat());
    let server = home.serve_with(&config).await;
    until_at_tip(&server).await;
    assert_eq!(take_downloads(), (110..=TIP).collect::<Vec<_>>());
    let backup = home.path("backup").display().to_string();
    run(&["backup", "--out", &backup]).unwrap();
    server.stop().await;

    fs::remove_dir_all(home.path("data")).unwrap();
    run(&["restore", &backup]).unwrap();
    let server = home.serve_with(&config).await;
    until_at_tip(&server).await;
    assert!(take_downloads().is_empty());

    assert!(run(&["rescan", "bitcoin", "--from", "0"]).is_err(), "it has no node");
    assert!(run(&["rescan", "litecoin-regtest", "--from", "109"]).is_err(), "below birth_height");
    run(&["rescan", "litecoin-regtest", "--from", "120", "--no-wait"]).unwrap();
    until("the rescan", async || downloads.lock().unwrap().len() >= (120..=TIP).count()).await;
    assert_eq!(take_downloads(), (120..=TIP).collect::<Vec<_>>());
    server.stop().await;
}

/// Restores an older log together with a newer `state.db`, whose scan cursor is ahead of that log.
#[tokio::test(flavor = "multi_thread")]
async fn after_a_rollback_only_recent_blocks_are_read_again() {
    let home = ServerHome::new();
    let downloads = Downloads::default();
    let config = node(Arc::clone(&downloads)).await;
    let run = |words: &[&str]| admin(&[words, &["--config", &home.server_config()]].concat());
    let [older, newer] = ["older", "newer"].map(|name| home.path(name).display().to_string());
    let server = home.serve_with(&config).await;
    until_at_tip(&server).await;
    run(&["backup", "--out", &older]).unwrap();
    // The cursor is saved again after an entry that the log then loses.
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    assert!(server.post(&home.token("ian"), "/accounts", "key", &body).await.status < 300);
    run(&["rescan", "litecoin-regtest", "--from", "230"]).unwrap();
    run(&["backup", "--out", &newer]).unwrap();
    server.stop().await;

    fs::copy(home.path("newer/state.db"), home.path("older/state.db")).unwrap();
    fs::remove_dir_all(home.path("data")).unwrap();
    run(&["restore", &older]).unwrap();
    downloads.lock().unwrap().clear();
    let server = home.serve_with(&config).await;
    until_at_tip(&server).await;
    let lowest = downloads.lock().unwrap().iter().copied().min().unwrap();
    assert!((111..=230).contains(&lowest), "the scan resumed at {lowest}");
    server.stop().await;
}
