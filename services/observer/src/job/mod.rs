//! The observer's background job, which checks the log's claims about blockchains against its own
//! nodes and attests the true ones. Signers count these attestations, so a compromised custody
//! server can't invent a deposit or make a payment twice. If the log and a chain disagree, the
//! observer withholds its attestation and raises an alert.
//!
//! | item | what it compares | file |
//! |---|---|---|
//! | a chain, and its unread blocks | each confirmed block, for deposits that the log lacks | `blocks.rs` |
//! | booked blocks | each unfinalized deposit and transfer with its final block | `blocks.rs` |
//! | a block | its payments with the log, until that has them all | `deposits.rs` |
//! | a deposit | the log's deposit with its block | `deposits.rs` |
//! | a balance deposit | the reported balance and surplus with the chain's | `balance_deposits.rs` |
//! | a transfer | a booked payment with its block, or whether all attempts have expired | `transfers.rs` |
//! | a claim | a reported reorg or outcome with the chain | `claims.rs` |
//! | a new Safe | its address with the canonical code | `safes.rs` |
//! | balances | wallets with their chain, also for proofs of reserves | `balances.rs` |
//!
//! The first two items keep their results in `progress.rs`, from which `scans.rs` signs how far the
//! log omits nothing. The others don't depend on them, so no attestation waits for a catch-up.
//!
//! The job stores nothing but its copy of the log. At startup it resumes from the log's scan
//! cursor, and looks up whatever is awaiting attestation.

mod balance_deposits;
mod balances;
mod blocks;
mod chain;
mod claims;
mod deposits;
mod progress;
mod safes;
mod scans;
mod sightings;
mod transfers;

use self::{
    balances::BalancesScratch,
    chain::Chain,
    transfers::{MinedTransaction, TransferScratch},
};
use crate::reasons;
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    fmt,
    num::NonZeroU32,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strongroom_domain::{
    Bytes, DepositId, Digest, Network, Position, Reason, State, Stream, Timestamp, TransferId,
    UserId, WalletId,
    attestation::{AttestedFact, MAX_FACTS},
    awaits_observer, fact_content,
    governance::Role,
    scan::SignedScans,
};
use strongroom_follower::AskError;
use strongroom_rpc::{LaterInflows, NodePool, ReadState};
use strongroom_worker::{Job, Next, StateReason, StepError, Wakeup, after};
use tokio::{sync::mpsc, time::Instant};

/// The minimum number of poll intervals between attestations, so that one log entry covers many
/// deposits.
const POLLS_PER_SIGNATURE: u32 = 5;
/// The maximum backoff, in poll intervals, for an item that the chain doesn't confirm.
const MAX_POLLS_PER_LOOK: u32 = 60;

/// The `[observer]` section: polling intervals and alert delays.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ObserverSettings {
    /// How often to poll nodes for new blocks, in milliseconds. Default: `1000`.
    pub poll_ms: NonZeroU32,
    /// How long the log and a chain may disagree before an alert opens, in seconds. The server and
    /// the nodes are often a few seconds apart. Default: `60`.
    pub alert_after_s: NonZeroU32,
    /// How often to compare wallets' on-chain balances with the log, in seconds. Default: `3600`.
    pub compare_every_s: NonZeroU32,
}

impl Default for ObserverSettings {
    fn default() -> Self {
        let non_zero = |number| NonZeroU32::new(number).unwrap_or(NonZeroU32::MIN);
        Self {
            poll_ms: non_zero(1_000),
            alert_after_s: non_zero(60),
            compare_every_s: non_zero(3_600),
        }
    }
}

impl ObserverSettings {
    fn poll(self) -> Duration {
        Duration::from_millis(self.poll_ms.get().into())
    }

    fn alert_after(self) -> Duration {
        Duration::from_secs(self.alert_after_s.get().into())
    }

    /// Returns the backoff after `looks` consecutive checks that found a disagreement.
    fn pause_after(self, looks: u32) -> Duration {
        self.poll().saturating_mul(looks.min(MAX_POLLS_PER_LOOK))
    }
}

/// A witnessed checkpoint that matches an observer's copy of the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Witnessed {
    /// The number of entries that it covers. The copy has all of them.
    pub size: u64,
    /// A time before which no later entry was witnessed, by the witnesses' clocks.
    pub as_of: Timestamp,
}

