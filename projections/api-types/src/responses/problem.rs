//! The body of every error response.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

/// What went wrong (RFC 9457).
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ProblemDocument {
    /// The problem type. It is stable, so programs can match on it.
    #[serde(rename = "type")]
    pub kind: String,
    /// A human-readable summary of the problem type.
    pub title: String,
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
    /// The code of an invalid request.
    pub const MALFORMED: &str = "malformed";
    /// The code with which a mirror reports that it has found a fork or an invalid entry.
    pub const MIRROR_HALTED: &str = "mirror_halted";
    /// The code with which a mirror reports that it can't prove its copy of the log to be recent.
    pub const MIRROR_STALE: &str = "mirror_stale";
    /// The code for an object or a route that doesn't exist.
    pub const NOT_FOUND: &str = "not_found";
    /// The code of an operation that requires a recent step-up.
    pub const STEP_UP_NEEDED: &str = "step_up_needed";

    /// With [`Self::NOT_FOUND`]: the key in `params` of the kind of object that doesn't exist.
    pub const OBJECT_PARAM: &str = "object";
}
