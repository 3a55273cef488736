//! Scenarios for the jobs that need neither signers nor a transfer: `deadlines`, `prices`,
//! `reconciliation`, `alerts`, `outbox` and `webhooks`. Each runs many times, with a different call
//! failing each time (`main.rs`), and in the end everything must have happened exactly once.

use super::faults::{Faults, FaultyLog, NoResponse};
use super::nodes::{CoreNode, ETHEREUM, EvmNode, LITECOIN, client, rpc_response};
use super::transfers::Node;
use super::{Scenario, clock, directory, http};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Duration;
use strongroom_api::application::outbox;
use strongroom_chains::bitcoin::{Chain, Destination};
use strongroom_commands::deadlines::Deadlines;
use strongroom_commands::prices::{self, QuoteSource};
use strongroom_commands::reconciliation::{
    CountLedger, Counters, LastComparison, ReadModel, Reconciliation, counters,
};
use strongroom_commands::worker::{StepError, Worker};
use strongroom_commands::{Bus, PortError, reasons};
use strongroom_commands_testkit::{
    BusExt as _, participants, simulated_signers, withdrawal_policy,
};
use strongroom_domain::governance::Role;
use strongroom_domain::key::Protocol;
use strongroom_domain::price::{Quote, Quoted};
use strongroom_domain::reconciliation::Gap;
use strongroom_domain::{
    Amount, Bytes, Command, DepositId, Network, State, UserId, approval_message,
};
use strongroom_domain_testkit::commands::txid;
use strongroom_domain_testkit::institution::price_key;
use strongroom_domain_testkit::names::{INITIATOR, label, sign};
use strongroom_domain_testkit::observers::{FIRST, record_scans, scan_up_to, sign_scans};
use strongroom_eventlog::Position;
use strongroom_projections::{ObjectEvent, Projections};
use strongroom_secrets::{Sealer, Secret};
use strongroom_service::state::ServerState;
use strongroom_store::{BoxFuture, LogLocation, ReadLog as _, StoreOptions};
use strongroom_webhooks::alerts::AlertBoard;
use strongroom_webhooks::{ALERT_UPDATED, Endpoint, Outbox, WebhookConfig, Webhooks};

/// Opens a bus on an empty log, and initializes it with simulated signers.
pub(crate) async fn initialize(log: &FaultyLog) -> Bus {
    let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
    bus.initialize().await;
    bus
}

/// Opens proposals that expire after these numbers of seconds.
async fn propose(bus: &Bus, seconds: [u64; 2]) {
    let protocol = Protocol::FrostSecp256k1Tr;
    for seconds in seconds {
        let signers = participants(protocol);
        let expires_at = clock().plus_seconds(seconds);
        bus.propose_key(protocol, signers, expires_at).await;
    }
}

fn no_response(_: NoResponse) -> PortError {
    "no response".into()
}

/// Two proposals that get no votes.
pub(crate) struct Expiry;

impl Scenario for Expiry {
    async fn prepare(log: &FaultyLog) -> Self {
        propose(&initialize(log).await, [60, 90]).await;
        Self
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        worker.start(Deadlines::new(bus.clone(), Box::new(|_| Ok(()))));
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        bus.read(|state| state.opened_at.is_empty())
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("proposal.expired", 2)]).await;
    }
}

/// A source with a price of each of these networks' assets.
struct QuotedPrices {
    quotes: Vec<Quoted>,
    faults: Arc<Faults>,
}

const PRICED: [Network; 3] = [Network::BITCOIN, ETHEREUM, LITECOIN];

impl QuoteSource for QuotedPrices {
    fn read_text(&self) -> BoxFuture<'_, Result<String, PortError>> {
        Box::pin(async { Ok(String::new()) })
    }

    fn read(&self) -> BoxFuture<'_, Result<Vec<Quoted>, PortError>> {
        Box::pin(async move {
            self.faults.call(async { self.quotes.clone() }).await.map_err(no_response)
        })
    }
}

pub(crate) struct PriceReading(Arc<QuotedPrices>);

