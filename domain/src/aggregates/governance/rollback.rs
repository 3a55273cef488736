//! Rollback: continuing the log from an earlier entry, and abandoning every other branch.
//!
//! A signer that has seen an abandoned entry rejects any replacement for it until a quorum has
//! signed a rollback certificate ([`LogRolledBack`]), which this module verifies. The log also gets
//! a new origin (its name in checkpoints), so that checkpoints of the two histories can't be
//! confused.
//!
//! Signers act only on witnessed entries, and keep them unless the certificate overrides that. Even
//! so, every rollback freezes all transfers until a quorum lifts that freeze: the abandoned entries
//! may have imposed restrictions, or be witnessed in a copy that the recovery missed.

use super::{ActiveGovernance, LogRolledBack};
use crate::aggregates::{
    approvals::{
        approval_key::{ApprovalKey, VoteEvidence},
        message,
    },
    transfers::freeze::{self, FreezeScope},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strongroom_primitives::{
    Bytes, ErrorCode, FreezeId, Head, LogId, Position, Reason, Refusal, Role, UserId, id, reasons,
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
    /// The position that no abandoned branch goes beyond. A signer with a longer log refuses.
    pub abandoned: Position,
    /// The last surviving entry. The rollback entry directly follows it.
    pub from: Head,
    /// The *override*: whether signers also drop witnessed entries, which may have paid withdrawals.
    pub abandons_witnessed: bool,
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

impl RollbackSignature {
    /// Returns the signature's key, if its user may sign a rollback with it under `governance`.
    fn eligible_key<'a>(
        &self,
        governance: &'a ActiveGovernance,
    ) -> Result<&'a ApprovalKey, Refusal> {
        // Suspended approvers count: no one can be reinstated until the log runs again.
        let user = governance.enrolled_with(self.user, Role::Approver)?;
        if !governance.quorums(governance.quorums.for_rollbacks()).users().contains(&self.user) {
            return ErrorCode::ApproverNotInGroup
                .refuse(reasons::rollback_approver_ineligible(self.user));
        }
        user.approval_key(&self.key).ok_or_else(|| {
            let reason = reasons::approval_key_not_enrolled(&self.key.to_string(), self.user);
            Refusal::new(ErrorCode::ApprovalKeyUnknown, reason)
        })
    }

    fn check(&self, rollback: &Rollback, governance: &ActiveGovernance) -> Result<(), Refusal> {
        let text = message::rollback(rollback, self.user);
        let evidence = VoteEvidence::Signature { signature: self.signature.clone() };
        if self.eligible_key(governance)?.verify(&text, &evidence) {
            return Ok(());
        }
        ErrorCode::ApprovalSignature.refuse(reasons::rollback_signature_invalid(self.user))
    }
}

impl LogRolledBack {
    /// Assembles a certificate, without verifying it. `governance` is the configuration at the last
    /// surviving entry.
    pub fn new(
        rollback: Rollback,
        signatures: Vec<RollbackSignature>,
        governance: &ActiveGovernance,
    ) -> Self {
        let (signatures, later_signatures) = signatures
            .into_iter()
            .partition(|signature| signature.eligible_key(governance).is_ok());
        Self { rollback, signatures, later_signatures }
    }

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
        let Rollback { log, number, abandoned, from, .. } = &self.rollback;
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
        if *abandoned <= from.position {
            return refuse(reasons::rollback_abandons_nothing());
        }
        self.check_signatures(governance)
    }

    /// Verifies that the quorum of `latest`, the configuration at the end of the caller's own copy
    /// of the log, has signed too.
    ///
    /// [`Self::check`] alone would let former approvers return to a time when they were in office.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::LogRollback`] if the certificate is for another log, or lacks that quorum.
    pub fn check_latest_quorum(&self, latest: &ActiveGovernance) -> Result<(), Refusal> {
        if self.rollback.log != latest.log {
            return ErrorCode::LogRollback
                .refuse(reasons::rollback_for_other_log(self.rollback.log, latest.log));
        }
        let quorums = latest.quorums(latest.quorums.for_rollbacks());
        let signatures = self.signatures.iter().chain(&self.later_signatures);
        let valid = signatures.filter(|signature| signature.check(&self.rollback, latest).is_ok());
        let agreed: BTreeSet<_> = valid.map(|signature| signature.user).collect();
        if quorums.satisfied_by(&agreed) {
            return Ok(());
        }
        ErrorCode::LogRollback
            .refuse(reasons::rollback_lacks_latest_quorum(agreed.len(), quorums.approvals()))
    }

    fn check_signatures(&self, governance: &ActiveGovernance) -> Result<(), Refusal> {
        let quorums = governance.quorums(governance.quorums.for_rollbacks());
        let mut agreed = BTreeSet::new();
        for signature in &self.signatures {
            if !agreed.insert(signature.user) {
                return ErrorCode::ApproverNotInGroup
                    .refuse(reasons::rollback_approver_ineligible(signature.user));
            }
            signature.check(&self.rollback, governance)?;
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
