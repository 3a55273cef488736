//! Benchmarks decrypting a key share at rest under each kind of key-encryption key (KEK). Results
//! are ratios to decrypting with an in-memory key, because ratios vary less between hosts than
//! times.
//!
//! Signers use envelope encryption: each file has its own data key, wrapped by the KEK. Every read
//! therefore calls the HSM or Vault, whereas a passphrase's KEK is derived only once, at startup.
//!
//! The HSM is SoftHSM and Vault comes from `scripts/vault`. Both run locally; a remote one adds
//! network latency to every call.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a bench that can't be set up fails like a test"
)]

use std::{
    env, fs,
    io::{Write, stdout},
    num::{NonZeroU64, NonZeroUsize},
    os::unix::process::CommandExt,
    path::Path,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};

use chacha20poly1305::{
    KeyInit, XChaCha20Poly1305, XNonce,
    aead::{Aead, Payload},
};
use strongroom_keystore::{HsmConfig, KeyStores, Sealing, VaultKek};
use strongroom_secrets::{IfExists, KeySource, Sealer, Secret};
use strongroom_signer_testkit::vault::{TestVault, write_private};
use strongroom_vault::{Vault, VaultConfig};

/// Environment variable with the working directory. Set only after the re-exec in `with_hsm`.
const HOME: &str = "STRONGROOM_BENCH_HOME";
/// Dummy data with the length of a FROST share of a 2-of-3 key.
const SHARE: [u8; 400] = [7; 400];
const ROUNDS: usize = 5;

fn main() {
    match env::var_os(HOME) {
        Some(home) => compare(Path::new(&home)),
        None => with_hsm(),
    }
}

/// Initializes a SoftHSM token and re-executes this binary with `SOFTHSM2_CONF` set, because
/// SoftHSM takes the token's location from the environment.
fn with_hsm() {
    let home = tempfile::tempdir().unwrap();
    let configuration = home.path().join("softhsm2.conf");
    let tokens = home.path().join("tokens");
    fs::create_dir(&tokens).unwrap();
    fs::write(&configuration, format!("directories.tokendir = {}\n", tokens.display())).unwrap();
    write_private(&home.path().join("pin"), "123456");
    let made = Command::new("softhsm2-util")
        .args(["--init-token", "--free", "--label", "strongroom"])
        .args(["--so-pin", "654321", "--pin", "123456"])
        .env("SOFTHSM2_CONF", &configuration)
        .output()
        .expect("softhsm2-util must be installed (Debian: softhsm2)");
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let path = home.keep();
    let mut again = Command::new(env::current_exe().unwrap());
    panic!("{}", again.env("SOFTHSM2_CONF", &configuration).env(HOME, path).exec());
}

/// Measures the baseline and each kind of KEK, and prints the results.
fn compare(home: &Path) {
    let vault = TestVault::start();
    vault.create_kek("kek");
    let local = VaultConfig {
        address: format!("unix:{}", vault.socket().display()).parse().unwrap(),
        ca_certificate: None,
        ..vault.settings()
    };
    let vault_kek = |client: Vault| {
        KeySource::External(Arc::new(VaultKek::new(Arc::new(client), "kek".to_owned())))
    };
    let config = HsmConfig {
        module: "/usr/lib/softhsm/libsofthsm2.so".into(),
        label: "strongroom".to_owned(),
        serial: None,
        pin_file: home.join("pin"),
        sessions: NonZeroUsize::MIN,
        timeout_s: NonZeroU64::new(10).unwrap(),
        keep_alive_s: NonZeroU64::new(60).unwrap(),
        sealing_waivers: [].into(),
    };
    let stores = KeyStores::open(home, Some(&config), None).unwrap();
    stores.hsm.as_ref().unwrap().create_wrapping_key("shares").unwrap();
    let hsm = stores.source(&Sealing::Hsm("shares".to_owned())).unwrap();
    let passphrase = KeySource::passphrase(&Secret::new(b"correct horse".to_vec()));

    let bare = bare();
    print_result("a key in memory (bare XChaCha20-Poly1305)", bare, bare);
    for (name, source, times) in [
        ("a passphrase, derived at the start", &passphrase, 2000),
        ("a token's key (SoftHSM)", &hsm, 500),
        ("Vault, by a Unix socket", &vault_kek(Vault::new(local).unwrap()), 300),
        ("Vault, by TLS with a handshake each time", &vault_kek(vault.client()), 100),
    ] {
        print_result(name, time_decryption(source, times), bare);
    }
    print_result(
        "a passphrase with its derivation (Argon2id, 64 MiB)",
        time_key_derivation(&passphrase),
        bare,
    );
    fs::remove_dir_all(home).unwrap();
}

/// Prints a time and its ratio to the baseline `bare`.
fn print_result(name: &str, time: Duration, bare: Duration) {
    let tenths = time.as_nanos().saturating_mul(10) / bare.as_nanos().max(1);
    let whole = tenths / 10;
    let tenth = tenths % 10;
    let micros = time.as_micros();
    let text = format!("open a share under {name}: {micros} us, ratio {whole}.{tenth}\n");
    stdout().write_all(text.as_bytes()).unwrap();
}

/// Returns the mean time per call in the fastest of `ROUNDS` rounds of `times` calls.
fn best(times: u32, mut open: impl FnMut()) -> Duration {
    let round = |open: &mut dyn FnMut()| {
        let started = Instant::now();
        (0..times).for_each(|_| open());
        started.elapsed() / times
    };
    (0..ROUNDS).map(|_| round(&mut open)).min().unwrap()
}

/// Measures the baseline: reading a file and decrypting it with an in-memory key.
fn bare() -> Duration {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("share");
    let nonce = XNonce::default();
    let cipher = XChaCha20Poly1305::new_from_slice(&[1; 32]).unwrap();
    let sealed = cipher.encrypt(&nonce, Payload { msg: &SHARE, aad: b"share" }).unwrap();
    fs::write(&path, sealed).unwrap();
    best(2000, || {
        let read = fs::read(&path).unwrap();
        cipher.decrypt(&nonce, Payload { msg: &read, aad: b"share" }).unwrap();
    })
}

/// Measures reading and decrypting a share file whose data key is wrapped by `source`.
fn time_decryption(source: &KeySource, times: u32) -> Duration {
    let home = tempfile::tempdir().unwrap();
    let sealer = Sealer::create_under(home.path(), source).unwrap();
    let path = home.path().join("share");
    sealer.seal_file(&path, "share", &SHARE, IfExists::Keep).unwrap();
    best(times, || {
        sealer.open_file(&path, "share").unwrap();
    })
}

/// Measures opening the sealer, which for a passphrase includes the key derivation.
fn time_key_derivation(source: &KeySource) -> Duration {
    let home = tempfile::tempdir().unwrap();
    Sealer::create_under(home.path(), source).unwrap();
    best(3, || {
        Sealer::open_under(home.path(), source).unwrap();
    })
}
