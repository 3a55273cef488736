//! Ed25519 and P-256 approval keys in a PKCS#11 token.
//!
//! In this module, *token* has its PKCS#11 meaning: a device that holds keys, such as a smart card
//! or an HSM. A process can open only one token, and only once, because the PKCS#11 library's state
//! is process-wide.

use crate::Pkcs11KeyConfig;
use anyhow::{Result, anyhow, bail, ensure};
use cryptoki::{
    context::{CInitializeArgs, CInitializeFlags, Pkcs11},
    error::{Error, RvError},
    mechanism::{
        Mechanism,
        eddsa::{EddsaParams, EddsaSignatureScheme},
    },
    object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle},
    session::{Session, UserType},
    types::AuthPin,
};
use p256::elliptic_curve::sec1::ToEncodedPoint as _;
use sha2::{Digest as _, Sha256};
use strongroom_domain::{
    Bytes,
    approval_key::{ApprovalKey as EnrolledKey, VoteEvidence},
};
use strongroom_secrets::{RefusedPin, SecretText};

/// The DER encoding of the OID of P-256, 1.2.840.10045.3.1.7 (RFC 5480 §2.1.1.1).
const P256: [u8; 10] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];

/// An approval key in a PKCS#11 token, with a logged-in session. Dropping it logs out.
pub struct HsmApprovalKey {
    session: Session,
    private: ObjectHandle,
    public: EnrolledKey,
    // Declared after the session, so that it is dropped last.
    _module: Pkcs11,
}

fn call_failed(call: &'static str) -> impl FnOnce(Error) -> anyhow::Error {
    move |error| anyhow!("the token failed at {call}: {error}")
}

impl HsmApprovalKey {
    /// Logs in to the token, and finds the key pair that `place` names.
    ///
    /// A PIN that the token rejects is recorded in `refused` and never tried again, because a few
    /// more attempts would lock the token.
    pub fn open(place: &Pkcs11KeyConfig, pin: &SecretText, refused: &RefusedPin) -> Result<Self> {
        let Pkcs11KeyConfig { token_label, key_label, .. } = place;
        ensure!(
            !refused.is_refused(pin),
            "the token refused this PIN before. More attempts can lock the token, so \
             correct the PIN file. If the token accepts this PIN now, delete {}",
            refused.file().display()
        );
        let module = Pkcs11::new(&place.module).map_err(call_failed("loading the library"))?;
        let arguments = CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK);
        module.initialize(arguments).map_err(call_failed("C_Initialize"))?;
        let mut slots = Vec::new();
        for slot in module.get_slots_with_token().map_err(call_failed("C_GetSlotList"))? {
            let info = module.get_token_info(slot).map_err(call_failed("C_GetTokenInfo"))?;
            if info.label() == token_label {
                slots.push(slot);
            }
        }
        let [slot] = slots.as_slice() else {
            bail!(
                "{} tokens have the label `{token_label}`: exactly one must have it",
                slots.len()
            );
        };
        let session = module.open_ro_session(*slot).map_err(call_failed("C_OpenSession"))?;
        let auth_pin = AuthPin::new(pin.expose().to_owned().into());
        if let Err(error) = session.login(UserType::User, Some(&auth_pin)) {
            if matches!(error, Error::Pkcs11(RvError::PinIncorrect | RvError::PinLocked, _)) {
                refused.remember(pin).map_err(|error| {
                    anyhow!(
                        "the token refused the PIN, and this can't be recorded, so correct the PIN \
                         file before you try again: {error}"
                    )
                })?;
            }
            return Err(call_failed("C_Login")(error));
        }
        refused.forget();
        let private = find_only_object(&session, key_label, ObjectClass::PRIVATE_KEY, "private")?;
        let handle = find_only_object(&session, key_label, ObjectClass::PUBLIC_KEY, "public")?;
        let public = read_public_key(&session, handle)
            .map_err(call_failed("C_GetAttributeValue"))?
            .ok_or_else(|| {
                anyhow!("the key `{key_label}` can't approve: use an Ed25519 or P-256 key")
            })?;
        Ok(Self { session, private, public, _module: module })
    }

    /// Returns the public key, in the form used by the governance configuration.
    pub const fn public(&self) -> &EnrolledKey {
        &self.public
    }

    /// Signs an approval message, and verifies the token's signature.
    pub fn sign(&self, approval_message: &str) -> Result<Bytes> {
        let text = approval_message.as_bytes();
        let signed = match &self.public {
            EnrolledKey::Ed25519 { .. } => {
                let scheme = EddsaParams::new(EddsaSignatureScheme::Ed25519);
                self.session.sign(&Mechanism::Eddsa(scheme), self.private, text)
            }
            // Hash here, because not every token supports CKM_ECDSA_SHA256.
            EnrolledKey::P256 { .. } | EnrolledKey::WebAuthn { .. } => {
                self.session.sign(&Mechanism::Ecdsa, self.private, &Sha256::digest(text))
            }
        };
        let signature = Bytes(signed.map_err(call_failed("C_Sign"))?);
        let evidence = VoteEvidence::Signature { signature: signature.clone() };
        ensure!(
            self.public.verify(approval_message, &evidence),
            "the token produced an invalid signature: check the token and its library"
        );
        Ok(signature)
    }
}

