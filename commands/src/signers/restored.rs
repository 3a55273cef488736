//! Detects a signer whose disk was restored from an old image.
//!
//! Such a signer has lost part of its signing history, but can't tell. The server can: a signer
//! saves each *checkpoint* (the log's size and Merkle root) before it cosigns it, so a restored one
//! reports a smaller size than the server has seen it cosign.
//!
//! A restored signer gets no entries or requests until a security officer has quarantined it, and
//! its alert stays open until a quorum has released or retired it.
//!
//! This guards against an operator's mistake. A compromised server can skip it.

use serde::{Deserialize, Serialize};
use strongroom_domain::{SignerId, State};

/// What the server remembers of one signer's cosignatures.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CosignatureRecord {
    /// The log's name in the last checkpoint that the signer cosigned. It changes at a rollback.
    origin: String,
    /// The size of the largest such checkpoint.
    size: u64,
    restore: Option<RestoreStage>,
}

/// How far users have dealt with a restored signer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RestoreStage {
    /// The server keeps it disconnected.
    Detected,
    /// It may catch up, because no other signer cooperates with it.
    Quarantined,
}

impl CosignatureRecord {
    /// Notes that the signer has cosigned a checkpoint.
    pub(super) fn note(&mut self, origin: &str, size: u64) {
        if self.origin != origin {
            (self.origin, self.size) = (origin.to_owned(), 0);
        }
        self.size = self.size.max(size);
    }

    /// Compares the record with the size that a newly connected signer remembers cosigning.
    pub(super) fn compare(&mut self, state: &State, remembered: u64) {
        let governance = state.governance.in_force();
        if remembered < self.size && governance.is_ok_and(|it| it.origin() == self.origin) {
            self.restore = Some(RestoreStage::Detected);
        }
    }

    /// Follows the signer's quarantine, release and retirement in the log. Returns `None` unless the
    /// signer still counts as restored.
    pub(super) fn update(&mut self, state: &State, signer: SignerId) -> Option<RestoreStage> {
        let is_enrolled =
            state.governance.in_force().is_ok_and(|it| it.signers.contains_key(&signer));
        let is_quarantined = state.signers.get(&signer).is_some_and(|it| it.quarantine.is_some());
        self.restore = match self.restore.filter(|_| is_enrolled) {
            Some(_) if is_quarantined => Some(RestoreStage::Quarantined),
            Some(RestoreStage::Detected) => Some(RestoreStage::Detected),
            // The quorum has accepted the disk as it is, even if the signer hasn't cosigned since.
            Some(RestoreStage::Quarantined) => {
                self.size = 0;
                None
            }
            None => None,
        };
        self.restore
    }
}
