//! The HTTP client for the server's REST API. It never retries, because a request that appears to
//! have failed may have taken effect.

use std::{error::Error, time::Duration};

use anyhow::{Result, anyhow};
use serde_json::Value;
use strongroom_domain::policy::is_hidden;
use strongroom_http::{direct_client, read_body};
use strongroom_secrets::SecretText;
use strongroom_terminal::refusal_error;
use uuid::Uuid;

/// A client for one server's REST API, authenticated by an API token.
///
/// Any unsuccessful response becomes an error with the server's message.
pub struct ServerClient {
    client: reqwest::Client,
    server: String,
    token: SecretText,
}

/// Caps the memory that a compromised server can consume. A full page of the largest log entries
/// still fits.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

impl ServerClient {
    /// Creates a client for the server at `url`, without connecting. Requests time out after a
    /// minute.
    pub fn new(url: &str, token: SecretText) -> Result<Self> {
        let server = url.trim_end_matches('/').to_owned();
        let client = direct_client(Duration::from_mins(1))?;
        Ok(Self { client, server, token })
    }

    /// Sends a GET request and returns the JSON response. `path` is relative to `/api/v1`.
    pub async fn get(&self, path: &str) -> Result<Value> {
        self.send(self.client.get(format!("{}/api/v1{path}", self.server))).await
    }

    /// Sends a POST request and returns the JSON response. Every call uses a new idempotency key,
    /// so repeating a call repeats its effect.
    pub async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let request = self.client.post(format!("{}/api/v1{path}", self.server));
        self.send(request.header("idempotency-key", Uuid::now_v7().to_string()).json(body)).await
    }

    /// Like [`Self::get`], for a response that isn't JSON.
    pub async fn get_text(&self, path: &str) -> Result<String> {
        let request = self.client.get(format!("{}/api/v1{path}", self.server));
        let (status, text) = self.fetch(request).await?;
        if status.is_success() {
            Ok(text)
        } else {
            Err(response_error(&self.server, status, &text))
        }
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> Result<Value> {
        let (status, text) = self.fetch(request).await?;
        // The response may come from a proxy, in which case it isn't JSON.
        match serde_json::from_str(&text) {
            Ok(body) if status.is_success() => Ok(body),
            Ok(_) | Err(_) => Err(response_error(&self.server, status, &text)),
        }
    }

    /// Returns the response's status and body.
    async fn fetch(
        &self,
        request: reqwest::RequestBuilder,
    ) -> Result<(reqwest::StatusCode, String)> {
        let failed_request = |error: reqwest::Error| failed(&self.server, &error);
        let response =
            request.bearer_auth(self.token.expose()).send().await.map_err(failed_request)?;
        let status = response.status();
        let body = read_body(response, MAX_RESPONSE_BYTES).await.map_err(failed_request)?;
        let body =
            body.ok_or_else(|| anyhow!("the server {}: its response is too large", self.server))?;
        Ok((status, String::from_utf8_lossy(&body).into_owned()))
    }
}

/// Returns the cursor of a list's next page, if it has one. The cursor becomes part of a URL, so
/// one that could add parameters to it ends the list.
pub(crate) fn next_cursor(page: &Value) -> Option<&str> {
    let has_more = page.get("has_more")?.as_bool()?;
    let cursor = page.get("next_cursor")?.as_str()?;
    let is_url_safe =
        cursor.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    (has_more && is_url_safe).then_some(cursor)
}

/// Turns an unsuccessful response into a one-line error that starts with the server's message.
fn response_error(server: &str, status: reqwest::StatusCode, body: &str) -> anyhow::Error {
    let problem: Value = serde_json::from_str(body).unwrap_or_default();
    // A compromised server must not be able to send escape sequences to the terminal.
    let field = |name: &str| Some(problem.get(name)?.as_str()?.replace(is_hidden, "?"));
    match (field("detail").or_else(|| field("title")), field("code")) {
        (Some(detail), Some(code)) => refusal_error(detail, &code),
        (Some(detail), None) => anyhow!("{detail} (HTTP {status})"),
        // A proxy can fail after it has forwarded the request.
        (None, _) if status.is_server_error() => anyhow!(
            "{server} returned {status}, possibly from a proxy. The request may have taken effect, \
             so check before you retry"
        ),
        (None, _) => anyhow!("{server} isn't a Strongroom server: it returned {status}"),
    }
}

/// Describes a transport error by its root cause, such as a refused connection.
fn failed(server: &str, error: &reqwest::Error) -> anyhow::Error {
    if error.is_timeout() {
        return anyhow!(
            "the server {server}: it didn't respond in time. The request may have taken effect: check \
             before you repeat it"
        );
    }
    let mut cause: &dyn Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    anyhow!("the server {server}: {cause}")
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