impl Scenario for PriceReading {
    async fn prepare(log: &FaultyLog) -> Self {
        initialize(log).await;
        let quote = |network: Network| {
            let asset = network.native_asset();
            let currency = label("usd");
            let minor_units = Amount::new(100);
            let at = clock();
            let signature = Bytes::default();
            let mut quoted = Quoted { asset, currency, minor_units, at, signature };
            quoted.signature = sign(&price_key(), &approval_message::price(&Quote::from(&quoted)));
            quoted
        };
        let quotes = PRICED.into_iter().map(quote).collect();
        Self(Arc::new(QuotedPrices { quotes, faults: Arc::clone(&log.faults) }))
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        let source = Arc::<QuotedPrices>::clone(&self.0);
        worker.start(prices::Prices { bus: bus.clone(), source, every_s: 60 });
    }

    fn is_complete(&self, bus: &Bus) -> bool {
        bus.read(|state| state.prices.newest().len() == PRICED.len())
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("price.quoted", PRICED.len())]).await;
    }
}

/// Deriving a key from a passphrase is slow.
static SEALER: LazyLock<Arc<Sealer>> = LazyLock::new(|| {
    let directory = directory();
    Arc::new(Sealer::create(directory.path(), &Secret::new(b"passphrase".to_vec())).unwrap())
});

/// A receiver of webhooks, and the directory of the server's outbox.
struct Receiver {
    directory: tempfile::TempDir,
    /// Shared by all servers. No faults are injected into their calls.
    projections: Projections,
    state: ServerState,
    config: WebhookConfig,
}

impl Receiver {
    /// Calls `receive` with the headers, in lower case, and the body of each message.
    async fn start(
        log: &FaultyLog,
        events: &[&str],
        receive: impl Fn(&str, &Value) + Send + Sync + 'static,
    ) -> Self {
        let respond = move |headers: &str, message: Value| {
            receive(headers, &message);
            json!({})
        };
        let address = http::serve(&log.faults, respond).await;
        let directory = directory();
        let secret_file = directory.path().join("secret");
        std::fs::write(&secret_file, "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        std::fs::set_permissions(&secret_file, std::fs::Permissions::from_mode(0o600)).unwrap();
        let log_file = LogLocation::Sqlite(directory.path().join("log.db"));
        let file = directory.path().join("state.db");
        let options = StoreOptions::default();
        let opening = ServerState::open(&log_file, &options, &file, Arc::clone(&SEALER));
        let state = opening.await.unwrap();
        let config = WebhookConfig {
            id: "erp".to_owned(),
            url: format!("http://{address}/"),
            secret_file,
            events: events.iter().map(|event| (*event).to_owned()).collect(),
            allow_private: true,
            after: Some(0),
            attempts: 28,
            first_pause_ms: 1000,
            timeout_s: 15,
        };
        let projections = Projections::open(directory.path().join("read.db")).unwrap();
        let followed = log.without_faults();
        let following = projections.clone();
        tokio::spawn(async move { following.run(followed).await.unwrap() });
        Self { directory, projections, state, config }
    }

    /// Starts the jobs that send messages.
    fn subscribe(&self, bus: &Bus, worker: &mut Worker) -> Webhooks {
        self.subscribe_on("webhooks.db", &self.config, bus, worker)
    }

    /// Starts these jobs on a server with its own outbox. All servers share the state.
    fn subscribe_on(
        &self,
        outbox: &str,
        config: &WebhookConfig,
        bus: &Bus,
        worker: &mut Worker,
    ) -> Webhooks {
        let outbox = Outbox::open(&self.directory.path().join(outbox)).unwrap();
        let endpoints = Endpoint::all(std::slice::from_ref(config), &[ALERT_UPDATED]).unwrap();
        let webhooks = Webhooks::new(endpoints, outbox);
        outbox::start(&webhooks, &self.state, bus, &self.projections, worker);
        webhooks
    }

    /// Returns the places of all events after this entry.
    async fn places_after(&self, log: &FaultyLog, position: Position) -> Vec<Place> {
        let head = log.head().position.get();
        // The projections are written on a thread of their own, which takes no simulated time.
        let deadline = || tokio::time::Instant::now() + Duration::from_millis(1);
        while self.projections.wait_for(head, deadline()).await.is_err() {
            super::advance(Duration::from_millis(1)).await;
        }
        let events =
            self.projections.view(|view| view.events_between(position.get(), head, |_| true));
        let place = |ObjectEvent { event, .. }| (event.position, event.event.to_string());
        events.unwrap().into_iter().map(place).collect()
    }
}

/// The position of an event's entry, and the event's ID.
type Place = (u64, String);

fn place(event: &Value) -> Place {
    (event["log_position"].as_u64().unwrap(), event["id"].as_str().unwrap().to_owned())
}

/// All events of a log, for one receiver.
pub(crate) struct WebhookEvents {
    receiver: Receiver,
    /// The events received, by the ID of their object.
    events: Arc<Mutex<BTreeMap<String, Vec<Place>>>>,
    expected: usize,
}

impl Scenario for WebhookEvents {
    async fn prepare(log: &FaultyLog) -> Self {
        // Its wallet, accounts and deposit each have one or more events.
        initialize(log).await.funded_wallet(LITECOIN, &[70_000]).await;
        let events: Arc<Mutex<BTreeMap<String, Vec<Place>>>> = Arc::default();
        let places = Arc::clone(&events);
        let note = move |_: &str, message: &Value| {
            let about = message["data"]["id"].to_string();
            places.lock().unwrap().entry(about).or_default().push(place(message));
        };
        let receiver = Receiver::start(log, &[], note).await;
        let expected = receiver.places_after(log, Position::START).await.len();
        Self { receiver, events, expected }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        self.receiver.subscribe(bus, worker);
    }

