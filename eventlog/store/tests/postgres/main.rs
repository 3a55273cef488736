//! The log on a real PostgreSQL server. If PostgreSQL is missing, the tests fail.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::cast_possible_truncation,
    reason = "clippy takes the parts of an integration test for product code"
)]

mod backup;
#[path = "../../../testkit/src/postgres.rs"]
mod cluster;
mod conformance;
mod kills;
mod opening;
#[path = "../faults/random.rs"]
mod random;
mod refusals;
#[path = "../../../testkit/src/repetitions.rs"]
mod repetitions;
mod replicas;
mod restarts;
mod takeover;
mod writer;

use std::sync::OnceLock;

use cluster::Cluster;
use strongroom_store::{PostgresLog, StoreOptions};

/// The tests share this server, and each has its own databases. Tests that kill a server start
/// another one.
fn shared() -> &'static Cluster {
    static SHARED: OnceLock<Cluster> = OnceLock::new();
    SHARED.get_or_init(Cluster::start)
}

async fn open(url: &str) -> PostgresLog {
    PostgresLog::open(url, &StoreOptions::default()).await.unwrap()
}

fn database(url: &str) -> &str {
    url.rsplit_once('/').unwrap().1
}
