//! Benchmarks authentication by session, passkey and signed request. Absolute times differ between
//! hosts, so it prints each as a ratio to one bare Ed25519 verification.

#![expect(clippy::float_arithmetic, reason = "ratios of times")]

use std::{error::Error, hint::black_box, io::Write as _, sync::Arc, time::Instant};

use axum::http::{HeaderMap, Method, Uri};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use ed25519_dalek::{Signer as _, SigningKey};
use rand::rngs::OsRng;
use strongroom_api::{
    access::{Credentials, Method as Way, Nonces, Users},
    sign_in::request_signature::{ClaimedSignature, SignableRequest, check_digest},
};
use strongroom_domain::{Timestamp, UserId};
use strongroom_secrets::{Sealer, Secret};
use strongroom_service::state::{ServerState, StateError};
use strongroom_store::{LogLocation, StoreOptions};
use uuid::Uuid;
use webauthn_authenticator_rs::{WebauthnAuthenticator as _, softpasskey::SoftPasskey};
use webauthn_rs::WebauthnBuilder;

type Outcome<T> = Result<T, Box<dyn Error>>;

const ROUNDS: usize = 7;
const NOW: u64 = 1_795_367_880;
const ID: &str = "00000000-0000-4000-8000-0000000000b1";

fn main() -> Outcome<()> {
    let now = Timestamp::from_micros(NOW * 1_000_000);
    let mut out = std::io::stdout();
    let bare = ed25519()?;
    writeln!(out, "against one bare Ed25519 verification:")?;
    writeln!(out, "  a session: {:.2}", session(now)? / bare)?;
    writeln!(out, "  a signed request of 1 KiB: {:.2}", signed(now)? / bare)?;
    writeln!(out, "  its nonce, kept: {:.2}", nonce(now)? / bare)?;
    writeln!(out, "  a passkey: {:.2}", passkey()? / bare)?;
    Ok(())
}

/// Returns the duration of one call in seconds, from the fastest of several rounds, which is the
/// least affected by other load on the host.
fn best(times: u32, mut work: impl FnMut() -> Outcome<()>) -> Outcome<f64> {
    let mut best = f64::INFINITY;
    for _ in 0..ROUNDS {
        let start = Instant::now();
        for _ in 0..times {
            work()?;
        }
        best = best.min(start.elapsed().as_secs_f64() / f64::from(times));
    }
    Ok(best)
}

fn ed25519() -> Outcome<f64> {
    let key = SigningKey::generate(&mut OsRng);
    let message = [3; 300];
    let signature = key.sign(&message);
    let key = key.verifying_key();
    best(2000, || Ok(key.verify_strict(black_box(&message), &signature)?))
}

fn session(now: Timestamp) -> Outcome<f64> {
    let runtime = tokio::runtime::Runtime::new()?;
    let directory = tempfile::tempdir()?;
    let data = directory.path().join("data");
    let sealer = Arc::new(Sealer::create(&data, &Secret::new(b"a passphrase".to_vec()))?);
    let log = LogLocation::Sqlite(data.join("log.db"));
    let file = data.join("state.db");
    let options = StoreOptions::default();
    let state = ServerState::open(&log, &options, &file, sealer);
    let users = Users(runtime.block_on(state)?);
    let user = UserId(Uuid::from_u128(1));
    let from = "192.0.2.1".parse()?;
    let begin = |credentials: &mut Credentials| {
        Ok::<_, StateError>(credentials.begin_session(user, Way::Passkey, None, None, from, now))
    };
    let secret = runtime.block_on(users.change(user, now, begin))?.secret;
    best(2000, || {
        let session = runtime.block_on(users.session(user, &secret, now))?;
        black_box(session.ok_or("no session")?);
        Ok(())
    })
}

/// Measures recording a signed request's nonce, which prevents its replay.
fn nonce(now: Timestamp) -> Outcome<f64> {
    let nonces = Nonces::default();
    let service_account = UserId(Uuid::from_u128(1));
    let mut count = 0_u64;
    best(500, || {
        count += 1;
        let nonce = format!("nonce-{count:020}");
        let taken = nonces.take(service_account, nonce, now.plus_seconds(30), now);
        if taken { Ok(()) } else { Err("taken".into()) }
    })
}

/// Measures verifying an HTTP message signature (RFC 9421) and the digest of a 1 KiB body.
fn signed(now: Timestamp) -> Outcome<f64> {
    let key = SigningKey::generate(&mut OsRng);
    let method = Method::POST;
    let uri = "/api/v1/transactions".parse::<Uri>()?;
    let body = vec![b'x'; 1024];
    let digest = STANDARD.encode(<sha2::Sha256 as sha2::Digest>::digest(&body));
    let digest = format!("sha-256=:{digest}:");
    let params = format!(
        "(\"@method\" \"@target-uri\" \"content-digest\" \"idempotency-key\");created={NOW};\
         expires={};nonce=\"0123456789abcdef\";keyid=\"{ID}\"",
        NOW + 30
    );
    let base = format!(
        "\"@method\": POST\n\"@target-uri\": https://custody.example/api/v1/transactions\n\
         \"content-digest\": {digest}\n\"idempotency-key\": k\n\"@signature-params\": {params}"
    );
    let signature = STANDARD.encode(key.sign(base.as_bytes()).to_bytes());
    let mut headers = HeaderMap::new();
    headers.insert("content-digest", digest.parse()?);
    headers.insert("idempotency-key", "k".parse()?);
    headers.insert("signature-input", format!("s={params}").parse()?);
    headers.insert("signature", format!("s=:{signature}:").parse()?);
    let key = key.verifying_key();
    best(1000, || {
        let claimed = ClaimedSignature::read(&headers, now)?;
        let scheme = "https";
        let authority = "custody.example";
        let parts =
            SignableRequest { method: &method, scheme, authority, uri: &uri, headers: &headers };
        claimed.verify(&key, &parts)?;
        Ok(check_digest(&headers, &body)?)
    })
}

fn passkey() -> Outcome<f64> {
    let origin = "https://custody.example".parse()?;
    let webauthn = WebauthnBuilder::new("custody.example", &origin)?.build()?;
    let mut authenticator = SoftPasskey::new(true);
    let (request, state) =
        webauthn.start_passkey_registration(Uuid::from_u128(1), "ada", "ada", None)?;
    let failed = |error| format!("the authenticator: {error:?}");
    let made = authenticator.do_registration(origin.clone(), request).map_err(failed)?;
    let passkey = webauthn.finish_passkey_registration(&made, &state)?;
    let (request, state) = webauthn.start_passkey_authentication(&[passkey])?;
    let shown = authenticator.do_authentication(origin, request).map_err(failed)?;
    best(200, || {
        black_box(webauthn.finish_passkey_authentication(&shown, &state)?);
        Ok(())
    })
}
