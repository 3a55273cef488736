//! Runs the commands of `docs/start/tutorial.md` and `docs/integrate/sandbox.md` against the
//! sandbox, repeats the tutorial's calls through GraphQL, and tries each of the sandbox's routes.
//!
//! The sandbox is a local deployment for integrators. Its proxy fronts both the custody server and
//! a *mirror*, a read replica that verifies the server's log. A *lie* is a setting that makes the
//! sandbox act like a compromised server.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Instant;

use serde_json::{Value, json};
use strongroom_credentials::approval_key::ApprovalKey;
use strongroom_domain::Network;
use strongroom_harness::browser::{Browser, Window};
use strongroom_harness::prelude::*;
use strongroom_harness::reasons::has_code;
use strongroom_sandbox::deployment::demo::{NETWORKS, requests::InvitationLinks};
use strongroom_sandbox::deployment::{ApiResponse, Binaries, Client};
use strongroom_sandbox::journey::{TIMEOUT, text, unowned_address};
use strongroom_sandbox::regtest::{ports::free_port, serve_json};
use strongroom_secrets::read_secret;
use tempfile::TempDir;

const README: &str = include_str!("../../../README.md");
const TUTORIAL: &str = include_str!("../../../docs/start/tutorial.md");
const GUIDE: &str = include_str!("../../../docs/integrate/sandbox.md");

/// A running sandbox. Dropping it stops the deployment.
struct Sandbox {
    directory: TempDir,
    port: u16,
    token: String,
}

fn run_binary(directory: &Path, arguments: &[&str]) -> Output {
    let mut command = Binaries::built().sandbox();
    command.env("PATH", format!("{}:{}", directory.display(), std::env::var("PATH").unwrap()));
    command.current_dir(directory).args(arguments).output().unwrap()
}

impl Sandbox {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        // Like a container, this sandbox gets no namespaces.
        std::os::unix::fs::symlink("/bin/false", directory.path().join("unshare")).unwrap();
        let port = free_port();
        let output = run_binary(directory.path(), &["--detach", "--port", &port.to_string()]);
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{printed}");
        let environment =
            std::fs::read_to_string(directory.path().join(".strongroom/sandbox.env")).unwrap();
        let token =
            environment.lines().find_map(|line| line.strip_prefix("export TOKEN=")).unwrap();
        Self { directory, port, token: token.to_owned() }
    }

    /// Returns a client that reaches the mirror through the proxy.
    fn api(&self) -> Client {
        self.client("mirror/api.token")
    }

    /// Returns a client that reaches the custody server through the proxy.
    fn custody(&self) -> Client {
        self.client("users/initiator.token")
    }

    fn client(&self, token_file: &str) -> Client {
        let token_file = self.directory.path().join(".strongroom").join(token_file);
        Client::new(&format!("http://localhost:{}", self.port), &token_file)
    }

    fn post_with(&self, token: &str, path: &str, body: &Value) -> ApiResponse {
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let request = http.post(format!("http://localhost:{}{path}", self.port));
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let response = request.bearer_auth(token).json(body).send().await.unwrap();
            ApiResponse::new(response.status().as_u16(), response.json().await.unwrap())
        })
    }

    /// Runs a query or mutation of one field, and returns that field's value.
    fn graphql(&self, token: &str, operation: &str, field: &str) -> Value {
        let query = format!("{operation} {{ result: {field} }}");
        let response = self.post_with(token, "/graphql", &json!({ "query": query })).ok();
        assert!(response["errors"].is_null(), "{query}: {response}");
        response["data"]["result"].clone()
    }

    fn control(&self, name: &str, body: &Value) -> ApiResponse {
        self.post_with(&self.token, &format!("/sandbox/{name}"), body)
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        run_binary(self.directory.path(), &["stop"]);
        // A failed route only refers to this file, which is deleted with the directory.
        if std::thread::panicking() {
            let log =
                std::fs::read_to_string(self.directory.path().join(".strongroom/sandbox.log"));
            eprintln!("sandbox.log:\n{}", log.unwrap_or_default());
        }
    }
}

