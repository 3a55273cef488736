//! Verifies that a key is confined to the HSM: generated there, never extractable, and limited to a
//! single purpose.
//!
//! The check runs whenever a signing or wrapping key is looked up. It relies on the PKCS#11
//! attributes that the HSM reports, not on those that were requested at generation.

use cryptoki::{
    object::{Attribute, AttributeType, ObjectHandle},
    session::Session,
};
use uuid::Uuid;

use super::{HsmError, error::AttemptError, keys::attributes};

/// The usage attributes that a single-purpose key must and must not have.
pub(super) struct Purpose {
    required: &'static [Requirement],
    /// These may be absent, because HSMs omit attributes that don't apply to a key type.
    forbidden: &'static [Requirement],
}

/// An attribute, its required value, and the error message if it has a different one.
type Requirement = (AttributeType, bool, &'static str);

/// Together these show that the key has never been exposed outside an HSM. An attribute that the
/// HSM doesn't report fails the check.
const REQUIRED_FOR_ALL: [Requirement; 6] = [
    (AttributeType::Private, true, "CKA_PRIVATE is not set: the key needs no login"),
    (AttributeType::Sensitive, true, "CKA_SENSITIVE is not set"),
    (AttributeType::Extractable, false, "CKA_EXTRACTABLE is set"),
    (AttributeType::AlwaysSensitive, true, "CKA_ALWAYS_SENSITIVE is not set"),
    (AttributeType::NeverExtractable, true, "CKA_NEVER_EXTRACTABLE is not set"),
    (AttributeType::Local, true, "CKA_LOCAL is not set: the key was not generated in an HSM"),
];

/// A private signing key. `CKA_SIGN_RECOVER` is tolerated, because some HSMs set it on every key
/// and it only permits another form of signing.
pub(super) const SIGNING: Purpose = Purpose {
    required: &[(AttributeType::Sign, true, "CKA_SIGN is not set: it can't sign")],
    forbidden: &[
        (AttributeType::Decrypt, false, "CKA_DECRYPT is set: a key must have only one purpose"),
        (AttributeType::Unwrap, false, "CKA_UNWRAP is set: a key must have only one purpose"),
        (AttributeType::Derive, false, "CKA_DERIVE is set: a key must have only one purpose"),
    ],
};

/// A symmetric key that encrypts key shares at rest.
pub(super) const WRAPPING: Purpose = Purpose {
    required: &[
        (AttributeType::Encrypt, true, "CKA_ENCRYPT is not set: it can't encrypt"),
        (AttributeType::Decrypt, true, "CKA_DECRYPT is not set: it can't decrypt"),
    ],
    forbidden: &[
        (AttributeType::Sign, false, "CKA_SIGN is set: a key must have only one purpose"),
        (AttributeType::Verify, false, "CKA_VERIFY is set: a key must have only one purpose"),
        (AttributeType::Derive, false, "CKA_DERIVE is set: a key must have only one purpose"),
        (AttributeType::Wrap, false, "CKA_WRAP is set: a key must have only one purpose"),
        (AttributeType::Unwrap, false, "CKA_UNWRAP is set: a key must have only one purpose"),
    ],
};

/// Fails if the key was not generated in an HSM, could have been extracted, or can be used for
/// anything but `purpose`.
pub(super) fn check_attributes(
    session: &Session,
    handle: ObjectHandle,
    id: Uuid,
    purpose: &Purpose,
) -> Result<(), AttemptError> {
    let required = || REQUIRED_FOR_ALL.iter().chain(purpose.required);
    let all_requirements = || required().chain(purpose.forbidden);
    let kinds: Vec<_> = all_requirements().map(|(kind, _, _)| *kind).collect();
    let attributes = attributes(session, handle, &kinds)?;
    let value = |kind: AttributeType| {
        let attribute = attributes.iter().find(|attribute| attribute.attribute_type() == kind);
        attribute.and_then(flag)
    };
    let missing = required().find(|(kind, wanted, _)| value(*kind) != Some(*wanted));
    let surplus = purpose.forbidden.iter().find(|(kind, wanted, _)| value(*kind) == Some(!*wanted));
    match missing.or(surplus) {
        Some((_, _, what)) => Err(HsmError::KeyUnfit { id, what }.into()),
        None => Ok(()),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the library's attributes; ours are listed")]
const fn flag(attribute: &Attribute) -> Option<bool> {
    match attribute {
        Attribute::Private(set)
        | Attribute::Sensitive(set)
        | Attribute::Extractable(set)
        | Attribute::AlwaysSensitive(set)
        | Attribute::NeverExtractable(set)
        | Attribute::Local(set)
        | Attribute::Sign(set)
        | Attribute::Verify(set)
        | Attribute::Encrypt(set)
        | Attribute::Decrypt(set)
        | Attribute::Wrap(set)
        | Attribute::Unwrap(set)
        | Attribute::Derive(set) => Some(*set),
        _ => None,
    }
}
