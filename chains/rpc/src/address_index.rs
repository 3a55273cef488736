//! An in-memory index from one network's deposit addresses to their wallets.
//!
//! The server's deposit scanner and observers (independent services that check the event log
//! against their own nodes) use it to find deposits in a block. It is a cache of the log's
//! [`State`]. If the network has a gas station, it includes the change addresses, because a third
//! party's payment to one is a deposit to the gas station account.

use crate::{ChainNode, IncomingPayment, NodeError, ReadState, ScannedBlock};
use std::collections::{BTreeMap, HashMap};
use strongroom_domain::{
    Address, Network, State, WalletId, address_owner, check_not_change, credited_account,
    deposit::{BlockRef, DepositSeen},
};

/// Maps a network's deposit addresses to their wallets.
pub struct AddressIndex {
    network: Network,
    owners: HashMap<Address, WalletId>,
    /// For each wallet, the derivation index of the first deposit address not yet indexed.
    next: BTreeMap<WalletId, u32>,
}

impl AddressIndex {
    /// Creates an empty index. [`Self::refresh`] fills it.
    pub fn new(network: Network) -> Self {
        Self { network, owners: HashMap::new(), next: BTreeMap::new() }
    }

    /// Returns whether no address is indexed.
    pub fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    /// Indexes the deposit addresses derived since the last call.
    pub fn refresh(&mut self, state: &State) {
        for (id, wallet) in &state.wallets {
            let Ok(active_wallet) = wallet.active() else { continue };
            if active_wallet.network != self.network {
                continue;
            }
            for address in active_wallet.addresses.change() {
                if address_owner(state, *id, address).is_some() {
                    self.owners.insert(address.clone(), *id);
                }
            }
            let next = self.next.entry(*id).or_default();
            for (index, address) in active_wallet.addresses.deposits_from(*next) {
                self.owners.insert(address.clone(), *id);
                *next = index.saturating_add(1);
            }
        }
    }

    /// Fetches the block at `height` and extracts its payments to deposit addresses, refreshing the
    /// index as needed. Returns `None` in the same cases as [`ChainNode::block`].
    pub async fn read_block(
        &mut self,
        log: &impl ReadState,
        node: &dyn ChainNode,
        height: u64,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        let mut is_fresh = false;
        let mut is_ours = |address: &Address| {
            // One refresh is enough: any address paid in this block was issued before the node
            // returned the block.
            if !is_fresh {
                log.read_state(|state| self.refresh(state));
                is_fresh = true;
            }
            self.owners.contains_key(address)
        };
        let tokens = log.read_state(State::tokens);
        node.block(height, &tokens, &mut is_ours).await
    }

    /// Returns whether the address is indexed.
    pub fn contains(&self, address: &Address) -> bool {
        self.owners.contains_key(address)
    }

    /// Converts an incoming payment into the deposit that the event log should record for it.
    /// Returns `None` if no account owns the address, or if the payment may be our own change.
    pub fn deposit(
        &self,
        state: &State,
        arrival: &IncomingPayment,
        block: &BlockRef,
    ) -> Option<DepositSeen> {
        let IncomingPayment { to, asset, amount, origin, locator, source_addresses } = arrival;
        let wallet = *self.owners.get(to)?;
        let seen = DepositSeen {
            wallet,
            address: to.clone(),
            account: credited_account(state, address_owner(state, wallet, to)?, *asset).ok()?,
            asset: *asset,
            amount: *amount,
            origin: *origin,
            locator: locator.clone(),
            block: block.clone(),
            source_addresses: source_addresses.clone(),
        };
        check_not_change(state, &seen).is_ok().then_some(seen)
    }
}
