//! A VASP under test: its log, and the Travel Rule work of its compliance server. The custody
//! server is a stand-in that serves the log and accepts screening results. The Travel Rule requires
//! VASPs to exchange the identities of originator and beneficiary.

use crate::losses::{Losses, LossyTables, lose};
use axum::{
    Json, Router,
    extract::{Query, State},
    http::StatusCode,
    middleware::from_fn_with_state,
    response::{IntoResponse as _, Response},
    routing::{get, post},
};
use rcgen::{CertificateParams, KeyPair};
use serde::Deserialize;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    os::unix::fs::PermissionsExt as _,
    path::PathBuf,
    sync::Arc,
    time::Duration,
};
use strongroom_api::{
    failure::ApiError,
    rest::{Problem, problem_document},
};
use strongroom_chains::check_ownership;
use strongroom_chains_testkit::{
    Steps as _,
    ids::{ETH, LTC, transfer, transfer_proposal},
    scenario::{HALF, complete_withdrawal},
    signing::ETH_SEED,
};
use strongroom_commands::worker::{Job as _, Next, StepError};
use strongroom_compliance::{
    ComplianceStore, CustodyClient, NameIndex, PersonalDataJob, RetentionProgress,
    access_log::AccessLogEntry,
    private::{GENERAL, Kind, Person, Record, Store, open_tables},
    server::travel::serve,
    travel::{Holder, Institution, Payee, Task, TravelRuleService, TrpClient},
};
use strongroom_domain::{
    Address, Command, DepositId, Digest, Event, Reason, UserId,
    clients::{ClientStatus, ClientStatusAuthor, ClientStatusSet},
    counterparties::{Counterparty, Ivms101Version, TrpAmountUnit, TrpVersion},
    data_subjects::Purpose,
    deposit::DepositSeen,
    governance::{GovernanceQuorums, Role, UserChange},
    policy::{
        Cleared, ClientRules, ComplianceRules, KeepYears, Label, ListRules, RuleEffect,
        ScreeningOutcome, TravelRules,
    },
    proposal::{ProposedScreening, SetClientStatus, Subject},
    screening::{
        ScreeningCheck, ScreeningEvent, ScreeningResult, ScreeningSubject, ScreeningVerdict,
    },
    transfer::Transfer,
};
use strongroom_domain_testkit::{
    TestLedger,
    genesis::rule,
    names::{ANN, BEN, CLIENT, INITIATOR, clock, key_of, label, sign},
};
use strongroom_follower::NO_CHECKPOINT_YET;
use strongroom_observer::{ConnectionSettings, CustodyConnection};
use strongroom_secrets::{IfExists, Secret, WrappingPassphrase, write_durably};
use strongroom_store::LogLocation;
use strongroom_store_testkit::run_binary;
use tempfile::TempDir;
use tokio::{
    net::TcpListener,
    sync::{Mutex, mpsc, watch},
    time::{Instant, sleep, timeout},
};
use uuid::Uuid;

const SERVER: UserId = UserId(Uuid::from_u128(0xc0));
pub(crate) const DAY_S: u64 = 86_400;
const PASSPHRASE: &[u8] =
    b"random-key:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// The custody server's log, state and clock.
type SharedLedger = Arc<Mutex<TestLedger>>;

/// A VASP's running servers: our compliance server, and the stand-in for its custody server.
pub(crate) struct VaspServers {
    pub(crate) ledger: SharedLedger,
    /// The VASP as counterparties register it.
    pub(crate) known_as: Counterparty,
    /// Its TLS certificate (PEM).
    pub(crate) certificate: PathBuf,
    pub(crate) private: Arc<Store>,
    pub(crate) custody: CustodyClient,
    pub(crate) job: TravelRuleService,
    /// The calls that are lost while the job runs.
    pub(crate) losses: Losses,
    pub(crate) directory: TempDir,
    _stop: watch::Sender<bool>,
}

/// Sets the ledger's clock to the real time, which the compliance server's results carry.
fn keep_time(ledger: &mut TestLedger) {
    let late = clock().micros().saturating_sub(ledger.now.micros());
    if late > 0 {
        ledger.wait(late / 1_000_000 + 1);
    }
}

