//! Tests wrapping keys: AES keys inside the HSM that encrypt a signer's secrets at rest. A secret
//! must decrypt only with the same key and the same context (associated data). The fixtures are in
//! the parent module.

use strongroom_secrets::Secret;

use super::*;

fn secret() -> Secret {
    Secret::new((0..100).collect())
}

#[test]
#[ignore = "needs softhsm"]
fn a_secret_opens_with_its_own_context_only() {
    with_hsm("wrapping::a_secret_opens_with_its_own_context_only", |home| {
        let hsm = open(home);
        assert!(matches!(hsm.wrapping_key("kek"), Err(HsmError::NoWrappingKey { .. })));
        let key = hsm.create_wrapping_key("kek").unwrap();
        assert_eq!(hsm.wrapping_key("kek").unwrap(), key);
        let sealed = hsm.seal(&key, b"share 1", &secret()).unwrap();
        // The format byte, key ID (16), nonce (12, or 16 on Luna) and tag (16).
        let overhead = if Device::current() == Device::Luna { 49 } else { 45 };
        assert_eq!(sealed.len(), secret().len() + overhead);
        assert!(!sealed.windows(8).any(|window| window == &secret().expose()[..8]));
        assert!(hsm.seal(&key, b"share 1", &secret()).unwrap() != sealed, "a nonce was reused");
        drop(hsm);
        let hsm = open(home);
        let key = hsm.wrapping_key("kek").unwrap();
        assert!(hsm.unseal(&key, b"share 1", &sealed).unwrap() == secret());
        assert!(matches!(
            hsm.unseal(&key, b"share 2", &sealed),
            Err(HsmError::DecryptionFailed { .. })
        ));
        for byte in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[byte] ^= 1;
            let refusal = hsm.unseal(&key, b"share 1", &changed).err();
            assert!(
                matches!(
                    refusal,
                    Some(HsmError::DecryptionFailed { .. } | HsmError::SealedWithOtherKey { .. })
                ),
                "byte {byte}: {refusal:?}"
            );
        }
        for length in [0, 1, 17, 28, 29, 44, sealed.len() - 1] {
            assert!(hsm.unseal(&key, b"share 1", &sealed[..length]).is_err());
        }
        // No reconnect happened: a tampered ciphertext must not be mistaken for an HSM fault.
        assert_eq!(hsm.connection.read().unwrap().generation, 1);
        assert!(hsm.unseal(&key, b"share 1", &sealed).unwrap() == secret());
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_wrapping_key_with_a_shared_label_or_extractable_is_refused() {
    with_hsm("wrapping::a_wrapping_key_with_a_shared_label_or_extractable_is_refused", |home| {
        let hsm = open(home);
        let key = hsm.create_wrapping_key("kek").unwrap();
        assert!(matches!(hsm.create_wrapping_key("kek"), Err(HsmError::WrappingKeyExists { .. })));
        let other = hsm.create_wrapping_key("other").unwrap();
        let sealed = hsm.seal(&key, b"", &secret()).unwrap();
        let refusal = hsm.unseal(&other, b"", &sealed).err();
        assert!(matches!(refusal, Some(HsmError::SealedWithOtherKey { .. })), "{refusal:?}");
        let session = raw_session(&hsm);
        let template = |label: &[u8], id: u128, more: Attribute| {
            [
                Attribute::Token(true),
                Attribute::Id(Uuid::from_u128(id).as_bytes().to_vec()),
                Attribute::Label(label.to_vec()),
                Attribute::ValueLen(32.into()),
                more,
            ]
        };
        let aes = Mechanism::AesKeyGen;
        session.generate_key(&aes, &template(b"kek", 7, Attribute::Extractable(false))).unwrap();
        let refusal = hsm.wrapping_key("kek");
        assert!(matches!(refusal, Err(HsmError::SeveralWrappingKeys { .. })), "{refusal:?}");
        session.generate_key(&aes, &template(b"loose", 8, Attribute::Extractable(true))).unwrap();
        let refusal = hsm.wrapping_key("loose");
        assert!(matches!(refusal, Err(HsmError::KeyUnfit { .. })), "{refusal:?}");
        // Decryption finds the key by its ID, so the duplicate label doesn't affect it.
        assert!(hsm.unseal(&key, b"", &sealed).unwrap() == secret());
    });
}

#[test]
#[ignore = "needs softhsm"]
fn secrets_open_after_the_token_reconnected() {
    with_hsm("wrapping::secrets_open_after_the_token_reconnected", |home| {
        let hsm = open(home);
        let key = hsm.create_wrapping_key("kek").unwrap();
        let sealed = hsm.seal(&key, b"share", &secret()).unwrap();
        let there = token_directory(home);
        let away = home.join("away");
        fs::rename(&there, &away).unwrap();
        let refusal = hsm.unseal(&key, b"share", &sealed).err();
        assert!(matches!(refusal, Some(HsmError::Unavailable { .. })), "{refusal:?}");
        fs::rename(&away, &there).unwrap();
        assert!(hsm.unseal(&key, b"share", &sealed).unwrap() == secret());
    });
}

#[test]
#[ignore = "needs softhsm"]
fn a_destroyed_wrapping_key_opens_nothing() {
    with_hsm("wrapping::a_destroyed_wrapping_key_opens_nothing", |home| {
        let hsm = open(home);
        let key = hsm.create_wrapping_key("old").unwrap();
        let other = hsm.create_wrapping_key("new").unwrap();
        let sealed = hsm.seal(&key, b"", &secret()).unwrap();
        let kept = hsm.seal(&other, b"", &secret()).unwrap();
        // Destroying is idempotent, so the request can be retried after a lost response.
        for _attempt in 0..2 {
            hsm.destroy_wrapping_key("old").unwrap();
        }
        assert!(hsm.unseal(&key, b"", &sealed).is_err());
        assert!(hsm.unseal(&other, b"", &kept).unwrap() == secret());
        let again = hsm.create_wrapping_key("old").unwrap();
        assert!(hsm.unseal(&again, b"", &sealed).is_err());
    });
}
