//! Produces proofs of reserves, which show that wallets hold what clients are owed.
//!
//! Each proof is an *epoch*, and only one is open at a time. The job opens it on the policy's
//! schedule, and records the roots of Merkle trees in which each client can find their balance. It
//! then records the wallets' on-chain balances, and has the wallets' keys sign. Finally, a user
//! seals the epoch, which puts the totals into the log.

use crate::{
    PortError,
    jobs::blocking,
    proof::{Proofs, Stop},
    reasons,
    reconciliation::{self, Compared, LastComparison},
    screenings::{OBSERVERS_ALERT_DELAY, overdue_networks},
    worker::{Job, Next, StateReason, StepError, Wakeup, after},
};
use futures::future::join_all;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use strongroom_chains::Sender;
use strongroom_domain::{
    AddressPath, Asset, Command, Network, Position, Reason, State, Stream, Timestamp, WalletId,
    approval_message,
    attestation::AttestedFact,
    governance::Role,
    missing_observers,
    protocol::SessionPurpose,
    reserves::{Claims, Committed, Counted, Epoch, OnChain, Proven, Reserve, Tree},
};
use strongroom_eventlog::reserves::{EpochFacts, TreeError};
use strongroom_rpc::COPY_BATCH;
use strongroom_store::tree_head;
use tokio::{sync::mpsc, task::yield_now};

/// The job's only item: the current epoch, whichever that is.
pub const ITEM: &str = "epoch";
/// How many keys sign concurrently. Kept low, because withdrawals need the same signers.
const MAX_PARALLEL_KEYS: usize = 4;
/// The maximum number of balances per entry, so that it fits into the log. No single wallet has
/// more.
const MAX_BALANCES_PER_ENTRY: usize = 4_000;
/// How often the job checks whether a chain has been compared.
const COMPARISON_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How often the job checks for attestations. Observers' entries don't wake it, because most are
/// about deposits.
const OBSERVERS_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// How often the job tries to open an epoch again after a refusal.
const OPENING_RETRY_INTERVAL: Duration = Duration::from_hours(1);
/// The delay before retrying keys that haven't signed.
const SIGNING_RETRY_INTERVAL: Duration = Duration::from_mins(1);

/// The job that produces proofs of reserves. Its only item is [`ITEM`].
pub struct Epochs {
    /// Signs the proof with the wallets' keys.
    pub proofs: Proofs,
    /// Returns an epoch's secret, from which every client's position and key in its trees are
    /// derived.
    pub secret: Box<dyn Fn(u32) -> Result<[u8; 32], PortError> + Send + Sync>,
    /// Supplies the wallets' on-chain balances.
    pub comparisons: Comparisons,
}

/// The connection to the [`reconciliation`] job.
pub struct Comparisons {
    /// The latest comparison of each network.
    pub last: LastComparison,
    /// Triggers an item's next comparison immediately.
    pub request: mpsc::UnboundedSender<reconciliation::Item>,
}

/// The job's progress through the wallets that must sign, in the order of their IDs.
#[derive(Default)]
pub struct SigningProgress {
    /// The last wallet whose signature was requested.
    last: Option<WalletId>,
    /// Why the first key that failed couldn't sign.
    reason: Option<Reason>,
}

/// What the open epoch needs next.
enum Stage {
    /// No epoch is open. The policy opens the next one at this time.
    Closed(Option<Timestamp>),
    /// The epoch is open, but its trees of clients' claims are missing.
    Owed { epoch: u32, position: Position },
    /// The log has the roots of the trees.
    Committed {
        epoch: u32,
        /// Networks whose wallets have not been compared with the chain.
        uncounted: BTreeSet<Network>,
        /// The number of wallets that observers have yet to attest.
        unobserved: usize,
        /// Other wallets, whose keys have not signed.
        unsigned: Vec<WalletId>,
    },
}

impl Stage {
    fn from_state(state: &State) -> Self {
        let Some(open) = state.reserves.open() else {
            let governance = state.governance.in_force().ok();
            let every_s = governance.and_then(|governance| governance.policy.reserves_every_s);
            return Self::Closed(every_s.and_then(|every_s| state.reserves.due_at(every_s)));
        };
        let epoch = open.number;
        if open.trees.is_empty() {
            return Self::Owed { epoch, position: open.position };
        }
        let mut uncounted = BTreeSet::new();
        let mut unobserved = 0_usize;
        let mut unsigned = Vec::new();
        for (wallet, reserve) in &open.wallets {
            if reserve.block.is_none() {
                uncounted.insert(reserve.network);
            } else if missing_observers(state, AttestedFact::Reserve { epoch, wallet: *wallet }) > 0
            {
                unobserved = unobserved.saturating_add(1);
            } else if !reserve.is_proven() {
                unsigned.push(*wallet);
            }
        }
        Self::Committed { epoch, uncounted, unobserved, unsigned }
    }
}

