//! Tests the encryption at rest (*sealing*) of key shares under a key-encryption key (KEK) in Vault
//! or an HSM: outages, wrong keys, tampering, and re-encryption (*resealing*) from one key source
//! to another.
//!
//! "Token" in this file means a PKCS#11 token, provided by SoftHSM. Vault's own `seal` and `unseal`
//! are unrelated to sealing files: a sealed Vault is simply unavailable.

use std::{
    env, fs,
    num::{NonZeroU64, NonZeroUsize},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};

use strongroom_domain::{
    key::{Waiver, Waivers},
    protocol::{SignerRequest, SignerResponse},
};
use strongroom_domain_testkit::names::clock;
use strongroom_keystore::{HsmConfig, KeyStores, Sealing, VaultKek};
use strongroom_secrets::{IfExists, KeySource, Reseal, SealError, Sealer, Secret};
use strongroom_signer::{
    handlers::{Signer, SignerParts},
    identity::Identity,
    journal::Journal,
    log_copy::LogCopy,
};
use strongroom_signer_testkit::{LedgerExt as _, enrollment, ledger_for};

use super::{vault::TestVault, write_private};

/// The authenticated context that binds a share to its protocol, key, signer and epoch.
const CONTEXT: &str = "strongroom/frost-share/v1 key:1 signer:1 epoch:1";
/// The environment variable that passes the token's directory to the child process of [`with_hsm`].
const HOME: &str = "STRONGROOM_TEST_TOKEN_HOME";

/// The key source for the Vault key named `key`.
fn vault_key(vault: &TestVault, key: &str) -> KeySource {
    KeySource::External(Arc::new(VaultKek::new(Arc::new(vault.client()), key.to_owned())))
}

fn is_unavailable<T>(result: &Result<T, SealError>) -> bool {
    matches!(result, Err(error) if error.is_unavailable())
}

/// Initializes sealing in `home`, and stores an encrypted share there. Returns the sealer and the
/// share's path.
fn sealed(home: &Path, source: &KeySource) -> (Sealer, PathBuf) {
    let sealer = Sealer::create_under(home, source).unwrap();
    let path = home.join("share-1-1.sealed");
    sealer.seal_file(&path, CONTEXT, b"the share", IfExists::Keep).unwrap();
    (sealer, path)
}

/// Whether the file decrypts to the share that [`sealed`] stored.
fn opens(sealer: &Sealer, path: &Path) -> bool {
    sealer.open_file(path, CONTEXT).is_ok_and(|share| share == Secret::new(b"the share".to_vec()))
}

#[test]
#[ignore = "needs vault"]
fn a_share_encrypted_with_vault_opens_when_vault_is_back() {
    let home = tempfile::tempdir().unwrap();
    let mut vault = TestVault::start();
    vault.create_kek("kek");
    let (sealer, path) = sealed(home.path(), &vault_key(&vault, "kek"));
    assert!(opens(&sealer, &path));

    vault.seal();
    assert!(is_unavailable(&sealer.open_file(&path, CONTEXT)));
    let unwritten = home.path().join("share-2-1.sealed");
    let kept = sealer.seal_file(&unwritten, "other", b"x", IfExists::Keep);
    assert!(is_unavailable(&kept) && !unwritten.exists());
    vault.unseal();
    assert!(opens(&sealer, &path));

    vault.kill();
    assert!(is_unavailable(&sealer.open_file(&path, CONTEXT)));
    assert!(is_unavailable(&Sealer::open_under(home.path(), &vault_key(&vault, "kek")).map(drop)));
    vault.run();
    vault.unseal();
    assert!(opens(&sealer, &path), "the same sealer must work without a restart");
    assert!(opens(&Sealer::open_under(home.path(), &vault_key(&vault, "kek")).unwrap(), &path));
}

#[test]
#[ignore = "needs vault"]
fn a_wrong_key_and_an_unavailable_key_have_different_errors() {
    let home = tempfile::tempdir().unwrap();
    let vault = TestVault::start();
    let other = TestVault::start();
    vault.create_kek("kek");
    vault.create_kek("another");
    other.create_kek("kek");
    let (_, path) = sealed(home.path(), &vault_key(&vault, "kek"));

    let named = Sealer::open_under(home.path(), &vault_key(&vault, "another")).err().unwrap();
    assert!(matches!(named, SealError::OtherKey { .. }), "{named}");
    assert!(named.to_string().contains("reseal"), "{named}");
    let elsewhere = Sealer::open_under(home.path(), &vault_key(&other, "kek")).err().unwrap();
    assert!(matches!(elsewhere, SealError::Refused { .. }), "{elsewhere}");
    assert!(elsewhere.to_string().contains("Vault refused the request"), "{elsewhere}");
    let passphrase = KeySource::passphrase(&Secret::new(b"kek".to_vec()));
    let passphrase = Sealer::open_under(home.path(), &passphrase).err().unwrap();
    assert!(matches!(passphrase, SealError::OtherKey { .. }), "{passphrase}");
    let gone = Sealer::open_under(home.path(), &vault_key(&vault, "never-made")).err().unwrap();
    assert!(matches!(gone, SealError::OtherKey { .. }), "{gone}");
    assert!(opens(&Sealer::open_under(home.path(), &vault_key(&vault, "kek")).unwrap(), &path));
}

