//! Verification of votes from each kind of approval key (WebAuthn passkey, P-256 and Ed25519), and
//! the validation of those keys at enrollment.
//!
//! An *approval key* is what an approver signs votes with. The passkey tests build assertions by
//! hand, and corrupt one part at a time.

use super::*;
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use p256::ecdsa::{SigningKey, signature::Signer as _};
use sha2::{Digest as _, Sha256};

/// The approval message that the tests sign.
const TEXT: &str = "Strongroom approval message, version 1\n\nI agree.\n";
/// The relying party ID.
const RP: &str = "custody.example";
const ORIGIN: &str = "https://approve.custody.example";
/// Authenticator flags: user present (bit 0), user verified (2), backup eligible (3) and backed up
/// (4).
const FLAGS: u8 = 0b0001_1101;

fn secret() -> SigningKey {
    SigningKey::from_slice(&strongroom_primitives::Digest::sha256(b"a passkey").0)
        .expect("a scalar")
}

/// The compressed public key of [`secret`].
fn point() -> Bytes {
    Bytes(secret().verifying_key().to_encoded_point(true).as_bytes().to_vec())
}

fn passkey() -> ApprovalKey {
    let credential = Bytes(vec![7; 16]);
    let rp_id = RP.to_owned();
    let origin = ORIGIN.to_owned();
    ApprovalKey::WebAuthn { key: point(), credential, rp_id, origin }
}

/// The `clientDataJSON` for [`TEXT`], as Chromium writes it.
fn client_data() -> String {
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(TEXT));
    format!(
        r#"{{"type":"webauthn.get","challenge":"{challenge}","origin":"{ORIGIN}","crossOrigin":false,"other_keys_can_be_added_here":"do not compare clientDataJSON against a template. See https://goo.gl/yabPex"}}"#
    )
}

/// The hash of the relying party ID, the flags, and a signature counter of 9.
fn authenticator_data(rp: &str, flags: u8) -> Vec<u8> {
    let mut data = Sha256::digest(rp).to_vec();
    data.push(flags);
    data.extend_from_slice(&[0, 0, 0, 9]);
    data
}

/// A correctly signed assertion over the given data, whether or not that data is valid.
fn signed_assertion(authenticator_data: Vec<u8>, client_data: &str) -> VoteEvidence {
    let mut signed = authenticator_data.clone();
    signed.extend_from_slice(&Sha256::digest(client_data));
    let signature: Signature = secret().sign(&signed);
    VoteEvidence::Assertion {
        authenticator_data: Bytes(authenticator_data),
        client_data: Bytes(client_data.as_bytes().to_vec()),
        signature: Bytes(signature.to_der().as_bytes().to_vec()),
    }
}

fn valid_assertion() -> VoteEvidence {
    signed_assertion(authenticator_data(RP, FLAGS), &client_data())
}

#[test]
fn an_assertion_is_valid_only_for_its_approval_message() {
    assert!(passkey().check().is_ok());
    assert!(passkey().verify(TEXT, &valid_assertion()));
    assert!(!passkey().verify(&TEXT.replace("agree", "Agree"), &valid_assertion()));
    // A device-bound passkey, and client data without the optional fields.
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(TEXT));
    let short =
        format!(r#"{{"type":"webauthn.get","challenge":"{challenge}","origin":"{ORIGIN}"}}"#);
    assert!(passkey().verify(TEXT, &signed_assertion(authenticator_data(RP, 0b0000_0101), &short)));
}

