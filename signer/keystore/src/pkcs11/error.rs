//! HSM errors, and the classification of PKCS#11 return codes.
//!
//! A call can fail merely because its login or key handle is stale. A single attempt therefore
//! returns an [`AttemptError`], which indicates whether reconnecting may help. Once retries are
//! exhausted, the caller gets an [`HsmError`].

use std::path::PathBuf;

use cryptoki::error::{Error, RvError};
use strongroom_domain::key::{Waiver, Waivers};
use strongroom_secrets::SecretFileError;
use thiserror::Error as ThisError;
use uuid::Uuid;

/// The reason why an HSM operation failed.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, ThisError)]
pub enum HsmError {
    /// The PIN file could not be read.
    #[error(transparent)]
    PinFile(#[from] SecretFileError),
    /// The vendor's PKCS#11 library could not be loaded.
    #[error("can't load the PKCS#11 module {}: {what}", path.display())]
    Module { path: PathBuf, what: String },
    /// This process already has an HSM open.
    #[error("a process can only use one PKCS#11 token: run a separate signer for each")]
    SecondToken,
    /// No PKCS#11 token matches the configured label and serial number.
    #[error("no token has the label \"{label}\": there are {labels:?}")]
    NoToken { label: String, labels: Vec<String> },
    /// Several PKCS#11 tokens match the configured label.
    #[error("{count} tokens have the label \"{label}\": add the serial number")]
    SeveralTokens { label: String, count: usize },
    /// The HSM rejected the PIN. That PIN is never retried, because a few more attempts would lock
    /// the HSM.
    #[error(
        "the HSM refused the PIN, and no further attempt is made: write the correct PIN to the \
        PIN file. If the signer's log shows PinLocked, unlock the HSM first"
    )]
    PinRefused,
    /// The HSM is unplugged, unreachable or faulty. Retry later.
    #[error("the HSM \"{label}\" is unavailable: {what}")]
    Unavailable { label: String, what: String },
    /// The key was deleted, or this is a different HSM with the same label.
    #[error("the HSM has no private key with the id {id}: restore it, or retire the key")]
    KeyMissing { id: Uuid },
    /// Several keys have this ID, which is possible because PKCS#11 doesn't require `CKA_ID` to be
    /// unique.
    #[error("the HSM has {count} keys with the id {id}: remove all except the right one")]
    SeveralKeys { id: Uuid, count: usize },
    /// A key can't be generated, because its ID is already in use.
    #[error("the HSM already has a key with the id {id}")]
    KeyExists { id: Uuid },
    /// The key has the wrong type or unsafe attributes, or failed a self-test.
    #[error("the HSM's key {id} can't be used: {what}")]
    KeyUnfit { id: Uuid, what: &'static str },
    /// The key lacks guarantees, as `what` describes, and would be usable with `waivers`.
    #[error(
        "the HSM's key {id} can't be used: {what}. It needs waivers: {}. A wallet's key gets them \
         in its request, and a sealing key in `sealing_waivers` of [hsm]",
        Waiver::list(waivers)
    )]
    NeedsWaivers { id: Uuid, what: String, waivers: Waivers },
    /// The HSM works, but lacks `mechanism` or rejects its parameters, with the return code `code`.
    #[error(
        "the HSM doesn't support {mechanism} ({code}): `strongroom-signer hsm check` lists what \
         it supports"
    )]
    Unsupported { mechanism: &'static str, code: String },
    /// No wrapping key has this label.
    #[error(
        "the HSM has no AES key with the label \"{label}\": create it with `strongroom-signer \
         hsm create-wrapping-key`"
    )]
    NoWrappingKey { label: String },
    /// Several secret keys have this label.
    #[error(
        "the HSM has {count} secret keys with the label \"{label}\": remove all except the right \
         one"
    )]
    SeveralWrappingKeys { label: String, count: usize },
    /// The secret key with this label has a `CKA_ID` that isn't a UUID, so another tool created it.
    #[error(
        "the HSM's key \"{label}\" can't be used: its CKA_ID is not a UUID. Create a key with \
         another label, with `strongroom-signer hsm create-wrapping-key`"
    )]
    WrappingKeyIdInvalid { label: String },
    /// A wrapping key can't be generated, because its label is already in use.
    #[error("the HSM already has a secret key with the label \"{label}\"")]
    WrappingKeyExists { label: String },
    /// The ciphertext is malformed or failed authentication, although the HSM works.
    #[error(
        "the data was not encrypted with the HSM's key {id} for this purpose, or it was changed"
    )]
    DecryptionFailed { id: Uuid },
    /// The ciphertext's header names the wrapping key `other` instead of `id`.
    #[error("the data was encrypted with the key {other}, but the HSM's key is {id}")]
    SealedWithOtherKey { id: Uuid, other: Uuid },
    /// The HSM's signature doesn't verify against the public key.
    #[error("the HSM returned an invalid signature for the key {id}")]
    WrongSignature { id: Uuid },
    /// The PKCS#11 function `step` failed with the return code `code`.
    #[error("{step} failed: {code}")]
    Device { step: &'static str, code: String },
}

