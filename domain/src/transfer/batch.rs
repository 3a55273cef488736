//! Batches. A batch is a transfer without an account, whose transactions pay several approved transfers: its members.
//! It is signed, replaced, canceled and confirmed like any other. Its members get the same events, with their share of
//! the fee and without the transaction's bytes. `decision/batch.rs` has the rules.

use super::{BatchFormed, Transfer, TransferRequest};
use crate::{AccountId, Address, Amount, Refusal, TransferId};
use serde::{Deserialize, Serialize};

/// The most transfers in a batch, so that its entries stay below 200 kB.
pub const MAX_MEMBERS: usize = 100;

/// The part that a transfer has in a batch.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum BatchRole {
    #[default]
    Alone,
    /// The transfer is a batch that makes these payments.
    Batch(Vec<BatchWithdrawal>),
    /// Only this batch can pay or end the transfer.
    Member(TransferId),
    /// Nobody signed its batch. It joins no other one, because it may be the reason.
    Returned,
}

/// The payment of a batch's member, in native coins.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BatchWithdrawal {
    pub transfer: TransferId,
    pub account: AccountId,
    pub destination: Address,
    pub amount: Amount,
}

impl BatchRole {
    pub(super) const fn is_alone(&self) -> bool {
        matches!(self, Self::Alone)
    }
}

impl From<&BatchFormed> for TransferRequest {
    fn from(formed: &BatchFormed) -> Self {
        let BatchFormed { intent, withdrawals } = formed.clone();
        Self { batch_role: BatchRole::Batch(withdrawals), ..Self::without_initiator(intent) }
    }
}

impl TransferRequest {
    pub const fn is_batch(&self) -> bool {
        matches!(self.batch_role, BatchRole::Batch(_))
    }

    /// The payments of a batch. Empty for other transfers.
    pub fn withdrawals(&self) -> &[BatchWithdrawal] {
        if let BatchRole::Batch(withdrawals) = &self.batch_role { withdrawals } else { &[] }
    }
}

impl Transfer {
    /// The batch of which it is a member, until it is closed. Its own attempts are then only copies without a transaction.
    pub fn batch(&self) -> Option<TransferId> {
        let BatchRole::Member(batch) = self.watched()?.request.batch_role else { return None };
        Some(batch)
    }

    pub(crate) fn is_batch(&self) -> bool {
        self.watched().is_some_and(|attempts| attempts.request.is_batch())
    }
}

impl Refusal {
    /// Names the member for which a whole batch is refused.
    #[must_use]
    pub fn for_member(self, member: TransferId) -> Self {
        Self::new(self.code, format!("transfer {member}: {}", self.reason))
    }
}

/// Splits a fee among members with these max fees, and returns their shares in the same order. Shares are equal, except
/// that none is above its max fee: the others pay more then. Units that can't be divided go to the lowest max fees, and among
/// equal ones to the first members.
///
/// Only a cancellation can cost more than all max fees. The last share contains the excess, which the institution bears.
pub(crate) fn fee_shares(fee: Amount, max_fees: &[Amount]) -> Vec<Amount> {
    let mut shares = max_fees.to_vec();
    let mut lowest_first: Vec<&mut Amount> = shares.iter_mut().collect();
    lowest_first.sort();
    let mut rest = fee;
    let count = u128::try_from(max_fees.len()).unwrap_or(u128::MAX);
    for (share, payers) in lowest_first.into_iter().zip((1..=count).rev()) {
        let equal = Amount::new(rest.units().div_ceil(payers));
        *share = if payers == 1 { rest } else { equal.min(*share) };
        rest = rest.saturating_sub(*share);
    }
    shares
}
