//! Claims are what clients are owed when an epoch is opened. Each asset has a tree of them, in which
//! every client can find their own, and whose root has the sum.

use crate::{AccountId, Amount, Asset, ClientId, State, Tokens};
use serde::{Deserialize, Serialize};
use std::{ops::Bound, sync::Arc};
use strongroom_eventlog::reserves::{EpochFacts, SumTree, TreeError, TreeHashes};
use uuid::Uuid;

/// What each client was owed when an epoch was opened. Clones share the memory.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Claims {
    /// One for each account: what its client was owed.
    by_account: Arc<Vec<(Asset, ClientId, Amount)>>,
    tokens: Tokens,
}

/// The sum of an asset's accounts. The ledger limits each account to 2^128 base units, but not their
/// sum.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Sum {
    /// Modulo 2^128.
    units: Amount,
    /// How many times 2^128 must be added to `units`.
    overflows: u64,
}

impl Sum {
    /// Replaces what one account had. The sum wraps, and `overflows` counts each time.
    pub(super) fn replace(&mut self, before: Amount, after: Amount) {
        let (units, has_overflowed) = self.units.units().overflowing_add(after.units());
        let (units, has_underflowed) = units.overflowing_sub(before.units());
        self.units = Amount::new(units);
        self.overflows =
            self.overflows.wrapping_add(has_overflowed.into()).wrapping_sub(has_underflowed.into());
    }

    /// Returns the highest amount if the sum is above it.
    pub(super) const fn amount(self) -> Amount {
        if self.overflows == 0 { self.units } else { Amount::MAX }
    }
}

/// Returns the asset's name and decimals in clients' files. A token's name includes its contract,
/// because clients have no policy that says which one is meant.
pub(super) fn describe(tokens: &Tokens, asset: Asset) -> (String, u8) {
    match tokens.get(asset) {
        Some(token) => (format!("{asset} {}", token.id), token.decimals),
        None => (asset.to_string(), asset.network().decimals()),
    }
}

impl Claims {
    /// Copies the claims of all accounts for the open epoch.
    pub fn from_state(state: &State) -> Self {
        let mut claims = Self::default();
        claims.copy(state, None, usize::MAX);
        claims
    }

    /// Copies the claims of at most `limit` accounts after `last`. Returns the last account, or `None` if there are no
    /// more. Entries can be applied between two calls, because the epoch keeps what accounts had before them.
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
            // Allocates only once, because the server decides nothing else meanwhile.
            claims.reserve_exact(state.accounts.len());
        }
        let after = last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut last_copied = None;
        for (id, account) in state.accounts.range((after, Bound::Unbounded)).take(limit) {
            last_copied = Some(*id);
            let Ok(active_account) = account.active() else { continue };
            let owed = epoch.changed.get(id).copied().unwrap_or(Some(active_account.total));
            claims.extend(owed.map(|owed| (active_account.asset, active_account.client, owed)));
        }
        last_copied
    }

    /// Passes `use_tree` a tree for each asset that is owed to anybody, one after the other, because the tree
    /// of a million clients takes some 350 MB.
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

/// Adds up each client's accounts. `claims` must be sorted by client.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_total_above_the_highest_amount_never_looks_lower() {
        let nothing = Amount::ZERO;
        let highest = Amount::MAX;
        let mut sum = Sum::default();
        for _ in 0..3 {
            sum.replace(nothing, highest);
            assert_eq!(sum.amount(), highest);
        }
        sum.replace(highest, Amount::new(5));
        assert_eq!(sum.amount(), highest);
        sum.replace(highest, nothing);
        sum.replace(highest, nothing);
        assert_eq!(sum.amount(), Amount::new(5));
    }
}
