//! Initialization of a log.
//!
//! The first entry, the *genesis entry*, contains the initial [`GovernanceConfig`]: users, keys,
//! signers and the policy. Every human approver signs it. Each signer's operator pins the entry's
//! hash, so the initial configuration can't be substituted afterward.

use super::{
    ActiveGovernance, Enrollment, GovernanceQuorums, Initialized, ServiceAccount, Suspensions,
    User, Witnessing, invalid,
};
use crate::aggregates::{
    approvals::{approval_key::VoteEvidence, message},
    policy::{AllowlistDates, Policy},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strongroom_primitives::{
    Bytes, ErrorCode, Label, LogId, Refusal, Role, Timestamp, UserId, reasons,
};

/// One approver's signature of the initial governance configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GenesisSignature {
    /// The approver who signed.
    pub user: UserId,
    /// The public key of the approval key that they used.
    pub key: Bytes,
    /// The signature of [`crate::approval_message::genesis`].
    pub signature: Bytes,
}

/// The initial governance configuration, as stored in the genesis entry. [`ActiveGovernance`] is
/// the current one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GovernanceConfig {
    /// The protocol version that the log starts with. Versions start at 1.
    pub protocol_version: u32,
    /// The log's unique ID.
    pub log: LogId,
    /// The institution's name for the log.
    pub name: Label,
    /// The Ed25519 public key with which the log signs its checkpoints.
    pub log_key: Bytes,
    /// The ML-DSA-44 public key (FIPS 204, 1312 bytes) with which the log also signs its
    /// checkpoints.
    pub log_key_ml_dsa_44: Bytes,
    /// The initial users.
    pub users: Vec<User>,
    /// The initial service accounts, such as observers and mirrors.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service_accounts: Vec<ServiceAccount>,
    /// The initial signers.
    pub signers: Vec<Enrollment>,
    /// The outside witnesses that cosign checkpoints, and how long a cosignature stays valid.
    pub witnessing: Witnessing,
    /// The web origins whose passkeys may vote. If empty, those of any origin may.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub approval_origins: BTreeSet<String>,
    /// Further origins, whose passkeys compliance officers may use for compliance decisions only.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub compliance_origins: BTreeSet<String>,
    /// Who must approve governance changes.
    pub quorums: GovernanceQuorums,
    /// The initial policy, which must have version 1.
    pub policy: Policy,
}

impl GovernanceConfig {
    /// Validates the configuration. The policy's own rules are validated by [`Policy::check`].
    ///
    /// # Errors
    ///
    /// Refuses, among other things, duplicate users or signers, a quorum that can't be met, and
    /// invalid keys.
    pub fn check(&self) -> Result<(), Refusal> {
        if self.protocol_version == 0 {
            return invalid(reasons::protocol_version_zero());
        }
        if self.policy.version != 1 {
            return invalid(reasons::initial_policy_version_invalid());
        }
        let service_accounts = self.service_accounts.iter().map(|account| account.id);
        let ids = self.users.iter().map(|user| user.id).chain(service_accounts);
        if ids.clone().collect::<BTreeSet<_>>().len() != ids.count() {
            return invalid(reasons::duplicate_initial_user());
        }
        let signers: BTreeSet<_> = self.signers.iter().map(|signer| signer.id).collect();
        if signers.len() != self.signers.len() {
            return invalid(reasons::duplicate_initial_signer());
        }
        let labeled = self.signers.iter().filter_map(|signer| signer.label.as_ref());
        if labeled.clone().collect::<BTreeSet<_>>().len() != labeled.count() {
            return invalid(reasons::duplicate_signer_label());
        }
        let governance = ActiveGovernance::from(self);
        governance.check_witnesses()?;
        for user in &self.users {
            governance.check_new_keys(user, &user.approval_keys)?;
        }
        governance.check()
    }
}

impl Initialized {
    /// Checks that every approver except auto-approvers signed the configuration with one of their
    /// approval keys.
    pub(crate) fn check_signatures(&self) -> Result<(), Refusal> {
        let text = message::genesis(&self.governance);
        let approves = |user: &&User| user.roles.contains(&Role::Approver) && !user.auto_approver;
        for user in self.governance.users.iter().filter(approves) {
            let signed = self.signatures.iter().any(|signature| {
                let evidence = VoteEvidence::Signature { signature: signature.signature.clone() };
                signature.user == user.id
                    && user
                        .approval_key(&signature.key)
                        .is_some_and(|key| key.verify(&text, &evidence))
            });
            if !signed {
                return ErrorCode::GovernanceSignature
                    .refuse(reasons::genesis_signature_missing(user.id));
            }
        }
        Ok(())
    }
}

impl From<&GovernanceConfig> for ActiveGovernance {
    fn from(governance: &GovernanceConfig) -> Self {
        // The initial policy's destinations have no cooling-off period, so date them at the Unix
        // epoch.
        let mut since = AllowlistDates::new();
        for destination in &governance.policy.destinations {
            let on_network = since.entry(destination.network).or_default();
            on_network.insert(destination.address.clone(), Timestamp::from_micros(0));
        }
        Self {
            protocol_version: governance.protocol_version,
            log: governance.log,
            log_key: governance.log_key.clone(),
            log_key_ml_dsa_44: governance.log_key_ml_dsa_44.clone(),
            users: governance.users.iter().map(|user| (user.id, user.clone())).collect(),
            service_accounts: governance
                .service_accounts
                .iter()
                .map(|account| (account.id, account.clone()))
                .collect(),
            suspensions: Suspensions::default(),
            signers: governance.signers.iter().map(|signer| (signer.id, signer.clone())).collect(),
            builds: BTreeMap::new(),
            approval_origins: governance.approval_origins.clone(),
            compliance_origins: governance.compliance_origins.clone(),
            quorums: governance.quorums.clone(),
            earlier_veto_periods_s: BTreeSet::new(),
            policy: governance.policy.clone(),
            destinations_since: since,
            service_accounts_since: BTreeMap::new(),
            witnessing: governance.witnessing.clone(),
            rollbacks: 0,
        }
    }
}
