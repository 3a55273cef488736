//! Runs the commands of `docs/integrate/sandbox.md` against the sandbox, repeats its five calls through GraphQL, and
//! tries each of its routes.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Instant;

use serde_json::{Value, json};
use strongroom_credentials::approval_key::ApprovalKey;
use strongroom_sandbox::deployment::{ApiResponse, Client};
use strongroom_sandbox::journey::{TIMEOUT, text};
use strongroom_sandbox::regtest::ports::free_port;
use strongroom_secrets::read_secret;
use tempfile::TempDir;

const GUIDE: &str = include_str!("../../docs/integrate/sandbox.md");

/// A running sandbox. Dropping it stops the deployment.
struct Sandbox {
    directory: TempDir,
    port: u16,
    token: String,
}

fn run_binary(directory: &Path, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_strongroom-sandbox"));
    command.current_dir(directory).args(arguments).output().unwrap()
}

impl Sandbox {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let port = free_port();
        let output = run_binary(directory.path(), &["--detach", "--port", &port.to_string()]);
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{printed}");
        let token = printed.lines().find_map(|line| line.strip_prefix("export TOKEN=")).unwrap();
        Self { directory, port, token: token.to_owned() }
    }

    /// Returns a client that reaches the API through the proxy.
    fn api(&self) -> Client {
        let token_file = self.directory.path().join(".strongroom/users/initiator.token");
        Client::new(&format!("http://localhost:{}", self.port), &token_file)
    }

    fn post_with(&self, token: &str, path: &str, body: &Value) -> ApiResponse {
        let http = reqwest::Client::builder().no_proxy().build().unwrap();
        let request = http.post(format!("http://localhost:{}{path}", self.port));
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let response = request.bearer_auth(token).json(body).send().await.unwrap();
            ApiResponse { status: response.status().as_u16(), body: response.json().await.unwrap() }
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
    }
}

/// Runs every shell block but the first, which starts the sandbox. Returns the withdrawal's ID and the deposit address.
fn follow_the_guide(sandbox: &Sandbox) -> (String, String) {
    let blocks = GUIDE.split("```sh\n").skip(2).map(|rest| rest.split_once("```").unwrap().0);
    let script = blocks.chain(["echo; echo $ID $ADDRESS"]).collect::<String>();
    let mut bash = Command::new("timeout");
    bash.args(["300", "bash"]);
    bash.current_dir(sandbox.directory.path()).env("no_proxy", "localhost");
    let output = bash.args(["-euxo", "pipefail", "-c", &script]).output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{}{printed}", String::from_utf8_lossy(&output.stderr));
    let (transfer, address) = printed.lines().next_back().unwrap().split_once(' ').unwrap();
    (transfer.to_owned(), address.to_owned())
}

fn a_reorg_reverts_a_deposit(sandbox: &Sandbox, asset: &str, address: &str) {
    let (network, _) = asset.split_once('/').unwrap();
    let funded = sandbox.control("fund", &fund(asset, address, "1.5")).ok();
    assert_eq!(funded["state"], "credited");
    sandbox.control("reorg", &json!({ "network": network, "depth": 3 })).ok();
    let reverted = sandbox.api().get("/deposits?state=reverted").ok();
    let mut rows = reverted["data"].as_array().unwrap().iter();
    assert!(rows.any(|row| row["deposit"] == funded["deposit_id"]), "{reverted}");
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
        ("settings", json!({ "mining": false }), "mining"),
    ];
    for (name, body, field) in cases {
        let response = sandbox.control(name, &body);
        assert_eq!((response.status, &response.body["params"]["field"]), (422, &json!(field)));
        assert_eq!(sandbox.post_with("wrong", &format!("/sandbox/{name}"), &body).status, 401);
    }
    let mainnet = json!({ "network": "bitcoin" });
    assert_eq!(sandbox.control("mine", &mainnet).refused(), "mainnet_refused");
    assert_eq!(sandbox.api().post("/wallets", &mainnet).refused(), "mainnet_refused");
}

fn a_wallet_waits_while_approvals_are_paused(sandbox: &Sandbox) {
    let api = sandbox.api();
    sandbox.control("settings", &json!({ "auto_approve": false })).ok();
    let created = api.post("/wallets", &json!({ "network": "litecoin-regtest" })).ok();
    let path = format!("/api/v1/approvals/{}", text(&created, "proposal"));
    for (key, is_quorum) in [("alice", false), ("bob", true)] {
        let vote = json!({ "vote": "approve", "key": key });
        assert_eq!(sandbox.post_with("wrong", &path, &vote).status, 401);
        let recorded = sandbox.post_with(&sandbox.token, &path, &vote).ok();
        assert_eq!(recorded["quorum_reached"], is_quorum);
    }
}

