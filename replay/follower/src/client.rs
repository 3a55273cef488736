//! An HTTP client for the institution's server: its log feed, checkpoints and API. Responses are
//! returned unverified; [`crate::Follower`] verifies the log.
//!
//! A *checkpoint* is the log's signed size and Merkle root, which independent *witnesses* cosign.

use base64::{Engine as _, engine::general_purpose::STANDARD};
use reqwest::{
    Method, Response, StatusCode,
    header::{HeaderMap, HeaderName, HeaderValue},
};
use serde::Deserialize;
use serde_json::Value;
use std::{
    error::Error,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};
use strongroom_api_types::{
    pin_fields,
    queries::LogEntriesQuery,
    responses::{CheckpointNote, LogEntry, LogEntryPage},
};
use strongroom_domain::{Bytes, Digest, UserId};
use strongroom_eventlog::{ENTRY_LIMIT, PAYLOAD_LIMIT, export::RawEntry};
use strongroom_secrets::SecretText;
use uuid::Uuid;

/// The number of entries requested per page.
pub const PAGE: usize = 100;
/// The limit on any response. A page of entries ends after 4 MiB, and JSON escaping can double that.
const MAX_RESPONSE_BYTES: usize = 2 * ((4 << 20) + PAYLOAD_LIMIT) + PAGE * 4 * ENTRY_LIMIT;
/// The response header in which the server reports the length of its log after a request.
pub const LOG_POSITION_HEADER: &str = "strongroom-log-position";
/// How the `detail` of the server's error begins while it has no witnessed checkpoint.
pub const NO_CHECKPOINT_YET: &str = "there is no checkpoint yet";
/// The request timeout, including the time that the server spends long polling.
const TIMEOUT: Duration = Duration::from_mins(2);
/// An idle connection is reused for this long. The server closes it after ten seconds, which a
/// follower doesn't notice while it sleeps between two attempts.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a request's signature is valid, in seconds.
const SIGNATURE_VALID_S: u64 = 30;

/// A function that signs a string with Ed25519.
pub type Sign = Arc<dyn Fn(&str) -> Bytes + Send + Sync>;

/// The credentials with which requests are authenticated.
pub enum Identity {
    /// An API token, sent as a bearer token.
    Token(SecretText),
    /// A service account from the governance configuration, which signs each request (RFC 9421).
    ServiceAccount {
        /// The account's user ID, sent as the signature's `keyid`.
        id: UserId,
        /// Signs the signature base with the account's key.
        sign: Sign,
    },
}

/// An authenticated HTTP client for a Strongroom server.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    url: String,
    identity: Arc<Identity>,
}

/// Why a request to the server failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AskError {
    /// The server was unreachable or returned an unexpected response. A retry may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// The request is invalid: the server responded with 400 or 422, or a header couldn't be
    /// encoded.
    #[error("{0}")]
    Refused(String),
}

/// A response with any status, whose body isn't parsed yet.
pub struct RawResponse {
    /// The HTTP status.
    pub status: u16,
    /// The value of [`LOG_POSITION_HEADER`], if the response has a valid one.
    pub log_position: Option<u64>,
    /// The body. One that is too long is truncated.
    pub body: Vec<u8>,
}

#[derive(Deserialize)]
struct Page {
    items: Vec<FeedEntry>,
}

#[derive(Deserialize)]
struct FeedEntry {
    entry: String,
    payload: String,
}

// `Client::entries` and the two structs above repeat these fields.
pin_fields! {
    LogEntriesQuery { limit, after, wait_s }
    LogEntryPage { items }
    LogEntry { entry, payload }
}

impl Client {
    /// Creates a client. `url` must be the origin from the server's configuration, without a path.
    pub fn new(url: &str, identity: Identity) -> Result<Self, reqwest::Error> {
        let http = strongroom_http::direct_builder()
            .timeout(TIMEOUT)
            .pool_idle_timeout(IDLE_TIMEOUT)
            .build()?;
        let url = url.trim_end_matches('/').to_owned();
        Ok(Self { http, url, identity: Arc::new(identity) })
    }

