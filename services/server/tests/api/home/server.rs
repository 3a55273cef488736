//! A running server, and a client that sends requests with a user's token.

use std::{net::SocketAddr, path::Path, sync::Arc};

use ed25519_dalek::Signer as _;
use reqwest::Method;
use serde_json::{Value, json};
use strongroom_api::{config::Config, sign_in::Clock};
use strongroom_domain::{AccountId, Address, Bytes, UserId, WalletId};
use strongroom_follower::{Client, Identity};
use strongroom_server::{Monitor, ServeError, Server};
use tokio::sync::oneshot;

use super::{ServerHome, initialization::approval_key, seeded, template};

/// A server in the test's process.
pub(crate) struct Running {
    pub(crate) url: String,
    pub(crate) monitor: SocketAddr,
    stop: oneshot::Sender<()>,
    end: oneshot::Receiver<Result<(), ServeError>>,
    client: reqwest::Client,
}

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct ApiResponse {
    pub(crate) status: u16,
    pub(crate) kind: String,
    pub(crate) retry_after: Option<String>,
    pub(crate) body: Value,
}

/// A response that isn't JSON.
pub(crate) struct Raw {
    pub(crate) status: u16,
    pub(crate) kind: String,
    pub(crate) cache: String,
    pub(crate) bytes: Vec<u8>,
}

impl Raw {
    pub(crate) fn text(self) -> String {
        String::from_utf8(self.bytes).unwrap()
    }
}

impl ApiResponse {
    /// Asserts that this is a problem document of this type.
    pub(crate) fn is_problem(&self, status: u16, kind: &str) {
        assert_eq!(self.status, status, "{}", self.body);
        assert_eq!(self.kind, "application/problem+json");
        assert_eq!(self.body["type"], format!("/problems/{kind}"), "{}", self.body);
        assert_eq!(self.body["status"], status);
        assert!(!self.body["detail"].as_str().unwrap().is_empty());
        assert_eq!(self.body["code"], kind.trim_start_matches("refused/").replace('-', "_"));
        assert!(self.body["params"].is_object(), "{}", self.body);
    }

    /// Asserts that this is a 400 that names the field.
    pub(crate) fn is_invalid_field(&self, field: &str) {
        self.is_problem(400, "malformed");
        assert_eq!(self.body["params"]["field"], field, "{}", self.body);
    }

    pub(crate) fn text(&self, field: &str) -> String {
        self.body[field].as_str().unwrap_or_else(|| panic!("no {field}: {}", self.body)).to_owned()
    }
}

impl Running {
    pub(crate) async fn start(config: &Path) -> Self {
        Self::start_at(config, Clock::system()).await
    }

    /// Starts a server with a custom clock for sessions, codes and signed requests.
    pub(crate) async fn start_at(config: &Path, clock: Clock) -> Self {
        let mut config = Config::read(config).unwrap();
        config.monitor = Some(SocketAddr::from(([127, 0, 0, 1], 0)));
        let (stop, shutdown) = oneshot::channel();
        let (listens, addresses) = oneshot::channel();
        let (ended, end) = oneshot::channel();
        // A dedicated runtime, so that all of the server's tasks end with it.
        std::thread::spawn(move || {
            let mut runtime = tokio::runtime::Builder::new_multi_thread();
            let runtime = runtime.worker_threads(2).enable_all().build().unwrap();
            let result = runtime.block_on(async {
                let sealer = Arc::clone(&template().sealer);
                let monitor = Monitor::listen(&config).await.unwrap();
                let server = Server::open_with_clock(config, sealer, clock).await.unwrap();
                monitor.show(&server);
                listens.send([server.address(), monitor.address().unwrap()]).unwrap();
                let shutdown = async {
                    let _ = shutdown.await;
                };
                server.run(shutdown).await
            });
            drop(runtime);
            ended.send(result).unwrap();
        });
        let [address, monitor] = addresses.await.unwrap();
        let url = format!("http://{address}");
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        Self { url, monitor, stop, end, client }
    }

    pub(crate) async fn metrics(&self) -> String {
        let request = self.client.get(format!("http://{}/metrics", self.monitor));
        request.send().await.unwrap().error_for_status().unwrap().text().await.unwrap()
    }

    pub(crate) async fn stop(self) {
        drop(self.stop);
        self.end.await.unwrap().unwrap();
    }

    /// Waits until it stops by itself, and returns the reason.
    pub(crate) async fn stopped(self) -> ServeError {
        let Self { end, stop, .. } = self;
        let reason = end.await.unwrap().unwrap_err();
        drop(stop);
        reason
    }

    /// The origin that service accounts must sign.
    pub(crate) fn origin(&self) -> String {
        self.url.replace("127.0.0.1", "localhost")
    }

    /// Returns a client for a service account, which signs with the key of `seed`.
    pub(crate) fn service_account(&self, id: UserId, seed: u8) -> Client {
        let sign = move |text: &str| {
            let signature = seeded(seed).sign(text.as_bytes());
            Bytes(signature.to_bytes().to_vec())
        };
        Client::new(&self.origin(), Identity::ServiceAccount { id, sign: Arc::new(sign) }).unwrap()
    }

