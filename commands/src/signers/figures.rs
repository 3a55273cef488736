//! Figures about signers for monitoring: what they say about themselves, and how long their orders took. All of it
//! is only in memory, and no decision depends on it.

use super::{Signers, peer::SignerConnection};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
};
use strongroom_domain::{
    SignerId, Timestamp, TransferId,
    protocol::{Order, Work},
};

const MAX_VERSION_CHARS: usize = 40;
/// The number of orders that are remembered. They take about 1 MB.
const MAX_RECENT_ORDERS: usize = 10_000;

/// A signer's own report on its machine. Nothing proves it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SignerFigures {
    /// Only letters, digits, `.`, `-` and `+`.
    pub version: String,
    pub free_bytes: Option<u64>,
}

impl SignerFigures {
    /// Drops other characters from the version, with which a malicious signer could add lines to the metrics.
    pub(super) fn new(version: &str, free_bytes: Option<u64>) -> Self {
        let is_harmless = |sign: &char| sign.is_ascii_alphanumeric() || ".-+".contains(*sign);
        let version = version.chars().filter(is_harmless).take(MAX_VERSION_CHARS).collect();
        Self { version, free_bytes }
    }
}

/// An order to sign for a transfer, from when it was sent until it was answered or given up.
#[derive(Clone, Copy, Debug)]
pub struct TimedOrder {
    pub transfer: TransferId,
    pub signer: SignerId,
    /// `None` if the signer signs alone.
    pub round: Option<u16>,
    pub began: Timestamp,
    pub ended: Timestamp,
}

/// The last orders to sign for transfers, the oldest first.
#[derive(Default)]
pub(super) struct RecentOrders(Mutex<VecDeque<TimedOrder>>);

impl RecentOrders {
    fn lock(&self) -> MutexGuard<'_, VecDeque<TimedOrder>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Signers {
    /// Returns the figures of the signers that are connected.
    pub fn figures(&self) -> BTreeMap<SignerId, SignerFigures> {
        let figures = self.0.peers.iter().filter_map(|(signer, peer)| {
            let connection = peer.connection.borrow().clone();
            let SignerConnection::Connected { link, .. } = connection else { return None };
            Some((*signer, link.figures()?))
        });
        figures.collect()
    }

    /// Returns the orders to sign for this transfer that the server still remembers.
    pub fn timed_orders(&self, transfer: TransferId) -> Vec<TimedOrder> {
        let orders = self.0.recent_orders.lock();
        orders.iter().filter(|order| order.transfer == transfer).copied().collect()
    }

    /// Remembers an order that has just ended, if it asks to sign for a transfer.
    pub(super) fn remember_order(&self, signer: SignerId, order: &Order, began: Timestamp) {
        let (transfer, round) = if let Order::SignAlone { transfer, .. } = order {
            (*transfer, None)
        } else if let Order::Step { work: Work::Attempt { transfer, .. }, round, .. } = order {
            (*transfer, Some(*round))
        } else {
            return;
        };
        let ended = self.0.clock.now();
        let mut orders = self.0.recent_orders.lock();
        if orders.len() >= MAX_RECENT_ORDERS {
            orders.pop_front();
        }
        orders.push_back(TimedOrder { transfer, signer, round, began, ended });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signer_cannot_add_metrics_with_its_version() {
        let figures = SignerFigures::new("1.0-rc+2\"} 1\nup 0", None);
        assert_eq!(figures.version, "1.0-rc+21up0");
        assert_eq!(SignerFigures::new(&"9".repeat(999), None).version.len(), MAX_VERSION_CHARS);
    }
}
