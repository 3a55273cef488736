//! The interface of threshold protocols, whose participants exchange messages in rounds. Whoever
//! starts a ceremony or a signing session gets a [`Round`], and messages for the others. With their
//! messages the round finishes, and returns the next one. At the end there is a new share or a
//! partial signature.
//!
//! A protocol does no I/O and has no clock. Only bytes cross the interface, so a new protocol needs
//! only its directory and a line in [`PROTOCOLS`] here. Other code has to know its name
//! ([`Protocol`]).

#[cfg(test)]
pub(crate) mod tests;

use std::{collections::BTreeSet, sync::Arc};

use strongroom_chains::threshold::CombineError;
use strongroom_domain::key::Protocol;
use strongroom_secrets::Secret;
use thiserror::Error;

use crate::frost;

pub use strongroom_chains::threshold::{ByParticipant, SigningPayload};

/// Bounds the work that one request can ask for. No ceremony's plan has more participants.
pub const MAX_PARTICIPANTS: u16 = 10;
/// Bounds the work that one request can ask for. Nodes relay Bitcoin transactions of up to
/// 400 000 weight units, and a Taproot input has 230.
pub(crate) const MAX_PAYLOADS: usize = 1_740;

/// Every threshold protocol that this signer was built with.
pub static PROTOCOLS: &[&dyn ThresholdProtocol] = &[
    &frost::TAPROOT,
    &frost::ED25519,
    #[cfg(feature = "threshold-ecdsa")]
    &crate::dkls::Dkls23,
];

pub fn protocol(protocol: Protocol) -> Option<&'static dyn ThresholdProtocol> {
    PROTOCOLS.iter().copied().find(|candidate| candidate.protocol() == protocol)
}

