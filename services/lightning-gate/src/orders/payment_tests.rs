//! Tests how the gate, our service in front of lnd, executes an *order* (a signed instruction) to
//! pay an invoice. A stub of lnd loses the payment, holds it, or can't look it up.

use super::Task;
use crate::{
    FUNDING, Gate, GateError, KEY_FILE, NODE,
    config::{Config, LndConfig},
    create_key, lock, now, open_journal, settle,
};
use axum::{
    Json, Router,
    extract::State,
    routing::{get, post},
};
use ed25519_dalek::{Signer as _, SigningKey};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::Path,
    sync::{Arc, Mutex},
};
use strongroom_chains::lightning::{
    GateAction, GateInstruction, START_WITHIN_S,
    gate::{InstructionFailure, InstructionProgress},
};
use strongroom_domain::{
    Address, Amount, Bytes, Network, Timestamp, TransferId, approval_message, gate::GateEventKind,
};
use tokio::net::TcpListener;

const HASH: &str = "abb3ef14c4ad705de47db9fa9e9b8812c155052088a38cebcf3dba7c05bdf40b";
const PREIMAGE: &str = "98b46b1acf0ec5e211367c42f6183fac0f6f8865806039a819977c2093783427";
const ORDER: &str = "order";

#[derive(Default)]
struct Stub {
    /// The response to a lookup of the payment.
    tracked: Value,
    /// The requests to pay, whose responses are all lost.
    sent: Vec<Value>,
}

type SharedStub = Arc<Mutex<Stub>>;

fn wallet_key() -> SigningKey {
    SigningKey::from_bytes(&[3; 32])
}

fn key() -> Address {
    hex::encode(wallet_key().verifying_key()).parse().unwrap()
}

fn transfer() -> TransferId {
    "01890a5d-ac96-774b-bcce-b302099a8057".parse().unwrap()
}

/// lnd's record of the completed payment.
fn succeeded() -> Value {
    json!({ "result": {
        "status": "SUCCEEDED", "payment_preimage": PREIMAGE, "value_msat": "50000000",
        "fee_msat": "1000", "failure_reason": "FAILURE_REASON_NONE", "htlcs": [],
    } })
}

/// Starts the stub, and a gate that has accepted the order.
async fn start(home: &Path) -> (Arc<Gate>, SharedStub, Config) {
    let stub = SharedStub::default();
    let track = |State(stub): State<SharedStub>| async move { lock(&stub).tracked.to_string() };
    let send = |State(stub): State<SharedStub>, Json(request): Json<Value>| async move {
        lock(&stub).sent.push(request);
    };
    let router: Router = Router::new()
        .route("/v2/router/track/{hash}", get(track))
        .route("/v2/router/send", post(send))
        .with_state(Arc::clone(&stub));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });

    let certificate_file = home.join("tls.cert");
    let certificate = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(&certificate_file, certificate.cert.pem()).unwrap();
    let macaroon_file = home.join("macaroon");
    fs::write(&macaroon_file, "macaroon").unwrap();
    fs::set_permissions(&macaroon_file, fs::Permissions::from_mode(0o600)).unwrap();
    let config = Config {
        listen: address,
        network: Network::LIGHTNING_REGTEST,
        wallet: key(),
        data: home.join("data"),
        server_keys: Vec::new(),
        lnd: LndConfig { url: format!("http://{address}"), certificate_file, macaroon_file },
    };
    create_key(&config).unwrap();
    let journal = open_journal(&config).unwrap();
    for setting in [NODE, FUNDING] {
        journal.set(setting, &key()).unwrap();
    }
    journal.begin(ORDER, b"signed", transfer(), HASH).unwrap();
    drop(journal);
    let gate = Gate::open(&config).unwrap();
    *lock(&gate.stop_reason) = None;
    (gate, stub, config)
}

