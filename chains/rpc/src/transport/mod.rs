//! The HTTP transport shared by all node clients: JSON-RPC or REST, with timeouts, a response size
//! limit and retries. It ignores redirects and proxy environment variables, which could send
//! credentials elsewhere.
//!
//! Before any response is used, the node must pass a [`ChainIdCheck`]. Otherwise a misconfigured
//! node could get worthless testnet deposits credited as real ones.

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

/// The default response size limit. A full Bitcoin block at verbosity 2 is about 20 MB.
const BODY_LIMIT: usize = 64 * MIB;
pub(crate) const MIB: usize = 1024 * 1024;
const MAX_ATTEMPTS: u32 = 3;
/// How long an idle connection is kept. It must be short: an idle connection delays Bitcoin Core's
/// shutdown, by default for up to 30 seconds. And if the node closes the connection first, the
/// response to a broadcast is lost.
const IDLE_TIMEOUT: Duration = Duration::from_secs(1);
/// The pauses between attempts. Jitter keeps the clients of a recovering node from all calling it at once.
const BACKOFF: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(50))
    .with_factor(4.0)
    .with_jitter()
    .without_max_times();
/// Messages from nodes are truncated to this many characters.
const MESSAGE_LIMIT: usize = 300;

/// Bitcoin Core's `RPC_IN_WARMUP`: the node is still loading its chain.
const IN_WARMUP: i64 = -28;
/// "Limit exceeded" (EIP-1474): a provider's rate limit.
const LIMIT_EXCEEDED: i64 = -32005;

/// A JSON-RPC 1.0 or 2.0 error object.
#[derive(Debug, Deserialize)]
struct RpcErrorObject {
    code: i64,
    message: String,
}

#[derive(Deserialize)]
struct Reply {
    id: Value,
    result: Option<Box<RawValue>>,
    error: Option<RpcErrorObject>,
}

/// How calls are encoded as HTTP requests.
#[derive(Clone, Copy)]
pub(crate) enum RpcStyle {
    /// JSON-RPC with this `jsonrpc` version. Bitcoin Core needs "1.0" for its legacy response
    /// format.
    JsonRpc(&'static str),
    /// The method is a path under the node's URL, and the parameters are posted as a JSON object.
    Post,
    /// The method is a path under the node's URL, and the parameters are the query string.
    Get,
}

/// A call whose response identifies the node's network, such as its genesis hash or chain ID.
pub(crate) struct ChainIdCheck {
    pub(crate) method: &'static str,
    pub(crate) params: Value,
    /// Extracts from the response the value that must equal `expected`.
    pub(crate) read: fn(Value) -> Option<String>,
    pub(crate) expected: String,
}

/// An HTTP client for one node.
pub(crate) struct Transport {
    http: reqwest::Client,
    endpoint: Endpoint,
    style: RpcStyle,
    chain_id_checks: Vec<ChainIdCheck>,
    /// Reset by every outage, because a different node may respond at the same address afterward.
    is_chain_checked: AtomicBool,
    next_id: AtomicU64,
    /// The maximum response size in bytes.
    pub(crate) body_limit: usize,
}

impl Transport {
    /// Creates the transport without connecting, so that the server can start while the node is
    /// down.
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

    /// Calls an idempotent method, retrying while the node is unavailable. If the result may be
    /// `null`, `T` must be an `Option` or `()`.
    pub(crate) async fn request<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
    ) -> Result<T, NodeError> {
        self.check_chain().await?;
        self.call(self.endpoint.time_limit, method, &params, MAX_ATTEMPTS).await
    }

    /// Calls a method without retrying, for calls that must not be repeated after a lost response.
    /// `limit` overrides the endpoint's timeout.
    pub(crate) async fn request_once<T: DeserializeOwned>(
        &self,
        method: &str,
        params: Value,
        limit: Option<Duration>,
    ) -> Result<T, NodeError> {
        self.check_chain().await?;
        self.call(limit.unwrap_or(self.endpoint.time_limit), method, &params, 1).await
    }

