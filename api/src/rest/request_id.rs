//! Gives each request an ID. It is in the `Request-Id` response header, in problem documents and in
//! the tracing span, so an operator can find the log lines of a request that a caller reports.

use std::{convert::Infallible, fmt};

use axum::{http::HeaderValue, response::Response};
use tracing::Instrument as _;
use uuid::Uuid;

tokio::task_local! {
    static CURRENT: RequestId;
}

/// The ID of one HTTP request. The server always chooses it, so a caller can't forge log lines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct RequestId(Uuid);

impl RequestId {
    fn generate() -> Self {
        Self(Uuid::now_v7())
    }

    /// Returns the ID of the request that this task serves, or a new one outside of a request.
    pub(crate) fn current() -> Self {
        CURRENT.try_with(|id| *id).unwrap_or_else(|_| Self::generate())
    }

    /// Runs `work` as part of this request.
    pub(crate) fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        // A span of a lower level would be missing from warnings if the operator logs only those.
        CURRENT.scope(self, work.instrument(tracing::error_span!("request", id = %self)))
    }
}

impl fmt::Display for RequestId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "req_{}", self.0.simple())
    }
}

/// Serves a request under a new ID, and adds that to the response.
pub(crate) async fn with_request_id(
    serving: impl Future<Output = Result<Response, Infallible>>,
) -> Result<Response, Infallible> {
    let id = RequestId::generate();
    let mut response = id.scope(serving).await?;
    if let Ok(value) = HeaderValue::try_from(id.to_string()) {
        response.headers_mut().insert("request-id", value);
    }
    Ok(response)
}
