//! Rollback: continuing the log from an earlier entry after all copies of the later ones are lost.
//!
//! A signer that has seen a lost entry rejects any replacement for it until a quorum has
//! signed a rollback certificate ([`LogRolledBack`]), which this module verifies. The log also gets
//! a new origin (its name in checkpoints), so that checkpoints of the two histories can't be
//! confused.
//!
//! The abandoned entries may have paid withdrawals or imposed restrictions, so a rollback also
//! freezes all transfers until a quorum lifts that freeze.

use super::{ActiveGovernance, LogRolledBack};
use crate::aggregates::{
    approvals::{approval_key::VoteEvidence, message},
    transfers::freeze::{self, FreezeScope},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_primitives::{
    Bytes, ErrorCode, FreezeId, Head, LogId, Reason, Refusal, Role, UserId, id, reasons,
};

/// The content of a rollback certificate: where the log continues, and what it abandons.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rollback {
    /// The log to roll back.
    pub log: LogId,
    /// The number in the log's new origin. It must exceed that of every earlier rollback, including
    /// any among the abandoned entries.
    pub number: u32,
    /// The last abandoned entry that any party is known to have seen.
    pub abandoned: Head,
    /// The last surviving entry. The rollback entry directly follows it.
    pub from: Head,
}

/// One approver's signature on a rollback certificate.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RollbackSignature {
    /// The approver who signed.
    pub user: UserId,
    /// The public key of the approval key that they used.
    pub key: Bytes,
    /// The signature of [`crate::approval_message::rollback`] for this user.
    pub signature: Bytes,
}

impl LogRolledBack {
    /// Returns the freeze of all transfers that is recorded with this rollback.
    ///
    /// Its ID depends on the last surviving entry, so that no earlier entry can take it, and on the
    /// rollback's number, so that approvals to lift an abandoned rollback's freeze don't apply.
    pub fn to_freeze(&self) -> freeze::Set {
        let Rollback { number, from, .. } = &self.rollback;
        let parts = [from.leaf.to_string(), number.to_string()];
        let derived = id::derived("strongroom/rollback/v1", &[&parts[0], &parts[1]]);
        freeze::Set {
            // Not a UUIDv8, which would make it an emergency halt.
            freeze: FreezeId(uuid::Builder::from_random_bytes(derived.into_bytes()).into_uuid()),
            scope: FreezeScope::Everything,
            user: UserId::SERVER,
            reason: "log_rolled_back".to_owned(),
        }
    }

    /// Verifies that this certificate authorizes the log to continue from `head`.
    ///
    /// # Errors
    ///
    /// Refuses a certificate that names another log or head, has a stale number, abandons no entry,
    /// or lacks valid signatures from the `policy` quorum, or the `users` quorum if that is larger.
    pub fn check(&self, governance: &ActiveGovernance, head: Head) -> Result<(), Refusal> {
        let Rollback { log, number, abandoned, from } = &self.rollback;
        let refuse = |reason: Reason| ErrorCode::LogRollback.refuse(reason);
        if *log != governance.log {
            return refuse(reasons::rollback_for_other_log(*log, governance.log));
        }
        // Gaps are allowed, because the abandoned entries may themselves contain rollbacks.
        if *number <= governance.rollbacks {
            let last = governance.rollbacks;
            return refuse(reasons::rollback_number_stale(*number, last));
        }
        if *from != head {
            return refuse(reasons::rollback_head_mismatch(
                from.position,
                from.leaf,
                head.position,
                head.leaf,
            ));
        }
        if abandoned.position <= from.position {
            return refuse(reasons::rollback_abandons_nothing());
        }
        self.check_signatures(governance)
    }

    fn check_signatures(&self, governance: &ActiveGovernance) -> Result<(), Refusal> {
        let quorums = governance.quorums(governance.quorums.for_rollbacks());
        let mut agreed = BTreeSet::new();
        for signature in &self.signatures {
            // Suspended approvers count: no one can be reinstated until the log runs again.
            let user = governance.enrolled_with(signature.user, Role::Approver)?;
            if !quorums.users().contains(&signature.user) || !agreed.insert(signature.user) {
                return ErrorCode::ApproverNotInGroup
                    .refuse(reasons::rollback_approver_ineligible(signature.user));
            }
            let Some(key) = user.approval_key(&signature.key) else {
                return ErrorCode::ApprovalKeyUnknown.refuse(reasons::approval_key_not_enrolled(
                    &signature.key.to_string(),
                    signature.user,
                ));
            };
            let text = message::rollback(&self.rollback, signature.user);
            let evidence = VoteEvidence::Signature { signature: signature.signature.clone() };
            if !key.verify(&text, &evidence) {
                return ErrorCode::ApprovalSignature
                    .refuse(reasons::rollback_signature_invalid(signature.user));
            }
        }
        if !quorums.satisfied_by(&agreed) {
            let signed = agreed.len();
            let needed = quorums.approvals();
            return ErrorCode::LogRollback
                .refuse(reasons::rollback_quorum_not_reached(signed, needed));
        }
        Ok(())
    }
}
