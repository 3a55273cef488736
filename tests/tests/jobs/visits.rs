//! Offline signers: the jobs wait for custodians, and go on with the answers that these bring.

use super::custody::{Custody, proven_epoch};
use super::faults::FaultyLog;
use super::house::Desk;
use super::nodes::{CoreNode, LITECOIN};
use super::signers::NewSigner;
use super::transfers::{Node, pay};
use super::{STEP, advance, simulate, until};
use std::sync::Arc;
use std::time::Duration;
use strongroom_commands::signers::Signers;
use strongroom_commands::worker::{Worker, WorkerHandle};
use strongroom_domain::charter::{Enrolment, Link, Role};
use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::{LogEntry, Order};
use strongroom_domain::signer::Visited;
use strongroom_domain::transfer::ReturnPurpose;
use strongroom_domain::wallet::Tier;
use strongroom_domain::{Command, SignerId, TransferId};
use strongroom_eventlog::Position;
use strongroom_sandbox::custodian::console;
use strongroom_signer::order::{Signer, Visitors};
use strongroom_signer::visit::{medium, screen::Screen};
use strongroom_store::ReadLog as _;
use tempfile::TempDir;

use crate::founding::label;

/// An institution with connected and offline signers, whose jobs are running.
struct RunningInstitution {
    custody: Custody,
    log: FaultyLog,
    offline: Vec<Signer>,
    /// The offline signers' ids.
    ids: Vec<SignerId>,
    signers: Signers,
    chain: Arc<CoreNode>,
    worker: WorkerHandle,
    /// They end with the test.
    _running: (Worker, Node, Vec<TempDir>),
}

impl RunningInstitution {
    async fn found(names: &[&str]) -> Self {
        let log = FaultyLog::new(&Arc::default());
        let connected = ["signer 1", "signer 2"].map(NewSigner::create);
        let offline: Vec<_> = names.iter().copied().map(NewSigner::create).collect();
        let enrolment =
            |signer: &NewSigner| Enrolment { link: Link::Offline, ..signer.enrolment() };
        let enrolments: Vec<_> = offline.iter().map(enrolment).collect();
        let ids = enrolments.iter().map(|enrolment| enrolment.id).collect();
        let custody = Custody::found_with(&log, connected.into(), enrolments).await;
        let genesis = log.read_from(Position::FIRST, 1).await.unwrap()[0].leaf();
        let (offline, folders) = offline.into_iter().map(|signer| signer.open(genesis)).unzip();
        let chain = Arc::new(CoreNode::of(LITECOIN));
        let answering = Arc::clone(&chain);
        let node = Node::start(&log, move |request| answering.answer(request)).await;
        let mut worker = Worker::new(&custody.house.bus);
        let signers = pay(&custody, LITECOIN, &node, &custody.house.bus, &mut worker);
        let handle = worker.handle();
        let running = (worker, node, folders);
        Self { custody, log, offline, ids, signers, chain, worker: handle, _running: running }
    }

    /// Makes a cold wallet with 0.01 coins. All but one of these signers must sign.
    async fn wallet(&self, participants: Vec<SignerId>) -> Desk {
        let house = &self.custody.house;
        let key = house.ceremony(Protocol::MultisigP2tr, participants).await;
        // To create its key, to confirm the descriptor, and to show that the key can sign.
        assert_eq!(self.visits_until(|| proven_epoch(&house.bus, key) == Some(1)).await, 3);
        let desk = house.desk_of(LITECOIN, key, Tier::Cold).await;
        house.deposit(&desk, format!("{}:0", "01".repeat(32)), 1_000_000).await;
        desk
    }

    /// Requests a payment whose approval expires before anybody visits the offline signers.
    async fn expired(&self, desk: &Desk) -> TransferId {
        let house = &self.custody.house;
        let transfer = house.transfer(desk, 100_000, 50_000).await;
        until(&"an attempt", &self.worker, || house.state_of(transfer) == "signing").await;
        minute().await;
        advance(Duration::from_mins(10)).await;
        transfer
    }

