//! The errors of API requests. Callers see these messages, so they must not contain secrets.
//!
//! Some occur only on a *mirror*: a read replica that verifies the log, and forwards writes to the
//! custody server.

use std::{fmt::Display, num::NonZeroU32};

use serde::Deserialize as _;
use serde_json::{Map, Value};
use strongroom_api_types::responses::ProblemDocument;
use strongroom_chains::PolicyAddressError;
use strongroom_commands::CommandError;
use strongroom_domain::{ProposalId, Reason, Refusal, TransferId};
use strongroom_projections::{Behind, QueryError};
use strongroom_service::state::StateError;
use strongroom_store::ReadError;

/// Why a request failed: either the request itself is invalid, or it ran into one of the four kinds
/// of failure (refused, conflict, unavailable or corrupt).
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant documents its fields")]
pub enum ApiError {
    /// A business rule refused the request.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A request for a withdrawal failed with `refusal`, and the log has a `transfer` for it: an
    /// earlier one if the code is `external_id_conflict`, and otherwise this one, recorded as
    /// blocked.
    #[error("{refusal}")]
    RefusedAndRecorded { refusal: Refusal, transfer: TransferId },
    /// Like [`Self::RefusedAndRecorded`], for a book transfer.
    #[error("{refusal}")]
    BookTransferRefused { refusal: Refusal, proposal: ProposalId },
    /// The string isn't a valid address on the network.
    #[error("{0}")]
    Address(String),
    /// The `Idempotency-Key` was already used for a different request.
    #[error("this Idempotency-Key was used for another request: choose a new one")]
    KeyReused,
    /// The request is invalid in a way that isn't attributed to one field.
    #[error("{0}")]
    Malformed(String),
    /// A body field, query parameter or path parameter is unknown, missing or invalid. `field` is
    /// its path, and `problem` explains what was expected.
    #[error("`{field}`: {problem}")]
    InvalidField { field: String, problem: String },
    /// The `Idempotency-Key` header has an invalid length or invalid characters.
    #[error(
        "the Idempotency-Key is malformed: send 1 to 255 visible ASCII characters without spaces"
    )]
    KeyMalformed,
    /// The `Content-Type` isn't JSON.
    #[error("the body isn't JSON: send JSON with `Content-Type: application/json`")]
    MediaType,
    /// No object of the kind `what` has this `id`, or the caller may not know that it exists.
    #[error("there is no {what} {id}")]
    NotFound { what: &'static str, id: String },
    /// The requested resource doesn't exist, for a reason that the caller can act on.
    #[error("{0}")]
    Missing(Reason),
    /// The request has no valid credential.
    #[error(
        "authentication is required: sign in, send a valid API token as `Authorization: Bearer sr1_…`, or sign the request"
    )]
    Unauthenticated,
    /// The operation requires a recent step-up.
    #[error(
        "this operation requires a recent step-up: sign in, step up at /api/v1/session/step-up, and retry within five minutes"
    )]
    StepUpNeeded,
    /// The request failed a CSRF check.
    #[error("{0}")]
    CrossSite(&'static str),
    /// The name, passkey or recovery code is wrong. The error never reveals which.
    #[error("signing in failed: check the name, and the passkey or code")]
    SignInRefused,
    /// The invitation is unknown, withdrawn or used. The error never reveals which.
    #[error("this invitation isn't valid, or was used: ask for a new one")]
    InvitationRefused,
    /// The identity provider didn't authenticate the user, or its response is invalid. Only the
    /// server's log has the cause.
    #[error("single sign-on was denied, took too long or was invalid: sign in again")]
    SsoFailed,
    /// The identity provider's `subject` belongs to no user. It has only harmless characters.
    #[error(
        "your account at the identity provider belongs to no user here: ask the operator to add the subject {subject}"
    )]
    SsoSubjectUnknown { subject: String },
    /// Single sign-on is required, and the user hasn't completed it.
    #[error(
        "single sign-on is required: sign in with your own account at the identity provider first"
    )]
    SsoRequired,
    /// A service account's request signature was rejected.
    #[error("the request's signature isn't accepted: {0}")]
    RequestSignature(SignatureError),
    /// A valid request signature lacks this process's `tag`, so another process may have accepted it.
    #[error(
        "the signature must have this server's current tag, which changes at each restart or failover: sign the request again with `tag=\"{tag}\"`"
    )]
    SignatureTagOutdated { tag: String },
    /// The caller has exhausted its daily quota of `per_day` new objects, and can retry in
    /// `seconds`. `setting` is the quota's key in `[limits]`.
    #[error(
        "this caller can create {per_day} accounts, addresses, withdrawals and other objects a day: try again in \
         {seconds} s. The operator can raise `{setting}` in `[limits]` of strongroom.toml"
    )]
    QuotaExceeded { per_day: NonZeroU32, setting: &'static str, seconds: u64 },
    /// The caller has exceeded its rate limit or its share of concurrent requests.
    #[error("too many requests: try again in a second")]
    TooMany,
    /// The body exceeds the route's size limit.
    #[error(
        "the body is too large: a book transfer can have 256 KiB, a policy 1 MiB and a PSBT 8 MiB (all through REST), and most requests 64 KiB (`limits.max_body_bytes`)"
    )]
    TooLarge,
    /// The route doesn't support the HTTP method.
    #[error("this path exists, but not with this method: see /api/v1/openapi.json")]
    Method,
    /// The request conflicted with a concurrent one, and can be retried immediately.
    #[error("{0}")]
    Conflict(String),
    /// The server or one of its dependencies is unavailable. The request can be retried later.
    #[error("{0}")]
    Unavailable(String),
    /// A mirror has forwarded the request, but can't confirm from its own copy of the log what came
    /// of it. It may have taken effect, or may still do so.
    #[error("{0}")]
    OutcomeUnknown(Reason),
    /// A mirror can't prove that its copy of the log is recent.
    #[error("{0}")]
    MirrorStale(Reason),
    /// A mirror has found a fork or an invalid entry, and waits for its operator.
    #[error("{0}")]
    MirrorHalted(Reason),
    /// The server to which a mirror forwarded the request claims to have refused it.
    #[error("{}", .0.detail)]
    Upstream(Box<UpstreamProblem>),
    /// Stored data is corrupt, so the server must stop.
    #[error("{0}")]
    Corrupt(String),
}

