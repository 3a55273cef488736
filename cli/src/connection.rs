//! Sends requests to a running server. A request is never repeated by itself, because it may have taken
//! effect.

use std::{error::Error, time::Duration};

use anyhow::{Result, anyhow};
use serde_json::Value;
use strongroom_http::{direct_client, read_body};
use strongroom_secrets::SecretText;
use uuid::Uuid;

pub struct ServerClient {
    client: reqwest::Client,
    server: String,
    token: SecretText,
}

/// The longest response of the server, which may be stolen. A page of the log's largest entries is shorter.
const MAX_RESPONSE_BYTES: usize = 256 << 20;

impl ServerClient {
    pub fn new(url: &str, token: SecretText) -> Result<Self> {
        let server = url.trim_end_matches('/').to_owned();
        let client = direct_client(Duration::from_mins(1))?;
        Ok(Self { client, server, token })
    }

    /// `path` begins after `/api/v1`.
    pub async fn get(&self, path: &str) -> Result<Value> {
        self.send(self.client.get(format!("{}/api/v1{path}", self.server))).await
    }

    /// Sends a new idempotency key, so a repeated command takes effect again.
    pub async fn post(&self, path: &str, body: &Value) -> Result<Value> {
        let request = self.client.post(format!("{}/api/v1{path}", self.server));
        self.send(request.header("idempotency-key", Uuid::now_v7().to_string()).json(body)).await
    }

    /// Like [`Self::get`], for a response that isn't JSON.
    pub async fn get_text(&self, path: &str) -> Result<String> {
        let request = self.client.get(format!("{}/api/v1{path}", self.server));
        let (status, text) = self.fetch(request).await?;
        if status.is_success() { Ok(text) } else { Err(self.refused(status, &text)) }
    }

    async fn send(&self, request: reqwest::RequestBuilder) -> Result<Value> {
        let (status, text) = self.fetch(request).await?;
        // A proxy may respond instead of the server, and not with JSON.
        match serde_json::from_str(&text) {
            Ok(body) if status.is_success() => Ok(body),
            Ok(_) | Err(_) => Err(self.refused(status, &text)),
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
            body.ok_or_else(|| anyhow!("the server {}: its response has no end", self.server))?;
        Ok((status, String::from_utf8_lossy(&body).into_owned()))
    }

    fn refused(&self, status: reqwest::StatusCode, text: &str) -> anyhow::Error {
        let problem: Option<Value> = serde_json::from_str(text).ok();
        let reason = problem_line(status, problem.as_ref());
        anyhow!("the server {}: {reason}", self.server)
    }
}

/// A problem document in one line.
fn problem_line(status: reqwest::StatusCode, problem: Option<&Value>) -> String {
    let field = |name: &str| problem.and_then(|problem| problem.get(name)).and_then(Value::as_str);
    // A proxy can fail after it has passed the request on.
    let without_document = if status.is_server_error() {
        "a proxy may have responded. The request may have taken effect: check before you repeat it"
    } else {
        "this isn't a Strongroom server"
    };
    let detail = field("detail").or(field("title")).unwrap_or(without_document);
    match field("code") {
        Some(code) => format!("{status}, code {code}: {detail}"),
        None => format!("{status}: {detail}"),
    }
}

/// The last cause says what happened, such as a refused connection.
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
    use super::problem_line;
    use reqwest::StatusCode;

    #[test]
    fn a_failed_proxy_may_have_passed_the_request_on() {
        assert!(problem_line(StatusCode::BAD_GATEWAY, None).contains("may have taken effect"));
        assert!(problem_line(StatusCode::NOT_FOUND, None).contains("isn't a Strongroom server"));
    }
}
