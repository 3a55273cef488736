//! Finds *unconfirmed* deposits, which are still in a node's mempool, so that an integration can
//! show its client that a payment is on its way.
//!
//! The payer can still replace them, so they never enter the log or a balance. Each transaction is
//! fetched once, and new arrivals go ahead of the backlog that a restart leaves.

use crate::{
    Bus, ChainNodes,
    chain_nodes::no_node,
    reasons,
    worker::{Job, Next, StateReason, StepError, after},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    AccountId, DepositId, Network, Timestamp, Txid, WalletId, deposit::DepositSeen,
    governance::Role,
};
use strongroom_rpc::{AddressIndex, IncomingPayment};

/// The most unconfirmed deposits per network. The largest are kept, so dust can't displace them.
const MAX_DEPOSITS: usize = 10_000;
/// The most transactions of a mempool that are tracked.
const MAX_TRANSACTIONS: usize = 500_000;
/// Transactions are fetched one at a time, which leaves the node free for other jobs.
const FETCHES_PER_STEP: usize = 100;
/// A step starts no fetch after this long, so that a slow node can't make it time out.
const FETCH_TIME: Duration = Duration::from_secs(10);

/// A mempool transaction's payment to a deposit address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UnconfirmedDeposit {
    /// The ID that the deposit will have if this transaction confirms.
    pub id: DepositId,
    /// The transaction that makes the payment.
    pub txid: Txid,
    /// The receiving wallet.
    pub wallet: WalletId,
    /// The account that owns the address.
    pub account: AccountId,
    /// The address, amount and output.
    pub payment: IncomingPayment,
}

/// The latest results of [`MempoolScanner`], for the API.
#[derive(Default)]
pub struct UnconfirmedDeposits(Mutex<BTreeMap<Network, Vec<Arc<UnconfirmedDeposit>>>>);

impl UnconfirmedDeposits {
    /// Returns the deposits of all networks, each network's largest first.
    pub fn all(&self) -> Vec<Arc<UnconfirmedDeposit>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).values().flatten().cloned().collect()
    }

    fn publish(&self, network: Network, deposits: Vec<Arc<UnconfirmedDeposit>>) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(network, deposits);
    }
}

/// The job that polls mempools. Its items are networks.
pub struct MempoolScanner {
    /// The source of deposit addresses.
    pub bus: Bus,
    /// The nodes to poll. Results go to [`ChainNodes::unconfirmed`].
    pub nodes: Arc<ChainNodes>,
    /// The networks that opted in.
    pub networks: Vec<Network>,
    /// The time between two listings of a mempool.
    pub interval: Duration,
}

/// The job's view of one mempool.
#[derive(Default)]
pub struct MempoolView {
    addresses: Option<AddressIndex>,
    next_poll: Timestamp,
    listed: BTreeSet<Txid>,
    /// The listed transactions that haven't been fetched, newest last.
    unread: Vec<Txid>,
    deposits: Vec<Arc<UnconfirmedDeposit>>,
}

impl MempoolView {
    /// Applies a new listing: drops what has left the mempool, and queues what has entered it.
    fn update(&mut self, txids: Vec<Txid>) {
        let listed: BTreeSet<_> = txids.into_iter().take(MAX_TRANSACTIONS).collect();
        self.deposits.retain(|deposit| listed.contains(&deposit.txid));
        self.unread.retain(|id| listed.contains(id));
        self.unread.extend(listed.difference(&self.listed).cloned());
        self.listed = listed;
    }

    fn add(&mut self, deposits: Vec<UnconfirmedDeposit>) {
        if !deposits.is_empty() {
            self.deposits.extend(deposits.into_iter().map(Arc::new));
            self.deposits.sort_by_key(|deposit| Reverse(deposit.payment.amount));
            self.deposits.truncate(MAX_DEPOSITS);
        }
    }
}

impl Job for MempoolScanner {
    const NAME: &'static str = "mempool";
    /// Listing a full mempool can take most of a minute.
    const STEP_TIMEOUT: Duration = Duration::from_mins(2);
    type Item = Network;
    type Scratch = MempoolView;