/// Returns a page's shell blocks, each with the output that the page shows below it.
fn steps(page: &str) -> impl Iterator<Item = (&str, Option<&str>)> {
    page.split("```sh\n").skip(1).map(|rest| {
        let (commands, rest) = rest.split_once("```").unwrap();
        let block = rest.strip_prefix("\n\n```").map(|block| block.split_once('\n').unwrap().1);
        (commands, block.map(|block| block.split_once("```").unwrap().0))
    })
}

/// Masks what differs between runs: IDs, addresses, hashes and timestamps.
fn masked(output: &str) -> String {
    let is_word = |letter: char| letter.is_alphanumeric() || "-:.".contains(letter);
    let words = output.split_inclusive(|letter| !is_word(letter));
    words.map(|word| if word.len() > 20 { "…" } else { word }).collect()
}

/// Runs the tutorial, the sandbox's page and the README's request in one shell, and compares each
/// output with the documented one. Returns the withdrawal's ID and the deposit address.
fn follow_the_guides(sandbox: &Sandbox) -> (String, String) {
    const SEPARATOR: &str = "END-OF-STEP";
    // The first block of each page starts the sandbox.
    let mut all: Vec<_> = steps(TUTORIAL).skip(1).chain(steps(GUIDE).skip(1)).collect();
    all.extend(steps(README.split_once("## A withdrawal through the API").unwrap().1));
    let script = all.iter().flat_map(|(commands, _)| [*commands, "printf ", SEPARATOR, "\n"]);
    let script = script.chain(["printf \"$ID $ADDRESS\""]).collect::<String>();
    let cli = Binaries::built().cli();
    let binaries = Path::new(cli.get_program()).parent().unwrap();
    let path = format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap());
    let mut bash = Command::new("timeout");
    bash.args(["300", "bash", "-euxo", "pipefail", "-c", &script]);
    bash.current_dir(sandbox.directory.path()).env("no_proxy", "localhost").env("PATH", path);
    let output = bash.output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{}{printed}", String::from_utf8_lossy(&output.stderr));

    let outputs: Vec<_> = printed.split(SEPARATOR).collect();
    for ((commands, documented), actual) in all.iter().zip(&outputs) {
        // `curl` exits with 0 on an error response, which matters where no output is documented.
        assert!(!actual.contains("\"/problems/"), "{commands}{actual}");
        if let Some(documented) = documented {
            assert_eq!(masked(actual), masked(documented), "{commands}");
        }
    }
    let (transfer, address) = outputs.last().unwrap().split_once(' ').unwrap();
    (transfer.to_owned(), address.to_owned())
}

fn a_reorg_reverts_a_deposit(sandbox: &Sandbox, asset: &str, address: &str) {
    let (network, _) = asset.split_once('/').unwrap();
    let funded = sandbox.control("fund", &fund(asset, address, "1.5")).ok();
    assert_eq!(funded["state"], "credited");
    sandbox.control("reorg", &json!({ "network": network, "depth": 3 })).ok();
    let reverted = sandbox.api().get("/deposits?state=reverted").ok();
    let mut rows = reverted["data"].as_array().unwrap().iter();
    assert!(rows.any(|row| row["id"] == funded["deposit_id"]), "{reverted}");
}

/// Replays `posting.created` as an exchange would. Sweeps can still add postings, so each account
/// is compared as of the last one that was booked.
fn books_from_postings_match_the_statements(sandbox: &Sandbox) {
    let api = sandbox.api();
    let mut books: BTreeMap<String, (i128, usize)> = BTreeMap::new();
    let mut reversals = 0;
    let mut page = json!({ "has_more": true, "next_cursor": "" });
    while page["has_more"] == true {
        let cursor = text(&page, "next_cursor");
        page = api.get(&format!("/events?type=posting.created&limit=7&cursor={cursor}")).ok();
        for posting in page["data"].as_array().unwrap().iter().map(|event| &event["data"]) {
            let amount = |field| text(posting, field).parse::<i128>().unwrap();
            let (balance, count) = books.entry(text(posting, "account_id")).or_default();
            *balance += amount("received") - amount("paid") - amount("fee");
            *count += 1;
            reversals += usize::from(posting["purpose"] == "reversal");
        }
    }
    assert!(reversals >= 2, "{books:?}");
    for (account, (balance, count)) in books {
        let statement = api.get(&format!("/accounts/{account}/statement?limit=500")).ok();
        assert_eq!(statement["data"][count - 1]["balance"], balance.to_string(), "{statement}");
    }
}

