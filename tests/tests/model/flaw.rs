//! Bugs that are deliberately injected into the model, to show that the checker finds them. Each
//! alters the result of the product's code, which itself is unchanged.
//!
//! An *abstention* is a signer's promise that it hasn't signed a transfer and never will. The
//! *audit* is a signer's check that each log entry follows the rules. The bounds are defined in
//! `main.rs`, and the properties in `hostile.rs` and `network.rs`.

use crate::hostile::{AS_APPROVED, ONE_EFFECT, QUORUM, SOUND, STAYS_UNPAID};
use crate::network::{ENDS, ENDS_AT_LAST, TRUE};
use crate::server::Bounds;
use crate::{FROZEN, LOCKED, TAMPERED, UNTIMED};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Flaw {
    ForgetsWhatItSigned,
    /// A signer loses its abstentions in a restart.
    ForgetsAbstentions,
    /// A signer abstains from a transfer that it has signed, and signs one from which it has
    /// abstained.
    AbstainsFalsely,
    /// A signer doesn't check which UTXOs a transaction spends, or which it signed before.
    IgnoresUtxos,
    /// A signer doesn't check whom a transaction pays.
    IgnoresEffect,
    /// A signer ignores the time, so approvals never expire.
    IgnoresExpiry,
    /// A signer ignores time locks, and accepts entries with future dates.
    IgnoresTimeLock,
    IgnoresFreezes,
    /// A signer accepts any entry of the log.
    SkipsAudit,
    /// The server fails a transfer without abstentions, and signers accept it.
    FailsWithoutAbstentions,
    /// The server never asks any signers but those of the first attempt.
    AsksNoOtherSigners,
    /// The server never gives up a transfer.
    NeverGivesUp,
    /// The server releases a hold but keeps the UTXOs reserved.
    KeepsUtxos,
}

impl Flaw {
    /// The flaws that the model of a hostile server must find, each with the property that it must
    /// violate.
    pub(crate) const HOSTILE: &'static [(Self, Bounds, &'static str)] = &[
        (Self::ForgetsWhatItSigned, UNTIMED, STAYS_UNPAID),
        (Self::ForgetsAbstentions, UNTIMED, STAYS_UNPAID),
        (Self::AbstainsFalsely, UNTIMED, STAYS_UNPAID),
        (Self::IgnoresUtxos, UNTIMED, ONE_EFFECT),
        (Self::IgnoresEffect, UNTIMED, AS_APPROVED),
        (Self::IgnoresExpiry, TAMPERED, QUORUM),
        (Self::IgnoresTimeLock, LOCKED, QUORUM),
        (Self::IgnoresFreezes, FROZEN, QUORUM),
        (Self::SkipsAudit, UNTIMED, QUORUM),
        (Self::FailsWithoutAbstentions, UNTIMED, STAYS_UNPAID),
        (Self::KeepsUtxos, UNTIMED, SOUND),
    ];

    /// The flaws that the model of an honest server must find, each with the property that it must
    /// violate.
    pub(crate) const HONEST: &'static [(Self, &'static str)] = &[
        (Self::AsksNoOtherSigners, ENDS),
        (Self::NeverGivesUp, ENDS_AT_LAST),
        (Self::FailsWithoutAbstentions, TRUE),
    ];

    /// Whether entries with this flaw skip the audit.
    pub(crate) const fn is_unaudited(self) -> bool {
        matches!(self, Self::SkipsAudit | Self::FailsWithoutAbstentions | Self::KeepsUtxos)
    }
}