    fn is_complete(&self, _: &Bus) -> bool {
        let events = self.events.lock().unwrap();
        let distinct: BTreeSet<Place> = events.values().flatten().cloned().collect();
        distinct.len() == self.expected
    }

    async fn check(&self, _: &FaultyLog) {
        // A message can be redelivered if its response was lost, but only before the next one about
        // the same object.
        for (about, places) in &*self.events.lock().unwrap() {
            let mut distinct = places.clone();
            distinct.dedup();
            assert!(distinct.is_sorted_by(|a, b| a < b), "{about}: {places:?}");
        }
    }
}

/// The first server can't reach the receiver, and the second one can.
#[test]
fn a_server_that_takes_over_sends_the_messages_that_wait() {
    super::simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = &initialize(&log).await;
        let events: Arc<Mutex<Vec<Place>>> = Arc::default();
        let places = Arc::clone(&events);
        let note = move |_: &str, event: &Value| places.lock().unwrap().push(place(event));
        let mut receiver = Receiver::start(&log, &[], note).await;
        receiver.config.after = None;
        let away =
            WebhookConfig { url: "http://127.0.0.1:9/".to_owned(), ..receiver.config.clone() };
        let start = log.head().position;

        let mut first = Worker::new(bus);
        let webhooks = receiver.subscribe_on("first.db", &away, bus, &mut first);
        let is_ready = || webhooks.outbox().queue_status("erp").unwrap().cursor == start.get();
        super::until(&"first", &first.handle(), is_ready).await;
        propose(bus, [3_600; 2]).await;
        let proposed = u64::try_from(receiver.places_after(&log, start).await.len()).unwrap();
        let waits = || webhooks.outbox().queue_status("erp").unwrap().pending == proposed;
        super::until(&"first", &first.handle(), waits).await;
        first.stop().await;
        propose(bus, [3_600; 2]).await;

        let mut second = Worker::new(bus);
        receiver.subscribe_on("second.db", &receiver.config, bus, &mut second);
        let expected = receiver.places_after(&log, start).await;
        let has_all = || events.lock().unwrap().len() >= expected.len();
        super::until(&"second", &second.handle(), has_all).await;
        // The state is written on a thread of its own, which can take any number of simulated
        // seconds.
        let head = log.head().position.get();
        let is_stored = async || {
            let delivered = receiver.state.get::<u64>("webhook/erp").await.unwrap();
            delivered.is_some_and(|delivered| delivered.value == head)
        };
        let started = std::time::Instant::now();
        while !is_stored().await {
            assert!(started.elapsed() < Duration::from_mins(5), "the state must get the position");
            super::advance(Duration::from_secs(1)).await;
        }
        second.stop().await;
        let sent = std::mem::take(&mut *events.lock().unwrap());
        assert_eq!(BTreeSet::from_iter(sent), BTreeSet::from_iter(expected));

        // Messages that were pending on the first server aren't sent again.
        let mut first_again = Worker::new(bus);
        let webhooks = receiver.subscribe_on("first.db", &receiver.config, bus, &mut first_again);
        let is_empty = || webhooks.outbox().queue_status("erp").unwrap().pending == 0;
        super::until(&"first again", &first_again.handle(), is_empty).await;
        first_again.stop().await;
        assert_eq!(*events.lock().unwrap(), []);
    });
}

