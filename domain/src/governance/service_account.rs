//! A service account that sends requests to the API and signs them (RFC 9421). It never approves anything:
//! auto-approvers that do are enrolled as users. The compliance server is a service account too, and also signs
//! what it writes to the log.

use super::{ActiveGovernance, Role, invalid};
use crate::{Bytes, ErrorCode, Refusal, Timestamp, UserId, approval_message, policy::Label};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, net::IpAddr};

/// A service account and its rights. Only the server enforces `expires_at`, because the log proves who
/// approved something, not who asked for it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceAccount {
    /// A random id.
    pub id: UserId,
    /// The Ed25519 public key with which it signs requests.
    pub key: Bytes,
    /// Only initiator, viewer, auditor, compliance and observer.
    pub roles: BTreeSet<Role>,
    /// The operations that it may call. If empty, all that its roles allow.
    pub scopes: BTreeSet<Label>,
    /// The CIDR blocks from which it may connect. If empty, it may connect from anywhere.
    pub networks: Vec<String>,
    pub expires_at: Timestamp,
}

/// Proves that a service account vouches for what an event says.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServiceAccountSignature {
    pub service_account: UserId,
    /// When it signed, by its own clock.
    pub at: Timestamp,
    /// Ed25519 by the service account's key, over a text that names the event's content.
    pub signature: Bytes,
}

impl ActiveGovernance {
    /// A compliance server is a service account with the role compliance.
    pub(crate) fn compliance_server(&self, id: UserId) -> Option<&ServiceAccount> {
        self.service_accounts
            .get(&id)
            .filter(|service_account| service_account.roles.contains(&Role::Compliance))
    }

    /// The service accounts with the role observer.
    pub fn observers(&self) -> impl Iterator<Item = &ServiceAccount> {
        self.service_accounts
            .values()
            .filter(|service_account| service_account.roles.contains(&Role::Observer))
    }

    /// Checks that a compliance server signed this text.
    pub(crate) fn check_compliance(
        &self,
        signed: &ServiceAccountSignature,
        text: &str,
    ) -> Result<(), Refusal> {
        let Some(service_account) = self.compliance_server(signed.service_account) else {
            let reason = format!(
                "{} is no service account with the role compliance",
                signed.service_account
            );
            return ErrorCode::RoleMissing.refuse(reason);
        };
        if approval_message::verify(&service_account.key, text, &signed.signature) {
            return Ok(());
        }
        ErrorCode::ScreeningInvalid.refuse("the compliance server did not sign this")
    }
}

impl ServiceAccount {
    pub(super) fn check(&self) -> Result<(), Refusal> {
        let id = self.id;
        let is_allowed = |role: &Role| {
            matches!(
                role,
                Role::Initiator | Role::Viewer | Role::Auditor | Role::Compliance | Role::Observer
            )
        };
        if self.roles.is_empty() || !self.roles.iter().all(is_allowed) {
            return invalid(format!(
                "service account {id}: its roles must be one or more of initiator, viewer, auditor, \
                 compliance and observer"
            ));
        }
        if self.roles.contains(&Role::Observer) && self.roles.contains(&Role::Initiator) {
            let reason = format!(
                "service account {id}: an observer can't ask for payments, so it isn't an initiator"
            );
            return ErrorCode::RoleSeparation.refuse(reason);
        }
        if !approval_message::is_public_key(&self.key) {
            return invalid(format!(
                "service account {id}: {} is not an Ed25519 public key",
                self.key
            ));
        }
        if let Some(scope) = self.scopes.iter().find(|scope| !scope.is_id()) {
            return invalid(format!("service account {id}: no operation is called `{scope}`"));
        }
        match self.networks.iter().find(|block| !is_cidr_block(block)) {
            Some(block) => invalid(format!(
                "service account {id}: `{}` is not a network: expected its first address and the length of \
                 its prefix, such as 192.0.2.0/24",
                block.escape_debug()
            )),
            None => Ok(()),
        }
    }
}

/// Whether this is a CIDR block in its only spelling, with no bit set behind the prefix.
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