/// What a call looks up in the HSM, so that an error can name it.
#[derive(Clone, Copy)]
pub(super) enum CallTarget<'a> {
    /// The key with this `CKA_ID`.
    Key(Uuid),
    /// The wrapping key with this label.
    WrappingKey(&'a str),
    /// No key, only the PKCS#11 token itself.
    Token,
}

/// The reason why a single attempt failed. The caller decides whether to retry.
pub(super) enum AttemptError {
    /// Reconnecting won't help.
    Final(HsmError),
    /// The key lookup found nothing.
    Absent,
    /// There is no connection.
    Down,
    /// There is no connection, because the HSM refused the PIN.
    PinRefused,
    /// A PKCS#11 call failed. If `lost` is set, reconnecting may help.
    Call { step: &'static str, code: String, lost: bool },
}

impl AttemptError {
    /// Returns a `map_err` adapter for errors from the PKCS#11 function `step`.
    pub(super) fn call(step: &'static str) -> impl FnOnce(Error) -> Self {
        move |error| Self::Call { step, code: code(&error), lost: may_be_lost(&error) }
    }

    /// Like [`Self::call`], for a function that runs `mechanism`, which the HSM may lack.
    pub(super) fn using(mechanism: &'static str, step: &'static str) -> impl FnOnce(Error) -> Self {
        use RvError::{
            CurveNotSupported, FunctionNotSupported, MechanismInvalid, MechanismParamInvalid,
        };
        move |error| {
            if let Error::Pkcs11(
                CurveNotSupported | FunctionNotSupported | MechanismInvalid | MechanismParamInvalid,
                _,
            ) = error
            {
                HsmError::Unsupported { mechanism, code: code(&error) }.into()
            } else {
                Self::call(step)(error)
            }
        }
    }

    /// Converts the final attempt's error for the caller. `label` identifies the HSM.
    pub(super) fn into_error(self, target: CallTarget<'_>, label: &str) -> HsmError {
        let unavailable = |what| HsmError::Unavailable { label: label.to_owned(), what };
        match self {
            Self::Final(error) => error,
            Self::Absent => match target {
                CallTarget::Key(id) => HsmError::KeyMissing { id },
                CallTarget::WrappingKey(label) => {
                    HsmError::NoWrappingKey { label: label.to_owned() }
                }
                CallTarget::Token => unavailable("its token is missing".into()),
            },
            Self::PinRefused => HsmError::PinRefused,
            Self::Down => unavailable("there is no connection to it".into()),
            Self::Call { step, code, lost: true } => unavailable(format!("{step} failed: {code}")),
            Self::Call { step, code, lost: false } => HsmError::Device { step, code },
        }
    }
}

impl From<HsmError> for AttemptError {
    fn from(error: HsmError) -> Self {
        Self::Final(error)
    }
}

/// Returns just the name of the return code, because cryptoki's own messages are long.
pub(super) fn code(error: &Error) -> String {
    if let Error::Pkcs11(code, _) = error { format!("{code:?}") } else { error.to_string() }
}

pub(super) fn is_refused_pin(error: &Error) -> bool {
    use RvError::{PinExpired, PinIncorrect, PinInvalid, PinLenRange, PinLocked};
    matches!(
        error,
        Error::Pkcs11(PinIncorrect | PinLocked | PinInvalid | PinExpired | PinLenRange, _)
    )
}

/// Returns `true` for codes that may indicate a stale handle, session or login, or a lost device. A
/// deleted key yields the same codes as a lost device, so the connection is checked afterward.
fn may_be_lost(error: &Error) -> bool {
    let Error::Pkcs11(code, _) = error else { return false };
    matches!(
        code,
        RvError::CryptokiNotInitialized
            | RvError::DeviceError
            | RvError::DeviceRemoved
            | RvError::FunctionFailed
            | RvError::GeneralError
            | RvError::KeyHandleInvalid
            | RvError::ObjectHandleInvalid
            | RvError::OperationActive
            | RvError::SessionClosed
            | RvError::SessionHandleInvalid
            | RvError::SlotIdInvalid
            | RvError::TokenNotPresent
            | RvError::TokenNotRecognized
            | RvError::UserNotLoggedIn
    )
}