/// The stored positions are those of a longer log, as after a rollback.
#[test]
fn the_entries_that_replace_lost_ones_are_not_skipped() {
    super::simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = &initialize(&log).await;
        let events: Arc<Mutex<BTreeSet<Place>>> = Arc::default();
        let places = Arc::clone(&events);
        let note = move |_: &str, event: &Value| _ = places.lock().unwrap().insert(place(event));
        let receiver = Receiver::start(&log, &[], note).await;
        receiver.state.put("webhook/erp", &1_000).await.unwrap();
        let file = Outbox::open(&receiver.directory.path().join("webhooks.db")).unwrap();
        let stale = Webhooks::new(Vec::new(), file);
        stale.outbox().begin("erp", 1_000).unwrap();
        let start = log.head().position;
        outbox::rewind_after_rollback::<StepError>(&stale, &receiver.state, start.get())
            .await
            .unwrap();

        let mut worker = Worker::new(bus);
        receiver.subscribe(bus, &mut worker);
        propose(bus, [3_600; 2]).await;
        let expected = BTreeSet::from_iter(receiver.places_after(&log, start).await);
        assert!(!expected.is_empty());
        super::until(&"rolled back", &worker.handle(), || *events.lock().unwrap() == expected)
            .await;
        worker.stop().await;
    });
}

/// A read model that agrees with the log.
pub(crate) struct Model {
    pub(crate) bus: Bus,
    pub(crate) faults: Arc<Faults>,
}

impl ReadModel for Model {
    fn count(
        &self,
        ledger: CountLedger,
    ) -> BoxFuture<'_, Result<Option<(Counters, Counters)>, PortError>> {
        Box::pin(async move {
            let counting = async {
                let count = |state: &State| (state.head.position.get(), counters(state));
                let (position, model) = self.bus.read(count);
                ledger(position).map(|ledger| (ledger, model))
            };
            self.faults.call(counting).await.map_err(no_response)
        })
    }
}

/// A UTXO that isn't on chain. Its owner gets an alert.
pub(crate) struct Discrepancies {
    node: Node,
    owner: UserId,
    receiver: Receiver,
    /// The IDs of the messages that opened an alert about a discrepancy.
    alerts: Arc<Mutex<BTreeSet<String>>>,
    faults: Arc<Faults>,
}

impl Scenario for Discrepancies {
    async fn prepare(log: &FaultyLog) -> Self {
        let bus = initialize(log).await;
        bus.funded_wallet(LITECOIN, &[70_000]).await;
        let node = CoreNode::for_network(LITECOIN);
        let node = Node::start(log, move |request| node.respond(request)).await;
        let alerts: Arc<Mutex<BTreeSet<String>>> = Arc::default();
        let ids = Arc::clone(&alerts);
        let receive = move |headers: &str, message: &Value| {
            let id = headers.lines().find_map(|line| line.strip_prefix("webhook-id: "));
            let subject = message["data"]["subject"].as_str().unwrap();
            if subject.starts_with("discrepancy") && message["data"]["state"] == "open" {
                ids.lock().unwrap().insert(id.unwrap().to_owned());
            }
        };
        let receiver = Receiver::start(log, &[ALERT_UPDATED], receive).await;
        let owner = INITIATOR;
        let faults = Arc::clone(&log.faults);
        Self { node, owner, receiver, alerts, faults }
    }

