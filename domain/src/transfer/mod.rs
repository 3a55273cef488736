//! A transfer's life, from the request to the chain.
//!
//! Before the first attempt, there is nothing to sign, and the transfer can simply end. Afterwards a
//! signature may exist that the log lacks, so the payment could still take effect. Then the transfer
//! ends only if every signer that was named promises never to sign it, or by what its chain shows.

mod attempts;
mod batch;
mod command;
mod confirmed;
mod event;
mod found;
mod internal;
mod paid;
mod request;

pub use attempts::{Attempts, SignedAttempt};
pub(crate) use batch::fee_shares;
pub use batch::{BatchRole, BatchWithdrawal, MAX_MEMBERS};
pub use command::Command;
pub use confirmed::ConfirmedPayment;
pub use event::*;
pub use found::SupersededAttempt;
pub use internal::InternalTransfer;
pub use paid::PaidDestinations;
pub use request::TransferRequest;

use crate::{
    Aggregate, Corrupt, ErrorCode, ProposalId, Refusal, Timestamp, Txid, freeze::check_reason,
};
use serde::{Deserialize, Serialize};

#[cfg(test)]
mod tests;

/// A transfer's life. Closed transfers keep only what a repeated step needs, because every reader
/// of the log keeps them for a week.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Transfer {
    #[default]
    Unknown,
    /// The policy allows it, and compliance checks it. Nobody is asked to approve it yet.
    PendingScreening(Box<TransferRequest>),
    /// The policy allows it, and a quorum is being asked. If the policy refuses, a refusal follows
    /// in the same entry.
    AwaitingApproval(Box<TransferRequest>),
    /// The quorum approved it, and no transaction was built yet.
    Approved(Box<TransferRequest>),
    /// A transaction was built, but the log doesn't have it with all signatures.
    Signing(Box<Attempts>),
    /// The transaction is signed. Only its chain decides from now on.
    Signed(Box<Attempts>),
    /// A node accepted the transaction.
    Broadcast(Box<Attempts>),
    /// The payment is final on its chain, but a reorg can still undo it.
    Confirmed(Box<ConfirmedPayment>),
    Closed(ClosedTransfer),
}

/// How a transfer ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ClosedTransfer {
    /// The policy or compliance refused it.
    Refused,
    /// Its quorum rejected it.
    Rejected,
    /// Its initiator withdrew it.
    Canceled,
    /// Its proposal expired.
    Expired,
    /// It ended without a payment after it was approved, and no signer has signed one.
    Failed,
    /// As [`Self::Failed`], but a signer may have signed a payment that the log lacks.
    Unpaid,
    /// It was paid.
    Confirmed,
    /// A cancellation is final on its chain.
    CanceledOnChain,
    /// An officer stopped it.
    Stopped,
}

