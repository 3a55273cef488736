//! Tests how the observer's job reads blocks and signs scans, against the real rules.
//!
//! A *scan* states that the log omits no deposit and no reorg from a range of final blocks, except
//! in its *gaps*. The policy requires two scans, and a second observer repeats each one of the
//! job's.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    mem,
    sync::{Arc, Mutex, MutexGuard, RwLock, RwLockWriteGuard},
    time::Duration,
};

use strongroom_chains::{Estimate, Payment, SignedTx, TxParams};
use strongroom_domain::{
    Address, BlockHash, Branch, Bytes, Command, DepositId, Digest, Network, Priority, State,
    Timestamp, Tokens, Txid, UserId,
    attestation::{AttestedFact, ObservedBy},
    check_transfer_scanned,
    deposit::{BlockRef, Deposit, DepositSeen},
    scan::{ScanCursor, SignedScans},
};
use strongroom_domain_testkit::{
    TestLedger,
    commands::{broadcast, confirm, derive, seen, signed},
    names::{LTC_WALLET, address, key_of, sign, transfer},
    observers::{FIRST, SECOND, record_scans},
};
use strongroom_follower::AskError;
use strongroom_observer::{
    ObservedLog, Observer, ObserverItem, ObserverScratch, ObserverSettings, Witnessed, reasons,
};
use strongroom_rpc::{
    BroadcastOutcome, ChainNode, IncomingPayment, IsOurs, NodeError, NodePool, OnChainBalances,
    ReadState, ScanScope, ScannedBlock, TransactionStatus, async_trait,
};
use strongroom_worker::{Job as _, Next, StepError};
use tokio::sync::mpsc;

/// The fixture's policy confirms its blocks at a depth of 3, and finalizes them at 100.
const NETWORK: Network = Network::LITECOIN_REGTEST;
const HEARTBEAT_S: u64 = 600;

/// The custody server, as the job sees it.
#[derive(Clone)]
struct Server {
    ledger: Arc<RwLock<TestLedger>>,
    requests: Arc<Mutex<Requests>>,
}

#[derive(Default)]
struct Requests {
    /// The only checkpoint that the server shows, if it holds back newer ones.
    frozen: Option<Witnessed>,
    checkpoints: usize,
    scans: usize,
}

impl Server {
    fn ledger(&self) -> RwLockWriteGuard<'_, TestLedger> {
        self.ledger.write().unwrap()
    }

    fn requests(&self) -> MutexGuard<'_, Requests> {
        self.requests.lock().unwrap()
    }

    fn checkpoint(&self) -> Witnessed {
        Witnessed { size: self.read_state(|state| state.head.position.get()), as_of: self.now() }
    }
}

impl ReadState for Server {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.ledger.read().unwrap().state)
    }
}

impl ObservedLog for Server {
    fn now(&self) -> Timestamp {
        self.ledger.read().unwrap().now
    }

    fn service_account(&self) -> UserId {
        FIRST
    }

    fn observe(
        &self,
        contents: &BTreeMap<AttestedFact, Digest>,
    ) -> impl Future<Output = Result<(), StepError>> + Send {
        for fact in contents.keys() {
            self.ledger().attest_by(*fact, &[FIRST]);
        }
        ready(Ok(()))
    }

    fn witnessed(&self) -> impl Future<Output = Result<Witnessed, StepError>> + Send {
        let mut requests = self.requests();
        requests.checkpoints += 1;
        ready(Ok(requests.frozen.unwrap_or_else(|| self.checkpoint())))
    }

    fn signature(&self, message: &str) -> Bytes {
        sign(&key_of(FIRST.0), message)
    }

    fn record_scans(
        &self,
        scans: SignedScans,
    ) -> impl Future<Output = Result<(), StepError>> + Send {
        self.requests().scans += 1;
        self.ledger().scan_by(NETWORK, &scans.scans[&NETWORK], &[SECOND]);
        self.ledger().run(record_scans(scans));
        ready(Ok(()))
    }

    fn report_unread(&self, _: Network, _: u64) -> impl Future<Output = Result<(), AskError>> {
        ready(Ok(()))
    }
}

