//! Crash test for the PostgreSQL log: kills the writer process, its session or the database server
//! at random moments, using real processes and signals. The log must stay valid and contain every
//! acknowledged append exactly once.
//!
//! A failure prints the seed that chose the moments, and `STRONGROOM_SEED=n` overrides it. The seed
//! does not control the other processes' timing, so a failure may not reproduce.

use std::collections::BTreeMap;
use std::time::Duration;

use strongroom_store::{AppendError, AppendLog, ReadLog};
use strongroom_store_testkit::postgres::Cluster;
use strongroom_store_testkit::request;
use strongroom_store_testkit::verify_all;
use strongroom_testkit::random::Random;
use strongroom_testkit::repetitions;

use crate::database;
use crate::writer::{Acknowledged, Writer, check};

/// Every round kills a writer, and some also kill a session or the server.
const ROUNDS_PER_LOG: u64 = 25;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Terminates the session that holds the log's lock, as an operator or a failover would.
const END_SESSIONS: &str = "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE
  locktype = 'advisory' AND database = (SELECT oid FROM pg_database
  WHERE datname = current_database())";

/// What to kill.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KillTarget {
    Writer,
    /// The writer's database session. An in-flight commit loses its response, whether or not it
    /// succeeded.
    Session,
    Server,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "exhaustive; needs postgres"]
async fn acknowledged_appends_survive_kills() {
    survives_kills(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "exhaustive; needs postgres"]
async fn acknowledged_appends_survive_kills_with_another_seed() {
    survives_kills(4).await;
}

async fn survives_kills(seed: u64) {
    let seed = std::env::var("STRONGROOM_SEED").map_or(seed, |text| text.parse().unwrap());
    println!("STRONGROOM_SEED={seed}");
    let mut random = Random::new(seed);
    let cluster = Cluster::start();
    let mut killed: BTreeMap<String, u64> = BTreeMap::new();
    let mut total = 0;
    // Two tests call this concurrently, with different seeds.
    for log in 0..repetitions::part_or_all(1, 4) {
        let url = cluster.database();
        let mut acknowledged = Acknowledged::new();
        for round in 0..ROUNDS_PER_LOG {
            let mut victims = vec![KillTarget::Writer];
            if random.once_in(8) {
                victims.push(KillTarget::Session);
            }
            if round % 12 == 6 {
                victims.push(KillTarget::Server);
            }
            for victim in victims {
                let enough = usize::try_from(random.scaled(300)).unwrap();
                println!("log {log}, round {round}: {victim:?} dies after {enough}");
                let responses = one_round(&cluster, &url, victim, enough, &mut random);
                *killed.entry(format!("{victim:?}")).or_default() += 1;
                total += responses.len();
                for response in responses {
                    assert!(
                        acknowledged.insert(response.clone()),
                        "{response:?} was acknowledged twice"
                    );
                }
                // After most writer kills, leave it to the next writer to reopen the log.
                if random.index(4) == 0 || victim != KillTarget::Writer {
                    retry_requests(&url, &mut acknowledged).await;
                }
            }
        }
        retry_requests(&url, &mut acknowledged).await;
        check(&url, &acknowledged).await;
    }
    println!("killed: {killed:?}; {total} appends acknowledged");
}

/// Starts a writer and kills `victim` after `enough` acknowledgements, or sometimes kills the
/// writer during startup. Returns the acknowledged appends.
fn one_round(
    cluster: &Cluster,
    url: &str,
    victim: KillTarget,
    enough: usize,
    random: &mut Random,
) -> Acknowledged {
    let mut writer = Writer::start(url, "writer");
    if victim == KillTarget::Writer && random.once_in(5) {
        // The writer may not have opened the log yet.
        std::thread::sleep(Duration::from_micros(random.below(150_000)));
        writer.kill();
        return std::mem::take(&mut writer.acknowledged);
    }
    writer.wait_until_serving();
    writer.wait_for_acks(enough);
    match victim {
        KillTarget::Writer => writer.kill(),
        KillTarget::Session => {
            cluster.sql(database(url), END_SESSIONS);
            writer.wait_until_stopped();
        }
        KillTarget::Server => {
            cluster.kill();
            writer.wait_until_stopped();
            cluster.restart();
        }
    }
    std::mem::take(&mut writer.acknowledged)
}

/// Retries each caller's last acknowledged request and the next one, which may have been in flight.
/// Each must return its stored response or be applied now, but never twice.
async fn retry_requests(url: &str, acknowledged: &mut Acknowledged) {
    let log = crate::writer::open_when_free(url, TIMEOUT).await;
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
    let mut last: BTreeMap<String, (u64, u64)> = BTreeMap::new();
    for (caller, number, position) in acknowledged.iter() {
        last.insert(caller.clone(), (*number, *position));
    }
    for (caller, (number, position)) in last {
        let kept = match log.append(request(log.head(), &caller, number)).await {
            Err(AppendError::KeyUsed(kept)) => kept,
            other => panic!("{caller} {number} was acknowledged, now it is {other:?}"),
        };
        assert_eq!(kept.position.unwrap().get(), position);
        let next = number + 1;
        let position = match log.append(request(log.head(), &caller, next)).await {
            Err(AppendError::KeyUsed(kept)) => kept.position.unwrap(),
            Ok(made) => made.head.position,
            other => panic!("{caller} {next} was in flight, now it is {other:?}"),
        };
        acknowledged.insert((caller, next, position.get()));
    }
}
