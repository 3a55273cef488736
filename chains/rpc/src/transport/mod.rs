//! JSON-RPC or plain JSON over HTTP, with limits for time, size and retries. Ignores redirects and proxy
//! variables, because they could send credentials elsewhere.
//!
//! A node must show that it is on the right chain before any of its responses is used. From a wrong one, worthless coins
//! of a testnet would be credited as real ones.

use crate::{
    endpoint::{Endpoint, Login},
    error::NodeError,
    port::BroadcastOutcome,
};
use backon::{BackoffBuilder as _, ExponentialBuilder};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json, value::RawValue};
use std::{
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::Duration,
};
use strongroom_chains::SignedTx;
use strongroom_domain::Txid;

/// The maximum size of a response, unless a client needs more. A full Bitcoin block with verbosity 2
/// has about 20 MB.
const BODY_LIMIT: usize = 64 * MIB;
pub(crate) const MIB: usize = 1024 * 1024;
const MAX_ATTEMPTS: u32 = 3;
/// An unused connection is closed after this time. It must be short: Bitcoin Core can't shut down while a client keeps
/// an idle connection, by default for up to 30 seconds. And if the node closes the connection first, the response to a
/// submission is lost.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// The pauses between attempts. Jitter keeps the clients of a recovering node from all calling it at once.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(50))
    .with_factor(4.0)
    .with_jitter()
    .without_max_times();
/// Longer messages of nodes are cut to so many characters.
const MESSAGE_LIMIT: usize = 300;

/// Bitcoin Core's `RPC_IN_WARMUP`: the node is still loading its chain.
const IN_WARMUP: i64 = -28;
/// "Limit exceeded" (EIP-1474): a provider's rate limit.
const LIMIT_EXCEEDED: i64 = -32005;

/// An error object of JSON-RPC 1.0 or 2.0.
#[derive(Debug, Deserialize)]
struct Fault {
    code: i64,
    message: String,
}

#[derive(Deserialize)]
struct Reply {
    id: Value,
    result: Option<Box<RawValue>>,
    error: Option<Fault>,
}

/// The form in which a node takes calls.
#[derive(Clone, Copy)]
pub(crate) enum RpcStyle {
    /// With the field `jsonrpc` of requests. Bitcoin Core needs "1.0" for its old form of responses.
    JsonRpc(&'static str),
    /// A method is a path below the node's URL, to which the parameters are posted as a JSON object.
    Post,
    /// A method is a path, and the parameters are in the URL.
    Get,
}

/// A question by which a node shows its chain.
pub(crate) struct ChainIdCheck {
    pub(crate) method: &'static str,
    pub(crate) params: Value,
    /// Takes the part out of the response that must be `expected`.
    pub(crate) read: fn(Value) -> Option<String>,
    pub(crate) expected: String,
}

pub(crate) struct Transport {
    http: reqwest::Client,
    endpoint: Endpoint,
    style: RpcStyle,
    chain_id_checks: Vec<ChainIdCheck>,
    /// Reset by every outage, because another node may respond at the same address afterwards.
    is_chain_checked: AtomicBool,
    next_id: AtomicU64,
    pub(crate) body_limit: usize,
}

impl Transport {
    /// Doesn't connect yet, so that the server can start while its node is down.
    pub(crate) fn new(
        endpoint: Endpoint,
        style: RpcStyle,
        chain_id_checks: Vec<ChainIdCheck>,
    ) -> Result<Self, NodeError> {
        let builder = match endpoint.tls.as_deref() {
            Some(tls) => reqwest::Client::builder().use_preconfigured_tls(tls.clone()),
            None => reqwest::Client::builder(),
        };
        let http = builder
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .connect_timeout(endpoint.time_limit)
            .build()
            .map_err(|error| NodeError::Unavailable {
                node: endpoint.name(),
                reason: format!("no HTTP client: {error}"),
            })?;
        let is_chain_checked = AtomicBool::new(false);
        let next_id = AtomicU64::new(1);
        let body_limit = BODY_LIMIT;
        Ok(Self { http, endpoint, style, chain_id_checks, is_chain_checked, next_id, body_limit })
    }

    /// Calls a method that is safe to repeat. For a result that may be `null`, `T` must be `Option` or `()`.
    pub(crate) async fn request<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
    ) -> Result<T, NodeError> {
        self.check_chain().await?;
        self.call(self.endpoint.time_limit, method, &params, MAX_ATTEMPTS).await
    }

