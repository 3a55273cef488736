//! An institution: its log, and what its compliance server does about the travel rule. Its custody server is a stand-in
//! that shows the log and takes answers. The travel rule demands that institutions tell each other who pays whom.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use axum::{
    Json, Router,
    extract::{Query, State},
    http::StatusCode,
    middleware::from_fn_with_state,
    response::{IntoResponse as _, Response},
    routing::{get, post},
};
use ed25519_dalek::{Signer as _, SigningKey};
use rcgen::{CertificateParams, KeyPair};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_chains::check_ownership;
use strongroom_commands::worker::{Job as _, Next, StepError};
use strongroom_compliance::{
    Custody, Desk, NameIndex, PersonalDataJob, UpkeepProgress,
    journal::Noted,
    private::{GENERAL, Kind, Person, Record, Store, open_tables},
    server::travel::serve,
    travel::{Holder, Institution, Payee, Post, Task, TravelRuleService},
};
use strongroom_domain::{
    Address, Amount, Bytes, ClientId, Command, DepositId, Digest, Event, PersonId, Position,
    Timestamp,
    charter::{Governance, Machine, PeopleChange, Role},
    clearance::{About, Answered, Check, ClearanceEvent, Verdict},
    clients::{Author, ClientStatus, ClientStatusSet},
    counterparties::{Counterparty, Ivms101Version},
    deposit::{DepositSeen, Origin},
    policy::{
        Cleared, ClientRules, ComplianceRules, Demand, KeepYears, Label, ListRules, PolicyRule,
        Scope, ScreeningOutcome, TravelRules,
    },
    proposal::{ProposedClearance, SetClientStatus, Subject},
    statement::Answer,
    subjects::Purpose,
    transfer::Transfer,
};
use strongroom_observer::{ConnectionSettings, CustodyConnection};
use strongroom_secrets::{Existing, Secret, WrappingPassphrase, write_durably};
use strongroom_store::LogLocation;
use tempfile::TempDir;
use tokio::{
    net::TcpListener,
    sync::{Mutex, mpsc, watch},
    time::{Instant, sleep, timeout},
};
use uuid::Uuid;

use crate::{
    book::{HALF, agree, pay, run},
    losses::{Losses, LossyTables, lose},
    world::{CLIENT, ETH, LTC, MAKER, World, block, question, read, transfer},
};

const SERVER: PersonId = PersonId(Uuid::from_u128(0xc0));
pub(crate) const DAY_S: u64 = 86_400;
const PASSPHRASE: &[u8] = b"a passphrase";

/// The custody server's log, state and clock.
type House = Arc<Mutex<World>>;

pub(crate) struct Bank {
    pub(crate) house: House,
    /// As others admit it.
    pub(crate) known_as: Counterparty,
    /// Its TLS certificate (PEM).
    pub(crate) certificate: PathBuf,
    pub(crate) store: Arc<Store>,
    pub(crate) custody: Custody,
    pub(crate) job: TravelRuleService,
    /// What gets lost while the job works.
    pub(crate) losses: Losses,
    pub(crate) folder: TempDir,
    _stop: watch::Sender<bool>,
}

pub(crate) fn label(text: &str) -> Label {
    text.to_owned().try_into().unwrap()
}

pub(crate) fn now() -> Timestamp {
    SystemTime::now().into()
}

/// Sets the house's clock to the real time, which the compliance server's answers have.
fn keep_time(world: &World) {
    let late = now().micros().saturating_sub(world.now().micros());
    if late > 0 {
        world.wait(late / 1_000_000 + 1);
    }
}

