//! The interface between the request handlers and the threshold (MPC) protocols, FROST and DKLs23.
//!
//! Starting a *ceremony* (DKG, refresh or reshare) or a signing session returns a [`Round`] and the
//! messages to send to the other participants. Finishing the round with their messages yields the
//! next one, and eventually a new share or partial signatures. Participants are identified by
//! numbers starting at 1.
//!
//! Protocols do no I/O and have no clock. Only bytes cross this interface, so within the signer a
//! new protocol needs only its own directory and a line in [`PROTOCOLS`]. Other code must also know
//! it as a variant of [`Protocol`].

#[cfg(test)]
pub(crate) mod tests;

use std::{collections::BTreeSet, sync::Arc};

use strongroom_chains::threshold::CombineError;
use strongroom_domain::{Reason, key::Protocol, reasons};
use strongroom_secrets::Secret;
use thiserror::Error;

use crate::frost;

pub use strongroom_chains::threshold::{ByParticipant, SigningPayload};

/// The maximum number of participants in a ceremony, which bounds the work of one request.
pub const MAX_PARTICIPANTS: u16 = 10;
/// The maximum number of payloads in a session, which bounds the work of one request. Bitcoin nodes
/// relay transactions of up to 400,000 weight units, and a Taproot input weighs 230.
pub(crate) const MAX_PAYLOADS: usize = 1_740;

/// Every threshold protocol that this signer was built with.
pub static PROTOCOLS: &[&dyn ThresholdProtocol] = &[
    &frost::TAPROOT,
    &frost::ED25519,
    #[cfg(feature = "threshold-ecdsa")]
    &crate::dkls::Dkls23,
];

/// Returns the implementation of `protocol`, or `None` if this signer was built without it.
pub fn protocol(protocol: Protocol) -> Option<&'static dyn ThresholdProtocol> {
    PROTOCOLS.iter().copied().find(|candidate| candidate.protocol() == protocol)
}

/// A threshold signature scheme. Signing starts from a [`KeyShare`] that it creates or loads.
pub trait ThresholdProtocol: Sync {
    /// Returns the identifier under which the log records this protocol.
    fn protocol(&self) -> Protocol;
    /// Starts a ceremony that gives this participant a share of a new key, or a new share of an
    /// existing one. Returns round 1 and the messages to send in it.
    fn start_ceremony(
        &self,
        input: CeremonyInput<'_>,
        plan: &CeremonyPlan,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError>;
    /// Decodes and validates the output of [`KeyShare::to_bytes`].
    fn load_share(&self, bytes: &Secret) -> Result<Arc<dyn KeyShare>, RoundError>;
    /// Verifies that a secret scalar restored from a backup matches `participant`'s verifying
    /// share.
    fn check_signing_share(
        &self,
        public_key_package: &[u8],
        participant: u16,
        signing_share: &Secret,
    ) -> Result<(), RoundError>;
}

/// One participant's decrypted share of a threshold key.
pub trait KeyShare: Send + Sync {
    /// Returns the number of the participant that holds the share.
    fn participant(&self) -> u16;
    /// Returns the public key, as the log records it.
    fn public_key(&self) -> Vec<u8>;
    /// Returns the key's public data, including every verifying share, as the log records it.
    fn public_key_package(&self) -> Vec<u8>;
    /// Serializes the whole share for encrypted storage.
    fn to_bytes(&self) -> Result<Secret, RoundError>;
    /// Returns the secret scalar, which a backup splits into shards.
    fn signing_share(&self) -> Secret;
    /// Returns the compressed public point of [`KeyShare::signing_share`].
    fn verifying_share(&self) -> Vec<u8>;
    /// Starts a signing session, and returns round 1 and the messages to send in it.
    ///
    /// Before signing a transfer attempt, the caller must durably record it in the signing history.
    fn start_signing(
        &self,
        session: &SigningSession,
    ) -> Result<(Box<dyn Round>, RoundOutput), RoundError>;
}

/// A participant's state while it waits for the messages of a round.
///
/// [`Round::finish`] consumes it, so no nonce can be used twice, even after an error.
pub trait Round: Send {
    /// Returns the participants whose messages this round needs.
    fn expected_senders(&self) -> ExpectedSenders;
    /// Processes the round's messages, which must come from exactly the expected senders.
    fn finish(self: Box<Self>, received: &RoundInput<'_>) -> Result<RoundOutcome, RoundError>;
}

/// The result of finishing a [`Round`].
pub enum RoundOutcome {
    /// The next round, and the messages that this participant sends in it.
    Continue(Box<dyn Round>, RoundOutput),
    /// The signing session is complete. The server combines all signers' partial signatures.
    PartialSignatures(Vec<u8>),
    /// The ceremony is complete. The caller must store the share before confirming it to the
    /// server.
    NewShare(Arc<dyn KeyShare>),
}

/// The key material that a participant brings to a ceremony.
pub enum CeremonyInput<'a> {
    /// None: the ceremony is a DKG for a new key.
    NewKey,
    /// Its current share, as serialized by [`KeyShare::to_bytes`].
    Share(&'a Secret),
    /// No share yet. The plan's helpers compute one for it.
    Joining {
        /// The key's current public key package.
        public_key_package: &'a [u8],
    },
    /// Only the secret scalar of its share, restored from a backup.
    Restored {
        /// The key's current public key package.
        public_key_package: &'a [u8],
        /// The restored scalar, as returned by [`KeyShare::signing_share`].
        signing_share: &'a Secret,
    },
}

/// The parameters of a ceremony. They come from the log and are the same for all participants,
/// except for `own_id`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CeremonyPlan {
    /// The ceremony's unique ID.
    pub id: [u8; 32],
    /// This signer's participant number.
    pub own_id: u16,
    /// The participants that hold a share after the ceremony.
    pub participants: BTreeSet<u16>,
    /// How many participants are needed to sign.
    pub threshold: u16,
    /// The participant that starts with no share, or with only a restored scalar.
    pub joining: Option<u16>,
    /// The participants that compute a share for the joining one. Empty if its scalar was restored.
    pub helpers: BTreeSet<u16>,
}

/// The parameters of a signing session.
pub struct SigningSession {
    /// The session's unique ID.
    pub id: [u8; 32],
    /// The participants that sign: exactly as many as the threshold.
    pub signers: BTreeSet<u16>,
    /// What to sign. Always derived by the signer itself, never taken from a request.
    pub payloads: Vec<SigningPayload>,
    /// Whether a FROST signer verifies its partial signatures before sending them, which takes
    /// longer than producing them.
    pub verifies_own_part: bool,
}

/// The messages that a participant sends in a round.
#[derive(Default)]
pub struct RoundOutput {
    /// The message for all participants. May be empty.
    pub broadcast: Vec<u8>,
    /// The plaintext messages by receiver, which the caller must encrypt.
    pub private_messages: ByParticipant<Secret>,
}

#[cfg(test)]
static_assertions::assert_not_impl_any!(
    RoundOutput: std::fmt::Debug, std::fmt::Display, serde::Serialize
);

/// The messages that a participant receives in a round, by sender.
pub struct RoundInput<'a> {
    /// The broadcasts, including the participant's own.
    pub broadcasts: &'a ByParticipant<Vec<u8>>,
    /// The private messages to this participant, already decrypted.
    pub private_messages: &'a ByParticipant<Secret>,
}

