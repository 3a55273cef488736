//! A deployment whose log is in PostgreSQL, with a standby server that takes over, and copying logs
//! between backends. Uses a temporary PostgreSQL server, and kills processes with SIGKILL.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};
use strongroom_api_types::TransferState;
use strongroom_api_types::responses::{Component, ComponentKind, ComponentState};
use strongroom_domain::Network;
use strongroom_eventlog::Digest;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Binaries, Deployment, Networks, ServerProcess};
use strongroom_sandbox::journey::Withdrawal;
use strongroom_store::{
    Append, AppendLog as _, Idempotency, LogLocation, Position, RawOutcome, RawRow, ReadLog as _,
    SqliteAudit, SqliteLog, StoreOptions,
};
use strongroom_store_testkit::BlockingAudit as _;
use strongroom_store_testkit::postgres::Cluster;
use strongroom_store_testkit::{append_payloads, long_payload};

const NETWORK: Network = Network::LITECOIN_REGTEST;

#[test]
#[ignore = "needs softhsm, litecoind, anvil, postgres"]
fn a_standby_server_takes_over_and_finishes_payments() {
    let cluster = Cluster::start();
    let location = cluster.database();
    let networks = Networks::without_bitcoin();
    let mut strongroom = Deployment::temporary_with_new_genesis(networks, Some(&location));
    assert!(!strongroom.log_file().exists(), "the log is in the database alone");
    let payments =
        strongroom.prepare_withdrawals::<4>(NETWORK, 2).map(|payment| payment.divided_by(10));
    let whole = strongroom.withdraw(&payments[0]);
    assert_eq!(whole.transaction.state, TransferState::Confirmed);

    let directory = strongroom.root.join("standby");
    let mut second = strongroom.server.copy_to(&directory);
    let backup = strongroom.root.join("backup");
    with_backup(&strongroom.server, "backup", &backup);
    std::fs::remove_dir_all(&second.data).unwrap();
    assert_eq!(with_backup(&second, "restore", &backup)["log"], "another server has it");
    let monitor = second.monitor();
    refuses_mistakes_before_it_waits(&second);
    second.stand_by();
    for running in [&strongroom.server, &second] {
        assert_locks_its_directory(running, &strongroom.root.join("intruder"));
    }
    assert!(monitor("/healthz").is_some() && monitor("/readyz").is_none());
    assert!(monitor("/metrics").unwrap().contains("\nstrongroom_active 0\n"));
    let mut transfers = Vec::new();
    for payment in &payments[1..] {
        let transfer = strongroom.staff.start_withdrawal(payment);
        transfers.push(transfer);
    }
    let acknowledged = strongroom.staff.initiator().get("/log/head").ok();
    second.await_caught_up();
    let standby = await_standby(&strongroom, |standby| standby.state == ComponentState::Up);
    assert_check_accepts_standby(&second);
    strongroom.server.kill();
    second.await_service();
    let log = std::fs::read_to_string(second.log()).unwrap();
    let (_, behind) = log.split_once("entries_behind=").expect("a takeover");
    let behind: u64 = behind.split_whitespace().next().unwrap().parse().unwrap();
    assert!(behind < 100 && behind < acknowledged["position"].as_u64().unwrap() / 2, "{log}");
    assert!(!log.contains("rebuilding") && !log.contains("reading the whole log"), "{log}");
    strongroom.staff.url = second.url();
    strongroom.server = second;
    // The servers have swapped roles, and the dead one is still expected.
    await_standby(&strongroom, |other| other.id != standby.id);
    let before = acknowledged["position"].as_u64().unwrap() - 1;
    let page =
        strongroom.staff.initiator().get(&format!("/log/entries?after={before}&limit=1")).ok();
    assert_eq!(page["items"][0]["leaf"], acknowledged["leaf"], "what was said stands");
    for transfer in &transfers {
        strongroom.settle(NETWORK, transfer);
    }
    for Withdrawal { destination, amount, .. } in &payments {
        let received =
            strongroom.networks.utxo(NETWORK).must("getreceivedbyaddress", json!([destination, 1]));
        let received = received.as_f64().unwrap() * 100_000_000.0;
        assert!((received - f64::from(u32::try_from(*amount).unwrap())).abs() < 0.5, "{received}");
    }
    assert!(monitor("/readyz").is_some());
    assert!(monitor("/metrics").unwrap().contains("\nstrongroom_active 1\n"));
    let genesis = strongroom.staff.institution.genesis.clone();
    let (code, report) = strongroom.staff.replay(&["verify", &location, "--genesis", &genesis]);
    assert_eq!(code, 0, "{report}");
    let read = strongroom.server.data.join("read.db").display().to_string();
    let (code, comparison) = strongroom.staff.replay(&["compare", &location, &read]);
    assert_eq!(code, 0, "{comparison}");
    restores_a_lost_database(&mut strongroom, &location, &cluster.database());
    strongroom.staff.initiator().get(&format!("/transactions/{}", transfers[2])).ok();
    strongroom.stop();
}