impl Job for Epochs {
    const NAME: &'static str = "reserves";
    /// The trees of all clients are built in one step.
    const STEP_TIMEOUT: Duration = Duration::from_mins(10);
    type Item = &'static str;
    type Scratch = SigningProgress;

    fn items(&self) -> Vec<&'static str> {
        vec![ITEM]
    }

    fn woken_by(&self, wakeup: Wakeup) -> Vec<&'static str> {
        match wakeup {
            Wakeup::Entry(Stream::Reserves | Stream::Governance) | Wakeup::Signers => vec![ITEM],
            Wakeup::Entry(_) | Wakeup::Block(_) => vec![],
        }
    }

    async fn step(
        &self,
        _: &&'static str,
        progress: &mut SigningProgress,
    ) -> Result<Next, StepError> {
        match self.proofs.bus.read(Stage::from_state) {
            Stage::Closed(None) => Ok(Next::Done),
            Stage::Closed(Some(due)) if due > self.proofs.bus.now() => {
                Ok(Next::Wait(StateReason::new(reasons::next_reserves_epoch_due(due)).until(due)))
            }
            Stage::Closed(Some(_)) => match self.record(Command::OpenReserves).await {
                // The domain refuses if no client is owed anything yet.
                Err(StepError::Failed(reason)) => {
                    Ok(Next::Wait(self.wait(reason, OPENING_RETRY_INTERVAL)))
                }
                opened => opened,
            },
            Stage::Owed { epoch, position } => self.commit(epoch, position.get()).await,
            Stage::Committed { epoch, uncounted, unobserved, unsigned } => {
                if self.count(epoch, &uncounted).await? {
                    *progress = SigningProgress::default();
                    return Ok(Next::Continue);
                }
                if unsigned.is_empty() && uncounted.is_empty() && unobserved > 0 {
                    return Ok(Next::Wait(self.wait_for_balances(unobserved)));
                }
                if unsigned.is_empty() {
                    return Ok(self.wait_for_others(&uncounted));
                }
                self.sign(epoch, &unsigned, progress).await
            }
        }
    }
}

impl Epochs {
    async fn record(&self, command: Command) -> Result<Next, StepError> {
        self.proofs.bus.record(command).await?;
        Ok(Next::Continue)
    }

    /// Waits for observers to attest the balances of this many wallets. Their outage has an alert
    /// already, so this raises one only while they run, and so presumably disagree.
    fn wait_for_balances(&self, wallets: usize) -> StateReason {
        let reason = reasons::reserves_awaiting_observers(wallets);
        let wait = self.wait(reason, OBSERVERS_CHECK_INTERVAL);
        let now = self.proofs.bus.now();
        if !self.proofs.bus.read(|state| overdue_networks(state, now)).is_empty() {
            return wait;
        }
        wait.alert(Role::SecurityOfficer).delayed(OBSERVERS_ALERT_DELAY)
    }

    fn wait(&self, reason: Reason, delay: Duration) -> StateReason {
        StateReason::new(reason).until(after(self.proofs.bus.now(), delay))
    }

    /// Copies what clients were owed when the epoch was opened, in small chunks so that others can
    /// use the bus in between.
    async fn claims(&self) -> Claims {
        let mut claims = Claims::default();
        let mut last = None;
        loop {
            last = self.proofs.bus.read(|state| claims.copy(state, last, COPY_BATCH));
            if last.is_none() {
                return claims;
            }
            yield_now().await;
        }
    }

    /// Builds the trees of what clients are owed, and records their roots. `size` is the number of
    /// entries up to the one that opened the epoch. The trees are built on a separate thread, so
    /// that they block nothing else.
    async fn commit(&self, epoch: u32, size: u64) -> Result<Next, StepError> {
        // Fails as unavailable until the entry that opened the epoch is durable.
        let root = tree_head(&*self.proofs.bus.log(), size).await?.root;
        let claims = self.claims().await;
        // Read after the claims: if the epoch is still open, they are its own.
        let facts = self.proofs.bus.read(|state| {
            let opened_at = state.reserves.opened_at()?;
            state.reserves.facts(size, root, opened_at)
        });
        let Some(facts) = facts.filter(|facts| facts.number == epoch) else {
            return Ok(Next::Continue);
        };
        let secret = (self.secret)(epoch).map_err(StepError::failed)?;
        let build = move || trees(&claims, &facts, &secret).map_err(PortError::from);
        let trees = blocking(build).await.map_err(StepError::failed)?;
        self.record(Command::CommitReserves(Committed { epoch, trees })).await
    }

