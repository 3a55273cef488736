//! Requests and responses that panic unless they have the expected outcome.

use serde_json::Value;
use strongroom_sandbox::deployment::{ApiResponse, Client};

/// Asserts the outcome of a request.
pub trait ResponseAssertions {
    /// Returns the error code. Panics if the response has none.
    fn refused(&self) -> &str;
}

impl ResponseAssertions for ApiResponse {
    fn refused(&self) -> &str {
        self.error_code().unwrap_or_else(|| panic!("not refused: {} {}", self.status, self.body))
    }
}

/// Sends requests to `/graphql`.
pub trait GraphqlClient {
    /// Sends a GraphQL query or mutation, and returns its `data`. Panics if it has errors.
    fn graphql(&self, query: &str) -> Value;
}

impl GraphqlClient for Client {
    fn graphql(&self, query: &str) -> Value {
        let mut response =
            self.post_at_root("/graphql", &serde_json::json!({ "query": query })).ok();
        assert!(response["errors"].is_null(), "{query}: {response}");
        response["data"].take()
    }
}

/// Reads responses that aren't JSON.
pub trait TextClient {
    /// Sends a GET request and returns the raw body. Panics unless the status is 200.
    fn text(&self, path: &str) -> String;
}

impl TextClient for Client {
    fn text(&self, path: &str) -> String {
        self.page(&format!("/api/v1{path}"))
    }
}

/// Deletes objects.
pub trait DeletingClient {
    /// Sends a DELETE request. Panics if the server is unreachable.
    fn delete(&self, path: &str) -> ApiResponse;
}

impl DeletingClient for Client {
    fn delete(&self, path: &str) -> ApiResponse {
        let sent = self.try_request(reqwest::Method::DELETE, path);
        sent.unwrap_or_else(|error| panic!("DELETE {path}: {error}"))
    }
}
