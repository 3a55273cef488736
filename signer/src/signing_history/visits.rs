//! Custodians' visits to this signer, if it is offline. If the log has a visit that is missing here,
//! the disk is an older copy, which has forgotten what the signer may have signed.

use serde::{Deserialize, Serialize};
use strongroom_domain::{Bytes, Timestamp};

use super::{JournalRecord, SigningHistory};
use crate::{journal::JournalError, visit::changes::ApprovalRules};

/// A visit whose answers may have left the host.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinishedVisit {
    pub number: u32,
    pub at: Timestamp,
    /// This signer's signature of the answers.
    pub signature: Bytes,
    /// The policy and approvers at this visit. The next visit shows what has changed since.
    pub rules: ApprovalRules,
}

impl SigningHistory {
    /// Records a visit. Call it before the answers are shown.
    pub fn finish_visit(&self, visit: FinishedVisit) -> Result<(), JournalError> {
        self.journal.append_durable(&[JournalRecord::Visited(visit.clone())])?;
        self.lock().visits.push(visit);
        Ok(())
    }

    pub fn last_visit(&self) -> Option<FinishedVisit> {
        self.lock().visits.last().cloned()
    }

    /// Whether this signer gave these answers.
    pub fn has_visit(&self, signature: &Bytes) -> bool {
        self.lock().visits.iter().any(|visit| visit.signature == *signature)
    }

    /// The time from which on this disk knows all visits. `None` if it knows them
    /// from the first one on. A payment that was approved before may have been signed, so the signer
    /// makes no promise about it.
    pub fn knows_since(&self) -> Option<Timestamp> {
        let remembered = self.lock();
        let mut newest_first = remembered.visits.iter().rev();
        let mut earliest = newest_first.next()?;
        for previous in newest_first {
            // This disk lacks the visits between the two.
            if previous.number.saturating_add(1) != earliest.number {
                break;
            }
            earliest = previous;
        }
        (earliest.number > 1).then_some(earliest.at)
    }
}
