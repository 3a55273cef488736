//! Clients that request and approve withdrawals in the background until they are stopped.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use strongroom_api_types::TransferState;
use strongroom_api_types::objects::Transaction;
use tokio::runtime::Runtime;
use tokio::task::JoinHandle;

use super::payer::{Acknowledgment, Payer, SoakWithdrawal, now};
use super::setup::{SoakWallet, two_wallets};
use strongroom_sandbox::deployment::Deployment;
use strongroom_sandbox::timeouts::wait_for;

const CLIENTS: usize = 3;
/// A client's pause after each withdrawal, which lets the signers keep up on a busy host.
const PAUSE: Duration = Duration::from_secs(2);
/// The time between two blocks while a test waits for a payment.
const BLOCK: Duration = Duration::from_secs(1);
/// Clients never give up. The test's own waits have time limits.
pub(super) const PATIENCE: Duration = Duration::from_hours(24);

/// Running clients, which withdraw from an MPC wallet and an HSM wallet. They send requests to all
/// servers in turn, and retry each with its idempotency key. Dropping this aborts them.
pub struct Traffic {
    pub(super) wallets: Vec<SoakWallet>,
    shared: Arc<Shared>,
    clients: Vec<JoinHandle<()>>,
    _runtime: Runtime,
}

struct Shared {
    payer: Payer,
    /// The number of withdrawals that have begun.
    begun: AtomicUsize,
    /// The withdrawals that were approved or refused.
    requested: Mutex<Vec<SoakWithdrawal>>,
    is_at_full_speed: AtomicBool,
    is_over: AtomicBool,
}

impl Shared {
    fn requested(&self) -> MutexGuard<'_, Vec<SoakWithdrawal>> {
        self.requested.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn run_client(self: Arc<Self>, wallets: usize) {
        while !self.is_over.load(Ordering::Relaxed) {
            let number = self.begun.fetch_add(1, Ordering::Relaxed);
            let withdrawal = self.payer.pay(number % wallets, number / wallets).await;
            self.requested().push(withdrawal);
            if !self.is_at_full_speed.load(Ordering::Relaxed) {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

impl Traffic {
    /// Creates and funds the wallets, and starts the clients of the servers at `urls`.
    pub fn start(strongroom: &Deployment, urls: Vec<String>) -> Self {
        let wallets = two_wallets(strongroom);
        let runtime =
            tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.expect("a runtime");
        let shared = Arc::new(Shared {
            payer: runtime
                .block_on(async { Payer::new(&strongroom.staff, urls, &wallets, PATIENCE) }),
            begun: AtomicUsize::new(0),
            requested: Mutex::default(),
            is_at_full_speed: AtomicBool::new(false),
            is_over: AtomicBool::new(false),
        });
        let start = |_| runtime.spawn(Arc::clone(&shared).run_client(wallets.len()));
        let clients = (0..CLIENTS).map(start).collect();
        Self { wallets, shared, clients, _runtime: runtime }
    }

    /// Calls `fault` after `writes` more writes, while the clients make no pauses, so that it hits
    /// requests in flight.
    pub fn at_full_speed<T>(&self, writes: usize, fault: impl FnOnce() -> T) -> T {
        self.shared.is_at_full_speed.store(true, Ordering::Relaxed);
        self.await_writes(writes);
        let result = fault();
        self.shared.is_at_full_speed.store(false, Ordering::Relaxed);
        result
    }

    /// Waits until the servers have acknowledged `count` more writes.
    pub fn await_writes(&self, count: usize) {
        for _ in 0..count {
            let before = self.shared.payer.acknowledgments().len();
            wait_for("a write", || {
                (self.shared.payer.acknowledgments().len() > before).then_some(())
            });
        }
    }

    /// Waits until each wallet has a new approved withdrawal, and returns their IDs.
    pub fn await_approvals(&self) -> Vec<String> {
        let since = now();
        let next = |wallet| {
            let requested = self.shared.requested();
            let new = requested.iter().find(|new| new.wallet == wallet && new.since > since)?;
            assert!(new.approved, "{new:?}");
            new.transfer.clone()
        };
        (0..self.wallets.len()).map(|wallet| wait_for("a withdrawal", || next(wallet))).collect()
    }

    /// Waits until each wallet has paid a new withdrawal.
    pub fn await_payments(&self, strongroom: &Deployment) {
        for transfer in self.await_approvals() {
            mine_until_confirmed(strongroom, &transfer);
        }
    }

    /// Returns the longest time between two acknowledged writes, of those that end after `since`.
    /// This is the outage that clients saw, including their own timeouts and pauses.
    pub fn longest_gap(&self, since: Instant) -> Duration {
        let acknowledgments = self.shared.payer.acknowledgments();
        let gaps = acknowledgments.windows(2).filter(|pair| pair[1].received.into_std() > since);
        gaps.map(|pair| pair[1].received - pair[0].received).max().unwrap_or_default()
    }

    /// Lets the clients finish their withdrawals, and waits until all are confirmed.
    pub(super) fn finish(
        &self,
        strongroom: &Deployment,
    ) -> (Vec<SoakWithdrawal>, Vec<Acknowledgment>) {
        self.shared.is_over.store(true, Ordering::Relaxed);
        wait_for("the clients", || self.clients.iter().all(JoinHandle::is_finished).then_some(()));
        let requested = self.shared.requested().clone();
        assert_eq!(requested.len(), self.shared.begun.load(Ordering::Relaxed), "a client panicked");
        for withdrawal in &requested {
            assert!(withdrawal.approved, "{withdrawal:?}");
            mine_until_confirmed(strongroom, withdrawal.transfer.as_ref().expect("an ID"));
        }
        (requested, self.shared.payer.acknowledgments().clone())
    }
}

fn mine_until_confirmed(strongroom: &Deployment, transfer: &str) {
    let client = strongroom.staff.initiator();
    let path = format!("/transactions/{transfer}");
    client.wait_for(&path, |transaction: &Transaction| {
        let is_confirmed = transaction.state == TransferState::Confirmed;
        if !is_confirmed {
            for network in strongroom.networks.all() {
                strongroom.networks.mine(network, 1);
            }
            std::thread::sleep(BLOCK);
        }
        is_confirmed
    });
}
