//! Converts failures to problem documents (RFC 9457). The status tells the caller what to do: retry
//! immediately after 409, retry later after 503, and change something first after 422.

use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::Serialize;
use serde_json::{Map, Value};
use strongroom_domain::{ErrorCode, Reason, Refusal, reason::ReasonRenderer};
use utoipa::ToSchema;

use super::RequestId;
use crate::{
    application::{Application, views},
    caller::Caller,
    failure::{ApiError, UpstreamProblem},
};

/// An [`ApiError`] as an HTTP response, whose body is a [`ProblemDocument`].
#[derive(Debug, thiserror::Error)]
#[error(transparent)]
pub struct Problem(#[from] pub ApiError);

/// What went wrong (RFC 9457).
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct ProblemDocument {
    /// The problem type. It is stable, so programs can match on it.
    #[serde(rename = "type")]
    pub kind: String,
    /// A human-readable summary of the problem type.
    pub title: &'static str,
    /// The HTTP status.
    pub status: u16,
    /// A human-readable explanation of this occurrence.
    pub detail: String,
    /// A stable identifier that programs can match on. New versions can add codes.
    pub code: String,
    /// If a rule refused the request: the specific check that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason_code: Option<String>,
    /// The values that `detail` refers to. `reason_code` determines their names and types, or
    /// `code` if there is none. With the code `malformed`, `field` is the path of the offending
    /// field.
    #[schema(value_type = Object)]
    pub params: Map<String, Value>,
    /// The request's ID, as in the `Request-Id` header and the server's log.
    pub request_id: String,
    /// `true` if the log records the order as `blocked`, so that it can never be paid. No other
    /// error allows you to release the order's funds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub blocked: Option<bool>,
    /// With `blocked`: the blocked transaction. With the code `external_id_conflict`: the
    /// transaction that has used the external ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction_id: Option<String>,
    /// Like `transaction_id`, for a book transfer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub book_transfer_id: Option<String>,
    /// `true` if a mirror passes on the custody server's or the compliance server's refusal, which
    /// it can't verify. Never set for a withdrawal or a book transfer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unverified: Option<bool>,
}

impl ProblemDocument {
    fn new(failure: &ApiError, kind: &str, title: &'static str, status: StatusCode) -> Self {
        Self {
            kind: format!("/problems/{kind}"),
            title,
            status: status.as_u16(),
            detail: failure.to_string(),
            code: kind.replace('-', "_"),
            reason_code: None,
            params: params(failure),
            request_id: RequestId::current().to_string(),
            blocked: None,
            transaction_id: None,
            book_transfer_id: None,
            unverified: None,
        }
    }

    fn refused(failure: &ApiError, code: &str, status: StatusCode) -> Self {
        let document = Self::new(failure, &format!("refused/{code}"), "Refused by a rule", status);
        Self { code: code.to_owned(), ..document }
    }

    fn with_reason(self, reason: views::Reason) -> Self {
        Self {
            detail: reason.message,
            reason_code: Some(reason.code),
            params: reason.params,
            ..self
        }
    }

    /// Describes a failure that only a mirror (a read replica) has: it is stale, it has halted, or
    /// it doesn't know the outcome of a forwarded write. Such a failure ends by itself or through
    /// an operator.
    fn for_mirror(failure: &ApiError, reason: &Reason) -> Self {
        let new = |kind, title, status| Self::new(failure, kind, title, status);
        let document = if matches!(failure, ApiError::MirrorStale(_)) {
            new("mirror-stale", "The mirror is stale", StatusCode::SERVICE_UNAVAILABLE)
        } else if matches!(failure, ApiError::MirrorHalted(_)) {
            new("mirror-halted", "The mirror has halted", StatusCode::SERVICE_UNAVAILABLE)
        } else {
            new("outcome-unknown", "Outcome unknown", StatusCode::SERVICE_UNAVAILABLE)
        };
        document.with_reason(views::Reason::new(&ReasonRenderer::default(), reason))
    }

    /// Describes another server's refusal. Its code replaces ours, so callers can treat it the same.
    fn passed_on(failure: &ApiError, problem: &UpstreamProblem) -> Self {
        let UpstreamProblem { status, code, reason_code, params, .. } = problem.clone();
        let status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST);
        let (kind, title) = ("upstream", "Refused by the server");
        let document = Self::new(failure, kind, title, status);
        Self { code, reason_code, params, unverified: Some(true), ..document }
    }

    /// Describes a failure without labels or names, so any caller may read the result.
    pub fn from_failure(failure: &ApiError) -> Self {
        use StatusCode as S;
        let new = |kind: &str, title, status: StatusCode| Self::new(failure, kind, title, status);
        let with_code = |code: &str, status| Self::refused(failure, code, status);
        let refused = |Refusal { code, reason }: &Refusal| {
            let reason = views::Reason::new(&ReasonRenderer::default(), reason);
            with_code(code.id(), refusal_status(*code)).with_reason(reason)
        };
        let recorded = |refusal: &Refusal| Self {
            blocked: (refusal.code != ErrorCode::ExternalIdConflict).then_some(true),
            ..refused(refusal)
        };
        match failure {
            ApiError::Refused(refusal) => refused(refusal),
            ApiError::RefusedAndRecorded { refusal, transfer } => {
                Self { transaction_id: Some(transfer.to_string()), ..recorded(refusal) }
            }
            ApiError::BookTransferRefused { refusal, proposal } => {
                Self { book_transfer_id: Some(proposal.to_string()), ..recorded(refusal) }
            }
            ApiError::Address(_) => with_code("address_invalid", S::UNPROCESSABLE_ENTITY),
            ApiError::KeyReused => with_code("idempotency_key_reused", S::UNPROCESSABLE_ENTITY),
            ApiError::Malformed(_) | ApiError::InvalidField { .. } => {
                new("malformed", "Malformed request", S::BAD_REQUEST)
            }
            ApiError::KeyMalformed => {
                new("idempotency-key-malformed", "Idempotency-Key is malformed", S::BAD_REQUEST)
            }
            ApiError::MediaType => {
                new("unsupported-media-type", "Not JSON", S::UNSUPPORTED_MEDIA_TYPE)
            }
            ApiError::NotFound { .. } => new("not-found", "Not found", S::NOT_FOUND),
            ApiError::Missing(reason) => new("not-found", "Not found", S::NOT_FOUND)
                .with_reason(views::Reason::new(&ReasonRenderer::default(), reason)),
            ApiError::Unauthenticated => {
                new("unauthenticated", "Authentication required", S::UNAUTHORIZED)
            }
            ApiError::StepUpNeeded => new("step-up-needed", "Step-up required", S::FORBIDDEN),
            ApiError::CrossSite(_) => new("cross-site", "Cross-site request", S::FORBIDDEN),
            ApiError::SignInRefused => new("sign-in-refused", "Not signed in", S::UNAUTHORIZED),
            ApiError::InvitationRefused => {
                new("invitation-refused", "Invalid invitation", S::FORBIDDEN)
            }
            ApiError::SsoFailed => new("sso-failed", "Single sign-on failed", S::UNAUTHORIZED),
            ApiError::SsoSubjectUnknown { .. } => new("sso-unknown", "Unknown user", S::FORBIDDEN),
            ApiError::SsoRequired => new("sso-required", "Single sign-on required", S::FORBIDDEN),
            ApiError::RequestSignature(_) => {
                new("request-signature-invalid", "Invalid signature", S::UNAUTHORIZED)
            }
            ApiError::QuotaExceeded { .. } => {
                new("quota-exceeded", "Daily quota exceeded", S::TOO_MANY_REQUESTS)
            }
            ApiError::TooMany => {
                new("too-many-requests", "Too many requests", S::TOO_MANY_REQUESTS)
            }
            ApiError::TooLarge => new("too-large", "Body too large", S::PAYLOAD_TOO_LARGE),
            ApiError::Method => {
                new("method-not-allowed", "Method not allowed", S::METHOD_NOT_ALLOWED)
            }
            ApiError::Conflict(_) => new("conflict", "Conflict: try again now", S::CONFLICT),
            ApiError::Unavailable(_) => {
                new("unavailable", "Unavailable: try again later", S::SERVICE_UNAVAILABLE)
            }
            ApiError::OutcomeUnknown(reason)
            | ApiError::MirrorStale(reason)
            | ApiError::MirrorHalted(reason) => Self::for_mirror(failure, reason),
            ApiError::Upstream(problem) => Self::passed_on(failure, problem),
            ApiError::Corrupt(_) => {
                new("corrupt", "The server must stop", S::INTERNAL_SERVER_ERROR)
            }
        }
    }
}

