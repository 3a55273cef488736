//! A log on PostgreSQL verifies just like a file. Requires the PostgreSQL binaries, and starts its
//! own server.

use crate::run;
use strongroom_chains_testkit::scenario;
use strongroom_replay::Fault;
use strongroom_store::{PostgresLog, SqliteAudit, SqliteLog, StoreOptions};
use strongroom_store_testkit::{BlockingAudit as _, append_missing, postgres::Cluster};

#[tokio::test]
#[ignore = "needs postgres"]
async fn a_log_on_postgresql_gives_the_same_result_as_a_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).to_str().unwrap().to_owned();
    let cluster = Cluster::start();
    let url = cluster.database();
    let database = url.rsplit_once('/').unwrap().1;
    let entries = scenario::sample().entries;
    append_missing(&PostgresLog::open(&url, &StoreOptions::default()).await.unwrap(), &entries)
        .await;
    let (log, export) = (path("log.db"), path("log.jsonl"));
    append_missing(&SqliteLog::open(&log).unwrap(), &entries).await;

    let (code, output) = run(&["verify", &url]);
    assert_eq!(code, 0, "{output}");
    assert_eq!(run(&["verify", &log]), (0, output), "the same entries have the same verdict");
    assert_eq!(run(&["diff", &url, &log]).0, 0);
    assert_eq!(run(&["export", &url, &export]).0, 0);
    let mut file = Vec::new();
    SqliteAudit::open_read_only(&log).unwrap().export(&mut file).unwrap();
    assert_eq!(std::fs::read(&export).unwrap(), file);
    let out = path("segments");
    assert_eq!(run(&["export", &url, "--out", &out, "--segment", "20"]).0, 0);
    assert_eq!(run(&["verify", &out]).0, 0);

    // The database's owner can drop its triggers. The change is detected, and can be exported as
    // evidence.
    let update = "UPDATE strongroom_log.tail SET payload = '{}' WHERE position = 9";
    cluster.try_sql("postgres", database, update).unwrap_err();
    let table = "ALTER TABLE strongroom_log.tail DISABLE TRIGGER refuse_change";
    cluster.sql(database, &format!("{table}; {update}"));
    for command in ["verify", "chain"] {
        let (code, output) = run(&[command, &url]);
        assert_eq!(code, i32::from(Fault::Altered.exit_code()), "{output}");
        assert!(output.contains("entry 9"), "{output}");
    }
    let (code, output) = run(&["diff", &url, &export]);
    assert_eq!(code, i32::from(Fault::Diverged.exit_code()), "{output}");
    assert!(output.contains("the entries are equal, but their payloads differ"), "{output}");
    let evidence = path("evidence.jsonl");
    assert_eq!(run(&["export", &url, &evidence]).0, 0);
    assert_eq!(run(&["verify", &evidence]).0, i32::from(Fault::Altered.exit_code()));

    // A password in a URL is rejected, and isn't echoed in the error.
    let (code, output) = run(&["verify", "postgres://postgres:secret@localhost/log"]);
    assert_eq!(code, i32::from(Fault::Unreadable.exit_code()), "{output}");
    assert!(!output.contains("secret"), "{output}");
}