/// The parts of another server's problem document that a mirror passes on. None is verified.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UpstreamProblem {
    /// The HTTP status.
    pub status: u16,
    /// The error code.
    pub code: String,
    /// The code of the specific check that failed, if a rule refused the request.
    pub reason_code: Option<String>,
    /// The explanation, without control characters.
    pub detail: String,
    /// The values that `detail` refers to.
    pub params: Map<String, Value>,
    /// Whether the server claims that the log has the order as blocked. Callers never get this claim.
    pub claims_blocked: bool,
}

impl UpstreamProblem {
    /// The maximum length of each text, in characters.
    const MAX_CHARS: usize = 1_000;

    /// Reads a problem document, which may be hostile or no problem document at all.
    pub(crate) fn new(status: u16, body: &Value) -> Self {
        let document = ProblemDocument::deserialize(body).unwrap_or_else(|_| ProblemDocument {
            code: ProblemDocument::MALFORMED.to_owned(),
            ..ProblemDocument::default()
        });
        let sanitize = |text: &str| -> String {
            text.chars().filter(|c| !c.is_control()).take(Self::MAX_CHARS).collect()
        };
        Self {
            status,
            code: sanitize(&document.code),
            claims_blocked: document.blocked == Some(true),
            reason_code: document.reason_code.as_deref().map(sanitize),
            detail: sanitize(&document.detail),
            params: document.params,
        }
    }
}

impl ApiError {
    /// Creates an [`Self::InvalidField`]. `field` is a path such as `call.function`, and `problem`
    /// explains what was expected.
    pub fn invalid_field(field: &str, problem: impl Display) -> Self {
        Self::InvalidField { field: field.to_owned(), problem: problem.to_string() }
    }

    /// Returns the refusal, if a business rule caused the failure.
    pub const fn refusal(&self) -> Option<&Refusal> {
        let (Self::Refused(refusal)
        | Self::RefusedAndRecorded { refusal, .. }
        | Self::BookTransferRefused { refusal, .. }) = self
        else {
            return None;
        };
        Some(refusal)
    }
}

