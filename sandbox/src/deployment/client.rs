//! A client of the REST interface with the API token of one user.

use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::Value;
use uuid::Uuid;

#[derive(Clone, Debug)]
pub struct ApiResponse {
    pub status: u16,
    /// Null if it isn't JSON.
    pub body: Value,
}

impl ApiResponse {
    /// Returns the body. Panics if the request failed.
    pub fn ok(self) -> Value {
        assert!((200..300).contains(&self.status), "{}: {}", self.status, self.body);
        self.body
    }

    /// Returns the rule that refused the request. Panics if the request wasn't refused by a rule.
    pub fn refused(&self) -> &str {
        let code = self.body["code"].as_str();
        code.unwrap_or_else(|| panic!("not refused: {} {}", self.status, self.body))
    }
}

pub struct Client {
    http: reqwest::Client,
    runtime: tokio::runtime::Runtime,
    base: String,
    token: String,
}

impl Client {
    pub fn new(base: &str, token_file: &Path) -> Self {
        let token = std::fs::read_to_string(token_file).expect("a token").trim().to_owned();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        // Keeps no idle connection. The runtime runs only during a call, so it would notice too late
        // that the server has closed one.
        let http = reqwest::Client::builder().pool_max_idle_per_host(0);
        let http = http.timeout(Duration::from_mins(1)).no_proxy().build();
        Self {
            http: http.expect("a client"),
            runtime: runtime.expect("a runtime"),
            base: base.to_owned(),
            token,
        }
    }

    fn send(&self, request: reqwest::RequestBuilder) -> Result<ApiResponse, reqwest::Error> {
        self.runtime.block_on(async {
            let response = request.bearer_auth(&self.token).send().await?;
            let status = response.status().as_u16();
            let text = response.text().await?;
            Ok(ApiResponse { status, body: serde_json::from_str(&text).unwrap_or(Value::Null) })
        })
    }

    pub fn get(&self, path: &str) -> ApiResponse {
        self.try_get(path).unwrap_or_else(|error| panic!("GET {path}: {error}"))
    }

    /// Fails if the server can't be reached.
    pub fn try_get(&self, path: &str) -> Result<ApiResponse, reqwest::Error> {
        self.send(self.http.get(format!("{}/api/v1{path}", self.base)))
    }

    /// For responses that aren't JSON. Panics if the request failed.
    pub fn text(&self, path: &str) -> String {
        self.page(&format!("/api/v1{path}"))
    }

    /// Like [`Self::text`], for a path outside the API.
    pub fn page(&self, path: &str) -> String {
        let request = self.http.get(format!("{}{path}", self.base));
        let (status, text) = self.runtime.block_on(async {
            let sent = request.bearer_auth(&self.token).send().await;
            let response = sent.unwrap_or_else(|error| panic!("GET {path}: {error}"));
            (response.status().as_u16(), response.text().await.expect("text"))
        });
        assert_eq!(status, 200, "GET {path}: {text}");
        text
    }

    /// Sends a request with a new idempotency key.
    pub fn post(&self, path: &str, body: &Value) -> ApiResponse {
        self.post_as(path, body, &Uuid::now_v7().to_string())
    }

    /// Sends a request with the given idempotency key, so that a test can repeat it.
    pub fn post_as(&self, path: &str, body: &Value, key: &str) -> ApiResponse {
        self.try_post_as(path, body, key).unwrap_or_else(|error| panic!("POST {path}: {error}"))
    }

    /// Fails if the server can't be reached.
    pub fn try_post_as(
        &self,
        path: &str,
        body: &Value,
        key: &str,
    ) -> Result<ApiResponse, reqwest::Error> {
        let request = self.http.post(format!("{}/api/v1{path}", self.base));
        self.send(request.header("Idempotency-Key", key).json(body))
    }

    /// Repeats a GET until `done` accepts the response. Panics after `within`, with the last
    /// response.
    pub fn wait(&self, path: &str, within: Duration, done: impl Fn(&Value) -> bool) -> Value {
        let started = Instant::now();
        let mut last = None;
        while started.elapsed() < within {
            match self.try_get(path) {
                Ok(response) if response.status == 200 && done(&response.body) => {
                    return response.body;
                }
                Ok(response) => last = Some(format!("{} {}", response.status, response.body)),
                Err(error) => last = Some(error.to_string()),
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        panic!("{path} did not come to what was waited for within {within:?}: {last:?}");
    }
}
