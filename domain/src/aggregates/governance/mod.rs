//! The governance aggregate: the users, roles, approval keys, signers, quorums and policy that are
//! in force.
//!
//! The genesis entry sets the initial configuration, and nearly every decision consults the current
//! one, [`ActiveGovernance`]. Changing it requires a quorum, except that a single security officer
//! can *tighten* the policy: replace it with one that allows nothing new. An officer can also
//! *suspend* a user. The aggregate contains no personal names and no secrets.

mod change;
mod enrollment_file;
mod event;
mod genesis;
mod origins;
mod protocol_version;
mod quorums;
mod rights;
mod rollback;
mod service_account;
mod signers;
mod strictness;
mod suspension;
mod user;
mod witnessing;

pub use change::UserChange;
pub use enrollment_file::{LogPin, TlsPublicKey, enrollment_fingerprint};
pub use event::*;
pub use genesis::{GenesisSignature, GovernanceConfig};
pub use origins::SignaturePurpose;
pub use protocol_version::{NEWEST_PROTOCOL_VERSION, UnknownProtocolVersion};
pub use quorums::GovernanceQuorums;
pub use rollback::{Rollback, RollbackSignature};
pub use service_account::{ServiceAccount, ServiceAccountSignature};
pub use signers::{Enrollment, SignerChange, SignerConnectivity};
pub use strongroom_primitives::Role;
pub use suspension::{Suspension, Suspensions};
pub use user::User;
pub use witnessing::{
    Cosignatures, ML_DSA_44_KEY_BYTES, OutsideWitness, WitnessAlgorithm, Witnessing,
};

use crate::aggregates::{
    Aggregate, Corrupt,
    policy::{AllowlistDates, Destination, Policy},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Bytes, Digest, ErrorCode, Head, Label, LogId, Reason, Refusal, SignerId, Timestamp, UserId,
    reasons,
};

#[cfg(test)]
mod tests;

/// The governance aggregate. Empty until the genesis entry is applied.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Governance(Option<ActiveGovernance>);

/// The current governance configuration of an initialized log.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ActiveGovernance {
    /// The protocol version whose rules decide the next entry.
    pub protocol_version: u32,
    /// The log's unique ID, set at genesis.
    pub log: LogId,
    /// The Ed25519 public key with which the log signs its checkpoints.
    pub log_key: Bytes,
    /// The ML-DSA-44 public key with which the log also signs its checkpoints.
    pub log_key_ml_dsa_44: Bytes,
    /// The enrolled users, including auto-approvers.
    pub users: BTreeMap<UserId, User>,
    /// The enrolled service accounts. Their IDs never collide with those of `users`.
    pub service_accounts: BTreeMap<UserId, ServiceAccount>,
    /// When each service account was enrolled or last renewed, unless that was at genesis. No rule
    /// reads it: it tells alerts how long the account's lifetime is.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub service_accounts_since: BTreeMap<UserId, Timestamp>,
    /// The users and service accounts that a security officer has suspended. They stay enrolled.
    pub suspensions: Suspensions,
    /// The enrolled signers. Retired ones are removed.
    pub signers: BTreeMap<SignerId, Enrollment>,
    /// The SHA-256 and name of each build that signers may run. If empty, any build is admitted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub builds: BTreeMap<Digest, Label>,
    /// The web origins whose passkeys may vote. If empty, those of any origin may.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub approval_origins: BTreeSet<String>,
    /// Further origins, whose passkeys compliance officers may use for compliance decisions only.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub compliance_origins: BTreeSet<String>,
    /// Who must approve governance changes.
    pub quorums: GovernanceQuorums,
    /// The veto periods that were in force before, in seconds. Each change keeps the period under
    /// which it was proposed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub earlier_veto_periods_s: BTreeSet<u64>,
    /// The policy in force, which governs transfers.
    pub policy: Policy,
    /// When each destination was added to the allowlist. Those from the genesis entry are dated at
    /// the Unix epoch, because they have no cooling-off period.
    pub destinations_since: AllowlistDates,
    /// The outside witnesses that cosign checkpoints, and how long a cosignature stays valid.
    pub witnessing: Witnessing,
    /// The number in the log's [origin](Self::origin). Each rollback increases it, and so does each
    /// change of the log's keys.
    pub rollbacks: u32,
}

/// A command for the [`Governance`] aggregate. Where a change needs a proposal, the caller has
/// checked that it was approved.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Installs the initial configuration. Valid only once.
    Initialize(Initialized),
    /// Enacts a policy that a quorum approved and no security officer vetoed.
    EnactPolicy(PolicyChanged),
    /// Enacts a stricter policy on one security officer's authority.
    Tighten(PolicyTightened),
    /// Applies a [`UserChange`].
    ChangeUsers(UsersChanged),
    /// Suspends a user on one security officer's authority.
    Suspend(UserSuspended),
    /// Lifts a suspension, which the caller has found to be in force.
    Reinstate(UserReinstated),
    /// Enrolls or retires a signer.
    ChangeSigners(SignersChanged),
    /// Continues the log from its last surviving entry, after later entries were lost.
    RollBack {
        /// The rollback, signed by a quorum.
        certificate: LogRolledBack,
        /// The log's current last entry, which the certificate must name.
        head: Head,
    },
}

impl Governance {
    #[cfg(test)]
    pub(crate) const fn new(governance: ActiveGovernance) -> Self {
        Self(Some(governance))
    }