    /// Runs the chain ID checks, unless they have passed since the last outage.
    async fn check_chain(&self) -> Result<(), NodeError> {
        if self.is_chain_checked.load(Ordering::Acquire) {
            return Ok(());
        }
        for ChainIdCheck { method, params, read, expected } in &self.chain_id_checks {
            let response =
                match self.call(self.endpoint.time_limit, method, params, MAX_ATTEMPTS).await {
                    // For example, the node hasn't yet synced the block that identifies its
                    // network.
                    Err(NodeError::Rejected { message, .. }) => {
                        let reason =
                            format!("cannot verify its chain with {method} {params}: {message}");
                        return Err(self.unavailable(reason));
                    }
                    response => response?,
                };
            let actual =
                read(response).ok_or_else(|| self.malformed(method, "it contains no chain ID"))?;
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

    /// Forces a new chain ID check before the next call if this result indicates an outage.
    fn recheck_on_outage<T>(&self, response: Result<T, NodeError>) -> Result<T, NodeError> {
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
        // Each attempt gets only a share of the timeout, so that a dead connection leaves time for
        // a retry.
        let share = limit / attempts;
        let calling = async {
            for (attempt, pause) in (1..attempts).zip(BACKOFF.build()) {
                match self.call_once(method, params, share).await {
                    Err(error @ NodeError::Unavailable { .. }) => {
                        tracing::debug!(%error, method, attempt, "retrying the node request");
                    }
                    response => return response,
                }
                tokio::time::sleep(pause).await;
            }
            self.call_once(method, params, share).await
        };
        let too_slow =
            |_| Err(self.unavailable(format!("no response to {method} within {limit:?}")));
        let raw = self.recheck_on_outage(
            tokio::time::timeout(limit, calling).await.unwrap_or_else(too_slow),
        )?;
        let text = raw.as_deref().map_or("null", RawValue::get);
        serde_json::from_str(text).map_err(|error| self.malformed(method, &error.to_string()))
    }

    /// Posts raw bytes with the content type `kind` to a REST path, without retrying. Returns the
    /// HTTP status and the response body.
    pub(crate) async fn post(
        &self,
        method: &str,
        kind: &'static str,
        bytes: Vec<u8>,
    ) -> Result<(u16, Vec<u8>), NodeError> {
        self.check_chain().await?;
        let request = self.http.post(self.path(method)).header("content-type", kind).body(bytes);
        self.recheck_on_outage(
            self.exchange(method, request.timeout(self.endpoint.time_limit)).await,
        )
    }

    /// Returns the URL of a REST method.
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

    /// Authenticates and sends a request. Returns the HTTP status and the size-limited response
    /// body.
    async fn exchange(
        &self,
        method: &str,
        mut request: reqwest::RequestBuilder,
    ) -> Result<(u16, Vec<u8>), NodeError> {
        let login =
            self.endpoint.login().await.map_err(|error| self.unavailable(error.to_string()))?;
        if let Some(Login { user, password }) = login {
            request = if let RpcStyle::JsonRpc(_) = self.style {
                request.basic_auth(user, Some(password.as_str()))
            } else {
                // REST services take their API key in a custom header, named by `user`.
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
                // Our own services explain the status in a plain-text body.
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

    /// Parses a JSON-RPC response. The body takes precedence over the HTTP status, because Bitcoin
    /// Core returns RPC errors with 404 and 500.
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
            return Err(self.malformed(method, "its ID doesn't match the request"));
        }
        Ok(reply.result)
    }

    fn no_connection(&self, error: reqwest::Error) -> NodeError {
        let kind = if error.is_timeout() { "too slow" } else { "no connection" };
        // Strip the URL, which may contain a provider's API key.
        let error = error.without_url();
        let cause = std::iter::successors(std::error::Error::source(&error), |e| e.source()).last();
        self.unavailable(format!("{kind}: {}", cause.unwrap_or(&error)))
    }

    /// Returns [`BroadcastOutcome::Accepted`] if the txid that the node reported is that of
    /// `submitted`, and an error otherwise.
    pub(crate) fn accepted(
        &self,
        method: &str,
        id: &Txid,
        submitted: &SignedTx,
    ) -> Result<BroadcastOutcome, NodeError> {
        if *id == submitted.id {
            return Ok(BroadcastOutcome::Accepted);
        }
        let reason = format!("it reports transaction ID {id}; expected {}", submitted.id);
        Err(self.malformed(method, &reason))
    }

    pub(crate) fn unavailable(&self, reason: impl Into<String>) -> NodeError {
        NodeError::Unavailable { node: self.endpoint.name(), reason: reason.into() }
    }

    pub(crate) fn malformed(&self, method: &str, reason: &(impl ToString + ?Sized)) -> NodeError {
        let node = self.endpoint.name();
        NodeError::Malformed {
            node,
            method: method.to_owned(),
            reason: shorten(&reason.to_string()),
        }
    }

    pub(crate) fn rejected(&self, method: &str, code: i64, message: &str) -> NodeError {
        let node = self.endpoint.name();
        NodeError::Rejected { node, method: method.to_owned(), code, message: shorten(message) }
    }
}

/// Truncates an untrusted message from a node to [`MESSAGE_LIMIT`] characters.
pub(crate) fn shorten(foreign: &str) -> String {
    foreign.chars().take(MESSAGE_LIMIT).collect()
}

#[cfg(test)]
mod tests;