#[test]
fn tampered_client_data_is_refused() {
    let changed = |from: &str, to: &str| {
        let data = client_data();
        assert!(data.contains(from), "{from}");
        signed_assertion(authenticator_data(RP, FLAGS), &data.replacen(from, to, 1))
    };
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(TEXT));
    let padded = format!("{challenge}=");
    for (from, to) in [
        ("webauthn.get", "webauthn.create"),
        ("webauthn.get", "payment.get"),
        (ORIGIN, "https://custody.example"),
        (ORIGIN, "https://approve.custody.example.evil.test"),
        (ORIGIN, "https://approve.custody.example/"),
        (ORIGIN, "http://approve.custody.example"),
        (ORIGIN, "https://approve.custody.example:8443"),
        ("false", "true"),
        ("false", "null"),
        ("false", r#"false,"topOrigin":"https://evil.test""#),
        (challenge.as_str(), "AAAA"),
        (challenge.as_str(), padded.as_str()),
        (r#"{"type""#, r#"{"type":"webauthn.get","type""#),
        (r#"{"type""#, r#"{"challenge":"x","type""#),
        ("{\"type\"", "\u{feff}{\"type\""),
    ] {
        assert!(!passkey().verify(TEXT, &changed(from, to)), "{from} as {to}");
    }
    for trailing in [" x", "{}", "\0"] {
        let data = client_data() + trailing;
        assert!(!passkey().verify(TEXT, &signed_assertion(authenticator_data(RP, FLAGS), &data)));
    }
    let long = client_data().replacen("do not", &"x".repeat(4_096), 1);
    assert!(!passkey().verify(TEXT, &signed_assertion(authenticator_data(RP, FLAGS), &long)));
}

/// The authenticator data must name the relying party, and report the user as present and verified.
#[test]
fn an_authenticator_must_confirm_the_relying_party_and_user() {
    let with = |data| passkey().verify(TEXT, &signed_assertion(data, &client_data()));
    assert!(!with(authenticator_data("evil.test", FLAGS)));
    assert!(!with(authenticator_data("approve.custody.example", FLAGS)));
    // User presence or verification is missing, or attested credential data (bit 6) or extensions
    // (bit 7) are announced.
    for flags in [0, 0b0000_0001, 0b0000_0100, FLAGS | 0b0100_0000, FLAGS | 0b1000_0000] {
        assert!(!with(authenticator_data(RP, flags)), "{flags:#010b}");
    }
    // Backed up, but not backup eligible.
    assert!(!with(authenticator_data(RP, 0b0001_0101)));
    let mut longer = authenticator_data(RP, FLAGS);
    longer.push(0);
    assert!(!with(longer));
    let mut shorter = authenticator_data(RP, FLAGS);
    shorter.pop();
    assert!(!with(shorter));
    assert!(!with(Vec::new()));
}

#[test]
fn the_signature_covers_the_authenticator_and_client_data() {
    let VoteEvidence::Assertion { authenticator_data, client_data, signature } = valid_assertion()
    else {
        unreachable!()
    };
    let with = |authenticator_data: &Bytes, client_data: &Bytes, signature: &Bytes| {
        let authenticator_data = authenticator_data.clone();
        let client_data = client_data.clone();
        let signature = signature.clone();
        let evidence = VoteEvidence::Assertion { authenticator_data, client_data, signature };
        passkey().verify(TEXT, &evidence)
    };
    assert!(with(&authenticator_data, &client_data, &signature));
    let mut counted = authenticator_data.clone();
    // The last byte of the signature counter.
    counted.0[36] = 10;
    assert!(!with(&counted, &client_data, &signature));
    let mut spaced = client_data.clone();
    spaced.0.push(b' ');
    assert!(!with(&authenticator_data, &spaced, &signature));
    let mut trailing = signature.clone();
    trailing.0.push(0);
    assert!(!with(&authenticator_data, &client_data, &trailing));
    let raw = Signature::from_der(signature.as_slice()).expect("DER").to_bytes().to_vec();
    assert!(!with(&authenticator_data, &client_data, &Bytes(raw)));
    assert!(!with(&authenticator_data, &client_data, &Bytes::default()));
}

/// ECDSA is malleable: `(r, s)` and `(r, -s)` are both valid, and authenticators and hardware keys
/// produce either.
#[test]
fn high_s_and_low_s_signatures_are_both_valid() {
    let VoteEvidence::Assertion { authenticator_data, client_data, signature } = valid_assertion()
    else {
        unreachable!()
    };
    let made = Signature::from_der(signature.as_slice()).expect("DER");
    let (r, s) = made.split_scalars();
    let other = Signature::from_scalars(r.to_bytes(), (-*s).to_bytes()).expect("the other s");
    assert_ne!(made, other);
    let signature = Bytes(other.to_der().as_bytes().to_vec());
    let evidence = VoteEvidence::Assertion { authenticator_data, client_data, signature };
    assert!(passkey().verify(TEXT, &evidence));
}

#[test]
fn a_p256_key_signs_the_approval_message_itself() {
    let key = ApprovalKey::P256 { key: point() };
    let signature: Signature = secret().sign(TEXT.as_bytes());
    let evidence = |bytes: &[u8]| VoteEvidence::Signature { signature: Bytes(bytes.to_vec()) };
    let raw = signature.to_bytes();
    assert!(key.verify(TEXT, &evidence(&raw)));
    assert!(!key.verify("another text", &evidence(&raw)));
    assert!(!key.verify(TEXT, &evidence(signature.to_der().as_bytes())));
    assert!(!key.verify(TEXT, &evidence(&raw[..63])));
    assert!(!key.verify(TEXT, &evidence(&[0; 64])));
}

#[test]
fn each_kind_of_key_accepts_only_its_own_kind_of_evidence() {
    let signature: Signature = secret().sign(TEXT.as_bytes());
    let plain = VoteEvidence::Signature { signature: Bytes(signature.to_bytes().to_vec()) };
    assert!(!passkey().verify(TEXT, &plain));
    assert!(!ApprovalKey::P256 { key: point() }.verify(TEXT, &valid_assertion()));
    let ed25519 = ed25519_dalek::SigningKey::from_bytes(&[3; 32]);
    let key = ApprovalKey::Ed25519 { key: Bytes(ed25519.verifying_key().to_bytes().to_vec()) };
    let signature =
        Bytes(ed25519_dalek::Signer::sign(&ed25519, TEXT.as_bytes()).to_bytes().to_vec());
    assert!(key.verify(TEXT, &VoteEvidence::Signature { signature }));
    assert!(!key.verify(TEXT, &plain));
    assert!(!key.verify(TEXT, &valid_assertion()));
}

/// A passkey's origin must be canonical and belong to its relying party, and a P-256 key must be a
/// compressed point.
#[test]
fn only_valid_keys_of_the_relying_party_are_enrolled() {
    let with = |credential: usize, rp_id: &str, origin: &str| {
        let rp_id = rp_id.to_owned();
        let origin = origin.to_owned();
        let credential = Bytes(vec![1; credential]);
        ApprovalKey::WebAuthn { key: point(), credential, rp_id, origin }.check().is_ok()
    };
    assert!(with(16, RP, ORIGIN));
    assert!(with(1_023, RP, "https://custody.example:8443"));
    assert!(with(16, "localhost", "http://localhost:3008"));
    for (credential, rp_id, origin) in [
        (0, RP, ORIGIN),
        (1_024, RP, ORIGIN),
        (16, "", ORIGIN),
        (16, "example", "https://custodyexample"),
        (16, RP, "https://evilcustody.example"),
        (16, RP, "https://custody.example.evil.test"),
        (16, RP, "http://custody.example"),
        (16, RP, "https://custody.example/"),
        (16, RP, "https://custody.example:"),
        (16, RP, "https://custody.example:0443"),
        (16, RP, "https://custody.example:443"),
        (16, "localhost", "http://localhost:80"),
        (16, RP, "https://custody.example:x"),
        (16, RP, "https://Custody.example"),
        (16, RP, "https://user@custody.example"),
        (16, RP, "custody.example"),
        (16, RP, "android:apk-key-hash:x"),
    ] {
        assert!(!with(credential, rp_id, origin), "{rp_id} {origin}");
    }
    let uncompressed = secret().verifying_key().to_encoded_point(false);
    for bytes in [uncompressed.as_bytes().to_vec(), vec![2; 32], [vec![2], vec![0xff; 32]].concat()]
    {
        let refusal = ApprovalKey::P256 { key: Bytes(bytes) }.check().expect_err("no key");
        assert_eq!(refusal.code, ErrorCode::ApprovalKeyInvalid);
    }
    assert!(ApprovalKey::P256 { key: point() }.check().is_ok());
    assert!(ApprovalKey::Ed25519 { key: Bytes(vec![0; 32]) }.check().is_err());
}

#[test]
fn keys_and_evidence_round_trip_through_json() {
    let json = serde_json::to_string(&passkey()).expect("JSON");
    assert!(json.starts_with(r#"{"webauthn":{"key":"0"#), "{json}");
    assert_eq!(serde_json::from_str::<ApprovalKey>(&json).ok(), Some(passkey()));
    let json = serde_json::to_string(&valid_assertion()).expect("JSON");
    assert!(json.starts_with(r#"{"assertion":{"authenticator_data":""#), "{json}");
    assert_eq!(serde_json::from_str::<VoteEvidence>(&json).ok(), Some(valid_assertion()));
    assert!(serde_json::from_str::<ApprovalKey>(r#"{"p256":{"key":"00","more":1}}"#).is_err());
}
