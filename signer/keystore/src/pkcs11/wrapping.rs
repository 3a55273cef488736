//! Encrypts (*seals*) key shares at rest with a *wrapping key*: an AES-256 key that never leaves
//! the HSM.
//!
//! [`super::HsmToken`] calls these functions with a PKCS#11 session. The cipher is AES-GCM (NIST SP
//! 800-38D), and each ciphertext is bound to its key, to this purpose and to the caller's
//! associated data.

use cryptoki::{
    context::Pkcs11,
    error::{Error, RvError},
    mechanism::{Mechanism, aead::GcmParams},
    object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle},
    session::Session,
    slot::Slot,
    types::Ulong,
};
use rand::{RngCore, rngs::OsRng};
use strongroom_secrets::Secret;
use uuid::Uuid;

use super::{
    HsmError, WrappingKey,
    confinement::{WRAPPING, check_attributes},
    error::AttemptError,
    keys::{attributes, check_type, only},
};

/// The format version. Sealed data is `FORMAT ‖ key ID ‖ nonce ‖ ciphertext ‖ tag`.
const FORMAT: u8 = 1;
const NONCE_BYTES: usize = 12;
const TAG_BYTES: usize = 16;
const TAG_BITS: u64 = 128;
const KEY_BYTES: u64 = 32;

/// Finds and checks the only wrapping key with this label.
pub(super) fn find(session: &Session, label: &str) -> Result<WrappingKey, AttemptError> {
    let handles = secret_keys_labeled(session, label)?;
    let handle = match handles.as_slice() {
        [] => {
            return Err(AttemptError::Absent);
        }
        [only] => *only,
        several => {
            let label = label.to_owned();
            let count = several.len();
            return Err(HsmError::SeveralWrappingKeys { label, count }.into());
        }
    };
    let id = match attributes(session, handle, &[AttributeType::Id])?.as_slice() {
        [Attribute::Id(bytes)] => Uuid::from_slice(bytes).ok(),
        _ => None,
    };
    let what = "the key's CKA_ID is not a UUID";
    let id = id.ok_or(HsmError::KeyUnfit { id: Uuid::nil(), what })?;
    handle_of(session, id)?;
    Ok(WrappingKey { id })
}

/// Finds the only secret key with this ID, and checks its type, attributes and length.
pub(super) fn handle_of(session: &Session, id: Uuid) -> Result<ObjectHandle, AttemptError> {
    let handle = only(session, id, ObjectClass::SECRET_KEY)?;
    check_type(session, handle, id, KeyType::AES)?;
    check_attributes(session, handle, id, &WRAPPING)?;
    let length = attributes(session, handle, &[AttributeType::ValueLen])?;
    if length == [Attribute::ValueLen(Ulong::from(KEY_BYTES))] {
        return Ok(handle);
    }
    Err(HsmError::KeyUnfit { id, what: "the key is not an AES key with 256 bits" }.into())
}

/// Generates a wrapping key. The label must be unused.
pub(super) fn generate(
    module: &Pkcs11,
    slot: Slot,
    label: &str,
) -> Result<WrappingKey, AttemptError> {
    let session = module.open_rw_session(slot).map_err(AttemptError::call("C_OpenSession"))?;
    if !secret_keys_labeled(&session, label)?.is_empty() {
        return Err(HsmError::WrappingKeyExists { label: label.to_owned() }.into());
    }
    let id = Uuid::new_v4();
    let template = [
        Attribute::Token(true),
        Attribute::Id(id.as_bytes().to_vec()),
        Attribute::Label(label.as_bytes().to_vec()),
        Attribute::ValueLen(Ulong::from(KEY_BYTES)),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        Attribute::Encrypt(true),
        Attribute::Decrypt(true),
        Attribute::Wrap(false),
        Attribute::Unwrap(false),
        Attribute::Sign(false),
        Attribute::Verify(false),
        Attribute::Derive(false),
    ];
    session
        .generate_key(&Mechanism::AesKeyGen, &template)
        .map_err(AttemptError::call("C_GenerateKey"))?;
    find(&session, label)
}

/// Destroys all secret keys with this label.
pub(super) fn destroy(module: &Pkcs11, slot: Slot, label: &str) -> Result<(), AttemptError> {
    let session = module.open_rw_session(slot).map_err(AttemptError::call("C_OpenSession"))?;
    for handle in secret_keys_labeled(&session, label)? {
        session.destroy_object(handle).map_err(AttemptError::call("C_DestroyObject"))?;
    }
    Ok(())
}