/// An observer's view of the custody server: the verified state of its log, and the requests that
/// an observer sends to it.
pub trait ObservedLog: ReadState + Send + 'static {
    /// Returns the current time on the observer's clock.
    fn now(&self) -> Timestamp;
    /// Returns the observer's ID in the governance configuration.
    fn service_account(&self) -> UserId;
    /// Signs and submits an attestation that the observer's nodes confirm these facts. Each maps to
    /// the hash of the log's claim at the time it was compared with the chain.
    fn observe(
        &self,
        contents: &BTreeMap<AttestedFact, Digest>,
    ) -> impl Future<Output = Result<(), StepError>> + Send;
    /// Requests a newly cosigned checkpoint of the whole log, and returns it once the state
    /// includes its entries. If witnesses are unavailable or the server is compromised, it may be
    /// an old one.
    fn witnessed(&self) -> impl Future<Output = Result<Witnessed, StepError>> + Send;
    /// Signs a message with the observer's key.
    fn signature(&self, message: &str) -> Bytes;
    /// Submits signed scans, and returns once the state includes them.
    fn record_scans(
        &self,
        scans: SignedScans,
    ) -> impl Future<Output = Result<(), StepError>> + Send;
    /// Requests that the custody server rescan a block, because the log lacks one of its deposits.
    fn report_unread(
        &self,
        network: Network,
        height: u64,
    ) -> impl Future<Output = Result<(), AskError>> + Send;
}

/// The [`Job`] that compares the log `L` with chain nodes, and attests what they confirm.
pub struct Observer<L> {
    custody: L,
    chains: BTreeMap<Network, Chain>,
    settings: ObserverSettings,
    /// The facts that the nodes have confirmed, each with the hash of the log's claim at that time.
    unsigned: Mutex<BTreeMap<AttestedFact, Digest>>,
    /// The claimed outcomes that the nodes have confirmed, which need no second lookup once they are
    /// booked.
    verified: Mutex<BTreeMap<TransferId, MinedTransaction>>,
    /// The entry up to which claims have been woken.
    claims_woken: Mutex<Position>,
    /// Triggers an item's next step.
    requests: mpsc::UnboundedSender<ObserverItem>,
}

/// Something that an [`Observer`] checks or does.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum ObserverItem {
    /// The new blocks of a network.
    Chain(Network),
    /// The final blocks of a network that its [`Self::Chain`] item has left out.
    UnreadBlocks(Network),
    /// The final blocks in which the log has unfinalized deposits or transfers.
    BookedBlocks(Network),
    /// A block that can't be read, or that has a deposit which the log may lack.
    Block(Network, u64),
    /// A deposit that the log reports as confirmed or reverted.
    Deposit(DepositId),
    /// The confirmation or expiry of a transfer.
    Transfer(TransferId),
    /// The open claim that this fact attests.
    Claim(AttestedFact),
    /// The deployment of a new wallet's Safe.
    Safe(WalletId),
    /// The balances of a network's wallets.
    Balances(Network),
    /// The next attestation, which covers what all other items have verified.
    Signature,
    /// The next signed scans, which state how far the log omits nothing from each chain.
    Scans,
}

impl fmt::Display for ObserverItem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chain(network) => write!(f, "blocks of {network}"),
            Self::UnreadBlocks(network) => write!(f, "unread blocks of {network}"),
            Self::BookedBlocks(network) => write!(f, "booked blocks of {network}"),
            Self::Block(network, height) => write!(f, "block {height} of {network}"),
            Self::Deposit(id) => write!(f, "deposit {id}"),
            Self::Transfer(id) => write!(f, "transfer {id}"),
            Self::Claim(fact) => write!(f, "claim that {fact}"),
            Self::Safe(id) => write!(f, "Safe of wallet {id}"),
            Self::Balances(network) => write!(f, "balances on {network}"),
            Self::Signature => f.write_str("signature"),
            Self::Scans => f.write_str("scans"),
        }
    }
}

/// An item's state between its steps. Each kind of item uses only some of the fields.
#[derive(Default)]
pub struct ObserverScratch {
    /// The number of consecutive checks that failed or found a disagreement.
    looks: u32,
    /// The hash of the log's claim when the chain last confirmed it.
    confirmed_content: Option<Digest>,
    /// How often in a row a chain's item has skipped blocks.
    skips: u32,
    /// Whether the next unread block to try is an older one instead of the highest.
    reads_older: bool,
    /// The older unread block that was tried last.
    last_unread: Option<u64>,
    /// Since when a chain has had confirmed blocks left to read.
    behind_since: Option<Instant>,
    /// When a deposit was first found missing from its block.
    missing_since: Option<Instant>,
    /// The earliest time of the next signature.
    next_signature: Timestamp,
    /// When the scans so far will have been earned at the sustained rate.
    scans_earned_at: Timestamp,
    transfer: Option<Box<TransferScratch>>,
    balances: Option<Box<BalancesScratch>>,
    later_inflows: Option<Box<LaterInflows>>,
}