    fn start(&self, bus: &Bus, worker: &mut Worker) {
        let nodes = client(LITECOIN, self.node.address);
        self.node.watch(&nodes, bus, worker);
        let last = LastComparison::new(&nodes);
        worker.start(Reconciliation {
            bus: bus.clone(),
            nodes,
            read_model: Arc::new(Model { bus: bus.clone(), faults: Arc::clone(&self.faults) }),
            owner: Some(self.owner),
            every_s: 5,
            last,
        });
        let webhooks = self.receiver.subscribe(bus, worker);
        let board = AlertBoard::open(worker.handle(), webhooks, self.receiver.state.clone());
        worker.start(futures::executor::block_on(board));
    }

    fn is_complete(&self, _: &Bus) -> bool {
        !self.alerts.lock().unwrap().is_empty()
    }

    async fn check(&self, log: &FaultyLog) {
        log.assert_counts(&[("reconciliation.discrepancy_found", 1)]).await;
        assert_eq!(self.alerts.lock().unwrap().len(), 1);
    }
}

/// Starts to compare the log with a node.
fn compare(log: &FaultyLog, bus: &Bus, node: &Node) -> (Worker, LastComparison) {
    compare_on(LITECOIN, INITIATOR, log, bus, node)
}

fn compare_on(
    network: Network,
    owner: UserId,
    log: &FaultyLog,
    bus: &Bus,
    node: &Node,
) -> (Worker, LastComparison) {
    let bus = bus.clone();
    let nodes = client(network, node.address);
    let mut worker = Worker::new(&bus);
    node.watch(&nodes, &bus, &mut worker);
    let last = LastComparison::new(&nodes);
    worker.start(Reconciliation {
        bus: bus.clone(),
        nodes,
        read_model: Arc::new(Model { bus, faults: Arc::clone(&log.faults) }),
        owner: Some(owner),
        every_s: 5,
        last: last.clone(),
    });
    (worker, last)
}

fn open_gaps(bus: &Bus) -> Vec<Gap> {
    let gaps =
        |state: &State| state.reconciliation.open().map(|(_, open)| open.kind.gap()).collect();
    bus.read(gaps)
}

/// A node at which every address has `balance()` wei.
async fn node_with_balance(
    log: &FaultyLog,
    balance: impl Fn() -> u64 + Send + Sync + 'static,
) -> Node {
    let chain = EvmNode::for_network(ETHEREUM);
    let respond = move |request: &Value| {
        if request["method"] == "eth_getBalance" {
            rpc_response(request, &json!(format!("{:#x}", balance())))
        } else {
            chain.respond(request)
        }
    };
    Node::start(log, respond).await
}

/// The wallet was emptied, and a contract pays it one wei before each comparison.
#[test]
fn a_shortfall_is_recorded_although_its_amount_changes() {
    super::simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        bus.funded_wallet(ETHEREUM, &[50_000_000]).await;
        let wei = AtomicU64::new(0);
        let node = node_with_balance(&log, move || wei.fetch_add(1, Ordering::Relaxed)).await;
        let (worker, _) = compare_on(ETHEREUM, INITIATOR, &log, &bus, &node);
        super::until(&"a shortfall", &worker.handle(), || !open_gaps(&bus).is_empty()).await;
        assert_eq!(open_gaps(&bus), [Gap::Less(Amount::new(49_999_999))]);
    });
}

#[test]
fn a_surplus_is_recorded_once_and_a_departed_owner_hides_no_theft() {
    super::simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        bus.funded_wallet(ETHEREUM, &[50_000_000]).await;
        let wei = Arc::new(AtomicU64::new(50_000_001));
        let on_chain = Arc::clone(&wei);
        let node = node_with_balance(&log, move || on_chain.load(Ordering::Relaxed)).await;
        let stranger = UserId(uuid::Uuid::nil());
        let (worker, _) = compare_on(ETHEREUM, stranger, &log, &bus, &node);
        let handle = worker.handle();
        let is_open = |gap| open_gaps(&bus).contains(&gap);
        let pending = |state: &State| -> Vec<_> {
            state.uncredited_deposits().map(|(.., seen)| seen.amount.units()).collect()
        };
        super::until(&"the surplus", &handle, || !bus.read(pending).is_empty()).await;
        let later = clock().plus_seconds(20);
        super::until(&"more comparisons", &handle, || clock() > later).await;
        assert_eq!((bus.read(pending), open_gaps(&bus)), (vec![1], Vec::new()));
        wei.store(0, Ordering::Relaxed);
        super::until(&"the theft", &handle, || is_open(Gap::Less(Amount::new(50_000_001)))).await;
    });
}