#[test]
#[ignore = "needs vault"]
fn a_share_of_another_key_signer_epoch_or_directory_is_refused() {
    let vault = TestVault::start();
    vault.create_kek("kek");
    let home = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let (sealer, path) = sealed(home.path(), &vault_key(&vault, "kek"));
    for context in [
        "strongroom/frost-share/v1 key:2 signer:1 epoch:1",
        "strongroom/frost-share/v1 key:1 signer:2 epoch:1",
        "strongroom/frost-share/v1 key:1 signer:1 epoch:2",
        "strongroom/dkls-share/v1 key:1 signer:1 epoch:1",
        "",
    ] {
        let refused = sealer.open_file(&path, context);
        assert!(matches!(refused, Err(SealError::Refused { .. })), "{context}");
    }
    // The same Vault key, but another signer's directory.
    let (neighbor, _) = sealed(other.path(), &vault_key(&vault, "kek"));
    assert!(matches!(neighbor.open_file(&path, CONTEXT), Err(SealError::Foreign { .. })));
}

#[test]
#[ignore = "needs vault"]
fn a_share_with_any_changed_bit_is_refused() {
    let home = tempfile::tempdir().unwrap();
    let vault = TestVault::start();
    vault.create_kek("kek");
    // Use the Unix socket, because some two thousand TLS handshakes would be slow.
    let client = strongroom_vault::VaultConfig {
        address: format!("unix:{}", vault.socket().display()).parse().unwrap(),
        ca_certificate: None,
        ..vault.settings()
    };
    let client = Arc::new(strongroom_vault::Vault::new(client).unwrap());
    let source = KeySource::External(Arc::new(VaultKek::new(client, "kek".to_owned())));
    let (sealer, path) = sealed(home.path(), &source);
    let bytes = fs::read(&path).unwrap();
    assert!(sealer.open_sealed(CONTEXT, &bytes).is_ok());
    for bit in 0..bytes.len() * 8 {
        let mut changed = bytes.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        let opened = sealer.open_sealed(CONTEXT, &changed);
        assert!(opened.is_err() && !is_unavailable(&opened), "bit {bit}");
    }
}

/// Runs `body` in a child process with a fresh SoftHSM token, because the PKCS#11 library's state
/// is process-global.
///
/// The child re-runs the test called `name`, which must be the calling test.
fn with_hsm(name: &str, body: impl FnOnce(&Path)) {
    if let Some(home) = env::var_os(HOME) {
        body(Path::new(&home));
        return;
    }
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
    let ran = Command::new(env::current_exe().unwrap())
        .args([&format!("shares::{name}"), "--exact", "--nocapture", "--include-ignored"])
        .env("SOFTHSM2_CONF", &configuration)
        .env(HOME, home.path())
        .output()
        .unwrap();
    let stdout_text = String::from_utf8_lossy(&ran.stdout);
    assert!(ran.status.success(), "{stdout_text}\n{}", String::from_utf8_lossy(&ran.stderr));
    assert!(stdout_text.contains("1 passed"), "no test is called {name}");
}

/// Opens this process's token the way the signer binary does.
fn stores(home: &Path) -> KeyStores {
    stores_with(home, Waivers::new())
}

fn stores_with(home: &Path, sealing_waivers: Waivers) -> KeyStores {
    let module = env::var_os("STRONGROOM_SOFTHSM_MODULE");
    let module = module.unwrap_or_else(|| "/usr/lib/softhsm/libsofthsm2.so".into());
    let config = HsmConfig {
        module: module.into(),
        label: "strongroom".to_owned(),
        serial: None,
        pin_file: home.join("pin"),
        sessions: NonZeroUsize::new(2).unwrap(),
        timeout_s: NonZeroU64::new(10).unwrap(),
        keep_alive_s: NonZeroU64::new(60).unwrap(),
        sealing_waivers,
    };
    KeyStores::open(home, Some(&config), None).unwrap()
}