impl<L: ObservedLog> Job for Observer<L> {
    const NAME: &'static str = "observer";
    const CONCURRENCY: usize = 16;
    /// Long, because a node scans its whole UTXO set to find the wallets' outputs. Every other call
    /// has its own short timeout.
    const STEP_TIMEOUT: Duration = Duration::from_hours(6);
    type Item = ObserverItem;
    type Scratch = ObserverScratch;

    fn items(&self) -> Vec<ObserverItem> {
        let mut items = vec![ObserverItem::Scans];
        for network in self.chains.keys().copied() {
            items.push(ObserverItem::Chain(network));
            items.push(ObserverItem::UnreadBlocks(network));
            items.push(ObserverItem::BookedBlocks(network));
        }
        items.extend(self.balance_items());
        self.custody.read_state(|state| {
            let claims = state.reconciliation.attestations.claims();
            items.extend(claims.map(|claim| ObserverItem::Claim(claim.fact())));
            items.extend(
                state.deposits_pending_screening.iter().copied().map(ObserverItem::Deposit),
            );
            items.extend(state.open_transfers.iter().copied().map(ObserverItem::Transfer));
            items.extend(state.wallets.keys().filter_map(|id| self.safe_item(state, *id)));
        });
        items
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<ObserverItem> {
        match wakeup {
            Wakeup::Entry(Stream::Deposit(id)) => vec![ObserverItem::Deposit(id)],
            Wakeup::Entry(Stream::Transfer(id)) => vec![ObserverItem::Transfer(id)],
            Wakeup::Entry(Stream::Reconciliation) => {
                [self.balance_items(), self.new_claim_items()].concat()
            }
            Wakeup::Entry(Stream::Wallet(id)) => {
                self.custody.read_state(|state| self.safe_item(state, id)).into_iter().collect()
            }
            Wakeup::Entry(Stream::Reserves) => self.balance_items(),
            // Earlier signatures don't count after a change of the governance configuration.
            Wakeup::Entry(Stream::Governance) => self.items(),
            Wakeup::Entry(_) | Wakeup::Block(_) | Wakeup::Signers => Vec::new(),
        }
    }

    fn dependency(&self, item: &ObserverItem) -> String {
        let name = |chain: &Chain| format!("node of {}", chain.network);
        self.chain_of(*item).map_or_else(|| "custody server".to_owned(), name)
    }

    async fn step(
        &self,
        item: &ObserverItem,
        scratch: &mut ObserverScratch,
    ) -> Result<Next, StepError> {
        match (*item, self.chain_of(*item)) {
            (ObserverItem::Signature, _) => self.sign(scratch).await,
            (ObserverItem::Scans, _) => self.sign_scans(scratch).await,
            (ObserverItem::Transfer(id), chain) => self.look_at_transfer(chain, id, scratch).await,
            (_, None) => Ok(Next::Done),
            (ObserverItem::Chain(_), Some(chain)) => self.read_new_blocks(chain, scratch).await,
            (ObserverItem::UnreadBlocks(_), Some(chain)) => self.fill_gap(chain, scratch).await,
            (ObserverItem::BookedBlocks(_), Some(chain)) => {
                self.look_at_booked_blocks(chain, scratch).await
            }
            (ObserverItem::Block(_, height), Some(chain)) => {
                self.look_at_block(chain, height, scratch).await
            }
            (ObserverItem::Deposit(id), Some(chain)) => {
                self.look_at_deposit(chain, id, scratch).await
            }
            (ObserverItem::Claim(fact), Some(chain)) => {
                self.look_at_claim(chain, fact, scratch).await
            }
            (ObserverItem::Safe(id), Some(chain)) => self.look_at_safe(chain, id).await,
            (ObserverItem::Balances(_), Some(chain)) => self.compare_balances(chain, scratch).await,
        }
    }
}

impl<L: ObservedLog> Observer<L> {
    /// Creates the job, and the channel on which it requests its items' next steps. It attests
    /// nothing about networks without a node.
    pub fn new(
        custody: L,
        nodes: BTreeMap<Network, Arc<NodePool>>,
        settings: ObserverSettings,
    ) -> (Self, mpsc::UnboundedReceiver<ObserverItem>) {
        let chains = nodes
            .into_iter()
            .map(|(network, pool)| (network, Chain::new(network, pool, settings.poll())))
            .collect();
        let (requests, requested) = mpsc::unbounded_channel();
        let observer = Self {
            custody,
            chains,
            settings,
            unsigned: Mutex::default(),
            verified: Mutex::default(),
            claims_woken: Mutex::default(),
            requests,
        };
        (observer, requested)
    }

    /// Sets the height at which a network's scan begins if the log has no cursor for it, and below
    /// which no gap is filled. With the default of 0, the scan begins at the latest final block.
    pub fn set_birth_height(&mut self, network: Network, height: u64) {
        if let Some(chain) = self.chains.get_mut(&network) {
            chain.birth_height = height;
        }
    }

