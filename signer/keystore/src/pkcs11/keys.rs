//! Finds and generates signing keys in an HSM, within a PKCS#11 session that [`super::HsmToken`]
//! provides.
//!
//! Keys are identified by a UUID in `CKA_ID`. PKCS#11 doesn't require that to be unique, so a
//! lookup that finds several keys fails closed.

use cryptoki::{
    context::Pkcs11,
    object::{Attribute, AttributeType, KeyType, ObjectClass, ObjectHandle},
    session::Session,
    slot::Slot,
    types::Ulong,
};
use strongroom_chains::DevicePublicKey;
use strongroom_domain::{Bytes, key::Protocol};
use uuid::Uuid;

use super::{
    HsmError, HsmKey, KeyKind,
    confinement::{SIGNING, check_attributes},
    error::AttemptError,
    key::RSA_BITS,
};

/// The public exponent 65537.
const F4: [u8; 3] = [0x01, 0x00, 0x01];

/// Finds the only private key with this ID, and checks its type and attributes.
pub(super) fn private_key(
    session: &Session,
    id: Uuid,
    kind: KeyKind,
) -> Result<ObjectHandle, AttemptError> {
    let handle = only(session, id, ObjectClass::PRIVATE_KEY)?;
    check_type(session, handle, id, kind.key_type())?;
    check_attributes(session, handle, id, &SIGNING)?;
    Ok(handle)
}

/// Finds and decodes the only public key with this ID. A suitable private key must exist too.
pub(super) fn public_key(
    session: &Session,
    id: Uuid,
    kind: KeyKind,
) -> Result<HsmKey, AttemptError> {
    private_key(session, id, kind)?;
    let handle = only(session, id, ObjectClass::PUBLIC_KEY)?;
    check_type(session, handle, id, kind.key_type())?;
    let unfit = |what| AttemptError::Final(HsmError::KeyUnfit { id, what });
    let public = if let Some(curve) = kind.curve() {
        let parameters =
            attributes(session, handle, &[AttributeType::EcParams, AttributeType::EcPoint])?;
        if !parameters.contains(&Attribute::EcParams(curve.to_vec())) {
            return Err(unfit("the key is on another curve"));
        }
        let point = parameters.iter().find_map(|attribute| {
            if let Attribute::EcPoint(der) = attribute { Some(der.as_slice()) } else { None }
        });
        point
            .and_then(|der| decode_point(kind, der))
            .ok_or_else(|| unfit("the key's CKA_EC_POINT is malformed"))
    } else {
        let wanted = [AttributeType::PublicExponent, AttributeType::Modulus];
        rsa_public_key(&attributes(session, handle, &wanted)?)
            .ok_or_else(|| unfit("the key is not an RSA key with 2048 bits and exponent 65537"))
    }?;
    Ok(HsmKey { id, public })
}

/// Generates a key pair in the HSM. Both halves get `id` as their `CKA_ID`.
pub(super) fn generate(
    module: &Pkcs11,
    slot: Slot,
    kind: KeyKind,
    id: Uuid,
    label: &str,
) -> Result<HsmKey, AttemptError> {
    let session = module.open_rw_session(slot).map_err(AttemptError::call("C_OpenSession"))?;
    check_id_is_free(&session, id)?;
    let common = [
        Attribute::Token(true),
        Attribute::Id(id.as_bytes().to_vec()),
        Attribute::Label(label.as_bytes().to_vec()),
    ];
    let mut public = vec![Attribute::Private(false), Attribute::Verify(true)];
    let mut private = vec![
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
        Attribute::Sign(true),
        Attribute::Derive(false),
        Attribute::Decrypt(false),
        Attribute::Unwrap(false),
    ];
    if let Some(curve) = kind.curve() {
        public.push(Attribute::EcParams(curve.to_vec()));
    } else {
        public.push(Attribute::ModulusBits(Ulong::from(RSA_BITS)));
        public.push(Attribute::PublicExponent(F4.to_vec()));
        public.extend([Attribute::Encrypt(false), Attribute::Wrap(false)]);
        // Some HSMs also allow RSA keys to sign with message recovery, which we don't need.
        private.push(Attribute::SignRecover(false));
    }
    let template = |own: Vec<Attribute>| [common.as_slice(), &own].concat();
    session
        .generate_key_pair(&kind.generation(), &template(public), &template(private))
        .map_err(AttemptError::call("C_GenerateKeyPair"))?;
    public_key(&session, id, kind)
}

