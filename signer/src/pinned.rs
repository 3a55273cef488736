//! What the signer's operator pinned. Checks that the log begins with the pinned entry, and lists
//! this signer with its own keys.

use strongroom_domain::{
    Command, Digest, ErrorCode, Event, Position, RecordedEntry, Refusal, SignerId,
    governance::{Enrollment, GovernanceEvent, LogRolledBack, SignerChange},
};

/// What a signer compares the log with.
#[derive(Clone, Debug)]
pub struct TrustAnchor {
    /// The leaf of entry 1.
    pub genesis: Digest,
    pub signer: SignerId,
    /// This signer's Ed25519 key for messages.
    pub identity_key: [u8; 32],
    /// This signer's Ed25519 key for cosignatures.
    pub witness_key: [u8; 32],
}

/// Checks that entry 1 is the pinned one, and that the governance configuration lists this signer only with its own
/// keys.
pub(crate) fn check_genesis(recorded: &RecordedEntry, pinned: &TrustAnchor) -> Result<(), Refusal> {
    if recorded.head.position != Position::FIRST {
        return check_enrollment(recorded, pinned);
    }
    if recorded.head.leaf != pinned.genesis {
        let reason =
            format!("entry 1 has leaf {}, but {} is pinned", recorded.head.leaf, pinned.genesis);
        return Err(Refusal::new(ErrorCode::SignerGenesis, reason));
    }
    let Command::Initialize(initialized) = &recorded.command else {
        return Err(Refusal::new(ErrorCode::SignerGenesis, "entry 1 is not a genesis entry"));
    };
    match initialized.governance.signers.iter().find(|signer| signer.id == pinned.signer) {
        Some(enrollment) => check_own_keys(enrollment, pinned),
        // A quorum may add this signer later.
        None => Ok(()),
    }
}

/// Checks an entry that adds this signer later.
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
    // An offline signer cosigns nothing, so the governance configuration lists no such key for it.
    let cosigns = enrollment.witness_key().is_none_or(|key| key.as_slice() == pinned.witness_key);
    if enrollment.identity_key.as_slice() == pinned.identity_key && cosigns {
        return Ok(());
    }
    let reason = format!(
        "the governance configuration lists signer {} with other keys than it has",
        pinned.signer
    );
    Err(Refusal::new(ErrorCode::SignerGenesis, reason))
}

/// Checks that the entry after a rollback's last common entry is the rollback that this
/// signer's operator accepted.
pub(crate) fn check_rollback(
    recorded: &RecordedEntry,
    rolled_back: Option<&LogRolledBack>,
) -> Result<(), Refusal> {
    let Some(certificate) = rolled_back else { return Ok(()) };
    if Some(recorded.head.position) != certificate.rollback.from.position.next() {
        return Ok(());
    }
    if matches!(&recorded.command, Command::RollBackLog(rolled_back) if rolled_back == certificate)
    {
        return Ok(());
    }
    let reason = format!(
        "entry {} must be the rollback that this signer's operator accepted",
        recorded.head.position
    );
    Err(Refusal::new(ErrorCode::LogRollback, reason))
}
