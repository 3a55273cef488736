//! A server with far more requests than it can process. It must refuse the excess immediately, keep
//! working, and keep everything that it acknowledged. No test depends on timing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};
use strongroom_domain::Network;
use strongroom_harness::logged::events;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks};
use strongroom_sandbox::journey::{TIMEOUT, text};
use strongroom_store::{Position, SqliteAudit};
use strongroom_store_testkit::BlockingAudit as _;

/// The server's limit of simultaneous requests.
const IN_FLIGHT: usize = 16;
/// Callers that send requests without a pause, each on its own connection.
const CALLERS: usize = 300;
const REQUESTS: usize = 30_000;
/// Every fourth request of a caller reads; the others append.
const READ_EVERY: usize = 4;

#[derive(Default)]
struct ResponseCounts {
    by_status: BTreeMap<u16, usize>,
    /// Accounts whose creation the server acknowledged.
    opened: BTreeSet<String>,
    /// Statuses of refusals without `Retry-After`.
    without_retry_after: BTreeSet<u16>,
    other: Vec<String>,
}

/// The server's memory in KiB, measured repeatedly.
#[derive(Default)]
struct Memory {
    samples: Vec<u64>,
}

impl Memory {
    fn sample(&mut self, process: u32) {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap();
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
        let kib = line.split_whitespace().nth(1).unwrap();
        self.samples.push(kib.parse().unwrap());
    }

    /// The server may fill its caches and pools during the first half of the samples. After that
    /// its memory must not grow, as it would with an unbounded queue holding thousands of requests.
    fn assert_flat(&self) {
        let (first, second) = self.samples.split_at(self.samples.len() / 2);
        let first = first.iter().max().unwrap();
        let second = second.iter().max().unwrap();
        println!("{} samples of memory, at most {first} and {second} KiB", self.samples.len());
        assert!(*second < first * 3 / 2 + 16 * 1024, "memory grows: {:?}", self.samples);
    }
}

#[test]
#[ignore = "slow"]
fn an_overloaded_server_keeps_what_it_acknowledged() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    strongroom.server.stop();
    let file = strongroom.server.directory.join("strongroom.toml");
    let configuration = std::fs::read_to_string(&file).unwrap();
    let limits = format!("{configuration}\n[limits]\nin_flight = {IN_FLIGHT}\n");
    std::fs::write(&file, limits).unwrap();
    strongroom.server.start();

    let (responses, memory, healthy) = flood(&strongroom);
    println!(
        "{:?}, {} accounts, {healthy} times healthy",
        responses.by_status,
        responses.opened.len()
    );
    assert!(responses.other.is_empty(), "{:?}", responses.other);
    assert!(
        responses.without_retry_after.is_empty(),
        "no Retry-After with {:?}",
        responses.without_retry_after
    );
    let took = |status| responses.by_status.get(&status).copied().unwrap_or(0);
    assert!(took(503) + took(429) > REQUESTS / 10, "the server was never overloaded");
    assert!(responses.opened.len() > 100, "it did nothing");
    assert!(healthy > 10, "its health was not checked");
    memory.assert_flat();

    // Afterward the server works as before, and the log has everything that it acknowledged.
    let client = strongroom.staff.initiator();
    let last = text(&client.post("/accounts", &json!({"asset": asset()})).ok(), "id");
    // The read model is behind the log, but complete up to its last account.
    client.wait(&format!("/accounts/{last}"), TIMEOUT, |_| true);
    strongroom.server.stop();
    let missing: Vec<_> = responses.opened.difference(&in_the_log(&strongroom)).cloned().collect();
    assert!(missing.is_empty(), "acknowledged, but not there: {missing:?}");
    strongroom.audit_and_stop();
}

fn asset() -> String {
    Network::LITECOIN_REGTEST.native_asset().to_string()
}

/// Returns the IDs of the accounts in the log, which is verified while it is read.
fn in_the_log(strongroom: &Deployment) -> BTreeSet<String> {
    let mut log = SqliteAudit::open_read_only(strongroom.log_file()).unwrap();
    let head = log.verify_all().unwrap();
    let mut next = Position::FIRST;
    let mut accounts = BTreeSet::new();
    while next <= head.position {
        for record in log.read_from(next, 1000).unwrap() {
            for event in events(&record.payload) {
                accounts.extend(event.stream.strip_prefix("account-").map(str::to_owned));
            }
            next = record.entry.position.next().unwrap();
        }
    }
    accounts
}

