//! Decides what comes next in a key ceremony, based on the key's state and the signers' responses.
//!
//! The server waits out transient problems, such as a lagging signer. If a restarted signer has
//! lost its protocol state, a DKG, refresh or reshare starts over. Any other unexpected response
//! fails it.

use crate::{reasons, signers::wants_checkpoint, worker::StepError};
use std::collections::BTreeMap;
use strongroom_domain::{
    ErrorCode, Reason, SignerId,
    key::{Key, KeyScheme},
    protocol::{PrivateMessage, SignerResponse},
};

/// The next step of a ceremony.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Step {
    /// No ceremony is running.
    Over,
    /// One signer generates the key, or confirms its copy.
    Alone(SignerId),
    /// These signers run all rounds. Those that have already responded repeat their responses.
    Rounds(Vec<SignerId>),
}

/// Returns the next step of a key's ceremony.
pub fn step(key: &Key) -> Step {
    let Key::Ceremony(ceremony) = key else { return Step::Over };
    let participants = &ceremony.plan.participants;
    match ceremony.plan.protocol.scheme() {
        KeyScheme::SingleKey => {
            // The first signer generates the key. Then the others confirm their copies one by one.
            let next = participants.iter().find(|id| !ceremony.confirmed.contains_key(id));
            next.map_or(Step::Over, |signer| Step::Alone(*signer))
        }
        KeyScheme::Threshold | KeyScheme::Multisig => Step::Rounds(participants.clone()),
    }
}

/// Why a ceremony, refresh or reshare can't advance.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Stop {
    /// Try again after a delay.
    Wait(Obstacles),
    /// A signer lost its state in a restart, so only a retry from the first round can succeed.
    Restart(Reason),
    Fail {
        reason: Reason,
        /// The signer that provably cheated.
        culprit: Option<SignerId>,
    },
    Error(StepError),
}

/// Everything that a round waits for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Obstacles {
    /// The participants that are slow or disconnected. The `signers` job reports why.
    unresponsive: Vec<SignerId>,
    others: Vec<Reason>,
}

impl Obstacles {
    pub(super) fn into_reason(self) -> Reason {
        let Self { unresponsive, others: mut all } = self;
        // Missing cosignatures hold up every participant in the same way.
        all.dedup();
        if !unresponsive.is_empty() {
            all.insert(0, reasons::awaiting_participants(unresponsive));
        }
        <[Reason; 1]>::try_from(all).map_or_else(reasons::ceremony_blocked, |[only]| only)
    }
}

impl Stop {
    pub(super) fn wait(reason: Reason) -> Self {
        Self::Wait(Obstacles { unresponsive: Vec::new(), others: vec![reason] })
    }

    pub(super) fn wait_for(signer: SignerId) -> Self {
        Self::Wait(Obstacles { unresponsive: vec![signer], others: Vec::new() })
    }

    pub(super) const fn fail(reason: Reason) -> Self {
        Self::Fail { reason, culprit: None }
    }

    /// Converts this into the error that ends the job's step.
    pub(super) fn into_error(self) -> StepError {
        match self {
            Self::Wait(obstacles) => StepError::Unavailable(obstacles.into_reason()),
            Self::Restart(reason) | Self::Fail { reason, .. } => StepError::Unavailable(reason),
            Self::Error(error) => error,
        }
    }

    /// A higher number is more severe. [`more_severe`] compares them.
    const fn severity(&self) -> u8 {
        match self {
            Self::Wait(_) => 0,
            Self::Restart(_) => 1,
            Self::Fail { culprit: None, .. } => 2,
            Self::Fail { culprit: Some(_), .. } => 3,
            Self::Error(_) => 4,
        }
    }
}

/// Returns the more severe of two stops. Merges two waits, so that users see every missing
/// participant.
pub(super) fn more_severe(first: Option<Stop>, second: Stop) -> Stop {
    match (first, second) {
        (Some(Stop::Wait(mut first)), Stop::Wait(second)) => {
            first.unresponsive.extend(second.unresponsive);
            first.others.extend(second.others);
            Stop::Wait(first)
        }
        (Some(first), second) if first.severity() >= second.severity() => first,
        (_, second) => second,
    }
}

/// Decides how the ceremony proceeds after an unexpected response.
#[expect(clippy::wildcard_enum_match_arm, reason = "no other response fits the request")]
pub(super) fn stop_after_response(signer: SignerId, response: SignerResponse) -> Stop {
    match response {
        SignerResponse::Refused(refusal) => {
            let reason = reasons::signer_problem(signer, refusal.reason);
            if ends_by_itself(refusal.code) {
                Stop::wait(reason)
            } else if refusal.code == ErrorCode::SignerProtocol {
                Stop::Restart(reason)
            } else {
                Stop::fail(reason)
            }
        }
        SignerResponse::Unavailable { reason } => Stop::wait(reasons::signer_problem(
            signer,
            reasons::signer_reports_unavailable().with_diagnostic(reason),
        )),
        SignerResponse::Corrupt { reason, culprit } => {
            Stop::Fail { reason: reasons::signer_problem(signer, reason), culprit }
        }
        _ => Stop::fail(reasons::signer_responded_unexpectedly(signer)),
    }
}

/// Returns whether a refusal is transient: the signer lags behind or lacks a recent checkpoint, a
/// clock is wrong, a veto period is still running by the signer's clock, or there is an emergency
/// halt, which ends when a quorum lifts it.
const fn ends_by_itself(code: ErrorCode) -> bool {
    wants_checkpoint(code)
        || matches!(
            code,
            ErrorCode::SignerLogBehind
                | ErrorCode::SignerClock
                | ErrorCode::TimeLock
                | ErrorCode::Frozen
        )
}

/// Groups private messages by receiver, ordered by sender. Drops messages with a forged sender,
/// which their receivers then report as missing.
pub(super) fn by_receiver(
    messages_by_sender: BTreeMap<SignerId, Vec<PrivateMessage>>,
) -> BTreeMap<SignerId, Vec<PrivateMessage>> {
    let mut sorted: BTreeMap<SignerId, Vec<PrivateMessage>> = BTreeMap::new();
    for (sender, messages) in messages_by_sender {
        for message in messages.into_iter().filter(|message| message.sender == sender) {
            sorted.entry(message.receiver).or_default().push(message);
        }
    }
    sorted
}

#[cfg(test)]
mod tests;
