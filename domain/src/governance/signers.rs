//! Signers, and how they get the log. A quorum enrolls and retires them after genesis. The caller
//! checks that a retired signer holds no key.

use super::{ActiveGovernance, invalid};
use crate::{Bytes, ErrorCode, Refusal, SignerId, policy::Label, signer::SignerBuild};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum SignerChange {
    /// The signer may hold keys. If it is connected, it cosigns the log.
    Enroll(Enrollment),
    /// The signer holds no key, and no longer cosigns.
    Retire { signer: SignerId },
}

impl SignerChange {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Enroll(_) => "enroll-signer",
            Self::Retire { .. } => "retire-signer",
        }
    }

    pub const fn signer(&self) -> SignerId {
        match self {
            Self::Enroll(enrollment) => enrollment.id,
            Self::Retire { signer } => *signer,
        }
    }
}

/// A signer's public keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "EnrollmentJson", into = "EnrollmentJson")]
pub struct Enrollment {
    pub id: SignerId,
    /// Ed25519. Signs its statements and its TLS handshakes.
    pub identity_key: Bytes,
    /// X25519. Other signers encrypt ceremony messages to it.
    pub sealing_key: Bytes,
    pub link: SignerConnectivity,
    /// What users call it at first.
    pub label: Option<Label>,
    /// What it ran when it wrote its enrollment file. This counts until its first signed report or offline session.
    pub running: Option<SignerBuild>,
}

/// How a signer gets the log and gives its responses. It never changes, because ids and keys are never
/// enrolled again.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SignerConnectivity {
    /// Over a network. The signer is also a witness of the log.
    Connected {
        /// Ed25519. Cosigns checkpoints, and signs nothing else.
        witness_key: Bytes,
    },
    /// Custodians carry the log to it, and its responses back. It has no network.
    Offline,
}

/// An enrollment in an event. An offline signer has no witness key.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EnrollmentJson {
    id: SignerId,
    identity_key: Bytes,
    sealing_key: Bytes,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    witness_key: Option<Bytes>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    label: Option<Label>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    running: Option<SignerBuild>,
}

impl SignerConnectivity {
    /// Only a connected signer has a witness key.
    pub fn new(witness_key: Option<Bytes>) -> Self {
        witness_key.map_or(Self::Offline, |witness_key| Self::Connected { witness_key })
    }
}

impl From<EnrollmentJson> for Enrollment {
    fn from(json: EnrollmentJson) -> Self {
        let EnrollmentJson { id, identity_key, sealing_key, label, running, .. } = json;
        let link = SignerConnectivity::new(json.witness_key);
        Self { id, identity_key, sealing_key, link, label, running }
    }
}

impl From<Enrollment> for EnrollmentJson {
    fn from(enrollment: Enrollment) -> Self {
        let Enrollment { id, identity_key, sealing_key, link, label, running } = enrollment;
        let witness_key = match link {
            SignerConnectivity::Connected { witness_key } => Some(witness_key),
            SignerConnectivity::Offline => None,
        };
        Self { id, identity_key, sealing_key, witness_key, label, running }
    }
}

impl Enrollment {
    /// `None` if the signer is offline, because only connected signers are witnesses.
    pub const fn witness_key(&self) -> Option<&Bytes> {
        match &self.link {
            SignerConnectivity::Connected { witness_key } => Some(witness_key),
            SignerConnectivity::Offline => None,
        }
    }

    pub const fn is_offline(&self) -> bool {
        matches!(self.link, SignerConnectivity::Offline)
    }
}

impl ActiveGovernance {
    /// Whether this is an enrolled signer that is air-gapped.
    pub fn is_offline(&self, signer: SignerId) -> bool {
        self.signers.get(&signer).is_some_and(Enrollment::is_offline)
    }

    /// The governance configuration after `change`. Refuses a change that would make it invalid.
    pub(crate) fn after_signers(&self, change: &SignerChange) -> Result<Self, Refusal> {
        let mut next = self.clone();
        next.change_signers(change)?;
        if let SignerChange::Enroll(enrollment) = change {
            let shares_key = |other: &&Enrollment| {
                other.id != enrollment.id && other.sealing_key == enrollment.sealing_key
            };
            if let Some(other) = next.signers.values().find(shares_key) {
                let other = other.id;
                return invalid(format!("signer {other} already has this sealing key"));
            }
        }
        next.check_witnesses()?;
        next.check()?;
        Ok(next)
    }

    /// Applies a change, and refuses one that would change nothing.
    pub(super) fn change_signers(&mut self, change: &SignerChange) -> Result<(), Refusal> {
        match change {
            SignerChange::Enroll(enrollment) => {
                if self.signers.contains_key(&enrollment.id) {
                    let reason = format!("signer {} is enrolled already", enrollment.id);
                    return ErrorCode::SignerState.refuse(reason);
                }
                self.signers.insert(enrollment.id, enrollment.clone());
            }
            SignerChange::Retire { signer } => {
                if self.signers.remove(signer).is_none() {
                    return ErrorCode::SignerState
                        .refuse(format!("no signer is enrolled as {signer}"));
                }
            }
        }
        Ok(())
    }
}
