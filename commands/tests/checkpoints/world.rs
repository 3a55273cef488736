//! A log in memory whose keys the test holds, with a charter that names three witnesses. The publisher of checkpoints
//! runs on it.

use crate::founding;
use crate::witness::TestWitness;
use ed25519_dalek::SigningKey;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};
use strongroom_commands::checkpoints::{
    Board, CheckpointKeeper, CheckpointParts, CheckpointSigner, Checkpoints, CosignedCheckpoint,
    Settings, Witness,
};
use strongroom_commands::worker::{Wakeup, Worker};
use strongroom_commands::{Bus, Request};
use strongroom_domain::charter::{CharterText, Enrolment, Role};
use strongroom_domain::{
    AccountId, Actor, Bytes, ClientId, Command, LogId, Network, PersonId, SignerId, Timestamp,
};
use strongroom_eventlog::{KeyName, LogKeys, LogVerifier, TreeHead};
use strongroom_store::AppendLog;
use strongroom_store_testkit::MemoryLog;
use tokio::sync::watch;
use uuid::Uuid;

pub(crate) fn clock() -> Timestamp {
    SystemTime::now().into()
}

/// No round begins unless a caller asks for it.
pub(crate) fn on_demand() -> Settings {
    Settings {
        every: Duration::from_hours(1),
        entries: u64::MAX,
        cover_timeout: Duration::from_mins(1),
    }
}

fn key(seed: u8) -> SigningKey {
    SigningKey::from_bytes(&[seed; 32])
}

/// The log's keys. Counts the signatures.
pub(crate) struct Keys {
    keys: LogKeys,
    signed: AtomicU64,
}

impl Keys {
    pub(crate) fn signature_count(&self) -> u64 {
        self.signed.load(Ordering::SeqCst)
    }
}

impl CheckpointSigner for Keys {
    fn sign(&self, log: &LogVerifier, head: TreeHead) -> Result<String, String> {
        assert_eq!(*log, self.keys.verifier());
        self.signed.fetch_add(1, Ordering::SeqCst);
        let now = strongroom_eventlog::Timestamp::from_micros(clock().micros());
        Ok(self.keys.sign(head, now).unwrap().note().to_string())
    }
}

/// Saves the checkpoint in memory, unless `broken` says why it can't.
#[derive(Default)]
pub(crate) struct Shelf {
    kept: Mutex<Option<String>>,
    pub(crate) earlier: Mutex<Vec<String>>,
    pub(crate) broken: Mutex<Option<String>>,
}

impl Shelf {
    pub(crate) fn kept(&self) -> Option<String> {
        self.kept.lock().unwrap().clone()
    }
}

impl CheckpointKeeper for Shelf {
    fn keep(&self, checkpoint: &str) -> Result<(), String> {
        if let Some(reason) = self.broken.lock().unwrap().clone() {
            return Err(reason);
        }
        *self.kept.lock().unwrap() = Some(checkpoint.to_owned());
        Ok(())
    }

    fn keep_earlier(&self, checkpoints: &[&str]) -> Result<(), String> {
        *self.earlier.lock().unwrap() = checkpoints.iter().map(ToString::to_string).collect();
        Ok(())
    }
}

/// The running job.
pub(crate) struct Publisher {
    checkpoints: Checkpoints,
    pub(crate) worker: Worker,
}

impl std::ops::Deref for Publisher {
    type Target = Checkpoints;

    fn deref(&self) -> &Checkpoints {
        &self.checkpoints
    }
}

/// The log, its witnesses, and what a publisher needs.
pub(crate) struct World {
    pub(crate) bus: Bus,
    pub(crate) witnesses: Vec<TestWitness>,
    pub(crate) keys: Arc<Keys>,
    pub(crate) shelf: Arc<Shelf>,
    pub(crate) board: Board,
    pub(crate) changes: watch::Sender<u64>,
    founded: Command,
    initiator: PersonId,
}

