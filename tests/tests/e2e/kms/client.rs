//! The KMS client against moto, without a signer.

use serde_json::json;
use strongroom_chains::DevicePublicKey;
use strongroom_keystore::{Kms, KmsConfig, KmsError};
use strongroom_sandbox::deployment::write_private;
use strongroom_secrets::{Secret, WrapError};

use super::moto::Moto;

/// The cases share one moto, which takes seconds to start.
#[test]
fn the_client_uses_only_the_right_keys() {
    let mut moto = Moto::start();
    a_key_is_created_once_and_signs_digests(&mut moto);
    a_changed_alias_selects_no_other_key(&mut moto);
    imported_keys_and_other_types_are_refused(&mut moto);
    a_data_key_needs_its_purpose_and_its_key(&mut moto);
    credentials_are_checked_and_reread(&moto);
}

fn a_key_is_created_once_and_signs_digests(moto: &mut Moto) {
    let kms = moto.client();
    assert!(matches!(kms.secp256k1("strongroom-1"), Err(KmsError::Missing { .. })));
    let public = kms.create_secp256k1("strongroom-1").unwrap();
    assert_eq!(moto.client().create_secp256k1("strongroom-1").unwrap(), public);
    assert_eq!(moto.admin("list_keys", &json!({}))["Keys"].as_array().unwrap().len(), 1);
    // Half of these signatures have a high s, which `verifies` would reject.
    for byte in 1..=16 {
        let signature = kms.sign_secp256k1("strongroom-1", &public, &[byte; 32]).unwrap();
        assert!(DevicePublicKey::Secp256k1(public).verifies(&[byte; 32], &signature));
    }
    let key = json!({ "KeyId": moto.arn("strongroom-1") });
    moto.admin("disable_key", &key);
    for kms in [&kms, &moto.client()] {
        let refused = kms.sign_secp256k1("strongroom-1", &public, &[1; 32]);
        assert!(matches!(refused, Err(KmsError::Disabled { .. })), "{refused:?}");
    }
    moto.admin("enable_key", &key);
    kms.sign_secp256k1("strongroom-1", &public, &[1; 32]).unwrap();
}

fn a_changed_alias_selects_no_other_key(moto: &mut Moto) {
    let running = moto.client();
    let public = running.create_secp256k1("strongroom-2").unwrap();
    let other = moto.create_key("ECC_SECG_P256K1", "AWS_KMS");
    moto.admin("update_alias", &json!({ "AliasName": "alias/strongroom-2", "TargetKeyId": other }));
    running.sign_secp256k1("strongroom-2", &public, &[1; 32]).unwrap();
    let refused = moto.client().sign_secp256k1("strongroom-2", &public, &[1; 32]);
    assert!(matches!(refused, Err(KmsError::Unsuitable { .. })), "{refused:?}");
}

fn imported_keys_and_other_types_are_refused(moto: &mut Moto) {
    for (name, spec, origin) in
        [("imported", "ECC_SECG_P256K1", "EXTERNAL"), ("p256", "ECC_NIST_P256", "AWS_KMS")]
    {
        let arn = moto.create_key(spec, origin);
        let alias = json!({ "AliasName": format!("alias/{name}"), "TargetKeyId": arn });
        moto.admin("create_alias", &alias);
        let refused = moto.client().create_secp256k1(name);
        assert!(matches!(refused, Err(KmsError::Unsuitable { .. })), "{refused:?}");
    }
    for (spec, origin) in [("SYMMETRIC_DEFAULT", "EXTERNAL"), ("ECC_SECG_P256K1", "AWS_KMS")] {
        let kek = moto.client().sealing_key(&moto.create_key(spec, origin));
        assert!(matches!(kek.wrap(b"one", &Secret::new(vec![7; 32])), Err(WrapError::Refused(_))));
    }
}

fn a_data_key_needs_its_purpose_and_its_key(moto: &mut Moto) {
    let [kek, other] = [(); 2]
        .map(|()| moto.client().sealing_key(&moto.create_key("SYMMETRIC_DEFAULT", "AWS_KMS")));
    let data_key = Secret::new(vec![7; 32]);
    let wrapped = kek.wrap(b"one", &data_key).unwrap();
    assert!(kek.unwrap_key(b"one", &wrapped).unwrap() == data_key);
    assert!(matches!(kek.unwrap_key(b"two", &wrapped), Err(WrapError::Refused(_))));
    // AWS documents `IncorrectKeyException` for this, but moto denies access.
    assert!(other.unwrap_key(b"one", &wrapped).is_err());
    assert_ne!(kek.id(), other.id());
}

fn credentials_are_checked_and_reread(moto: &Moto) {
    let kms = moto.client();
    let mut wrong = moto.credentials.clone();
    wrong["SecretAccessKey"] = "wrong".into();
    write_private(&moto.credentials_file(), wrong.to_string());
    assert!(matches!(kms.secp256k1("strongroom-1"), Err(KmsError::Denied { .. })));
    write_private(&moto.credentials_file(), moto.credentials.to_string());
    kms.secp256k1("strongroom-1").unwrap();

    // The system's CAs load, and none of them issued moto's certificate.
    let defaults: KmsConfig = toml::from_str("region = 'eu-central-2'").unwrap();
    let settings = KmsConfig { ca_certificate: defaults.ca_certificate, ..moto.settings() };
    let refused = Kms::new(&settings).unwrap().secp256k1("strongroom-1").unwrap_err();
    assert!(refused.to_string().contains("certificate"), "{refused}");
}