/// Funds the wallets, and makes the policy require messages and proofs for every payment.
fn require_travel_rule(ledger: &mut TestLedger) {
    for (ids, n, amount) in [(LTC, 1, 700_000), (ETH, 2, 4 * HALF)] {
        ledger.receive(ids, n, amount);
    }
    keep_time(ledger);
    let governance = ledger.state.governance.in_force().unwrap();
    let compliance = governance.quorums.policy.clone();
    let quorums = GovernanceQuorums { compliance, ..governance.quorums.clone() };
    ledger.pass_proposal(Subject::Users(UserChange::ChangeQuorums(quorums)));
    ledger.enroll_service_account(SERVER, Role::Compliance, None);
    let roles = [Role::Initiator, Role::Compliance].into();
    let rights = UserChange::ChangeRights { user: INITIATOR, roles, groups: BTreeSet::new() };
    ledger.pass_proposal(Subject::Users(rights));
    for user in [ANN, BEN] {
        let (roles, groups) = ([Role::Approver, Role::Compliance].into(), [label("board")].into());
        ledger.pass_proposal(Subject::Users(UserChange::ChangeRights { user, roles, groups }));
    }
    let mut policy = ledger.next_policy();
    for (id, check) in
        [("messages", ScreeningCheck::TravelRule), ("proofs", ScreeningCheck::Ownership)]
    {
        let effect = RuleEffect::Cleared(Cleared { check, max_age_s: DAY_S });
        policy.rules.push(rule(id, effect));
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
            overdue: ScreeningOutcome::Human,
        }),
        sample: None,
    });
    ledger.pass_policy(policy);
}

#[derive(Deserialize)]
struct Page {
    limit: usize,
    after: usize,
    wait_s: u64,
}

async fn events(State(ledger): State<SharedLedger>, Query(page): Query<Page>) -> Json<Value> {
    let until = Instant::now() + Duration::from_secs(page.wait_s);
    while ledger.lock().await.entries.len() <= page.after && Instant::now() < until {
        sleep(Duration::from_millis(10)).await;
    }
    let ledger = ledger.lock().await;
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let entries = ledger.entries.iter().skip(page.after).take(page.limit);
    let items =
        entries.map(|pair| json!({ "entry": text(&pair.entry), "payload": text(&pair.payload) }));
    Json(json!({ "items": items.collect::<Vec<_>>() }))
}

async fn record(State(ledger): State<SharedLedger>, Json(body): Json<Value>) -> Response {
    let result: ScreeningResult = serde_json::from_value(body["result"].clone()).unwrap();
    let mut ledger = ledger.lock().await;
    keep_time(&mut ledger);
    let refused = match check_ownership(&result) {
        Ok(()) => ledger.execute(Command::RecordScreening(result)).err(),
        Err(refusal) => Some(refusal),
    };
    match refused {
        None => Json(json!({ "position": ledger.state.head.position.get() })).into_response(),
        Some(refusal) => {
            let problem = problem_document(&ApiError::Refused(refusal));
            (StatusCode::UNPROCESSABLE_ENTITY, Json(problem)).into_response()
        }
    }
}

async fn record_subject(
    State(ledger): State<SharedLedger>,
    Json(body): Json<Value>,
) -> Json<Value> {
    let done = serde_json::from_value(body["done"].clone()).unwrap();
    let mut ledger = ledger.lock().await;
    keep_time(&mut ledger);
    ledger.run(Command::RecordSubject(done));
    Json(json!({ "position": ledger.state.head.position.get() }))
}

async fn admit_client(State(ledger): State<SharedLedger>, Json(body): Json<Value>) -> Json<Value> {
    let status_set = ClientStatusSet {
        client: serde_json::from_value(body["client"].clone()).unwrap(),
        status: serde_json::from_value(body["status"].clone()).unwrap(),
        record: None,
        author: ClientStatusAuthor::Server(serde_json::from_value(body["signed"].clone()).unwrap()),
    };
    let mut ledger = ledger.lock().await;
    keep_time(&mut ledger);
    ledger.run(Command::SetClientStatus(status_set));
    Json(json!({ "position": ledger.state.head.position.get() }))
}

/// Starts the stand-in custody server, and returns its origin.
async fn custody_server(ledger: SharedLedger, losses: Losses) -> String {
    let unwitnessed = async || Problem(ApiError::Unavailable(NO_CHECKPOINT_YET.to_owned()));
    let routes = Router::new()
        .route("/checkpoint", get(unwitnessed))
        .route("/api/v1/log/entries", get(events))
        .route("/api/v1/screenings", post(record).layer(from_fn_with_state(losses, lose)))
        .route("/api/v1/erasures", post(record_subject))
        .route("/api/v1/client-statuses", post(admit_client))
        .with_state(ledger);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, routes).await.unwrap() });
    format!("http://{address}")
}