/// Begins a log whose policy demands messages and proofs for every payment.
async fn found(world: &mut World) {
    world.found().await;
    world.furnish().await;
    for (side, n, amount) in [(LTC, 1, 700_000), (ETH, 2, 4 * HALF)] {
        world.see(side, n, amount).await.unwrap();
        world.credit(side, n).await.unwrap();
    }
    keep_time(world);
    let charter = world.state.charter.in_force().unwrap();
    let compliance = charter.governance.policy.clone();
    let governance = Governance { compliance, ..charter.governance.clone() };
    let machine = Machine {
        id: SERVER,
        key: Bytes(key().verifying_key().to_bytes().to_vec()),
        roles: [Role::Compliance].into(),
        scopes: [].into(),
        networks: Vec::new(),
        expires_at: world.now().plus_seconds(30 * DAY_S),
    };
    let roles = [Role::Initiator, Role::Compliance].into();
    for change in [
        PeopleChange::ChangeGovernance(governance),
        PeopleChange::EnrolMachine(machine),
        PeopleChange::ChangeRights { person: MAKER, roles, groups: BTreeSet::new() },
    ] {
        agree(world, Subject::People(change)).await;
    }
    let mut policy = world.policy(2);
    for (id, check) in [("messages", Check::TravelRule), ("proofs", Check::Ownership)] {
        let demand = Demand::Cleared(Cleared { check, max_age_s: DAY_S });
        policy.rules.push(PolicyRule { id: label(id), scope: Scope::default(), demand });
    }
    policy.compliance = Some(ComplianceRules {
        lists: ListRules { need: BTreeSet::new(), max_age_s: DAY_S, names_at: 92 },
        keep_years: KeepYears::EU,
        services: [].into(),
        clients: None,
        travel_rule: Some(TravelRules {
            proof_days: 365,
            near: [label("AT")].into(),
            near_days: 3,
            far_days: 5,
            unanswered: ScreeningOutcome::People,
        }),
        sample: None,
    });
    let proposal = agree(world, Subject::PolicyChange(policy)).await;
    world.act(Command::EnactPolicy { proposal }).await.unwrap();
}

fn key() -> SigningKey {
    SigningKey::from_bytes(&[0xc0; 32])
}

#[derive(Deserialize)]
struct Page {
    limit: usize,
    after: u64,
    wait_s: u64,
}

async fn events(State(house): State<House>, Query(page): Query<Page>) -> Json<Value> {
    let log = house.lock().await.reader();
    let next = Position::new(page.after + 1).unwrap();
    let until = Instant::now() + Duration::from_secs(page.wait_s);
    let mut records = log.read_from(next, page.limit).await.unwrap();
    while records.is_empty() && Instant::now() < until {
        sleep(Duration::from_millis(10)).await;
        records = log.read_from(next, page.limit).await.unwrap();
    }
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let items = records
        .iter()
        .map(|record| json!({ "entry": text(&record.bytes), "payload": text(&record.payload) }));
    Json(json!({ "items": items.collect::<Vec<_>>() }))
}

async fn record(State(house): State<House>, Json(body): Json<Value>) -> Response {
    let answered: Answered = serde_json::from_value(body["answered"].clone()).unwrap();
    let mut world = house.lock().await;
    keep_time(&world);
    let refused = match check_ownership(&answered) {
        Ok(()) => world.act(Command::AnswerCheck(answered)).await.err(),
        Err(refusal) => Some(refusal),
    };
    match refused {
        None => Json(json!({ "position": world.state.head.position.get() })).into_response(),
        Some(refusal) => {
            let problem = json!({ "detail": refusal.to_string() });
            (StatusCode::UNPROCESSABLE_ENTITY, Json(problem)).into_response()
        }
    }
}

async fn record_subject(State(house): State<House>, Json(body): Json<Value>) -> Json<Value> {
    let done = serde_json::from_value(body["done"].clone()).unwrap();
    let mut world = house.lock().await;
    keep_time(&world);
    world.act(Command::RecordSubject(done)).await.unwrap();
    Json(json!({ "position": world.state.head.position.get() }))
}

async fn admit_client(State(house): State<House>, Json(body): Json<Value>) -> Json<Value> {
    let status_set = ClientStatusSet {
        client: serde_json::from_value(body["client"].clone()).unwrap(),
        status: serde_json::from_value(body["status"].clone()).unwrap(),
        record: None,
        author: Author::Server(serde_json::from_value(body["signed"].clone()).unwrap()),
    };
    let mut world = house.lock().await;
    keep_time(&world);
    world.act(Command::SetClientStatus(status_set)).await.unwrap();
    Json(json!({ "position": world.state.head.position.get() }))
}

/// Returns the stand-in's origin.
async fn custody_server(house: House, losses: Losses) -> String {
    let routes = Router::new()
        .route("/api/v1/events", get(events))
        .route("/api/v1/clearances", post(record).layer(from_fn_with_state(losses, lose)))
        .route("/api/v1/erasures", post(record_subject))
        .route("/api/v1/client-statuses", post(admit_client))
        .with_state(house);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
    format!("http://{address}")
}

