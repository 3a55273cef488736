//! Parses the proof-of-possession message that a standalone cosigner receives as a file.
//!
//! Signing this message shows that the cosigner holds its key. The parser rebuilds the message from
//! its fields and requires it to match the file, so the cosigner can't be tricked into signing any
//! other text.

use std::str::FromStr;

use strongroom_chains::bitcoin::multisig::Descriptor;
use strongroom_domain::{Bytes, KeyId, LogId, approval_message};

use crate::BoxError;

/// The error for any text that isn't such a message.
#[derive(Debug, thiserror::Error)]
#[error(
    "this is not the message of a proof of possession: use the unchanged file from \
     `strongroom key proof export`"
)]
struct NotAProofMessage;

/// A validated proof-of-possession message for a multisig key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProofOfPossessionMessage {
    /// The multisig key to prove.
    pub key: KeyId,
    /// The key's epoch, from the message's `Shares:` line.
    pub epoch: u32,
    /// The wallet's descriptor, which the message gives as the public key.
    pub descriptor: Descriptor,
    /// The exact text to sign.
    pub message: String,
}

impl FromStr for ProofOfPossessionMessage {
    type Err = BoxError;

    fn from_str(text: &str) -> Result<Self, BoxError> {
        let log: LogId = field(text, "Log:")?;
        let key = field(text, "Key:")?;
        let epoch = field(text, "Shares:")?;
        let public =
            hex::decode(field::<String>(text, "Public key:")?).map_err(|_| NotAProofMessage)?;
        let message =
            approval_message::proof_of_possession(log, key, epoch, &Bytes(public.clone()));
        // An editor may have changed the trailing newline.
        if message.trim_end() != text.trim_end() {
            return Err(NotAProofMessage.into());
        }
        let descriptor =
            String::from_utf8(public).map_err(|_| NotAProofMessage)?.parse().map_err(|error| {
                format!("the public key in the message is not a descriptor: {error}")
            })?;
        Ok(Self { key, epoch, descriptor, message })
    }
}

/// Parses the value on the first line that starts with `name`.
fn field<T: FromStr>(text: &str, name: &str) -> Result<T, NotAProofMessage> {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.trim().parse().ok()).ok_or(NotAProofMessage)
}
