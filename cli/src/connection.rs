//! The HTTP client for the server's REST API. It never retries, because a request that appears to
//! have failed may have taken effect.

use std::{error::Error, path::Path, time::Duration};

use anyhow::{Result, anyhow};
use reqwest::{Method, StatusCode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use strongroom_api_types::responses::{ListPage, ProblemDocument, user_agent};
use strongroom_http::{builder_with_ca, read_body, unknown_ca_advice};
use strongroom_secrets::SecretText;
use strongroom_terminal::{Failure, FailureKind, sanitize};
use uuid::Uuid;

/// A client for one server's REST API, authenticated by an API token.
///
/// Any unsuccessful response becomes an error with the server's message.
pub struct ServerClient {
    client: reqwest::Client,
    server: String,
    token: SecretText,
    /// Replaces the `User-Agent` header.
    user_agent: Option<String>,
}

/// Caps the memory that a compromised server can consume. A full page of the largest log entries
/// still fits.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
/// A service's timeout. It must abandon a server that hangs before the next one reports it as down.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(25);

impl ServerClient {
    /// Creates a client for the server at `url`, without connecting. Requests time out after a
    /// minute. `ca` is the file with the certificate of the server's private CA.
    pub fn new(url: &str, token: SecretText, ca: Option<&Path>) -> Result<Self> {
        let server = url.trim_end_matches('/').to_owned();
        let client = builder_with_ca(ca)?
            .timeout(Duration::from_mins(1))
            .user_agent("strongroom")
            .build()?;
        Ok(Self { client, server, token, user_agent: None })
    }

    /// Identifies this client as a service, which the server then expects to keep calling.
    pub(crate) fn into_service(self, product: &str) -> Self {
        Self { user_agent: Some(user_agent(product)), ..self }
    }

    /// Sends a GET request and parses the JSON response. `path` is relative to `/api/v1`.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T> {
        parse_response(self.read_json(&self.get_text(path).await?)?)
    }

    /// Sends a POST request and parses the JSON response. Fields of `body` that are null are left
    /// out. Every call uses a new idempotency key, so repeating a call repeats its effect.
    pub async fn post<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Result<T> {
        let mut body = serde_json::to_value(body)?;
        if let Some(fields) = body.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        let key = Uuid::now_v7().to_string();
        let response = self.request(Method::POST, path, Some(&body), Some(&key)).await?;
        parse_response(self.read_json(&response)?).map_err(|error| {
            anyhow!("{error}. The request may have taken effect: check before you repeat it")
        })
    }

    /// Like [`Self::get`], for a response that isn't JSON.
    pub async fn get_text(&self, path: &str) -> Result<String> {
        self.request(Method::GET, path, None, None).await
    }

    /// Sends any request, and returns the body of its response.
    pub(crate) async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        idempotency_key: Option<&str>,
    ) -> Result<String> {
        let mut request = self.client.request(method, format!("{}/api/v1{path}", self.server));
        if let Some(key) = idempotency_key {
            request = request.header("idempotency-key", key.as_bytes());
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        self.send(request).await
    }

    /// Fails with the server's explanation unless it is ready to serve requests.
    pub(crate) async fn check_readiness(&self) -> Result<()> {
        self.send(self.client.get(format!("{}/readyz", self.server))).await.map(drop)
    }

    /// Parses the body of a successful response. One that isn't JSON can't have come from our
    /// server.
    fn read_json(&self, body: &str) -> Result<Value> {
        serde_json::from_str(body).map_err(|_| response_error(&self.server, StatusCode::OK, ""))
    }

    async fn send(&self, mut request: reqwest::RequestBuilder) -> Result<String> {
        if let Some(user_agent) = &self.user_agent {
            request =
                request.header(reqwest::header::USER_AGENT, user_agent).timeout(SERVICE_TIMEOUT);
        }
        let failed_request = |error: reqwest::Error| failed(&self.server, &error);
        let response =
            request.bearer_auth(self.token.expose()).send().await.map_err(failed_request)?;
        let status = response.status();
        let body = read_body(response, MAX_RESPONSE_BYTES).await.map_err(failed_request)?;
        let body =
            body.ok_or_else(|| anyhow!("the server {}: its response is too large", self.server))?;
        let body = String::from_utf8_lossy(&body).into_owned();
        if status.is_success() {
            Ok(body)
        } else {
            Err(response_error(&self.server, status, &body))
        }
    }
}

