//! *Signed orders*: withdrawals, contract calls and book transfers that carry the signature of the
//! service account that placed them, so that the server can neither forge nor alter them.
//!
//! The log stores no copy of the order. The signature covers the request itself, except for what
//! the order leaves to the server.

use super::intent::Intent;
use crate::aggregates::approvals::proposal::BookTransfer;
use serde::{Deserialize, Serialize};
use strongroom_primitives::{
    Amount, Bytes, Date, Digest, ProposalId, Timestamp, UserId, infallible_json,
};

/// How many days after its date an order can still be placed.
///
/// This must stay below the week for which readers remember an external ID. A retry without a date
/// is signed again for a later day, and that signature must expire before the first order is pruned.
pub const MAX_ORDER_AGE_DAYS: u64 = 5;

/// What a service account orders.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Order {
    /// A withdrawal or a contract call.
    Withdrawal {
        /// What to pay.
        intent: Box<Intent>,
        /// Whether the order sets the max fee. If not, the server chooses it within the policy.
        sets_max_fee: bool,
        /// Whether signing waits for a separate request.
        is_deferred: bool,
    },
    /// A book transfer.
    BookTransfer(BookTransfer),
}

impl Order {
    /// Returns the order date.
    pub fn date(&self) -> Date {
        match self {
            Self::Withdrawal { intent, .. } => Date::from_timestamp(intent.transfer.date()),
            Self::BookTransfer(book_transfer) => book_transfer.order_date,
        }
    }

    /// Hashes the order's JSON, after resetting the fields that need a chain node and are therefore
    /// the server's to fill in. Any other field, including a future one, is covered.
    pub(crate) fn digest(&self) -> Digest {
        let mut ordered = self.clone();
        if let Self::Withdrawal { intent, sets_max_fee, .. } = &mut ordered {
            intent.to_contract = false;
            if !*sets_max_fee {
                intent.max_fee = Amount::ZERO;
            }
        }
        Digest::sha256(&infallible_json::to_vec(&ordered))
    }
}

/// An order with its initiator's signature, and the proposal that the server opens for it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedOrder {
    /// What is ordered.
    pub order: Order,
    /// The service account that placed the order.
    pub initiator: UserId,
    /// Its Ed25519 signature over [`crate::approval_message::order`].
    pub signature: Bytes,
    /// The ID of the new proposal.
    pub proposal: ProposalId,
    /// The deadline for votes. It isn't signed, because the server can delay an order anyway.
    pub expires_at: Timestamp,
}
