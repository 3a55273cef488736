//! The enrollment of signers, the processes that hold keys, in the governance configuration.
//!
//! A signer is either *connected*, in which case it also cosigns the log's checkpoints as a
//! witness, or *offline* (air-gapped). After genesis, a quorum enrolls and retires signers. The
//! caller must check that a signer holds no key before retiring it.

use super::ActiveGovernance;
use crate::aggregates::keys::signer::SignerBuild;
use serde::{Deserialize, Serialize};
use std::mem::offset_of;
use strongroom_primitives::{Bytes, ErrorCode, Label, Refusal, SignerId, reasons};

/// A change to the set of enrolled signers.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum SignerChange {
    /// Enrolls a signer, which may then hold keys. A connected signer also becomes a witness.
    Enroll(Enrollment),
    /// Removes a signer that holds no key. It stops being a witness.
    Retire {
        /// The signer to remove.
        signer: SignerId,
    },
}

impl SignerChange {
    /// Returns the `snake_case` name of this kind of change.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Enroll(_) => "enroll_signer",
            Self::Retire { .. } => "retire_signer",
        }
    }

    /// Returns the signer that is enrolled or retired.
    pub const fn signer(&self) -> SignerId {
        match self {
            Self::Enroll(enrollment) => enrollment.id,
            Self::Retire { signer } => *signer,
        }
    }
}

/// A signer's identity and public keys, as recorded in the governance configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "EnrollmentJson", into = "EnrollmentJson")]
pub struct Enrollment {
    /// The signer's ID, which is never reused.
    pub id: SignerId,
    /// The Ed25519 public key that verifies the signer's messages and TLS handshakes.
    pub identity_key: Bytes,
    /// Whether the signer is connected or air-gapped.
    pub link: SignerConnectivity,
    /// The signer's initial label. Later changes are in [`crate::labels`].
    pub label: Option<Label>,
    /// The build that it ran when it wrote its enrollment file. This applies until its first signed
    /// build report or offline session.
    pub running: Option<SignerBuild>,
}

/// How a signer receives the log and returns its responses. This never changes, because an ID or
/// key is never enrolled a second time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SignerConnectivity {
    /// Over a network. The signer is also a witness of the log.
    Connected {
        /// The Ed25519 public key that cosigns checkpoints, and nothing else.
        witness_key: Bytes,
    },
    /// Air-gapped: custodians carry the log to the signer, and its responses back.
    Offline,
    /// Like [`Self::Offline`], but the host may have a network. For demos and tests: no wallet with
    /// real funds can have such a participant.
    SimulatedAirGap,
}

/// The serialized form of [`Enrollment`]. A missing `witness_key` marks an offline signer.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EnrollmentJson {
    id: SignerId,
    identity_key: Bytes,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    witness_key: Option<Bytes>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    simulated_air_gap: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    label: Option<Label>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    running: Option<SignerBuild>,
}

// The console's `strongroom.js` sends these fields.
const _: [usize; 6] = [
    offset_of!(EnrollmentJson, id),
    offset_of!(EnrollmentJson, identity_key),
    offset_of!(EnrollmentJson, witness_key),
    offset_of!(EnrollmentJson, simulated_air_gap),
    offset_of!(EnrollmentJson, label),
    offset_of!(EnrollmentJson, running),
];

impl SignerConnectivity {
    /// Interprets the fields of an enrollment file. Only a connected signer has a witness key, but
    /// adding one doesn't hide a simulated air gap.
    pub fn new(witness_key: Option<Bytes>, simulated_air_gap: bool) -> Self {
        if simulated_air_gap {
            return Self::SimulatedAirGap;
        }
        witness_key.map_or(Self::Offline, |witness_key| Self::Connected { witness_key })
    }
}

impl From<EnrollmentJson> for Enrollment {
    fn from(json: EnrollmentJson) -> Self {
        let EnrollmentJson { id, identity_key, label, running, .. } = json;
        let link = SignerConnectivity::new(json.witness_key, json.simulated_air_gap);
        Self { id, identity_key, link, label, running }
    }
}

impl From<Enrollment> for EnrollmentJson {
    fn from(enrollment: Enrollment) -> Self {
        let simulated_air_gap = enrollment.has_simulated_air_gap();
        let Enrollment { id, identity_key, link, label, running } = enrollment;
        let witness_key = match link {
            SignerConnectivity::Connected { witness_key } => Some(witness_key),
            SignerConnectivity::Offline | SignerConnectivity::SimulatedAirGap => None,
        };
        Self { id, identity_key, witness_key, simulated_air_gap, label, running }
    }
}

impl Enrollment {
    /// Returns the key that cosigns checkpoints, or `None` for an offline signer, which is not a
    /// witness.
    pub const fn witness_key(&self) -> Option<&Bytes> {
        match &self.link {
            SignerConnectivity::Connected { witness_key } => Some(witness_key),
            SignerConnectivity::Offline | SignerConnectivity::SimulatedAirGap => None,
        }
    }

    /// Whether the signer is air-gapped, even if only in simulation.
    pub const fn is_offline(&self) -> bool {
        matches!(self.link, SignerConnectivity::Offline | SignerConnectivity::SimulatedAirGap)
    }

    /// Whether the signer's air gap is only simulated.
    pub const fn has_simulated_air_gap(&self) -> bool {
        matches!(self.link, SignerConnectivity::SimulatedAirGap)
    }
}

impl ActiveGovernance {
    /// Whether `signer` is enrolled and air-gapped.
    pub fn is_offline(&self, signer: SignerId) -> bool {
        self.signers.get(&signer).is_some_and(Enrollment::is_offline)
    }

    /// Whether `signer` is enrolled with a simulated air gap.
    pub fn has_simulated_air_gap(&self, signer: SignerId) -> bool {
        self.signers.get(&signer).is_some_and(Enrollment::has_simulated_air_gap)
    }

    /// Returns the configuration that would result from `change`, or refuses if it would be
    /// invalid.
    pub(crate) fn with_signer_change(&self, change: &SignerChange) -> Result<Self, Refusal> {
        let mut next = self.clone();
        next.change_signers(change)?;
        next.check_witnesses()?;
        next.check()?;
        Ok(next)
    }

    /// Applies `change` in place, refusing one that has no effect. Does not validate the result.
    pub(super) fn change_signers(&mut self, change: &SignerChange) -> Result<(), Refusal> {
        match change {
            SignerChange::Enroll(enrollment) => {
                if self.signers.contains_key(&enrollment.id) {
                    return ErrorCode::SignerState
                        .refuse(reasons::signer_already_enrolled(enrollment.id));
                }
                self.signers.insert(enrollment.id, enrollment.clone());
            }
            SignerChange::Retire { signer } => {
                if self.signers.remove(signer).is_none() {
                    return ErrorCode::SignerState.refuse(reasons::signer_not_enrolled(*signer));
                }
            }
        }
        Ok(())
    }
}
