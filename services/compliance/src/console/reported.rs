//! Past payments, as the custody server reports them. This server prunes finalized payments from its
//! state, so it can't verify these, and only displays them.

use serde::de::DeserializeOwned;
use strongroom_api_types::{
    DepositState,
    objects::{Deposit, Transaction},
    responses::ListPage,
};
use strongroom_domain::{Address, Amount, Asset, Timestamp};
use uuid::Uuid;

use super::Site;

/// What deposits and withdrawals have in common.
pub(super) struct ReportedPayment {
    pub(super) id: Uuid,
    pub(super) asset: Asset,
    pub(super) amount: Amount,
    /// A withdrawal's destination, or the known sources of a deposit.
    pub(super) outside_addresses: Vec<Address>,
    pub(super) created_at: Timestamp,
    /// Whether compliance officers returned or seized it.
    pub(super) was_withheld: bool,
}

impl From<Deposit> for ReportedPayment {
    fn from(
        Deposit { id, state, asset, amount, source_addresses, created_at, .. }: Deposit,
    ) -> Self {
        let was_withheld = matches!(state, DepositState::Returned | DepositState::Seized);
        let outside_addresses = source_addresses.into_iter().flatten().collect();
        Self { id: id.0, asset, amount, outside_addresses, created_at, was_withheld }
    }
}

impl From<Transaction> for ReportedPayment {
    fn from(Transaction { id, asset, amount, destination, created_at, .. }: Transaction) -> Self {
        Self {
            id: id.0,
            asset,
            amount,
            outside_addresses: vec![destination],
            created_at,
            was_withheld: false,
        }
    }
}

impl Site {
    /// Fetches the deposits that `query` selects, or `None` if the server doesn't provide them.
    pub(super) async fn reported_deposits(&self, query: &str) -> Option<Vec<ReportedPayment>> {
        self.reported_list::<Deposit>(&format!("/api/v1/deposits?{query}")).await
    }

    /// Like [`Self::reported_deposits`], for withdrawals.
    pub(super) async fn reported_withdrawals(&self, query: &str) -> Option<Vec<ReportedPayment>> {
        self.reported_list::<Transaction>(&format!("/api/v1/transactions?{query}")).await
    }

    async fn reported_list<T>(&self, path: &str) -> Option<Vec<ReportedPayment>>
    where
        T: DeserializeOwned + Into<ReportedPayment>,
    {
        let page: ListPage<T> = self.report(path).await?;
        Some(page.data.into_iter().map(T::into).collect())
    }
}
