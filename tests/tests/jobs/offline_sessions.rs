//! Tests the server's jobs with air-gapped signers. The jobs wait for an *offline session*, in
//! which two key custodians carry the log to such a signer and its responses back, and then
//! continue.

use super::cluster::{SignerCluster, proven_epoch};
use super::faults::FaultyLog;
use super::nodes::{CoreNode, LITECOIN};
use super::signers::NewSigner;
use super::transfers::{Node, pay};
use super::{STEP, advance, simulate, until};
use std::sync::Arc;
use std::time::Duration;
use strongroom_commands::offline_work::{self, Readiness};
use strongroom_commands::signers::Signers;
use strongroom_commands::worker::{Worker, WorkerHandle};
use strongroom_commands_testkit::{BusExt as _, TestWallet};
use strongroom_domain::governance::{Enrollment, Role, SignerConnectivity};
use strongroom_domain::key::Protocol;
use strongroom_domain::protocol::{LogEntry, SignerRequest};
use strongroom_domain::signer::OfflineSessionCompleted;
use strongroom_domain::transfer::ReturnPurpose;
use strongroom_domain::wallet::Tier;
use strongroom_domain::{Command, SignerId, TransferId};
use strongroom_domain_testkit::names::{KEY_CUSTODIANS, label};
use strongroom_eventlog::Position;
use strongroom_harness::custodian::console;
use strongroom_signer::airgap::{medium, screen::Screen};
use strongroom_signer::handlers::{SessionAttendees, Signer};
use strongroom_store::ReadLog as _;
use tempfile::TempDir;

/// Air-gapped signers, with the connected signers, node and running jobs that they work with.
struct AirGappedSite {
    cluster: SignerCluster,
    log: FaultyLog,
    offline: Vec<Signer>,
    /// The air-gapped signers' IDs.
    ids: Vec<SignerId>,
    signers: Signers,
    chain: Arc<CoreNode>,
    worker: WorkerHandle,
    /// Kept alive until the test ends.
    _running: (Worker, Node, Vec<TempDir>),
}

impl AirGappedSite {
    async fn start(names: &[&str]) -> Self {
        let log = FaultyLog::new(&Arc::default());
        let connected = ["signer 1", "signer 2"].map(NewSigner::create);
        let offline: Vec<_> = names.iter().copied().map(NewSigner::create).collect();
        let enrollment = |signer: &NewSigner| Enrollment {
            link: SignerConnectivity::Offline,
            ..signer.enrollment()
        };
        let enrollments: Vec<_> = offline.iter().map(enrollment).collect();
        let ids = enrollments.iter().map(|enrollment| enrollment.id).collect();
        let cluster = SignerCluster::with_signers(&log, connected.into(), enrollments).await;
        let genesis = log.read_from(Position::FIRST, 1).await.unwrap()[0].leaf();
        let (offline, directories) = offline.into_iter().map(|signer| signer.open(genesis)).unzip();
        let chain = Arc::new(CoreNode::for_network(LITECOIN));
        let responding = Arc::clone(&chain);
        let node = Node::start(&log, move |request| responding.respond(request)).await;
        let mut worker = Worker::new(&cluster.bus);
        let signers = pay(&cluster, LITECOIN, &node, &cluster.bus, &mut worker);
        let handle = worker.handle();
        let running = (worker, node, directories);
        Self { cluster, log, offline, ids, signers, chain, worker: handle, _running: running }
    }

    /// Makes a cold wallet with 0.01 coins. All but one of these signers must sign.
    async fn wallet(&self, participants: Vec<SignerId>) -> TestWallet {
        let bus = &self.cluster.bus;
        let key = bus.approve_key(Protocol::MultisigP2tr, participants).await;
        // One session to create the key, and one to confirm the descriptor and prove possession.
        assert_eq!(self.sessions_until(|| proven_epoch(bus, key) == Some(1)).await, 2);
        let wallet = bus.create_wallet(LITECOIN, key, Tier::Cold).await;
        bus.fund(&wallet, &[1_000_000]).await;
        wallet
    }

    /// Requests a payment whose approval expires before the next offline signing session.
    async fn expired(&self, wallet: &TestWallet) -> TransferId {
        let bus = &self.cluster.bus;
        let transfer = bus.withdraw(wallet, 100_000, 50_000).await;
        until(&"an attempt", &self.worker, || bus.state_of(transfer) == "signing").await;
        minute().await;
        advance(Duration::from_mins(10)).await;
        transfer
    }