    fn items(&self) -> Vec<Network> {
        self.networks.clone()
    }

    fn dependency(&self, network: &Network) -> String {
        network.to_string()
    }

    async fn step(&self, network: &Network, view: &mut MempoolView) -> Result<Next, StepError> {
        let next = self.scan(*network, view).await;
        // While the node is unreachable, a replacement would go unnoticed.
        let deposits = if next.is_ok() { view.deposits.clone() } else { Vec::new() };
        self.nodes.unconfirmed.publish(*network, deposits);
        next
    }
}

impl MempoolScanner {
    async fn scan(&self, network: Network, view: &mut MempoolView) -> Result<Next, StepError> {
        let node = self.nodes.node(network).ok_or_else(|| no_node(network))?;
        if self.bus.now() >= view.next_poll {
            let Some(txids) = node.mempool().await? else {
                let wait = StateReason::new(reasons::mempool_deposits_unsupported(network));
                return Ok(Next::Wait(wait.alert(Role::Administrator)));
            };
            view.update(txids);
            view.next_poll = after(self.bus.now(), self.interval);
            // Every address that these transactions pay was issued before they were listed.
            let addresses = view.addresses.get_or_insert_with(|| AddressIndex::new(network));
            self.bus.read(|state| addresses.refresh(state));
        }
        let tip = node.tip().await?;
        let deadline = after(self.bus.now(), FETCH_TIME);
        for _ in (0..FETCHES_PER_STEP).take_while(|_| self.bus.now() < deadline) {
            let Some(txid) = view.unread.pop() else {
                let wait = StateReason::new(reasons::awaiting_mempool_poll());
                return Ok(Next::Wait(wait.until(view.next_poll)));
            };
            // If the fetch fails or times out, the next listing queues the transaction again.
            view.listed.remove(&txid);
            let payments = node.mempool_payments(&txid).await?;
            let deposits = payments.into_iter().filter_map(|payment| {
                let addresses =
                    view.addresses.as_ref().filter(|ours| ours.contains(&payment.to))?;
                // The deposit that the chain scanner would record if the payment were in the tip.
                let DepositSeen { wallet, account, .. } =
                    self.bus.read(|state| addresses.deposit(state, &payment, &tip))?;
                let id = DepositId::derive(network, &payment.locator);
                Some(UnconfirmedDeposit { id, txid: txid.clone(), wallet, account, payment })
            });
            let deposits = deposits.collect();
            view.add(deposits);
            view.listed.insert(txid);
        }
        Ok(Next::Continue)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::{Amount, deposit::DepositOrigin};
    use strongroom_domain_testkit::{
        commands::{ltc_address, txid},
        names::{LTC, LTC_ACCOUNT, LTC_WALLET},
    };

    #[test]
    fn each_transaction_is_fetched_once_and_new_ones_come_first() {
        let mut view = MempoolView::default();
        view.update([2, 3, 4].map(txid).into());
        assert_eq!(view.unread.pop(), Some(txid(4)));
        view.update([1, 3, 4].map(txid).into());
        assert_eq!(view.unread, [3, 1].map(txid));
    }

    #[test]
    fn a_flood_of_dust_is_bounded_and_displaces_no_real_deposit() {
        let deposit = |n, units| UnconfirmedDeposit {
            id: DepositId::derive(LTC.network(), txid(n).as_str()),
            txid: txid(n),
            wallet: LTC_WALLET,
            account: LTC_ACCOUNT,
            payment: IncomingPayment {
                to: ltc_address(),
                asset: LTC,
                amount: Amount::new(units),
                origin: DepositOrigin::Payment,
                locator: txid(n).to_string(),
                source_addresses: None,
            },
        };
        let mut view = MempoolView::default();
        view.add(vec![deposit(1, 330); MAX_DEPOSITS]);
        view.add(vec![deposit(2, 50_000)]);
        assert_eq!(view.deposits.len(), MAX_DEPOSITS);
        view.update(vec![txid(2)]);
        assert_eq!(view.deposits, [Arc::new(deposit(2, 50_000))]);
    }
}