/// Waits until the active server lists a standby that `is_wanted` accepts.
fn await_standby(strongroom: &Deployment, is_wanted: impl Fn(&Component) -> bool) -> Component {
    let is_it = |it: &Component| it.kind == ComponentKind::Standby && is_wanted(it);
    let client = strongroom.staff.initiator();
    let components = client.wait_for("/components", |all: &Vec<Component>| all.iter().any(is_it));
    components.into_iter().find(is_it).unwrap()
}

fn assert_check_accepts_standby(standby: &ServerProcess) {
    let checked = standby.command("check").output().unwrap();
    let report = String::from_utf8_lossy(&checked.stdout);
    assert!(checked.status.success() && report.contains("ok       server: a standby"), "{report}");
}

/// Runs `strongroom-server backup` or `strongroom-server restore`.
fn with_backup(server: &ServerProcess, word: &str, directory: &Path) -> Value {
    let mut command = Binaries::built().server();
    command.args([word, "--json"]).args((word == "backup").then_some("--out"));
    run_json(command.arg(directory).arg("--config").arg(server.config())).unwrap()
}

/// Adds to the backup, and starts the server from it on the database at `empty`.
fn restores_a_lost_database(strongroom: &mut Deployment, lost: &str, empty: &str) {
    let backup = strongroom.root.join("backup");
    let server = &mut strongroom.server;
    let saved = with_backup(server, "backup", &backup);
    assert!(saved["added"].as_u64().unwrap() > 0, "{saved}");
    server.stop();
    std::fs::remove_dir_all(&server.data).unwrap();
    let configuration = std::fs::read_to_string(server.config()).unwrap();
    std::fs::write(server.config(), configuration.replace(lost, empty)).unwrap();
    let restored = with_backup(server, "restore", &backup);
    assert_eq!(restored["restored"], saved["head"]["position"]);
    let (rows, responses) = stored_rows(empty);
    let (lost_rows, lost_responses) = stored_rows(lost);
    assert!(lost_rows.starts_with(&rows));
    assert!(responses.iter().all(|response| lost_responses.contains(response)));
    assert!(!responses.is_empty());
    server.start();
}

/// Another server holds the log, so a server that detected its misconfiguration too late would wait
/// instead of exiting.
fn refuses_mistakes_before_it_waits(server: &ServerProcess) {
    let file = server.directory.join("strongroom.toml");
    let configuration = std::fs::read_to_string(&file).unwrap();
    for (mistake, error) in [
        ("[prices]", "set either file or url"),
        ("[sign_in]\norigin = \"https://custody.example\"", "trusted_proxies"),
    ] {
        std::fs::write(&file, format!("{configuration}\n{mistake}\n")).unwrap();
        let printed = server.start_expecting_refusal();
        assert!(printed.contains(error), "{printed}");
    }
    std::fs::write(&file, configuration).unwrap();
}

/// A further server with ports of its own must not wait as a standby in this one's data directory.
fn assert_locks_its_directory(running: &ServerProcess, directory: &Path) {
    let intruder = running.copy_to(directory);
    let configuration = std::fs::read_to_string(intruder.config()).unwrap();
    let lines = configuration.lines().filter(|line| !line.starts_with("monitor = "));
    let [own, shared] = [&intruder, running].map(|server| server.data.to_str().unwrap());
    let configuration = lines.collect::<Vec<_>>().join("\n").replace(own, shared);
    std::fs::write(intruder.config(), configuration).unwrap();
    let printed = intruder.start_expecting_refusal();
    assert!(printed.contains(&format!("another server is using {shared}")), "{printed}");
}