/// Fails if any object has this ID, because HSMs don't enforce uniqueness themselves.
pub(super) fn check_id_is_free(session: &Session, id: Uuid) -> Result<(), AttemptError> {
    let present = session
        .find_objects(&[Attribute::Id(id.as_bytes().to_vec())])
        .map_err(AttemptError::call("C_FindObjects"))?;
    if present.is_empty() { Ok(()) } else { Err(HsmError::KeyExists { id }.into()) }
}

/// Finds the object of this class with this ID, and fails unless there is exactly one.
pub(super) fn only(
    session: &Session,
    id: Uuid,
    class: ObjectClass,
) -> Result<ObjectHandle, AttemptError> {
    let template = [Attribute::Class(class), Attribute::Id(id.as_bytes().to_vec())];
    let objects = session.find_objects(&template).map_err(AttemptError::call("C_FindObjects"))?;
    match objects.as_slice() {
        [] => Err(AttemptError::Absent),
        [only] => Ok(*only),
        several => Err(HsmError::SeveralKeys { id, count: several.len() }.into()),
    }
}

pub(super) fn check_type(
    session: &Session,
    handle: ObjectHandle,
    id: Uuid,
    wanted: KeyType,
) -> Result<(), AttemptError> {
    let key_type = attributes(session, handle, &[AttributeType::KeyType])?;
    if key_type == [Attribute::KeyType(wanted)] {
        return Ok(());
    }
    Err(HsmError::KeyUnfit { id, what: "the key has another type" }.into())
}

pub(super) fn attributes(
    session: &Session,
    handle: ObjectHandle,
    kinds: &[AttributeType],
) -> Result<Vec<Attribute>, AttemptError> {
    session.get_attributes(handle, kinds).map_err(AttemptError::call("C_GetAttributeValue"))
}

/// Decodes `CKA_EC_POINT`: a DER OCTET STRING that holds the point, in SEC 1 form for ECDSA or RFC
/// 8032 form for Ed25519 (PKCS#11 mechanisms 2.40, section 2.3.3, and 3.0, section 2.3.5). For
/// both, the DER length fits in one byte.
pub(super) fn decode_point(kind: KeyKind, der: &[u8]) -> Option<DevicePublicKey> {
    let (&[tag, length], point) = der.split_first_chunk::<2>()?;
    if tag != 0x04 || usize::from(length) != point.len() {
        return None;
    }
    match kind {
        KeyKind::Secp256k1 => {
            let key = bitcoin::secp256k1::PublicKey::from_slice(point).ok()?;
            Some(DevicePublicKey::Secp256k1(key.serialize()))
        }
        KeyKind::P256 => {
            let key = p256::EncodedPoint::from_bytes(point).ok()?.compress();
            DevicePublicKey::parse(Protocol::Pkcs11P256, &Bytes(key.as_bytes().to_vec())).ok()
        }
        KeyKind::Ed25519 => {
            DevicePublicKey::parse(Protocol::Pkcs11Ed25519, &Bytes(point.to_vec())).ok()
        }
        KeyKind::Rsa2048 => None,
    }
}

fn rsa_public_key(attributes: &[Attribute]) -> Option<DevicePublicKey> {
    let without_leading_zeros =
        |bytes: &[u8]| -> Vec<u8> { bytes.iter().copied().skip_while(|byte| *byte == 0).collect() };
    // The library returns attributes in the order in which they were requested.
    let [Attribute::PublicExponent(exponent), Attribute::Modulus(modulus)] = attributes else {
        return None;
    };
    if without_leading_zeros(exponent) != F4 {
        return None;
    }
    DevicePublicKey::rsa(without_leading_zeros(modulus).try_into().ok()?)
}
