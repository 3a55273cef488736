//! Tokens can be limited to some clients. For them, other clients' data doesn't exist.

use std::collections::BTreeSet;

use strongroom_domain::{AccountId, ClientId, TransferId};

use super::{Application, Caller, Failure};

impl Application {
    /// Limited callers get the error `missing` instead of a refusal, so that they don't learn whether the
    /// data exists.
    pub(super) fn require_client(
        caller: &Caller,
        client: Option<ClientId>,
        missing: impl FnOnce() -> Failure,
    ) -> Result<(), Failure> {
        let is_visible =
            |clients: &BTreeSet<ClientId>| client.is_some_and(|id| clients.contains(&id));
        // Callers without limits learn from the operation itself that there is nothing.
        if caller.clients.as_ref().is_none_or(is_visible) { Ok(()) } else { Err(missing()) }
    }

    pub(super) fn require_account(
        &self,
        caller: &Caller,
        account: AccountId,
    ) -> Result<(), Failure> {
        let missing = || Failure::NotFound { what: "account", id: account.to_string() };
        Self::require_client(caller, self.client_of(account), missing)
    }

    pub(super) fn require_transfer(
        &self,
        caller: &Caller,
        transfer: TransferId,
        account: AccountId,
    ) -> Result<(), Failure> {
        let missing = || Failure::NotFound { what: "transaction", id: transfer.to_string() };
        Self::require_client(caller, self.client_of(account), missing)
    }

    pub(super) fn client_of(&self, account: AccountId) -> Option<ClientId> {
        self.bus().read(|state| Some(state.accounts.get(&account)?.claim().ok()?.client))
    }
}
