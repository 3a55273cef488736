//! Implements `Witness` for a signer: asks it to cosign a *checkpoint*, the log's signed size and
//! Merkle root. The request goes over the signer's authenticated connection, once the signer has
//! verified the log up to that size.

use super::{
    SignerCallError,
    peer::{Needed, Peer},
};
use crate::{
    checkpoints::{CosignOutcome, Submission, Witness},
    reasons,
};
use std::sync::Arc;
use strongroom_domain::{
    ErrorCode,
    protocol::{SignerRequest, SignerResponse},
};
use strongroom_store::BoxFuture;

pub(super) struct SignerWitness {
    pub(super) name: String,
    pub(super) peer: Arc<Peer>,
}

impl SignerWitness {
    async fn request(&self, submission: &Submission) -> CosignOutcome {
        let needed = Needed { read: submission.size, seen_checkpoint: 0 };
        let link = match self.peer.ready(needed).await {
            Ok(link) => link,
            Err(SignerCallError::OtherLog { reason, .. }) => {
                return CosignOutcome::Fork(reason);
            }
            Err(SignerCallError::Unreachable { reason, .. }) => {
                return CosignOutcome::Unavailable(reason);
            }
            Err(error) => return CosignOutcome::Unavailable(error.reason()),
        };
        let request = SignerRequest::Cosign {
            old: submission.old,
            proof: submission.proof.clone(),
            checkpoint: submission.checkpoint.clone(),
        };
        match link.request(&request).await {
            Ok(SignerResponse::Cosigned { signature }) => {
                // A checkpoint's first line is its origin (C2SP tlog-checkpoint).
                let origin = submission.checkpoint.lines().next().unwrap_or_default();
                self.peer.cosignatures().note(origin, submission.size);
                CosignOutcome::Cosigned(signature)
            }
            Ok(response) => self.outcome_without_signature(response),
            Err(error) => CosignOutcome::Unavailable(error.reason()),
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "no other response fits the request")]
    fn outcome_without_signature(&self, response: SignerResponse) -> CosignOutcome {
        match response {
            SignerResponse::WitnessConflict { size } => CosignOutcome::Conflict { size },
            SignerResponse::Refused(refusal) if has_other_log(refusal.code) => {
                self.peer.report_other_log(refusal.reason.clone());
                CosignOutcome::Fork(refusal.reason)
            }
            SignerResponse::Refused(refusal) => CosignOutcome::Refused(refusal.reason),
            SignerResponse::Unavailable { reason } => CosignOutcome::Unavailable(
                reasons::signer_reports_unavailable().with_diagnostic(reason),
            ),
            SignerResponse::Corrupt { reason, .. } => {
                CosignOutcome::Refused(reasons::signer_reports_corruption(reason))
            }
            _ => CosignOutcome::Refused(reasons::response_unexpected()),
        }
    }
}

/// Returns whether an error code means that the signer's log differs from the one that the server
/// signed.
pub(super) const fn has_other_log(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::SignerLogFork | ErrorCode::SignerGenesis | ErrorCode::LogUnlawful)
}

impl Witness for SignerWitness {
    fn name(&self) -> &str {
        &self.name
    }

    fn cosign<'a>(&'a self, submission: &'a Submission) -> BoxFuture<'a, CosignOutcome> {
        Box::pin(self.request(submission))
    }
}