#[derive(Default)]
struct Blocks {
    /// Each block's hash and payments, by height.
    chain: BTreeMap<u64, (BlockHash, Vec<DepositSeen>)>,
    /// The number of reorgs so far, which is part of each new hash.
    reorgs: u8,
    /// The height of a block whose requests get no response.
    hanging: Option<u64>,
    unreadable: BTreeSet<u64>,
    /// The heights of the blocks that were requested in full.
    reads: Vec<u64>,
    /// The number of requests for only a hash.
    lookups: usize,
}

impl Blocks {
    fn mine(&mut self) -> BlockRef {
        let height = self.chain.last_key_value().map_or(0, |(height, _)| height + 1);
        let hash = BlockHash::from(format!("{:02x}{height:062x}", self.reorgs));
        self.chain.insert(height, (hash.clone(), Vec::new()));
        BlockRef { height, hash }
    }

    fn mine_to(&mut self, height: u64) {
        while !self.chain.contains_key(&height) {
            self.mine();
        }
    }

    /// Mines a block with payment `n` to `address`, or else to the client's usual address.
    fn pay(&mut self, n: u8, address: Option<Address>) -> (DepositId, DepositSeen) {
        let (id, usual) = seen(LTC_WALLET, n, 5_000);
        let address = address.unwrap_or_else(|| usual.address.clone());
        let payment = DepositSeen { address, block: self.mine(), ..usual };
        self.chain.get_mut(&payment.block.height).unwrap().1.push(payment.clone());
        (id, payment)
    }

    fn orphan_from(&mut self, height: u64) {
        self.chain.retain(|other, _| *other < height);
        self.reorgs += 1;
    }

    fn hash(&self, height: u64) -> Option<BlockHash> {
        Some(self.chain.get(&height)?.0.clone())
    }
}

#[derive(Default)]
struct Node(Mutex<Blocks>);

#[async_trait]
impl ChainNode for Node {
    async fn tip(&self) -> Result<BlockRef, NodeError> {
        let blocks = self.0.lock().unwrap();
        let (height, (hash, _)) = blocks.chain.last_key_value().unwrap();
        Ok(BlockRef { height: *height, hash: hash.clone() })
    }

    async fn block_hash(&self, height: u64) -> Result<Option<BlockHash>, NodeError> {
        let mut blocks = self.0.lock().unwrap();
        blocks.lookups += 1;
        Ok(blocks.hash(height))
    }

    async fn block(
        &self,
        height: u64,
        _: &Tokens,
        is_ours: IsOurs<'_>,
    ) -> Result<Option<ScannedBlock>, NodeError> {
        if self.0.lock().unwrap().hanging == Some(height) {
            return std::future::pending().await;
        }
        let mut blocks = self.0.lock().unwrap();
        blocks.reads.push(height);
        if blocks.unreadable.contains(&height) {
            return Ok(None);
        }
        let (hash, payments) = blocks.chain[&height].clone();
        let ours = payments.into_iter().filter(|payment| is_ours(&payment.address));
        let arrivals =
            ours.map(|DepositSeen { address: to, asset, amount, origin, locator, .. }| {
                IncomingPayment { to, asset, amount, origin, locator, source_addresses: None }
            });
        Ok(Some(ScannedBlock {
            at: BlockRef { height, hash },
            previous: height.checked_sub(1).and_then(|parent| blocks.hash(parent)),
            arrivals: arrivals.collect(),
            ignored: BTreeSet::new(),
            trace_gap: None,
        }))
    }

    async fn status(&self, _: &Txid, _: u64) -> Result<TransactionStatus, NodeError> {
        unreachable!()
    }

    async fn tx_params(&self, _: Priority) -> Result<TxParams, NodeError> {
        unreachable!()
    }

    async fn estimate(&self, _: &Address, _: &Payment, _: &Tokens) -> Result<Estimate, NodeError> {
        unreachable!()
    }

    async fn simulate(&self, _: &Bytes) -> Result<Estimate, NodeError> {
        unreachable!()
    }

    async fn submit(&self, _: &SignedTx, _: u64) -> Result<BroadcastOutcome, NodeError> {
        unreachable!()
    }

    async fn on_chain_balances(
        &self,
        _: ScanScope<'_>,
    ) -> Result<Option<OnChainBalances>, NodeError> {
        unreachable!()
    }

    async fn balances_progress(&self) -> Result<Option<u8>, NodeError> {
        unreachable!()
    }
}

/// The job with its node and server, and a minimal scheduler.
struct Watch {
    server: Server,
    node: Arc<Node>,
    job: Observer<Server>,
    requested: mpsc::UnboundedReceiver<ObserverItem>,
    scratch: BTreeMap<ObserverItem, ObserverScratch>,
}

