//! The institution's server: its event feed, its checkpoints, and requests to it. Its responses are returned as they
//! are: [`crate::Follower`] verifies them.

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
use strongroom_domain::{Bytes, Digest, UserId};
use strongroom_eventlog::{ENTRY_LIMIT, PAYLOAD_LIMIT, export::RawEntry};
use strongroom_secrets::SecretText;
use uuid::Uuid;

/// How many entries to ask for at once.
pub const PAGE: usize = 100;
/// The size of a page of the longest entries, if JSON escapes every character with a second byte.
const MAX_RESPONSE_BYTES: usize = PAGE * 2 * (ENTRY_LIMIT + PAYLOAD_LIMIT);
/// The time limit for a request. It includes the time for which the server waits for a new entry.
const TIMEOUT: Duration = Duration::from_mins(2);
/// For how long a signed request is valid, in seconds.
const SIGNATURE_VALID_S: u64 = 30;

/// Signs a text with Ed25519.
pub type Sign = Arc<dyn Fn(&str) -> Bytes + Send + Sync>;

/// The identity that requests have.
pub enum Identity {
    Token(SecretText),
    /// A service account in the governance configuration. It signs each request (RFC 9421).
    ServiceAccount {
        id: UserId,
        sign: Sign,
    },
}

/// A client of the server.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    url: String,
    identity: Arc<Identity>,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum AskError {
    /// Another attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    Refused(String),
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

impl Client {
    /// `url` must be the origin that the server's configuration names, without a path.
    pub fn new(url: &str, identity: Identity) -> Result<Self, reqwest::Error> {
        let http = strongroom_http::direct_builder().timeout(TIMEOUT).build()?;
        let url = url.trim_end_matches('/').to_owned();
        Ok(Self { http, url, identity: Arc::new(identity) })
    }

    /// Returns at most [`PAGE`] entries after a position. If there are none, it waits for up to `wait_s` seconds.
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

    /// Returns the newest checkpoint. `None` if there is none now.
    pub async fn checkpoint(&self) -> Result<Option<String>, AskError> {
        let (status, body) = self.request(Method::GET, "/checkpoint", None).await?;
        Ok(status.is_success().then(|| String::from_utf8_lossy(&body).into_owned()))
    }

    /// Reads a report. Nothing proves what it says.
    pub async fn get(&self, path: &str) -> Result<Value, AskError> {
        let (status, response) = self.request(Method::GET, path, None).await?;
        self.read(status, &response)
    }

    /// Sends a command. If it is repeated with the same `idempotency_key`, it takes effect only once.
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
        let problem: Value = serde_json::from_slice(body).unwrap_or_default();
        let detail = problem.get("detail").and_then(Value::as_str).unwrap_or_default();
        let message = format!("{} responds with {status} {detail}", self.url);
        let refusals = [StatusCode::BAD_REQUEST, StatusCode::UNPROCESSABLE_ENTITY];
        Err(if refusals.contains(&status) {
            AskError::Refused(message)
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
            let body = read_body(&mut response).await?;
            Ok::<_, reqwest::Error>((response.status(), body))
        };
        result.await.map_err(|error| {
            // The last cause says what happened, such as a refused connection.
            let mut cause: &dyn Error = &error;
            while let Some(deeper) = cause.source() {
                cause = deeper;
            }
            AskError::Unavailable(format!("{} doesn't respond: {cause}", self.url))
        })
    }

    /// Adds a token, or signs the request (RFC 9421).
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

fn insert(headers: &mut HeaderMap, name: &'static str, value: &str) -> Result<(), AskError> {
    let mut value = HeaderValue::from_str(value)
        .map_err(|_| AskError::Refused(format!("{name} can't have this value")))?;
    value.set_sensitive(name == "authorization");
    headers.insert(HeaderName::from_static(name), value);
    Ok(())
}

/// Stops reading after [`MAX_RESPONSE_BYTES`] bytes, so that a hostile server can't fill the memory. A response that was
/// cut off isn't valid JSON, so it becomes an error.
async fn read_body(response: &mut Response) -> Result<Vec<u8>, reqwest::Error> {
    let mut body = Vec::new();
    while let Some(part) = response.chunk().await? {
        body.extend_from_slice(&part);
        if body.len() > MAX_RESPONSE_BYTES {
            break;
        }
    }
    Ok(body)
}