/// Runs the order's next step, and returns its outcome if it has ended. `start_before` is the
/// order's expiry, so `Timestamp::EPOCH` makes it expired.
async fn step(gate: &Gate, start_before: Timestamp) -> Option<InstructionProgress> {
    let act = GateAction::Pay { invoice: "lnbcrt".to_owned(), max_fee: Amount::new(250) };
    let task = Task {
        id: ORDER.to_owned(),
        order: GateInstruction { transfer: transfer(), start_before, act },
        unique_id: HASH.to_owned(),
        payee: Some(key()),
        paid: Amount::new(50_000),
    };
    // The gate only logs a failed step.
    drop(gate.execute(&task, false).await);
    gate.journal.order(ORDER).unwrap().unwrap().ended
}

/// The server relays every order, and can reach the gate at any time.
#[tokio::test]
async fn the_gate_starts_only_what_the_wallets_key_has_signed() {
    let home = tempfile::tempdir().unwrap();
    let (gate, _, _) = start(home.path()).await;
    let order = |amount| {
        let (to, amount) = ("bcrt1qthief".parse().unwrap(), Amount::new(amount));
        let act = GateAction::Return { to, amount, max_fee: Amount::new(250) };
        let start_before = gate.opened_at.plus_seconds(START_WITHIN_S);
        GateInstruction { transfer: transfer(), start_before, act }.encode().unwrap()
    };
    let (approved, altered) = (order(1_000), order(1_000_000));
    let message = [b"strongroom/lightning-order/1\0", approved.as_slice()].concat();
    let signature = wallet_key().sign(&message).to_bytes();
    let is_started =
        |order: &[u8]| gate.journal.order(&hex::encode(Sha256::digest(order))).unwrap().is_some();
    for (signature, order) in [
        (signature, &altered),
        (gate.signing_key.sign(&message).to_bytes(), &approved),
        (wallet_key().sign(&approved).to_bytes(), &approved),
    ] {
        let refused = gate.submit(&[signature.as_slice(), order].concat()).await;
        assert!(matches!(refused, Err(GateError::Refused(_))), "{refused:?}");
        assert!(!is_started(order));
    }
    // The stub has no on-chain wallet, so the genuine order starts but gets no further.
    drop(gate.submit(&[signature.as_slice(), &approved].concat()).await);
    assert!(is_started(&approved));
}

#[tokio::test]
async fn a_return_that_an_earlier_gate_could_have_sent_never_starts() {
    let home = tempfile::tempdir().unwrap();
    let (gate, _, _) = start(home.path()).await;
    for valid_s in [START_WITHIN_S - 1, 86_400] {
        let (to, amount) = ("bcrt1qpayee".parse().unwrap(), Amount::new(1_000));
        let act = GateAction::Return { to, amount, max_fee: Amount::new(250) };
        let start_before = gate.opened_at.plus_seconds(valid_s);
        let order = GateInstruction { transfer: transfer(), start_before, act }.encode().unwrap();
        let message = [b"strongroom/lightning-order/1\0", order.as_slice()].concat();
        let signature = wallet_key().sign(&message).to_bytes();
        drop(gate.submit(&[signature.as_slice(), &order].concat()).await);
        assert!(gate.journal.order(&hex::encode(Sha256::digest(order))).unwrap().is_none());
    }
}

#[tokio::test]
async fn a_payment_that_never_started_is_sent_again_until_it_expires() {
    let home = tempfile::tempdir().unwrap();
    let (gate, stub, _) = start(home.path()).await;
    lock(&stub).tracked = json!({ "error": { "code": 5, "message": "payment isn't initiated" } });
    for _ in 0..2 {
        assert_eq!(step(&gate, now().plus_seconds(3_600)).await, None);
    }
    let ended = step(&gate, Timestamp::EPOCH).await;
    let Some(InstructionProgress::Failed { reason, .. }) = ended else { panic!("{ended:?}") };
    assert_eq!(reason, InstructionFailure::Expired);

    let sent = lock(&stub).sent.clone();
    assert_eq!(sent.len(), 2);
    assert_eq!(sent[1]["fee_limit_msat"], "250000");
    assert_eq!(sent[1]["max_parts"], 16);
}

