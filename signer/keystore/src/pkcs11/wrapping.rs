//! Encrypts (*seals*) key shares at rest with a *wrapping key*: an AES-256 key that never leaves
//! the HSM.
//!
//! [`super::HsmToken`] calls these functions with a PKCS#11 session. The cipher is AES-GCM (NIST SP
//! 800-38D), and each ciphertext is bound to its key, to this purpose and to the caller's
//! associated data.

use cryptoki::{
    error::{Error, RvError},
    mechanism::{
        Mechanism, MessageParam,
        aead::{GcmMessageParams, GcmParams, GeneratorFunction},
    },
    object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle},
    session::Session,
    types::Ulong,
};
use rand::{RngCore, rngs::OsRng};
use strongroom_domain::key::{Waiver, Waivers};
use strongroom_secrets::Secret;
use uuid::Uuid;

use super::{
    HsmError, WrappingKey,
    confinement::{WRAPPING, check_attributes},
    error::{AttemptError, code},
    generation::{discard, is_rejected_template},
    keys::{attributes, check_type, only},
};

/// Each format byte, with the length of its nonce. Sealed data is
/// `format ‖ key ID ‖ nonce ‖ ciphertext ‖ tag`.
const FORMATS: [(u8, usize); 2] = [(1, NONCE_BYTES), (2, LONG_NONCE_BYTES)];
const NONCE_BYTES: usize = 12;
const LONG_NONCE_BYTES: usize = 16;
const GCM: &str = "CKM_AES_GCM";
const TAG_BYTES: usize = 16;
const TAG_BITS: u64 = 128;
const KEY_BYTES: u64 = 32;

/// Finds and checks the only wrapping key with this label.
pub(super) fn find(
    session: &Session,
    label: &str,
    waivers: &Waivers,
) -> Result<WrappingKey, AttemptError> {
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
    let id = id.ok_or_else(|| HsmError::WrappingKeyIdInvalid { label: label.to_owned() })?;
    let key = WrappingKey { id, waivers: waivers.clone() };
    handle_of(session, &key)?;
    Ok(key)
}

/// Finds the only secret key with this ID, and checks its type, attributes and length.
pub(super) fn handle_of(
    session: &Session,
    key: &WrappingKey,
) -> Result<ObjectHandle, AttemptError> {
    let id = key.id;
    let handle = only(session, id, ObjectClass::SECRET_KEY)?;
    check_type(session, handle, id, KeyType::AES)?;
    check_attributes(session, handle, id, &WRAPPING, &key.waivers)?;
    let length = attributes(session, handle, &[AttributeType::ValueLen])?;
    if length == [Attribute::ValueLen(Ulong::from(KEY_BYTES))] {
        return Ok(handle);
    }
    Err(HsmError::KeyUnfit { id, what: "the key is not an AES key with 256 bits" }.into())
}

/// Generates a wrapping key in a read-write session, and destroys it again unless it can seal. The
/// label must be unused.
pub(super) fn generate(
    session: &Session,
    label: &str,
    waivers: &Waivers,
) -> Result<WrappingKey, AttemptError> {
    if !secret_keys_labeled(session, label)?.is_empty() {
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
        Attribute::Extractable(waivers.contains(&Waiver::ExportableUnderWrap)),
        Attribute::Encrypt(true),
        Attribute::Decrypt(true),
        Attribute::Wrap(false),
        Attribute::Unwrap(false),
        Attribute::Sign(false),
        Attribute::Verify(false),
        Attribute::Derive(false),
    ];
    let handle = session.generate_key(&Mechanism::AesKeyGen, &template).map_err(|error| {
        let mechanism = "CKM_AES_KEY_GEN with 256 bits";
        if is_rejected_template(&error) {
            return HsmError::Unsupported { mechanism, code: code(&error) }.into();
        }
        AttemptError::using(mechanism, "C_GenerateKey")(error)
    })?;
    // The cipher comes first, because no waiver helps if the HSM lacks it.
    seal(session, handle, id, b"self-test", &Secret::new(vec![0; 32]))
        .and_then(|_| find(session, label, waivers))
        .inspect_err(|_| discard(session, &[handle]))
}