/// Returns the parameters of a failure that isn't a refusal. A refusal has those of its reason.
fn params(failure: &ApiError) -> Map<String, Value> {
    let mut params = Map::new();
    if let ApiError::InvalidField { field, .. } = failure {
        params.insert("field".to_owned(), field.as_str().into());
    } else if let ApiError::NotFound { what, id } = failure {
        params.insert("object".to_owned(), (*what).into());
        params.insert("id".to_owned(), id.as_str().into());
    } else if let ApiError::QuotaExceeded { per_day, seconds, .. } = failure {
        params.insert("per_day".to_owned(), per_day.get().into());
        params.insert("retry_after".to_owned(), (*seconds).into());
    }
    params
}

const fn refusal_status(code: ErrorCode) -> StatusCode {
    let is_forbidden =
        matches!(code, ErrorCode::RoleMissing | ErrorCode::UserSuspended | ErrorCode::MakerChecker);
    if is_forbidden { StatusCode::FORBIDDEN } else { StatusCode::UNPROCESSABLE_ENTITY }
}

/// If the response is a refusal, renders it again with token decimals and the names that the caller
/// may read. GraphQL errors and the console's error page are derived from the result.
pub(super) async fn render_for_caller(
    application: &Application,
    caller: &Caller,
    mut response: Response,
) -> Response {
    let Some(failure) = response.extensions_mut().remove::<ApiError>() else { return response };
    let Some(refusal) = failure.refusal() else { return response };
    let reason = application.presenter(caller).await.view(&refusal.reason);
    let document = ProblemDocument::from_failure(&failure).with_reason(reason);
    response.headers_mut().remove(header::CONTENT_LENGTH);
    response.map(|_| axum::Json(document).into_response().into_body())
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        if let ApiError::Corrupt(reason) = &self.0 {
            tracing::error!(reason, "a request found corrupt data");
        }
        let document = ProblemDocument::from_failure(&self.0);
        tracing::debug!(code = %document.code, "a request failed");
        let status = StatusCode::from_u16(document.status);
        let status = status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = (status, axum::Json(document)).into_response();
        let headers = response.headers_mut();
        let problem = HeaderValue::from_static("application/problem+json");
        headers.insert(header::CONTENT_TYPE, problem);
        if let ApiError::QuotaExceeded { seconds, .. } = self.0 {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        if status == StatusCode::SERVICE_UNAVAILABLE || matches!(self.0, ApiError::TooMany) {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        if matches!(self.0, ApiError::Unauthenticated) {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        // Handlers don't render refusals themselves: see `render_for_caller`.
        response.extensions_mut().insert(self.0);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::{ApiError, ProblemDocument};

    #[test]
    fn refusals_conflicts_outages_and_corruption_have_distinct_statuses() {
        let text = || "reason".to_owned();
        for (failure, status, kind) in [
            (ApiError::Address(text()), 422, "/problems/refused/address_invalid"),
            (ApiError::Conflict(text()), 409, "/problems/conflict"),
            (ApiError::Unavailable(text()), 503, "/problems/unavailable"),
            (ApiError::Corrupt(text()), 500, "/problems/corrupt"),
        ] {
            let document = ProblemDocument::from_failure(&failure);
            assert_eq!((document.status, document.kind.as_str()), (status, kind));
        }
    }
}
