//! Follows funds through one transaction, to find a deposit's source addresses on networks with
//! contracts.
//!
//! The last hop is often only a forwarder or a router, and the transaction's sender often only a
//! relayer. If a deposit named just one of them, a sanctioned payer would pass screening.

use crate::IsOurs;
use std::collections::{BTreeMap, BTreeSet};
use strongroom_domain::{Address, deposit::MAX_SOURCE_ADDRESSES};

/// Who paid whom within one transaction. The order is ignored, because it differs between nodes.
pub(crate) struct FundingGraph {
    sender: Option<Address>,
    has_sender_paid: bool,
    /// The payers, by token contract (`None` for the native asset) and recipient.
    payers: BTreeMap<(Option<Address>, Address), BTreeSet<Address>>,
}

impl FundingGraph {
    /// Creates the graph of a transaction from `sender`. `has_value` is whether the transaction
    /// itself carries the native asset.
    pub(crate) const fn new(sender: Option<Address>, has_value: bool) -> Self {
        Self { sender, has_sender_paid: has_value, payers: BTreeMap::new() }
    }

    /// Records a nonzero transfer. Tokens are kept apart, because an unlisted contract can log
    /// transfers in anyone's name.
    pub(crate) fn record(&mut self, token: Option<&Address>, from: &Address, to: &Address) {
        self.has_sender_paid |= self.sender.as_ref() == Some(from);
        self.payers.entry((token.cloned(), to.clone())).or_default().insert(from.clone());
    }

    /// Extends a deposit's immediate payers by everyone who funded them in the same asset, and by
    /// the transaction's sender if it paid in any asset, as in a swap. Stops once there are more
    /// than [`MAX_SOURCE_ADDRESSES`].
    ///
    /// Never adds our own addresses. If a contract passed one of our withdrawals back to us, the
    /// observers that audit the event log would otherwise mistake it for a transfer that the log
    /// omits.
    pub(crate) fn source_addresses(
        &self,
        token: Option<&Address>,
        mut sources: BTreeSet<Address>,
        is_ours: IsOurs<'_>,
    ) -> BTreeSet<Address> {
        let mut pending: Vec<_> = sources.iter().cloned().collect();
        while let Some(payer) = pending.pop().filter(|_| sources.len() <= MAX_SOURCE_ADDRESSES) {
            // What the sender receives is a refund or its proceeds.
            if self.sender.as_ref() == Some(&payer) {
                continue;
            }
            for funder in self.payers.get(&(token.cloned(), payer)).into_iter().flatten() {
                if !is_ours(funder) && sources.insert(funder.clone()) {
                    pending.push(funder.clone());
                }
            }
        }
        sources
            .extend(self.sender.clone().filter(|sender| self.has_sender_paid && !is_ours(sender)));
        sources
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sources of a USDC deposit from `router`. Each transfer is `token from to`.
    fn sources(has_value: bool, transfers: &[&str]) -> String {
        let address = |name: &str| name.parse::<Address>().unwrap();
        let mut graph = FundingGraph::new(Some(address("sender")), has_value);
        for transfer in transfers {
            let words: Vec<_> = transfer.split(' ').map(address).collect();
            graph.record(Some(&words[0]), &words[1], &words[2]);
        }
        let mut is_ours = |address: &Address| address.as_str() == "ours";
        let payers = [address("router")].into();
        let sources = graph.source_addresses(Some(&address("usdc")), payers, &mut is_ours);
        sources.iter().map(Address::as_str).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn payers_behind_a_forwarder_are_named_but_a_relayer_is_not() {
        assert_eq!(sources(false, &[]), "router");
        let cycle = ["usdc a b", "usdc b router", "usdc router a", "usdc c d"];
        assert_eq!(sources(false, &cycle), "a b router");
    }

    #[test]
    fn a_sender_who_swaps_another_asset_is_named() {
        assert_eq!(sources(true, &[]), "router sender");
        assert_eq!(sources(false, &["dai sender pool"]), "router sender");
    }

    #[test]
    fn forged_logs_refunds_and_our_own_funds_add_no_source() {
        assert_eq!(sources(false, &["fake victim router", "usdc ours router"]), "router");
        assert_eq!(sources(false, &["usdc sender router", "usdc pool sender"]), "router sender");
    }
}
