//! Integration tests for the PostgreSQL backend of the event log. They start real servers, and fail
//! rather than skip if PostgreSQL is not installed.
//!
//! `cluster` manages the servers, and `writer` provides a child process that appends continuously.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    clippy::cast_possible_truncation,
    reason = "clippy takes the parts of an integration test for product code"
)]

mod backup;
mod conformance;
mod kills;
mod opening;
mod refusals;
mod replicas;
mod restarts;
mod segments;
mod takeover;
mod writer;

use std::sync::OnceLock;

use strongroom_store::{PostgresLog, StoreOptions};
use strongroom_store_testkit::postgres::Cluster;

/// Returns the server that tests share, each with its own databases. Tests that kill or reconfigure
/// a server start their own.
fn shared() -> &'static Cluster {
    static SHARED: OnceLock<Cluster> = OnceLock::new();
    SHARED.get_or_init(Cluster::start)
}

async fn open(url: &str) -> PostgresLog {
    PostgresLog::open(url, &StoreOptions::default()).await.unwrap()
}

/// Returns the database name in `url`.
fn database(url: &str) -> &str {
    url.rsplit_once('/').unwrap().1
}