impl Watch {
    /// Starts a job with no memory, as a new process does.
    fn start(server: Server, node: Arc<Node>) -> Self {
        let pool = NodePool::new(Arc::<Node>::clone(&node), Vec::new(), None);
        let nodes = [(NETWORK, Arc::new(pool))].into();
        let (job, requested) = Observer::new(server.clone(), nodes, ObserverSettings::default());
        Self { server, node, job, requested, scratch: BTreeMap::new() }
    }

    fn with_tip(height: u64) -> Self {
        let ledger = Arc::new(RwLock::new(TestLedger::funded().with_observers()));
        let watch = Self::start(Server { ledger, requests: Arc::default() }, Arc::default());
        watch.blocks().mine_to(height);
        watch
    }

    /// Returns a job that has scanned block 101, the last final one below a tip of 200.
    async fn running() -> Self {
        let mut watch = Self::with_tip(200);
        watch.poll().await;
        assert_eq!(watch.cursor(), Some(cursor(101, 101, &[])));
        watch
    }

    fn restart(self) -> Self {
        self.blocks().reads.clear();
        Self::start(self.server, self.node)
    }

    fn blocks(&self) -> MutexGuard<'_, Blocks> {
        self.node.0.lock().unwrap()
    }

    /// Runs an item until it waits or fails.
    async fn run(&mut self, item: ObserverItem) -> Result<Next, StepError> {
        loop {
            let next = self.job.step(&item, self.scratch.entry(item).or_default()).await;
            if next != Ok(Next::Continue) {
                return next;
            }
        }
    }

    /// Lets time pass, and runs the items that lead to a scan.
    async fn poll_after(&mut self, seconds: u64) {
        self.server.ledger().wait(seconds);
        tokio::time::advance(Duration::from_secs(seconds)).await;
        for item in [ObserverItem::Chain, ObserverItem::UnreadBlocks, ObserverItem::BookedBlocks] {
            drop(self.run(item(NETWORK)).await);
        }
        drop(self.run(ObserverItem::Scans).await);
    }

    async fn poll(&mut self) {
        self.poll_after(1).await;
    }

    /// Records a deposit as confirmed, without attestations.
    fn report(&self, (deposit, seen): (DepositId, DepositSeen)) -> DepositId {
        self.server.ledger().run(Command::SeeDeposit { deposit, seen });
        self.server.ledger().run(Command::CreditDeposit { deposit, confirmations: 3 });
        deposit
    }

    fn credit(&self, deposit: DepositId) -> DepositId {
        self.server.ledger().run_attested(Command::CreditDeposit { deposit, confirmations: 3 });
        deposit
    }

    fn pay(&self, n: u8) -> (DepositId, DepositSeen) {
        self.blocks().pay(n, None)
    }

    /// Mines a block with payment `n`, and credits it.
    fn deposit(&self, n: u8) -> DepositId {
        self.credit(self.report(self.pay(n)))
    }

    /// Books withdrawal 1 as confirmed in `block`.
    fn withdraw(&self, block: BlockRef) {
        let mut ledger = self.server.ledger();
        ledger.start_signing(1, LTC_WALLET, 500_000);
        ledger.run(signed(1, 1));
        ledger.run(broadcast(1, 1));
        let mut command = confirm(1, 1, 500_000, Some(7_000));
        let Command::ConfirmTransfer { confirmed, .. } = &mut command else { unreachable!() };
        confirmed.block = block;
        ledger.run_attested(command);
    }

    fn cursor(&self) -> Option<ScanCursor> {
        self.server.read_state(|state| state.reconciliation.scans.cursor(NETWORK).cloned())
    }

    fn is_finalized(&self, deposit: DepositId) -> bool {
        self.server.read_state(|state| state.deposits[&deposit] == Deposit::Finalized)
    }

    fn is_withdrawal_scanned(&self) -> bool {
        self.server.read_state(|state| check_transfer_scanned(state, transfer(1)).is_ok())
    }

    /// Returns whether the job has asked for the item that raises an alert about this block.
    fn has_flagged(&mut self, height: u64) -> bool {
        let mut requested = std::iter::from_fn(|| self.requested.try_recv().ok());
        requested.any(|item| item == ObserverItem::Block(NETWORK, height))
    }

    async fn alerts_on_booked_blocks(&mut self) -> bool {
        let next = self.run(ObserverItem::BookedBlocks(NETWORK)).await;
        matches!(next, Ok(Next::Wait(wait)) if wait.alert.is_some())
    }
}

