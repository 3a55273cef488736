//! Kills writers, sessions and servers at random moments. Every acknowledged append must be in the
//! log once, and the log must be valid. The processes and signals are real.
//!
//! A failure prints the seed of the moments. `STRONGROOM_SEED=n` sets another one. What the other
//! processes do at such a moment can't be repeated.

use std::collections::BTreeMap;
use std::time::Duration;

use strongroom_store::{AppendError, AppendLog, ReadLog};
use strongroom_store_testkit::request;
use strongroom_store_testkit::verify_all;

use crate::cluster::Cluster;
use crate::database;
use crate::random::Random;
use crate::repetitions;
use crate::writer::{Acknowledged, Writer, check};

/// In each of them a writer is killed, and in some also a session or the server.
const ROUNDS_OF_A_LOG: u64 = 25;
const TIMEOUT: Duration = Duration::from_secs(30);

/// Ends all writing sessions, like an operator or a failover.
const END_SESSIONS: &str = "SELECT pg_terminate_backend(pid) FROM pg_locks WHERE
  locktype = 'advisory' AND database = (SELECT oid FROM pg_database
  WHERE datname = current_database())";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Writer,
    /// The writer's session. The response to a commit is lost, whether it was made or not.
    Session,
    Server,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_acknowledged_survives_kills() {
    survives_kills(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_acknowledged_survives_other_kills() {
    survives_kills(4).await;
}

async fn survives_kills(seed: u64) {
    let seed = std::env::var("STRONGROOM_SEED").map_or(seed, |text| text.parse().unwrap());
    println!("STRONGROOM_SEED={seed}");
    let mut random = Random::new(seed);
    let cluster = Cluster::start();
    let mut killed: BTreeMap<String, u64> = BTreeMap::new();
    let mut total = 0;
    // Two tests run this at the same time.
    for log in 0..repetitions::part_or_all(1, 4) {
        let url = cluster.database();
        let mut acknowledged = Acknowledged::new();
        for round in 0..ROUNDS_OF_A_LOG {
            let mut victims = vec![Victim::Writer];
            if random.once_in(8) {
                victims.push(Victim::Session);
            }
            if round % 12 == 6 {
                victims.push(Victim::Server);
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
                // After the other kills, the next writer is the first to open the log.
                if random.index(4) == 0 || victim != Victim::Writer {
                    repeat_requests(&url, &mut acknowledged).await;
                }
            }
        }
        repeat_requests(&url, &mut acknowledged).await;
        check(&url, &acknowledged).await;
    }
    println!("killed: {killed:?}; {total} appends acknowledged");
}

/// Runs a writer until it is killed, and returns what it had acknowledged.
fn one_round(
    cluster: &Cluster,
    url: &str,
    victim: Victim,
    enough: usize,
    random: &mut Random,
) -> Acknowledged {
    let mut writer = Writer::start(url, "writer");
    if victim == Victim::Writer && random.once_in(5) {
        // The writer may not have opened the log yet.
        std::thread::sleep(Duration::from_micros(random.below(150_000)));
        writer.kill();
        return std::mem::take(&mut writer.acknowledged);
    }
    writer.serves();
    writer.acknowledges(enough);
    match victim {
        Victim::Writer => writer.kill(),
        Victim::Session => {
            cluster.sql(database(url), END_SESSIONS);
            writer.stops();
        }
        Victim::Server => {
            cluster.kill();
            writer.stops();
            cluster.restart();
        }
    }
    std::mem::take(&mut writer.acknowledged)
}

/// Repeats requests whose response was lost. They get the stored response, or are made now, but never
/// twice.
async fn repeat_requests(url: &str, acknowledged: &mut Acknowledged) {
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
            other => panic!("{caller} {next} was under way, now it is {other:?}"),
        };
        acknowledged.insert((caller, next, position.get()));
    }
}