fn find_only_object(
    session: &Session,
    label: &str,
    class: ObjectClass,
    name: &'static str,
) -> Result<ObjectHandle> {
    let template = [Attribute::Class(class), Attribute::Label(label.as_bytes().to_vec())];
    let handles = session.find_objects(&template).map_err(call_failed("C_FindObjects"))?;
    match handles.as_slice() {
        [handle] => Ok(*handle),
        several => bail!(
            "{} {name} keys in the token have the label `{label}`: exactly one must have it",
            several.len()
        ),
    }
}

/// Reads a public key. Returns `None` unless it is a valid Ed25519 or P-256 key.
fn read_public_key(session: &Session, handle: ObjectHandle) -> Result<Option<EnrolledKey>, Error> {
    let wanted = [AttributeType::KeyType, AttributeType::EcParams, AttributeType::EcPoint];
    let mut kind = None;
    let mut curve = Vec::new();
    let mut point = Vec::new();
    for attribute in session.get_attributes(handle, &wanted)? {
        if let Attribute::KeyType(key_type) = attribute {
            kind = Some(key_type);
        } else if let Attribute::EcParams(der) = attribute {
            curve = der;
        } else if let Attribute::EcPoint(der) = attribute {
            point = der;
        }
    }
    let Some(bytes) = unwrap_octet_string(&point) else { return Ok(None) };
    let key = if kind == Some(KeyType::EC_EDWARDS) {
        (bytes.len() == 32).then(|| EnrolledKey::Ed25519 { key: Bytes(bytes.to_vec()) })
    } else if kind == Some(KeyType::EC) && curve == P256 {
        p256::PublicKey::from_sec1_bytes(bytes).ok().map(|key| {
            let point = key.to_encoded_point(true);
            EnrolledKey::P256 { key: Bytes(point.as_bytes().to_vec()) }
        })
    } else {
        None
    };
    Ok(key.filter(|key| key.check().is_ok()))
}

/// Extracts the point from `CKA_EC_POINT`. That is a DER OCTET STRING (PKCS#11 2.40), but some
/// tokens return an Edwards key's point bare. For both curves, the length fits in one byte.
fn unwrap_octet_string(der: &[u8]) -> Option<&[u8]> {
    if der.len() == 32 {
        return Some(der);
    }
    let (&[tag, length], point) = der.split_first_chunk::<2>()?;
    (tag == 0x04 && usize::from(length) == point.len()).then_some(point)
}