fn the_sandboxs_pages_work_in_a_browser(sandbox: &Sandbox) {
    let browser = Browser::open(Window::DESKTOP);
    let open = |path: &str| browser.goto(&format!("http://localhost:{}{path}", sandbox.port));
    for explorer in ["/sandbox/rest", "/graphql"] {
        open(explorer);
        browser.await_shown("#run").click();
        browser.await_text("#result", "Hot BTC");
    }
    open(&format!("/sandbox#token={}", sandbox.token));
    browser.await_text("#address", "Aurora Capital");
    browser.await_shown("#fund").click();
    browser.await_text("#funded", "credited");
    open("/sandbox/graphql");
    for (query, expected) in [
        ("{ wallets { data { label } } }", "Hot LTC"),
        (
            r#"subscription { events(type: "wallet.updated") { data { ... on Wallet { tier } } } }"#,
            "hot",
        ),
    ] {
        browser.evaluate("document.getElementById('query').value = ''");
        browser.await_shown("#query").write(query);
        browser.await_shown("#run").click();
        browser.await_text("#result", expected);
    }
    browser.await_text("#schema", "bookTransfers");
    browser.close(&[]);
}

fn fund(asset: &str, address: &str, amount: &str) -> Value {
    json!({ "asset": asset, "address": address, "amount_decimal": amount })
}