/// A *balance deposit* credits a surplus that reconciliation found, once an observer has verified
/// the balance on its own node. If none has after six hours, the server records the deposit again,
/// because the observers' nodes have probably pruned the state of its block.
#[test]
fn a_balance_deposit_without_attestations_is_renewed() {
    super::simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = Bus::open(Arc::new(log.clone()), clock).await.unwrap();
        let mut policy = withdrawal_policy(&[ETHEREUM]);
        policy.observers.insert(ETHEREUM, 1);
        bus.initialize_with(simulated_signers(), policy).await;
        bus.funded_wallet(ETHEREUM, &[]).await;
        let reads = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&reads);
        let balance = move || {
            counted.fetch_add(1, Ordering::Relaxed);
            700
        };
        let node = node_with_balance(&log, balance).await;
        let (worker, _) = compare_on(ETHEREUM, INITIATOR, &log, &bus, &node);
        for (event, renewals) in [("deposit.seen", 0), ("deposit.seen_again", 1)] {
            // The node responds in real time, which can be any number of simulated seconds.
            let started = std::time::Instant::now();
            let step = async || {
                let waiting = worker.handle().all_waiting();
                assert!(started.elapsed() < Duration::from_mins(2), "{event}: {waiting:?}");
                super::advance(super::STEP).await;
            };
            while !log.types_after(Position::START).await.contains(&event) {
                step().await;
            }
            // A deposit's age counts from the first comparison that starts after it was recorded,
            // so the clock must not jump before then.
            let after_some_comparisons = reads.load(Ordering::Relaxed) + 10;
            while reads.load(Ordering::Relaxed) < after_some_comparisons {
                step().await;
            }
            log.assert_counts(&[("deposit.seen", 1), ("deposit.seen_again", renewals)]).await;
            super::advance(Duration::from_hours(6)).await;
        }
    });
}

/// Reading its block can't disprove it, and an observer that is compromised later could attest it.
#[test]
fn an_invented_deposit_of_unlogged_tokens_is_reverted_once_observers_have_passed_it() {
    super::simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let wallet = bus.funded_wallet(ETHEREUM, &[]).await;
        super::reorgs::require_observer(&bus).await;
        let seen = wallet.deposit(format!("{}#call.eth", txid(1)), 700);
        let deposit = DepositId::derive(ETHEREUM, &seen.locator);
        let scans = [(ETHEREUM, scan_up_to(seen.block.height, &[]))].into();
        bus.run(Command::SeeDeposit { deposit, seen }).await;
        bus.run(Command::CreditDeposit { deposit, confirmations: 2 }).await;
        let seen_at = bus.now();
        bus.run(record_scans(bus.read(|state| sign_scans(state, FIRST, seen_at, scans)))).await;
        let node = node_with_balance(&log, || 0).await;
        let (worker, _) = compare_on(ETHEREUM, INITIATOR, &log, &bus, &node);
        // The node responds in real time, which can be any number of simulated hours.
        let started = std::time::Instant::now();
        while bus.read(|state| state.deposits[&deposit].name()) != "reverted" {
            let waiting = worker.handle().all_waiting();
            assert!(started.elapsed() < Duration::from_mins(2), "{waiting:?}");
            for _ in 0..100 {
                super::advance(super::STEP).await;
            }
            super::advance(Duration::from_hours(1)).await;
        }
        assert!(bus.now() >= seen_at.plus_seconds(6 * 3_600));
    });
}