    fn balance_items(&self) -> Vec<ObserverItem> {
        self.chains.keys().copied().map(ObserverItem::Balances).collect()
    }

    /// Returns the claims that were recorded since the last call. Every transfer has one, so waking
    /// all open claims for each would take quadratic time.
    fn new_claim_items(&self) -> Vec<ObserverItem> {
        self.custody.read_state(|state| {
            let mut woken = self.claims_woken.lock().unwrap_or_else(PoisonError::into_inner);
            let position = std::mem::replace(&mut *woken, state.head.position);
            let claims = state.reconciliation.attestations.claims_after(position);
            claims.map(|claim| ObserverItem::Claim(claim.fact())).collect()
        })
    }

    /// Returns the chain that an item is about, or `None` if its network has no node here or the
    /// log has closed the item.
    fn chain_of(&self, item: ObserverItem) -> Option<&Chain> {
        let network = self.custody.read_state(|state| match item {
            ObserverItem::Chain(network)
            | ObserverItem::UnreadBlocks(network)
            | ObserverItem::BookedBlocks(network)
            | ObserverItem::Block(network, _)
            | ObserverItem::Balances(network) => Some(network),
            ObserverItem::Deposit(id) => state.network_of(state.deposits.get(&id)?.seen()?.wallet),
            ObserverItem::Transfer(id) => {
                Some(state.transfers.get(&id)?.unfinalized_attempts()?.request.intent.network())
            }
            ObserverItem::Safe(id) => state.network_of(id),
            ObserverItem::Claim(fact) => claims::network_of_claim(state, fact),
            ObserverItem::Signature | ObserverItem::Scans => None,
        });
        self.chains.get(&network?)
    }

    fn request(&self, item: ObserverItem) {
        // Sending only fails during shutdown.
        let _ = self.requests.send(item);
    }

    fn unsigned(&self) -> MutexGuard<'_, BTreeMap<AttestedFact, Digest>> {
        self.unsigned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_awaited(&self, state: &State, fact: AttestedFact) -> bool {
        awaits_observer(state, fact, self.custody.service_account())
    }

    /// Queues a fact for the next attestation, if one is awaited. `content` must come from the same
    /// read of the log as the data that was compared with the chain. Otherwise the server could
    /// swap the claim in between.
    fn agree(&self, fact: AttestedFact, content: Digest) {
        if self.custody.read_state(|state| self.is_awaited(state, fact)) {
            self.unsigned().insert(fact, content);
            self.request(ObserverItem::Signature);
        }
    }

    fn wait(&self, reason: Reason, pause: Duration) -> StateReason {
        StateReason::new(reason).until(after(self.custody.now(), pause))
    }

    /// Schedules another check, and raises an alert if the log and the chain keep disagreeing.
    fn disagree(&self, finding: Reason, scratch: &mut ObserverScratch) -> Next {
        scratch.looks = scratch.looks.saturating_add(1);
        let until = after(self.custody.now(), self.settings.pause_after(scratch.looks));
        Next::Wait(finding_alert(finding).until(until).delayed(self.settings.alert_after()))
    }

    /// Attests the verified facts, except those that enough other observers have attested or whose
    /// claim in the log has changed.
    async fn sign(&self, scratch: &mut ObserverScratch) -> Result<Next, StepError> {
        let now = self.custody.now();
        let after_pause = after(now, self.settings.poll().saturating_mul(POLLS_PER_SIGNATURE));
        // The clock may have been set back.
        scratch.next_signature = scratch.next_signature.min(after_pause);
        if now >= scratch.next_signature {
            let contents: BTreeMap<_, _> = self.custody.read_state(|state| {
                let mut unsigned = self.unsigned();
                unsigned.retain(|fact, content| {
                    self.is_awaited(state, *fact) && fact_content(state, *fact) == Some(*content)
                });
                unsigned.iter().take(MAX_FACTS).map(|(fact, content)| (*fact, *content)).collect()
            });
            if contents.is_empty() {
                return Ok(Next::Done);
            }
            // The server refuses whenever the log has changed in the meantime, so a refusal counts
            // as a temporary error and is retried.
            let recorded = self.custody.observe(&contents).await;
            recorded.map_err(StepError::unavailable)?;
            if contents.len() == MAX_FACTS {
                return Ok(Next::Continue);
            }
            scratch.next_signature = after_pause;
        }
        Ok(Next::Wait(
            StateReason::new(reasons::awaiting_next_attestation()).until(scratch.next_signature),
        ))
    }
}

/// Alerts a security officer to a disagreement between the log and a chain.
fn finding_alert(finding: Reason) -> StateReason {
    StateReason::new(reasons::observer_finding(finding)).alert(Role::SecurityOfficer)
}
