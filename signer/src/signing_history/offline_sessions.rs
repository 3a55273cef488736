//! The journal's record of an air-gapped signer's offline signing sessions, used to detect a stale
//! disk.
//!
//! If the log contains a session that is missing here, the disk is an older copy and lacks some of
//! what the signer may have signed.

use serde::{Deserialize, Serialize};
use strongroom_domain::{Bytes, Timestamp};

use super::{JournalRecord, SigningHistory};
use crate::{airgap::changes::ApprovalRules, journal::JournalError};

/// An offline session whose responses may have left the host.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinishedOfflineSession {
    /// The session's sequence number for this signer, starting at 1.
    pub number: u32,
    /// When the session was completed, by this signer's clock.
    pub at: Timestamp,
    /// This signer's signature of the session and its responses.
    pub signature: Bytes,
    /// The policy and approvers at the time. The next session shows what has changed since.
    pub rules: ApprovalRules,
}

impl SigningHistory {
    /// Durably records an offline session. Call it before displaying the responses.
    pub(crate) fn finish_offline_session(
        &self,
        offline_session: FinishedOfflineSession,
    ) -> Result<(), JournalError> {
        self.journal()
            .append_durable(&[JournalRecord::OfflineSessionCompleted(offline_session.clone())])?;
        self.lock().offline_sessions.push(offline_session);
        Ok(())
    }

    /// Returns the latest offline session in the journal.
    pub fn last_offline_session(&self) -> Option<FinishedOfflineSession> {
        self.lock().offline_sessions.last().cloned()
    }

    /// Returns whether the journal contains the offline session with this signature.
    pub(crate) fn has_offline_session(&self, signature: &Bytes) -> bool {
        self.lock()
            .offline_sessions
            .iter()
            .any(|offline_session| offline_session.signature == *signature)
    }

    /// Returns the time from which the journal contains every offline session, or `None` if it has
    /// them from the first session on, or has none.
    ///
    /// A transfer approved before that time may have been signed, so the signer must not promise
    /// never to sign it.
    pub(crate) fn complete_since(&self) -> Option<Timestamp> {
        let index = self.lock();
        let mut newest_first = index.offline_sessions.iter().rev();
        let mut earliest = newest_first.next()?;
        for previous in newest_first {
            // The sessions between these two are missing from this disk.
            if previous.number.saturating_add(1) != earliest.number {
                break;
            }
            earliest = previous;
        }
        (earliest.number > 1).then_some(earliest.at)
    }
}
