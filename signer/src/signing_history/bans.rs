//! Participants that cheated in a session with this signer. This signer doesn't use the same shares of
//! threshold ECDSA with them again, because each further attempt would reveal more of its share. It
//! doesn't wait for the log, which the server writes.

use serde::{Deserialize, Serialize};
use strongroom_domain::{ErrorCode, KeyId, Refusal, SignerId};

use super::{JournalRecord, SigningHistory};
use crate::journal::JournalError;

/// A participant that this signer doesn't sign with until the key has new shares.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BannedParticipant {
    pub key: KeyId,
    /// The epoch of the shares.
    pub epoch: u32,
    pub participant: SignerId,
}

impl SigningHistory {
    /// Bans a participant. Other requests see the ban at once, and it is on disk when this returns.
    pub fn ban(&self, banned: BannedParticipant) -> Result<(), JournalError> {
        self.lock().banned.insert(banned);
        self.journal.append_durable(&[JournalRecord::Banned(banned)])
    }

    /// Fails if one of the participants is banned for these shares.
    pub(crate) fn require_unbanned<'a>(
        &self,
        key: KeyId,
        epoch: u32,
        participants: impl IntoIterator<Item = &'a SignerId>,
    ) -> Result<(), Refusal> {
        let remembered = self.lock();
        let is_banned = |participant: &&SignerId| {
            remembered.banned.contains(&BannedParticipant {
                key,
                epoch,
                participant: **participant,
            })
        };
        match participants.into_iter().find(is_banned) {
            None => Ok(()),
            Some(participant) => {
                let reason = format!(
                    "this signer caught participant {participant} cheating with the shares of epoch {epoch} \
                     of key {key}: change the key's shares first"
                );
                Err(Refusal::new(ErrorCode::SignerQuarantined, reason))
            }
        }
    }
}
