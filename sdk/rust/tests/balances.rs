//! Runs the example `balances` against the real sandbox and PostgreSQL, and kills it at every write.
//!
//! It needs `strongroom-sandbox` on `PATH`, or its path in `STRONGROOM_SANDBOX`.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

#[path = "../../../eventlog/testkit/src/postgres.rs"]
mod cluster;

use std::{
    collections::BTreeMap,
    env, fs,
    net::TcpListener,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use cluster::Cluster;
use cqrs_es::{EventEnvelope, View};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sqlx::PgPool;
use strongroom_sdk::{Error, Feed, Mirror, Posting, Projector};
use tempfile::TempDir;

/// A well-formed cursor whose event no sandbox has, as after a rollback.
const FOREIGN_CURSOR: &str = "Wzg0NSwiMDAwMDAwMDAtMDRiNy04YzFlLTlhNTItM2Y2ZDBiN2U0MWM5Il0";

struct Sandbox {
    directory: TempDir,
    api: String,
    token: String,
}

impl Sandbox {
    fn start() -> Self {
        let directory = TempDir::new().unwrap();
        let mut sandbox = Self { directory, api: String::new(), token: String::new() };
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        let status = sandbox.command(&["--detach", "--port", &port.to_string()]).status();
        assert!(status.as_ref().is_ok_and(std::process::ExitStatus::success), "{status:?}");
        let file = fs::read_to_string(sandbox.directory.path().join("root/sandbox.env")).unwrap();
        let variable = |prefix| {
            let mut lines = file.lines().map(|line| line.trim_start_matches("export "));
            lines.find_map(|line| line.strip_prefix(prefix)).unwrap().trim_matches('\'').to_owned()
        };
        (sandbox.api, sandbox.token) = (variable("API="), variable("TOKEN="));
        sandbox
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let program = env::var_os("STRONGROOM_SANDBOX").unwrap_or("strongroom-sandbox".into());
        let mut command = Command::new(program);
        command.arg("--root").arg(self.directory.path().join("root")).args(arguments);
        command
    }

    async fn call(&self, path: &str, body: Option<Value>) -> Value {
        let (client, url) = (reqwest::Client::new(), format!("{}/{path}", self.api));
        let request = body.map_or(client.get(&url), |body| client.post(&url).json(&body));
        let response = request.bearer_auth(&self.token).send().await.unwrap();
        let status = response.status();
        let body: Value = response.json().await.unwrap();
        assert!(status.is_success(), "{path}: {body}");
        body
    }

    async fn list(&self, path: &str) -> Vec<Value> {
        let page = self.call(&format!("api/v1/{path}"), None).await;
        assert_eq!(page["has_more"], false);
        page["data"].as_array().unwrap().clone()
    }

    /// Returns the totals of the accounts that have funds.
    async fn totals(&self) -> BTreeMap<String, String> {
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let accounts = self.list("accounts").await;
        let funded = accounts.iter().filter(|account| account["total"] != "0");
        funded.map(|account| (text(&account["id"]), text(&account["total"]))).collect()
    }

    /// Makes a withdrawal, which has a fee, and a book transfer, whose postings share a log entry.
    async fn move_funds(&self, name: &str) {
        let asset = "litecoin-regtest/ltc";
        let mut deposits = self.list(&format!("deposits?asset={asset}")).await;
        let clients = self.list(&format!("accounts?asset={asset}&kind=client")).await;
        deposits.retain(|deposit| clients.iter().any(|it| it["id"] == deposit["account_id"]));
        let (from, to) = (&deposits[0], &deposits[1]);
        let leg = |of: &Value| json!([{ "account_id": of["account_id"], "amount": "1000" }]);
        let order = json!({ "external_id": format!("b-{name}"), "from": leg(from), "to": leg(to) });
        self.call("api/v1/book-transfers", Some(order)).await;
        let order = json!({
            "external_id": format!("w-{name}"), "account_id": from["account_id"],
            "wallet_id": from["wallet_id"], "asset": asset, "amount": "500000",
            "destination": "rltc1qk7k4varheqm4d24e54pt90sy7a7m4cj3vussup",
        });
        self.call("api/v1/transactions", Some(order)).await;
        let patience = Patience::new();
        for (kind, count) in [("b", 2), ("w", 1)] {
            while self.list(&format!("postings?external_id={kind}-{name}")).await.len() < count {
                patience.pause("the postings").await;
            }
        }
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let _ = self.command(&["stop"]).status();
    }
}

/// A deadline for a polling loop. `pause` sleeps briefly, and fails the test after three minutes.
struct Patience(Instant);

impl Patience {
    fn new() -> Self {
        Self(Instant::now())
    }

    async fn pause(&self, awaited: &str) {
        assert!(self.0.elapsed() < Duration::from_mins(3), "gave up waiting for {awaited}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// A process that gets SIGKILL when it is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

struct Example<'a> {
    sandbox: &'a Sandbox,
    cluster: &'a Cluster,
}

impl Example<'_> {
    fn command(&self) -> Command {
        // `cargo test` builds the examples too, unless it is limited to one test target.
        let test = env::current_exe().unwrap();
        let mut examples = test.ancestors().map(|directory| directory.join("examples/balances"));
        let mut command = Command::new(examples.find(|example| example.exists()).unwrap());
        command.env("API", &self.sandbox.api).env("TOKEN", &self.sandbox.token);
        command.env("DATABASE_URL", self.cluster.url("postgres", "postgres")).stdin(Stdio::null());
        command
    }

    fn sql(&self, sql: &str) -> String {
        self.cluster.sql("postgres", sql)
    }

    /// Runs the example to its end, and compares its table with `/accounts`. The sandbox's sweeps post
    /// fees at any time, so the comparison needs a run during which no balance changed.
    async fn catches_up(&self) {
        loop {
            let totals = self.sandbox.totals().await;
            assert!(self.command().status().unwrap().success());
            if self.sandbox.totals().await == totals {
                return assert_eq!(self.totals(), totals);
            }
        }
    }

    fn totals(&self) -> BTreeMap<String, String> {
        let total = "payload->'view'->>'total'";
        let rows = self.sql(&format!("SELECT view_id, {total} FROM balances WHERE {total} <> '0'"));
        let rows = rows.lines().map(|row| row.split_once('|').unwrap());
        rows.map(|(id, total)| (id.to_owned(), total.to_owned())).collect()
    }

    /// Empties the table, and kills the example while a trigger holds up its `write`th write.
    async fn kill_at(&self, write: usize) {
        self.sql(&format!(
            "TRUNCATE balances;
             CREATE SEQUENCE writes;
             CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
               IF nextval('writes') = {write} THEN PERFORM pg_sleep(600); END IF;
               RETURN NEW;
             END $$;
             CREATE TRIGGER stall BEFORE INSERT OR UPDATE ON balances
               FOR EACH ROW EXECUTE FUNCTION stall()"
        ));
        let running = Running(self.command().spawn().unwrap());
        let stalled = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        let patience = Patience::new();
        while self.sql(&format!("SELECT pid {stalled}")).is_empty() {
            patience.pause("the stalled write").await;
        }
        drop(running);
        self.sql(&format!("SELECT pg_terminate_backend(pid) {stalled}"));
        self.sql("DROP FUNCTION stall CASCADE; DROP SEQUENCE writes");
        let written = self.sql("SELECT coalesce(sum(version), 0) FROM balances");
        assert_eq!(written, (write - 1).to_string());
    }

    /// Sets one of the stored cursors, `cursor` or `pending`, to an event that the log lacks. The
    /// example must fail, and recover once its table is dropped.
    async fn rejects_a_rolled_back(&self, field: &str) {
        self.sql(&format!(
            "UPDATE balances SET payload = payload || '{{\"{field}\": \"{FOREIGN_CURSOR}\"}}'
             WHERE view_id = ''"
        ));
        let output = self.command().arg("--follow").output().unwrap();
        let message = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && message.contains(&Error::CursorRejected.to_string()));
        self.sql("DROP TABLE balances");
        self.catches_up().await;
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
struct Count(usize);

impl<T: strongroom_sdk::Object> View<Feed<T>> for Count {
    fn update(&mut self, _: &EventEnvelope<Feed<T>>) {
        self.0 += 1;
    }
}

/// One row gets every event, so several events of one log entry update it.
async fn a_row_counts_each_event_once(example: &Example<'_>) {
    let Sandbox { api, token, .. } = example.sandbox;
    let mirror = Mirror::connect(api, token).await.unwrap();
    let pool = PgPool::connect(&example.cluster.url("postgres", "postgres")).await.unwrap();
    let open = |table, event_type| {
        let all = |_: &_| Some("all".to_owned());
        Projector::<Count, Posting>::open(mirror.clone(), pool.clone(), table, event_type, all)
    };
    let counts = open("counts", Some("posting.created")).await.unwrap();
    let counts_postings = async |projector: &Projector<Count, Posting>| {
        let before = example.sandbox.list("postings").await.len();
        projector.catch_up().await.unwrap();
        let after = example.sandbox.list("postings").await.len();
        assert!((before..=after).contains(&projector.load("all").await.unwrap().unwrap().0));
    };
    for _ in 0..2 {
        counts_postings(&counts).await;
        example.sql("DELETE FROM counts WHERE view_id = ''");
    }

    let refused = open("refused", Some("posting.created")).await.unwrap();
    example.sql("ALTER TABLE refused ADD CONSTRAINT few CHECK (view_id = '' OR version < 3)");
    assert!(matches!(refused.catch_up().await, Err(Error::Storage(_))));
    example.sql("ALTER TABLE refused DROP CONSTRAINT few");
    counts_postings(&refused).await;

    let mistyped = open("mistyped", None).await.unwrap();
    assert!(matches!(mistyped.catch_up().await, Err(Error::Decode(_))));
    assert!(matches!(open("a\"; --", None).await, Err(Error::TableName(_))));
}

#[tokio::test]
async fn the_example_survives_a_kill_at_every_write_and_matches_the_accounts() {
    let (sandbox, cluster) = (Sandbox::start(), Cluster::start());
    let example = Example { sandbox: &sandbox, cluster: &cluster };
    sandbox.move_funds("1").await;
    example.catches_up().await;

    // The progress is written before and after the page.
    let postings = sandbox.list("postings").await.len();
    for write in 1..=postings + 2 {
        example.kill_at(write).await;
        example.catches_up().await;
    }

    let following = Running(example.command().arg("--follow").spawn().unwrap());
    sandbox.move_funds("2").await;
    let patience = Patience::new();
    while example.totals() != sandbox.totals().await {
        patience.pause("the new postings").await;
    }
    drop(following);

    example.rejects_a_rolled_back("cursor").await;
    example.rejects_a_rolled_back("pending").await;
    a_row_counts_each_event_once(&example).await;
}

#[test]
fn the_documentation_quotes_the_example() {
    let page = include_str!("../../../docs/integrate/reports.md");
    let blocks: Vec<_> = page.split("```rust\n").skip(1).collect();
    assert!(!blocks.is_empty());
    for line in blocks.iter().flat_map(|block| block.split("```").next().unwrap().lines()) {
        assert!(include_str!("../examples/balances.rs").contains(line.trim()), "{line}");
    }
}
