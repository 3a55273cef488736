//! Generates signing keys, with whichever of several equivalent templates the HSM accepts.
//!
//! The templates differ only in the public key's attributes, so no variant weakens the private key.
//! A key that turns out to be unusable is destroyed before any caller has learned its public key.

use cryptoki::{
    error::{Error, RvError},
    object::{Attribute, ObjectHandle},
    session::Session,
    types::Ulong,
};
use strongroom_domain::key::{Waiver, Waivers};
use uuid::Uuid;

use super::{
    HsmError, HsmKey, KeyKind, SELF_TEST_CHALLENGE,
    error::{AttemptError, code},
    key::RSA_BITS,
    keys::{self, F4},
    possession_digest,
};

/// The handles of a public and a private key.
type Pair = (ObjectHandle, ObjectHandle);

/// Generates a key pair in a read-write session, checks it, and tests it with a signature. Both
/// halves get `id` as their `CKA_ID`.
pub(super) fn generate(
    session: &Session,
    kind: KeyKind,
    id: Uuid,
    label: &str,
    waivers: &Waivers,
) -> Result<HsmKey, AttemptError> {
    keys::check_id_is_free(session, id)?;
    let common = [
        Attribute::Token(true),
        Attribute::Id(id.as_bytes().to_vec()),
        Attribute::Label(label.as_bytes().to_vec()),
    ];
    let pair = generate_pair(session, kind, &common, waivers)
        .map_err(|error| classify(session, kind, error))?;
    let tested = keys::public_key(session, id, kind, waivers).and_then(|key| {
        keys::sign(session, pair.1, &key, &possession_digest(id, &SELF_TEST_CHALLENGE))?;
        Ok(key)
    });
    tested.inspect_err(|_| discard(session, &[pair.1, pair.0]))
}

/// Destroys objects that were just generated. It takes handles rather than an ID, so that it can't
/// hit an older key.
pub(super) fn discard(session: &Session, handles: &[ObjectHandle]) {
    for handle in handles {
        match session.destroy_object(*handle) {
            // Some HSMs store a pair as one object.
            Ok(()) | Err(Error::Pkcs11(RvError::ObjectHandleInvalid, _)) => {}
            Err(error) => tracing::warn!(code = code(&error), "an unused key remains in the HSM"),
        }
    }
}

/// Tries each template until one is accepted. It stops at any error other than a rejected template,
/// after which a key might exist.
fn generate_pair(
    session: &Session,
    kind: KeyKind,
    common: &[Attribute],
    waivers: &Waivers,
) -> Result<Pair, Error> {
    let private = [
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(waivers.contains(&Waiver::ExportableUnderWrap)),
        Attribute::Sign(true),
        Attribute::Derive(false),
        Attribute::Decrypt(false),
        Attribute::Unwrap(false),
    ];
    let private = [common, &private].concat();
    let mut generated = Err(Error::NotSupported);
    for public in public_templates(kind) {
        let public = [common, &public].concat();
        generated = session.generate_key_pair(&kind.generation(), &public, &private);
        if !generated.as_ref().is_err_and(is_rejected_template) {
            break;
        }
    }
    generated
}

/// Lists the templates for the public key. AWS CloudHSM requires `CKA_PRIVATE` on it, and YubiHSM 2
/// forbids that.
fn public_templates(kind: KeyKind) -> Vec<Vec<Attribute>> {
    let shapes = if kind == KeyKind::Rsa2048 {
        vec![vec![
            Attribute::ModulusBits(Ulong::from(RSA_BITS)),
            Attribute::PublicExponent(F4.to_vec()),
            Attribute::Encrypt(false),
            Attribute::Wrap(false),
        ]]
    } else {
        kind.curves().iter().map(|curve| vec![Attribute::EcParams(curve.to_vec())]).collect()
    };
    let templates = [false, true].into_iter().flat_map(|is_private| {
        let flags = [Attribute::Private(is_private), Attribute::Verify(true)];
        shapes.iter().map(move |shape| [shape.as_slice(), &flags].concat())
    });
    templates.collect()
}

/// Returns `true` if the HSM refused the template's contents, and therefore created nothing.
pub(super) const fn is_rejected_template(error: &Error) -> bool {
    matches!(
        error,
        Error::Pkcs11(
            RvError::AttributeReadOnly
                | RvError::AttributeTypeInvalid
                | RvError::AttributeValueInvalid
                | RvError::CurveNotSupported
                | RvError::DomainParamsInvalid
                | RvError::KeySizeRange
                | RvError::TemplateIncomplete
                | RvError::TemplateInconsistent,
            _
        )
    )
}

/// Distinguishes a kind of key that the HSM lacks from a fault.
fn classify(session: &Session, kind: KeyKind, error: Error) -> AttemptError {
    let mechanism = kind.generation_name();
    let is_vague = matches!(
        error,
        Error::Pkcs11(RvError::DeviceError | RvError::FunctionFailed | RvError::GeneralError, _)
    );
    if is_rejected_template(&error) || (is_vague && fails_on_a_working_hsm(session, kind)) {
        return HsmError::Unsupported { mechanism, code: code(&error) }.into();
    }
    AttemptError::using(mechanism, "C_GenerateKeyPair")(error)
}

/// Returns `true` if the HSM generates a P-256 key, but then fails again at this kind. That tells a
/// missing curve from a fault on Kryoptic (a software token), which reports both with the same
/// code. The test uses session keys, so that a full HSM doesn't look like a missing curve.
fn fails_on_a_working_hsm(session: &Session, kind: KeyKind) -> bool {
    let works = |kind| {
        let pair = generate_pair(session, kind, &[Attribute::Token(false)], &Waivers::new());
        pair.map(|(public, private)| discard(session, &[private, public])).is_ok()
    };
    kind != KeyKind::P256 && works(KeyKind::P256) && !works(kind)
}