impl Transfer {
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::PendingScreening(_) => "pending-screening",
            Self::AwaitingApproval(_) => "awaiting-approval",
            Self::Approved(_) => "approved",
            Self::Signing(_) => "signing",
            Self::Signed(_) => "signed",
            Self::Broadcast(_) => "broadcast",
            Self::Closed(ClosedTransfer::Refused) => "refused",
            Self::Closed(ClosedTransfer::Rejected) => "rejected",
            Self::Closed(ClosedTransfer::Canceled) => "canceled",
            Self::Closed(ClosedTransfer::Expired) => "expired",
            Self::Closed(ClosedTransfer::Failed | ClosedTransfer::Unpaid) => "failed",
            Self::Confirmed(_) | Self::Closed(ClosedTransfer::Confirmed) => "confirmed",
            Self::Closed(ClosedTransfer::CanceledOnChain) => "canceled-on-chain",
            Self::Closed(ClosedTransfer::Stopped) => "stopped",
        }
    }

    /// `None` once it is confirmed or closed.
    pub fn request(&self) -> Option<&TransferRequest> {
        match self {
            Self::PendingScreening(request)
            | Self::AwaitingApproval(request)
            | Self::Approved(request) => Some(request),
            Self::Signing(attempts) | Self::Signed(attempts) | Self::Broadcast(attempts) => {
                Some(&attempts.request)
            }
            Self::Unknown | Self::Confirmed(_) | Self::Closed(_) => None,
        }
    }

    /// `None` before the first attempt, and once it is confirmed or closed.
    pub fn attempts(&self) -> Option<&Attempts> {
        let (Self::Signing(attempts) | Self::Signed(attempts) | Self::Broadcast(attempts)) = self
        else {
            return None;
        };
        Some(attempts)
    }

    /// Like [`Self::attempts`], but also returns those of a confirmed payment that a reorg can still undo.
    pub fn watched(&self) -> Option<&Attempts> {
        if let Self::Confirmed(payment) = self { Some(&payment.attempts) } else { self.attempts() }
    }

    /// Whether it was requested, and is neither closed nor finalized.
    pub const fn is_open(&self) -> bool {
        !matches!(self, Self::Unknown | Self::Closed(_))
    }

    /// Whether nobody signs anything for it any more, unless a reorg undoes it.
    pub const fn is_over(&self) -> bool {
        matches!(self, Self::Confirmed(_) | Self::Closed(_))
    }

    /// `true` if it ended before any signer could sign a payment. Only then does it stop counting towards limits over
    /// time, because a hostile server can hide a signature and report that the payment has expired.
    pub const fn came_to_nothing(&self) -> bool {
        matches!(
            self,
            Self::Closed(
                ClosedTransfer::Refused
                    | ClosedTransfer::Rejected
                    | ClosedTransfer::Canceled
                    | ClosedTransfer::Expired
                    | ClosedTransfer::Failed
                    | ClosedTransfer::Stopped
            )
        )
    }

    /// The id of the current signed transaction. `None` once it is confirmed or closed.
    pub fn transaction(&self) -> Option<&Txid> {
        Some(&self.attempts()?.signed.as_ref()?.transaction)
    }

    /// Returns whether it is approved, and the log has no signed transaction of it.
    pub fn awaits_signature(&self) -> bool {
        matches!(self, Self::Approved(_))
            || self.attempts().is_some_and(|attempts| attempts.complete.is_empty())
    }

    pub const fn is_confirmed(&self) -> bool {
        matches!(self, Self::Confirmed(_) | Self::Closed(ClosedTransfer::Confirmed))
    }

    /// Refuses because the transfer's state doesn't allow the command.
    pub fn not_now<T>(&self) -> Result<T, Refusal> {
        if let Self::Unknown = self {
            let reason = "there is no such transfer, or it ended more than a week ago";
            return ErrorCode::TransferState.refuse(reason);
        }
        ErrorCode::TransferState.refuse(format!("the transfer is {}", self.name()))
    }

    fn attempts_mut(&mut self) -> Option<&mut Attempts> {
        let (Self::Signing(attempts) | Self::Signed(attempts) | Self::Broadcast(attempts)) = self
        else {
            return None;
        };
        Some(attempts)
    }

    /// Returns the next state of a transfer without current attempts. `None` if the log is corrupt.
    fn after(self, event: &TransferEvent, time: Timestamp) -> Option<Self> {
        use TransferEvent as E;
        Some(match (self, event) {
            (Self::Unknown, E::Requested(requested)) => {
                let request = Box::new(TransferRequest::requested(requested, time));
                if requested.cleared_until.is_some() {
                    Self::PendingScreening(request)
                } else {
                    Self::AwaitingApproval(request)
                }
            }
            (Self::Unknown, E::InternalRequested(requested)) => {
                let request = TransferRequest::from(requested);
                Self::Approved(Box::new(TransferRequest { approved_at: Some(time), ..request }))
            }
            (Self::Unknown, E::BatchFormed(formed)) => {
                let request = TransferRequest::from(formed);
                Self::Approved(Box::new(TransferRequest { approved_at: Some(time), ..request }))
            }
            (Self::Confirmed(payment), E::Reverted(reverted)) => {
                Self::Broadcast(Box::new(payment.undone_by(reverted)))
            }
            (Self::Confirmed(_), E::Finalized(_)) => Self::Closed(ClosedTransfer::Confirmed),
            (Self::Unknown | Self::Confirmed(_) | Self::Closed(_), _) => return None,

            // All other states are before the first attempt.
            (Self::PendingScreening(request), E::Cleared(_)) => Self::AwaitingApproval(request),
            (Self::AwaitingApproval(mut request), E::Approved(_)) => {
                request.approved_at = Some(time);
                Self::Approved(request)
            }
            (Self::AwaitingApproval(_), E::Rejected(_)) => Self::Closed(ClosedTransfer::Rejected),
            (Self::Approved(mut request), E::MaxFeeRaised(raised)) => {
                request.intent.max_fee = raised.max_fee;
                Self::Approved(request)
            }
            (Self::Approved(mut request), E::Batched(batched)) => {
                request.batch_role = BatchRole::Member(batched.batch);
                Self::Approved(request)
            }
            (Self::Approved(request), E::AttemptAuthorized(current)) => {
                Self::Signing(Box::new(Attempts::first(*request, current.clone())))
            }
            (Self::Approved(_), E::Failed(_)) => Self::Closed(ClosedTransfer::Failed),
            (_, E::Refused(_)) => Self::Closed(ClosedTransfer::Refused),
            (_, E::Canceled(_)) => Self::Closed(ClosedTransfer::Canceled),
            (_, E::Expired(_)) => Self::Closed(ClosedTransfer::Expired),
            (_, E::Stopped(_)) => Self::Closed(ClosedTransfer::Stopped),
            (_, _) => return None,
        })
    }

    /// Returns the next state of a transfer with current attempts. `None` if the log is corrupt.
    fn after_attempt(self, event: &TransferEvent) -> Option<Self> {
        use TransferEvent as E;
        Some(match (self, event) {
            (
                Self::Signing(attempts) | Self::Signed(attempts) | Self::Broadcast(attempts),
                E::AttemptAuthorized(current),
            ) => Self::Signing(Box::new(attempts.followed_by(current.clone(), None))),
            (
                Self::Signing(attempts) | Self::Signed(attempts) | Self::Broadcast(attempts),
                E::ReturnAuthorized(ReturnAuthorized { returns, attempt }),
            ) => Self::Signing(Box::new(attempts.followed_by(attempt.clone(), Some(*returns)))),
            (Self::Signing(mut attempts), E::AttemptRefused(refused)) => {
                attempts.refused.insert(refused.signer);
                Self::Signing(attempts)
            }
            (Self::Signing(mut attempts), E::PartiallySigned(partial)) => {
                attempts.partials.insert(partial.place, partial.signatures.clone());
                Self::Signing(attempts)
            }
            (Self::Signing(attempts) | Self::Broadcast(attempts), E::AttemptSigned(signed)) => {
                Self::Signed(Box::new(attempts.signed_by(signed.clone())))
            }
            (Self::Signed(attempts), E::AttemptBroadcast(_)) => Self::Broadcast(attempts),
            (
                Self::Signing(attempts) | Self::Signed(attempts) | Self::Broadcast(attempts),
                E::Confirmed(confirmed),
            ) => Self::Confirmed(Box::new(ConfirmedPayment::new(*attempts, confirmed.clone()))),
            (Self::Signing(attempts), E::Unbatched(_)) => {
                let batch_role = BatchRole::Returned;
                Self::Approved(Box::new(TransferRequest { batch_role, ..attempts.request }))
            }
            (_, E::CanceledOnChain(_)) => Self::Closed(ClosedTransfer::CanceledOnChain),
            // All signers that an attempt named have abstained.
            (Self::Signing(_), E::Failed(failed)) if !failed.abstentions.is_empty() => {
                Self::Closed(ClosedTransfer::Failed)
            }
            (_, E::Failed(_) | E::AttemptsExpired(_)) => Self::Closed(ClosedTransfer::Unpaid),
            (_, _) => return None,
        })
    }
}