/// Converts a response to its type.
pub(crate) fn parse_response<T: DeserializeOwned>(response: Value) -> Result<T> {
    serde_json::from_value(response).map_err(|error| {
        // The error quotes the value that doesn't fit.
        anyhow!("the server's response is malformed: {}", sanitize(&error.to_string()))
    })
}

/// Returns the cursor of a list's next page, if it has one.
pub(crate) fn next_cursor<T>(page: &ListPage<T>) -> Option<&str> {
    cursor_after(page).filter(|_| page.has_more)
}

/// Returns the cursor at which a page ends. Returns `None` if the cursor isn't URL-safe, because
/// the server could then inject parameters into the next request.
pub(crate) fn cursor_after<T>(page: &ListPage<T>) -> Option<&str> {
    let is_url_safe = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    page.next_cursor.as_deref().filter(|cursor| cursor.bytes().all(is_url_safe))
}

/// A problem document (RFC 9457) that isn't a complete [`ProblemDocument`], such as a proxy's.
#[derive(Default, Deserialize)]
struct PartialProblem {
    title: Option<String>,
    detail: Option<String>,
    code: Option<String>,
}

/// Turns an unsuccessful response into a one-line error that starts with the server's message.
fn response_error(server: &str, status: StatusCode, body: &str) -> anyhow::Error {
    let (detail, code) = if let Ok(problem) = serde_json::from_str::<ProblemDocument>(body) {
        (Some(problem.detail), Some(problem.code))
    } else {
        // Any other body is described by its status alone.
        let PartialProblem { title, detail, code } = serde_json::from_str(body).unwrap_or_default();
        (detail.or(title), code)
    };
    // A compromised server must not be able to add lines to the error.
    let [detail, code] = [detail, code].map(|text| text.as_deref().map(sanitize));
    let error = match (detail, code) {
        (Some(detail), Some(code)) => Failure::refusal(detail, &code),
        (Some(detail), None) => anyhow!("{detail} (HTTP {status})"),
        // A proxy can fail after it has forwarded the request.
        (None, _) if status.is_server_error() => anyhow!(
            "{server} returned {status}, possibly from a proxy. The request may have taken effect, \
             so check before you retry"
        ),
        (None, _) => anyhow!("{server} isn't a Strongroom server: it returned {status}"),
    };
    match status.as_u16() {
        401 | 403 => Failure::error(FailureKind::NotAuthorized, error),
        502..=504 => Failure::error(FailureKind::Unreachable, error),
        _ => error,
    }
}

/// Describes a transport error by its root cause, such as a refused connection.
fn failed(server: &str, error: &reqwest::Error) -> anyhow::Error {
    let mut cause: &dyn Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    let message = if error.is_builder() {
        return anyhow!(
            "can't send a request to {server}: {cause}. Check `server` in your configuration"
        );
    } else if error.is_connect() {
        let advice = unknown_ca_advice(&cause).unwrap_or("Check that it is running");
        format!("can't reach the server {server}: {cause}. {advice}")
    } else {
        let problem = if error.is_timeout() {
            "it didn't respond in time".to_owned()
        } else {
            cause.to_string()
        };
        format!(
            "the server {server}: {problem}. The request may have taken effect: check before you repeat it"
        )
    };
    Failure::error(FailureKind::Unreachable, message)
}

#[cfg(test)]
mod tests {
    use super::response_error;
    use reqwest::StatusCode;

    fn shown(status: StatusCode, body: &str) -> String {
        response_error("http://localhost", status, body).to_string()
    }

    #[test]
    fn a_refusal_starts_with_its_message_and_cannot_control_the_terminal() {
        let body = r#"{"code": "policy", "detail": "denied\u001b[2J"}"#;
        assert_eq!(shown(StatusCode::UNPROCESSABLE_ENTITY, body), "denied?[2J (code policy)");
    }

    #[test]
    fn a_failed_proxy_may_have_passed_the_request_on() {
        assert!(shown(StatusCode::BAD_GATEWAY, "").contains("may have taken effect"));
        assert!(shown(StatusCode::NOT_FOUND, "").contains("isn't a Strongroom server"));
    }
}
