//! Notices token transfers that pass their simulation, but keep failing in a block. Each costs a fee,
//! so they would otherwise use up the gas station's daily budget, and stop all other sweeps.
//!
//! The *gas station* is the institution's account that pays the fees of transfers between our own
//! addresses.

use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{
    AddressPath, Asset, State, TransferId,
    transfer::{ClosedTransfer, InternalRequested, Transfer},
};

/// A token and the address that it is to leave.
type Source = (Asset, AddressPath);

/// The outcomes of a wallet's internal token transfers.
#[derive(Default)]
pub(super) struct Reverts {
    open: BTreeMap<TransferId, Source>,
    /// The sources whose last signed transfer has failed.
    failed: BTreeSet<Source>,
}

impl Reverts {
    pub(super) fn watch(&mut self, InternalRequested { intent, internal }: &InternalRequested) {
        if !intent.asset.is_native() {
            self.open.insert(intent.transfer, (intent.asset, internal.from));
        }
    }

    /// Returns the sources whose transfer has just failed, like the one before it.
    pub(super) fn take_repeated(&mut self, state: &State) -> Vec<Source> {
        let mut repeated = Vec::new();
        self.open.retain(|id, source| {
            let Some(transfer) = state.transfers.get(id) else { return false };
            if transfer.is_confirmed() {
                self.failed.remove(source);
                return false;
            }
            if *transfer == Transfer::Closed(ClosedTransfer::Unpaid) && !self.failed.insert(*source)
            {
                repeated.push(*source);
            }
            !matches!(transfer, Transfer::Closed(_))
        });
        repeated
    }
}