fn request(proposal: ProposalId, requested: Requested) -> Result<Vec<TransferEvent>, Refusal> {
    if requested.intent.amount.is_zero() && requested.intent.call.is_none() {
        return ErrorCode::AmountInvalid.refuse("the amount must be more than zero");
    }
    match requested.decision.allowed() {
        Ok(_) => Ok(vec![Requested { proposal: Some(proposal), ..requested }.into()]),
        Err(Refusal { code, reason }) => Ok(vec![
            Requested { proposal: None, ..requested }.into(),
            Refused { code, reason }.into(),
        ]),
    }
}

impl Aggregate for Transfer {
    const KIND: &'static str = "transfer";
    type Command = Command;
    type Event = TransferEvent;

    fn decide(&self, command: Command) -> Result<Vec<TransferEvent>, Refusal> {
        use Command as C;
        match (self, command) {
            (Self::Unknown, C::Request { proposal, requested }) => request(proposal, *requested),
            (Self::Unknown, C::RequestInternal(requested)) => Ok(vec![(*requested).into()]),
            (_, C::Request { .. } | C::RequestInternal(_)) => {
                ErrorCode::IdTaken.refuse("there is a transfer with this id already")
            }
            (
                Self::Signing(attempts) | Self::Signed(attempts) | Self::Broadcast(attempts),
                command,
            ) => attempts.decide(self, command),
            (Self::Confirmed(payment), C::Revert) => Ok(vec![payment.revert().into()]),
            (Self::Confirmed(_), C::Finalize) => Ok(vec![Finalized {}.into()]),
            (Self::Unknown | Self::Confirmed(_) | Self::Closed(_), _) => self.not_now(),

            // All other states are before the first attempt.
            (Self::PendingScreening(_), C::Clear) => Ok(vec![Cleared {}.into()]),
            (Self::AwaitingApproval(_), C::Approve) => Ok(vec![Approved {}.into()]),
            (Self::AwaitingApproval(_), C::Reject) => Ok(vec![Rejected {}.into()]),
            (Self::Approved(request), C::Authorize(attempt)) => request.first_attempt(attempt),
            (Self::Approved(request), C::RaiseMaxFee(raised)) => attempts::raise(request, raised),
            // There was nothing to sign yet, so nobody has to abstain.
            (Self::Approved(_), C::Fail { reason, abstentions }) if abstentions.is_empty() => {
                Ok(vec![Failed { reason, abstentions }.into()])
            }
            (
                Self::PendingScreening(request)
                | Self::AwaitingApproval(request)
                | Self::Approved(request),
                C::Cancel { user },
            ) => request.cancel(user),
            (_, C::Refuse(refused)) => Ok(vec![refused.into()]),
            (_, C::Expire) => Ok(vec![Expired {}.into()]),
            (_, C::Stop(stopped)) => {
                check_reason(&stopped.reason)?;
                Ok(vec![stopped.into()])
            }
            (_, _) => self.not_now(),
        }
    }

    fn evolve(&mut self, event: &TransferEvent, time: Timestamp) -> Result<(), Corrupt> {
        use TransferEvent as E;
        let corrupt = Corrupt { aggregate: Self::KIND, state: self.name(), event: event.kind() };
        // The first events leave the transfer in its state.
        match (self.attempts_mut(), event) {
            (Some(attempts), E::MaxFeeRaised(raised)) => {
                attempts.request.intent.max_fee = raised.max_fee;
            }
            (Some(attempts), E::CancellationApproved(approved)) => {
                attempts.cancellation_approved_by = Some(approved.proposal);
                // Signers refuse a cancellation whose approval has expired. Now they can sign it.
                attempts.refused.clear();
            }
            (Some(attempts), E::AttemptFound(attempt)) => {
                attempts.record_found(attempt).ok_or(corrupt)?;
            }
            (Some(_), _) => *self = std::mem::take(self).after_attempt(event).ok_or(corrupt)?,
            (None, _) => *self = std::mem::take(self).after(event, time).ok_or(corrupt)?,
        }
        Ok(())
    }
}
