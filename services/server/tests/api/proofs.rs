//! Checkpoints, tiles and receipts over HTTP, with real external witnesses. The tests verify them
//! as a third party would, with only the event log's code and the witness policy.
//!
//! A checkpoint is the log's signed size and Merkle root, which witnesses cosign. Tiles are pieces
//! of the Merkle tree. A receipt proves that an entry is included in a cosigned checkpoint.

use std::fs;

use strongroom_api::config::Config;
use strongroom_commands::checkpoints::LogRollbackError;
use strongroom_eventlog::{
    KeyName, LogVerifier, Note, Payload, Receipt, Tiles, WitnessPolicy, leaf_hash,
    tree::{Tile, root, root_tiles},
};
use strongroom_server::{ServeError, Server, data_directory::DataDirectory};

use crate::home::{Running, ServerHome, Witnesses, payment};

/// The log's public keys, which its witnesses know.
fn log_of(home: &ServerHome, origin: &str) -> LogVerifier {
    let identity = DataDirectory::open(&home.path("data")).unwrap().identity().unwrap();
    let name = KeyName::new(origin).unwrap();
    LogVerifier::new(&name, identity.log_key.as_slice(), identity.log_key_ml_dsa_44.as_slice())
        .unwrap()
}

/// Returns the log's origin, which is its name in checkpoints, from the genesis draft.
pub(crate) fn origin(home: &ServerHome) -> String {
    let draft: serde_json::Value =
        serde_json::from_slice(&fs::read(home.path("draft.json")).unwrap()).unwrap();
    format!("strongroom/{}", draft["governance"]["log"].as_str().unwrap())
}

/// Starts a server, and the external witnesses that every valid checkpoint needs.
pub(crate) async fn witnessed(home: &ServerHome, more: &str) -> (Running, Witnesses) {
    let witnesses = Witnesses::start(log_of(home, &origin(home))).await;
    let server = home.serve_with(&format!("{}{more}", witnesses.configuration())).await;
    (server, witnesses)
}

/// Returns the witness policy: the keys of the log and its witnesses, and how many must cosign. It
/// is unrelated to the withdrawal policy.
pub(crate) async fn policy(server: &Running, home: &ServerHome) -> WitnessPolicy {
    let reply = server.raw("/api/v1/log/policy", Some(&home.token("eve"))).await;
    assert_eq!((reply.status, reply.kind.as_str()), (200, "text/plain; charset=utf-8"));
    reply.text().parse().unwrap()
}

/// Waits until the latest checkpoint covers the whole log, and returns it verified.
async fn covered(server: &Running, home: &ServerHome, policy: &WitnessPolicy) -> (u64, Note) {
    let end = server.get(&home.token("eve"), "/log/head").await.body["position"].as_u64().unwrap();
    // A receipt is returned once its entry is witnessed.
    server.raw(&format!("/api/v1/receipts/{end}"), Some(&home.token("eve"))).await;
    let reply = server.raw("/checkpoint", None).await;
    assert_eq!((reply.status, reply.kind.as_str()), (200, "text/plain; charset=utf-8"));
    assert_eq!(reply.cache, "no-cache");
    let note: Note = reply.text().parse().unwrap();
    let size = policy.witnessed_checkpoint(&note).unwrap().head().size;
    assert!(size >= end);
    (size, note)
}

#[tokio::test]
async fn every_receipt_can_be_verified_with_nothing_but_the_policy() {
    let home = ServerHome::new();
    let (server, witnesses) = witnessed(&home, "").await;
    let policy = policy(&server, &home).await;
    let bob = home.token("bob");
    let (size, _) = covered(&server, &home, &policy).await;
    let page = server.get(&bob, "/log/entries?limit=100").await;
    for event in page.body["items"].as_array().unwrap() {
        let position = event["position"].as_u64().unwrap();
        let reply = server.raw(&format!("/api/v1/receipts/{position}"), Some(&bob)).await;
        assert_eq!((reply.status, reply.kind.as_str()), (200, "text/plain; charset=utf-8"));
        let receipt: Receipt = reply.text().parse().unwrap();
        let checked = receipt.verify(&policy).unwrap();
        assert_eq!(checked.position().get(), position);
        let payload = Payload::parse(event["payload"].as_str().unwrap().as_bytes()).unwrap();
        assert_eq!(checked.elements(), payload.elements());
        assert!(checked.is_fully_disclosed());
        assert!(checked.checkpoint().cosigners().len() >= 4);
        // The first event can be disclosed without the others.
        let reply = server.raw(&format!("/api/v1/receipts/{position}?event=1"), Some(&bob)).await;
        let receipt: Receipt = reply.text().parse().unwrap();
        let first = receipt.verify(&policy).unwrap();
        assert_eq!(first.elements(), &payload.elements()[1..2]);
        assert!(!first.is_fully_disclosed());
    }
    assert!(witnesses.sizes().iter().all(|seen| *seen >= size), "{:?}", witnesses.sizes());
    server.stop().await;
}

