//! The governance configuration: users, roles, keys, signers and the policy in force. Only a quorum can change it,
//! except that one officer can put a stricter policy in force. It contains no names and no secrets.

mod change;
mod enrollment_file;
mod event;
mod genesis;
mod protocol_version;
mod quorums;
mod rights;
mod rollback;
mod service_account;
mod signers;
mod user;
mod witnessing;

pub use change::UserChange;
pub use enrollment_file::{LogPin, TlsPublicKey, enrollment_fingerprint};
pub use event::*;
pub use genesis::{GenesisSignature, GovernanceConfig};
pub(crate) use protocol_version::check_protocol_version_is_known;
pub use protocol_version::{NEWEST_PROTOCOL_VERSION, UnknownProtocolVersion};
pub use quorums::GovernanceQuorums;
pub use rollback::{Rollback, RollbackSignature};
pub use service_account::{ServiceAccount, ServiceAccountSignature};
pub use signers::{Enrollment, SignerChange, SignerConnectivity};
pub use user::{Role, User};
pub use witnessing::{
    Cosignatures, ML_DSA_44_KEY_BYTES, OutsideWitness, WitnessAlgorithm, Witnessing,
};

use crate::{
    Aggregate, Bytes, Corrupt, Digest, ErrorCode, Head, LogId, Refusal, SignerId, Timestamp,
    UserId,
    policy::{AllowlistDates, Destination, Label, Policy},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[cfg(test)]
mod tests;

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Governance(Option<ActiveGovernance>);

/// The current content of an initialized governance configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ActiveGovernance {
    /// The protocol version by which the next entry is decided.
    pub protocol_version: u32,
    pub log: LogId,
    /// The Ed25519 public key with which the log signs its checkpoints.
    pub log_key: Bytes,
    /// The ML-DSA-44 public key with which it also signs them.
    pub log_key_ml_dsa_44: Bytes,
    pub users: BTreeMap<UserId, User>,
    pub service_accounts: BTreeMap<UserId, ServiceAccount>,
    pub signers: BTreeMap<SignerId, Enrollment>,
    /// The SHA-256 and name of each build that signers may run. While it is empty, any build counts.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub builds: BTreeMap<Digest, Label>,
    pub quorums: GovernanceQuorums,
    pub policy: Policy,
    /// When each destination was added to the allowlist. 1970 for those of the genesis entry, because
    /// they needn't cool off.
    pub destinations_since: AllowlistDates,
    pub witnessing: Witnessing,
    /// The number in the log's name. Each rollback raises it, and so does each change of the log's keys.
    pub rollbacks: u32,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    Initialize(Initialized),
    /// Puts a policy in force that a quorum approved, and no officer vetoed.
    EnactPolicy(PolicyChanged),
    /// Lets an officer put a stricter policy in force.
    Tighten(PolicyTightened),
    ChangeUsers(UsersChanged),
    ChangeSigners(SignersChanged),
    /// Continues from the log's last entry after later entries were lost.
    RollBack {
        certificate: LogRolledBack,
        /// The log's last entry.
        head: Head,
    },
}

impl Governance {
    #[cfg(test)]
    pub(crate) const fn new(governance: ActiveGovernance) -> Self {
        Self(Some(governance))
    }

    /// Refuses if the log has no governance configuration yet.
    pub fn in_force(&self) -> Result<&ActiveGovernance, Refusal> {
        self.0.as_ref().ok_or_else(|| {
            Refusal::new(ErrorCode::GovernanceState, "this log has no governance configuration yet")
        })
    }
}

impl ActiveGovernance {
    /// Refuses unless the user has the role.
    pub fn require_role(&self, user: UserId, role: Role) -> Result<&User, Refusal> {
        self.users.get(&user).filter(|user| user.roles.contains(&role)).ok_or_else(|| {
            Refusal::new(
                ErrorCode::RoleMissing,
                format!("user {user} does not have the role {}", role.name()),
            )
        })
    }

    /// Whether a signer with this build may get new work.
    pub fn admits(&self, build: Digest) -> bool {
        self.builds.is_empty() || self.builds.contains_key(&build)
    }

    /// The origin of the log's checkpoints (C2SP tlog-checkpoint): `strongroom/<log>`, and after
    /// a rollback or new keys `strongroom/<log>/<n>`, so that two histories never share a name.
    pub fn origin(&self) -> String {
        origin(self.log, self.rollbacks)
    }

    /// The name under which a signer cosigns: `strongroom/<log>/signer/<signer>`.
    pub fn witness_name(&self, signer: SignerId) -> String {
        format!("{}/signer/{signer}", origin(self.log, 0))
    }

    /// Checks that a policy is valid, has the next version, and can be applied with the current
    /// users.
    pub fn check_next_policy(&self, policy: &Policy) -> Result<(), Refusal> {
        policy.check()?;
        if Some(policy.version) != self.policy.version.checked_add(1) {
            let next = self.policy.version.saturating_add(1);
            let reason = format!("the next policy has version {next}, not {}", policy.version);
            return ErrorCode::PolicyInvalid.refuse(reason);
        }
        policy.check_keeps_tokens(&self.policy)?;
        let next = Self { policy: policy.clone(), ..self.clone() };
        next.check()?;
        next.check_observers(self)
    }

