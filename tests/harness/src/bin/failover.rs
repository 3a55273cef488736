//! Measures failover and restarts on a short and on a long log, with real processes and PostgreSQL.
//! Each entry of the logs opens an account for a new client, so the state grows with the log. It
//! asserts no duration.
//!
//! It also times `prepare`, the command with which a server or signer saves a snapshot of its state
//! ahead of a restart.

#![allow(clippy::print_stdout, reason = "printing figures is what this program is for")]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::float_arithmetic,
    reason = "a measurement: it stops at the first error"
)]

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use clap::Parser;
use futures::{StreamExt as _, stream};
use serde_json::json;
use strongroom_commands::{Bus, Request};
use strongroom_domain::{
    AccountId, Actor, ClientId, Command, Network, UserId, account::AccountKind,
};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Client, Deployment, Networks, ServerProcess};
use strongroom_store::{LogLocation, StoreOptions};
use strongroom_store_testkit::postgres::Cluster;
use uuid::Uuid;

const NETWORK: Network = Network::LITECOIN_REGTEST;
/// The pause of the client that writes until the kill, which gives about 50 writes per second.
const WRITE_INTERVAL: Duration = Duration::from_millis(15);

/// Kills the active server and a signer, and measures how long they take to come back.
#[derive(Parser)]
struct Arguments {
    /// The lengths of the logs, in entries. The first one is the baseline.
    #[arg(long, value_delimiter = ',', default_value = "10000,1000000")]
    entries: Vec<u64>,
    /// The number of failovers on each log.
    #[arg(long, default_value_t = 5)]
    kills: u32,
}

fn main() {
    let Arguments { entries, kills } = Arguments::parse();
    let mut baseline = None;
    for entries in entries {
        println!("{entries} entries:");
        let mean = measure(entries, kills).as_secs_f64();
        let ratio = mean / *baseline.get_or_insert(mean);
        println!("  mean time to the first write: {mean:.2} s, {ratio:.2} times the baseline");
    }
}

/// Returns the mean time from a kill to the first write.
fn measure(entries: u64, kills: u32) -> Duration {
    let database = Cluster::start();
    let location = database.database();
    let networks = Networks::without_bitcoin();
    let mut strongroom = Deployment::temporary_with_new_genesis(networks, Some(&location));
    strongroom.server.stop();
    let mut standby = strongroom.server.copy_to(&strongroom.root.join("standby"));
    let metrics = strongroom.server.monitor();
    drop(standby.monitor());
    timed("writing the log", || append_accounts(&strongroom, &location, entries));
    timed("the server's first prepare", || strongroom.server.prepare());
    strongroom.server.launch();
    timed("building the projections, while four signers catch up", || {
        until(|| metrics("/readyz").is_some());
    });
    standby.launch();
    timed("a new standby", || until(|| standby.entries_behind() == Some(0)));
    until(|| {
        let text = metrics("/metrics").expect("metrics");
        let lags =
            text.lines().filter(|line| line.starts_with("strongroom_signer_entries_behind{"));
        lags.filter(|line| line.ends_with(" 0")).count() == strongroom.signers.len()
    });
    let total: Duration = (0..kills)
        .map(|kill| {
            // A standby tries the lock once a second, so the kills are spread over that period.
            let after = Duration::from_secs(2) + Duration::from_secs(1) * kill / kills;
            fail_over(&mut strongroom, &mut standby, after)
        })
        .sum();
    standby.stop();
    restart(&mut strongroom);
    print_sizes(&strongroom, &database, &location);
    strongroom.stop();
    total / kills
}

fn append_accounts(strongroom: &Deployment, location: &str, entries: u64) {
    let user = UserId(strongroom.staff.institution.initiator.id.parse().expect("an ID"));
    let location: LogLocation = location.parse().expect("a location");
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let log = location.open(&StoreOptions::default()).await.expect("the log");
        let missing = log.head().position.get()..entries;
        let bus = Bus::open(log, || SystemTime::now().into()).await.expect("a bus");
        let open = |_| {
            let (account, client) = (AccountId(Uuid::now_v7()), ClientId(Uuid::now_v7()));
            let (asset, kind) = (NETWORK.native_asset(), AccountKind::Client);
            let command = Command::OpenAccount { account, client, asset, kind, user };
            bus.execute(Request::new(command, Actor::User(user)))
        };
        let mut outcomes = stream::iter(missing).map(open).buffered(1_024);
        while let Some(outcome) = outcomes.next().await {
            outcome.expect("an account");
        }
    });
}

