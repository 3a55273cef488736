//! Witnesses, which check that the log only grows and cosign its checkpoints. These have real keys,
//! and run behind small in-process HTTP servers.
//!
//! The governance configuration names three of them, and two signers that never run. Every
//! checkpoint needs a signer's cosignature, so a fourth witness here uses the first signer's name
//! and key.

use std::{
    fmt::Write as _,
    sync::{Arc, Mutex},
};

use axum::{Router, extract::State, http::StatusCode, response::IntoResponse, routing::post};
use strongroom_domain_testkit::names::{signer, witness_key_of};
use strongroom_eventlog::{
    AddCheckpoint, KeyName, LogVerifier, Timestamp, TreeHead, WitnessKey, witness,
};
use tokio::{net::TcpListener, sync::oneshot};

const NAMES: [&str; 3] = ["one.example", "two.example", "three.example"];

/// Returns a witness's key. The third witness signs with ML-DSA-44.
fn key(number: usize) -> WitnessKey {
    let name = KeyName::new(NAMES[number]).unwrap();
    let seed = [u8::try_from(200 + number).unwrap(); 32];
    if number == 2 {
        WitnessKey::ml_dsa_44(name, &seed).unwrap()
    } else {
        WitnessKey::ed25519(name, &seed).unwrap()
    }
}

/// The key with which the first signer cosigns, as in its `enrollment.json`.
fn signer_key(log: &LogVerifier) -> WitnessKey {
    let name = KeyName::new(&format!("{}/signer/{}", log.origin(), signer(1))).unwrap();
    WitnessKey::ed25519(name, &witness_key_of(1).to_bytes()).unwrap()
}

/// Returns the witnesses' section of `governance.toml`.
pub(super) fn specification() -> String {
    let mut text = String::new();
    for (number, name) in NAMES.iter().enumerate() {
        let algorithm = if number == 2 { "ml-dsa-44" } else { "ed25519" };
        let public = hex::encode(key(number).verifier().bytes());
        let _ = write!(
            text,
            "[[witnessing.outside]]\nname = \"{name}\"\nalgorithm = \"{algorithm}\"\nkey = \
             \"{public}\"\n"
        );
    }
    text
}

/// The running witnesses.
pub(crate) struct Witnesses {
    addresses: Vec<String>,
    trees: Vec<Arc<Remembered>>,
    _stop: Vec<oneshot::Sender<()>>,
}

/// One witness, with the last tree head that it cosigned.
struct Remembered {
    key: WitnessKey,
    log: LogVerifier,
    last: Mutex<Option<TreeHead>>,
}

impl Witnesses {
    /// Starts the witnesses. `log` has the keys with which they verify the log.
    pub(crate) async fn start(log: LogVerifier) -> Self {
        let mut addresses = Vec::new();
        let mut trees = Vec::new();
        let mut stops = Vec::new();
        for key in (0..NAMES.len()).map(key).chain([signer_key(&log)]) {
            let remembered = Arc::new(Remembered { key, log: log.clone(), last: Mutex::default() });
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            addresses.push(format!("http://{}/log", listener.local_addr().unwrap()));
            let router = Router::new().route("/log/add-checkpoint", post(add));
            let router = router.with_state(Arc::clone(&remembered));
            let (stop, stopped) = oneshot::channel::<()>();
            let serve = axum::serve(listener, router).with_graceful_shutdown(async {
                let _ = stopped.await;
            });
            tokio::spawn(async { serve.await.unwrap() });
            trees.push(remembered);
            stops.push(stop);
        }
        Self { addresses, trees, _stop: stops }
    }

    /// Returns the witnesses' section of the server's configuration.
    pub(crate) fn configuration(&self) -> String {
        let mut text = String::new();
        for (witness, url) in self.trees.iter().zip(&self.addresses) {
            let name = witness.key.verifier().name();
            let _ = write!(text, "[[witnesses]]\nname = \"{name}\"\nurl = \"{url}\"\n");
        }
        text
    }

    /// Returns the size that each witness cosigned last.
    pub(crate) fn sizes(&self) -> Vec<u64> {
        let size =
            |witness: &Arc<Remembered>| witness.last.lock().unwrap().map_or(0, |head| head.size);
        self.trees.iter().map(size).collect()
    }
}

async fn add(State(witness): State<Arc<Remembered>>, body: String) -> impl IntoResponse {
    let request: AddCheckpoint = match body.parse() {
        Ok(request) => request,
        Err(error) => {
            return (
                StatusCode::BAD_REQUEST,
                [("content-type", "text/plain")],
                format!("{error}\n"),
            );
        }
    };
    let mut last = witness.last.lock().unwrap();
    match witness::accept(*last, &witness.log, &request) {
        Ok(accepted) => {
            *last = Some(accepted.head());
            let at = Timestamp::from_micros(1_800_000_000_000_000);
            let line = witness.key.cosign(&accepted, at).unwrap().to_string();
            (StatusCode::OK, [("content-type", "text/plain")], line)
        }
        Err(refusal) => {
            let kind = if refusal.status() == 409 { "text/x.tlog.size" } else { "text/plain" };
            let status = StatusCode::from_u16(refusal.status()).unwrap();
            (status, [("content-type", kind)], refusal.body())
        }
    }
}