    /// Returns the current configuration.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::GovernanceState`] if the log is not initialized.
    pub fn in_force(&self) -> Result<&ActiveGovernance, Refusal> {
        self.0
            .as_ref()
            .ok_or_else(|| Refusal::new(ErrorCode::GovernanceState, reasons::log_not_initialized()))
    }
}

impl ActiveGovernance {
    /// Returns the user if they have `role`. Unlike [`Self::may`], this never accepts a service
    /// account.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::RoleMissing`] if the user is unknown or lacks the role, and
    /// [`ErrorCode::UserSuspended`] if they are suspended.
    pub fn require_role(&self, user: UserId, role: Role) -> Result<&User, Refusal> {
        self.suspensions.check(user)?;
        self.enrolled_with(user, role)
    }

    /// Like [`Self::require_role`], but accepts a suspended user.
    pub(crate) fn enrolled_with(&self, user: UserId, role: Role) -> Result<&User, Refusal> {
        self.users.get(&user).filter(|user| user.roles.contains(&role)).ok_or_else(|| {
            Refusal::new(ErrorCode::RoleMissing, reasons::role_required(user, &[role]))
        })
    }

    /// Whether a signer that runs `build` may be given new work.
    pub fn admits(&self, build: Digest) -> bool {
        self.builds.is_empty() || self.builds.contains_key(&build)
    }

    /// Returns the origin of the log's checkpoints (C2SP tlog-checkpoint).
    ///
    /// It is `strongroom/<log>`, or `strongroom/<log>/<n>` after a rollback or a change of the
    /// log's keys, so that two histories never share an origin.
    pub fn origin(&self) -> String {
        origin(self.log, self.rollbacks)
    }

    /// Returns the key name under which a signer cosigns checkpoints:
    /// `strongroom/<log>/signer/<signer>`.
    pub fn witness_name(&self, signer: SignerId) -> String {
        format!("{}/signer/{signer}", origin(self.log, 0))
    }

    /// Checks that `policy` can succeed the current one.
    ///
    /// # Errors
    ///
    /// Refuses a policy that is invalid, does not have the next version, or requires approvers or
    /// observers that are not enrolled.
    pub fn check_next_policy(&self, policy: &Policy) -> Result<(), Refusal> {
        policy.check()?;
        if Some(policy.version) != self.policy.version.checked_add(1) {
            let next = self.policy.version.saturating_add(1);
            return ErrorCode::PolicyInvalid
                .refuse(reasons::policy_version_unexpected(next, policy.version));
        }
        let next = Self { policy: policy.clone(), ..self.clone() };
        next.check()?;
        next.check_observers(self)
    }

    /// Checks that `policy` is a valid successor that allows nothing new.
    fn check_tighter(&self, policy: &Policy) -> Result<(), Refusal> {
        self.check_next_policy(policy)?;
        let looser = |refusal: Refusal| Refusal::new(ErrorCode::PolicyTightens, refusal.reason);
        policy.tightens(&self.policy).map_err(looser)
    }

    /// Installs `policy`. Destinations that are new to the allowlist, or whose permitted contract
    /// functions changed, are dated `at`, which starts their cooling-off period.
    fn activate_policy(&mut self, policy: &Policy, at: Timestamp) {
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

fn invalid<T>(reason: Reason) -> Result<T, Refusal> {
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
                governance.require_role(tightened.user, Role::SecurityOfficer)?;
                governance.check_tighter(&tightened.policy)?;
                Ok(vec![tightened.into()])
            }
            (Some(governance), Command::ChangeUsers(changed)) => {
                // Build the next configuration only to validate the change. `evolve` applies it.
                governance.after(&changed.change)?;
                Ok(vec![changed.into()])
            }
            (Some(governance), Command::Suspend(suspended)) => {
                governance.check_suspension(&suspended)?;
                Ok(vec![suspended.into()])
            }
            (Some(_), Command::Reinstate(reinstated)) => Ok(vec![reinstated.into()]),
            (Some(governance), Command::ChangeSigners(changed)) => {
                // As above, this only validates.
                governance.with_signer_change(&changed.change)?;
                Ok(vec![changed.into()])
            }
            (Some(governance), Command::RollBack { certificate, head }) => {
                certificate.check(governance, head)?;
                Ok(vec![certificate.into()])
            }
            (Some(_), Command::Initialize(_)) => {
                ErrorCode::GovernanceState.refuse(reasons::log_already_initialized())
            }
            (None, _) => ErrorCode::GovernanceState.refuse(reasons::log_not_initialized()),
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
                governance.activate_policy(&changed.policy, time);
            }
            (Some(governance), GovernanceEvent::PolicyTightened(tightened)) => {
                governance.activate_policy(&tightened.policy, time);
            }
            (Some(governance), GovernanceEvent::UsersChanged(changed)) => {
                governance.change(&changed.change).map_err(|_| corrupt())?;
                governance.date_service_accounts(&changed.change, time);
            }
            (Some(governance), GovernanceEvent::UserSuspended(suspended)) => {
                governance.suspensions.impose(suspended, time);
            }
            (Some(governance), GovernanceEvent::UserReinstated(reinstated)) => {
                governance.suspensions.reinstate(reinstated, time);
            }
            (Some(governance), GovernanceEvent::SignersChanged(changed)) => {
                governance.change_signers(&changed.change).map_err(|_| corrupt())?;
            }
            (Some(_), GovernanceEvent::Initialized(_)) | (None, _) => return Err(corrupt()),
        }
        Ok(())
    }
}
