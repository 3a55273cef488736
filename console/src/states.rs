//! The tone, or color, in which pages show each state.
//!
//! Tones are named after a withdrawal's progress, but apply to any object: `Paid` means success,
//! `Going` in progress, `Waits` waiting, `Held` a warning, `Stopped` blocked, and `Ended` closed
//! without success.

use std::fmt::Display;

use strongroom_projections::{
    ApprovalState, ClientState, DepositState, KeyState, ReservesState, ScreeningVerdictKind,
    TransferState, WalletState,
};

use crate::format::Tone;

/// A state that [`format::state`](crate::format::state) can render.
pub trait Toned: Copy + Display {
    /// Returns the state's tone, or `None` for a normal state, which is plain text.
    fn tone(self) -> Option<Tone>;
}

// Templates pass fields by reference.
impl<T: Toned> Toned for &T {
    fn tone(self) -> Option<Tone> {
        (*self).tone()
    }
}

impl Toned for TransferState {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::PendingApproval => Tone::Waits,
            Self::PendingScreening
            | Self::Approved
            | Self::Signing
            | Self::Signed
            | Self::Broadcast => Tone::Going,
            Self::Confirmed => Tone::Paid,
            Self::Failed => Tone::Held,
            Self::Blocked | Self::Rejected | Self::Stopped => Tone::Stopped,
            Self::Canceled | Self::Expired | Self::CanceledOnChain => Tone::Ended,
        })
    }
}

impl Toned for DepositState {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::Confirming | Self::PendingScreening => Tone::Going,
            Self::Credited => Tone::Paid,
            Self::Reverted => Tone::Held,
            Self::Returned | Self::Seized => Tone::Ended,
        })
    }
}

impl Toned for ApprovalState {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::Pending => Tone::Waits,
            Self::Approved => Tone::Going,
            Self::Completed => Tone::Paid,
            Self::Failed => Tone::Held,
            Self::Rejected | Self::Vetoed => Tone::Stopped,
            Self::Expired | Self::Canceled => Tone::Ended,
        })
    }
}

impl Toned for WalletState {
    fn tone(self) -> Option<Tone> {
        match self {
            Self::PendingApproval | Self::Generating => Some(Tone::Waits),
            Self::Active => None,
            Self::Failed => Some(Tone::Held),
            Self::Retired => Some(Tone::Ended),
        }
    }
}

impl Toned for KeyState {
    fn tone(self) -> Option<Tone> {
        match self {
            Self::AwaitingApproval | Self::Generating | Self::Unproven => Some(Tone::Waits),
            Self::Active => None,
            Self::Failed => Some(Tone::Held),
            Self::Quarantined => Some(Tone::Stopped),
            Self::Retired => Some(Tone::Ended),
        }
    }
}

impl Toned for ClientState {
    fn tone(self) -> Option<Tone> {
        match self {
            Self::Pending | Self::Closed => Some(Tone::Waits),
            Self::Active => None,
        }
    }
}

impl Toned for ReservesState {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::Open => Tone::Waits,
            Self::Committed => Tone::Going,
            Self::Sealed => Tone::Paid,
            Self::Aborted => Tone::Ended,
        })
    }
}

impl Toned for ScreeningVerdictKind {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::Waiting => Tone::Waits,
            Self::Clear => Tone::Paid,
            Self::Refuse => Tone::Stopped,
        })
    }
}
