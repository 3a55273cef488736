//! Tests [`HsmToken`] against SoftHSM, and holds the fixtures for the submodules. *Token* here is
//! the PKCS#11 term for the HSM partition that stores the keys.
//!
//! A PKCS#11 library's state is process-wide, so each test runs in its own process through
//! [`with_hsm`], which needs the test's name as a string. Keep that string in sync when renaming.
//! [`devices`] repeats the portable tests on other tokens.

mod devices;
mod faults;
mod kinds;
mod wrapping;

use std::{
    collections::BTreeSet,
    env, fs,
    num::NonZeroUsize,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use cryptoki::{
    mechanism::Mechanism,
    object::{Attribute, AttributeType, ObjectClass},
    session::Session,
};
use strongroom_domain::key::Waivers;
use uuid::Uuid;

use super::{
    HsmConfig, HsmError, HsmKey, HsmToken, HsmTrial, KeyKind, State, connection::Connection,
    key::P256, keys, possession_digest,
};
use devices::Device;

/// Environment variable with the directory of the token and PIN file. Set only in the child
/// process.
const HOME: &str = "STRONGROOM_TEST_TOKEN_HOME";
const ID: Uuid = Uuid::from_u128(0x0192_f00d);
/// No waivers: the key must pass every check of its attributes.
const NONE: &Waivers = &Waivers::new();

/// Runs `body` in a child process with a new SoftHSM token, by re-executing the test binary.
///
/// `name` is the calling test's path relative to this module. `body` gets the directory that holds
/// the token and its PIN file.
fn with_hsm(name: &str, body: impl FnOnce(&Path)) {
    if let Some(home) = env::var_os(HOME) {
        body(Path::new(&home));
        return;
    }
    Device::SoftHsm.run(name);
}

fn settings(home: &Path) -> HsmConfig {
    HsmConfig {
        module: Device::current().module(home),
        label: Device::current().label().into(),
        serial: None,
        pin_file: home.join("pin"),
        timeout_s: 3.try_into().unwrap(),
        keep_alive_s: 30.try_into().unwrap(),
        sealing_waivers: Device::current().sealing().unwrap_or_default(),
        sessions: NonZeroUsize::new(2).unwrap(),
    }
}

impl HsmToken {
    /// Like [`Self::attach`], but fails unless the token is usable.
    fn open(settings: HsmConfig) -> Result<Self, HsmError> {
        match Self::attach(settings)? {
            (hsm, None) => Ok(hsm),
            (_, Some(problem)) => Err(problem),
        }
    }

    /// Logs in as a signer does at startup. If the token isn't usable yet, still returns it, along
    /// with the error.
    fn attach(settings: HsmConfig) -> Result<(Self, Option<HsmError>), HsmError> {
        let refused_pin = settings.pin_file.with_file_name("refused-pin");
        let hsm = Self::without_login(settings, refused_pin)?;
        let problem = hsm.probe().err();
        Ok((hsm, problem))
    }
}

fn assert_no_token(problem: &HsmError) {
    assert!(matches!(problem, HsmError::Unavailable { .. }), "{problem:?}");
    assert!(problem.to_string().contains("no token has the label"), "{problem}");
}

fn open(home: &Path) -> HsmToken {
    HsmToken::open(settings(home)).unwrap()
}

/// Returns the directory in which SoftHSM stores the only token.
fn token_directory(home: &Path) -> PathBuf {
    fs::read_dir(home.join("tokens")).unwrap().next().unwrap().unwrap().path()
}

/// Lists the token's files. The difference across a key generation identifies that key's files.
fn objects(home: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(token_directory(home)).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

fn assert_signs(hsm: &HsmToken, key: &HsmKey) {
    hsm.sign(key, &[9; 32]).unwrap();
}

/// Opens a session on the live connection, so that a test can make raw PKCS#11 calls.
fn raw_session(hsm: &HsmToken) -> Session {
    let State::Up(up) = &hsm.connection.read().unwrap().state else { panic!("the token is down") };
    up.writable_session(&hsm.module).map_err(|_lapse| "no session").unwrap()
}

/// Returns the waivers (exemptions from attribute checks) that a P-256 key needs on this device.
/// Every device has that kind.
fn waivers() -> Waivers {
    Device::current().signing(KeyKind::P256).unwrap()
}

fn generate(hsm: &HsmToken, id: Uuid, label: &str) -> HsmKey {
    hsm.generate(KeyKind::P256, id, label, &waivers()).unwrap()
}

/// Returns the waivers that a refusal asks for.
fn needed_waivers<T: std::fmt::Debug>(refusal: Result<T, HsmError>) -> Waivers {
    let Err(HsmError::NeedsWaivers { waivers, .. }) = refusal else { panic!("{refusal:?}") };
    waivers
}

#[test]
#[ignore = "needs softhsm"]
fn a_private_key_cannot_be_read_from_the_token() {
    with_hsm("a_private_key_cannot_be_read_from_the_token", |home| {
        let hsm = open(home);
        let key = generate(&hsm, ID, "hot 1");
        assert_eq!(hsm.public_key(KeyKind::P256, ID, &waivers()).unwrap(), key);
        let session = raw_session(&hsm);
        let handle = keys::private_key(&session, ID, KeyKind::P256, &waivers())
            .map_err(|_lapse| "no key")
            .unwrap();
        let secret = session.get_attributes(handle, &[AttributeType::Value]);
        assert!(secret.is_err() || secret.unwrap().is_empty());
        let label = session.get_attributes(handle, &[AttributeType::Label]).unwrap();
        assert_eq!(label, [Attribute::Label(b"hot 1".to_vec())]);
    });
}

/// A proof of possession signs a digest derived from the challenge, so a caller can't obtain a
/// signature over a hash of its choice by passing it as the challenge.
#[test]
#[ignore = "needs softhsm"]
fn a_proof_of_possession_is_no_signature_of_its_challenge() {
    with_hsm("a_proof_of_possession_is_no_signature_of_its_challenge", |home| {
        let hsm = open(home);
        let key = generate(&hsm, ID, "k");
        let proof = hsm.prove(&key, &[5; 32]).unwrap();
        assert!(key.public.verifies(&possession_digest(ID, &[5; 32]), &proof));
        assert!(!key.public.verifies(&[5; 32], &proof));
    });
}

#[test]
#[ignore = "needs softhsm"]
fn two_keys_with_one_id_sign_nothing() {
    with_hsm("two_keys_with_one_id_sign_nothing", |home| {
        let hsm = open(home);
        let key = generate(&hsm, ID, "k");
        let refusal = hsm.generate(KeyKind::P256, ID, "other", &waivers());
        assert!(matches!(refusal, Err(HsmError::KeyExists { id: ID })));
        // Another tool creates a second key with the same ID. The token is then reopened, because
        // the first key's handle is cached.
        let session = raw_session(&hsm);
        let id = Attribute::Id(ID.as_bytes().to_vec());
        let curve = Attribute::EcParams(P256.to_vec());
        let public = [id.clone(), curve, Attribute::Token(true)];
        let private = [id, Attribute::Token(true), Attribute::Sign(true)];
        session.generate_key_pair(&Mechanism::EccKeyPairGen, &public, &private).unwrap();
        drop(session);
        drop(hsm);
        let hsm = open(home);
        let refusal = hsm.sign(&key, &[1; 32]);
        if Device::current() == Device::Nss {
            // NSS replaces the first key instead.
            assert!(refusal.is_err());
        } else {
            assert!(matches!(refusal, Err(HsmError::SeveralKeys { id: ID, count: 2 })));
        }
    });
}

/// Each signature is verified against the expected public key before it is returned.
#[test]
#[ignore = "needs softhsm"]
fn a_signature_by_another_key_is_not_returned() {
    with_hsm("a_signature_by_another_key_is_not_returned", |home| {
        let hsm = open(home);
        let key = generate(&hsm, ID, "k");
        let other = generate(&hsm, Uuid::from_u128(2), "l");
        let mixed = HsmKey { id: ID, ..other };
        let refusal = hsm.sign(&mixed, &[1; 32]);
        assert!(matches!(refusal, Err(HsmError::WrongSignature { id: ID })));
        assert_signs(&hsm, &key);
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_key_with_another_keys_public_key_is_refused() {
    with_hsm("a_key_with_another_keys_public_key_is_refused", |home| {
        let hsm = open(home);
        generate(&hsm, ID, "k");
        let other = Uuid::from_u128(2);
        generate(&hsm, other, "l");
        // Another tool replaces this key's public key object with the other key's.
        let session = raw_session(&hsm);
        let public =
            |id| keys::only(&session, id, ObjectClass::PUBLIC_KEY).map_err(|_lapse| "no key");
        session.destroy_object(public(ID).unwrap()).unwrap();
        let id = Attribute::Id(ID.as_bytes().to_vec());
        session.update_attributes(public(other).unwrap(), &[id]).unwrap();
        let refusal = hsm.public_key(KeyKind::P256, ID, &waivers());
        assert!(matches!(refusal, Err(HsmError::WrongSignature { id: ID })), "{refusal:?}");
    });
}

#[test]
#[ignore = "needs softhsm"]
fn more_threads_than_sessions_can_sign() {
    with_hsm("more_threads_than_sessions_can_sign", |home| {
        let hsm = open(home);
        let key = generate(&hsm, ID, "k");
        thread::scope(|scope| {
            for number in 0..8_u8 {
                let hsm = &hsm;
                let key = &key;
                scope.spawn(move || {
                    for round in 0..10_u8 {
                        hsm.sign(key, &[number ^ (round << 4); 32]).unwrap();
                    }
                });
            }
        });
    });
}

/// Failed attempts to open a token leave the process free to try again, but only one can be open at
/// a time.
#[test]
#[ignore = "needs softhsm"]
fn a_process_opens_one_token_only() {
    with_hsm("a_process_opens_one_token_only", |home| {
        let wrong = HsmConfig { label: "other".into(), ..settings(home) };
        let refusal = HsmToken::open(wrong).err().unwrap();
        assert!(refusal.to_string().contains("strongroom"), "{refusal}");
        let wrong = HsmConfig { serial: Some("0".into()), ..settings(home) };
        assert_no_token(&HsmToken::open(wrong).err().unwrap());
        let wrong = HsmConfig { module: "/nowhere.so".into(), ..settings(home) };
        assert!(matches!(HsmToken::open(wrong), Err(HsmError::Module { .. })));
        let hsm = open(home);
        assert!(matches!(HsmToken::open(settings(home)), Err(HsmError::SecondToken)));
        assert!(matches!(
            hsm.public_key(KeyKind::P256, ID, &waivers()),
            Err(HsmError::KeyMissing { id: ID })
        ));
        drop(hsm);
        open(home).probe().unwrap();
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_private_key_without_its_public_key_is_missing() {
    with_hsm("a_private_key_without_its_public_key_is_missing", |home| {
        let hsm = open(home);
        generate(&hsm, ID, "k");
        let session = raw_session(&hsm);
        let public = [Attribute::Class(ObjectClass::PUBLIC_KEY)];
        for handle in session.find_objects(&public).unwrap() {
            session.destroy_object(handle).unwrap();
        }
        // The public key can't be read from the private key object alone.
        assert!(matches!(
            hsm.public_key(KeyKind::P256, ID, &waivers()),
            Err(HsmError::KeyMissing { id: ID })
        ));
    });
}