#[tokio::test]
async fn all_receipts_of_a_transfer_come_in_one_file() {
    let home = ServerHome::new();
    let (server, _witnesses) = witnessed(&home, "").await;
    let policy = policy(&server, &home).await;
    let eve = home.token("eve");
    let body = payment(home.account, home.wallet, 1_000_000, &home.allowed);
    let response = server.post(&home.token("ian"), "/transactions", "t", &body).await;
    let proposal = response.text("approval_id");
    let vote = server.signed(&home, "bob", &proposal).await;
    server.post(&home.token("bob"), &format!("/approvals/{proposal}"), "a", &vote).await;
    let path = format!("/transactions/{}", response.text("id"));
    let details = server.get(&eve, &format!("{path}/details")).await;
    let reply = server.raw(&format!("/api/v1{path}/receipts"), Some(&eve)).await;
    assert_eq!((reply.status, reply.kind.as_str()), (200, "text/plain; charset=utf-8"));
    let receipts = Receipt::read_all(&reply.text()).unwrap();
    let proven = receipts.iter().map(|receipt| receipt.verify(&policy).unwrap().position().get());
    let entries = details.body["entries"].as_array().unwrap().iter();
    let mut entries: Vec<_> = entries.map(|entry| entry["position"].as_u64().unwrap()).collect();
    // The request has several events, and one receipt.
    entries.dedup();
    assert_eq!(entries.len(), 2);
    assert_eq!(proven.collect::<Vec<_>>(), entries);
    server
        .get(&eve, &format!("/transactions/{}/receipts", home.account))
        .await
        .is_problem(404, "not-found");
    server.stop().await;
}

#[tokio::test]
async fn the_server_checks_controls_by_itself() {
    let home = ServerHome::new();
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/../../packaging/controls");
    let server = home.serve_with(&format!("[controls]\ndirectory = {directory:?}\n")).await;
    let eve = home.token("eve");
    let report = loop {
        let report = server.get(&eve, "/controls").await;
        if report.status == 200 {
            break report.body;
        }
        report.is_problem(503, "unavailable");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    };
    let first = server.get(&eve, "/log/entries?limit=1").await;
    assert_eq!(report["log"]["genesis"], first.body["items"][0]["leaf"]);
    assert!(report["controls"].as_array().unwrap().len() > 20);
    server.stop().await;
    let refused = home.refused_with("[controls]\ndirectory = \"data\"\n").await;
    assert!(refused.contains("contains no controls"), "{refused}");
}