impl Bank {
    /// An institution with this LEI. Its only client has this name.
    pub(crate) async fn open(lei: &str, client: &str, house: impl FnOnce(&Path) -> World) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut world = house(&folder.path().join("custody.db"));
        found(&mut world).await;
        let genesis = world.log.read_from(Position::FIRST, 1).await.unwrap()[0].leaf();
        let house = Arc::new(Mutex::new(world));
        let losses = Losses::default();
        let server = custody_server(Arc::clone(&house), losses.clone()).await;
        let data = folder.path().to_owned();
        let sign =
            |text: &str| Ok::<_, String>(Bytes(key().sign(text.as_bytes()).to_bytes().to_vec()));
        let machine = SERVER;
        let sign = Arc::new(sign);
        let settings = ConnectionSettings { data: data.clone(), server, genesis, machine, sign };
        let custody = Custody::open(CustodyConnection::open(settings).unwrap(), &data).unwrap();

        let tables = open_tables(&LogLocation::Sqlite(data.join("private.db"))).unwrap();
        let tables = Box::new(LossyTables(tables, losses.clone()));
        let wrapping = Arc::new(WrappingPassphrase::new(Secret::new(PASSPHRASE.to_vec())));
        let desk = Desk::open(Store::open(tables, wrapping, Vec::new(), now()), &data).unwrap();
        let store = Arc::clone(&desk.store);
        let person = Person { names: vec![client.to_owned()], ..Person::default() };
        let record =
            Record::json(CLIENT.into(), Purpose::Identity, Kind::Person, now(), &person).unwrap();
        store.add(CLIENT, &record, now()).unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host = listener.local_addr().unwrap().to_string();
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        let certificate = data.join("travel.pem");
        fs::write(&certificate, &pem).unwrap();
        let secret = Secret::new(key.serialize_pem().into_bytes());
        let post = Post::new(pem.as_bytes(), &secret).unwrap();
        let known_as = Counterparty {
            lei: label(lei),
            name: label(&format!("The bank of {client}")),
            country: label("AT"),
            host: label(&host),
            tls_key: post.tls_key().unwrap(),
            form: Ivms101Version::Of2023,
            review_by: now().plus_seconds(365 * DAY_S),
        };
        let Counterparty { lei, name, country, .. } = known_as.clone();
        let job = TravelRuleService {
            custody: custody.clone(),
            desk,
            names: NameIndex::new(custody.log(), data.join("lists")),
            institution: Institution { name, lei, country },
            host,
            post: Arc::new(post),
            identifiers: [].into(),
            inquiry_lock: Arc::default(),
        };
        let (stop, stopping) = watch::channel(false);
        // Tests run the job themselves.
        let (tasks, _) = mpsc::unbounded_channel();
        tokio::spawn(serve(listener, job.clone(), tasks, stopping));
        Self { house, known_as, certificate, store, custody, job, losses, folder, _stop: stop }
    }

    pub(crate) fn desk(&self) -> &Desk {
        &self.job.desk
    }

    /// Counts the messages to the client that aren't filed under a payment yet. Every step reads all of them.
    pub(crate) async fn unfiled_messages(&self) -> usize {
        let address = self.house.lock().await.eth.deposit.clone();
        let place = self.desk().ids.payers(ETH.network, &address);
        self.store.records_about(place, Purpose::TravelRule, GENERAL).unwrap().len()
    }

    /// Compliance officers admit another institution.
    pub(crate) async fn admit(&self, other: &Counterparty) {
        let mut world = self.house.lock().await;
        keep_time(&world);
        agree(&mut world, Subject::AdmitCounterparty(other.clone())).await;
    }

    /// Waits until the compliance server has read the whole log.
    pub(crate) async fn catch_up(&self) {
        let newest = self.house.lock().await.state.head.position;
        let read = async {
            while self.custody.read(|state| state.head.position.get()) < newest.get() {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_mins(1), read).await.unwrap();
    }

    /// Does everything that the compliance server can do now. If a call gets lost, the step is repeated.
    pub(crate) async fn work(&self) {
        self.catch_up().await;
        for task in self.job.items() {
            loop {
                match self.job.step(&task, &mut ()).await {
                    Ok(Next::Continue) => {}
                    Ok(Next::Done | Next::Wait(_)) => break,
                    Err(StepError::Unavailable(_)) if self.losses.have_begun() => {
                        self.catch_up().await;
                    }
                    Err(error) => panic!("{task}: {error}"),
                }
            }
        }
    }

    /// As [`Self::work`], with everything at the same time.
    pub(crate) async fn work_at_once(&self) {
        self.catch_up().await;
        let tasks = self.job.items();
        let steps = tasks.iter().map(|task| async move {
            while self.job.step(task, &mut ()).await.unwrap() == Next::Continue {}
        });
        futures::future::join_all(steps).await;
    }

    /// Runs `strongroom-compliance` beside the server. Returns its exit code and output.
    pub(crate) async fn run(&self, arguments: &[&str]) -> (i32, String) {
        let log = self.house.lock().await.reader();
        let genesis = log.read_from(Position::FIRST, 1).await.unwrap()[0].leaf();
        let data = self.folder.path();
        fs::set_permissions(data, fs::Permissions::from_mode(0o700)).unwrap();
        write_durably(&data.join("passphrase"), PASSPHRASE, Existing::Replace).unwrap();
        let settings = format!(
            "data = \"{}\"\nserver = \"https://custody.example\"\ngenesis = \"{genesis}\"\n\
             machine = \"{SERVER}\"\nkey = \"key\"\npassphrase_file = \"passphrase\"\n",
            data.display()
        );
        let file = data.join("compliance.toml");
        fs::write(&file, settings).unwrap();
        let file = file.display().to_string();
        run(&[arguments, &["--config", &file]].concat())
    }

    pub(crate) fn journal(&self) -> Vec<Noted> {
        // The journal belongs to nobody.
        let days = self.store.of_client(ClientId(Uuid::nil())).unwrap();
        let records =
            days.into_iter().flat_map(|day| self.store.records(day, Purpose::Case).unwrap());
        records.map(|(_, record)| record.read::<Noted>().unwrap()).collect()
    }

    /// Who read what, as the journal says.
    pub(crate) fn readers(&self) -> Vec<PersonId> {
        let readers = self.journal().into_iter().filter_map(|noted| match noted {
            Noted::Read { person: reader, .. } => Some(reader),
            Noted::Stored { .. } | Noted::Case(_) | Noted::Over => None,
        });
        readers.collect()
    }

    /// Why the next step of a task fails.
    pub(crate) async fn fails(&self, task: Task) -> String {
        self.catch_up().await;
        self.job.step(&task, &mut ()).await.unwrap_err().to_string()
    }

    /// Lets compliance officers decide about every payment, as a sample.
    pub(crate) async fn sample_all(&self) {
        self.change_rules(|rules| rules.sample = Some(1)).await;
    }

    pub(crate) async fn change_rules(&self, change: impl FnOnce(&mut ComplianceRules)) {
        let mut world = self.house.lock().await;
        keep_time(&world);
        let mut policy = world.state.charter.in_force().unwrap().policy.clone();
        policy.version += 1;
        change(policy.compliance.as_mut().unwrap());
        let proposal = agree(&mut world, Subject::PolicyChange(policy)).await;
        world.act(Command::EnactPolicy { proposal }).await.unwrap();
    }

    /// Officers note that the client left so long ago that no law demands to keep their data.
    pub(crate) async fn close_client(&self) {
        let classes = vec![label("basic")];
        let clients = Some(ClientRules { classes, server_admits_for_s: None });
        self.change_rules(|rules| rules.clients = clients).await;
        let status = ClientStatus::Closed { since: "2000-01-01T00:00:00.000000Z".parse().unwrap() };
        let clients = [CLIENT].into();
        let record = Digest([7; 32]);
        let mut world = self.house.lock().await;
        agree(&mut world, SetClientStatus { clients, status, record }.into()).await;
    }

    /// Erases what is due, as the compliance server does each day.
    pub(crate) async fn erase_what_is_due(&self) {
        self.catch_up().await;
        let custody = self.custody.clone();
        let upkeep = PersonalDataJob { custody, desk: self.desk().clone() };
        let tasks = upkeep.items();
        let task = tasks.iter().find(|task| task.to_string() == "retention").unwrap();
        let mut progress = UpkeepProgress::default();
        while upkeep.step(task, &mut progress).await.unwrap() == Next::Continue {}
    }

    /// Two compliance officers clear what waits for them.
    pub(crate) async fn clear(&self, about: About, check: Check, record: Digest) {
        let mut world = self.house.lock().await;
        keep_time(&world);
        agree(&mut world, ProposedClearance { about, check, record }.into()).await;
    }

    /// Every answer in the log.
    async fn answered(&self) -> Vec<Answered> {
        let log = self.house.lock().await.reader();
        let entries = log.read_from(Position::FIRST, 1000).await.unwrap();
        let events = entries.iter().flat_map(|record| read(record).events);
        let answers = events.filter_map(|(_, event)| {
            let Event::Clearance(ClearanceEvent::Answered(answered)) = event else { return None };
            Some(answered)
        });
        answers.collect()
    }

    /// Every answer in the log, without what differs for each payment: signature, record and times.
    pub(crate) async fn answers(&self) -> Vec<Value> {
        let answers = self.answered().await.into_iter();
        let plain = answers.map(|answered| {
            let mut answer = serde_json::to_value(answered).unwrap();
            assert!(answer["record"].is_string(), "{answer}");
            answer["record"] = Value::Null;
            answer["author"] = Value::Null;
            answer
        });
        plain.collect()
    }

    /// How many answers the log has twice in a row.
    pub(crate) async fn repeated_answers(&self) -> usize {
        let mut newest = BTreeMap::new();
        let answers = self.answered().await.into_iter();
        let repeated = answers.filter(|Answered { about, check, answer, .. }| {
            newest.insert((about.clone(), check.clone()), *answer) == Some(*answer)
        });
        repeated.count()
    }

    /// The newest answer of a check.
    pub(crate) fn answer(&self, about: &About, check: &Check) -> Option<Verdict> {
        self.custody.read(|state| {
            state.clearances.get(&about.id())?.newest(check).map(|newest| newest.answer)
        })
    }

    /// What its compliance officers see of inquiries that nobody has answered: who asks, if they know.
    pub(crate) async fn asked_by(&self) -> Vec<Option<Label>> {
        self.catch_up().await;
        let open = self.desk().inquiries(&self.custody.log()).unwrap();
        open.into_iter().map(|question| question.institution).collect()
    }

    /// The client asks for transfer 1, and says who has the address.
    pub(crate) async fn pay(&self, name: &str, holder: Holder) -> About {
        let mut world = self.house.lock().await;
        keep_time(&world);
        let intent = world.intent(ETH, 1, HALF, 100_000_000_000_000);
        let person = Person { names: vec![name.to_owned()], ..Person::default() };
        let network = ETH.network;
        let address = intent.destination.clone();
        self.desk().name(CLIENT, Payee { network, address, person, holder }).unwrap();
        world.request(intent, 1).await.unwrap();
        About::Transfer(transfer(1))
    }

    /// A transaction pays this to the client's address. Enough blocks follow.
    pub(crate) async fn receive(&self, txid: &str, amount: u128, from: &Address) -> About {
        let mut world = self.house.lock().await;
        keep_time(&world);
        let deposit = DepositId::of(ETH.network, txid);
        let seen = DepositSeen {
            wallet: ETH.wallet(),
            address: world.eth.deposit.clone(),
            account: ETH.account(),
            asset: ETH.network.native_asset(),
            amount: Amount::new(amount),
            origin: Origin::Payment,
            place: txid.to_owned(),
            block: block(3),
            senders: Some([from.clone()].into()),
        };
        world.act(Command::SeeDeposit { deposit, seen }).await.unwrap();
        world.act(Command::CreditDeposit { deposit, confirmations: 2 }).await.unwrap();
        About::Deposit(deposit)
    }

    /// What the custody server does once transfer 1 is cleared, up to its transaction's confirmation. Returns that.
    pub(crate) async fn carry_out(&self) -> String {
        let mut world = self.house.lock().await;
        keep_time(&world);
        world.act(Command::ClearTransfer { transfer: transfer(1) }).await.unwrap();
        for approver in 0..2 {
            world.answer(question(1), approver, Answer::Approve).await.unwrap();
        }
        let intent = world.intent(ETH, 1, HALF, 100_000_000_000_000);
        pay(&mut world, &intent, 7).await;
        let Transfer::Confirmed(payment) = &world.state.transfers[&transfer(1)] else {
            unreachable!("it was confirmed")
        };
        payment.confirmed.transaction.clone()
    }
}