    /// Records the wallets' on-chain balances from comparisons made since the epoch was opened.
    /// Returns whether it recorded any.
    async fn count(&self, epoch: u32, networks: &BTreeSet<Network>) -> Result<bool, StepError> {
        let Comparisons { last, request } = &self.comparisons;
        let opened_at = self.proofs.bus.read(|state| state.reserves.opened_at());
        let mut is_news = false;
        for network in networks {
            let compared = last
                .get(*network)
                .filter(|compared| compared.is_exhaustive && Some(compared.at) >= opened_at);
            let events = compared.and_then(|compared| {
                let count_wallets = |open: &Epoch| counted(open, *network, &compared);
                self.proofs.bus.read(|state| state.reserves.current(epoch).ok().map(count_wallets))
            });
            let events = events.unwrap_or_default();
            if events.is_empty() {
                // Fails only if the server is stopping.
                let _ = request.send(reconciliation::Item::Chain(*network));
            }
            for event in events {
                self.record(Command::CountReserves(event)).await?;
                is_news = true;
            }
        }
        Ok(is_news)
    }

    /// Returns what the epoch waits for once no key has anything to sign.
    fn wait_for_others(&self, uncounted: &BTreeSet<Network>) -> Next {
        if uncounted.is_empty() {
            return Next::Wait(StateReason::new(reasons::reserves_ready_to_seal()));
        }
        let compared = self.comparisons.last.times();
        let has_no_node =
            |network: &&Network| !compared.contains_key(&reconciliation::Item::Chain(**network));
        if let Some(network) = uncounted.iter().find(has_no_node) {
            let wait = self.wait(reasons::reserves_need_node(*network), COMPARISON_CHECK_INTERVAL);
            return Next::Wait(wait.alert(Role::Administrator));
        }
        let reason = reasons::reserves_awaiting_reconciliation(uncounted.iter().copied().collect());
        Next::Wait(self.wait(reason, COMPARISON_CHECK_INTERVAL))
    }

    /// Has the next few keys sign. Those that fail are retried after all the others.
    async fn sign(
        &self,
        epoch: u32,
        unsigned: &[WalletId],
        progress: &mut SigningProgress,
    ) -> Result<Next, StepError> {
        let not_asked_yet = unsigned.iter().filter(|wallet| Some(**wallet) > progress.last);
        let wallets: Vec<_> = not_asked_yet.take(MAX_PARALLEL_KEYS).copied().collect();
        if wallets.is_empty() {
            let Some(reason) = std::mem::take(progress).reason else { return Ok(Next::Continue) };
            let reason = reasons::reserves_awaiting_signatures(unsigned.len(), reason);
            return Ok(Next::Wait(
                self.wait(reason, SIGNING_RETRY_INTERVAL).alert(Role::SecurityOfficer),
            ));
        }
        let signing: Vec<_> = wallets.iter().map(|wallet| self.sign_one(epoch, *wallet)).collect();
        for (wallet, signed) in wallets.iter().zip(join_all(signing).await) {
            match signed {
                Ok(()) => {}
                Err(Stop::Wait(reason) | Stop::Cosigners(reason)) => {
                    progress
                        .reason
                        .get_or_insert_with(|| reasons::wallet_cannot_sign(*wallet, reason));
                }
                Err(Stop::Error(error)) => return Err(error),
            }
        }
        progress.last = wallets.last().copied();
        Ok(Next::Continue)
    }

    /// Signs and records one wallet's proof. A crash in between leaves a signature that the log
    /// lacks, and the key signs the same message again.
    async fn sign_one(&self, epoch: u32, wallet: WalletId) -> Result<(), Stop> {
        let loaded = self.proofs.bus.read(|state| {
            let open = state.reserves.current(epoch).ok()?;
            let active_wallet = state.wallets.get(&wallet)?.active().ok()?;
            let log = state.governance.in_force().ok()?.log;
            let text = approval_message::reserve_proof(log, open, wallet)?;
            Some((
                active_wallet.network,
                state.keys.get(&active_wallet.key)?.active().cloned(),
                text,
            ))
        });
        // Without a result, the epoch was closed meanwhile.
        let Some((network, active, text)) = loaded else { return Ok(()) };
        let active = active.map_err(|refusal| Stop::Wait(refusal.reason))?;
        let key = active.plan.key;
        let sender = Sender { network, key: &active, from: AddressPath::OMNIBUS };
        let work = SessionPurpose::Reserves { key, wallet, epoch };
        let signature = self.proofs.sign_message(sender, work, &text).await?;
        let proven = Proven { epoch, wallet, signature };
        self.proofs.record(Command::ProveReserves(proven)).await
    }
}