    fn check_tighter(&self, policy: &Policy) -> Result<(), Refusal> {
        self.check_next_policy(policy)?;
        let looser = |refusal: Refusal| Refusal::new(ErrorCode::PolicyTightens, refusal.reason);
        policy.tightens(&self.policy).map_err(looser)
    }

    /// Destinations that are new on the allowlist, or have other functions than before, count as added at `at`.
    fn put_in_force(&mut self, policy: &Policy, at: Timestamp) {
        let mut since = AllowlistDates::new();
        for destination in &policy.destinations {
            let before = self.destinations_since.get(&destination.network);
            let before = before.and_then(|by_address| by_address.get(&destination.address));
            let added_at = before.copied().unwrap_or(at);
            since
                .entry(destination.network)
                .or_default()
                .insert(destination.address.clone(), added_at);
        }
        for Destination { network, address, .. } in
            policy.contracts().chain(self.policy.contracts())
        {
            if policy.functions(*network, address) != self.policy.functions(*network, address)
                && let Some(added_at) =
                    since.get_mut(network).and_then(|dates| dates.get_mut(address))
            {
                *added_at = at;
            }
        }
        self.destinations_since = since;
        self.policy = policy.clone();
    }
}

fn invalid<T>(reason: impl Into<String>) -> Result<T, Refusal> {
    ErrorCode::GovernanceInvalid.refuse(reason)
}

fn origin(log: LogId, rollbacks: u32) -> String {
    match rollbacks {
        0 => format!("strongroom/{log}"),
        number => format!("strongroom/{log}/{number}"),
    }
}

impl Aggregate for Governance {
    const KIND: &'static str = "governance";
    type Command = Command;
    type Event = GovernanceEvent;

    fn decide(&self, command: Command) -> Result<Vec<GovernanceEvent>, Refusal> {
        match (&self.0, command) {
            (None, Command::Initialize(initialized)) => {
                initialized.governance.policy.check()?;
                initialized.governance.check()?;
                initialized.check_signatures()?;
                Ok(vec![initialized.into()])
            }
            (Some(governance), Command::EnactPolicy(changed)) => {
                governance.check_next_policy(&changed.policy)?;
                Ok(vec![changed.into()])
            }
            (Some(governance), Command::Tighten(tightened)) => {
                governance.require_role(tightened.user, Role::Officer)?;
                governance.check_tighter(&tightened.policy)?;
                Ok(vec![tightened.into()])
            }
            (Some(governance), Command::ChangeUsers(changed)) => {
                // Computing the next governance configuration checks the change. The result is dropped, because `evolve` applies it.
                governance.after(&changed.change)?;
                Ok(vec![changed.into()])
            }
            (Some(governance), Command::ChangeSigners(changed)) => {
                // This too only checks the change.
                governance.after_signers(&changed.change)?;
                Ok(vec![changed.into()])
            }
            (Some(governance), Command::RollBack { certificate, head }) => {
                certificate.check(governance, head)?;
                Ok(vec![certificate.into()])
            }
            (Some(_), Command::Initialize(_)) => {
                ErrorCode::GovernanceState.refuse("this log already has a governance configuration")
            }
            (None, _) => {
                ErrorCode::GovernanceState.refuse("this log has no governance configuration yet")
            }
        }
    }

    fn evolve(&mut self, event: &GovernanceEvent, time: Timestamp) -> Result<(), Corrupt> {
        let state = if self.0.is_some() { "initialized" } else { "not initialized" };
        let kind = event.kind();
        let corrupt = || Corrupt { aggregate: Self::KIND, state, event: kind };
        match (&mut self.0, event) {
            (governance @ None, GovernanceEvent::Initialized(initialized)) => {
                *governance = Some(initialized.governance.as_ref().into());
            }
            (Some(governance), GovernanceEvent::LogRolledBack(rolled_back)) => {
                governance.rollbacks = rolled_back.rollback.number;
            }
            (Some(governance), GovernanceEvent::PolicyChanged(changed)) => {
                governance.put_in_force(&changed.policy, time);
            }
            (Some(governance), GovernanceEvent::PolicyTightened(tightened)) => {
                governance.put_in_force(&tightened.policy, time);
            }
            (Some(governance), GovernanceEvent::UsersChanged(changed)) => {
                governance.change(&changed.change).map_err(|_| corrupt())?;
            }
            (Some(governance), GovernanceEvent::SignersChanged(changed)) => {
                governance.change_signers(&changed.change).map_err(|_| corrupt())?;
            }
            (Some(_), GovernanceEvent::Initialized(_)) | (None, _) => return Err(corrupt()),
        }
        Ok(())
    }
}