/// A *waiver* exempts the KEK from one of our checks, here that it isn't exportable. The signer
/// must disclose it in its status.
#[test]
#[ignore = "needs softhsm"]
fn a_signer_reports_its_sealing_waivers() {
    with_hsm("a_signer_reports_its_sealing_waivers", |home| {
        let waivers = Waivers::from([Waiver::ExportableUnderWrap]);
        let stores = stores_with(home, waivers.clone());
        stores.hsm.as_ref().unwrap().create_wrapping_key("files").unwrap();
        let source = stores.source(&Sealing::Hsm("files".to_owned())).unwrap();
        let directory = home.join("data");
        let enrolled = enrollment(&Identity::create_under(&directory, "a", &source).unwrap());
        Journal::create(&directory.join("journal")).unwrap();
        LogCopy::create(&directory.join("log.jsonl")).unwrap();
        let ledger = ledger_for(vec![enrolled], clock());
        let genesis = ledger.genesis();
        let (identity, sealer) = Identity::open_under(&directory, &source).unwrap();
        let KeyStores { hsm, vault, kms } = stores;
        let parts = SignerParts { identity, sealer, directory, hsm, vault, kms, genesis, clock };
        let signer = Signer::open(parts).unwrap();
        let send = |request| signer.respond(&serde_json::to_vec(&request).unwrap());
        send(SignerRequest::Extend { entries: ledger.wire_entries(), signed_head: None });
        let status = serde_json::from_slice(&send(SignerRequest::Status)).unwrap();
        let SignerResponse::Status { report, .. } = status else { panic!("{status:?}") };
        assert_eq!(report.unwrap().running.sealing_waivers, waivers);
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_share_encrypted_with_a_token_opens_when_the_token_is_back() {
    with_hsm("a_share_encrypted_with_a_token_opens_when_the_token_is_back", |home| {
        let data = tempfile::tempdir().unwrap();
        let stores = stores(home);
        let source = |label: &str| stores.source(&Sealing::Hsm(label.to_owned())).unwrap();
        // The signer never creates a wrapping key implicitly, because a new key couldn't decrypt
        // existing shares.
        assert!(is_unavailable(&Sealer::create_under(data.path(), &source("shares")).map(drop)));
        assert!(!data.path().join("seal").exists());
        stores.hsm.as_ref().unwrap().create_wrapping_key("shares").unwrap();
        stores.hsm.as_ref().unwrap().create_wrapping_key("others").unwrap();
        let (sealer, path) = sealed(data.path(), &source("shares"));
        assert!(opens(&sealer, &path));
        let wrong = Sealer::open_under(data.path(), &source("others")).err().unwrap();
        assert!(matches!(wrong, SealError::OtherKey { .. }), "{wrong}");

        // Moving the token's files away simulates unplugging the HSM.
        let tokens = home.join("tokens");
        let away = home.join("away");
        fs::rename(&tokens, &away).unwrap();
        assert!(is_unavailable(&sealer.open_file(&path, CONTEXT)));
        fs::rename(&away, &tokens).unwrap();
        assert!(opens(&sealer, &path), "the same sealer must work without a restart");

        let bytes = fs::read(&path).unwrap();
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            let opened = sealer.open_sealed(CONTEXT, &changed);
            assert!(opened.is_err() && !is_unavailable(&opened), "bit {bit}");
        }
    });
}

#[test]
#[ignore = "needs vault"]
fn files_can_be_resealed_between_passphrase_token_and_vault() {
    with_hsm("files_can_be_resealed_between_passphrase_token_and_vault", |home| {
        let data = tempfile::tempdir().unwrap();
        let mut vault = TestVault::start();
        vault.create_kek("kek");
        let stores = stores(home);
        stores.hsm.as_ref().unwrap().create_wrapping_key("shares").unwrap();
        let passphrase = || KeySource::passphrase(&Secret::new(b"correct horse".to_vec()));
        let hsm = || stores.source(&Sealing::Hsm("shares".to_owned())).unwrap();
        let path = sealed(data.path(), &passphrase()).1;
        let stages = [passphrase(), hsm(), vault_key(&vault, "kek"), passphrase()];
        for pair in stages.windows(2) {
            let moved = Reseal::begin(data.path(), &pair[0], &pair[1]).unwrap().finish();
            assert_eq!(moved.unwrap(), 2);
            assert!(opens(&Sealer::open_under(data.path(), &pair[1]).unwrap(), &path));
            let old = Sealer::open_under(data.path(), &pair[0]).err().unwrap();
            assert!(matches!(old, SealError::OtherKey { .. }), "{old}");
        }

        // The new key becomes unavailable partway through. The old key must still open the share,
        // and a second run must complete.
        let mut reseal =
            Reseal::begin(data.path(), &passphrase(), &vault_key(&vault, "kek")).unwrap();
        reseal.step().unwrap().unwrap();
        vault.kill();
        let stuck = reseal.finish();
        assert!(matches!(&stuck, Err(error) if error.is_unavailable()));
        assert!(opens(&Sealer::open_under(data.path(), &passphrase()).unwrap(), &path));
        vault.run();
        vault.unseal();
        let again = Reseal::begin(data.path(), &passphrase(), &vault_key(&vault, "kek"));
        again.unwrap().finish().unwrap();
        assert!(opens(&Sealer::open_under(data.path(), &vault_key(&vault, "kek")).unwrap(), &path));
    });
}