#[tokio::test]
async fn a_held_payment_outlasts_its_expiry_and_failed_lookups() {
    let home = tempfile::tempdir().unwrap();
    let (gate, stub, _) = start(home.path()).await;
    let payment = |status: &str, preimage: &str| {
        json!({ "result": {
            "status": status, "payment_preimage": preimage, "value_msat": "50000000",
            "fee_msat": "1000", "failure_reason": "FAILURE_REASON_NONE",
            "htlcs": [{ "status": status, "route": { "total_time_lock": 288 } }],
        } })
    };
    let failure = json!({ "error": { "code": 4, "message": "context deadline exceeded" } });
    for tracked in [payment("IN_FLIGHT", ""), failure, json!({})] {
        lock(&stub).tracked = tracked;
        assert_eq!(step(&gate, Timestamp::EPOCH).await, None);
    }
    lock(&stub).tracked = payment("SUCCEEDED", PREIMAGE);
    let ended = step(&gate, Timestamp::EPOCH).await;
    assert!(matches!(ended, Some(InstructionProgress::Done { .. })), "{ended:?}");
    assert!(lock(&stub).sent.is_empty());
}

/// A reinitialized gate starts with an empty journal, whatever the node holds.
#[tokio::test]
async fn a_gate_can_spend_funds_that_are_older_than_its_journal() {
    let home = tempfile::tempdir().unwrap();
    let (gate, stub, _) = start(home.path()).await;
    lock(&stub).tracked = succeeded();
    step(&gate, Timestamp::EPOCH).await.unwrap();
    let (last, funds) = gate.journal.last().unwrap();
    assert_eq!((last.height, funds), (1, Amount::ZERO));
}

#[tokio::test]
async fn a_payment_that_an_operator_settles_is_no_sign_of_a_rollback() {
    let home = tempfile::tempdir().unwrap();
    let (gate, stub, config) = start(home.path()).await;
    lock(&stub).tracked = json!({ "result": {
        "status": "FAILED", "payment_preimage": "", "value_msat": "50000000", "fee_msat": "0",
        "failure_reason": "FAILURE_REASON_ERROR",
        "htlcs": [{
            "status": "FAILED",
            "failure": { "code": "UNKNOWN_FAILURE", "failure_source_index": 0 },
        }],
    } });
    assert_eq!(step(&gate, Timestamp::EPOCH).await, None);
    settle(&config, HASH, PREIMAGE).unwrap();
    let ended = step(&gate, Timestamp::EPOCH).await;
    assert!(matches!(ended, Some(InstructionProgress::Done { .. })), "{ended:?}");
    gate.compare_with_journal().await.unwrap();
}

#[tokio::test]
async fn events_are_signed_by_the_journals_first_key_only() {
    let home = tempfile::tempdir().unwrap();
    let (gate, stub, config) = start(home.path()).await;
    lock(&stub).tracked = succeeded();
    step(&gate, Timestamp::EPOCH).await.unwrap();
    let signed = gate.event(1).unwrap().unwrap();
    let instruction = ORDER.to_owned().into();
    let cost = Amount::new(1);
    let completed = GateEventKind::Completed { transfer: transfer(), instruction, cost };
    assert_eq!(signed.event.kind, completed);
    let public = Bytes(create_key(&config).unwrap().verifying_key().to_bytes().to_vec());
    let text = approval_message::gate_event(config.network, &key(), &signed.event);
    assert!(approval_message::verify(&public, &text, &signed.signature));

    fs::remove_file(config.data.join(KEY_FILE)).unwrap();
    assert!(create_key(&config).is_err());
    assert!(Gate::open(&config).is_err());
}