/// Destroys all secret keys with this label, in a read-write session.
pub(super) fn destroy(session: &Session, label: &str) -> Result<(), AttemptError> {
    for handle in secret_keys_labeled(session, label)? {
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
    let Encrypted { format, nonce, ciphertext } =
        encrypt(session, handle, &authenticated_data(id, aad), secret.expose())?;
    let sealed = [&[format], id.as_bytes().as_slice(), &nonce, &ciphertext].concat();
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
    let (key_id, nonce, ciphertext) = split(sealed).ok_or_else(wrong)?;
    if key_id != id {
        return Err(HsmError::SealedWithOtherKey { id, other: key_id }.into());
    }
    if ciphertext.len() < TAG_BYTES {
        return Err(wrong());
    }
    match decrypt(session, handle, nonce, &authenticated_data(id, aad), ciphertext) {
        Ok(opened) => Ok(opened),
        Err(error) if may_be_forged(&error) && key_works(session, handle, id)? => Err(wrong()),
        Err(error) => Err(AttemptError::call("C_Decrypt")(error)),
    }
}

/// Splits sealed data into the key ID, the nonce and the ciphertext.
fn split(sealed: &[u8]) -> Option<(Uuid, &[u8], &[u8])> {
    let (format, rest) = sealed.split_first()?;
    let (_, nonce_bytes) = FORMATS.into_iter().find(|(known, _)| known == format)?;
    let (id, rest) = rest.split_first_chunk::<16>()?;
    let (nonce, ciphertext) = rest.split_at_checked(nonce_bytes)?;
    Some((Uuid::from_bytes(*id), nonce, ciphertext))
}

/// A ciphertext with its tag, and the nonce that the HSM really used.
struct Encrypted {
    format: u8,
    nonce: Vec<u8>,
    ciphertext: Vec<u8>,
}

/// Who chooses the GCM nonce. An HSM in FIPS mode refuses ours.
#[derive(Clone, Copy)]
enum NonceSource {
    /// We do, at random, which is safe for up to 2^32 encryptions (NIST SP 800-38D, section 8.3).
    Caller,
    /// The HSM overwrites a zeroed nonce, like AWS CloudHSM.
    Overwritten,
    /// The HSM takes an empty nonce, and appends its own to the ciphertext, like Luna.
    Appended,
}

/// Encrypts with the first source of nonces that works on this HSM.
fn encrypt(
    session: &Session,
    handle: ObjectHandle,
    authenticated: &[u8],
    plaintext: &[u8],
) -> Result<Encrypted, AttemptError> {
    let failed = |error| AttemptError::using(GCM, "C_Encrypt")(error);
    let unusable = || HsmError::Unsupported { mechanism: GCM, code: "no usable nonce".to_owned() };
    let mut failures = Vec::new();
    for source in [NonceSource::Caller, NonceSource::Overwritten, NonceSource::Appended] {
        match has_fresh_nonces(session, handle, source) {
            Ok(true) => {
                let encrypted = encrypt_with(session, handle, source, authenticated, plaintext);
                return Ok(encrypted.map_err(failed)?.ok_or_else(unusable)?);
            }
            Ok(false) => {}
            // The vendors don't document the code with which they refuse a nonce.
            Err(error) => failures.push(failed(error)),
        }
    }
    // Any fault may have hit the one source that works, so it outranks a refusal.
    let failure = failures.into_iter().min_by_key(|error| matches!(error, AttemptError::Final(_)));
    Err(failure.unwrap_or_else(|| unusable().into()))
}

/// Returns `true` if two encryptions get different nonces and ciphertexts. The message is constant,
/// so an HSM that keeps the zeroed nonce never uses it for two different messages.
fn has_fresh_nonces(
    session: &Session,
    handle: ObjectHandle,
    source: NonceSource,
) -> Result<bool, Error> {
    let probe = || encrypt_with(session, handle, source, b"strongroom/nonce-probe/v1", &[0; 16]);
    let pair = probe()?.zip(probe()?);
    Ok(pair.is_some_and(|(one, two)| one.nonce != two.nonce && one.ciphertext != two.ciphertext))
}

/// Returns `None` if the HSM's response has no usable nonce.
fn encrypt_with(
    session: &Session,
    handle: ObjectHandle,
    source: NonceSource,
    authenticated: &[u8],
    plaintext: &[u8],
) -> Result<Option<Encrypted>, Error> {
    // Clearing keeps the allocation, so even an empty nonce has a valid address.
    let mut nonce = vec![0; NONCE_BYTES];
    match source {
        NonceSource::Caller => OsRng.fill_bytes(&mut nonce),
        NonceSource::Overwritten => {}
        NonceSource::Appended => nonce.clear(),
    }
    let gcm = GcmParams::new(&mut nonce, authenticated, Ulong::from(TAG_BITS))?;
    match session.encrypt(&Mechanism::AesGcm(gcm), handle, plaintext) {
        Err(Error::Pkcs11(RvError::BufferTooSmall, _)) => {
            encrypt_message(session, handle, authenticated, plaintext)
        }
        output => Ok(Encrypted::new(&nonce, &output?, plaintext.len())),
    }
}

/// Encrypts through the message interface of PKCS#11 3.0, which returns the tag separately. NSS
/// needs this, because the length that its `C_Encrypt` announces leaves no room for the tag.
fn encrypt_message(
    session: &Session,
    handle: ObjectHandle,
    authenticated: &[u8],
    plaintext: &[u8],
) -> Result<Option<Encrypted>, Error> {
    let mut nonce = [0; NONCE_BYTES];
    OsRng.fill_bytes(&mut nonce);
    let mut tag = [0; TAG_BYTES];
    let gcm = GcmMessageParams::new(
        &mut nonce,
        Ulong::from(0_u64),
        GeneratorFunction::NoGenerate,
        &mut tag,
    )?;
    session.message_encrypt_init(&Mechanism::AesGcmMessage(gcm), handle)?;
    let output =
        session.encrypt_message(&MessageParam::AesGcmMessage(gcm), authenticated, plaintext);
    session.message_encrypt_final()?;
    Ok(Encrypted::new(&nonce, &[output?.as_slice(), &tag].concat(), plaintext.len()))
}

impl Encrypted {
    /// Takes the nonce from the end of `output` if one is appended, and otherwise from the
    /// parameters as the HSM left them. Rejects an all-zero nonce, which the HSM didn't replace,
    /// because GCM loses its security if a nonce is used twice.
    fn new(parameter: &[u8], output: &[u8], plaintext_bytes: usize) -> Option<Self> {
        let (ciphertext, appended) =
            output.split_at_checked(plaintext_bytes.checked_add(TAG_BYTES)?)?;
        let nonce = if appended.is_empty() { parameter } else { appended };
        let (format, _) = FORMATS.into_iter().find(|(_, bytes)| *bytes == nonce.len())?;
        let is_set = nonce.iter().any(|byte| *byte != 0);
        is_set.then(|| Self { format, nonce: nonce.to_vec(), ciphertext: ciphertext.to_vec() })
    }
}

fn decrypt(
    session: &Session,
    handle: ObjectHandle,
    nonce: &[u8],
    authenticated: &[u8],
    ciphertext: &[u8],
) -> Result<Secret, Error> {
    let mut nonce = nonce.to_vec();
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
    let Encrypted { nonce, ciphertext, .. } = encrypt(session, handle, &authenticated, &[0; 16])?;
    Ok(decrypt(session, handle, &nonce, &authenticated, &ciphertext).is_ok())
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