/// Nothing scans the blocks, so the comparison waits forever.
#[test]
fn a_comparison_that_never_finishes_raises_an_alert() {
    super::simulate(async {
        let log = FaultyLog::new(&Arc::default());
        let bus = initialize(&log).await;
        let nodes = client(ETHEREUM, node_with_balance(&log, || 0).await.address);
        let mut worker = Worker::new(&bus);
        worker.start(Reconciliation {
            bus: bus.clone(),
            last: LastComparison::new(&nodes),
            nodes,
            read_model: Arc::new(Model { bus, faults: Arc::clone(&log.faults) }),
            owner: None,
            every_s: 3_600,
        });
        let handle = worker.handle();
        let is_waiting = || handle.waiting("reconciliation", ETHEREUM).is_some();
        super::until(&"it waits", &handle, is_waiting).await;
        assert!(handle.alerts().is_empty());
        super::advance(Duration::from_hours(2)).await;
        let has_alert =
            || handle.alerts().values().any(|open| open.alert.role == Role::Administrator);
        super::until(&"an alert", &handle, has_alert).await;
    });
}

/// btcd has no `scantxoutset`, so reconciliation looks up each of the log's UTXOs with `gettxout`.
#[tokio::test]
async fn a_node_without_address_search_looks_up_the_logs_utxos() {
    let _clock = super::stop_clock();
    let log = FaultyLog::new(&Arc::default());
    let bus = initialize(&log).await;
    let address = bus.funded_wallet(LITECOIN, &[70_000, 30_000]).await.address;
    let to = Destination::parse(Chain::for_network(LITECOIN).unwrap(), address.as_str()).unwrap();
    let chain = CoreNode::for_network(LITECOIN);
    let script = hex::encode(to.script().as_bytes());
    let respond = move |request: &Value| match request["method"].as_str().unwrap() {
        "scantxoutset" => json!({
            "id": request["id"], "error": { "code": -32601, "message": "Method not found" },
        }),
        // The second UTXO isn't there.
        "gettxout" if request["params"][0] == "02".repeat(32) => {
            rpc_response(request, &Value::Null)
        }
        "gettxout" => {
            let output = json!({ "hex": script });
            rpc_response(
                request,
                &json!({ "confirmations": 1, "value": 0.0007, "scriptPubKey": output }),
            )
        }
        _ => chain.respond(request),
    };
    let node = Node::start(&log, respond).await;
    let (worker, _) = compare(&log, &bus, &node);
    let handle = worker.handle();
    let gaps = || open_gaps(&bus);
    let says_its_limit = || {
        let waiting = handle.waiting("reconciliation", LITECOIN);
        waiting.is_some_and(|waiting| waiting.reason == reasons::awaiting_utxo_lookup())
    };
    let is_complete = || says_its_limit() && !gaps().is_empty();
    super::until(&"it has found the discrepancy", &handle, is_complete).await;
    assert_eq!(gaps(), [Gap::Less(Amount::new(30_000))]);
}

/// On a mainnet, a node needs minutes to scan the UTXO set.
#[tokio::test]
async fn a_long_scan_restarts_if_its_response_is_lost() {
    let _clock = super::stop_clock();
    let log = FaultyLog::new(&Arc::default());
    let bus = initialize(&log).await;
    bus.funded_wallet(LITECOIN, &[70_000]).await;
    let chain = CoreNode::for_network(LITECOIN);
    let has_ended = Arc::new(AtomicBool::new(false));
    let ended = Arc::clone(&has_ended);
    let respond = move |request: &Value| {
        if request["method"] != "scantxoutset" || ended.load(Ordering::Relaxed) {
            chain.respond(request)
        } else if request["params"][0] == "status" {
            rpc_response(request, &json!({ "progress": 37 }))
        } else {
            Value::Null
        }
    };
    let node = Node::start(&log, respond).await;
    let (worker, last) = compare(&log, &bus, &node);
    let handle = worker.handle();
    let is_scanning = || {
        let waiting = handle.waiting("reconciliation", LITECOIN);
        waiting.is_some_and(|waiting| {
            !waiting.is_error && *waiting.reason.root_cause() == reasons::balance_scan_running(37)
        })
    };
    super::until(&"it scans", &handle, is_scanning).await;
    // Longer than any other call to a node may take.
    for _ in 0..600 {
        super::advance(super::STEP).await;
    }
    assert!(is_scanning(), "{:?}", handle.all_waiting());
    has_ended.store(true, Ordering::Relaxed);
    super::until(&"it has compared", &handle, || last.times().values().all(Option::is_some)).await;
}