/// Subscribes to the entries after `position`, and reads them until one has an event of this type.
fn a_subscription_delivers(sandbox: &Sandbox, position: &Value, event_type: &str) {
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
    let query = format!("subscription {{ events(after: {position}) {{ payload }} }}");
    let subscribe = json!({ "id": "1", "type": "subscribe", "payload": { "query": query } });
    exchange(&text_frame(&subscribe), event_type);
}

/// Encodes a message of at most 256 bytes as a WebSocket frame.
fn text_frame(message: &Value) -> Vec<u8> {
    // Padding makes the 16-bit length the minimal encoding, and a mask of zeros changes nothing (RFC 6455, section 5.2).
    let payload = format!("{:256}", message.to_string());
    let head: &[u8] = &[0x81, 0xfe, 1, 0, 0, 0, 0, 0];
    [head, payload.as_bytes()].concat()
}

/// Makes the guide's five calls through GraphQL, and follows the withdrawal with a subscription.
fn the_five_calls_work_through_graphql(sandbox: &Sandbox) {
    let api = sandbox.api();
    let mutate = |field: &str| sandbox.graphql(&sandbox.token, "mutation", field);
    let client = &mutate(r#"createClient(externalId: "user-18") { client }"#)["client"];

    let created = mutate(r#"createWallet(network: "litecoin-regtest") { wallet }"#);
    let wallet = &created["wallet"];
    // The proxy delays only REST's response until the wallet is active.
    let path = format!("/wallets/{}", text(&created, "wallet"));
    api.wait(&path, TIMEOUT, |details| details["wallet"]["state"] == "active");

    let given = mutate(&format!("deriveAddress(id: {wallet}, clientId: {client}) {{ address }}"));
    sandbox.control("fund", &fund("litecoin-regtest/ltc", &text(&given, "address"), "2")).ok();

    let order = mutate(&format!(
        r#"requestTransfer(externalId: "w-2", clientId: {client}, walletId: {wallet},
            asset: "litecoin-regtest/ltc", amountDecimal: "0.5", autoSign: false,
            destination: "rltc1qk7k4varheqm4d24e54pt90sy7a7m4cj3vussup")
            {{ transaction proposal position }}"#
    ));
    let released = mutate(&format!("signTransfer(id: {}) {{ state }}", order["transaction"]));
    assert_eq!(released["state"], "awaiting_approval");
    alice_approves_through_graphql(sandbox, &order["proposal"]);

    a_subscription_delivers(sandbox, &order["position"], "transfer.confirmed");
    let path = format!("/transactions/{}", text(&order, "transaction"));
    api.wait(&path, TIMEOUT, |details| details["transaction"]["state"] == "confirmed");
}

/// Signs with Alice's key files, because the proxy signs only votes that arrive over REST.
fn alice_approves_through_graphql(sandbox: &Sandbox, proposal: &Value) {
    let users = sandbox.directory.path().join(".strongroom/users");
    let token = std::fs::read_to_string(users.join("approver-1.token")).unwrap();
    let passphrase = read_secret(&users.join("approver-1.passphrase")).unwrap();
    let key = ApprovalKey::open(&users.join("approver-1.key"), &passphrase).unwrap();
    let field = format!("proposal(proposal: {proposal}) {{ approvalMessage }}");
    let message = text(&sandbox.graphql(token.trim(), "query", &field), "approvalMessage");
    let (public_key, signature) = (json!(key.public_key()), json!(key.sign(&message)));
    let field = format!(
        r#"castVote(proposal: {proposal}, vote: "approve", key: {public_key}, signature: {signature}) {{ vote }}"#
    );
    assert_eq!(sandbox.graphql(token.trim(), "mutation", &field)["vote"], "approve");
}

#[test]
fn the_documented_commands_and_every_sandbox_route_work() {
    let sandbox = Sandbox::start();
    let api = sandbox.api();
    let (transfer, address) = follow_the_guide(&sandbox);
    let details = api.get(&format!("/transactions/{transfer}")).ok();
    assert_eq!(details["transaction"]["state"], "confirmed");
    the_five_calls_work_through_graphql(&sandbox);

    sandbox.control("settings", &json!({ "auto_mine": false })).ok();
    for network in ["litecoin-regtest", "ethereum-dev"] {
        sandbox.control("fees", &json!({ "network": network, "fee_rate": 1 })).ok();
        sandbox.control("mine", &json!({ "network": network })).ok();
    }
    a_reorg_reverts_a_deposit(&sandbox, "litecoin-regtest/ltc", &address);
    let tokens = api.get("/deposits?asset=ethereum-dev/usdx").ok();
    a_reorg_reverts_a_deposit(&sandbox, "ethereum-dev/usdx", &text(&tokens["data"][0], "address"));
    bad_input_is_refused(&sandbox, &address);
    a_wallet_waits_while_approvals_are_paused(&sandbox);

    assert!(text(&sandbox.control("invite", &json!({})).ok(), "url").contains("/enroll#"));
    assert!(api.page("/sign-in").contains("<html"));
    assert!(api.page("/sandbox/graphql").contains("GraphQL explorer"));
}
