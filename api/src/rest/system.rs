//! Health and controls, for users who run or audit the system, and what every response needs.

use axum::{
    extract::{Request, State},
    http::{
        HeaderMap, HeaderValue, StatusCode,
        header::{self, CONTENT_TYPE},
    },
    middleware::Next,
    response::{IntoResponse, Response},
};

use super::{Problem, Shared};
use crate::{application::Application, failure::ApiError};

/// Says whether the server runs.
#[utoipa::path(get, path = "/healthz", tag = "system", security(()),
    responses((status = 200, description = "It runs.", body = String)))]
pub async fn healthz() -> &'static str {
    "ok\n"
}

/// Says whether the server can respond to requests.
///
/// After a start, the server reads its log first. `detail` says how far it is. Until then, every other route
/// returns 503 too, except for `/healthz`.
///
/// The response also says if there is no new checkpoint. Then signers sign nothing, but all else works.
#[utoipa::path(get, path = "/readyz", tag = "system", security(()),
    responses((status = 200, description = "It can.", body = String)))]
pub async fn readyz(State(application): State<Application>) -> Result<String, Problem> {
    Ok(application.ready().await?)
}

#[expect(clippy::unused_async, reason = "axum takes only asynchronous handlers")]
pub async fn nowhere(request: Request) -> Problem {
    let id = request.uri().path().to_owned();
    Problem(ApiError::NotFound { what: "route", id })
}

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

/// Returns what the controls have found since the beginning of the quarter.
///
/// This is the same file as `report.json` of `strongroom-server report export`, which can also be about other periods. The
/// server checks the controls in the background, so the newest entries can be missing: `log` says which it contains.
#[utoipa::path(get, path = "/api/v1/controls", tag = "controls",
    responses((status = 200, description = "The report.", body = Object)))]
pub(super) async fn controls(
    State(application): State<Application>,
) -> Result<impl IntoResponse, Problem> {
    let report = application.controls()?.json();
    let report = report.map_err(|error| ApiError::Unavailable(error.to_string()))?;
    Ok(([(CONTENT_TYPE, "application/json")], report))
}