fn cursor(first: u64, height: u64, gaps: &[u64]) -> ScanCursor {
    ScanCursor { first, height, gaps: gaps.iter().map(|gap| *gap..=*gap).collect() }
}

#[tokio::test(start_paused = true)]
async fn a_block_is_read_once_and_scanned_as_soon_as_it_is_final() {
    let mut watch = Watch::running().await;
    let deposit = watch.deposit(10);
    let block = watch.blocks().mine();
    watch.withdraw(block);
    for (tip, finalized) in [(299, (false, false)), (300, (true, false)), (301, (true, true))] {
        watch.blocks().mine_to(tip);
        watch.poll().await;
        assert_eq!((watch.is_finalized(deposit), watch.is_withdrawal_scanned()), finalized);
    }
    watch.poll().await;
    assert_eq!(watch.server.requests().scans, 3);
    let blocks = watch.blocks();
    assert_eq!((&blocks.reads, blocks.lookups), (&(101..=299).collect::<Vec<u64>>(), 0));
}

#[tokio::test(start_paused = true)]
async fn an_idle_log_gets_a_scan_and_a_checkpoint_only_every_ten_minutes() {
    let mut watch = Watch::running().await;
    for _ in 0..20 {
        watch.blocks().mine();
        watch.poll_after(HEARTBEAT_S / 10).await;
    }
    assert_eq!(watch.cursor(), Some(cursor(101, 121, &[])));
    let requests = watch.server.requests();
    assert_eq!((requests.scans, requests.checkpoints), (3, 3));
}

#[tokio::test(start_paused = true)]
async fn a_busy_log_gets_a_scan_only_every_thirty_polls() {
    let mut watch = Watch::running().await;
    let deposits: Vec<_> = (10..50).map(|n| watch.deposit(n)).collect();
    for tip in 300..360 {
        watch.blocks().mine_to(tip);
        watch.poll().await;
    }
    assert!(deposits.into_iter().all(|deposit| watch.is_finalized(deposit)));
    assert_eq!(watch.server.requests().scans, 4 + 2, "a burst, and then one in 30 polls");
}

#[tokio::test(start_paused = true)]
async fn withheld_and_unattested_deposits_stay_gaps_across_a_restart() {
    let mut watch = Watch::running().await;
    let withheld = watch.pay(10);
    let unattested = watch.report(watch.pay(11));
    let later = watch.deposit(12);
    watch.blocks().mine_to(310);
    watch.poll().await;
    assert!(watch.is_finalized(later) && watch.has_flagged(201));
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[201, 202])));

    let mut watch = watch.restart();
    watch.poll_after(HEARTBEAT_S).await;
    assert!(watch.has_flagged(201));
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[201, 202])));

    let deposits = [watch.credit(watch.report(withheld)), watch.credit(unattested)];
    watch.poll().await;
    assert!(deposits.into_iter().all(|deposit| watch.is_finalized(deposit)));
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[])));
}

#[tokio::test(start_paused = true)]
async fn a_deposit_that_is_credited_below_the_cursor_is_finalized_only_if_it_is_real() {
    let mut watch = Watch::running().await;
    let screened = watch.report(watch.pay(10));
    watch.server.ledger().attest(AttestedFact::Deposit(screened));
    let block = watch.blocks().mine();
    watch.blocks().mine_to(310);
    watch.poll_after(HEARTBEAT_S).await;
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[])));

    let mut watch = watch.restart();
    watch.credit(screened);
    let (id, invented) = seen(LTC_WALLET, 11, 1);
    watch.credit(watch.report((id, DepositSeen { block, ..invented })));
    watch.poll().await;
    assert!(watch.is_finalized(screened) && !watch.is_finalized(id));
    assert!(watch.alerts_on_booked_blocks().await);
}

#[tokio::test(start_paused = true)]
async fn a_reorg_that_the_log_omits_is_a_gap_and_raises_an_alert() {
    let mut watch = Watch::running().await;
    let orphaned = watch.deposit(10);
    let block = watch.blocks().mine();
    watch.withdraw(block);
    watch.blocks().mine_to(210);
    watch.poll().await;

    watch.blocks().orphan_from(201);
    watch.blocks().mine_to(204);
    watch.pay(11);
    watch.blocks().mine_to(310);
    watch.poll_after(HEARTBEAT_S).await;
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[201, 202, 205])));
    assert!(!watch.is_finalized(orphaned) && !watch.is_withdrawal_scanned());
    assert!(watch.has_flagged(205));
    assert!(watch.alerts_on_booked_blocks().await);
}

