//! The commands of a key.

use super::{
    Assigned, BackedUp, ChangeCommand, Confirmed, CosignerProven, Halted, KeyRequest, Proven,
    Quarantined, RecoveryDrilled, RoundPublished,
};
use crate::{ProposalId, UserId};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Asks a quorum for a new key.
    Request {
        request: KeyRequest,
        initiator: UserId,
    },
    Approve,
    /// Records a participant's broadcast.
    PublishRound(RoundPublished),
    /// Records that the key can sign. The caller has verified the signatures.
    Prove(Proven),
    /// Records that a cosigner can sign. The caller has verified the signature.
    ProveCosigner(CosignerProven),
    Change(ChangeCommand),
    /// Records that a share was split among officers. The caller has verified the signature.
    BackUp(BackedUp),
    /// Records that officers restored a share for practice. The caller has verified the signature.
    Drill(RecoveryDrilled),
    /// Records the public key that a participant's ceremony produced. The caller has verified the
    /// signature.
    Confirm(Confirmed),
    /// Lets a wallet use the key.
    Assign(Assigned),
    Fail {
        reason: String,
    },
    /// Stops all use of the key, because signing aborted cryptographically.
    Quarantine(Quarantined),
    /// An officer stops all use of the key. The caller has checked that the user is an officer.
    Halt(Halted),
    /// The caller has checked that the key's wallet was rotated and is empty.
    Retire,
    /// A quorum lets signers use the key again.
    Release {
        proposal: ProposalId,
    },
}