/// The participants whose messages a round needs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExpectedSenders {
    /// The expected senders of broadcasts.
    pub broadcasts: BTreeSet<u16>,
    /// The expected senders of private messages.
    pub private_messages: BTreeSet<u16>,
}

/// Why a round failed. Its secrets are gone, so recovery requires a new session.
#[expect(missing_docs, reason = "each variant documents its fields")]
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RoundError {
    /// The senders don't match [`Round::expected_senders`].
    #[error("a message is missing, or comes from an unexpected sender")]
    WrongSenders,
    /// The log or the server returned a different broadcast than this participant sent.
    #[error("this participant's own message was altered")]
    OwnMessageAltered,
    /// The plan or the session is invalid.
    #[error("{0}")]
    Invalid(&'static str),
    /// This participant's message couldn't be decoded.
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
    /// Returns the reason for the signer's response. The protocol's own details are its diagnostic.
    pub(crate) fn reason(&self) -> Reason {
        match self {
            Self::WrongSenders => reasons::mpc_senders_mismatch(),
            Self::OwnMessageAltered => reasons::mpc_own_message_altered(),
            Self::Invalid(detail) => reasons::mpc_parameters_invalid().with_diagnostic(detail),
            Self::Malformed(culprit) => reasons::mpc_message_malformed(*culprit),
            Self::Culprit { culprit, reason } => {
                reasons::mpc_message_invalid(*culprit).with_diagnostic(reason)
            }
            Self::Failed(detail) => reasons::mpc_aborted().with_diagnostic(detail),
            Self::Corrupt(detail) => reasons::signer_share_unusable().with_diagnostic(detail),
        }
    }

    /// Returns the participant that is provably malicious or faulty, if any.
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
    /// Fails with [`RoundError::WrongSenders`] unless `received` is from exactly these senders.
    pub fn check(&self, received: &RoundInput<'_>) -> Result<(), RoundError> {
        let complete = received.broadcasts.keys().eq(&self.broadcasts)
            && received.private_messages.keys().eq(&self.private_messages);
        if complete { Ok(()) } else { Err(RoundError::WrongSenders) }
    }
}

impl CeremonyPlan {
    /// Validates a plan whose participants must be numbered consecutively from 1, as for every new
    /// key.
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

    /// Returns all participants except this one.
    pub(crate) fn others(&self) -> BTreeSet<u16> {
        self.participants.iter().copied().filter(|id| *id != self.own_id).collect()
    }
}

impl SigningSession {
    /// Validates the session's signers and payload count against the key's threshold and
    /// participants.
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
                "a session needs exactly as many participants as the threshold, including this one",
            ));
        }
        if self.payloads.is_empty() || self.payloads.len() > MAX_PAYLOADS {
            return Err(RoundError::Invalid("a session must have 1 to 1740 payloads"));
        }
        Ok(())
    }
}