/// The blocks were orphaned when their reorg was attested, and have returned since.
#[tokio::test(start_paused = true)]
async fn a_deposit_that_the_server_can_still_revert_is_a_gap() {
    let mut watch = Watch::running().await;
    let payments = [watch.pay(10), watch.pay(11)];
    let [credited, screened] = payments.clone().map(|payment| watch.report(payment));
    watch.credit(credited);
    watch.server.ledger().attest(AttestedFact::Deposit(screened));
    let reversals = [credited, screened].map(|deposit| Command::RevertDeposit { deposit });
    for reversal in &reversals {
        watch.server.ledger().attest_claim(reversal);
    }
    watch.blocks().mine_to(310);
    watch.poll_after(HEARTBEAT_S).await;
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[201, 202])));

    for (reversal, payment) in reversals.into_iter().zip(payments) {
        watch.server.ledger().run(reversal);
        watch.credit(watch.report(payment));
    }
    watch.poll_after(HEARTBEAT_S).await;
    assert!(watch.is_finalized(credited) && watch.is_finalized(screened));
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[])));
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_block_is_a_gap_that_delays_no_other() {
    let mut watch = Watch::running().await;
    let (unreadable, later) = (watch.deposit(10), watch.deposit(11));
    watch.blocks().unreadable.insert(201);
    watch.blocks().mine_to(310);
    for _ in 0..10 {
        watch.poll().await;
    }
    assert!(watch.is_finalized(later) && !watch.is_finalized(unreadable));
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[201])));

    watch.blocks().unreadable.clear();
    watch.poll().await;
    assert!(watch.is_finalized(unreadable));
}

#[tokio::test(start_paused = true)]
async fn a_new_gap_does_not_wait_for_the_retries_of_pruned_blocks() {
    let mut watch = Watch::running().await.restart();
    watch.job.set_birth_height(NETWORK, 10);
    let deposit = watch.deposit(10);
    watch.blocks().unreadable.extend((10..=100).chain([201]));
    watch.blocks().mine_to(310);
    for _ in 0..20 {
        watch.poll().await;
    }
    assert!(!watch.is_finalized(deposit));

    watch.blocks().unreadable.remove(&201);
    for _ in 0..2 {
        watch.poll_after(HEARTBEAT_S).await;
    }
    assert!(watch.is_finalized(deposit));
}

#[tokio::test(start_paused = true)]
async fn a_late_credit_in_a_pruned_block_delays_no_other() {
    let mut watch = Watch::running().await;
    let deposits = [10, 11].map(|n| watch.report(watch.pay(n)));
    for deposit in deposits {
        watch.server.ledger().attest(AttestedFact::Deposit(deposit));
    }
    watch.blocks().mine_to(310);
    watch.poll_after(HEARTBEAT_S).await;

    let mut watch = watch.restart();
    watch.blocks().unreadable.insert(202);
    let [readable, pruned] = deposits.map(|deposit| watch.credit(deposit));
    watch.poll().await;
    assert!(watch.is_finalized(readable) && !watch.is_finalized(pruned));
    watch.run(ObserverItem::BookedBlocks(NETWORK)).await.unwrap_err();

    // A higher birth height ends the retries, but vouches for nothing.
    let mut watch = watch.restart();
    watch.job.set_birth_height(NETWORK, 203);
    watch.poll_after(HEARTBEAT_S).await;
    watch.run(ObserverItem::BookedBlocks(NETWORK)).await.unwrap();
    assert!(!watch.blocks().reads.contains(&202) && !watch.is_finalized(pruned));
}