/// Builds the tree of each asset, and returns their roots.
fn trees(
    claims: &Claims,
    facts: &EpochFacts,
    secret: &[u8; 32],
) -> Result<BTreeMap<Asset, Tree>, TreeError> {
    let mut trees = BTreeMap::new();
    claims.build(facts, secret, |asset, tree| {
        let root = tree.root();
        trees.insert(asset, Tree { depth: root.depth, root: root.root });
        Ok::<(), TreeError>(())
    })?;
    Ok(trees)
}

/// Returns the wallets whose assets were all compared conclusively, split into as many events as
/// needed.
fn counted(open: &Epoch, network: Network, compared: &Compared) -> Vec<Counted> {
    let Some(block) = &compared.block else { return Vec::new() };
    let mut events: Vec<Counted> = Vec::new();
    // The number of balances for which the last event still has room.
    let mut room = 0_usize;
    let is_uncounted = |reserve: &Reserve| reserve.network == network && reserve.block.is_none();
    for (wallet, reserve) in open.wallets.iter().filter(|(_, reserve)| is_uncounted(reserve)) {
        let on_chain = reserve.assets.iter().map(|held| {
            let balance = compared.balances.get(&(*wallet, held.asset))?;
            // The wallet may also lack what it received after the epoch was opened, which doesn't
            // count here.
            let missing = balance.missing?.min(held.ledger);
            Some((held.asset, OnChain { chain: balance.chain, missing }))
        });
        let Some(on_chain) = on_chain.collect::<Option<BTreeMap<_, _>>>() else { continue };
        if on_chain.len() > room {
            room = MAX_BALANCES_PER_ENTRY;
            let epoch = open.number;
            let block = block.clone();
            let wallets = BTreeMap::new();
            events.push(Counted { epoch, network, block, wallets });
        }
        room = room.saturating_sub(on_chain.len());
        if let Some(event) = events.last_mut() {
            event.wallets.insert(*wallet, on_chain);
        }
    }
    events
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reconciliation::Balance;
    use std::sync::Arc;
    use strongroom_domain::{Amount, deposit::BlockRef, reserves::HeldAsset};
    use uuid::Uuid;

    #[test]
    fn a_wallet_is_counted_once_all_its_assets_are_surely_compared() {
        let network = Network::ETHEREUM_DEV;
        let wallet = WalletId(Uuid::from_u128(1));
        let eth = network.native_asset();
        let nothing = Amount::ZERO;
        let usdc: Asset = "ethereum-dev/usdc".parse().unwrap();
        let held = |asset, units| {
            let ledger = Amount::new(units);
            HeldAsset { asset, ledger, chain: nothing, missing: nothing, frozen: nothing }
        };
        let assets = vec![held(eth, 900), held(usdc, 50)];
        let reserve = Reserve {
            network,
            pool: strongroom_domain::Pool::Omnibus,
            assets,
            block: None,
            signature: None,
        };
        let wallets = [(wallet, reserve)].into();
        let open = Epoch { number: 1, wallets, ..Epoch::default() };
        // The chain has only 40 of the token. The first comparison that finds this is inconclusive.
        let look = |missing: Option<Amount>| {
            let native = Balance { chain: Amount::new(901), missing: Some(nothing) };
            let tokens = Balance { chain: Amount::new(40), missing };
            let balances = [((wallet, eth), native), ((wallet, usdc), tokens)].into();
            let block = Some(BlockRef { height: 9, hash: "09".repeat(32).into() });
            let at = Timestamp::default();
            let balances = Arc::new(balances);
            counted(
                &open,
                network,
                &Compared { at, next_due: at, block, balances, ..Compared::default() },
            )
        };
        assert_eq!(look(None), []);
        let looked = look(Some(Amount::new(10)));
        let [event] = looked.as_slice() else { panic!("one entry has room") };
        let on_chain =
            |chain, missing| OnChain { chain: Amount::new(chain), missing: Amount::new(missing) };
        let expected: BTreeMap<_, _> = [(eth, on_chain(901, 0)), (usdc, on_chain(40, 10))].into();
        assert_eq!(event.wallets[&wallet], expected);
    }
}