/// Sends `REQUESTS` requests from all callers at once, and watches the server meanwhile. Returns
/// the responses, the memory samples and the number of successful health checks.
fn flood(strongroom: &Deployment) -> (ResponseCounts, Memory, usize) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let token_file = &strongroom.staff.institution.initiator.token_file;
    let token = std::fs::read_to_string(token_file).unwrap().trim().to_owned();
    let url = strongroom.staff.url.clone();
    let responses = Arc::new(Mutex::new(ResponseCounts::default()));
    let left = Arc::new(AtomicUsize::new(REQUESTS));
    let done = Arc::new(AtomicBool::new(false));
    let process = strongroom.server.pid();
    runtime.block_on(async {
        let watch = tokio::spawn(watch(url.clone(), process, Arc::clone(&done)));
        let callers = (0..CALLERS).map(|number| {
            let url = url.clone();
            let token = token.clone();
            let left = Arc::clone(&left);
            tokio::spawn(call(url, from(number), token, left, Arc::clone(&responses)))
        });
        for caller in callers.collect::<Vec<_>>() {
            caller.await.unwrap();
        }
        done.store(true, Ordering::Relaxed);
        let (memory, healthy) = watch.await.unwrap();
        let responses = std::mem::take(&mut *responses.lock().unwrap());
        (responses, memory, healthy)
    })
}

/// Each local address serves 100 callers, because the server limits connections per address.
fn from(number: usize) -> IpAddr {
    Ipv4Addr::new(127, 0, 1, u8::try_from(number / 100).unwrap()).into()
}

async fn call(
    url: String,
    from: IpAddr,
    token: String,
    left: Arc<AtomicUsize>,
    responses: Arc<Mutex<ResponseCounts>>,
) {
    let http = reqwest::Client::builder().no_proxy().local_address(from).build().unwrap();
    let take = |left: usize| left.checked_sub(1);
    while let Ok(number) = left.try_update(Ordering::Relaxed, Ordering::Relaxed, take) {
        let request = if number.is_multiple_of(READ_EVERY) {
            http.get(format!("{url}/api/v1/accounts?limit=100"))
        } else {
            http.post(format!("{url}/api/v1/accounts"))
                .header("Idempotency-Key", format!("overload-{number}"))
                .json(&json!({"asset": asset()}))
        };
        let response = request.bearer_auth(&token).send().await;
        let (status, waits, body) = match response {
            Ok(response) => {
                let waits = response.headers().contains_key("retry-after");
                (response.status().as_u16(), waits, response.json::<Value>().await)
            }
            Err(error) => {
                responses.lock().unwrap().other.push(error.to_string());
                continue;
            }
        };
        let mut responses = responses.lock().unwrap();
        *responses.by_status.entry(status).or_default() += 1;
        match (status, body) {
            (200..300, Ok(body)) if body["object"] == "account" => {
                responses.opened.insert(text(&body, "id"));
            }
            (429 | 503, _) if !waits => drop(responses.without_retry_after.insert(status)),
            (200..300, Ok(_)) | (429 | 503, _) => {}
            (status, body) => responses.other.push(format!("{status} {body:?}")),
        }
    }
}

/// Checks the server's health and memory until `done`.
async fn watch(url: String, process: u32, done: Arc<AtomicBool>) -> (Memory, usize) {
    // A new connection for each request, because the server may close an idle one just as the next
    // request is sent.
    let http = reqwest::Client::builder().no_proxy().pool_max_idle_per_host(0).build().unwrap();
    let mut memory = Memory::default();
    let mut healthy = 0;
    while !done.load(Ordering::Relaxed) {
        let response = http.get(format!("{url}/healthz")).send().await.unwrap();
        assert_eq!(response.status().as_u16(), 200, "the health check failed");
        healthy += 1;
        memory.sample(process);
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    (memory, healthy)
}