fn connect(data: &std::path::Path, server: String, genesis: Digest) -> CustodyClient {
    let settings = ConnectionSettings {
        data: data.to_owned(),
        server,
        ca_certificate: None,
        genesis,
        service_account: SERVER,
        sign: Arc::new(|text: &str| sign(&key_of(SERVER.0), text)),
        snapshots: None,
    };
    CustodyClient::open(CustodyConnection::open(settings).unwrap(), data).unwrap()
}

impl VaspServers {
    /// Starts an institution with this LEI, whose only client is named `client`.
    pub(crate) async fn open(lei: &str, client: &str, mut ledger: TestLedger) -> Self {
        let directory = tempfile::tempdir().unwrap();
        require_travel_rule(&mut ledger);
        let genesis = ledger.history[0].head.leaf;
        let ledger = Arc::new(Mutex::new(ledger));
        let losses = Losses::default();
        let server = custody_server(Arc::clone(&ledger), losses.clone()).await;
        let data = directory.path().to_owned();
        let custody = connect(&data, server, genesis);

        let tables = open_tables(&LogLocation::Sqlite(data.join("private.db"))).unwrap();
        let tables = Box::new(LossyTables(tables, losses.clone()));
        let wrapping = Arc::new(WrappingPassphrase::new(Secret::new(PASSPHRASE.to_vec())));
        let store =
            ComplianceStore::open(Store::open(tables, wrapping, Vec::new(), clock()), &data)
                .unwrap();
        let private_store = Arc::clone(&store.private);
        let person = Person { names: vec![client.to_owned()], ..Person::default() };
        let record =
            Record::json(CLIENT.into(), Purpose::Identity, Kind::Person, clock(), &person).unwrap();
        private_store.add(CLIENT, &record, clock()).unwrap();

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let host = format!("localhost:{}", listener.local_addr().unwrap().port());
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new(vec!["localhost".to_owned()]).unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        let certificate = data.join("travel.pem");
        fs::write(&certificate, &pem).unwrap();
        let secret = Secret::new(key.serialize_pem().into_bytes());
        let trp_client = TrpClient::new(pem.as_bytes(), &secret).unwrap();
        let known_as = Counterparty {
            lei: label(lei),
            name: label(&format!("The bank of {client}")),
            country: label("AT"),
            host: label(&host),
            tls_key: trp_client.tls_key().unwrap(),
            protocol: TrpVersion::V3_2,
            form: Ivms101Version::Of2023,
            amounts: TrpAmountUnit::Base,
            review_by: clock().plus_seconds(365 * DAY_S),
        };
        let job = TravelRuleService {
            custody: custody.clone(),
            store,
            names: NameIndex::new(custody.log(), data.join("lists")),
            institution: Institution::from(&known_as),
            host,
            trp_client: Arc::new(trp_client),
            identifiers: [].into(),
            inquiry_lock: Arc::default(),
        };
        let (stop, stopping) = watch::channel(false);
        // Tests run the job themselves.
        let (tasks, _) = mpsc::unbounded_channel();
        tokio::spawn(serve(listener, job.clone(), tasks, stopping));
        Self {
            ledger,
            known_as,
            certificate,
            private: private_store,
            custody,
            job,
            losses,
            directory,
            _stop: stop,
        }
    }

    pub(crate) fn store(&self) -> &ComplianceStore {
        &self.job.store
    }

    /// Counts the messages to the client that aren't filed under a payment yet. Every step reads
    /// all of them.
    pub(crate) async fn unfiled_messages(&self) -> usize {
        let address = self.ledger.lock().await.deposit_address(ETH);
        let place = self.store().ids.payers(ETH.network, &address);
        self.private.records_about(place, Purpose::TravelRule, GENERAL).unwrap().len()
    }

    /// Has compliance officers admit a counterparty VASP.
    pub(crate) async fn admit(&self, other: &Counterparty) {
        let mut ledger = self.ledger.lock().await;
        keep_time(&mut ledger);
        ledger.pass_proposal(Subject::AdmitCounterparty(other.clone()));
    }