/// Why an HTTP message signature (RFC 9421) or its content digest (RFC 9530) was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each variant documents its fields")]
pub enum SignatureError {
    /// `Signature-Input` isn't a dictionary with exactly one inner list.
    #[error("Signature-Input must be a single list of components with its parameters")]
    MalformedInput,
    /// `Signature` isn't a single 64-byte value under the label of `Signature-Input`.
    #[error("Signature must have the form `label=:…:`, with the same label as Signature-Input")]
    MalformedSignature,
    /// A signature parameter is unknown, has the wrong type, or names another algorithm.
    #[error(
        "the only supported parameters are created, expires, nonce, keyid, tag and alg=\"ed25519\""
    )]
    UnsupportedParameter,
    /// The timestamp `parameter` (`created` or `expires`) is missing or out of range.
    #[error("`{parameter}` is required, and must be a Unix time in seconds")]
    MissingTime { parameter: &'static str },
    /// The nonce is missing or has an invalid length.
    #[error("`nonce` is required, and must be a unique string of 16 to 128 characters")]
    MissingNonce,
    /// `keyid` is missing or isn't a valid ID.
    #[error("`keyid` is required, and must be the service account's ID")]
    MissingKeyId,
    /// `created` is ahead of the server's clock by more than the tolerated skew.
    #[error("`created` is in the future. Check the service account's clock")]
    CreatedInFuture,
    /// The time in `expires` has passed.
    #[error("the signature has expired. Sign the request again")]
    Expired,
    /// The validity period is empty or longer than a minute.
    #[error("`expires` must be 1 to 60 seconds after `created`")]
    InvalidLifetime,
    /// The signature doesn't cover the required `component`.
    #[error("the signature must cover \"{component}\"")]
    NotCovered { component: &'static str },
    /// The signature doesn't cover the whole target URI.
    #[error(
        "the signature must cover \"@target-uri\", or \"@authority\", \"@path\" and \"@query\""
    )]
    TargetNotCovered,
    /// A component identifier isn't a structured-field string.
    #[error("every covered component must be a string")]
    ComponentNotString,
    /// A component identifier has parameters, such as `;req`.
    #[error("covered components can't have parameters")]
    ComponentWithParameters,
    /// A component is listed twice.
    #[error("a component is covered more than once")]
    DuplicateComponent,
    /// A component is neither a lowercase header name nor a supported derived component.
    #[error("a covered component is neither a lowercase header name nor a supported `@` name")]
    UnknownComponent,
    /// A covered header contains bytes other than visible ASCII.
    #[error("a covered header isn't ASCII text")]
    HeaderNotText,
    /// The request lacks a header that the signature covers.
    #[error("a covered header is missing")]
    MissingHeader,
    /// The request has a body but no `Content-Digest` header.
    #[error("a request with a body requires a signed Content-Digest header")]
    MissingDigest,
    /// `Content-Digest` isn't a dictionary of byte sequences.
    #[error("Content-Digest must have the form `sha-256=:…:`")]
    MalformedDigest,
    /// `Content-Digest` contains no digest of a supported algorithm.
    #[error("Content-Digest must use sha-256 or sha-512")]
    UnsupportedDigest,
    /// The body's hash differs from the signed digest.
    #[error("the body doesn't match Content-Digest")]
    DigestMismatch,
    /// The server has already accepted this nonce, so the request may be a replay.
    #[error("this nonce was used before. Generate a new one for each request")]
    NonceReused,
    /// The service account is unknown or expired, or the signature or source address is wrong. An
    /// unauthenticated caller must not learn which.
    #[error(
        "no service account is authorized to send this request. Check its key, allowed networks and expiry, and that it isn't suspended"
    )]
    Unauthorized,
}

impl From<CommandError> for ApiError {
    fn from(error: CommandError) -> Self {
        match error {
            CommandError::Refused(refusal) => Self::Refused(refusal),
            CommandError::KeyReused { .. } => Self::KeyReused,
            CommandError::Conflict { reason } => Self::Conflict(reason),
            CommandError::Unavailable { reason } => Self::Unavailable(reason),
            // The standby or the restarted server responds to the retry.
            CommandError::Stopped { reason } => Self::Unavailable(format!(
                "the server is stopping, and the request may have taken effect: repeat it with the \
                 same Idempotency-Key ({reason})"
            )),
            CommandError::Corrupt { reason } => Self::Corrupt(reason),
        }
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        CommandError::from(error).into()
    }
}

impl From<strongroom_projections::CellError> for ApiError {
    fn from(error: strongroom_projections::CellError) -> Self {
        QueryError::from(error).into()
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        let reason = error.to_string();
        match error {
            QueryError::Filter(_) => Self::Malformed(reason),
            QueryError::Database(_) | QueryError::Rebuilding | QueryError::Closed => {
                Self::Unavailable(reason)
            }
            QueryError::Corrupt(_) => Self::Corrupt(reason),
        }
    }
}

impl From<Behind> for ApiError {
    fn from(behind: Behind) -> Self {
        Self::Unavailable(behind.to_string())
    }
}

impl From<PolicyAddressError> for ApiError {
    fn from(error: PolicyAddressError) -> Self {
        match error {
            PolicyAddressError::Invalid(reason) => Self::Address(reason),
            PolicyAddressError::Refused(refusal) => Self::Refused(refusal),
        }
    }
}

impl From<StateError> for ApiError {
    fn from(error: StateError) -> Self {
        // The details are for the operator, not for the caller.
        tracing::error!(%error, "failed to access the server's state");
        Self::Unavailable("the server's state is unavailable: try again later".to_owned())
    }
}