#[tokio::test]
async fn a_client_can_rebuild_the_tree_from_its_tiles() {
    let home = ServerHome::new();
    let (server, _witnesses) = witnessed(&home, "").await;
    let policy = policy(&server, &home).await;
    let (size, note) = covered(&server, &home, &policy).await;
    let mut tiles = Vec::new();
    for tile in root_tiles(size) {
        let reply = server.raw(&format!("/tile/{tile}"), None).await;
        assert_eq!((reply.status, reply.kind.as_str()), (200, "application/octet-stream"));
        assert_eq!(reply.cache, "public, max-age=31536000, immutable");
        let hash = |bytes: &[u8]| strongroom_eventlog::Digest(bytes.try_into().unwrap());
        tiles.push((tile, reply.bytes.chunks(32).map(hash).collect::<Vec<_>>()));
    }
    let leaves = tiles.iter().find(|(tile, _)| tile.level == 0).unwrap().clone();
    let head = policy.witnessed_checkpoint(&note).unwrap().head();
    assert_eq!(root(size, &tiles.into_iter().collect::<Tiles>()).unwrap(), head.root);
    // Entries hash to the leaves.
    let path = leaves.0.to_string();
    let path = format!("/tile/entries/{}", path.strip_prefix("0/").unwrap());
    assert_eq!(server.raw(&path, None).await.status, 401);
    assert_eq!(server.raw(&path, Some(&home.token("bob"))).await.status, 403);
    let reply = server.raw(&path, Some(&home.token("eve"))).await;
    assert_eq!(reply.cache, "private, max-age=31536000, immutable");
    let mut rest = reply.bytes.as_slice();
    let mut hashes = Vec::new();
    while let Some((length, after)) = rest.split_first_chunk::<2>() {
        let (entry, after) = after.split_at(usize::from(u16::from_be_bytes(*length)));
        hashes.push(leaf_hash(entry));
        rest = after;
    }
    assert_eq!(hashes, leaves.1);
    server.stop().await;
}

#[tokio::test]
async fn missing_tiles_and_receipts_are_not_found() {
    let home = ServerHome::new();
    let (server, _witnesses) = witnessed(&home, "[transparency]\npublic_entries = true\n").await;
    let policy = policy(&server, &home).await;
    let (size, _) = covered(&server, &home, &policy).await;
    let wider = Tile { level: 0, index: 0, width: u16::try_from(size).unwrap() + 1 };
    for path in [format!("/tile/{wider}"), "/tile/1/000".to_owned(), "/tile/0/x001/000".to_owned()]
    {
        assert_eq!(server.raw(&path, None).await.status, 404, "{path}");
    }
    for path in ["/tile/0/0", "/tile/00/000", "/tile/9/000", "/tile/0/000.p/0", "/tile/0/000.p/256"]
    {
        assert_eq!(server.raw(path, None).await.status, 400, "{path}");
    }
    // Public, as configured.
    assert_eq!(server.raw("/tile/entries/000.p/1", None).await.status, 200);
    assert_eq!(server.raw("/tile/entries/x001/000", None).await.status, 404);
    let eve = home.token("eve");
    for position in ["0", "999999"] {
        server.get(&eve, &format!("/receipts/{position}")).await.is_problem(404, "not-found");
    }
    server.get(&eve, "/receipts/1?event=99").await.is_problem(404, "not-found");
    server.get(&eve, "/receipts/first").await.is_problem(400, "malformed");
    let view = server.get(&eve, "/log/checkpoint").await;
    assert_eq!(view.body["cosigned_by"].as_array().unwrap().len(), 4);
    assert!(view.body["size"].as_u64().unwrap() >= size);
    let response =
        server.graphql(&eve, "{ logCheckpoint { size cosignedBy } receipt(position: 1) }");
    let response = response.await;
    assert_eq!(response["data"]["logCheckpoint"]["cosignedBy"].as_array().unwrap().len(), 4);
    let receipt: Receipt = response["data"]["receipt"].as_str().unwrap().parse().unwrap();
    assert_eq!(receipt.verify(&policy).unwrap().position().get(), 1);
    let metrics = server.metrics().await;
    assert!(metrics.contains("strongroom_checkpoint_cosignatures 4"), "{metrics}");
    server.stop().await;
}

/// No entry is covered by a cosigned checkpoint, so there are no receipts. Other requests still
/// work.
#[tokio::test]
async fn a_server_without_witnesses_says_that_nothing_is_covered() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let eve = home.token("eve");
    let unavailable = server.get(&eve, "/receipts/1").await;
    unavailable.is_problem(503, "unavailable");
    assert!(unavailable.retry_after.is_some());
    assert!(unavailable.text("detail").contains("0 of 4 cosignatures"), "{unavailable:?}");
    let ready = server.raw("/readyz", None).await;
    assert_eq!(ready.status, 200, "everything else works");
    let ready = ready.text();
    assert!(ready.contains("no new checkpoint") && ready.contains("0 of 4 cosignatures"));
    assert_eq!(server.raw("/checkpoint", None).await.status, 503);
    let body = serde_json::json!({ "asset": "litecoin-regtest/ltc" });
    assert_eq!(server.post(&home.token("ian"), "/accounts", "k", &body).await.status, 201);
    server.stop().await;
}

