//! The tone, or color, in which pages show each state.

use std::fmt::Display;

use strongroom_projections::{
    ApprovalState, BookTransferState, ClientState, DepositState, KeyState, ReservesState,
    ScreeningVerdictKind, SignerCondition, TransferState, WalletState,
};

use crate::{
    escape::Markup,
    format::{Tone, capitalized, state_as},
};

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
            Self::PendingApproval => Tone::Waiting,
            Self::PendingScreening
            | Self::Approved
            | Self::Signing
            | Self::Signed
            | Self::Broadcast => Tone::InProgress,
            Self::Confirmed => Tone::Success,
            Self::Failed => Tone::Warning,
            Self::Blocked | Self::Rejected | Self::Stopped => Tone::Stopped,
            Self::Canceled | Self::Expired | Self::CanceledOnChain => Tone::Ended,
        })
    }
}

impl Toned for DepositState {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::Confirming | Self::PendingScreening => Tone::InProgress,
            Self::Credited => Tone::Success,
            Self::Reverted => Tone::Warning,
            Self::Returned | Self::Seized => Tone::Ended,
        })
    }
}

impl Toned for ApprovalState {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::Pending => Tone::Waiting,
            Self::Approved => Tone::InProgress,
            Self::Completed => Tone::Success,
            Self::Failed => Tone::Warning,
            Self::Rejected | Self::Vetoed => Tone::Stopped,
            Self::Expired | Self::Canceled => Tone::Ended,
        })
    }
}

impl Toned for BookTransferState {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::PendingApproval => Tone::Waiting,
            Self::Completed => Tone::Success,
            Self::Failed => Tone::Warning,
            Self::Blocked | Self::Rejected => Tone::Stopped,
            Self::Canceled | Self::Expired => Tone::Ended,
        })
    }
}

impl Toned for WalletState {
    fn tone(self) -> Option<Tone> {
        match self {
            Self::PendingApproval | Self::Generating => Some(Tone::Waiting),
            Self::Active => None,
            Self::Failed => Some(Tone::Warning),
            Self::Retired | Self::Archived => Some(Tone::Ended),
        }
    }
}

impl Toned for KeyState {
    fn tone(self) -> Option<Tone> {
        match self {
            Self::AwaitingApproval | Self::Generating | Self::Unproven => Some(Tone::Waiting),
            Self::Active => None,
            Self::Failed => Some(Tone::Warning),
            Self::Quarantined => Some(Tone::Stopped),
            Self::Retired => Some(Tone::Ended),
        }
    }
}

/// Renders a signer's condition.
pub(crate) fn signer_state(condition: SignerCondition) -> Markup {
    use SignerCondition as C;
    let tone = match condition {
        C::Active | C::AirGapped | C::SimulatedAirGap => Tone::Success,
        C::Halted | C::Quarantined => Tone::Stopped,
        C::Unreachable | C::BuildNotAdmitted | C::KeyUnusable => Tone::Warning,
        C::Retired => Tone::Ended,
    };
    state_as(tone, &capitalized(condition.words()))
}

impl Toned for ClientState {
    fn tone(self) -> Option<Tone> {
        match self {
            Self::Pending => Some(Tone::Waiting),
            Self::Active => None,
            Self::Closed => Some(Tone::Ended),
        }
    }
}

impl Toned for ReservesState {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::Open => Tone::Waiting,
            Self::Committed => Tone::InProgress,
            Self::Sealed => Tone::Success,
            Self::Aborted => Tone::Ended,
        })
    }
}

impl Toned for ScreeningVerdictKind {
    fn tone(self) -> Option<Tone> {
        Some(match self {
            Self::Waiting => Tone::Waiting,
            Self::Clear => Tone::Success,
            Self::Refuse => Tone::Stopped,
        })
    }
}
