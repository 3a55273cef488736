//! The signer's trust anchor, and the checks that tie the log to it.
//!
//! The operator *pins* the genesis hash during setup. [`crate::follower`] then checks that the log
//! starts with that entry, lists this signer with its real keys, and continues after a rollback as
//! the operator accepted it.

use strongroom_domain::{
    Command, Digest, ErrorCode, Event, Position, RecordedEntry, Refusal, SignerId,
    governance::{Enrollment, GovernanceEvent, LogRolledBack, SignerChange},
    reasons,
};

/// The values that a signer trusts independently of the log, and checks the log against.
#[derive(Clone, Debug)]
pub struct TrustAnchor {
    /// The leaf hash of entry 1.
    pub genesis: Digest,
    /// This signer's ID.
    pub signer: SignerId,
    /// The Ed25519 public key that verifies this signer's messages.
    pub identity_key: [u8; 32],
    /// The Ed25519 public key that verifies this signer's cosignatures.
    pub witness_key: [u8; 32],
}

/// Checks an entry against the trust anchor: entry 1 must be the pinned genesis, and any entry that
/// enrolls this signer must list its real keys.
pub(crate) fn check_genesis(recorded: &RecordedEntry, pinned: &TrustAnchor) -> Result<(), Refusal> {
    // This runs for every entry, because a signer can also be enrolled after genesis.
    if recorded.head.position != Position::FIRST {
        return check_enrollment(recorded, pinned);
    }
    if recorded.head.leaf != pinned.genesis {
        let reason = reasons::signer_genesis_mismatch(recorded.head.leaf, pinned.genesis);
        return Err(Refusal::new(ErrorCode::SignerGenesis, reason));
    }
    let Command::Initialize(initialized) = &recorded.command else {
        return Err(Refusal::new(ErrorCode::SignerGenesis, reasons::signer_genesis_missing()));
    };
    match initialized.governance.signers.iter().find(|signer| signer.id == pinned.signer) {
        Some(enrollment) => check_own_keys(enrollment, pinned),
        // A quorum may add this signer later.
        None => Ok(()),
    }
}

/// Checks the keys in any enrollment of this signer after genesis.
fn check_enrollment(recorded: &RecordedEntry, pinned: &TrustAnchor) -> Result<(), Refusal> {
    for (_, event) in &recorded.events {
        if let Event::Governance(GovernanceEvent::SignersChanged(changed)) = event
            && let SignerChange::Enroll(enrollment) = &changed.change
            && enrollment.id == pinned.signer
        {
            check_own_keys(enrollment, pinned)?;
        }
    }
    Ok(())
}

fn check_own_keys(enrollment: &Enrollment, pinned: &TrustAnchor) -> Result<(), Refusal> {
    // An air-gapped signer cosigns nothing, so its enrollment has no witness key.
    let cosigns = enrollment.witness_key().is_none_or(|key| key.as_slice() == pinned.witness_key);
    if enrollment.identity_key.as_slice() == pinned.identity_key && cosigns {
        return Ok(());
    }
    Err(Refusal::new(ErrorCode::SignerGenesis, reasons::signer_enrolled_with_other_keys()))
}

/// Checks that the first entry after the rollback point is the rollback that this signer's operator
/// accepted.
pub(crate) fn check_rollback(
    recorded: &RecordedEntry,
    rolled_back: Option<&LogRolledBack>,
) -> Result<(), Refusal> {
    let Some(certificate) = rolled_back else { return Ok(()) };
    // `from` is the last surviving entry, from which the log resumes. The rollback entry must
    // directly follow it, so no other position needs checking.
    if Some(recorded.head.position) != certificate.rollback.from.position.next() {
        return Ok(());
    }
    if matches!(&recorded.command, Command::RollBackLog(rolled_back) if rolled_back == certificate)
    {
        return Ok(());
    }
    let reason = reasons::signer_expects_rollback(recorded.head.position);
    Err(Refusal::new(ErrorCode::LogRollback, reason))
}