    /// Has custodians carry the log to each air-gapped signer, and its responses back. `seal` is
    /// the number on the sealed bag with the signer's mnemonic. Officers are notified if it has
    /// changed since the previous session.
    async fn run_offline_session(&self, seal: &str) {
        let lines = self.medium().await;
        for signer in &self.offline {
            let completed_session = Self::responses(signer, &lines, seal);
            self.cluster.bus.run(Command::RecordOfflineSession(completed_session)).await;
        }
        self.signers.offline_session_recorded();
    }

    /// The log and its newest checkpoint, as custodians carry them.
    async fn medium(&self) -> String {
        let records = self.log.read_from(Position::FIRST, 10_000).await.unwrap();
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let entries = records
            .iter()
            .map(|record| LogEntry { entry: text(&record.bytes), payload: text(&record.payload) });
        let requests = [
            SignerRequest::Extend { entries: entries.collect(), signed_head: None },
            SignerRequest::Checkpoint { checkpoint: self.cluster.checkpoint() },
        ];
        requests.map(|request| serde_json::to_string(&request).unwrap() + "\n").concat()
    }

    fn responses(signer: &Signer, lines: &str, seal: &str) -> OfflineSessionCompleted {
        medium::read(signer, lines.as_bytes()).unwrap();
        let custodians = KEY_CUSTODIANS.into();
        let (mut input, mut out) = console();
        let attendees = SessionAttendees { custodians, seal: label(seal) };
        signer.run_offline_session(attendees, &mut Screen::new(&mut input, &mut out)).unwrap()
    }

    /// Holds an offline session with all air-gapped signers whenever a job raises an alert for
    /// custodians, until `holds` returns true. Returns the number of sessions.
    async fn sessions_until(&self, holds: impl Fn() -> bool) -> usize {
        let bus = &self.cluster.bus;
        let is_awaited =
            || self.worker.alerts().values().any(|open| open.alert.role == Role::KeyCustodian);
        let mut offline_sessions = 0;
        loop {
            let is_due = || holds() || (is_awaited() && self.cluster.is_witnessed(bus));
            until(&"an offline session", &self.worker, is_due).await;
            if holds() {
                return offline_sessions;
            }
            self.run_offline_session("1").await;
            offline_sessions += 1;
            minute().await;
        }
    }
}

/// Lets the jobs run for a simulated minute.
async fn minute() {
    for _ in 0..300 {
        advance(STEP).await;
    }
}

#[test]
fn a_cold_wallet_gets_its_key_and_pays_by_offline_sessions_alone() {
    simulate(async {
        let site = AirGappedSite::start(&["zurich", "geneva"]).await;
        // Two of three must sign. The second connected signer is only a witness: the key needs two.
        let participants = [&site.cluster.signers()[..1], &site.ids[..]].concat();
        let bus = &site.cluster.bus;
        let wallet = site.wallet(participants).await;
        let transfer = bus.withdraw(&wallet, 100_000, 50_000).await;
        // Custodians see the withdrawal at once, and then whom it needs.
        let work = || offline_work::list(bus, &site.signers, &site.worker);
        assert_eq!(work()[0].subject, transfer.to_string());
        let ready = Readiness::Ready { signers: site.ids.clone(), signatures_needed: Some(1) };
        until(&"work for custodians", &site.worker, || work()[0].readiness == ready).await;
        assert_eq!(site.sessions_until(|| bus.state_of(transfer) == "confirmed").await, 1);
        assert!(work().is_empty());
        assert_eq!(site.chain.count(), 1);
        // The connected signer has signed the next one, so only a cancellation on the chain frees
        // its UTXOs.
        let late = site.expired(&wallet).await;
        site.sessions_until(|| site.chain.count() == 2).await;
        let returns = bus.read(|state| state.transfers[&late].attempts().unwrap().returns);
        assert_eq!(returns, Some(ReturnPurpose::Cancellation));
        // The bag with the mnemonic has been opened.
        until(&"a checkpoint", &site.worker, || site.cluster.is_witnessed(bus)).await;
        site.run_offline_session("2").await;
        let is_reported =
            || site.worker.alerts().values().any(|open| open.alert.role == Role::SecurityOfficer);
        until(&"an alert", &site.worker, is_reported).await;
    });
}

#[test]
fn an_unsigned_expired_payment_ends_at_the_next_offline_sessions() {
    simulate(async {
        let site = AirGappedSite::start(&["zurich", "geneva", "oslo"]).await;
        let bus = &site.cluster.bus;
        let wallet = site.wallet(site.ids.clone()).await;
        let transfer = site.expired(&wallet).await;
        assert_eq!(site.sessions_until(|| bus.state_of(transfer) == "failed").await, 1);
        let free = bus.read(|state| {
            state.wallets[&wallet.id].active().unwrap().funds.free(LITECOIN.native_asset())
        });
        assert_eq!((free.units(), site.chain.count()), (1_000_000, 0));
    });
}
