//! Encrypts and decrypts the private messages that signers exchange through the server during MPC
//! ceremonies and signing sessions.
//!
//! This module binds each message to its purpose, session and round; [`crate::channel`] does the
//! cryptography. Only the receiver can decrypt a message, and only in that same context.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};
use strongroom_domain::{
    Bytes, ErrorCode, SignerId,
    key::Protocol,
    protocol::{PrivateMessage, SessionPurpose},
    reasons,
};
use strongroom_secrets::Secret;
use uuid::Uuid;

use super::{Signer, SignerRequestError, refuse, unavailable};
use crate::{
    channel::{Channels, MessageContext},
    threshold::ByParticipant,
};

/// Domain separator for [`unique_session_id`].
const DOMAIN: &[u8] = b"strongroom/work-session/v1\0";

/// The session to which private messages are bound.
pub(super) struct SessionContext<'a> {
    pub(super) work: SessionPurpose,
    /// For signing, an ID chosen by the server. For a ceremony, the hashes of its earlier
    /// broadcasts.
    pub(super) session: &'a Bytes,
    pub(super) protocol: Protocol,
    /// The key's participants, by participant number.
    pub(super) participants: &'a BTreeMap<u16, SignerId>,
}

/// Derives a unique ID from a session's purpose and `session`. Each kind of purpose has its own tag
/// byte, so a message for one kind can't be replayed in another.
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
        SessionPurpose::Reserves { key, wallet, epoch } => {
            hash.update([5]);
            hash.update(key.0.as_bytes());
            hash.update(wallet.0.as_bytes());
            hash.update(epoch.to_be_bytes());
        }
    }
    hash.update(session.as_slice());
    hash.finalize().into()
}

impl SessionContext<'_> {
    /// Returns a signer's participant number, or `None` if it isn't a participant.
    pub(super) fn number(&self, signer: SignerId) -> Option<u16> {
        self.participants
            .iter()
            .find(|(_, participant)| **participant == signer)
            .map(|(number, _)| *number)
    }

    /// Returns the signer with this participant number.
    pub(super) fn signer(&self, number: u16) -> Option<SignerId> {
        self.participants.get(&number).copied()
    }

    /// Returns the label for [`MessageContext::protocol`].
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

    /// Returns the [`unique_session_id`], truncated to a UUID.
    fn session(&self) -> Uuid {
        let id = unique_session_id(self.work, self.session);
        Uuid::new_v8(std::array::from_fn(|index| id.get(index).copied().unwrap_or_default()))
    }
}

impl Signer {
    /// Encrypts this signer's private messages of a round, each for its receiver.
    pub(super) fn encrypt_messages(
        &self,
        channels: &Channels,
        context: &SessionContext<'_>,
        round: u16,
        messages: &ByParticipant<Secret>,
    ) -> Result<Vec<PrivateMessage>, SignerRequestError> {
        let purpose = context.purpose();
        let mut encrypted = Vec::with_capacity(messages.len());
        for (number, message) in messages {
            let Some((receiver, public)) = context.signer(*number).zip(channels.peers.get(number))
            else {
                return refuse(ErrorCode::SignerProtocol, reasons::mpc_message_misaddressed());
            };
            let binding = MessageContext {
                protocol: &purpose,
                session: context.session(),
                round,
                sender: self.id.0,
                receiver: receiver.0,
            };
            let bytes = channels.own.seal(public, &binding, message);
            let bytes = bytes.map_err(unavailable)?;
            encrypted.push(PrivateMessage { sender: self.id, receiver, ciphertext: Bytes(bytes) });
        }
        Ok(encrypted)
    }

    /// Decrypts the messages addressed to this signer. Accepts at most one from each participant.
    pub(super) fn decrypt_messages(
        &self,
        channels: &Channels,
        context: &SessionContext<'_>,
        round: u16,
        encrypted: &[PrivateMessage],
    ) -> Result<ByParticipant<Secret>, SignerRequestError> {
        let purpose = context.purpose();
        let mut decrypted = ByParticipant::new();
        for PrivateMessage { sender, receiver, ciphertext } in encrypted {
            let number = context.number(*sender).filter(|_| *receiver == self.id);
            let Some((&number, public)) = number.and_then(|n| channels.peers.get_key_value(&n))
            else {
                return refuse(ErrorCode::SignerProtocol, reasons::mpc_message_misaddressed());
            };
            let binding = MessageContext {
                protocol: &purpose,
                session: context.session(),
                round,
                sender: sender.0,
                receiver: self.id.0,
            };
            let message = match channels.own.open(public, &binding, ciphertext.as_slice()) {
                Ok(message) => message,
                Err(error) => {
                    let reason = reasons::mpc_message_undecryptable(*sender);
                    return refuse(ErrorCode::SignerProtocol, reason.with_diagnostic(error));
                }
            };
            if decrypted.insert(number, message).is_some() {
                return refuse(ErrorCode::SignerProtocol, reasons::mpc_message_repeated(*sender));
            }
        }
        Ok(decrypted)
    }
}