#[cfg(test)]
mod tests {
    use std::{
        env, fs,
        path::{Path, PathBuf},
        process::Command,
    };

    use super::*;

    const HOME: &str = "STRONGROOM_TEST_TOKEN_KEY_HOME";
    const MODULE: &str = "/usr/lib/softhsm/libsofthsm2.so";
    /// The DER encoding of the printable string `edwards25519` (PKCS#11 3.0 §6.3.15).
    const EDWARDS: [u8; 14] = *b"\x13\x0cedwards25519";
    const TEXT: &str = "Strongroom approval message, version 1\n\nI agree.\n";

    /// Runs `body` in a child process with a fresh SoftHSM token, because a process can open only
    /// one. The child reruns the test, so `name` must be the name of the calling test.
    fn with_token(name: &str, body: impl FnOnce()) {
        if env::var_os(HOME).is_some() {
            body();
            return;
        }
        let home = tempfile::tempdir().unwrap();
        let configuration = home.path().join("softhsm2.conf");
        let tokens = home.path().join("tokens");
        fs::create_dir(&tokens).unwrap();
        fs::write(&configuration, format!("directories.tokendir = {}\n", tokens.display()))
            .unwrap();
        let made = Command::new("softhsm2-util")
            .args(["--init-token", "--free", "--label", "approvers"])
            .args(["--so-pin", "654321", "--pin", "123456"])
            .env("SOFTHSM2_CONF", &configuration)
            .output()
            .expect("softhsm2-util must be installed (Debian: softhsm2)");
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        let ran = Command::new(env::current_exe().unwrap())
            .args([
                &format!("approvals::hsm_key::tests::{name}"),
                "--exact",
                "--include-ignored",
                "--nocapture",
            ])
            .env("SOFTHSM2_CONF", &configuration)
            .env(HOME, home.path())
            .output()
            .unwrap();
        let printed = String::from_utf8_lossy(&ran.stdout);
        assert!(ran.status.success(), "{printed}\n{}", String::from_utf8_lossy(&ran.stderr));
        assert!(printed.contains("1 passed"), "no test is called {name}");
    }

