//! The errors if a signer gives no response to a request. A signer's refusal is a response, never an error.

use crate::reasons;
use strongroom_domain::{Reason, SignerId};

/// The reason why a request has no response. If the signer was asked, it may have carried out the request. So the
/// caller must repeat the request, or continue without this signer.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}", self.reason())]
pub enum SignerCallError {
    /// No address is configured for the signer, so it was not called.
    Unknown { signer: SignerId },
    /// The signer could not be reached, or has not read the log far enough yet. It was not asked.
    Unreachable { signer: SignerId, reason: Reason },
    /// The signer is air-gapped, and its last offline session brought no response to this request.
    NeedsOfflineSession { signer: SignerId, reason: Reason },
    /// The signer was asked, and the response did not arrive.
    Lost { signer: SignerId, reason: Reason },
    /// The signer's response doesn't follow our protocol.
    Malformed { signer: SignerId, reason: Reason },
    /// The signer has another log, or refuses ours, so it was not asked. A human must find out why.
    OtherLog { signer: SignerId, reason: Reason },
}

impl SignerCallError {
    /// Returns the error as a reason that names the signer.
    pub fn reason(&self) -> Reason {
        match self {
            Self::Unknown { signer } => reasons::signer_address_missing(*signer),
            Self::Unreachable { signer, reason } => reasons::signer_unreachable(*signer, reason),
            Self::NeedsOfflineSession { signer, reason } => {
                reasons::signer_needs_offline_session(*signer, reason)
            }
            Self::Lost { signer, reason } | Self::Malformed { signer, reason } => {
                reasons::signer_problem(*signer, reason.clone())
            }
            Self::OtherLog { signer, reason } => reasons::signer_has_other_log(*signer, reason),
        }
    }
}