fn bad_input_is_refused(sandbox: &Sandbox, address: &str) {
    let cases = [
        ("fund", fund("litecoin-regtest/ltc", "rltc1", "1"), "address"),
        ("fund", fund("litecoin-regtest/ltc", address, "1.000000001"), "amount_decimal"),
        ("fund", fund("ethereum-dev/doge", address, "1"), "asset"),
        ("mine", json!({ "network": "ethereum-dev", "blocks": 0 }), "blocks"),
        ("reorg", json!({ "network": "ethereum-dev" }), "depth"),
        ("fees", json!({ "network": "ethereum-dev", "fee_rate": "high" }), "fee_rate"),
        ("batching", json!({ "network": "ethereum-dev", "batch_ms": 1 }), "network"),
        ("settings", json!({ "mining": false }), "mining"),
        ("settings", json!({ "lie": "weather" }), "lie"),
    ];
    for (name, body, field) in cases {
        let response = sandbox.control(name, &body);
        assert_eq!((response.status, &response.body["params"]["field"]), (400, &json!(field)));
        assert_eq!(sandbox.post_with("wrong", &format!("/sandbox/{name}"), &body).status, 401);
    }
    let mainnet = json!({ "network": "bitcoin" });
    assert_eq!(sandbox.control("mine", &mainnet).refused(), "mainnet_refused");
    assert_eq!(sandbox.api().post("/wallets", &mainnet).refused(), "mainnet_refused");
    let query = json!({ "query": r#"mutation { createWallet(network: "ethereum") { id } }"# });
    let response = sandbox.post_with(&sandbox.token, "/graphql", &query).ok();
    assert_eq!(response["errors"][0]["extensions"]["status"], 422, "{response}");
    let assets = sandbox.api().get("/assets").ok();
    let mut networks =
        assets["data"].as_array().unwrap().iter().map(|asset| text(asset, "network"));
    assert!(networks.all(|name| NETWORKS.iter().any(|own| own.name() == name)), "{assets}");
}

fn a_withdrawal_waits_until_the_custodians_sign(sandbox: &Sandbox) {
    let api = sandbox.api();
    let id_of = |path: &str, label: &str| {
        text(api.list::<Value>(path).iter().find(|row| row["label"] == label).unwrap(), "id")
    };
    let order = json!({
        "external_id": "short", "client_id": id_of("/clients", "Nordlys Pension"),
        "wallet_id": id_of("/wallets", "Hot BTC"), "asset": "bitcoin-regtest/btc",
        "amount_decimal": "5", "destination": unowned_address(Network::BITCOIN_REGTEST),
    });
    let path = format!("/transactions/{}", text(&api.post("/transactions", &order).ok(), "id"));
    api.wait("/liquidity", TIMEOUT, |list| list.to_string().contains("hold_offline_session"));
    assert_eq!(api.get(&path).ok()["awaiting_liquidity"], true);
    assert_ne!(sandbox.control("offline-session", &json!({})).ok()["sessions"], 0);
    api.wait(&path, TIMEOUT, |transaction| transaction["state"] == "confirmed");
}

fn a_wallet_waits_while_approvals_are_paused(sandbox: &Sandbox) {
    let api = sandbox.api();
    sandbox.control("settings", &json!({ "auto_approve": false })).ok();
    let created = api.post("/wallets", &json!({ "network": "litecoin-regtest" })).ok();
    assert_eq!(created["state"], "pending_approval");
    let path = format!("/api/v1/approvals/{}", text(&created, "approval_id"));
    for (key, is_quorum) in [("alice", false), ("bot-1", true)] {
        let vote = json!({ "vote": "approve", "key": key });
        assert_eq!(sandbox.post_with("wrong", &path, &vote).status, 401);
        let recorded = sandbox.post_with(&sandbox.token, &path, &vote).ok();
        let is_approved = matches!(recorded["state"].as_str(), Some("approved" | "completed"));
        assert_eq!(is_approved, is_quorum, "{recorded}");
    }
}

fn a_new_wallet_is_returned_as_it_is_once_active(sandbox: &Sandbox) {
    let api = sandbox.api();
    let created = api.post("/wallets", &json!({ "network": "litecoin-regtest" })).ok();
    assert_eq!(created["state"], "active");
    let current = api.get(&format!("/wallets/{}", text(&created, "id"))).ok();
    assert_eq!(text(&created, "updated_at"), text(&current, "updated_at"));
}

fn a_webhook_reaches_this_host(sandbox: &Sandbox, address: &str) {
    let api = sandbox.api();
    let request = json!({ "url": serve_json(|_| json!({})), "events": ["posting.created"] });
    let endpoint = text(&api.post("/webhook-endpoints", &request).ok(), "id");
    sandbox.control("fund", &fund("litecoin-regtest/ltc", address, "1")).ok();
    let path = format!("/webhook-endpoints/{endpoint}/deliveries?state=delivered");
    api.wait(&path, TIMEOUT, |page| page["data"][0]["event_type"] == "posting.created");
}

/// Subscribes to the events of transactions, and reads them until this one is confirmed.
fn a_subscription_reports_the_confirmation(sandbox: &Sandbox, transaction: &Value) {
    let mut stream = TcpStream::connect(("127.0.0.1", sandbox.port)).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut exchange = |sent: &[u8], expected: &str| {
        stream.write_all(sent).unwrap();
        let deadline = Instant::now().checked_add(TIMEOUT).unwrap();
        let mut received = Vec::new();
        while !received.ends_with(expected.as_bytes()) {
            let mut byte = [0];
            let is_read = Instant::now() < deadline && stream.read_exact(&mut byte).is_ok();
            assert!(is_read, "no {expected:?} in {}", String::from_utf8_lossy(&received));
            received.extend(byte);
        }
    };
    let handshake = "GET /graphql HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\n\
        Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n\
        Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\
        Sec-WebSocket-Protocol: graphql-transport-ws\r\n\r\n";
    exchange(handshake.as_bytes(), "\r\n\r\n");
    let init = json!({ "type": "connection_init", "payload": { "token": sandbox.token } });
    exchange(&text_frame(&init), "connection_ack");
    let query = r#"subscription { events(type: "transaction.updated") { data { ... on Transaction { id state } } } }"#;
    let subscribe = json!({ "id": "1", "type": "subscribe", "payload": { "query": query } });
    exchange(&text_frame(&subscribe), &format!(r#""id":{transaction},"state":"confirmed""#));
}

/// Encodes a message of at most 256 bytes as a WebSocket frame.
fn text_frame(message: &Value) -> Vec<u8> {
    // Padding makes the 16-bit length the minimal encoding, and a mask of zeros changes nothing
    // (RFC 6455, section 5.2).
    let payload = format!("{:256}", message.to_string());
    let head: &[u8] = &[0x81, 0xfe, 1, 0, 0, 0, 0, 0];
    [head, payload.as_bytes()].concat()
}

/// Makes the guide's five calls through GraphQL, and follows the withdrawal with a subscription.
fn the_five_calls_work_through_graphql(sandbox: &Sandbox) {
    let api = sandbox.api();
    let mutate = |field: &str| sandbox.graphql(&sandbox.token, "mutation", field);
    let client = &mutate(r#"createClient(externalId: "user-18") { id }"#)["id"];

    let created = mutate(r#"createWallet(network: "litecoin-regtest") { id }"#);
    let wallet = &created["id"];
    // The proxy delays only REST's response until the wallet is active.
    let path = format!("/wallets/{}", text(&created, "id"));
    api.wait(&path, TIMEOUT, |shown| shown["state"] == "active");

    let given = mutate(&format!("createAddress(id: {wallet}, clientId: {client}) {{ address }}"));
    sandbox.control("fund", &fund("litecoin-regtest/ltc", &text(&given, "address"), "2")).ok();

    let order = mutate(&format!(
        r#"createTransaction(externalId: "w-2", clientId: {client}, walletId: {wallet},
            asset: "litecoin-regtest/ltc", amountDecimal: "0.5", autoSign: false,
            destination: "rltc1qk7k4varheqm4d24e54pt90sy7a7m4cj3vussup")
            {{ id }}"#
    ));
    let path = format!("/transactions/{}", text(&order, "id"));
    let screened = api.wait(&path, TIMEOUT, |shown| shown["state"] == "pending_approval");
    let released = mutate(&format!("signTransaction(id: {}) {{ state }}", order["id"]));
    assert_eq!(released["state"], "pending_approval");
    alice_approves_through_graphql(sandbox, &screened["approval_id"]);

    a_subscription_reports_the_confirmation(sandbox, &order["id"]);
    api.wait(&path, TIMEOUT, |shown| shown["state"] == "confirmed");
}

/// Signs with Alice's key files, because the proxy signs only votes that arrive over REST.
fn alice_approves_through_graphql(sandbox: &Sandbox, proposal: &Value) {
    let users = sandbox.directory.path().join(".strongroom/users");
    let token = std::fs::read_to_string(users.join("alice.token")).unwrap();
    let passphrase = read_secret(&users.join("alice.passphrase")).unwrap();
    let key = ApprovalKey::open(&users.join("alice.key"), &passphrase).unwrap();
    let field = format!("approvalMessage(id: {proposal}) {{ message }}");
    let message = text(&sandbox.graphql(token.trim(), "query", &field), "message");
    let (public_key, signature) = (json!(key.public_key()), json!(key.sign(&message)));
    let field = format!(
        "castVote(id: {proposal}, vote: approve, key: {public_key}, signature: {signature}) {{ votes {{ key vote }} }}"
    );
    let approval = sandbox.graphql(token.trim(), "mutation", &field);
    let own = json!({ "key": public_key, "vote": "approve" });
    assert!(approval["votes"].as_array().unwrap().contains(&own), "{approval}");
}

fn lie(sandbox: &Sandbox, name: &str) {
    assert_eq!(sandbox.control("settings", &json!({ "lie": name })).ok()["lie"], name);
}

/// Checks that each forged log reaches the check that it is meant to test. `examples/exchange`'s
/// tests cover what an integration makes of the lies.
fn forged_logs_fail_for_the_right_reason(sandbox: &Sandbox, address: &str) {
    for (name, problem) in [
        ("amount", "don't match its checkpoint"),
        ("hidden_entry", "isn't witnessed"),
        ("invented_entry", "isn't witnessed"),
        ("fork", "serves a history without"),
    ] {
        lie(sandbox, name);
        sandbox.custody().post("/clients", &json!({ "external_id": name })).ok();
        if name == "amount" {
            sandbox.control("fund", &fund("litecoin-regtest/ltc", address, "1")).ok();
        }
        let shows = |status: &Value| status["problem"].to_string().contains(problem);
        sandbox.api().wait("/mirror", TIMEOUT, shows);
    }
    lie(sandbox, "none");
}

/// The server must really claim the false confirmation and the false failure.
fn false_outcomes_lack_attestations(sandbox: &Sandbox) {
    let api = sandbox.api();
    lie(sandbox, "confirmation");
    let [litecoin, ether] = [Network::LITECOIN_REGTEST, Network::ETHEREUM_DEV].map(|network| {
        let asset = network.native_asset();
        let deposits = api.get(&format!("/deposits?asset={asset}&state=credited&order=desc")).ok();
        let deposit = &deposits["data"][0];
        let order = json!({
            "external_id": network, "account_id": deposit["account_id"], "asset": asset,
            "wallet_id": deposit["wallet_id"], "amount_decimal": "0.1",
            "destination": unowned_address(network),
        });
        format!("/transactions/{}", text(&api.post("/transactions", &order).ok(), "id"))
    });
    for path in [&litecoin, &ether] {
        let shown = api.wait(path, TIMEOUT, |shown| has_code(shown, "awaiting_observers"));
        assert_eq!(shown["state"], "broadcast");
        assert_eq!(shown["attestations"], 0);
    }
    lie(sandbox, "none");
    for path in [litecoin, ether] {
        api.wait(&path, TIMEOUT, |shown| {
            shown["state"] == "confirmed" && shown["attestations"] != 0
        });
    }
}

#[test]
fn the_documented_commands_and_every_sandbox_route_work() {
    let sandbox = Sandbox::start();
    let api = sandbox.api();
    let (transfer, address) = follow_the_guides(&sandbox);
    assert_eq!(api.get(&format!("/transactions/{transfer}")).ok()["state"], "confirmed");
    the_five_calls_work_through_graphql(&sandbox);
    a_new_wallet_is_returned_as_it_is_once_active(&sandbox);
    a_webhook_reaches_this_host(&sandbox, &address);
    forged_logs_fail_for_the_right_reason(&sandbox, &address);
    false_outcomes_lack_attestations(&sandbox);

    sandbox.control("settings", &json!({ "auto_mine": false })).ok();
    for network in ["litecoin-regtest", "ethereum-dev"] {
        sandbox.control("fees", &json!({ "network": network, "fee_rate": 1 })).ok();
        sandbox.control("mine", &json!({ "network": network })).ok();
    }
    a_reorg_reverts_a_deposit(&sandbox, "litecoin-regtest/ltc", &address);
    let tokens = api.get("/deposits?asset=ethereum-dev/usdx").ok();
    a_reorg_reverts_a_deposit(&sandbox, "ethereum-dev/usdx", &text(&tokens["data"][0], "address"));
    books_from_postings_match_the_statements(&sandbox);
    bad_input_is_refused(&sandbox, &address);
    a_wallet_waits_while_approvals_are_paused(&sandbox);

    let links: InvitationLinks = sandbox.control("invite", &json!({})).parse();
    assert!(links.approval_url.contains("/enroll#"));
    assert!(sandbox.custody().page("/sign-in").contains("<html"));
    the_sandboxs_pages_work_in_a_browser(&sandbox);
    // None of this has disturbed the set-up in the background, and a scenario undoes the settings.
    let played = run_binary(sandbox.directory.path(), &["demo", "cold-withdrawal"]);
    assert!(played.status.success(), "{played:?}");
    assert!(String::from_utf8(played.stdout).unwrap().contains("SIMULATED AIR GAP"));
    a_withdrawal_waits_until_the_custodians_sign(&sandbox);
}