    /// Waits until the compliance server has read the whole log.
    pub(crate) async fn catch_up(&self) {
        let newest = self.ledger.lock().await.state.head.position;
        let read = async {
            while self.custody.read(|state| state.head.position.get()) < newest.get() {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(Duration::from_mins(1), read).await.unwrap();
    }

    /// Runs the compliance server's job until it is idle. Steps whose calls are lost are retried.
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

    /// Like [`Self::work`], but runs all tasks concurrently.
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
        let genesis = self.ledger.lock().await.history[0].head.leaf;
        let data = self.directory.path();
        fs::set_permissions(data, fs::Permissions::from_mode(0o700)).unwrap();
        write_durably(&data.join("passphrase"), PASSPHRASE, IfExists::Replace).unwrap();
        let settings = format!(
            "data = \"{}\"\nserver = \"https://custody.example\"\ngenesis = \"{genesis}\"\n\
             service_account = \"{SERVER}\"\nkey = \"key\"\npassphrase_file = \"passphrase\"\n",
            data.display()
        );
        let file = data.join("compliance.toml");
        fs::write(&file, settings).unwrap();
        let file = file.display().to_string();
        let binary = env!("CARGO_BIN_EXE_strongroom-compliance");
        run_binary(binary, &[arguments, &["--config", &file]].concat())
    }

    pub(crate) fn access_log(&self) -> Vec<AccessLogEntry> {
        // Each day of the access log is a subject that belongs to no client.
        let mut days = self.private.subjects(None).unwrap();
        days.retain(|subject| self.private.client_of(*subject).unwrap().is_none());
        let records =
            days.into_iter().flat_map(|day| self.private.records(day, Purpose::Case).unwrap());
        records.map(|(_, record)| record.read::<AccessLogEntry>().unwrap()).collect()
    }

    /// Returns the users who have read data, according to the access log.
    pub(crate) fn readers(&self) -> Vec<UserId> {
        let readers = self.access_log().into_iter().filter_map(|noted| match noted {
            AccessLogEntry::Read { user: reader, .. } => Some(reader),
            AccessLogEntry::Stored { .. } | AccessLogEntry::Case(_) | AccessLogEntry::Over => None,
        });
        readers.collect()
    }

    /// Returns why the next step of `task` fails.
    pub(crate) async fn fails(&self, task: Task) -> Reason {
        self.catch_up().await;
        match self.job.step(&task, &mut ()).await.unwrap_err() {
            StepError::Unavailable(reason) | StepError::Failed(reason) => reason,
            StepError::Corrupt(error) => panic!("{error}"),
        }
    }

    /// Sets the spot-check rate to 100%, so that compliance officers review every withdrawal.
    pub(crate) async fn sample_all(&self) {
        self.change_rules(|rules| rules.sample = Some(1)).await;
    }

    pub(crate) async fn change_rules(&self, change: impl FnOnce(&mut ComplianceRules)) {
        let mut ledger = self.ledger.lock().await;
        keep_time(&mut ledger);
        let mut policy = ledger.next_policy();
        change(policy.compliance.as_mut().unwrap());
        ledger.pass_policy(policy);
    }

    /// Records that the client left so long ago that the legal retention period has ended.
    pub(crate) async fn close_client(&self) {
        let classes = vec![label("basic")];
        let clients = Some(ClientRules { classes, server_admits_for_s: None });
        self.change_rules(|rules| rules.clients = clients).await;
        let status = ClientStatus::Closed { since: "2000-01-01T00:00:00.000000Z".parse().unwrap() };
        let clients = [CLIENT].into();
        let record = Digest([7; 32]);
        let mut ledger = self.ledger.lock().await;
        ledger.pass_proposal(SetClientStatus { clients, status, record }.into());
    }

    /// Erases what is due, as the compliance server does each day.
    pub(crate) async fn erase_what_is_due(&self) {
        self.catch_up().await;
        let custody = self.custody.clone();
        let retention = PersonalDataJob { custody, store: self.store().clone() };
        let tasks = retention.items();
        let task = tasks.iter().find(|task| task.to_string() == "retention").unwrap();
        let mut progress = RetentionProgress::default();
        while retention.step(task, &mut progress).await.unwrap() == Next::Continue {}
    }

    /// Has two compliance officers clear a pending check.
    pub(crate) async fn clear(
        &self,
        about: ScreeningSubject,
        check: ScreeningCheck,
        record: Digest,
    ) {
        let mut ledger = self.ledger.lock().await;
        keep_time(&mut ledger);
        ledger.pass_proposal(ProposedScreening { about, check, record }.into());
    }

    /// Returns every screening result in the log.
    async fn recorded(&self) -> Vec<ScreeningResult> {
        let ledger = self.ledger.lock().await;
        let events = ledger.history.iter().flat_map(|recorded| &recorded.events);
        let results = events.filter_map(|(_, event)| {
            let Event::Screening(ScreeningEvent::ScreeningResult(result)) = event else {
                return None;
            };
            Some(result.clone())
        });
        results.collect()
    }

    /// Returns every result in the log, without the fields that vary per payment: signature, record
    /// and times.
    pub(crate) async fn results(&self) -> Vec<Value> {
        let results = self.recorded().await.into_iter();
        let plain = results.map(|result| {
            let mut value = serde_json::to_value(result).unwrap();
            assert!(value["record"].is_string(), "{value}");
            value["record"] = Value::Null;
            value["author"] = Value::Null;
            value
        });
        plain.collect()
    }

    /// Counts the results that the log contains twice in a row.
    pub(crate) async fn repeated_results(&self) -> usize {
        let mut newest = BTreeMap::new();
        let results = self.recorded().await.into_iter();
        let repeated = results.filter(|ScreeningResult { about, check, verdict, .. }| {
            newest.insert((about.clone(), check.clone()), *verdict) == Some(*verdict)
        });
        repeated.count()
    }

    /// Returns the latest verdict of a check.
    pub(crate) fn verdict(
        &self,
        about: &ScreeningSubject,
        check: &ScreeningCheck,
    ) -> Option<ScreeningVerdict> {
        self.custody.read(|state| {
            state.screenings.get(&about.id())?.newest(check).map(|newest| newest.verdict)
        })
    }

    /// Returns the record behind the latest verdict of a check, which compliance officers see.
    pub(crate) fn evidence(&self, about: &ScreeningSubject, check: &ScreeningCheck) -> String {
        let record =
            self.custody.read(|state| state.screenings.get(&about.id())?.newest(check)?.record);
        let record = self.private.find(record.unwrap()).unwrap().unwrap();
        record.read::<Value>().unwrap().to_string()
    }

    /// Returns what compliance officers see of each unanswered inquiry: the requesting VASP, if
    /// known.
    pub(crate) async fn asked_by(&self) -> Vec<Option<Label>> {
        self.catch_up().await;
        let open = self.store().inquiries(&self.custody.log()).unwrap();
        open.into_iter().map(|question| question.institution).collect()
    }

    /// Has the client request transfer 1 and declare who holds the destination address.
    pub(crate) async fn pay(&self, name: &str, holder: Holder) -> ScreeningSubject {
        let mut ledger = self.ledger.lock().await;
        keep_time(&mut ledger);
        let intent = ledger.intent(ETH, 1, HALF, 100_000_000_000_000);
        let person = Person { names: vec![name.to_owned()], ..Person::default() };
        let network = ETH.network;
        let address = intent.destination.clone();
        self.store().add_payee(CLIENT, Payee { network, address, person, holder }).unwrap();
        ledger.request_withdrawal(intent, 1).unwrap();
        ScreeningSubject::Transfer(transfer(1))
    }

    /// Records a transaction that pays `amount` to the client's address, with enough confirmations.
    pub(crate) async fn receive(
        &self,
        txid: &str,
        amount: u128,
        from: &Address,
    ) -> ScreeningSubject {
        let mut ledger = self.ledger.lock().await;
        keep_time(&mut ledger);
        let deposit = DepositId::derive(ETH.network, txid);
        let seen = DepositSeen {
            locator: txid.to_owned(),
            source_addresses: Some([from.clone()].into()),
            ..ledger.deposit_seen(ETH, 3, amount)
        };
        ledger.run(Command::SeeDeposit { deposit, seen });
        ledger.run(Command::CreditDeposit { deposit, confirmations: 2 });
        ScreeningSubject::Deposit(deposit)
    }

    /// Executes the cleared transfer 1 as the custody server would, until its transaction confirms.
    /// Returns the txid.
    pub(crate) async fn execute(&self) -> String {
        let mut ledger = self.ledger.lock().await;
        keep_time(&mut ledger);
        ledger.run(Command::ClearTransfer { transfer: transfer(1) });
        ledger.approve(transfer_proposal(1), &[ANN, BEN]);
        let intent = ledger.intent(ETH, 1, HALF, 100_000_000_000_000);
        complete_withdrawal(&mut ledger, &intent, ETH_SEED);
        let Transfer::Confirmed(payment) = &ledger.state.transfers[&transfer(1)] else {
            unreachable!("it was confirmed")
        };
        payment.confirmed.transaction.to_string()
    }
}