    /// Calls a method that must not be repeated after its response was lost. Without a `limit`, the endpoint's applies.
    pub(crate) async fn request_once<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
        limit: Option<Duration>,
    ) -> Result<T, NodeError> {
        self.check_chain().await?;
        self.call(limit.unwrap_or(self.endpoint.time_limit), method, &params, 1).await
    }

    async fn check_chain(&self) -> Result<(), NodeError> {
        if self.is_chain_checked.load(Ordering::Acquire) {
            return Ok(());
        }
        for ChainIdCheck { method, params, read, expected } in &self.chain_id_checks {
            let response =
                match self.call(self.endpoint.time_limit, method, params, MAX_ATTEMPTS).await {
                    // For example, the node has not loaded the block yet that identifies its network.
                    Err(NodeError::Rejected { message, .. }) => {
                        let reason =
                            format!("it can't show its chain by {method} {params}: {message}");
                        return Err(self.unavailable(reason));
                    }
                    response => response?,
                };
            let actual =
                read(response).ok_or_else(|| self.malformed(method, "it names no chain"))?;
            self.expect_chain(expected, &actual)?;
        }
        self.is_chain_checked.store(true, Ordering::Release);
        Ok(())
    }

    pub(crate) fn expect_chain(&self, expected: &str, actual: &str) -> Result<(), NodeError> {
        if actual == expected {
            return Ok(());
        }
        let node = self.endpoint.name();
        Err(NodeError::WrongChain { node, expected: expected.to_owned(), actual: shorten(actual) })
    }

    /// Makes the next call check the chain again, if this response shows an outage.
    fn note_outage<T>(&self, response: Result<T, NodeError>) -> Result<T, NodeError> {
        if response.as_ref().is_err_and(NodeError::is_unavailable) {
            self.is_chain_checked.store(false, Ordering::Release);
        }
        response
    }

    async fn call<T: DeserializeOwned>(
        &self,
        limit: Duration,
        method: &str,
        params: &Value,
        attempts: u32,
    ) -> Result<T, NodeError> {
        // Each attempt has only a part of the time limit, so that a dead connection leaves time for another one.
        let share = limit / attempts;
        let calling = async {
            for (attempt, pause) in (1..attempts).zip(BACKOFF.build()) {
                match self.call_once(method, params, share).await {
                    Err(error @ NodeError::Unavailable { .. }) => {
                        tracing::debug!(%error, method, attempt, "asking the node again");
                    }
                    response => return response,
                }
                tokio::time::sleep(pause).await;
            }
            self.call_once(method, params, share).await
        };
        let too_slow =
            |_| Err(self.unavailable(format!("no response to {method} within {limit:?}")));
        let raw =
            self.note_outage(tokio::time::timeout(limit, calling).await.unwrap_or_else(too_slow))?;
        let text = raw.as_deref().map_or("null", RawValue::get);
        serde_json::from_str(text).map_err(|error| self.malformed(method, &error.to_string()))
    }

    /// Posts bytes to a path of a REST API. Never repeated. Returns the status and the body of the response.
    pub(crate) async fn post(
        &self,
        method: &str,
        kind: &'static str,
        bytes: Vec<u8>,
    ) -> Result<(u16, Vec<u8>), NodeError> {
        self.check_chain().await?;
        let request = self.http.post(self.path(method)).header("content-type", kind).body(bytes);
        self.note_outage(self.exchange(method, request.timeout(self.endpoint.time_limit)).await)
    }

    /// The address of a method that is a path.
    fn path(&self, method: &str) -> reqwest::Url {
        let mut url = self.endpoint.url.clone();
        url.set_path(&format!("{}/{method}", url.path().trim_end_matches('/')));
        url
    }

    async fn call_once(
        &self,
        method: &str,
        params: &Value,
        limit: Duration,
    ) -> Result<Option<Box<RawValue>>, NodeError> {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let request = match self.style {
            RpcStyle::JsonRpc(version) => {
                let call =
                    json!({ "jsonrpc": version, "id": id, "method": method, "params": params });
                self.http.post(self.endpoint.url.clone()).json(&call)
            }
            RpcStyle::Get => self.http.get(self.path(method)).query(params),
            RpcStyle::Post => self.http.post(self.path(method)).json(params),
        };
        let (status, body) = self.exchange(method, request.timeout(limit)).await?;
        if let RpcStyle::JsonRpc(_) = self.style {
            return self.parse_reply(method, id, status, &body);
        }
        match serde_json::from_slice(&body) {
            Ok(response) if status == 200 => Ok(Some(response)),
            _ if status >= 500 => Err(self.unavailable(format!("it responds with HTTP {status}"))),
            Ok(_) => Err(self.rejected(method, status.into(), &String::from_utf8_lossy(&body))),
            Err(error) => {
                Err(self.malformed(method, &format!("HTTP {status} without JSON: {error}")))
            }
        }
    }

    /// Sends a request. Returns the status and the body of the response.
    async fn exchange(
        &self,
        method: &str,
        mut request: reqwest::RequestBuilder,
    ) -> Result<(u16, Vec<u8>), NodeError> {
        let login = self.endpoint.login().await.map_err(|reason| self.unavailable(reason))?;
        if let Some(Login { user, password }) = login {
            request = if let RpcStyle::JsonRpc(_) = self.style {
                request.basic_auth(user, Some(password.as_str()))
            } else {
                // Services take their key in a header of their own.
                request.header(user, password.as_str())
            };
        }
        let mut response = request.send().await.map_err(|error| self.no_connection(error))?;
        let status = response.status().as_u16();
        match status {
            401 | 403 => {
                return Err(self.unavailable(format!("it refuses our credentials (HTTP {status})")));
            }
            429 | 502 | 503 | 504 => {
                // Our own programs explain the status in a text.
                let is_text = response.headers().get("content-type");
                let is_text =
                    is_text.is_some_and(|kind| kind.as_bytes().starts_with(b"text/plain"));
                let explanation =
                    if is_text { response.chunk().await.ok().flatten() } else { None };
                let explanation =
                    explanation.map(|text| format!(": {}", String::from_utf8_lossy(&text)));
                let explanation = shorten(&explanation.unwrap_or_default());
                return Err(
                    self.unavailable(format!("it responds with HTTP {status}{explanation}"))
                );
            }
            _ => {}
        }
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(|error| self.no_connection(error))? {
            if body.len().saturating_add(chunk.len()) > self.body_limit {
                let reason = format!("it is larger than {} MiB", self.body_limit / MIB);
                return Err(self.malformed(method, &reason));
            }
            body.extend_from_slice(&chunk);
        }
        Ok((status, body))
    }

    /// Parses a response of JSON-RPC. The body matters more than the status, because Bitcoin Core returns errors
    /// with HTTP 404 and 500.
    fn parse_reply(
        &self,
        method: &str,
        id: u64,
        status: u16,
        body: &[u8],
    ) -> Result<Option<Box<RawValue>>, NodeError> {
        let reply: Reply = match serde_json::from_slice(body) {
            Ok(reply) => reply,
            Err(_) if status >= 500 => {
                return Err(self.unavailable(format!("it responds with HTTP {status}")));
            }
            Err(error) => {
                let reason = format!("HTTP {status} without a JSON-RPC response: {error}");
                return Err(self.malformed(method, &reason));
            }
        };
        if let Some(fault) = reply.error {
            return Err(match fault.code {
                IN_WARMUP | LIMIT_EXCEEDED => self.unavailable(shorten(&fault.message)),
                code => self.rejected(method, code, &fault.message),
            });
        }
        if reply.id != id {
            return Err(self.malformed(method, "it responds to another request"));
        }
        Ok(reply.result)
    }

    fn no_connection(&self, error: reqwest::Error) -> NodeError {
        let kind = if error.is_timeout() { "too slow" } else { "no connection" };
        // Removes the URL, which may contain a provider's access key.
        let error = error.without_url();
        let cause = std::iter::successors(std::error::Error::source(&error), |e| e.source()).last();
        self.unavailable(format!("{kind}: {}", cause.unwrap_or(&error)))
    }

    /// Checks by the id in the node's response that it accepted the transaction `meant`.
    pub(crate) fn accepted(
        &self,
        method: &str,
        id: &Txid,
        meant: &SignedTx,
    ) -> Result<BroadcastOutcome, NodeError> {
        if *id == meant.id {
            return Ok(BroadcastOutcome::Accepted);
        }
        let reason = format!("the bytes are transaction {id}, the caller meant {}", meant.id);
        Err(self.malformed(method, &reason))
    }

    pub(crate) fn unavailable(&self, reason: impl Into<String>) -> NodeError {
        NodeError::Unavailable { node: self.endpoint.name(), reason: reason.into() }
    }

    pub(crate) fn malformed(&self, method: &str, reason: &str) -> NodeError {
        let node = self.endpoint.name();
        NodeError::Malformed { node, method: method.to_owned(), reason: shorten(reason) }
    }

    pub(crate) fn rejected(&self, method: &str, code: i64, message: &str) -> NodeError {
        let node = self.endpoint.name();
        NodeError::Rejected { node, method: method.to_owned(), code, message: shorten(message) }
    }
}

/// A node's message, cut to a length that humans read.
pub(crate) fn shorten(foreign: &str) -> String {
    foreign.chars().take(MESSAGE_LIMIT).collect()
}

#[cfg(test)]
mod tests;
