//! Kills and restarts the PostgreSQL server while a writer process is appending. Acknowledged
//! appends must survive.
//!
//! `Writer` is a child process that appends continuously and records which appends were
//! acknowledged. `check` asserts that the log contains all of them.

use strongroom_store::ReadLog;
use strongroom_store_testkit::postgres::Cluster;
use strongroom_store_testkit::verify_all;

use crate::open;
use crate::writer::{Acknowledged, Writer, check};

/// Each kill stops the writer's log, so every round starts a new writer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs postgres"]
async fn the_log_reopens_intact_after_its_server_is_killed() {
    let cluster = Cluster::start();
    let url = cluster.database();
    let mut acknowledged = Acknowledged::new();
    for round in 0..3 {
        let mut writer = Writer::start(&url, &format!("writer{round}"));
        writer.wait_until_serving();
        writer.wait_for_acks(1 + round * 200);
        cluster.kill();
        writer.wait_until_stopped();
        cluster.restart();
        acknowledged.append(&mut writer.acknowledged);
        check(&url, &acknowledged).await;
    }
    let log = open(&url).await;
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
}