impl World {
    /// Three signers are the witnesses. Two of them are enough, unless a key demands more.
    pub(crate) async fn found() -> Self {
        let log = LogId(Uuid::now_v7());
        let initiator = PersonId(Uuid::now_v7());
        let origin = KeyName::new(&format!("strongroom/{log}")).unwrap();
        let keys = LogKeys::from_seeds(&origin, &[1; 32], &[2; 32]).unwrap();
        let ids: Vec<_> = (0..3).map(|_| SignerId(Uuid::now_v7())).collect();
        let enrolment = |(number, id): (u8, &SignerId)| Enrolment {
            link: founding::link(&key(20 + number)),
            label: None,
            ..founding::signer(*id, &key(10 + number))
        };
        let founded = founded(log, initiator, &keys, (0_u8..).zip(&ids).map(enrolment).collect());
        let witness = |(number, id): (u8, &SignerId)| {
            let name = format!("strongroom/{log}/signer/{id}");
            TestWitness::new(&name, 20 + number, keys.verifier())
        };
        let witnesses = (0_u8..).zip(&ids).map(witness).collect();
        let world = Self {
            bus: bus().await,
            witnesses,
            keys: Arc::new(Keys { keys, signed: AtomicU64::new(0) }),
            shelf: Arc::default(),
            board: Board::new(None),
            changes: watch::Sender::new(0),
            founded,
            initiator,
        };
        world.run(&world.bus, world.founded.clone()).await;
        world
    }

    /// Another log that begins with the same charter. Its entries have other times, and so other hashes.
    pub(crate) async fn twin(&self) -> Bus {
        let bus = bus().await;
        self.run(&bus, self.founded.clone()).await;
        bus
    }

    async fn run(&self, bus: &Bus, command: Command) -> u64 {
        let outcome = bus.execute(Request::new(command, Actor::Worker)).await.unwrap();
        outcome.position.unwrap()
    }

    /// Appends one entry and returns its position.
    pub(crate) async fn append(&self) -> u64 {
        self.append_to(&self.bus).await
    }

    pub(crate) async fn append_to(&self, bus: &Bus) -> u64 {
        let account = AccountId(Uuid::now_v7());
        let client = ClientId(Uuid::now_v7());
        let asset = Network::ETHEREUM_DEV.native_asset();
        self.run(bus, Command::OpenAccount { account, client, asset, person: self.initiator }).await
    }

    pub(crate) fn publish(&self, settings: Settings) -> Publisher {
        let witness = |witness: &TestWitness| -> Arc<dyn Witness> { Arc::new(witness.clone()) };
        let mut worker = Worker::new(&self.bus);
        worker.wake_on(self.changes.subscribe(), Wakeup::Signers);
        let parts = CheckpointParts {
            bus: self.bus.clone(),
            board: self.board.clone(),
            witnesses: self.witnesses.iter().map(witness).collect(),
            signer: Arc::<Keys>::clone(&self.keys),
            keeper: Arc::<Shelf>::clone(&self.shelf),
            settings,
        };
        Publisher { checkpoints: Checkpoints::start(parts, &mut worker), worker }
    }

    /// Waits until the board shows a checkpoint like this.
    pub(crate) async fn wait_until_shown(
        &self,
        matches: impl Fn(&CosignedCheckpoint) -> bool,
    ) -> Arc<CosignedCheckpoint> {
        let mut news = self.board.news();
        let shown = news
            .wait_for(|shown| shown.newest().is_some_and(|checkpoint| matches(checkpoint)))
            .await;
        Arc::clone(shown.unwrap().newest().unwrap())
    }
}

async fn bus() -> Bus {
    let log: Arc<dyn AppendLog> = Arc::new(MemoryLog::default());
    Bus::open(log, clock).await.unwrap()
}

fn founded(log: LogId, initiator: PersonId, keys: &LogKeys, signers: Vec<Enrolment>) -> Command {
    let approvers = [3, 4].map(|seed| (PersonId(Uuid::now_v7()), key(seed)));
    let mut people = approvers.each_ref().map(|(id, key)| founding::approver(*id, key)).to_vec();
    people.push(founding::person(initiator, Role::Initiator));
    let verifier = keys.verifier();
    let [log_key, log_key_ml_dsa_44] = verifier.keys().map(|key| Bytes(key.bytes().to_vec()));
    let charter = CharterText {
        log_key,
        log_key_ml_dsa_44,
        ..founding::charter(log, people, signers, founding::policy([]))
    };
    founding::founded(charter, approvers.iter().map(|(id, key)| (*id, key)))
}
