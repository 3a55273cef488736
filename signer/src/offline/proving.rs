//! The message of a proof of possession, as a file for a cosigner. It is computed again from its fields,
//! and must be equal. So the cosigner can't sign another text.

use std::str::FromStr;

use strongroom_chains::bitcoin::multisig::Descriptor;
use strongroom_domain::{Bytes, KeyId, LogId, approval_message};

use crate::Failure;

/// The error for any other text.
const NOT_A_MESSAGE: &str = "this is not the message of a proof of possession: use the unchanged file \
                               from `strongroom key proof export`";

/// A message that was checked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ProofOfPossessionMessage {
    pub key: KeyId,
    /// The epoch of the key's shares.
    pub epoch: u32,
    pub descriptor: Descriptor,
    pub message: String,
}

impl FromStr for ProofOfPossessionMessage {
    type Err = Failure;

    fn from_str(text: &str) -> Result<Self, Failure> {
        let log: LogId = field(text, "Log:")?;
        let key = field(text, "Key:")?;
        let epoch = field(text, "Shares:")?;
        let public =
            hex::decode(field::<String>(text, "Public key:")?).map_err(|_| NOT_A_MESSAGE)?;
        let message =
            approval_message::proof_of_possession(log, key, epoch, &Bytes(public.clone()));
        // An editor may have changed the last line break.
        if message.trim_end() != text.trim_end() {
            return Err(NOT_A_MESSAGE.into());
        }
        let descriptor =
            String::from_utf8(public).map_err(|_| NOT_A_MESSAGE)?.parse().map_err(|error| {
                format!("the public key in the message is not a descriptor: {error}")
            })?;
        Ok(Self { key, epoch, descriptor, message })
    }
}

fn field<T: FromStr>(text: &str, name: &str) -> Result<T, &'static str> {
    let line = text.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.trim().parse().ok()).ok_or(NOT_A_MESSAGE)
}