/// Creates a log with entries, refused requests, and the responses to both. Half of the entries
/// have no response. A different number of requests also yields different entries.
async fn filled(path: &Path, requests: u64) {
    let log = SqliteLog::open(path).unwrap();
    // The length is arbitrary, but varies with the number of requests.
    let bytes = 900 + usize::try_from(requests % 100).unwrap();
    for number in 0..requests {
        let is_refused = number % 5 == 4;
        let payload = (!is_refused).then(|| long_payload(bytes));
        let idempotency = (is_refused || number % 2 == 0).then(|| Idempotency {
            caller: "a".to_owned(),
            key: format!("key-{number}"),
            request_sha256: Digest([7; 32]),
            outcome: format!("response {number}").into_bytes(),
        });
        let append = Append { idempotency, ..append_payloads(log.head(), payload) };
        log.append(append).await.unwrap();
    }
}

/// Everything that a backend stores.
fn stored_rows(location: &str) -> (Vec<RawRow>, Vec<RawOutcome>) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let location: LogLocation = location.parse().unwrap();
        let mut log = location.audit(&StoreOptions::default()).await.unwrap();
        let mut rows: Vec<RawRow> = Vec::new();
        loop {
            let page = log
                .raw_after(rows.last().map_or(0, |row| row.stored_position), 1000)
                .await
                .unwrap();
            if page.is_empty() {
                break;
            }
            rows.extend(page);
        }
        let mut outcomes = log.outcomes(Position::START).await.unwrap();
        outcomes.sort_by(|a, b| a.idempotency.key.cmp(&b.idempotency.key));
        (rows, outcomes)
    })
}

fn copy(from: &str, to: &str) -> Command {
    let mut command = Binaries::built().server();
    command.args(["log", "migrate", "--json", "--from", from, "--to", to]);
    command
}

fn run_json(command: &mut Command) -> Result<Value, String> {
    let output = command.output().unwrap();
    if output.status.success() {
        Ok(serde_json::from_slice(&output.stdout).unwrap())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    }
}

/// Kills a process as soon as the target has some entries, and returns how many it has.
fn kill_in_the_middle(mut command: Command, reached: impl Fn() -> u64) -> u64 {
    let mut child: Child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    loop {
        let some = reached();
        if some > 0 {
            child.kill().unwrap();
            child.wait().unwrap();
            return reached();
        }
        if let Some(status) = child.try_wait().unwrap() {
            panic!("it ended before it could be killed: {status}");
        }
    }
}

#[test]
#[ignore = "e2e"]
fn a_log_is_copied_to_postgresql_and_back_despite_kills() {
    let directory = tempfile::tempdir().unwrap();
    let cluster = Cluster::start();
    let path = |name: &str| -> PathBuf { directory.path().join(name) };
    let origin = path("log.db");
    let back = path("back.db");
    tokio::runtime::Runtime::new().unwrap().block_on(filled(&origin, 3000));
    let from = origin.display().to_string();
    let to = cluster.database();
    let database = to.rsplit('/').next().unwrap().to_owned();
    let count = || {
        let sql = "SELECT count(*) FROM strongroom_log.entries";
        let printed = cluster.try_sql("postgres", &database, sql);
        printed.map_or(0, |rows| rows.parse().unwrap_or(0))
    };
    let content = stored_rows(&from);
    let whole = u64::try_from(content.0.len()).unwrap();
    let reached = kill_in_the_middle(copy(&from, &to), count);
    assert!(reached < whole, "it was killed too late: {reached} of {whole}");
    let copied = run_json(&mut copy(&from, &to)).unwrap();
    assert!(copied["copied"].as_u64().unwrap() > 0, "{copied}");
    assert_eq!(stored_rows(&to), content);
    let back_text = back.display().to_string();
    let copied = run_json(&mut copy(&to, &back_text)).unwrap();
    assert_eq!(copied["copied"], whole);
    assert_eq!(copied["responses"], content.1.len());
    assert_eq!(stored_rows(&back_text), content);
    assert_eq!(
        SqliteAudit::open_read_only(&back).unwrap().verify_all().unwrap().position.get(),
        whole
    );

    // Another log is refused as the target, in both directions.
    let other = path("other.db");
    tokio::runtime::Runtime::new().unwrap().block_on(filled(&other, 10));
    let other = other.display().to_string();
    for (from, to) in [(&other, &to), (&to, &other)] {
        let refused = run_json(&mut copy(from, to)).unwrap_err();
        assert!(refused.contains("differs between the source and the target"), "{refused}");
    }
    assert_eq!(stored_rows(&to), content);
}