/// Encrypts a secret and verifies that the result decrypts, because a faulty HSM would otherwise
/// lose the share.
pub(super) fn seal(
    session: &Session,
    handle: ObjectHandle,
    id: Uuid,
    aad: &[u8],
    secret: &Secret,
) -> Result<Vec<u8>, AttemptError> {
    let (nonce, ciphertext) =
        encrypt(session, handle, &authenticated_data(id, aad), secret.expose())?;
    let sealed = [&[FORMAT], id.as_bytes().as_slice(), &nonce, &ciphertext].concat();
    if open(session, handle, id, aad, &sealed)? == *secret {
        return Ok(sealed);
    }
    Err(HsmError::KeyUnfit { id, what: "it doesn't decrypt what it has encrypted" }.into())
}

/// Decrypts the output of [`seal`] for the same associated data.
pub(super) fn open(
    session: &Session,
    handle: ObjectHandle,
    id: Uuid,
    aad: &[u8],
    sealed: &[u8],
) -> Result<Secret, AttemptError> {
    let wrong = || AttemptError::Final(HsmError::DecryptionFailed { id });
    let (key_id, rest) = split_key_id(sealed).ok_or_else(wrong)?;
    if key_id != id {
        return Err(HsmError::SealedWithOtherKey { id, other: key_id }.into());
    }
    let (nonce, ciphertext) = rest.split_first_chunk::<NONCE_BYTES>().ok_or_else(wrong)?;
    if ciphertext.len() < TAG_BYTES {
        return Err(wrong());
    }
    match decrypt(session, handle, *nonce, &authenticated_data(id, aad), ciphertext) {
        Ok(opened) => Ok(opened),
        Err(error) if may_be_forged(&error) && key_works(session, handle, id)? => Err(wrong()),
        Err(error) => Err(AttemptError::call("C_Decrypt")(error)),
    }
}

/// Checks the format byte, and returns the key ID and the bytes after it.
fn split_key_id(sealed: &[u8]) -> Option<(Uuid, &[u8])> {
    let (format, rest) = sealed.split_first()?;
    let (id, rest) = rest.split_first_chunk::<16>()?;
    (*format == FORMAT).then(|| (Uuid::from_bytes(*id), rest))
}

/// Returns the nonce and the ciphertext.
fn encrypt(
    session: &Session,
    handle: ObjectHandle,
    authenticated: &[u8],
    plaintext: &[u8],
) -> Result<([u8; NONCE_BYTES], Vec<u8>), AttemptError> {
    let mut nonce = [0; NONCE_BYTES];
    // Generated here, because only some HSMs generate nonces. Random nonces are safe for up to 2^32
    // encryptions (NIST SP 800-38D, section 8.3).
    OsRng.fill_bytes(&mut nonce);
    // cryptoki borrows the nonce mutably, so pass a copy and return the original.
    let mut nonce_copy = nonce;
    let ciphertext = GcmParams::new(&mut nonce_copy, authenticated, Ulong::from(TAG_BITS))
        .and_then(|gcm| session.encrypt(&Mechanism::AesGcm(gcm), handle, plaintext));
    Ok((nonce, ciphertext.map_err(AttemptError::call("C_Encrypt"))?))
}

fn decrypt(
    session: &Session,
    handle: ObjectHandle,
    mut nonce: [u8; NONCE_BYTES],
    authenticated: &[u8],
    ciphertext: &[u8],
) -> Result<Secret, Error> {
    let mechanism =
        Mechanism::AesGcm(GcmParams::new(&mut nonce, authenticated, Ulong::from(TAG_BITS))?);
    session.decrypt(&mechanism, handle, ciphertext).map(Secret::new)
}

/// Returns `true` if `error` may be an authentication failure. HSMs report those with various
/// codes, including generic ones.
const fn may_be_forged(error: &Error) -> bool {
    use RvError::{EncryptedDataInvalid, EncryptedDataLenRange, FunctionFailed, GeneralError};
    let Error::Pkcs11(code, _) = error else { return false };
    matches!(code, GeneralError | FunctionFailed | EncryptedDataInvalid | EncryptedDataLenRange)
}

/// Tests the key with a round trip. If that works, a failed decryption was caused by the data
/// rather than the connection.
fn key_works(session: &Session, handle: ObjectHandle, id: Uuid) -> Result<bool, AttemptError> {
    let authenticated = authenticated_data(id, b"whether the key works");
    let (nonce, ciphertext) = encrypt(session, handle, &authenticated, &[0; 16])?;
    Ok(decrypt(session, handle, nonce, &authenticated, &ciphertext).is_ok())
}

fn secret_keys_labeled(session: &Session, label: &str) -> Result<Vec<ObjectHandle>, AttemptError> {
    let template =
        [Attribute::Class(ObjectClass::SECRET_KEY), Attribute::Label(label.as_bytes().to_vec())];
    session.find_objects(&template).map_err(AttemptError::call("C_FindObjects"))
}

/// Builds the GCM associated data: a domain separator, the key ID and the caller's context.
fn authenticated_data(id: Uuid, aad: &[u8]) -> Vec<u8> {
    [b"strongroom/token-sealed/v1\0".as_slice(), id.as_bytes(), aad].concat()
}
