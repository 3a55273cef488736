//! Tests the signer's long-term identity (its ID and its identity and witness keys): it is
//! created once, opens only with its passphrase, and leaves no secret on disk in plaintext.
//!
//! The *enrollment* is the identity's public half, which users add to the governance configuration.

use std::{fs, os::unix::fs::PermissionsExt};

use ed25519_dalek::{Signature, VerifyingKey};
use strongroom_secrets::{IfExists, SealError, Secret, hd::SeedPhrase};
use tempfile::tempdir;

use super::{Enrollment, Identity, IdentityError};

fn passphrase() -> Secret {
    Secret::new(b"open sesame".to_vec())
}

#[test]
fn an_identity_opens_with_its_enrolled_keys() {
    let home = tempdir().unwrap();
    let directory = home.path().join("signer");
    let enrollment = Identity::create(&directory, "signer 1", &passphrase()).unwrap();
    let written = fs::read_to_string(directory.join("enrollment.json")).unwrap();
    assert_eq!(serde_json::from_str::<Enrollment>(&written).unwrap(), enrollment);
    assert_eq!(enrollment.signer.get_version_num(), 7);

    let (identity, _) = Identity::open(&directory, &passphrase()).unwrap();
    assert_eq!(identity.signer(), enrollment.signer);
    let link = enrollment.link.unwrap();
    assert_eq!(hex::encode(identity.witness_key()), link.witness_key);
    let key: [u8; 32] = hex::decode(&enrollment.identity_key).unwrap().try_into().unwrap();
    let signature = Signature::from_bytes(&identity.sign_message(b"a message"));
    VerifyingKey::from_bytes(&key).unwrap().verify_strict(b"a message", &signature).unwrap();
}

/// The whole identity of an air-gapped signer derives from its mnemonic, so a lost host can be
/// rebuilt. It has neither a TLS configuration nor a witness key.
#[test]
fn an_offline_identity_is_derived_from_its_mnemonic() {
    let mnemonic = SeedPhrase::from_entropy(&Secret::new(vec![7; 32])).unwrap();
    let [home, elsewhere] = [tempdir().unwrap(), tempdir().unwrap()];
    let [enrollment, again] = [&home, &elsewhere].map(|directory| {
        Identity::create_offline(directory.path(), "zurich", &passphrase(), &mnemonic).unwrap()
    });
    assert_eq!(again, enrollment);
    let (identity, _) = Identity::open(home.path(), &passphrase()).unwrap();
    assert_eq!(identity.signer(), enrollment.signer);
    assert_eq!(hex::encode(identity.identity_key()), enrollment.identity_key);
    assert!(identity.tls_config(|_| true).is_err(), "an air-gapped signer must not support TLS");
    assert_eq!(enrollment.link, None);
    let written = fs::read_to_string(home.path().join("enrollment.json")).unwrap();
    assert!(!written.contains("witness_key"), "{written}");
    assert_eq!(serde_json::from_str::<Enrollment>(&written).unwrap(), enrollment);
}

#[test]
fn an_identity_is_never_overwritten_and_needs_its_passphrase() {
    let home = tempdir().unwrap();
    Identity::create(home.path(), "a", &passphrase()).unwrap();
    let before = fs::read(home.path().join("identity.sealed")).unwrap();
    assert!(matches!(
        Identity::create(home.path(), "b", &passphrase()),
        Err(IdentityError::Seal(SealError::Write(_)))
    ));
    assert_eq!(fs::read(home.path().join("identity.sealed")).unwrap(), before);
    let wrong = Identity::open(home.path(), &Secret::new(b"open".to_vec()));
    assert!(matches!(wrong, Err(IdentityError::Seal(SealError::Refused { .. }))));
}

#[test]
fn files_are_private_and_encrypted() {
    let home = tempdir().unwrap();
    let directory = home.path().join("signer");
    Identity::create(&directory, "a", &passphrase()).unwrap();
    let (identity, _) = Identity::open(&directory, &passphrase()).unwrap();
    let secrets = [identity.identity_key.to_bytes().to_vec(), identity.witness.to_bytes().to_vec()];
    for entry in fs::read_dir(&directory).unwrap() {
        let path = entry.unwrap().path();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o077, 0);
        let bytes = fs::read(&path).unwrap();
        for secret in &secrets {
            assert!(!bytes.windows(32).any(|window| window == &secret[secret.len() - 32..]));
        }
    }
    assert_eq!(fs::metadata(&directory).unwrap().permissions().mode() & 0o777, 0o700);
}

#[test]
fn a_truncated_identity_is_malformed() {
    let home = tempdir().unwrap();
    Identity::create(home.path(), "a", &passphrase()).unwrap();
    let (identity, sealer) = Identity::open(home.path(), &passphrase()).unwrap();
    let file = home.path().join("identity.sealed");
    let whole = identity.to_secret();
    let reopen_with = |bytes: &[u8]| {
        sealer.seal_file(&file, super::CONTEXT, bytes, IfExists::Replace).unwrap();
        Identity::open(home.path(), &passphrase()).err()
    };
    // Correctly encrypted, so it is the parser that has to reject the short plaintext.
    assert!(matches!(reopen_with(&whole.expose()[..79]), Some(IdentityError::Malformed { .. })));
    assert!(reopen_with(whole.expose()).is_none());
}

/// Covers empty and overlong names, a line break, a bidirectional override, a terminal escape
/// sequence and a path separator.
#[test]
fn a_name_that_could_mislead_a_reader_is_refused() {
    let home = tempdir().unwrap();
    for name in ["", "a\nb", "a\u{202e}b", "\u{1b}[2J", "a/b", &"a".repeat(65)] {
        let refusal = Identity::create(home.path(), name, &passphrase());
        assert!(matches!(refusal, Err(IdentityError::Name)));
    }
}
