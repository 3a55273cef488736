//! The commands of a transfer.

use super::{
    Abstention, AttemptAuthorized, AttemptFound, AttemptRefused, AttemptSigned, AttemptsExpired,
    CanceledOnChain, CancellationApproved, Confirmed, InternalRequested, MaxFeeRaised,
    PartiallySigned, Refused, Requested, ReturnAuthorized, Stopped,
};
use crate::{Amount, ProposalId, UserId};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Requests a transfer. If the policy refuses it, that is recorded too.
    Request {
        /// The id of the proposal, if the policy allows one.
        proposal: ProposalId,
        /// Contains no proposal yet.
        requested: Box<Requested>,
    },
    /// Moves funds among our own wallets. The caller has checked that this is allowed.
    RequestInternal(Box<InternalRequested>),
    /// Every check of compliance is clear.
    Clear,
    /// The transfer can never be paid. The caller has checked that.
    Refuse(Refused),
    Approve,
    Reject,
    Cancel {
        user: UserId,
    },
    /// The proposal has expired, or too few users can still approve it.
    Expire,
    /// The caller has checked that the user is an officer.
    Stop(Stopped),
    /// Adds a transaction that pays.
    Authorize(AttemptAuthorized),
    /// Adds a cancellation or a CPFP child.
    Return {
        returned: ReturnAuthorized,
        /// The most that a cancellation may cost.
        max_cancellation_fee: Amount,
    },
    /// Its quorum approved a higher max fee.
    RaiseMaxFee(MaxFeeRaised),
    /// Its quorum approved a cancellation.
    ApproveCancellation(CancellationApproved),
    /// A cancellation is final.
    ConfirmCancellation(CanceledOnChain),
    RecordRefusal(AttemptRefused),
    /// Records a partial signature. The caller has checked that the key has this cosigner.
    RecordPartial(PartiallySigned),
    RecordSigned(AttemptSigned),
    /// Records a transaction that the network has, but the log lacks or has with other signatures.
    RecordFound(AttemptFound),
    /// A node accepted the transaction.
    RecordBroadcast {
        attempt: u32,
    },
    /// The payment is final.
    Confirm(Confirmed),
    /// A reorg removed the block of a confirmed payment.
    Revert,
    /// No reorg is expected to undo the confirmed payment any more.
    Finalize,
    /// Ends the transfer, because others have spent what all of its transactions need. A quorum has
    /// seen that.
    Exclude {
        reason: String,
    },
    /// Ends the transfer, because all of its transactions have expired. The caller has checked that.
    ExpireAttempts(AttemptsExpired),
    /// Ends the transfer without a payment, which is possible only while no complete signature can
    /// exist. If an attempt named signers, the caller has verified the abstention of each.
    Fail {
        reason: String,
        abstentions: Vec<Abstention>,
    },
    /// The transaction failed on its chain, and still cost `fee`.
    FailOnChain {
        attempt: u32,
        fee: Amount,
        reason: String,
    },
}
