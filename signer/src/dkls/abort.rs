//! Converts aborts from the DKLs23 threshold ECDSA library into [`RoundError`]s.
//!
//! The error names a *culprit* only if the abort proves which participant misbehaved.

use dkls23_secp256k1::protocols::{Abort, AbortKind, AbortReason, repair::RepairError};

use crate::threshold::RoundError;

/// Converts an abort that participant `me` encountered.
pub(super) fn explain(me: u16, abort: &Abort) -> RoundError {
    let reason = abort.description();
    let culprit = match &abort.kind {
        AbortKind::BanCounterparty(party) => Some(u16::from(party.as_u8())),
        AbortKind::Recoverable => proven_culprit(&abort.reason),
    };
    match (culprit, &abort.reason) {
        (Some(culprit), _) if culprit != me => RoundError::Culprit { culprit, reason },
        // The library blames this participant or its local state, so its own share must be corrupt.
        (Some(_), _) | (None, AbortReason::InvalidLocalState { .. }) => RoundError::Corrupt(reason),
        (None, _) => RoundError::Failed(reason),
    }
}

/// Returns the participant that `reason` proves to have cheated, if any.
///
/// The sender encrypts each private message for one round of one session, so an invalid message
/// proves that the sender is at fault, even if the library classifies the abort as recoverable.
#[expect(clippy::wildcard_enum_match_arm, reason = "an enum of the library that may grow")]
pub(super) fn proven_culprit(reason: &AbortReason) -> Option<u16> {
    let party = match reason {
        AbortReason::ProofVerificationFailed { counterparty }
        | AbortReason::CommitmentMismatch { counterparty }
        | AbortReason::TrivialInstancePoint { counterparty }
        | AbortReason::OtConsistencyCheckFailed { counterparty }
        | AbortReason::MultiplicationVerificationFailed { counterparty, .. }
        | AbortReason::GammaUInconsistency { counterparty }
        | AbortReason::ZeroShareDecommitFailed { counterparty } => counterparty,
        AbortReason::ChainCodeCommitmentFailed { party } => party,
        _ => return None,
    };
    Some(u16::from(party.as_u8()))
}

/// Converts a failed share repair. It has no culprit, because only the sum of all contributions can
/// be verified.
#[expect(clippy::needless_pass_by_value, reason = "an error to be mapped comes by value")]
pub(super) fn explain_repair(error: RepairError) -> RoundError {
    RoundError::Failed(error.to_string())
}
