//! Verifies that a key is confined to the HSM: generated there, never extractable, and limited to a
//! single purpose.
//!
//! The check runs whenever a signing or wrapping key is looked up. It relies on the PKCS#11
//! attributes that the HSM reports, not on those that were requested at generation. A [`Waiver`]
//! exempts a key from specific checks.

use cryptoki::{
    object::{Attribute, AttributeType, ObjectHandle},
    session::Session,
};
use strongroom_domain::key::{Waiver, Waivers};
use uuid::Uuid;

use super::{HsmError, error::AttemptError, keys::attributes};

/// The usage attributes that a single-purpose key must and must not have.
pub(super) struct Purpose {
    required: &'static [Requirement],
    /// These may be absent, because HSMs omit attributes that don't apply to a key type.
    forbidden: &'static [Requirement],
}

/// An attribute, its required value, the waiver that exempts a key from it if there is one, and
/// the error message if it has a different value.
type Requirement = (AttributeType, bool, Option<Waiver>, &'static str);

const ORIGIN: Option<Waiver> = Some(Waiver::UnprovenOrigin);
const EXPORT: Option<Waiver> = Some(Waiver::ExportableUnderWrap);
const USAGE: Option<Waiver> = Some(Waiver::MultiPurpose);

/// Together these show that the key has never been exposed outside an HSM. An attribute that the
/// HSM doesn't report fails the check.
const REQUIRED_FOR_ALL: [Requirement; 6] = [
    (AttributeType::Private, true, None, "CKA_PRIVATE is not set: the key needs no login"),
    (AttributeType::Sensitive, true, None, "CKA_SENSITIVE is not set"),
    (AttributeType::Extractable, false, EXPORT, "CKA_EXTRACTABLE is set"),
    (AttributeType::AlwaysSensitive, true, ORIGIN, "CKA_ALWAYS_SENSITIVE is not set"),
    (AttributeType::NeverExtractable, true, ORIGIN, "CKA_NEVER_EXTRACTABLE is not set"),
    (AttributeType::Local, true, ORIGIN, "CKA_LOCAL is not set"),
];

/// A private signing key. `CKA_SIGN_RECOVER` is tolerated, because some HSMs set it on every key
/// and it only permits another form of signing.
pub(super) const SIGNING: Purpose = Purpose {
    required: &[(AttributeType::Sign, true, None, "CKA_SIGN is not set: it can't sign")],
    forbidden: &[
        (AttributeType::Decrypt, false, USAGE, "CKA_DECRYPT is set"),
        (AttributeType::Unwrap, false, None, "CKA_UNWRAP is set: it may only sign"),
        (AttributeType::Derive, false, USAGE, "CKA_DERIVE is set"),
    ],
};

/// A symmetric key that encrypts key shares at rest. No second purpose can be waived, because
/// deriving from such a key reveals it, and wrapping with it reveals other keys.
pub(super) const WRAPPING: Purpose = Purpose {
    required: &[
        (AttributeType::Encrypt, true, None, "CKA_ENCRYPT is not set: it can't encrypt"),
        (AttributeType::Decrypt, true, None, "CKA_DECRYPT is not set: it can't decrypt"),
    ],
    forbidden: &[
        (AttributeType::Sign, false, None, "CKA_SIGN is set: it may only encrypt"),
        (AttributeType::Verify, false, None, "CKA_VERIFY is set: it may only encrypt"),
        (AttributeType::Derive, false, None, "CKA_DERIVE is set: it may only encrypt"),
        (AttributeType::Wrap, false, None, "CKA_WRAP is set: it may only encrypt"),
        (AttributeType::Unwrap, false, None, "CKA_UNWRAP is set: it may only encrypt"),
    ],
};

/// Fails if the key was not generated in an HSM, could have been extracted, or can be used for
/// anything but `purpose`, unless `waivers` allow that.
pub(super) fn check_attributes(
    session: &Session,
    handle: ObjectHandle,
    id: Uuid,
    purpose: &Purpose,
    waivers: &Waivers,
) -> Result<(), AttemptError> {
    let required = || REQUIRED_FOR_ALL.iter().chain(purpose.required);
    let kinds: Vec<_> = required().chain(purpose.forbidden).map(|(kind, ..)| *kind).collect();
    let attributes = attributes(session, handle, &kinds)?;
    let value = |kind: AttributeType| {
        let attribute = attributes.iter().find(|attribute| attribute.attribute_type() == kind);
        attribute.and_then(flag)
    };
    let missing = required().filter(|(kind, wanted, ..)| value(*kind) != Some(*wanted));
    let surplus =
        purpose.forbidden.iter().filter(|(kind, wanted, ..)| value(*kind) == Some(!*wanted));
    let mut needed = Waivers::new();
    let mut findings = Vec::new();
    for (_, _, waiver, what) in missing.chain(surplus) {
        let waiver = waiver.ok_or(HsmError::KeyUnfit { id, what })?;
        if !covers(waivers, waiver) {
            findings.push(*what);
            if !covers(&needed, waiver) {
                needed.insert(waiver);
            }
        }
    }
    if needed.is_empty() {
        return Ok(());
    }
    Err(HsmError::NeedsWaivers { id, what: findings.join(", "), waivers: needed }.into())
}

/// Returns whether `waivers` include or imply `waiver`. An exportable key is also exempt from
/// proving its origin, because a key restored from a backup can't prove it.
fn covers(waivers: &Waivers, waiver: Waiver) -> bool {
    waivers.contains(&waiver)
        || (waiver == Waiver::UnprovenOrigin && waivers.contains(&Waiver::ExportableUnderWrap))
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
