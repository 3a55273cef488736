//! Tests that only the same wrapping key and context decrypt a secret.

use strongroom_secrets::Secret;

use super::*;

fn secret() -> Secret {
    Secret::new((0..100).collect())
}

#[test]
fn a_secret_opens_with_its_own_context_only() {
    with_token("wrapping::a_secret_opens_with_its_own_context_only", |home| {
        let token = open(home);
        assert!(matches!(token.wrapping_key("kek"), Err(HsmError::NoWrappingKey { .. })));
        let key = token.create_wrapping_key("kek").unwrap();
        assert_eq!(token.wrapping_key("kek").unwrap(), key);
        let sealed = token.seal(&key, b"share 1", &secret()).unwrap();
        assert_eq!(sealed.len(), secret().len() + 45);
        assert!(!sealed.windows(8).any(|window| window == &secret().expose()[..8]));
        assert!(token.seal(&key, b"share 1", &secret()).unwrap() != sealed, "a nonce came twice");
        drop(token);
        let token = open(home);
        let key = token.wrapping_key("kek").unwrap();
        assert!(token.unseal(&key, b"share 1", &sealed).unwrap() == secret());
        assert!(matches!(token.unseal(&key, b"share 2", &sealed), Err(HsmError::Unopened { .. })));
        for byte in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[byte] ^= 1;
            let refusal = token.unseal(&key, b"share 1", &changed).err();
            assert!(
                matches!(refusal, Some(HsmError::Unopened { .. } | HsmError::SealedByOther { .. })),
                "byte {byte}: {refusal:?}"
            );
        }
        for length in [0, 1, 17, 28, 29, 44, sealed.len() - 1] {
            assert!(token.unseal(&key, b"share 1", &sealed[..length]).is_err());
        }
        // The connection was not renewed, because a changed ciphertext does not mean that the token is faulty.
        assert_eq!(token.connection.read().unwrap().generation, 1);
        assert!(token.unseal(&key, b"share 1", &sealed).unwrap() == secret());
    });
}

#[test]
fn a_wrapping_key_with_a_shared_label_or_extractable_is_refused() {
    with_token("wrapping::a_wrapping_key_with_a_shared_label_or_extractable_is_refused", |home| {
        let token = open(home);
        let key = token.create_wrapping_key("kek").unwrap();
        assert!(matches!(
            token.create_wrapping_key("kek"),
            Err(HsmError::WrappingKeyExists { .. })
        ));
        let other = token.create_wrapping_key("other").unwrap();
        let sealed = token.seal(&key, b"", &secret()).unwrap();
        let refusal = token.unseal(&other, b"", &sealed).err();
        assert!(matches!(refusal, Some(HsmError::SealedByOther { .. })), "{refusal:?}");
        let session =
            with_connection(&token, |up| token.module.open_rw_session(up.slot()).unwrap());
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
        let refusal = token.wrapping_key("kek");
        assert!(matches!(refusal, Err(HsmError::SeveralWrappingKeys { .. })), "{refusal:?}");
        session.generate_key(&aes, &template(b"loose", 8, Attribute::Extractable(true))).unwrap();
        let refusal = token.wrapping_key("loose");
        assert!(matches!(refusal, Err(HsmError::KeyUnfit { .. })), "{refusal:?}");
        // Decryption finds the key by its id.
        assert!(token.unseal(&key, b"", &sealed).unwrap() == secret());
    });
}

#[test]
fn secrets_open_after_the_token_reconnected() {
    with_token("wrapping::secrets_open_after_the_token_reconnected", |home| {
        let token = open(home);
        let key = token.create_wrapping_key("kek").unwrap();
        let sealed = token.seal(&key, b"share", &secret()).unwrap();
        let there = token_directory(home);
        let away = home.join("away");
        fs::rename(&there, &away).unwrap();
        let refusal = token.unseal(&key, b"share", &sealed).err();
        assert!(matches!(refusal, Some(HsmError::TokenUnavailable { .. })), "{refusal:?}");
        fs::rename(&away, &there).unwrap();
        assert!(token.unseal(&key, b"share", &sealed).unwrap() == secret());
    });
}

#[test]
fn a_destroyed_wrapping_key_opens_nothing() {
    with_token("wrapping::a_destroyed_wrapping_key_opens_nothing", |home| {
        let token = open(home);
        let key = token.create_wrapping_key("old").unwrap();
        let other = token.create_wrapping_key("new").unwrap();
        let sealed = token.seal(&key, b"", &secret()).unwrap();
        let kept = token.seal(&other, b"", &secret()).unwrap();
        for _asked_again_after_a_lost_answer in 0..2 {
            token.destroy_wrapping_key("old").unwrap();
        }
        assert!(token.unseal(&key, b"", &sealed).is_err());
        assert!(token.unseal(&other, b"", &kept).unwrap() == secret());
        let again = token.create_wrapping_key("old").unwrap();
        assert!(token.unseal(&again, b"", &sealed).is_err());
    });
}