pub trait ThresholdProtocol: Sync {
    fn protocol(&self) -> Protocol;
    /// Starts a ceremony that gives this participant a share of a new key, or a new share of an existing key. Returns
    /// round 1 and its output.
    fn start_ceremony(
        &self,
        input: CeremonyInput<'_>,
        plan: &CeremonyPlan,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError>;
    /// Reads what [`KeyShare::to_bytes`] wrote.
    fn load_share(&self, bytes: &Secret) -> Result<Arc<dyn KeyShare>, RoundError>;
    /// Checks that a secret scalar, restored from a backup, is the one of a participant's share.
    fn check_signing_share(
        &self,
        public_key_package: &[u8],
        participant: u16,
        signing_share: &Secret,
    ) -> Result<(), RoundError>;
}

pub trait KeyShare: Send + Sync {
    /// The number of the participant that holds the share.
    fn participant(&self) -> u16;
    /// The public key, as the log records it.
    fn public_key(&self) -> Vec<u8>;
    /// The key's public data with each participant's verifying share, as the log records it.
    fn public_key_package(&self) -> Vec<u8>;
    /// The whole share, to be stored encrypted.
    fn to_bytes(&self) -> Result<Secret, RoundError>;
    /// The secret scalar. A backup splits it among officers.
    fn signing_share(&self) -> Secret;
    /// The public point of [`KeyShare::signing_share`], compressed.
    fn verifying_share(&self) -> Vec<u8>;
    /// Starts a signing session and returns round 1 and its output. The caller must first record an attempt in the signing history on
    /// disk.
    fn start_signing(
        &self,
        session: &SigningSession,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError>;
}

/// A participant's state while it waits for the messages of a round. [`Round::finish`] takes it by value, so no nonce can
/// be used twice, even after an error.
pub trait Round: Send {
    fn expected_senders(&self) -> ExpectedSenders;
    fn finish(self: Box<Self>, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError>;
}

pub enum RoundOutcome {
    /// The next round, and this participant's output for it.
    Continue(Box<dyn Round>, RoundOutput),
    /// A signing session is over. The server combines the partial signatures.
    PartialSignatures(Vec<u8>),
    /// A ceremony is over. The caller must store the share before it confirms it to the server.
    NewShare(Arc<dyn KeyShare>),
}

/// What a participant has when a ceremony starts.
pub enum CeremonyInput<'a> {
    /// Nothing, because the ceremony generates a new key.
    NewKey,
    /// Its share of the epoch in use.
    Share(&'a Secret),
    /// No share yet. The helpers give it one.
    Joining { public_key_package: &'a [u8] },
    /// Only the secret scalar of its share, restored from a backup.
    Restored { public_key_package: &'a [u8], signing_share: &'a Secret },
}

/// Who holds the key after the ceremony. The plan comes from the log and is the same for all participants, except for
/// `own_id`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CeremonyPlan {
    /// No two ceremonies have the same id.
    pub id: [u8; 32],
    pub own_id: u16,
    pub participants: BTreeSet<u16>,
    pub threshold: u16,
    /// The participant that has no share, or only the restored scalar of one.
    pub joining: Option<u16>,
    /// The participants that compute a share for the joining one. Empty if its scalar was restored.
    pub helpers: BTreeSet<u16>,
}

pub struct SigningSession {
    /// No two sessions have the same id.
    pub id: [u8; 32],
    /// Exactly as many participants as the threshold.
    pub signers: BTreeSet<u16>,
    /// Computed by the signer's own checks. No caller names a message.
    pub payloads: Vec<SigningPayload>,
    /// A FROST signer verifies its partial signatures before it sends them, which takes longer than making them.
    pub verifies_own_part: bool,
}

/// The messages that a participant sends in a round.
#[derive(Default)]
pub struct RoundOutput {
    /// The same for all participants. May be empty.
    pub broadcast: Vec<u8>,
    /// By receiver. The caller encrypts them.
    pub private_messages: ByParticipant<Secret>,
}

/// The messages that a participant receives in a round, by sender. The broadcasts include its own.
pub struct RoundInput<'a> {
    pub broadcasts: &'a ByParticipant<Vec<u8>>,
    pub private_messages: &'a ByParticipant<Secret>,
}

/// The participants whose messages a round needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExpectedSenders {
    pub broadcasts: BTreeSet<u16>,
    pub private_messages: BTreeSet<u16>,
}

/// Why a round failed. Its secrets are gone, so only another session can succeed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RoundError {
    #[error("a message is missing, or comes from an unexpected sender")]
    WrongSenders,
    /// The log or the server shows another broadcast of this participant than it sent.
    #[error("this participant's own message was altered")]
    OwnMessageAltered,
    /// The plan or the session is invalid.
    #[error("{0}")]
    Invalid(&'static str),
    #[error("participant {0} sent a malformed message")]
    Malformed(u16),
    /// A participant sent a message that is provably wrong.
    #[error("participant {culprit}: {reason}")]
    Culprit { culprit: u16, reason: String },
    /// No participant is proven at fault. Another session may succeed.
    #[error("the protocol failed: {0}")]
    Failed(String),
    /// The participant's own share, or the key's public data, is corrupt.
    #[error("this participant's share is corrupt: {0}")]
    Corrupt(String),
}

impl RoundError {
    /// The participant that is proven to have cheated or to be broken.
    pub const fn culprit(&self) -> Option<u16> {
        match self {
            Self::Malformed(culprit) | Self::Culprit { culprit, .. } => Some(*culprit),
            Self::WrongSenders
            | Self::OwnMessageAltered
            | Self::Invalid(_)
            | Self::Failed(_)
            | Self::Corrupt(_) => None,
        }
    }
}

impl From<CombineError> for RoundError {
    fn from(error: CombineError) -> Self {
        match error {
            CombineError::Culprit { participant, reason } => {
                Self::Culprit { culprit: participant, reason }
            }
            CombineError::Invalid(reason) => Self::Failed(reason),
            CombineError::OtherKey => Self::Corrupt(error.to_string()),
            CombineError::Unsignable(reason) => Self::Invalid(reason),
            CombineError::Key(reason) => Self::Corrupt(reason),
        }
    }
}

impl ExpectedSenders {
    pub fn check(&self, received: &RoundInput<'_>) -> Result<(), RoundError> {
        let complete = received.broadcasts.keys().eq(&self.broadcasts)
            && received.private_messages.keys().eq(&self.private_messages);
        if complete { Ok(()) } else { Err(RoundError::WrongSenders) }
    }
}

impl CeremonyPlan {
    /// Checks a plan whose participants must be numbered from 1 without gaps, as those of every new key.
    pub(crate) fn check_without_gaps(&self) -> Result<(), RoundError> {
        let count = self.count();
        if !self.participants.iter().copied().eq(1..=count) {
            return Err(RoundError::Invalid(
                "the participants must be numbered without gaps: only the last can leave unreplaced",
            ));
        }
        if !(2..=count).contains(&self.threshold) || count > MAX_PARTICIPANTS {
            return Err(RoundError::Invalid("2 <= threshold <= participants <= 10 must hold"));
        }
        if !self.participants.contains(&self.own_id) {
            return Err(RoundError::Invalid("this signer isn't a participant"));
        }
        Ok(())
    }

    pub(crate) fn count(&self) -> u16 {
        u16::try_from(self.participants.len()).unwrap_or(u16::MAX)
    }

    pub(crate) fn others(&self) -> BTreeSet<u16> {
        self.participants.iter().copied().filter(|id| *id != self.own_id).collect()
    }
}

impl SigningSession {
    /// Checks who signs how much with a share of a key with these participants.
    pub(crate) fn check(
        &self,
        own_id: u16,
        threshold: u16,
        participants: &BTreeSet<u16>,
    ) -> Result<(), RoundError> {
        if self.signers.len() != usize::from(threshold)
            || !self.signers.contains(&own_id)
            || !self.signers.is_subset(participants)
        {
            return Err(RoundError::Invalid(
                "a session needs exactly as many participants as the threshold, with this one",
            ));
        }
        if self.payloads.is_empty() || self.payloads.len() > MAX_PAYLOADS {
            return Err(RoundError::Invalid("a session has 1 to 1740 payloads"));
        }
        Ok(())
    }
}