/// Kills the active server `after` a client began to write, and makes it the standby. Returns the
/// time until the other server has acknowledged a write.
fn fail_over(
    strongroom: &mut Deployment,
    standby: &mut ServerProcess,
    after: Duration,
) -> Duration {
    let token = &strongroom.staff.institution.initiator.token_file;
    let [old, new] = [&strongroom.server, &*standby].map(|it| Client::new(&it.url(), token));
    let (followed, took) = std::thread::scope(|scope| {
        scope.spawn(move || {
            while writes(&old) {
                sleep(WRITE_INTERVAL);
            }
        });
        sleep(after);
        let followed = projected_position(&standby.data);
        let killed_at = Instant::now();
        strongroom.server.kill();
        until(|| writes(&new));
        (followed, killed_at.elapsed())
    });
    let applied = standby.last_logged("last_entry") - followed;
    println!("  after kill -9, the standby applied {applied} entries, and wrote within {took:.2?}");
    std::mem::swap(&mut strongroom.server, standby);
    strongroom.staff.url = strongroom.server.url();
    standby.launch();
    until(|| standby.entries_behind() == Some(0));
    took
}

fn restart(strongroom: &mut Deployment) {
    let client = strongroom.staff.initiator();
    let signer = &mut strongroom.signers[0];
    timed("a signer's first prepare", || signer.prepare());
    timed("its next one", || signer.prepare());
    assert!((0..100).all(|_| writes(&client)), "the server must accept writes");
    signer.kill();
    timed("its restart after kill -9 and 100 more entries", || signer.start());
    println!("  it replayed {} entries", signer.replayed());
    timed("the server's next prepare", || strongroom.server.prepare());
    strongroom.server.kill();
    // Otherwise the database may not have released the lock yet, and the server waits as a standby.
    sleep(Duration::from_millis(200));
    strongroom.server.launch();
    timed("its restart without a standby, until the first write", || until(|| writes(&client)));
}

fn print_sizes(strongroom: &Deployment, database: &Cluster, location: &str) {
    let memory = |process: u32| {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).expect("a status");
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).expect("its memory");
        line.trim_end_matches("kB").trim().parse::<u64>().expect("a number") / 1024
    };
    let (server, signer) = (&strongroom.server, &strongroom.signers[0]);
    println!("  memory: server {} MiB, signer {} MiB", memory(server.pid()), memory(signer.pid()));
    let name = location.rsplit('/').next().expect("a database");
    let size = database.sql(name, "SELECT pg_database_size(current_database()) / 1000000");
    println!("  PostgreSQL: {size} MB");
    let snapshot =
        |data: &Path| data.join("snapshots").read_dir().expect("snapshots").flatten().next();
    for (name, path) in [
        ("projections", server.data.join("read.db")),
        ("the server's snapshot", snapshot(&server.data).expect("a snapshot").path()),
        ("a signer's log archive", signer.data.join("log.archive")),
        ("its snapshot", snapshot(&signer.data).expect("a snapshot").path()),
    ] {
        println!("  {name}: {} MB", path.metadata().expect("a file").len() / 1_000_000);
    }
}

/// Opens an account. Returns whether the server acknowledged it.
fn writes(client: &Client) -> bool {
    let body = json!({ "asset": NETWORK.native_asset().to_string() });
    let response = client.try_post_with_key("/accounts", &body, &Uuid::now_v7().to_string());
    response.is_ok_and(|response| response.status < 300)
}

/// Returns the last entry of a standby's projections, which it updates after its state.
fn projected_position(data: &Path) -> u64 {
    let flags = rusqlite::OpenFlags::SQLITE_OPEN_READ_ONLY;
    let db = rusqlite::Connection::open_with_flags(data.join("read.db"), flags).expect("read.db");
    let position = db.query_row("SELECT position FROM head", [], |row| row.get::<_, i64>(0));
    position.expect("a head").unsigned_abs()
}

/// Waits without a time limit, because the long log takes minutes.
fn until(is_done: impl Fn() -> bool) {
    while !is_done() {
        sleep(Duration::from_millis(20));
    }
}

fn timed<T>(what: &str, work: impl FnOnce() -> T) {
    let began = Instant::now();
    work();
    println!("  {what}: {:.1?}", began.elapsed());
}
