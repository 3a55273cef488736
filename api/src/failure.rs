//! Why a request failed: refused, conflict, unavailable or corrupt, or the request itself is wrong.
//! Callers read these texts, so they contain no secrets.

use std::{fmt::Display, num::NonZeroU32};

use strongroom_chains::PolicyAddressError;
use strongroom_commands::CommandError;
use strongroom_domain::{ProposalId, Refusal, TransferId};
use strongroom_projections::{Behind, QueryError};
use strongroom_service::state::StateError;
use strongroom_store::ReadError;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ApiError {
    /// Refused: a rule forbids it.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The log contains the transfer: with the policy's refusal, or because it has used the external ID before.
    #[error("{refusal}")]
    RefusedAndRecorded { refusal: Refusal, transfer: TransferId },
    /// The proposal has used the book transfer's external ID before.
    #[error("{refusal}")]
    AlreadyProposed { refusal: Refusal, proposal: ProposalId },
    /// The text isn't an address of the network.
    #[error("{0}")]
    Address(String),
    #[error("this Idempotency-Key was used for another request: choose a new one")]
    KeyReused,
    #[error("{0}")]
    Malformed(String),
    /// A field of the body, a query parameter or a path parameter is unknown, missing or invalid.
    #[error("`{field}`: {problem}")]
    InvalidField { field: String, problem: String },
    #[error(
        "the Idempotency-Key is malformed: send 1 to 255 visible ASCII characters without spaces"
    )]
    KeyMalformed,
    #[error("the body isn't JSON: send JSON with `Content-Type: application/json`")]
    MediaType,
    #[error("there is no {what} {id}")]
    NotFound { what: &'static str, id: String },
    /// What was requested doesn't exist, for a reason that the caller can act on.
    #[error("{0}")]
    Missing(strongroom_domain::Reason),
    #[error(
        "the caller isn't known: sign in, or send a valid token as `Authorization: Bearer sr1_…`, or sign the request"
    )]
    Unauthenticated,
    #[error(
        "only a user who has just proved who they are can do this: sign in, step up at /api/v1/session/step-up, and repeat the request within five minutes"
    )]
    StepUpNeeded,
    #[error("{0}")]
    CrossSite(&'static str),
    /// Name, secret or code: never which.
    #[error("signing in failed: check the name, and the passkey or code")]
    SignInRefused,
    /// An invitation that is unknown, withdrawn or used: never which.
    #[error("this invitation isn't valid, or was used: ask for a new one")]
    InvitationRefused,
    #[error("the request's signature isn't accepted: {0}")]
    RequestSignature(SignatureError),
    /// The caller has created too much within a day.
    #[error(
        "this caller can create {per_day} accounts, addresses, withdrawals and other things a day: try again in \
         {seconds} s. The operator can raise `{setting}` in `[limits]` of strongroom.toml"
    )]
    QuotaExceeded { per_day: NonZeroU32, setting: &'static str, seconds: u64 },
    #[error("there were too many requests: try again in a second")]
    TooMany,
    #[error(
        "the body is too long: a book transfer can have 256 KiB, a policy 1 MiB and a PSBT 8 MiB (all through REST), and most requests 64 KiB (`limits.max_body_bytes`)"
    )]
    TooLarge,
    #[error("this path exists, but not with this method: see /api/v1/openapi.json")]
    Method,
    /// Conflict: try again now.
    #[error("{0}")]
    Conflict(String),
    /// Unavailable: try again later.
    #[error("{0}")]
    Unavailable(String),
    /// Corrupt: the server stops.
    #[error("{0}")]
    Corrupt(String),
}

impl ApiError {
    /// Creates an [`Self::InvalidField`]. `field` is a path such as `call.function`, and `problem`
    /// says what was expected.
    pub fn invalid_field(field: &str, problem: impl Display) -> Self {
        Self::InvalidField { field: field.to_owned(), problem: problem.to_string() }
    }

    /// Returns the refusal, if a business rule caused the failure.
    pub const fn refusal(&self) -> Option<&Refusal> {
        let (Self::Refused(refusal)
        | Self::RefusedAndRecorded { refusal, .. }
        | Self::AlreadyProposed { refusal, .. }) = self
        else {
            return None;
        };
        Some(refusal)
    }
}

/// Why an HTTP message signature (RFC 9421) or its content digest (RFC 9530) was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum SignatureError {
    #[error("Signature-Input must be a single list of components with its parameters")]
    MalformedInput,
    #[error("Signature must have the form `label=:…:`, with the same label as Signature-Input")]
    MalformedSignature,
    #[error("the only supported parameters are created, expires, nonce, keyid and alg=\"ed25519\"")]
    UnsupportedParameter,
    #[error("`{parameter}` is required, and must be a Unix time in seconds")]
    MissingTime { parameter: &'static str },
    #[error("`nonce` is required, and must be a unique string of 16 to 128 characters")]
    MissingNonce,
    #[error("`keyid` is required, and must be the service account's ID")]
    MissingKeyId,
    #[error("`created` is in the future. Check the service account's clock")]
    CreatedInFuture,
    #[error("the signature has expired. Sign the request again")]
    Expired,
    #[error("`expires` must be 1 to 60 seconds after `created`")]
    InvalidLifetime,
    #[error("the signature must cover \"{component}\"")]
    NotCovered { component: &'static str },
    #[error(
        "the signature must cover \"@target-uri\", or \"@authority\", \"@path\" and \"@query\""
    )]
    TargetNotCovered,
    #[error("every covered component must be a string")]
    ComponentNotString,
    #[error("covered components can't have parameters")]
    ComponentWithParameters,
    #[error("a component is covered more than once")]
    DuplicateComponent,
    #[error("a covered component is neither a lowercase header name nor a supported `@` name")]
    UnknownComponent,
    #[error("a covered header isn't ASCII text")]
    HeaderNotText,
    #[error("a covered header is missing")]
    MissingHeader,
    #[error("a request with a body requires a signed Content-Digest header")]
    MissingDigest,
    #[error("Content-Digest must have the form `sha-256=:…:`")]
    MalformedDigest,
    #[error("Content-Digest must use sha-256 or sha-512")]
    UnsupportedDigest,
    #[error("the body doesn't match Content-Digest")]
    DigestMismatch,
    #[error("this nonce was used before. Generate a new one for each request")]
    NonceReused,
    /// The service account is unknown or expired, or the signature or source address is wrong. An
    /// unauthenticated caller must not learn which.
    #[error(
        "no service account is authorized to send this request. Check its key, allowed networks and expiry"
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
            CommandError::Corrupt { reason } => Self::Corrupt(reason),
        }
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> Self {
        CommandError::from(error).into()
    }
}

impl From<QueryError> for ApiError {
    fn from(error: QueryError) -> Self {
        let reason = error.to_string();
        match error {
            QueryError::Filter(_) => Self::Malformed(reason),
            QueryError::Database(_) | QueryError::Closed => Self::Unavailable(reason),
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
        // Only the operator needs to know what is wrong.
        tracing::error!(%error, "the server's state can't be used");
        Self::Unavailable("this can't be checked or changed now: try again later".to_owned())
    }
}
