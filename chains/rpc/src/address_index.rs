//! The deposit addresses of one network and their accounts. Change addresses are not among them,
//! because a payment to one is nobody's deposit.

use crate::{ChainNode, IncomingPayment, NodeError, ReadState, ScannedBlock};
use std::collections::{BTreeMap, HashMap};
use strongroom_domain::{
    AccountId, Address, Network, State, WalletId, credited_account,
    deposit::{BlockRef, DepositSeen},
};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Owner {
    wallet: WalletId,
    account: AccountId,
}

pub struct AddressIndex {
    network: Network,
    owners: HashMap<Address, Owner>,
    /// For each wallet, the index of the first deposit address that isn't known here.
    next: BTreeMap<WalletId, u32>,
}

impl AddressIndex {
    pub fn new(network: Network) -> Self {
        Self { network, owners: HashMap::new(), next: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.owners.is_empty()
    }

    /// Adds the addresses that were derived since the last call.
    pub fn refresh(&mut self, state: &State) {
        for (id, wallet) in &state.wallets {
            let Ok(active_wallet) = wallet.active() else { continue };
            if active_wallet.network != self.network {
                continue;
            }
            let next = self.next.entry(*id).or_default();
            for (index, address) in active_wallet.addresses.deposits_from(*next) {
                let derived = active_wallet.addresses.get(address);
                if let Some(account) = derived.and_then(|derived| derived.account) {
                    self.owners.insert(address.clone(), Owner { wallet: *id, account });
                }
                *next = index.saturating_add(1);
            }
        }
    }

    /// Reads a block with its payments to these addresses. `None` if the chain has none at this height.
    pub async fn read_block(
        &mut self,
        log: &impl ReadState,
        node: &dyn ChainNode,
        height: u64,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        let mut is_fresh = false;
        let mut is_ours = |address: &Address| {
            // One refresh is enough: an address that is paid in this block was given out before the node returned it.
            if !is_fresh {
                log.read_state(|state| self.refresh(state));
                is_fresh = true;
            }
            self.owners.contains_key(address)
        };
        let tokens = log.read_state(State::tokens);
        node.block(height, &tokens, &mut is_ours).await
    }

    /// Returns the deposit that the log should have for a payment. `None` if it pays no deposit address.
    pub fn deposit(
        &self,
        state: &State,
        arrival: &IncomingPayment,
        block: &BlockRef,
    ) -> Option<DepositSeen> {
        let IncomingPayment { to, asset, amount, origin, place, source_addresses } = arrival;
        let owner = self.owners.get(to)?;
        Some(DepositSeen {
            wallet: owner.wallet,
            address: to.clone(),
            account: credited_account(state, owner.account, *asset).ok()?,
            asset: *asset,
            amount: *amount,
            origin: *origin,
            place: place.clone(),
            block: block.clone(),
            source_addresses: source_addresses.clone(),
        })
    }
}
