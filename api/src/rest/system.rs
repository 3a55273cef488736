//! Health checks, audit controls, fallback handlers, and the headers that every response needs.

use axum::{
    Json, Router,
    extract::{Request, State},
    http::{
        HeaderMap, HeaderValue, StatusCode,
        header::{self, CONTENT_TYPE},
    },
    middleware::Next,
    response::{IntoResponse, Response},
    routing::get,
};

use super::{Problem, Shared};
use crate::{application::Application, failure::ApiError};

/// Reports whether the server is running.
#[utoipa::path(get, path = "/healthz", tag = "system", security(()),
    responses((status = 200, description = "The server is running.", body = String)))]
pub async fn healthz() -> &'static str {
    "ok\n"
}

/// Reports whether the server is ready to serve requests.
///
/// On startup, the server first replays its log, and `detail` shows the progress. Until it has
/// finished, every other route except `/healthz` also returns 503.
///
/// The response also reports when checkpoints have stalled. Signers then sign nothing, but
/// everything else works.
#[utoipa::path(get, path = "/readyz", tag = "system", security(()),
    responses((status = 200, description = "The server is ready.", body = String)))]
pub async fn readyz(State(application): State<Application>) -> Result<String, Problem> {
    Ok(application.ready().await?)
}

/// Returns the routes of the `monitor` listener: health checks, metrics, and the list of components
/// for `strongroom-server check`.
pub fn monitor_routes(application: Application) -> Router {
    let metrics = |State(application): State<Application>| async move {
        metrics_response(application.metrics_text())
    };
    let components = |State(application): State<Application>| async move {
        application.components().map(Json).map_err(Problem)
    };
    Router::new()
        .route("/components", get(components))
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/metrics", get(metrics))
        .with_state(application)
}

/// Responds with metrics in Prometheus's text format.
pub fn metrics_response(text: String) -> impl IntoResponse {
    ([(CONTENT_TYPE, "text/plain; version=0.0.4")], text)
}

/// Responds with 404 to a path that has no route.
#[expect(clippy::unused_async, reason = "axum takes only asynchronous handlers")]
pub async fn nowhere(request: Request) -> Problem {
    let id = request.uri().path().to_owned();
    Problem(ApiError::NotFound { what: "route", id })
}

/// Responds with 405 to a method that the route doesn't support.
#[expect(clippy::unused_async, reason = "axum takes only asynchronous handlers")]
pub async fn not_this_method() -> Problem {
    Problem(ApiError::Method)
}

/// Counts responses, and adds security headers.
pub async fn headers(State(shared): State<Shared>, request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let status = response.status();
    shared.application.metrics().count_response(status.as_u16());
    if status == StatusCode::SWITCHING_PROTOCOLS {
        return response;
    }
    protect(response.headers_mut());
    response
}

/// Adds the security headers that every response needs.
pub fn protect(headers: &mut HeaderMap) {
    let policy = HeaderValue::from_static("default-src 'none'; frame-ancestors 'none'");
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(policy);
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    // Responses must not be cached, unless their route allows it.
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
}

/// Returns the results of the audit controls for the current quarter.
///
/// This is the same document as the `report.json` of `strongroom-server report export`, which can
/// also cover other periods. The server evaluates the controls in the background, so the newest
/// entries may be missing: `log` shows which are included.
#[utoipa::path(get, path = "/api/v1/controls", tag = "controls",
    responses((status = 200, description = "The report.", body = Object)))]
pub(super) async fn controls(
    State(application): State<Application>,
) -> Result<impl IntoResponse, Problem> {
    let report = application.controls()?.json();
    let report = report.map_err(|error| ApiError::Unavailable(error.to_string()))?;
    Ok(([(CONTENT_TYPE, "application/json")], report))
}
