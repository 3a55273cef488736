//! Local bans of participants that cheated in an MPC signing session with this signer.
//!
//! In threshold ECDSA, each further session with a cheater would leak more of this signer's share.
//! The signer therefore refuses to use the same shares with it again. The ban is recorded in the
//! signer's own journal, without waiting for the log, which the server controls.

use serde::{Deserialize, Serialize};
use strongroom_domain::{ErrorCode, KeyId, Refusal, SignerId, reasons};

use super::{JournalRecord, SigningHistory};
use crate::journal::JournalError;

/// A participant that this signer refuses to sign with until the key has new shares.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BannedParticipant {
    /// The key that the session used.
    pub key: KeyId,
    /// The generation of the key's shares to which the ban applies.
    pub epoch: u32,
    /// The signer that cheated.
    pub participant: SignerId,
}

impl SigningHistory {
    /// Bans a participant. The ban applies to other requests immediately, and is durable when this
    /// returns.
    pub fn ban(&self, banned: BannedParticipant) -> Result<(), JournalError> {
        self.lock().banned.insert(banned);
        self.journal().append_durable(&[JournalRecord::Banned(banned)])
    }

    /// Fails if any of `participants` is banned for this key and epoch.
    pub(crate) fn require_unbanned<'a>(
        &self,
        key: KeyId,
        epoch: u32,
        participants: impl IntoIterator<Item = &'a SignerId>,
    ) -> Result<(), Refusal> {
        let index = self.lock();
        let is_banned = |participant: &&SignerId| {
            index.banned.contains(&BannedParticipant { key, epoch, participant: **participant })
        };
        match participants.into_iter().find(is_banned) {
            None => Ok(()),
            Some(participant) => {
                let reason = reasons::mpc_participant_banned(*participant, key, epoch);
                Err(Refusal::new(ErrorCode::SignerQuarantined, reason))
            }
        }
    }
}
