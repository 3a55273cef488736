//! Converts failures to problem documents (RFC 9457). The status tells the caller what to do: retry
//! immediately after 409, retry later after 503, and change something first after 422.

use axum::{
    http::{HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde_json::{Map, Value};
use strongroom_api_types::responses::ProblemDocument;
use strongroom_domain::{ErrorCode, Reason, Refusal, reason::ReasonRenderer};
use strongroom_follower::SIGNATURE_TAG_HEADER;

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

fn describe(failure: &ApiError, code: &str, title: &str, status: StatusCode) -> ProblemDocument {
    ProblemDocument {
        kind: format!("/problems/{}", code.replace('_', "-")),
        title: title.to_owned(),
        status: status.as_u16(),
        detail: failure.to_string(),
        code: code.to_owned(),
        reason_code: None,
        params: params(failure),
        request_id: RequestId::current().to_string(),
        blocked: None,
        transaction_id: None,
        book_transfer_id: None,
        unverified: None,
    }
}

fn describe_refusal(failure: &ApiError, code: &str, status: StatusCode) -> ProblemDocument {
    let document = describe(failure, code, "Refused by a rule", status);
    ProblemDocument { kind: format!("/problems/refused/{code}"), ..document }
}

fn with_reason(document: ProblemDocument, reason: views::Reason) -> ProblemDocument {
    ProblemDocument {
        detail: reason.message,
        reason_code: Some(reason.code),
        params: reason.params,
        ..document
    }
}

/// Describes a failure that only a mirror (a read replica) has: it is stale, it has halted, or
/// it doesn't know the outcome of a forwarded write. Such a failure ends by itself or through
/// an operator.
fn for_mirror(failure: &ApiError, reason: &Reason) -> ProblemDocument {
    let new = |code, title, status| describe(failure, code, title, status);
    let document = if matches!(failure, ApiError::MirrorStale(_)) {
        new(ProblemDocument::MIRROR_STALE, "The mirror is stale", StatusCode::SERVICE_UNAVAILABLE)
    } else if matches!(failure, ApiError::MirrorHalted(_)) {
        new(
            ProblemDocument::MIRROR_HALTED,
            "The mirror has halted",
            StatusCode::SERVICE_UNAVAILABLE,
        )
    } else {
        new("outcome_unknown", "Outcome unknown", StatusCode::SERVICE_UNAVAILABLE)
    };
    with_reason(document, unlabeled(reason))
}

/// Describes another server's refusal. Its code replaces ours, so callers can treat it the same.
fn passed_on(failure: &ApiError, problem: &UpstreamProblem) -> ProblemDocument {
    let UpstreamProblem { status, code, reason_code, params, .. } = problem.clone();
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_REQUEST);
    let (own_code, title) = ("upstream", "Refused by the server");
    let document = describe(failure, own_code, title, status);
    ProblemDocument { code, reason_code, params, unverified: Some(true), ..document }
}

/// Describes a failure without labels or names, so any caller may read the result.
pub fn problem_document(failure: &ApiError) -> ProblemDocument {
    use StatusCode as S;
    let new = |code: &str, title, status: StatusCode| describe(failure, code, title, status);
    let not_found = || new(ProblemDocument::NOT_FOUND, "Not found", S::NOT_FOUND);
    let with_code = |code: &str, status| describe_refusal(failure, code, status);
    let refused = |Refusal { code, reason }: &Refusal| {
        with_reason(with_code(code.id(), refusal_status(*code)), unlabeled(reason))
    };
    let recorded = |refusal: &Refusal| ProblemDocument {
        blocked: (refusal.code != ErrorCode::ExternalIdConflict).then_some(true),
        ..refused(refusal)
    };
    match failure {
        ApiError::Refused(refusal) => refused(refusal),
        ApiError::RefusedAndRecorded { refusal, transfer } => {
            ProblemDocument { transaction_id: Some(transfer.to_string()), ..recorded(refusal) }
        }
        ApiError::BookTransferRefused { refusal, proposal } => {
            ProblemDocument { book_transfer_id: Some(proposal.to_string()), ..recorded(refusal) }
        }
        ApiError::Address(_) => with_code("address_invalid", S::UNPROCESSABLE_ENTITY),
        ApiError::KeyReused => with_code("idempotency_key_reused", S::UNPROCESSABLE_ENTITY),
        ApiError::Malformed(_) | ApiError::InvalidField { .. } => {
            new(ProblemDocument::MALFORMED, "Malformed request", S::BAD_REQUEST)
        }
        ApiError::KeyMalformed => {
            new("idempotency_key_malformed", "Idempotency-Key is malformed", S::BAD_REQUEST)
        }
        ApiError::MediaType => new("unsupported_media_type", "Not JSON", S::UNSUPPORTED_MEDIA_TYPE),
        ApiError::NotFound { .. } => not_found(),
        ApiError::Missing(reason) => with_reason(not_found(), unlabeled(reason)),
        ApiError::Unauthenticated => {
            new("unauthenticated", "Authentication required", S::UNAUTHORIZED)
        }
        ApiError::StepUpNeeded => {
            new(ProblemDocument::STEP_UP_NEEDED, "Step-up required", S::FORBIDDEN)
        }
        ApiError::CrossSite(_) => new("cross_site", "Cross-site request", S::FORBIDDEN),
        ApiError::SignInRefused => new("sign_in_refused", "Not signed in", S::UNAUTHORIZED),
        ApiError::InvitationRefused => {
            new("invitation_refused", "Invalid invitation", S::FORBIDDEN)
        }
        ApiError::SsoFailed => new("sso_failed", "Single sign-on failed", S::UNAUTHORIZED),
        ApiError::SsoSubjectUnknown { .. } => new("sso_unknown", "Unknown user", S::FORBIDDEN),
        ApiError::SsoRequired => new("sso_required", "Single sign-on required", S::FORBIDDEN),
        ApiError::RequestSignature(_) => {
            new("request_signature_invalid", "Invalid signature", S::UNAUTHORIZED)
        }
        ApiError::SignatureTagOutdated { .. } => {
            new("signature_tag_outdated", "Sign the request again", S::CONFLICT)
        }
        ApiError::QuotaExceeded { .. } => {
            new("quota_exceeded", "Daily quota exceeded", S::TOO_MANY_REQUESTS)
        }
        ApiError::TooMany => new("too_many_requests", "Too many requests", S::TOO_MANY_REQUESTS),
        ApiError::TooLarge => new("too_large", "Body too large", S::PAYLOAD_TOO_LARGE),
        ApiError::Method => new("method_not_allowed", "Method not allowed", S::METHOD_NOT_ALLOWED),
        ApiError::Conflict(_) => new("conflict", "Conflict: try again now", S::CONFLICT),
        ApiError::Unavailable(_) => {
            new("unavailable", "Unavailable: try again later", S::SERVICE_UNAVAILABLE)
        }
        ApiError::OutcomeUnknown(reason)
        | ApiError::MirrorStale(reason)
        | ApiError::MirrorHalted(reason) => for_mirror(failure, reason),
        ApiError::Upstream(problem) => passed_on(failure, problem),
        ApiError::Corrupt(_) => new("corrupt", "The server must stop", S::INTERNAL_SERVER_ERROR),
    }
}

fn unlabeled(reason: &Reason) -> views::Reason {
    views::Reason::new(&ReasonRenderer::default(), reason)
}

/// Returns the parameters of a failure that isn't a refusal. A refusal has those of its reason.
fn params(failure: &ApiError) -> Map<String, Value> {
    let mut params = Map::new();
    if let ApiError::InvalidField { field, .. } = failure {
        params.insert("field".to_owned(), field.as_str().into());
    } else if let ApiError::NotFound { what, id } = failure {
        params.insert(ProblemDocument::OBJECT_PARAM.to_owned(), (*what).into());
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
    let document = with_reason(problem_document(&failure), reason);
    response.headers_mut().remove(header::CONTENT_LENGTH);
    response.map(|_| axum::Json(document).into_response().into_body())
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        if let ApiError::Corrupt(reason) = &self.0 {
            tracing::error!(reason, "a request found corrupt data");
        }
        let document = problem_document(&self.0);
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
        if let ApiError::SignatureTagOutdated { tag } = &self.0
            && let Ok(tag) = HeaderValue::from_str(tag)
        {
            headers.insert(SIGNATURE_TAG_HEADER, tag);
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
    use super::{ApiError, problem_document};

    #[test]
    fn refusals_conflicts_outages_and_corruption_have_distinct_statuses() {
        let text = || "reason".to_owned();
        for (failure, status, kind) in [
            (ApiError::Address(text()), 422, "/problems/refused/address_invalid"),
            (ApiError::Conflict(text()), 409, "/problems/conflict"),
            (ApiError::Unavailable(text()), 503, "/problems/unavailable"),
            (ApiError::Corrupt(text()), 500, "/problems/corrupt"),
        ] {
            let document = problem_document(&failure);
            assert_eq!((document.status, document.kind.as_str()), (status, kind));
        }
    }
}
