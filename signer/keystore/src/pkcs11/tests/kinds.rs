//! Tests signing with each [`KeyKind`], and that a key is used only if it was generated inside the
//! HSM, cannot be exported, and is restricted to signing. A *waiver* exempts a key from one of
//! those checks. The fixtures are in the parent module.

use super::*;
use crate::pkcs11::{key::SECP256K1, keys::decode_point};
use strongroom_chains::DevicePublicKey;
use strongroom_domain::key::Waiver::{self, ExportableUnderWrap, MultiPurpose, UnprovenOrigin};

#[test]
#[ignore = "needs softhsm"]
fn every_kind_of_key_signs_and_is_found_after_a_restart() {
    with_hsm("kinds::every_kind_of_key_signs_and_is_found_after_a_restart", |home| {
        let hsm = open(home);
        let mut keys = Vec::new();
        for (number, kind) in (1_u128..).zip(KeyKind::ALL) {
            let id = Uuid::from_u128(number);
            let Some(waivers) = &Device::current().signing(kind) else {
                let refusal = hsm.generate(kind, id, "k", NONE);
                assert!(matches!(refusal, Err(HsmError::Unsupported { .. })), "{refusal:?}");
                continue;
            };
            if !waivers.is_empty() {
                assert_eq!(&needed_waivers(hsm.generate(kind, id, "k", NONE)), waivers);
            }
            let key = hsm.generate(kind, id, "k", waivers).unwrap();
            assert_eq!((key.id, key.kind()), (id, kind));
            assert_eq!(hsm.public_key(kind, id, waivers).unwrap(), key);
            // Half of all ECDSA signatures are high-S before they are normalized.
            for byte in 0..12_u8 {
                let digest = [byte; 32];
                let signature = hsm.sign(&key, &digest).unwrap();
                assert!(key.public.verifies(&digest, &signature), "{kind:?}");
                assert!(!key.public.verifies(&[0xee; 32], &signature), "{kind:?}");
            }
            for other in KeyKind::ALL.into_iter().filter(|other| *other != kind) {
                let refusal = hsm.public_key(other, id, waivers);
                assert!(matches!(refusal, Err(HsmError::KeyUnfit { .. })), "{refusal:?}");
                let refusal = hsm.generate(other, id, "k", NONE);
                assert!(matches!(refusal, Err(HsmError::KeyExists { .. })), "{refusal:?}");
            }
            keys.push(key);
        }
        drop(hsm);
        let hsm = open(home);
        for key in keys {
            assert_eq!(hsm.public_key(key.kind(), key.id, &key.waivers).unwrap(), key);
            hsm.prove(&key, &[3; 32]).unwrap();
        }
    });
}

/// Generates a key directly through PKCS#11 with our usual attributes, overridden by `other`.
fn generate_with(hsm: &HsmToken, id: Uuid, other: &[Attribute]) {
    let session = raw_session(hsm);
    let id = Attribute::Id(id.as_bytes().to_vec());
    let curve = Attribute::EcParams(SECP256K1.to_vec());
    let public = [id.clone(), curve, Attribute::Token(true)];
    let ours = [
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        Attribute::Sign(true),
        Attribute::Derive(false),
        Attribute::Decrypt(false),
        Attribute::Unwrap(false),
    ];
    let differs = |attribute: &Attribute| {
        other.iter().all(|other| other.attribute_type() != attribute.attribute_type())
    };
    let mut private = vec![id, Attribute::Token(true)];
    private.extend(ours.into_iter().filter(differs));
    private.extend_from_slice(other);
    session.generate_key_pair(&Mechanism::EccKeyPairGen, &public, &private).unwrap();
}

#[test]
#[ignore = "needs softhsm"]
fn a_key_with_other_attributes_is_used_only_with_its_waiver() {
    with_hsm("kinds::a_key_with_other_attributes_is_used_only_with_its_waiver", |home| {
        let hsm = open(home);
        let good = hsm.generate(KeyKind::Secp256k1, ID, "k", NONE).unwrap();
        let wrong = [
            (Attribute::Extractable(true), "CKA_EXTRACTABLE", Some(ExportableUnderWrap)),
            (Attribute::Sensitive(false), "CKA_SENSITIVE", None),
            (Attribute::Private(false), "CKA_PRIVATE", None),
            (Attribute::Sign(false), "CKA_SIGN is not", None),
            (Attribute::Derive(true), "CKA_DERIVE", Some(MultiPurpose)),
            (Attribute::Decrypt(true), "CKA_DECRYPT", Some(MultiPurpose)),
            (Attribute::Unwrap(true), "CKA_UNWRAP", None),
        ];
        for (number, (attribute, what, waiver)) in (100_u128..).zip(wrong) {
            let id = Uuid::from_u128(number);
            generate_with(&hsm, id, &[attribute]);
            let others = Waiver::ALL.into_iter().filter(|other| Some(*other) != waiver).collect();
            for waivers in [Waivers::new(), others] {
                let refusal = hsm.public_key(KeyKind::Secp256k1, id, &waivers).unwrap_err();
                assert!(refusal.to_string().contains(what), "{refusal}");
                // Signing checks the attributes too, even if the key was never looked up.
                let refusal = hsm.sign(&HsmKey { id, waivers, ..good.clone() }, &[1; 32]);
                match waiver {
                    Some(waiver) => assert_eq!(needed_waivers(refusal), [waiver].into()),
                    None => assert!(matches!(refusal, Err(HsmError::KeyUnfit { .. }))),
                }
            }
            if let Some(waiver) = waiver {
                hsm.public_key(KeyKind::Secp256k1, id, &[waiver].into()).unwrap();
            }
        }
        assert_signs(&hsm, &good);
    });
}

