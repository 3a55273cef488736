//! Lets a log continue from an earlier entry if all later ones are lost everywhere. Signers that
//! have read a lost entry accept no other in its place until those who approve policies have signed
//! a certificate. The log gets a new name, so that checkpoints of its two histories can't be
//! confused.

use super::{ActiveGovernance, LogRolledBack, Role};
use crate::{
    Bytes, ErrorCode, Head, LogId, Refusal, UserId, approval_key::VoteEvidence, approval_message,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Where a log continues, and what it gives up.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rollback {
    pub log: LogId,
    /// Greater than that of every earlier rollback, including those that are given up, because
    /// the log's new name contains it.
    pub number: u32,
    /// The last entry that anybody has of those that are given up.
    pub abandoned: Head,
    /// The last entry that remains. The rollback follows it.
    pub from: Head,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RollbackSignature {
    pub user: UserId,
    /// The public key.
    pub key: Bytes,
    /// Over [`approval_message::rollback`] for this user.
    pub signature: Bytes,
}

impl LogRolledBack {
    /// Checks that the governance configuration lets the log continue from `head`.
    pub fn check(&self, governance: &ActiveGovernance, head: Head) -> Result<(), Refusal> {
        let Rollback { log, number, abandoned, from } = &self.rollback;
        let refuse = |reason: String| ErrorCode::LogRollback.refuse(reason);
        if *log != governance.log {
            return refuse(format!("the certificate is for log {log}, this is {}", governance.log));
        }
        // The number can skip some, because entries that are given up can contain rollbacks.
        if *number <= governance.rollbacks {
            let last = governance.rollbacks;
            return refuse(format!(
                "rollback {number} can't follow rollback {last}: use a higher number"
            ));
        }
        if *from != head {
            return refuse(format!(
                "the certificate continues from entry {} with hash {}, but the log ends at entry \
                 {} with hash {}",
                from.position, from.leaf, head.position, head.leaf
            ));
        }
        if abandoned.position <= from.position {
            return refuse("no entry is given up, so the log needs no certificate".to_owned());
        }
        self.check_signatures(governance)
    }

    fn check_signatures(&self, governance: &ActiveGovernance) -> Result<(), Refusal> {
        // No quorum is stricter than the one for policies.
        let quorums = governance.quorums(&governance.quorums.policy);
        let mut agreed = BTreeSet::new();
        for signature in &self.signatures {
            let user = governance.require_role(signature.user, Role::Approver)?;
            if !quorums.users().contains(&signature.user) || !agreed.insert(signature.user) {
                let reason =
                    format!("{} signed twice, or is not in the quorum's group", signature.user);
                return ErrorCode::ApproverNotInGroup.refuse(reason);
            }
            let Some(key) = user.approval_key(&signature.key) else {
                let reason =
                    format!("{} is not an approval key of {}", signature.key, signature.user);
                return ErrorCode::ApprovalKeyUnknown.refuse(reason);
            };
            let text = approval_message::rollback(&self.rollback, signature.user);
            let evidence = VoteEvidence::Signature { signature: signature.signature.clone() };
            if !key.verify(&text, &evidence) {
                let reason = format!("{} did not sign this rollback", signature.user);
                return ErrorCode::ApprovalSignature.refuse(reason);
            }
        }
        if !quorums.satisfied_by(&agreed) {
            let signed = agreed.len();
            let needed = quorums.approvals();
            let reason = format!("{signed} of the quorum signed, but {needed} must");
            return ErrorCode::LogRollback.refuse(reason);
        }
        Ok(())
    }
}
