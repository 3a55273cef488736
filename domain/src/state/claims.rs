//! The liabilities side of a proof of reserves.
//!
//! A *claim* is what a client is owed of one asset at the opening of an *epoch* (one proof of
//! reserves). Each asset's claims form a Merkle sum tree: every client can verify that their own
//! claim is included, and the root commits to the total.

use crate::{
    aggregates::{assurance::reserves::describe, ledger::account::AccountKind},
    state::State,
};
use std::{collections::BTreeSet, ops::Bound, sync::Arc};
use strongroom_eventlog::reserves::{EpochFacts, SumTree, TreeError, TreeHashes};
use strongroom_primitives::{AccountId, Amount, Asset, ClientId, Tokens};
use uuid::Uuid;

/// A snapshot of what each client was owed when an epoch was opened. Clones share the list of
/// claims.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Claims {
    /// One claim per client account.
    by_account: Arc<Vec<(Asset, ClientId, Amount)>>,
    house_clients: BTreeSet<ClientId>,
    tokens: Tokens,
}

impl Claims {
    /// Copies the claims of all accounts for the open epoch. The result is empty if no epoch is
    /// open.
    pub fn from_state(state: &State) -> Self {
        let mut claims = Self::default();
        claims.copy(state, None, usize::MAX);
        claims
    }

    /// Copies the claims of up to `limit` accounts after `last`, and returns the cursor for the
    /// next call, or `None` when done.
    ///
    /// Entries may be applied between calls, because the epoch records the opening balance of every
    /// account that changes.
    pub fn copy(
        &mut self,
        state: &State,
        last: Option<AccountId>,
        limit: usize,
    ) -> Option<AccountId> {
        let epoch = state.reserves.open()?;
        let claims = Arc::make_mut(&mut self.by_account);
        if last.is_none() {
            self.tokens.clone_from(&epoch.tokens);
            // Allocate once up front, because the server can't decide commands while this runs.
            claims.reserve_exact(state.accounts.len());
        }
        let after = last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut last_copied = None;
        for (id, account) in state.accounts.range((after, Bound::Unbounded)).take(limit) {
            last_copied = Some(*id);
            let Ok(active_account) = account.active() else { continue };
            let opening = epoch.changed.get(id).copied().unwrap_or(Some(active_account.total));
            let Some(balance) = opening else { continue };
            let client = active_account.client;
            match active_account.kind {
                AccountKind::Client => claims.push((active_account.asset, client, balance)),
                AccountKind::House => {
                    self.house_clients.insert(client);
                }
            }
        }
        last_copied
    }

    /// Returns the client IDs that owned house accounts at the opening, and so have no claim.
    pub const fn house_clients(&self) -> &BTreeSet<ClientId> {
        &self.house_clients
    }

    /// Builds the tree of each asset that has liabilities, and passes it to `use_tree`.
    ///
    /// Trees are built one at a time, because one for a million clients takes about 350 MB.
    ///
    /// # Errors
    ///
    /// Returns the first error from building a tree or from `use_tree`.
    pub fn build<E: From<TreeError>>(
        &self,
        facts: &EpochFacts,
        secret: &[u8; 32],
        mut use_tree: impl FnMut(Asset, &SumTree<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut sorted = self.by_account.to_vec();
        sorted.sort_unstable_by_key(|(asset, client, _)| (*asset, *client));
        for claims in sorted.chunk_by(|(asset, ..), (next_asset, ..)| asset == next_asset) {
            let clients = sums_by_client(claims)?;
            let Some((asset, ..)) = claims.first() else { continue };
            if clients.iter().all(|(_, owed)| *owed == 0) {
                continue;
            }
            let (name, decimals) = describe(&self.tokens, *asset);
            let hashes = TreeHashes::for_clients(facts, &name, decimals, clients.len())?;
            use_tree(*asset, &SumTree::build(&hashes, secret, &clients)?)?;
        }
        Ok(())
    }
}

/// Sums each client's accounts. `claims` must be sorted by client.
fn sums_by_client(claims: &[(Asset, ClientId, Amount)]) -> Result<Vec<(Uuid, u128)>, TreeError> {
    let mut sums: Vec<(Uuid, u128)> = Vec::with_capacity(claims.len());
    for (_, client, amount) in claims {
        match sums.last_mut().filter(|(last, _)| *last == client.0) {
            Some((_, sum)) => *sum = sum.checked_add(amount.units()).ok_or(TreeError::Overflow)?,
            None => sums.push((client.0, amount.units())),
        }
    }
    Ok(sums)
}