    /// Returns the server's origin.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Waits up to `wait_s` seconds for an entry after position `after`, and returns the signed note
    /// of a checkpoint of the whole log. Its cosignatures are renewed if they are older than that.
    pub async fn next_checkpoint(&self, after: u64, wait_s: u64) -> Result<String, AskError> {
        let path = format!("/api/v1/log/checkpoint/next?after={after}&wait_s={wait_s}");
        let (status, body) = self.request(Method::GET, &path, None).await?;
        self.read(status, &body).map(|CheckpointNote { note }| note)
    }

    /// Sends a GET, or with an idempotency key and a body, a POST. Any response is a success,
    /// and is truncated after about `max_bytes`.
    pub async fn forward(
        &self,
        path: &str,
        post: Option<(&str, &Value)>,
        max_bytes: usize,
    ) -> Result<RawResponse, AskError> {
        let method = if post.is_some() { Method::POST } else { Method::GET };
        let (status, log_position, body) = self.exchange(method, path, post, max_bytes).await?;
        Ok(RawResponse { status: status.as_u16(), log_position, body })
    }

    /// Returns up to [`PAGE`] entries after position `after`. If there are none yet, the server
    /// waits up to `wait_s` seconds for one.
    pub async fn entries(&self, after: u64, wait_s: u64) -> Result<Vec<RawEntry>, AskError> {
        let path = format!("/api/v1/log/entries?limit={PAGE}&after={after}&wait_s={wait_s}");
        let (status, body) = self.request(Method::GET, &path, None).await?;
        let page: Page = self.read(status, &body)?;
        let pair = |FeedEntry { entry, payload }| RawEntry {
            entry: entry.into_bytes(),
            payload: payload.into_bytes(),
        };
        Ok(page.items.into_iter().map(pair).collect())
    }

    /// Returns the latest checkpoint, or `None` if the server reports that it has none yet.
    pub async fn checkpoint(&self) -> Result<Option<String>, AskError> {
        let (status, body) = self.request(Method::GET, "/checkpoint", None).await?;
        if status.is_success() {
            return Ok(Some(String::from_utf8_lossy(&body).into_owned()));
        }
        // Any other failure, such as a proxy's, must not pass for an unwitnessed log.
        if status == StatusCode::SERVICE_UNAVAILABLE && detail(&body).starts_with(NO_CHECKPOINT_YET)
        {
            return Ok(None);
        }
        self.read(status, &body)
    }

    /// Sends a GET request and returns the JSON response, which is unverified.
    pub async fn get(&self, path: &str) -> Result<Value, AskError> {
        let (status, response) = self.request(Method::GET, path, None).await?;
        self.read(status, &response)
    }

    /// Sends a command. Repeating it with the same `idempotency_key` has no further effect.
    pub async fn post(
        &self,
        path: &str,
        idempotency_key: &str,
        body: &Value,
    ) -> Result<Value, AskError> {
        let (status, response) =
            self.request(Method::POST, path, Some((idempotency_key, body))).await?;
        self.read(status, &response)
    }

    fn read<T: serde::de::DeserializeOwned>(
        &self,
        status: StatusCode,
        body: &[u8],
    ) -> Result<T, AskError> {
        if status.is_success() {
            return serde_json::from_slice(body).map_err(|error| {
                AskError::Unavailable(format!("{} gave an unexpected response: {error}", self.url))
            });
        }
        let detail = detail(body);
        let message = format!("{} responds with {status} {detail}", self.url);
        let refusals = [StatusCode::BAD_REQUEST, StatusCode::UNPROCESSABLE_ENTITY];
        Err(if refusals.contains(&status) {
            // Compliance officers read this, and the URL and status tell them nothing.
            AskError::Refused(if detail.is_empty() { message } else { detail })
        } else {
            AskError::Unavailable(message)
        })
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        command: Option<(&str, &Value)>,
    ) -> Result<(StatusCode, Vec<u8>), AskError> {
        let (status, _, body) = self.exchange(method, path, command, MAX_RESPONSE_BYTES).await?;
        Ok((status, body))
    }

