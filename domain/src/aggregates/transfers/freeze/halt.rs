//! Emergency halts: a security officer stops every signer without the server (decision 0077).
//!
//! The officer signs a [`Halt`] with their approval key and sends it straight to the signers, in
//! the format of [`halt_wire`](super::halt_wire). Signers report it to the server, which records it
//! as a freeze of everything. The freeze's ID is a hash of the signed text, so only a quorum that
//! lifts that very halt ends it.

use super::check_reason;
use crate::aggregates::{
    approvals::{
        approval_key::{ApprovalKey, VoteEvidence},
        message,
    },
    governance::ActiveGovernance,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strongroom_primitives::{
    Bytes, ErrorCode, FreezeId, LogId, Refusal, Role, Timestamp, UserId, id, reasons,
};

/// The most halts of one security officer that can be in force at a time. It bounds what a stolen
/// key can make signers store.
pub const MAX_HALTS_PER_OFFICER: usize = 8;

/// A security officer's order that signers use no wallet key until a quorum lifts it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Halt {
    /// The security officer.
    pub officer: UserId,
    /// The time by the officer's clock. It only makes the halt unique: a halt never expires, so
    /// that a wrong clock can't defeat it.
    pub signed_at: Timestamp,
    /// Why. Must not contain personal data, because the log is never erased.
    pub reason: String,
}

/// A [`Halt`] with a signature that has not necessarily been verified.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedHalt {
    /// What the officer signed.
    pub halt: Halt,
    /// The 64-byte Ed25519 or P-256 signature of [`crate::approval_message::halt`]. Passkeys can't sign a
    /// halt, because they work only on the server's pages.
    pub signature: Bytes,
}

/// The part of the governance configuration that verifies halts.
///
/// It includes suspended officers. Otherwise one officer, or a compromised server, could disarm
/// all the others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HaltKeys {
    /// The log whose signers the officers can halt.
    pub log: LogId,
    by_officer: BTreeMap<UserId, Vec<ApprovalKey>>,
}

impl Halt {
    /// Derives the ID of the freeze that records this halt in `log`.
    pub fn id(&self, log: LogId) -> FreezeId {
        FreezeId(id::derived("strongroom/halt/v1", &[&message::halt(log, self)]))
    }
}

impl SignedHalt {
    /// Checks the sizes of the reason and the signature, without verifying it.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::ReasonMissing`] or [`ErrorCode::ApprovalSignature`].
    pub fn check_size(&self) -> Result<(), Refusal> {
        if self.signature.array::<64>().is_none() {
            return ErrorCode::ApprovalSignature
                .refuse(reasons::halt_signature_invalid(self.halt.officer));
        }
        check_reason(&self.halt.reason)
    }
}

impl HaltKeys {
    /// Collects the security officers' approval keys, except passkeys.
    pub fn new(governance: &ActiveGovernance) -> Self {
        let officers =
            governance.users.values().filter(|user| user.roles.contains(&Role::SecurityOfficer));
        let by_officer = officers.map(|officer| {
            let keys = officer.approval_keys.iter();
            let keys = keys.filter(|key| !matches!(key, ApprovalKey::WebAuthn { .. }));
            (officer.id, keys.cloned().collect::<Vec<_>>())
        });
        let by_officer = by_officer.filter(|(_, keys)| !keys.is_empty()).collect();
        Self { log: governance.log, by_officer }
    }

    /// Whether no security officer has a key that can sign a halt.
    pub fn is_empty(&self) -> bool {
        self.by_officer.is_empty()
    }

    /// Whether `user` is a security officer with a key that can sign a halt.
    pub fn has_officer(&self, user: UserId) -> bool {
        self.by_officer.contains_key(&user)
    }

    /// Verifies a halt, and returns its ID.
    ///
    /// # Errors
    ///
    /// [`ErrorCode::ApprovalSignature`] unless a key of that security officer signed it for this
    /// log, and [`ErrorCode::ReasonMissing`] if its reason is empty or too long.
    pub fn verify(&self, signed: &SignedHalt) -> Result<FreezeId, Refusal> {
        self.verify_message(signed, message::halt)
    }

    /// Like [`Self::verify`], for a drill. Its signature is never valid for a halt.
    pub fn verify_drill(&self, signed: &SignedHalt) -> Result<FreezeId, Refusal> {
        self.verify_message(signed, message::halt_drill)
    }

    fn verify_message(
        &self,
        SignedHalt { halt, signature }: &SignedHalt,
        render: fn(LogId, &Halt) -> String,
    ) -> Result<FreezeId, Refusal> {
        let evidence = VoteEvidence::Signature { signature: signature.clone() };
        let is_authentic = self.by_officer.get(&halt.officer).is_some_and(|keys| {
            let text = render(self.log, halt);
            keys.iter().any(|key| key.verify(&text, &evidence))
        });
        if !is_authentic {
            return ErrorCode::ApprovalSignature
                .refuse(reasons::halt_signature_invalid(halt.officer));
        }
        check_reason(&halt.reason)?;
        Ok(halt.id(self.log))
    }
}
