//! The commands of the [`Key`](super::Key) aggregate.
//!
//! The functions in `rules/` issue them after checking the rules that involve other aggregates,
//! such as roles and approvals.

use super::{
    Assigned, BackedUp, ChangeCommand, Confirmed, CosignerProven, Halted, KeyRequest, Proven,
    Quarantined, RecoveryDrilled, RoundPublished,
};
use strongroom_primitives::{ProposalId, Reason, UserId};

/// A command for the [`Key`](super::Key) aggregate.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Requests a new key, pending a quorum's approval.
    Request {
        /// The key to generate, and its proposal.
        request: KeyRequest,
        /// The user who requested it.
        initiator: UserId,
    },
    /// Records the quorum's approval, which starts the key ceremony.
    Approve,
    /// Records a participant's broadcast in the key ceremony or in a change of shares.
    PublishRound(RoundPublished),
    /// Records the key's proof of possession. The caller has verified the signatures.
    Prove(Proven),
    /// Records one multisig cosigner's proof of possession. The caller has verified the signature.
    ProveCosigner(CosignerProven),
    /// Drives a refresh or reshare of an MPC key.
    Change(ChangeCommand),
    /// Records that a share was split into backup shards for officers. The caller has verified the
    /// signature.
    BackUp(BackedUp),
    /// Records a recovery drill of a share's backup. The caller has verified the signature.
    Drill(RecoveryDrilled),
    /// Records the public key that a participant obtained from the ceremony. The caller has
    /// verified the signature.
    Confirm(Confirmed),
    /// Binds a key that has proven possession to a wallet. The caller has checked that this is the
    /// key's first wallet, or an approved sibling (a wallet with the same key on another EVM
    /// network).
    Assign(Assigned),
    /// Abandons the wallet that was requested with the key, because their proposal ended before the
    /// key's proof of possession.
    AbandonWallet,
    /// Restarts an approved DKG under a new epoch.
    Retry {
        /// Why the previous run failed.
        reason: Reason,
    },
    /// Abandons a key that is awaiting approval or being generated.
    Fail {
        /// Why the ceremony failed or never started.
        reason: Reason,
    },
    /// Quarantines the key because a signing protocol aborted on a failed cryptographic check.
    Quarantine(Quarantined),
    /// Quarantines the key at a security officer's request. The caller has checked the user's role.
    Halt(Halted),
    /// Marks the key as retired. The caller has checked that its wallets are rotated and empty.
    Retire,
    /// Lifts the key's quarantine after a quorum's approval.
    Release {
        /// The proposal that the quorum approved.
        proposal: ProposalId,
    },
}
