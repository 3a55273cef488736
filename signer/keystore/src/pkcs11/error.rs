//! The errors of a token. A call can fail just because the login or a key's handle is stale. So an
//! attempt returns an [`AttemptError`], which says whether a new connection may help. Callers of the
//! token get a [`HsmError`].

use std::path::PathBuf;

use cryptoki::error::{Error, RvError};
use strongroom_secrets::SecretFileError;
use thiserror::Error as ThisError;
use uuid::Uuid;

#[derive(Debug, ThisError)]
pub enum HsmError {
    #[error(transparent)]
    PinFile(#[from] SecretFileError),
    #[error("can't load the PKCS#11 module {}: {what}", path.display())]
    Module { path: PathBuf, what: String },
    #[error("a process can only use one token: run a signer for each token")]
    SecondToken,
    #[error("no token has the label \"{label}\": there are {labels:?}")]
    NoToken { label: String, labels: Vec<String> },
    #[error("{count} tokens have the label \"{label}\": add the serial number")]
    SeveralTokens { label: String, count: usize },
    /// Never tried again, because a few more attempts lock the token.
    #[error(
        "the token refused the PIN, and no further attempt is made: write the right PIN into its \
         file. If the \
         signer's log says PinLocked, unlock the token first"
    )]
    PinRefused,
    /// Unavailable: unplugged, unreachable or broken. Try again later.
    #[error("the token \"{label}\" is unavailable: {what}")]
    Unavailable { label: String, what: String },
    /// The key was deleted, or another token has the same label.
    #[error("the token has no private key with the id {id}: restore it, or retire the key")]
    KeyMissing { id: Uuid },
    /// `CKA_ID` need not be unique.
    #[error("the token has {count} keys with the id {id}: remove all except the right one")]
    SeveralKeys { id: Uuid, count: usize },
    #[error("the token already has a key with the id {id}")]
    KeyExists { id: Uuid },
    #[error("the token's key {id} can't be used: {what}")]
    KeyUnfit { id: Uuid, what: &'static str },
    #[error(
        "the token has no AES key with the label \"{label}\": create it with `strongroom-signer \
         wrapping-key`"
    )]
    NoWrappingKey { label: String },
    #[error(
        "the token has {count} secret keys with the label \"{label}\": remove all except the right \
         one"
    )]
    SeveralWrappingKeys { label: String, count: usize },
    #[error("the token already has a secret key with the label \"{label}\"")]
    WrappingKeyExists { label: String },
    #[error(
        "the data was not encrypted with the token's key {id} for this purpose, or it was changed"
    )]
    Unopened { id: Uuid },
    #[error("the data was encrypted with the key {other}, but the token's key is {id}")]
    SealedByOther { id: Uuid, other: Uuid },
    #[error("the token returned an invalid signature of the key {id}")]
    WrongSignature { id: Uuid },
    #[error("{step} failed: {code}")]
    Device { step: &'static str, code: String },
}

/// Why one attempt failed. The caller decides whether another attempt makes sense.
pub(super) enum AttemptError {
    /// Another attempt would fail too.
    Final(HsmError),
    /// The search found no key.
    Absent,
    /// There is no connection.
    Down,
    /// There is no connection, because the token refused the PIN.
    PinRefused,
    /// A call of the library failed. With `lost`, a new connection may help.
    Call { step: &'static str, code: String, lost: bool },
}

impl AttemptError {
    /// Converts an error of the library, for `map_err`.
    pub(super) fn call(step: &'static str) -> impl FnOnce(Error) -> Self {
        move |error| Self::Call { step, code: code(&error), lost: may_be_lost(&error) }
    }

    /// Converts the error of the last attempt.
    pub(super) fn into_error(self, id: Uuid, label: &str) -> HsmError {
        let unavailable = |what| HsmError::Unavailable { label: label.to_owned(), what };
        match self {
            Self::Final(error) => error,
            Self::Absent => HsmError::KeyMissing { id },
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

/// The name of the return code, because the library's own texts are long.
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

/// Codes that may mean a stale handle, session, login or token. A deleted key gives the same codes
/// as a lost token, so the connection is checked afterwards.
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
