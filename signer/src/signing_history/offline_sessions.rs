//! Custodians' signing sessions with this signer, if it is offline. If the log has an offline session that is missing here,
//! the disk is an older copy, which has forgotten what the signer may have signed.

use serde::{Deserialize, Serialize};
use strongroom_domain::{Bytes, Timestamp};

use super::{JournalRecord, SigningHistory};
use crate::{airgap::changes::ApprovalRules, journal::JournalError};

/// An offline session whose responses may have left the host.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinishedOfflineSession {
    pub number: u32,
    pub at: Timestamp,
    /// This signer's signature of the responses.
    pub signature: Bytes,
    /// The policy and approvers at this offline session. The next offline session shows what has changed since.
    pub rules: ApprovalRules,
}

impl SigningHistory {
    /// Records an offline session. Call it before the responses are shown.
    pub(crate) fn finish_offline_session(
        &self,
        offline_session: FinishedOfflineSession,
    ) -> Result<(), JournalError> {
        self.journal
            .append_durable(&[JournalRecord::OfflineSessionCompleted(offline_session.clone())])?;
        self.lock().offline_sessions.push(offline_session);
        Ok(())
    }

    pub fn last_offline_session(&self) -> Option<FinishedOfflineSession> {
        self.lock().offline_sessions.last().cloned()
    }

    /// Whether this signer gave these responses.
    pub(crate) fn has_offline_session(&self, signature: &Bytes) -> bool {
        self.lock()
            .offline_sessions
            .iter()
            .any(|offline_session| offline_session.signature == *signature)
    }

    /// The time from which on this disk knows all offline sessions. `None` if it knows them
    /// from the first one on. A payment that was approved before may have been signed, so the signer
    /// makes no promise about it.
    pub(crate) fn knows_since(&self) -> Option<Timestamp> {
        let remembered = self.lock();
        let mut newest_first = remembered.offline_sessions.iter().rev();
        let mut earliest = newest_first.next()?;
        for previous in newest_first {
            // This disk lacks the offline sessions between the two.
            if previous.number.saturating_add(1) != earliest.number {
                break;
            }
            earliest = previous;
        }
        (earliest.number > 1).then_some(earliest.at)
    }
}