    /// Custodians carry the log to each offline signer, and its answers back. `seal` is the number on the sealed bag
    /// with the signer's seed words. Officers are told if it has changed since the visit before.
    async fn visit(&self, seal: &str) {
        let lines = self.medium().await;
        for signer in &self.offline {
            let visited = self.answers(signer, &lines, seal);
            self.custody.house.run(Command::RecordVisit(visited)).await;
        }
        self.signers.visited();
    }

    /// The log and its newest checkpoint, as custodians carry them.
    async fn medium(&self) -> String {
        let records = self.log.read_from(Position::FIRST, 10_000).await.unwrap();
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let entries = records
            .iter()
            .map(|record| LogEntry { entry: text(&record.bytes), payload: text(&record.payload) });
        let orders = [
            Order::Extend { entries: entries.collect(), signed_head: None },
            Order::Checkpoint { checkpoint: self.custody.checkpoint() },
        ];
        orders.map(|order| serde_json::to_string(&order).unwrap() + "\n").concat()
    }

    fn answers(&self, signer: &Signer, lines: &str, seal: &str) -> Visited {
        medium::read(signer, lines.as_bytes()).unwrap();
        let custodians = self.custody.house.bus.read(|state| {
            let people = state.charter.in_force().unwrap().people.values();
            let custodians = people.filter(|person| person.roles.contains(&Role::KeyCustodian));
            custodians.map(|person| person.id).collect()
        });
        let (mut input, mut out) = console();
        let visitors = Visitors { custodians, seal: label(seal) };
        signer.visit(visitors, &mut Screen::new(&mut input, &mut out)).unwrap()
    }

    /// Visits all offline signers whenever a job has raised an alarm for custodians, until
    /// something holds. Returns how often.
    async fn visits_until(&self, holds: impl Fn() -> bool) -> usize {
        let bus = &self.custody.house.bus;
        let is_awaited =
            || self.worker.alarms().values().any(|open| open.alarm.role == Role::KeyCustodian);
        let mut visits = 0;
        loop {
            let is_due = || holds() || (is_awaited() && self.custody.is_covered(bus));
            until(&"a visit", &self.worker, is_due).await;
            if holds() {
                return visits;
            }
            self.visit("1").await;
            visits += 1;
            minute().await;
        }
    }
}

/// Lets the jobs do all that they can.
async fn minute() {
    for _ in 0..300 {
        advance(STEP).await;
    }
}

#[test]
fn a_cold_wallet_gets_its_key_and_pays_by_visits_alone() {
    simulate(async {
        let site = RunningInstitution::found(&["zurich", "geneva"]).await;
        // Two of three must sign. The second connected signer is only a witness: the key needs two.
        let participants = [&site.custody.signers()[..1], &site.ids[..]].concat();
        let house = &site.custody.house;
        let desk = site.wallet(participants).await;
        let transfer = house.transfer(&desk, 100_000, 50_000).await;
        assert_eq!(site.visits_until(|| house.state_of(transfer) == "confirmed").await, 1);
        assert_eq!(site.chain.count(), 1);
        // The connected signer has signed the next one, so only a cancellation on the chain frees its UTXOs.
        let late = site.expired(&desk).await;
        site.visits_until(|| site.chain.count() == 2).await;
        let returns = house.bus.read(|state| state.transfers[&late].attempts().unwrap().returns);
        assert_eq!(returns, Some(ReturnPurpose::Cancellation));
        // Somebody has opened the bag with the seed words.
        until(&"a checkpoint", &site.worker, || site.custody.is_covered(&house.bus)).await;
        site.visit("2").await;
        let is_told = || site.worker.alarms().values().any(|open| open.alarm.role == Role::Officer);
        until(&"an alarm", &site.worker, is_told).await;
    });
}

#[test]
fn an_unsigned_expired_payment_ends_at_the_next_visits() {
    simulate(async {
        let site = RunningInstitution::found(&["zurich", "geneva", "oslo"]).await;
        let house = &site.custody.house;
        let desk = site.wallet(site.ids.clone()).await;
        let transfer = site.expired(&desk).await;
        assert_eq!(site.visits_until(|| house.state_of(transfer) == "failed").await, 1);
        let free = house.bus.read(|state| {
            state.wallets[&desk.wallet].holding().unwrap().funds.free(LITECOIN.native_asset())
        });
        assert_eq!((free.units(), site.chain.count()), (1_000_000, 0));
    });
}
