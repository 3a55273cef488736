//! Batches: several approved withdrawals paid by one transaction.
//!
//! A batch is itself a [`Transfer`], without an account, and the withdrawals that it pays are its
//! *members*. It is signed, fee-bumped, canceled and confirmed like any other transfer. Each member
//! receives a copy of the batch's events, with its own share of the fee and without the transaction
//! bytes. The batching rules are in `rules/transfers/batch.rs`.

use super::{BatchFormed, Transfer, TransferKind, TransferRequest};
use serde::{Deserialize, Serialize};
use strongroom_primitives::{AccountId, Address, Amount, TransferId};

/// The maximum number of members in a batch, chosen to keep its log entries below 200 kB.
pub const MAX_MEMBERS: usize = 100;

/// A withdrawal's membership in a batch.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum BatchRole {
    /// The transfer has never been a member.
    #[default]
    Alone,
    /// The transfer is a member of this batch, and only the batch can pay or end it.
    Member(TransferId),
    /// The transfer's batch was dissolved unsigned. The transfer is never batched again, because it
    /// may have caused the failure.
    Returned,
}

/// One member's withdrawal within a batch. Batches pay only the native asset.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BatchWithdrawal {
    /// The member transfer.
    pub transfer: TransferId,
    /// The account that is debited.
    pub account: AccountId,
    /// The payee's address.
    pub destination: Address,
    /// The amount in base units of the native asset.
    pub amount: Amount,
}

impl BatchRole {
    pub(super) const fn is_unbatched(&self) -> bool {
        matches!(self, Self::Alone)
    }
}

impl From<&BatchFormed> for TransferRequest {
    fn from(formed: &BatchFormed) -> Self {
        let BatchFormed { intent, withdrawals } = formed.clone();
        Self::new(intent, TransferKind::Batch(withdrawals))
    }
}

impl TransferRequest {
    /// Returns whether this transfer is a batch, as opposed to a member or a standalone transfer.
    pub const fn is_batch(&self) -> bool {
        match self.kind {
            TransferKind::Batch(_) => true,
            TransferKind::Withdrawal(_)
            | TransferKind::ContractCall(_)
            | TransferKind::Refill { .. }
            | TransferKind::Automatic(..) => false,
        }
    }

    /// Returns the withdrawals that this batch pays, or an empty slice if it is not a batch.
    pub fn withdrawals(&self) -> &[BatchWithdrawal] {
        match &self.kind {
            TransferKind::Batch(withdrawals) => withdrawals,
            TransferKind::Withdrawal(_)
            | TransferKind::ContractCall(_)
            | TransferKind::Refill { .. }
            | TransferKind::Automatic(..) => &[],
        }
    }
}

impl Transfer {
    /// Returns the batch that pays this transfer, from its first attempt until it is closed.
    ///
    /// A member's own attempts are only copies of the batch's, without transaction bytes.
    pub fn batch(&self) -> Option<TransferId> {
        let BatchRole::Member(batch) = self.unfinalized_attempts()?.request.batch_role else {
            return None;
        };
        Some(batch)
    }

    /// Returns whether this is a batch that has at least one attempt and is not yet closed.
    pub(crate) fn is_batch(&self) -> bool {
        self.unfinalized_attempts().is_some_and(|attempts| attempts.request.is_batch())
    }
}

/// Splits `fee` among members with the given max fees, and returns the shares in the same order.
///
/// Shares are equal, except that each is capped at its member's max fee and the others absorb the
/// difference. Indivisible base units go to the members with the lowest max fees, with ties broken
/// by position.
///
/// Only a subsidized cancellation can cost more than the sum of the max fees. The excess is in no
/// share, because the batch itself charges it to the gas station.
pub(crate) fn fee_shares(fee: Amount, max_fees: &[Amount]) -> Vec<Amount> {
    let mut shares = max_fees.to_vec();
    let mut lowest_first: Vec<&mut Amount> = shares.iter_mut().collect();
    lowest_first.sort();
    let mut rest = fee;
    let count = u128::try_from(max_fees.len()).unwrap_or(u128::MAX);
    for (share, payers) in lowest_first.into_iter().zip((1..=count).rev()) {
        let equal = Amount::new(rest.units().div_ceil(payers));
        *share = equal.min(*share);
        rest = rest.saturating_sub(*share);
    }
    shares
}