#[tokio::test(start_paused = true)]
async fn no_deposit_waits_for_the_retry_of_an_unreadable_block() {
    let watch = Watch::running().await.restart();
    let [stuck, later] = [10, 11].map(|n| watch.report(watch.pay(n)));
    watch.blocks().unreadable.insert(201);
    watch.blocks().mine_to(210);
    let check = async |deposit: DepositId| {
        let mut scratch = ObserverScratch::default();
        watch.job.step(&ObserverItem::Deposit(deposit), &mut scratch).await
    };
    check(stuck).await.unwrap_err();
    watch.blocks().hanging = Some(201);
    let others = async { (check(stuck).await.is_ok(), check(later).await.is_ok()) };
    tokio::select! {
        biased;
        next = check(stuck) => panic!("the retry has ended: {next:?}"),
        results = tokio::time::timeout(Duration::from_secs(1), others) => {
            assert_eq!(results.unwrap(), (false, true));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_log_does_not_hide_a_payment_to_a_new_address() {
    let mut watch = Watch::running().await;
    let (hidden, as_of) = (address("rltc1qhidden"), watch.server.now());
    watch.blocks().pay(10, Some(hidden.clone()));
    let later = watch.deposit(11);
    watch.server.requests().frozen = Some(Witnessed { as_of, ..watch.server.checkpoint() });
    watch.blocks().mine_to(310);
    watch.poll().await;
    assert_eq!(watch.cursor(), Some(cursor(101, 101, &[])));

    watch.server.ledger().run(derive(LTC_WALLET, hidden, Branch::Deposit, 1));
    watch.server.requests().frozen = None;
    watch.poll().await;
    assert!(watch.is_finalized(later));
    watch.poll_after(HEARTBEAT_S).await;
    assert!(watch.has_flagged(201));
    assert_eq!(watch.cursor(), Some(cursor(101, 211, &[201])));
}

#[tokio::test(start_paused = true)]
async fn without_witnesses_no_scan_is_signed_but_blocks_are_still_compared() {
    let mut watch = Watch::running().await;
    let size = watch.server.checkpoint().size;
    watch.deposit(10);
    watch.pay(11);
    watch.blocks().mine_to(310);
    // The cosignatures are newer than the blocks, but the credit may be on a fork.
    let as_of = watch.server.now().plus_seconds(1);
    watch.server.requests().frozen = Some(Witnessed { size, as_of });
    watch.poll().await;
    assert!(watch.has_flagged(202));
    let unwitnessed = reasons::scan_entry_unwitnessed(watch.server.checkpoint().size);
    assert_eq!(watch.run(ObserverItem::Scans).await, Err(StepError::Unavailable(unwitnessed)));

    watch.server.requests().frozen = Some(Witnessed { as_of, ..watch.server.checkpoint() });
    watch.poll_after(7_200).await;
    let stale = reasons::scan_checkpoint_stale(as_of);
    assert_eq!(watch.run(ObserverItem::Scans).await, Err(StepError::Unavailable(stale)));
    assert_eq!(watch.server.requests().scans, 1);
}

#[tokio::test(start_paused = true)]
async fn after_an_outage_new_deposits_are_attested_before_the_scan_catches_up() {
    let mut watch = Watch::running().await.restart();
    watch.blocks().mine_to(399);
    watch.pay(10);
    watch.blocks().mine_to(799);
    let new = watch.report(watch.pay(11));
    watch.blocks().mine_to(802);
    watch.server.ledger().wait(86_400);

    watch.run(ObserverItem::Deposit(new)).await.unwrap();
    watch.run(ObserverItem::Signature).await.unwrap();
    let authors = watch.server.read_state(|state| {
        state.reconciliation.attestations.authors(AttestedFact::Deposit(new)).to_vec()
    });
    assert_eq!(authors, [ObservedBy::Observer(FIRST)]);
    assert_eq!(mem::take(&mut watch.blocks().reads), [800]);

    watch.poll().await;
    assert_eq!(watch.blocks().reads, (101..=800).collect::<Vec<u64>>());
    assert_eq!(watch.cursor(), Some(cursor(101, 703, &[400])));
    assert!(watch.has_flagged(400));
}

#[tokio::test(start_paused = true)]
async fn a_birth_height_extends_the_scan_to_older_blocks() {
    let mut watch = Watch::running().await.restart();
    watch.job.set_birth_height(NETWORK, 50);
    watch.poll_after(HEARTBEAT_S).await;
    assert_eq!(watch.cursor(), Some(cursor(50, 101, &[])));
}

#[tokio::test(start_paused = true)]
async fn a_chain_without_a_final_block_gets_scans_that_cover_nothing() {
    let mut watch = Watch::with_tip(20);
    watch.poll().await;
    assert_eq!((watch.server.requests().scans, watch.cursor()), (1, None));
}
