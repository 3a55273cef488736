//! Errors of requests to Vault. They contain no token and nothing that Vault decrypted.

use std::path::PathBuf;

use serde::Deserialize;
use strongroom_secrets::SecretFileError;
use thiserror::Error;

/// The longest part of Vault's own error text that is shown, in characters.
const MAX_ERROR: usize = 160;

/// Why a request to Vault failed. Repeating it is always safe.
#[derive(Debug, Error)]
pub enum VaultError {
    #[error("cannot use {} as Vault's certificate authority: {what}", path.display())]
    Authority { path: PathBuf, what: String },
    /// The combination of address and certificate authority is wrong.
    #[error("{0}")]
    Settings(&'static str),
    #[error("cannot create a client for Vault: {0}")]
    Client(String),
    #[error("Vault's token: {0}")]
    TokenFile(#[from] SecretFileError),
    #[error(
        "the file {} contains no Vault token: expected one line of letters, digits, dots and dashes",
        .0.display()
    )]
    TokenForm(PathBuf),
    /// Vault doesn't respond, is sealed, is a standby, or is overloaded.
    #[error("Vault at {address} can't be used now: {what}")]
    Unavailable { address: String, what: String },
    /// The token lacks the right, or has expired.
    #[error(
        "Vault at {address} does not let this token use \"{key}\" ({what}): give it the policy of \
         docs/operate/at-rest.md, or renew it"
    )]
    Denied { address: String, key: String, what: String },
    #[error("Vault at {address} has no key \"{key}\": create it as docs/operate/at-rest.md says")]
    Missing { address: String, key: String },
    /// The key exists, but has an unsafe or wrong type or setting.
    #[error("the Vault key \"{key}\" can't be used: {what}")]
    Unsuitable { key: String, what: &'static str },
    /// Vault refused the request, for example because another key encrypted the data.
    #[error("Vault refused the request with the key \"{key}\": {what}")]
    Refused { key: String, what: String },
    #[error("the response from {address} is not one that Vault gives: check the address")]
    InvalidResponse { address: String },
    #[error("the signature that Vault made with the key \"{key}\" is not valid")]
    WrongSignature { key: String },
}

/// The body of a response with an error.
#[derive(Deserialize)]
struct Reasons {
    errors: Vec<String>,
}

impl VaultError {
    /// Vault refused a request. Classifies the refusal by what the caller can do about it.
    pub(crate) fn refused(status: u16, body: &[u8], address: String, key: String) -> Self {
        let Ok(Reasons { errors }) = serde_json::from_slice(body) else {
            return Self::Unavailable { address, what: format!("status {status}") };
        };
        let what = joined(&errors);
        match status {
            404 => Self::Missing { address, key },
            400 if what.contains("key not found") => Self::Missing { address, key },
            400 => Self::Refused { key, what },
            403 => Self::Denied { address, key, what },
            _ => Self::Unavailable { address, what: format!("status {status}, {what}") },
        }
    }

    /// No whole response came. The library's errors contain no value of a request's headers.
    pub(crate) fn no_response(error: &ureq::Error, address: String) -> Self {
        let what = short(&error.to_string());
        if matches!(error, ureq::Error::Http(_)) {
            Self::Client(what)
        } else {
            Self::Unavailable { address, what }
        }
    }
}

/// Joins Vault's error texts.
fn joined(errors: &[String]) -> String {
    let text = errors.iter().map(|error| error.trim()).collect::<Vec<_>>().join("; ");
    if text.is_empty() { "no reason given".to_owned() } else { short(&text) }
}

/// Shortens a text of another program, and escapes control characters.
fn short(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").escape_debug().take(MAX_ERROR).collect()
}