/// A witness requires a consistency proof from the tree size that it cosigned last.
#[tokio::test]
async fn a_restarted_server_asks_witnesses_from_their_last_size() {
    let home = ServerHome::new();
    let (server, witnesses) = witnessed(&home, "").await;
    let witness_policy = policy(&server, &home).await;
    covered(&server, &home, &witness_policy).await;
    server.stop().await;
    let before = witnesses.sizes();
    let server = home.serve_with(&witnesses.configuration()).await;
    let body = serde_json::json!({ "asset": "litecoin-regtest/ltc" });
    assert_eq!(server.post(&home.token("ian"), "/accounts", "k", &body).await.status, 201);
    let (size, _) = covered(&server, &home, &witness_policy).await;
    assert!(before.iter().all(|seen| *seen > 0 && *seen < size), "{before:?} {size}");
    server.stop().await;
}

#[tokio::test]
async fn a_restored_older_copy_of_the_log_is_named_and_not_served() {
    let home = ServerHome::new();
    let copy = fs::read(home.path("data/log.db")).unwrap();
    let (server, witnesses) = witnessed(&home, "").await;
    let body = serde_json::json!({ "asset": "litecoin-regtest/ltc" });
    server.post(&home.token("ian"), "/accounts", "k", &body).await;
    let witness_policy = policy(&server, &home).await;
    let (size, _) = covered(&server, &home, &witness_policy).await;
    server.stop().await;
    for name in ["log.db-wal", "log.db-shm", "read.db", "read.db-wal", "read.db-shm"] {
        let _ = fs::remove_file(home.path(&format!("data/{name}")));
    }
    fs::write(home.path("data/log.db"), copy).unwrap();
    let config = Config::read(&home.path("strongroom.toml")).unwrap();
    let refused = Server::open(config).await.err().unwrap();
    let ServeError::Kept(LogRollbackError::Older { end, cosigned }) = &refused else {
        panic!("{refused}")
    };
    assert_eq!(*cosigned, size);
    assert!(end < cosigned);
    assert!(refused.to_string().contains("restored older copy"), "{refused}");
    drop(witnesses);
}

/// A quorum adds and removes witnesses, but their URLs are in the configuration file. Neither
/// change may stop the server.
#[tokio::test]
async fn a_witness_that_the_governance_config_does_not_name_stops_no_server() {
    let home = ServerHome::new();
    let stranger = "[[witnesses]]\nname = \"four.example\"\nurl = \"https://four.example\"\n";
    let server = home.serve_with(stranger).await;
    let missing = async {
        loop {
            let ready = server.raw("/readyz", None).await.text();
            if ready.contains("0 of 4 cosignatures") {
                break ready;
            }
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
    };
    let missing = tokio::time::timeout(std::time::Duration::from_mins(1), missing).await.unwrap();
    assert!(!missing.contains("four.example"), "it is not asked: {missing}");
    server.stop().await;
}

#[tokio::test]
async fn a_witness_is_reached_by_https() {
    let home = ServerHome::new();
    let plain = "[[witnesses]]\nname = \"one.example\"\nurl = \"http://one.example\"\n";
    let refused = home.refused_with(plain).await;
    assert!(refused.contains("https://"), "{refused}");
}

#[tokio::test]
async fn the_log_can_be_outside_of_the_data_directory() {
    let home = ServerHome::new();
    fs::create_dir(home.path("elsewhere")).unwrap();
    fs::rename(home.path("data/log.db"), home.path("elsewhere/ledger.db")).unwrap();
    let server = home.serve_with("[log_store]\nlocation = \"elsewhere/ledger.db\"\n").await;
    let head = server.get(&home.token("eve"), "/log/head").await;
    assert!(head.body["position"].as_u64().unwrap() > 10);
    server.stop().await;
    let refused = home.refused_with("[log_store]\nlocation = \"postgres://me:pw@host/db\"\n");
    let refused = refused.await;
    assert!(refused.contains("password") && !refused.contains("pw@"), "{refused}");
}
