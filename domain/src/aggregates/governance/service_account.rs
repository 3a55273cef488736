//! Service accounts: non-human API callers that sign their requests (RFC 9421).
//!
//! A service account never votes; software that does is enrolled as an auto-approver user. The
//! compliance server and observers are service accounts that also sign what they submit to the log,
//! with a [`ServiceAccountSignature`].

use super::{ActiveGovernance, UserChange, invalid};
use crate::aggregates::approvals::signature;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, net::IpAddr};
use strongroom_primitives::{Bytes, ErrorCode, Label, Refusal, Role, Timestamp, UserId, reasons};

/// An enrolled service account and its permissions.
///
/// Readers of the log enforce `expires_at` only for signed orders. For other requests, the log
/// proves who approved an action, not who requested it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceAccount {
    /// A random ID, from the same ID space as users.
    pub id: UserId,
    /// The Ed25519 public key with which it signs requests.
    pub key: Bytes,
    /// A non-empty subset of initiator, viewer, auditor, compliance, observer and relay. An observer
    /// can't also be an initiator, and a relay combines only with viewer and auditor.
    pub roles: BTreeSet<Role>,
    /// The API operations that it may call. If empty, all that its roles allow.
    pub scopes: BTreeSet<Label>,
    /// The CIDR blocks from which it may connect. If empty, it may connect from anywhere.
    pub networks: Vec<String>,
    /// When the server stops accepting its requests.
    pub expires_at: Timestamp,
}

/// A service account's signature of an event's content, which every reader of the log can verify.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceAccountSignature {
    /// The service account that signed.
    pub service_account: UserId,
    /// When it signed, by its own clock.
    pub at: Timestamp,
    /// The Ed25519 signature, by the service account's key, of a message that describes the event's
    /// content.
    pub signature: Bytes,
}

impl ActiveGovernance {
    /// Returns the service account `id` if it is a compliance server, that is, if it has the
    /// compliance role.
    pub(crate) fn compliance_server(&self, id: UserId) -> Option<&ServiceAccount> {
        self.service_accounts
            .get(&id)
            .filter(|service_account| service_account.roles.contains(&Role::Compliance))
    }

    /// Returns the service accounts that have the observer role.
    pub fn observers(&self) -> impl Iterator<Item = &ServiceAccount> {
        self.service_accounts
            .values()
            .filter(|service_account| service_account.roles.contains(&Role::Observer))
    }

    /// Moves the expiry of each of `ids` to `expires_at`, which must be later.
    pub(super) fn renew(
        &mut self,
        ids: &BTreeSet<UserId>,
        expires_at: Timestamp,
    ) -> Result<(), Refusal> {
        if ids.is_empty() {
            return ErrorCode::UserChange.refuse(reasons::renewal_empty());
        }
        for id in ids {
            let Some(account) = self.service_accounts.get_mut(id) else {
                return ErrorCode::UserChange.refuse(reasons::service_account_not_enrolled(*id));
            };
            if expires_at <= account.expires_at {
                return ErrorCode::UserChange
                    .refuse(reasons::renewal_not_later(*id, account.expires_at));
            }
            account.expires_at = expires_at;
        }
        Ok(())
    }

    pub(super) fn remove_service_account(&mut self, id: UserId) -> Result<(), Refusal> {
        if self.service_accounts.remove(&id).is_none() {
            return ErrorCode::UserChange.refuse(reasons::service_account_not_enrolled(id));
        }
        self.service_accounts_since.remove(&id);
        self.suspensions.lift(id);
        Ok(())
    }

    /// Records `time` as the start of the lifetime of each service account that `change` has
    /// enrolled or renewed.
    pub(super) fn date_service_accounts(&mut self, change: &UserChange, time: Timestamp) {
        if let UserChange::EnrollServiceAccount(account) = change {
            self.service_accounts_since.insert(account.id, time);
        } else if let UserChange::RenewServiceAccounts { service_accounts, .. } = change {
            self.service_accounts_since.extend(service_accounts.iter().map(|id| (*id, time)));
        }
    }

    /// Verifies that an enrolled compliance server signed `text`.
    pub(crate) fn check_compliance(
        &self,
        signed: &ServiceAccountSignature,
        text: &str,
    ) -> Result<(), Refusal> {
        let Some(service_account) = self.compliance_server(signed.service_account) else {
            return ErrorCode::RoleMissing
                .refuse(reasons::not_a_compliance_server(signed.service_account));
        };
        self.suspensions.check(service_account.id)?;
        if signature::verify(&service_account.key, text, &signed.signature) {
            return Ok(());
        }
        ErrorCode::ScreeningInvalid.refuse(reasons::compliance_signature_invalid())
    }
}

impl ServiceAccount {
    /// Validates the roles, key, scopes and CIDR blocks.
    pub(super) fn check(&self) -> Result<(), Refusal> {
        let id = self.id;
        let can_act =
            |role: &Role| matches!(role, Role::Initiator | Role::Compliance | Role::Observer);
        let is_allowed = |role: &Role| {
            can_act(role) || matches!(role, Role::Viewer | Role::Auditor | Role::Relay)
        };
        if self.roles.is_empty() || !self.roles.iter().all(is_allowed) {
            return invalid(reasons::service_account_roles_invalid(id));
        }
        if self.roles.contains(&Role::Observer) && self.roles.contains(&Role::Initiator) {
            return ErrorCode::RoleSeparation.refuse(reasons::observer_role_conflict(id));
        }
        // Otherwise one breach could both deceive approvers and request, screen or attest a theft.
        if self.roles.contains(&Role::Relay) && self.roles.iter().any(can_act) {
            return ErrorCode::RoleSeparation.refuse(reasons::relay_role_conflict(id));
        }
        if !signature::is_public_key(&self.key) {
            return invalid(reasons::service_account_key_invalid(id, &self.key.to_string()));
        }
        if let Some(scope) = self.scopes.iter().find(|scope| !scope.is_id()) {
            return invalid(reasons::service_account_scope_invalid(id, scope));
        }
        match self.networks.iter().find(|block| !is_cidr_block(block)) {
            Some(block) => invalid(reasons::service_account_cidr_invalid(id, block)),
            None => Ok(()),
        }
    }
}

/// Whether `block` is a CIDR block in canonical form, with no host bits set.
fn is_cidr_block(block: &str) -> bool {
    let Some((address, prefix)) = block.split_once('/') else { return false };
    let (Ok(ip), Ok(length)) = (address.parse::<IpAddr>(), prefix.parse::<u32>()) else {
        return false;
    };
    let host_bits = match ip {
        IpAddr::V4(ip) => {
            (length <= 32).then(|| u128::from(ip.to_bits().checked_shl(length).unwrap_or(0)))
        }
        IpAddr::V6(ip) => (length <= 128).then(|| ip.to_bits().checked_shl(length).unwrap_or(0)),
    };
    host_bits == Some(0) && format!("{ip}/{length}") == block
}

#[cfg(test)]
mod tests {
    use super::is_cidr_block;

    #[test]
    fn a_cidr_block_has_one_spelling() {
        for good in ["192.0.2.0/24", "0.0.0.0/0", "192.0.2.7/32", "2001:db8::/32", "::1/128"] {
            assert!(is_cidr_block(good), "{good}");
        }
        for bad in [
            "192.0.2.1/24",
            "192.0.2.0",
            "192.0.2.0/33",
            "192.0.2.0/024",
            "192.0.2.0/+24",
            "2001:DB8::/32",
            "2001:db8::1/32",
            "::/129",
            "example/24",
            "",
        ] {
            assert!(!is_cidr_block(bad), "{bad}");
        }
    }
}
