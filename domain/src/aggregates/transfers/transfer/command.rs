//! The commands accepted by the [`Transfer`](super::Transfer) aggregate.
//!
//! The aggregate validates only its own state. Checks that involve other aggregates belong to the
//! caller, the cross-aggregate decision layer, as noted on each variant. An *attempt* is one
//! transaction built for the transfer. An *abstention* is a signer's signed promise never to sign a
//! payment for it.

use super::{
    Abstention, AttemptAuthorized, AttemptFound, AttemptRefused, AttemptSigned, AttemptsExpired,
    CanceledOnChain, CancellationApproved, Confirmed, FeeSubsidized, InternalRequested,
    MaxFeeRaised, PartiallySigned, Refused, Requested, ReturnAuthorized, SigningRequested, SpedUp,
    Stopped,
};
use crate::aggregates::ledger::deposit::BlockRef;
use strongroom_primitives::{Amount, ProposalId, Reason, UserId};

/// A command to a [`Transfer`](super::Transfer).
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Requests a transfer. A request that the policy denies is recorded too, with its refusal.
    Request {
        /// The ID that the approval proposal gets if the policy allows the transfer.
        proposal: ProposalId,
        /// The event to record. Its `proposal` is filled in by the aggregate.
        requested: Box<Requested>,
    },
    /// Requests an internal transfer. The caller has checked that it is allowed.
    RequestInternal(Box<InternalRequested>),
    /// Records that the transfer passed all compliance screening.
    Clear,
    /// Refuses a transfer that the caller has determined can never be paid.
    Refuse(Refused),
    /// Ends the deferral of signing, if there is one. The caller has checked the user's role.
    RequestSigning(SigningRequested),
    /// Records that the quorum approved the transfer.
    Approve,
    /// Records that the quorum rejected the transfer.
    Reject,
    /// Withdraws the request. Possible only before the first attempt.
    Cancel {
        /// The requesting user, who must be the transfer's initiator.
        user: UserId,
    },
    /// Ends the transfer because its proposal expired or can no longer reach its quorum.
    Expire,
    /// Stops the transfer before its first attempt. The caller has checked that the user is a
    /// security officer.
    Stop(Stopped),
    /// Adds a payment attempt: the first transaction, or a replacement.
    Authorize(AttemptAuthorized),
    /// Adds a cancellation or a CPFP child, whose outputs all return to the wallet.
    Return(ReturnAuthorized),
    /// Raises the fee limit at the expense of the gas station, the institution's account for
    /// network fees. The caller has checked its limits.
    SubsidizeFee(FeeSubsidized),
    /// Switches to high priority. The caller has checked the user's role.
    SpeedUp(SpedUp),
    /// Marks the transfer for cancellation. The caller has checked that an overdraft blocks it.
    RecordUnfunded,
    /// Applies a higher max fee that the quorum approved, or that the fee budget allows.
    RaiseMaxFee(MaxFeeRaised),
    /// Records that the quorum approved an on-chain cancellation.
    ApproveCancellation(CancellationApproved),
    /// Records that a cancellation transaction is confirmed.
    ConfirmCancellation(CanceledOnChain),
    /// Records that a signer refused to sign the current attempt.
    RecordRefusal(AttemptRefused),
    /// Records a multisig cosigner's signatures. The caller has checked that the cosigner belongs
    /// to the key.
    RecordPartial(PartiallySigned),
    /// Records the fully signed transaction of the current attempt.
    RecordSigned(AttemptSigned),
    /// Records a transaction found on the network that the log lacks, or has with different
    /// signatures.
    RecordFound(AttemptFound),
    /// Records that a node accepted the signed transaction.
    RecordBroadcast {
        /// The attempt number, which must be that of the current attempt.
        attempt: u32,
    },
    /// Records that a payment attempt is confirmed on chain.
    Confirm(Confirmed),
    /// Records that a reorg removed the block containing the confirmed payment.
    Revert,
    /// Closes a confirmed transfer once no reorg is expected to undo it.
    Finalize,
    /// Fails the transfer because an external transaction spent funds that all of its attempts
    /// depend on, as attested by a quorum.
    Exclude {
        /// The explanation to record in the log.
        reason: Reason,
    },
    /// Ends the transfer because all of its transactions expired on chain, which the caller has
    /// checked.
    ExpireAttempts(AttemptsExpired),
    /// Fails the transfer without a payment. Possible only while no complete signature can exist.
    Fail {
        /// The explanation to record in the log.
        reason: Reason,
        /// One abstention from each signer that any attempt named, verified by the caller. Empty if
        /// there was no attempt.
        abstentions: Vec<Abstention>,
    },
    /// Fails the transfer because its transaction failed on chain, which still cost a fee.
    FailOnChain {
        /// The number of the attempt that failed.
        attempt: u32,
        /// The block that contains it.
        block: BlockRef,
        /// The fee that the network charged, in base units of the native asset.
        fee: Amount,
        /// The explanation to record in the log.
        reason: Reason,
    },
}