/// An imported key has existed outside the HSM, so it is refused even if it is now non-extractable.
#[test]
#[ignore = "needs softhsm"]
fn an_imported_key_is_used_only_with_a_waiver() {
    with_hsm("kinds::an_imported_key_is_used_only_with_a_waiver", |home| {
        let hsm = open(home);
        let session = raw_session(&hsm);
        let curve = Attribute::EcParams(SECP256K1.to_vec());
        let private = [
            Attribute::Class(ObjectClass::PRIVATE_KEY),
            Attribute::KeyType(cryptoki::object::KeyType::EC),
            Attribute::Token(true),
            Attribute::Private(true),
            Attribute::Sensitive(true),
            Attribute::Extractable(false),
            Attribute::Sign(true),
            Attribute::Decrypt(false),
            Attribute::Unwrap(false),
            Attribute::Id(ID.as_bytes().to_vec()),
            curve,
            Attribute::Value(vec![1; 32]),
        ];
        session.create_object(&private).unwrap();
        let secret = k256::SecretKey::from_slice(&[1; 32]).unwrap();
        let point: [u8; 33] = k256::elliptic_curve::sec1::ToEncodedPoint::to_encoded_point(
            &secret.public_key(),
            true,
        )
        .as_bytes()
        .try_into()
        .unwrap();
        let key = |waivers| HsmKey { id: ID, public: DevicePublicKey::Secp256k1(point), waivers };
        assert_signs(&hsm, &key([UnprovenOrigin].into()));
        // A key that was restored from a backup looks like this one.
        assert_signs(&hsm, &key([ExportableUnderWrap].into()));
        let refusal = hsm.sign(&key(Waivers::new()), &[1; 32]);
        assert_eq!(needed_waivers(refusal), [UnprovenOrigin].into());
    });
}

#[test]
#[ignore = "needs softhsm"]
fn an_exportable_key_signs_only_with_its_waiver() {
    with_hsm("kinds::an_exportable_key_signs_only_with_its_waiver", |home| {
        let hsm = open(home);
        let mut lenient = waivers();
        lenient.insert(ExportableUnderWrap);
        let key = hsm.generate(KeyKind::P256, ID, "k", &lenient).unwrap();
        assert_signs(&hsm, &key);
        // The handle is now cached, which must not exempt the key from a stricter check.
        let refusal = hsm.sign(&HsmKey { waivers: waivers(), ..key }, &[1; 32]);
        assert_eq!(needed_waivers(refusal), [ExportableUnderWrap].into());
    });
}

/// `CKA_EC_POINT` must be a point on the expected curve, bare or in exactly one DER OCTET STRING.
#[test]
fn a_public_key_is_a_bare_point_or_a_der_octet_string_around_one() {
    let point = hex::decode("0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798");
    let point: [u8; 33] = point.unwrap().try_into().unwrap();
    let der = [[0x04, 33].as_slice(), &point].concat();
    let read = |der: &[u8]| decode_point(KeyKind::Secp256k1, der);
    assert_eq!(read(&der), Some(DevicePublicKey::Secp256k1(point)));
    assert_eq!(read(&point), read(&der));
    let longer = [der.as_slice(), &[0]].concat();
    for wrong in [&point[..32], &der[..34], &longer, &[0x04], &[], &[0x04, 0]] {
        assert_eq!(read(wrong), None);
    }
    // The same bytes must not decode as another kind of key.
    assert_eq!(decode_point(KeyKind::Ed25519, &der), None);
    assert_eq!(decode_point(KeyKind::Rsa2048, &der), None);
    let uncompressed = hex::decode(
        "044104\
         6b17d1f2e12c4247f8bce6e563a440f277037d812deb33a0f4a13945d898c296\
         4fe342e2fe1a7f9b8ee7eb4a7c0f9e162bce33576b315ececbb6406837bf51f5",
    );
    let uncompressed = uncompressed.unwrap();
    assert!(matches!(decode_point(KeyKind::P256, &uncompressed), Some(DevicePublicKey::P256(_))));
    assert_eq!(decode_point(KeyKind::Secp256k1, &uncompressed), None);
}

/// One bare point in 65,536 begins like the DER encoding of its remaining bytes.
#[test]
fn a_bare_point_that_resembles_der_is_not_truncated() {
    let candidates = (0..=u8::MAX).map(|byte| [[0x04, 30].as_slice(), &[byte; 30]].concat());
    let mut decoded =
        candidates.filter_map(|bare| Some((decode_point(KeyKind::Ed25519, &bare)?, bare)));
    let (key, bare) = decoded.next().unwrap();
    assert_eq!(key.to_bytes().0, bare);
}