    /// Returns a response's status, its [`LOG_POSITION_HEADER`] and its body.
    async fn exchange(
        &self,
        method: Method,
        path: &str,
        command: Option<(&str, &Value)>,
        max_bytes: usize,
    ) -> Result<(StatusCode, Option<u64>, Vec<u8>), AskError> {
        let target = format!("{}{path}", self.url);
        let body = command.map(|(_, body)| body.to_string());
        let mut headers = HeaderMap::new();
        if let (Some((idempotency_key, _)), Some(body)) = (command, &body) {
            let digest = STANDARD.encode(Digest::sha256(body.as_bytes()).as_bytes());
            insert(&mut headers, "content-type", "application/json")?;
            insert(&mut headers, "content-digest", &format!("sha-256=:{digest}:"))?;
            insert(&mut headers, "idempotency-key", idempotency_key)?;
        }
        self.identify(&method, &target, &mut headers)?;
        let mut request = self.http.request(method, target).headers(headers);
        if let Some(body) = body {
            request = request.body(body);
        }
        let result = async {
            let mut response = request.send().await?;
            let body = read_body(&mut response, max_bytes).await?;
            let position = response.headers().get(LOG_POSITION_HEADER);
            let position = position.and_then(|value| value.to_str().ok()?.parse().ok());
            Ok::<_, reqwest::Error>((response.status(), position, body))
        };
        result.await.map_err(|error| {
            // The root cause is the informative one, such as a refused connection.
            let mut cause: &dyn Error = &error;
            while let Some(deeper) = cause.source() {
                cause = deeper;
            }
            AskError::Unavailable(format!("{} doesn't respond: {cause}", self.url))
        })
    }

    /// Authenticates a request with the API token, or by signing it (RFC 9421).
    fn identify(
        &self,
        method: &Method,
        target: &str,
        headers: &mut HeaderMap,
    ) -> Result<(), AskError> {
        let (id, sign) = match self.identity.as_ref() {
            Identity::Token(token) => {
                return insert(headers, "authorization", &format!("Bearer {}", token.expose()));
            }
            Identity::ServiceAccount { id, sign } => (id, sign),
        };
        let covered = ["content-digest", "idempotency-key"];
        let covered = covered.into_iter().filter_map(|name| Some((name, headers.get(name)?)));
        let mut names = String::new();
        let mut lines = String::new();
        for (name, value) in covered {
            names += &[" \"", name, "\""].concat();
            lines += &["\"", name, "\": ", value.to_str().unwrap_or_default(), "\n"].concat();
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let expires = now.saturating_add(SIGNATURE_VALID_S);
        let nonce = Uuid::new_v4().simple();
        let params = format!(
            "(\"@method\" \"@target-uri\"{names});created={now};expires={expires};\
             nonce=\"{nonce}\";keyid=\"{id}\";alg=\"ed25519\""
        );
        let base = format!(
            "\"@method\": {method}\n\"@target-uri\": {target}\n{lines}\"@signature-params\": {params}"
        );
        let signature = sign(&base);
        insert(headers, "signature-input", &format!("sig={params}"))?;
        insert(headers, "signature", &format!("sig=:{}:", STANDARD.encode(signature.0)))
    }
}

/// Returns the `detail` of a problem document, without control characters, which a terminal would
/// interpret. It is empty for any other body.
fn detail(body: &[u8]) -> String {
    // Parsed into a `Value`, a hostile body would take 16 times its size.
    #[derive(Default, Deserialize)]
    struct Problem {
        detail: String,
    }
    let Problem { detail } = serde_json::from_slice(body).unwrap_or_default();
    detail.chars().take(1_000).map(|c| if c.is_control() { ' ' } else { c }).collect()
}

fn insert(headers: &mut HeaderMap, name: &'static str, value: &str) -> Result<(), AskError> {
    let mut value = HeaderValue::from_str(value)
        .map_err(|_| AskError::Refused(format!("invalid value for the header {name}")))?;
    value.set_sensitive(name == "authorization");
    headers.insert(HeaderName::from_static(name), value);
    Ok(())
}

/// Reads a body, stopping after `max_bytes` so that a malicious server can't exhaust
/// memory. A truncated response isn't valid JSON, so it results in an error.
async fn read_body(response: &mut Response, max_bytes: usize) -> Result<Vec<u8>, reqwest::Error> {
    let mut body = Vec::new();
    while let Some(part) = response.chunk().await? {
        body.extend_from_slice(&part);
        if body.len() > max_bytes {
            break;
        }
    }
    Ok(body)
}