    /// Sends a request unchanged.
    pub(crate) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<reqwest::Body>,
    ) -> ApiResponse {
        let method = Method::from_bytes(method.as_bytes()).unwrap();
        let mut request = self.client.request(method, format!("{}{path}", self.url)).body(body);
        for (name, value) in headers {
            request = request.header(*name, value.as_bytes());
        }
        let response = request.send().await.unwrap();
        let header = |name: &str| {
            response.headers().get(name).map(|value| value.to_str().unwrap().to_owned())
        };
        let kind = header("content-type").unwrap_or_default();
        let retry_after = header("retry-after");
        let request_id = header("request-id").unwrap();
        let status = response.status().as_u16();
        let text = response.text().await.unwrap();
        let mut body = serde_json::from_str(&text).unwrap_or(Value::String(text));
        // The ID is checked and removed here, so that tests can compare two problems.
        if let Some(problem) = body.as_object_mut().filter(|_| kind == "application/problem+json") {
            assert_eq!(problem.remove("request_id"), Some(Value::String(request_id)));
        }
        ApiResponse { status, kind, retry_after, body }
    }

    /// Returns a response that isn't JSON: status, content type, cache control and bytes.
    pub(crate) async fn raw(&self, path: &str, token: Option<&str>) -> Raw {
        let mut request = self.client.get(format!("{}{path}", self.url));
        if let Some(token) = token {
            request = request.bearer_auth(token);
        }
        let response = request.send().await.unwrap();
        let header = |name: &str| {
            let value = response.headers().get(name);
            value.map_or("", |value| value.to_str().unwrap()).to_owned()
        };
        let kind = header("content-type");
        let cache = header("cache-control");
        let status = response.status().as_u16();
        Raw { status, kind, cache, bytes: response.bytes().await.unwrap().to_vec() }
    }

    pub(crate) async fn get(&self, token: &str, path: &str) -> ApiResponse {
        let bearer = format!("Bearer {token}");
        self.send("GET", &format!("/api/v1{path}"), &[("authorization", &bearer)], "").await
    }

    /// Sends a `POST`. `key` is the `Idempotency-Key`.
    pub(crate) async fn post(
        &self,
        token: &str,
        path: &str,
        key: &str,
        body: &Value,
    ) -> ApiResponse {
        let bearer = format!("Bearer {token}");
        let headers = [("authorization", bearer.as_str()), ("idempotency-key", key)];
        self.send("POST", &format!("/api/v1{path}"), &headers, body.to_string()).await
    }

    pub(crate) async fn graphql(&self, token: &str, query: &str) -> Value {
        let bearer = format!("Bearer {token}");
        let body = json!({ "query": query }).to_string();
        let headers = [("authorization", bearer.as_str())];
        self.send("POST", "/graphql", &headers, body).await.body
    }

    /// Returns the request body with an approver's signed approval.
    pub(crate) async fn signed(&self, home: &ServerHome, name: &str, proposal: &str) -> Value {
        let shown = self.get(&home.token(name), &format!("/approvals/{proposal}/message")).await;
        let key = approval_key(name);
        let signature = key.sign(shown.text("message").as_bytes());
        json!({
            "vote": "approve",
            "key": hex::encode(key.verifying_key().to_bytes()),
            "signature": hex::encode(signature.to_bytes()),
        })
    }

    /// Casts Bob's or Cyd's approving vote, and returns the approval request.
    pub(crate) async fn approve(&self, home: &ServerHome, name: &str, proposal: &str) -> Value {
        let vote = self.signed(home, name, proposal).await;
        let path = format!("/approvals/{proposal}");
        let response = self.post(&home.token(name), &path, proposal, &vote).await;
        assert_eq!(response.status, 200, "{response:?}");
        response.body
    }

    /// Has Bob and Cyd approve.
    pub(crate) async fn reach_quorum(&self, home: &ServerHome, proposal: &str) {
        for name in ["bob", "cyd"] {
            self.approve(home, name, proposal).await;
        }
    }

    /// Creates a client, which causes exactly one event, and returns it.
    pub(crate) async fn create_client(&self, home: &ServerHome, external_id: &str) -> Value {
        let body = json!({ "external_id": external_id });
        let response = self.post(&home.token("ian"), "/clients", external_id, &body).await;
        assert_eq!(response.body["object"], "client", "{response:?}");
        response.body
    }

    /// Returns the first page of a list.
    pub(crate) async fn list(&self, token: &str, path: &str) -> Vec<Value> {
        let page = self.get(token, path).await;
        page.body["data"].as_array().unwrap_or_else(|| panic!("{path}: {page:?}")).clone()
    }
}

/// Returns a withdrawal from the template's account. The amount is in litoshi, and the max fee is
/// 10,000.
pub(crate) fn payment(
    account: AccountId,
    wallet: WalletId,
    amount: u64,
    destination: &Address,
) -> Value {
    json!({
        "external_id": uuid::Uuid::now_v7().to_string(),
        "account_id": account, "wallet_id": wallet, "asset": "litecoin-regtest/ltc",
        "amount": amount.to_string(), "destination": destination, "max_fee": "10000",
    })
}
