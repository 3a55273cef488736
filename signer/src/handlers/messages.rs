//! Encrypts and decrypts the private messages of protocol rounds. A message can only be decrypted
//! by its receiver, and for the same round and session.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};
use strongroom_domain::{
    Bytes, ErrorCode, SignerId,
    key::Protocol,
    protocol::{PrivateMessage, SessionPurpose},
};
use strongroom_secrets::Secret;
use uuid::Uuid;

use super::{Signer, SignerRequestError, refuse, unavailable};
use crate::{sealing::MessageContext, threshold::ByParticipant};

const DOMAIN: &[u8] = b"strongroom/work-session/v1\0";

/// The session that messages belong to.
pub(super) struct SessionContext<'a> {
    pub(super) work: SessionPurpose,
    /// Chosen by the server for signing. A ceremony has its broadcasts of round 1 here.
    pub(super) session: &'a Bytes,
    pub(super) protocol: Protocol,
    /// The participants of the key, by number.
    pub(super) participants: &'a BTreeMap<u16, SignerId>,
}

/// A unique id for a session. The first byte is different for each kind of work, so a
/// message for one kind can't be used in another.
pub(super) fn unique_session_id(work: SessionPurpose, session: &Bytes) -> [u8; 32] {
    let mut hash = Sha256::new_with_prefix(DOMAIN);
    match work {
        SessionPurpose::Ceremony { key } => {
            hash.update([1]);
            hash.update(key.0.as_bytes());
        }
        SessionPurpose::Change { key, epoch } => {
            hash.update([2]);
            hash.update(key.0.as_bytes());
            hash.update(epoch.to_be_bytes());
        }
        SessionPurpose::Proof { key, epoch } => {
            hash.update([3]);
            hash.update(key.0.as_bytes());
            hash.update(epoch.to_be_bytes());
        }
        SessionPurpose::Attempt { transfer, attempt } => {
            hash.update([4]);
            hash.update(transfer.0.as_bytes());
            hash.update(attempt.to_be_bytes());
        }
        SessionPurpose::Reserves { key, epoch } => {
            hash.update([5]);
            hash.update(key.0.as_bytes());
            hash.update(epoch.to_be_bytes());
        }
    }
    hash.update(session.as_slice());
    hash.finalize().into()
}

impl SessionContext<'_> {
    /// A signer's number, if it is a participant.
    pub(super) fn number(&self, signer: SignerId) -> Option<u16> {
        self.participants
            .iter()
            .find(|(_, participant)| **participant == signer)
            .map(|(number, _)| *number)
    }

    /// The participant with this number.
    pub(super) fn signer(&self, number: u16) -> Option<SignerId> {
        self.participants.get(&number).copied()
    }

    fn purpose(&self) -> String {
        let work = match self.work {
            SessionPurpose::Ceremony { .. } => "ceremony",
            SessionPurpose::Change { .. } => "change",
            SessionPurpose::Proof { .. } => "proof",
            SessionPurpose::Reserves { .. } => "reserves",
            SessionPurpose::Attempt { .. } => "sign",
        };
        format!("{work}/{}", self.protocol.name())
    }

    fn session(&self) -> Uuid {
        let id = unique_session_id(self.work, self.session);
        Uuid::new_v8(std::array::from_fn(|index| id.get(index).copied().unwrap_or_default()))
    }
}

impl Signer {
    /// Encrypts this signer's messages of a round.
    pub(super) fn encrypt_messages(
        &self,
        context: &SessionContext<'_>,
        round: u16,
        messages: &ByParticipant<Secret>,
    ) -> Result<Vec<PrivateMessage>, SignerRequestError> {
        let purpose = context.purpose();
        let mut encrypted = Vec::with_capacity(messages.len());
        for (number, message) in messages {
            let Some(receiver) = context.signer(*number) else {
                return refuse(
                    ErrorCode::SignerProtocol,
                    "a message's receiver is not a participant",
                );
            };
            let binding = MessageContext {
                protocol: &purpose,
                session: context.session(),
                round,
                sender: self.id.0,
                receiver: receiver.0,
            };
            let public = self.sealing_key(receiver)?;
            let bytes = self.identity.sealing().seal(&public, &binding, message);
            let bytes = bytes.map_err(unavailable)?;
            encrypted.push(PrivateMessage { sender: self.id, receiver, ciphertext: Bytes(bytes) });
        }
        Ok(encrypted)
    }

    /// Decrypts the messages to this signer. Accepts at most one from each participant.
    pub(super) fn decrypt_messages(
        &self,
        context: &SessionContext<'_>,
        round: u16,
        encrypted: &[PrivateMessage],
    ) -> Result<ByParticipant<Secret>, SignerRequestError> {
        let purpose = context.purpose();
        let mut decrypted = ByParticipant::new();
        for PrivateMessage { sender, receiver, ciphertext } in encrypted {
            let Some(number) = context.number(*sender).filter(|_| *receiver == self.id) else {
                let reason =
                    "a message's sender is not a participant, or this signer isn't its receiver";
                return refuse(ErrorCode::SignerProtocol, reason);
            };
            let binding = MessageContext {
                protocol: &purpose,
                session: context.session(),
                round,
                sender: sender.0,
                receiver: self.id.0,
            };
            let public = self.sealing_key(*sender)?;
            let message =
                match self.identity.sealing().open(&public, &binding, ciphertext.as_slice()) {
                    Ok(message) => message,
                    Err(error) => return refuse(ErrorCode::SignerProtocol, error.to_string()),
                };
            if decrypted.insert(number, message).is_some() {
                return refuse(ErrorCode::SignerProtocol, "a signer sent two messages");
            }
        }
        Ok(decrypted)
    }
}