    /// Generates a key pair in the token, as its owner would with the vendor's tool.
    fn generate(label: &str, mechanism: &Mechanism<'_>, curve: &[u8]) {
        let module = Pkcs11::new(MODULE).unwrap();
        module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)).unwrap();
        let slot = module.get_slots_with_initialized_token().unwrap()[0];
        let session = module.open_rw_session(slot).unwrap();
        session.login(UserType::User, Some(&AuthPin::new("123456".to_owned().into()))).unwrap();
        let common = [Attribute::Token(true), Attribute::Label(label.as_bytes().to_vec())];
        let public = [Attribute::Verify(true), Attribute::EcParams(curve.to_vec())];
        let private = [Attribute::Private(true), Attribute::Sensitive(true), Attribute::Sign(true)];
        session
            .generate_key_pair(
                mechanism,
                &[common.as_slice(), &public].concat(),
                &[common.as_slice(), &private].concat(),
            )
            .unwrap();
        drop(session);
        module.finalize().unwrap();
    }

    fn open(token: &str, key: &str, pin: &str) -> Result<HsmApprovalKey> {
        let place = Pkcs11KeyConfig {
            module: MODULE.into(),
            token_label: token.to_owned(),
            key_label: key.to_owned(),
            pin_file: PathBuf::new(),
        };
        let pin_file = tempfile::NamedTempFile::new().unwrap();
        fs::write(pin_file.path(), format!("{pin}\n")).unwrap();
        let pin = strongroom_secrets::read_secret_text(pin_file.path()).unwrap();
        HsmApprovalKey::open(&place, &pin, &RefusedPin::new(record(), "approvers"))
    }

    /// Returns the path of the file that records a refused PIN.
    fn record() -> PathBuf {
        Path::new(&env::var_os(HOME).unwrap()).join("refused-pin")
    }

    /// Resets the user PIN, as the token's security officer.
    fn reset_pin(pin: &str) {
        let module = Pkcs11::new(MODULE).unwrap();
        // The library may be initialized already.
        let _ = module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK));
        let slot = module.get_slots_with_initialized_token().unwrap()[0];
        let session = module.open_rw_session(slot).unwrap();
        session.login(UserType::So, Some(&AuthPin::new("654321".to_owned().into()))).unwrap();
        session.init_pin(&AuthPin::new(pin.to_owned().into())).unwrap();
        drop(session);
        module.finalize().unwrap();
    }

    fn signs(key: &HsmApprovalKey) {
        let signature = key.sign(TEXT).unwrap();
        let evidence = VoteEvidence::Signature { signature };
        assert!(key.public().verify(TEXT, &evidence));
        assert!(!key.public().verify("another text", &evidence));
    }

    #[test]
    #[ignore = "needs softhsm"]
    fn a_token_signs_with_p256() {
        with_token("a_token_signs_with_p256", || {
            generate("ann", &Mechanism::EccKeyPairGen, &P256);
            let key = open("approvers", "ann", "123456").unwrap();
            assert!(matches!(key.public(), EnrolledKey::P256 { .. }));
            signs(&key);
        });
    }

    #[test]
    #[ignore = "needs softhsm"]
    fn a_token_signs_with_ed25519() {
        with_token("a_token_signs_with_ed25519", || {
            generate("ann", &Mechanism::EccEdwardsKeyPairGen, &EDWARDS);
            let key = open("approvers", "ann", "123456").unwrap();
            assert!(matches!(key.public(), EnrolledKey::Ed25519 { .. }));
            signs(&key);
        });
    }

    #[test]
    #[ignore = "needs softhsm"]
    fn a_key_on_another_curve_is_refused() {
        with_token("a_key_on_another_curve_is_refused", || {
            let secp256k1 = [0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x0a];
            generate("ann", &Mechanism::EccKeyPairGen, &secp256k1);
            let error = open("approvers", "ann", "123456").err().unwrap();
            assert!(error.to_string().contains("can't approve"), "{error}");
        });
    }

    #[test]
    #[ignore = "needs softhsm"]
    fn a_missing_token_is_reported() {
        with_token("a_missing_token_is_reported", || {
            generate("ann", &Mechanism::EccKeyPairGen, &P256);
            let error = open("others", "ann", "123456").err().unwrap();
            assert!(!error.to_string().contains("123456"), "{error}");
            assert!(error.to_string().contains("0 tokens have"), "{error}");
        });
    }

    #[test]
    #[ignore = "needs softhsm"]
    fn a_missing_key_is_reported() {
        with_token("a_missing_key_is_reported", || {
            generate("ann", &Mechanism::EccKeyPairGen, &P256);
            let error = open("approvers", "ben", "123456").err().unwrap();
            assert!(!error.to_string().contains("123456"), "{error}");
            assert!(error.to_string().contains("0 private keys"), "{error}");
        });
    }

    #[test]
    #[ignore = "needs softhsm"]
    fn a_refused_pin_is_reported_and_not_tried_again() {
        with_token("a_refused_pin_is_reported_and_not_tried_again", || {
            generate("ann", &Mechanism::EccKeyPairGen, &P256);
            let error = open("approvers", "ann", "000000").err().unwrap();
            assert!(!error.to_string().contains("000000"), "{error}");
            assert!(error.to_string().contains("failed at C_Login"), "{error}");
            // SoftHSM never locks, and would now accept this PIN, so the error proves that it
            // wasn't tried.
            reset_pin("000000");
            let error = open("approvers", "ann", "000000").err().unwrap();
            assert!(error.to_string().contains("refused this PIN before"), "{error}");
            fs::remove_file(record()).unwrap();
            signs(&open("approvers", "ann", "000000").unwrap());
        });
    }
}
