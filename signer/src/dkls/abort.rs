//! Converts aborts of the library to errors that name the culprit, if there is proof.

use dkls23_secp256k1::protocols::{Abort, AbortKind, AbortReason, repair::RepairError};

use crate::threshold::RoundError;

/// Converts an abort of this participant's protocol.
pub(super) fn explain(me: u16, abort: &Abort) -> RoundError {
    let reason = abort.description();
    let culprit = match &abort.kind {
        AbortKind::BanCounterparty(party) => Some(u16::from(party.as_u8())),
        AbortKind::Recoverable => cheater(&abort.reason),
    };
    match (culprit, &abort.reason) {
        (Some(culprit), _) if culprit != me => RoundError::Culprit { culprit, reason },
        // The library blames this participant itself, so its own share must be corrupt.
        (Some(_), _) | (None, AbortReason::InvalidLocalState { .. }) => RoundError::Corrupt(reason),
        (None, _) => RoundError::Failed(reason),
    }
}

/// The participant that is proven to have cheated. Private messages are encrypted by their sender for
/// one round of one session, so an invalid one proves that the sender is at fault, even if the
/// library calls the abort recoverable.
#[expect(clippy::wildcard_enum_match_arm, reason = "an enum of the library that may grow")]
pub(super) fn cheater(reason: &AbortReason) -> Option<u16> {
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

/// A failed repair names nobody, because only the sum of all terms can be checked.
#[expect(clippy::needless_pass_by_value, reason = "an error to be mapped comes by value")]
pub(super) fn explain_repair(error: RepairError) -> RoundError {
    RoundError::Failed(error.to_string())
}
