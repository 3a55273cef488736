//! The request of a transfer, and what has become of it since: its approval and its raised max fee.

use super::{
    AttemptAuthorized, BatchRole, Canceled, InternalTransfer, Requested, TransferEvent,
    attempts::check_fee,
};
use crate::{
    Amount, ClientId, ErrorCode, Intent, ProposalId, Refusal, Timestamp, UserId, policy::Valuation,
};
use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct TransferRequest {
    pub intent: Intent,
    /// `None` for an internal transfer that nobody approves.
    pub initiator: Option<UserId>,
    pub proposal: Option<ProposalId>,
    /// When it was requested, by the server's clock. `None` for an internal transfer that nobody
    /// approves, for which no policy rules are evaluated.
    pub at: Option<Timestamp>,
    /// `None` for an internal transfer that nobody approves.
    pub client: Option<ClientId>,
    /// The time until which compliance can clear it. `None` if the policy requires no screening.
    pub cleared_until: Option<Timestamp>,
    /// What it was worth when it was requested, if the policy had a price.
    pub priced: Option<Valuation>,
    /// How long it waits after its approval, in seconds.
    pub delay_s: u64,
    /// The time of the entry that approved it.
    pub approved_at: Option<Timestamp>,
    /// The max fee that users first approved. The intent's may have been raised since.
    pub approved_max_fee: Amount,
    /// Set for an internal transfer.
    pub internal: Option<InternalTransfer>,
    #[serde(default, skip_serializing_if = "BatchRole::is_alone")]
    pub batch_role: BatchRole,
}

impl TransferRequest {
    /// Returns a transfer that the server begins by itself, and that nobody approves.
    pub(super) const fn without_initiator(intent: Intent) -> Self {
        Self {
            initiator: None,
            proposal: None,
            at: None,
            client: None,
            cleared_until: None,
            priced: None,
            delay_s: 0,
            approved_at: None,
            approved_max_fee: intent.max_fee,
            internal: None,
            batch_role: BatchRole::Alone,
            intent,
        }
    }

    /// Returns the transfer that an entry with this date requests.
    pub fn requested(requested: &Requested, time: Timestamp) -> Self {
        Self {
            intent: requested.intent.clone(),
            initiator: Some(requested.initiator),
            proposal: requested.proposal,
            at: Some(time),
            client: Some(requested.client),
            cleared_until: requested.cleared_until,
            priced: requested.decision.priced.clone(),
            delay_s: requested.decision.delay_s,
            approved_at: None,
            approved_max_fee: requested.intent.max_fee,
            internal: requested.refills.map(InternalTransfer::refill),
            batch_role: BatchRole::Alone,
        }
    }

    /// What users approved: the intent with its first max fee.
    pub fn approved(&self) -> Intent {
        Intent { max_fee: self.approved_max_fee, ..self.intent.clone() }
    }

    /// When its time lock ends. `None` until it is approved.
    pub fn released_at(&self) -> Option<Timestamp> {
        self.approved_at.map(|at| at.plus_seconds(self.delay_s))
    }

    /// Only the initiator can cancel a transfer.
    pub(super) fn cancel(&self, user: UserId) -> Result<Vec<TransferEvent>, Refusal> {
        if Some(user) == self.initiator {
            Ok(vec![Canceled {}.into()])
        } else {
            ErrorCode::NotTheInitiator.refuse("only its initiator can cancel a transfer")
        }
    }

    pub(super) fn first_attempt(
        &self,
        attempt: AttemptAuthorized,
    ) -> Result<Vec<TransferEvent>, Refusal> {
        if attempt.attempt != 1 {
            return ErrorCode::AttemptState.refuse("the first attempt must have the number 1");
        }
        check_fee(self, attempt.fee)?;
        Ok(vec![attempt.into()])
    }
}
