//! The errors of the sandbox's own routes, and the validation of their request bodies.

use std::ops::RangeInclusive;

use axum::{
    http::{HeaderName, StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use strongroom_api_types::responses::ProblemDocument;
use strongroom_domain::{Network, NetworkClass};
use strongroom_sandbox::deployment::demo::NETWORKS;
use uuid::Uuid;

const NETWORK_NAMES: &str = "bitcoin-regtest, litecoin-regtest or ethereum-dev";

/// An error response in the API's format (RFC 9457).
#[derive(Debug)]
pub(crate) struct Problem {
    status: StatusCode,
    code: &'static str,
    /// The request's field that caused it.
    field: Option<String>,
    detail: String,
}

impl Problem {
    /// An error that concerns no particular field.
    pub(crate) fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Self {
        Self { status, code, field: None, detail: detail.into() }
    }

    /// A field has an unusable value. `fix` continues a sentence that begins with the field's name.
    pub(crate) fn invalid(field: &str, fix: &str) -> Self {
        Self {
            status: StatusCode::BAD_REQUEST,
            code: "malformed",
            field: Some(field.to_owned()),
            detail: format!("`{field}` {fix}"),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let Self { status, code, field, detail } = self;
        let request_id = format!("req_{}", Uuid::now_v7().simple());
        let params = field.map(|field| ("field".to_owned(), Value::from(field)));
        let body = json!(ProblemDocument {
            kind: format!("/problems/sandbox/{code}"),
            title: status.canonical_reason().unwrap_or("Error").to_owned(),
            status: status.as_u16(),
            detail,
            code: code.to_owned(),
            params: params.into_iter().collect(),
            request_id: request_id.clone(),
            ..ProblemDocument::default()
        });
        let headers = [
            (CONTENT_TYPE, "application/problem+json".to_owned()),
            (HeaderName::from_static("request-id"), request_id),
        ];
        (status, headers, body.to_string()).into_response()
    }
}

/// Refuses a network that has no node here. `field` is where the request names it.
pub(crate) fn require_local(network: Network, field: &str) -> Result<Network, Problem> {
    if NETWORKS.contains(&network) {
        return Ok(network);
    }
    let (code, why) = match network.class() {
        NetworkClass::Mainnet | NetworkClass::Custom => ("mainnet_refused", "can hold real funds"),
        NetworkClass::Testnet | NetworkClass::Local => ("network_unavailable", "has no node here"),
    };
    let fix = format!("names {network}, which {why}: use {NETWORK_NAMES}");
    Err(Problem { status: StatusCode::UNPROCESSABLE_ENTITY, code, ..Problem::invalid(field, &fix) })
}

/// Parses a request's JSON object, with errors that name the field. An empty body counts as `{}`.
pub(crate) fn parse_body<T: DeserializeOwned>(body: &[u8]) -> Result<T, Problem> {
    let parsed = if body.is_empty() { Ok(Map::new()) } else { serde_json::from_slice(body) };
    let fields: Map<String, Value> = parsed.map_err(|error| {
        let detail = format!("the body must be a JSON object: {error}");
        Problem::new(StatusCode::BAD_REQUEST, "malformed", detail)
    })?;
    serde_path_to_error::deserialize(Value::Object(fields)).map_err(|error| {
        let message = error.inner().to_string();
        // Serde reports a missing field at the object that lacks it.
        match message.strip_prefix("missing field `").and_then(|rest| rest.strip_suffix('`')) {
            Some(missing) => Problem::invalid(missing, "is required"),
            None => Problem::invalid(&error.path().to_string(), &format!("is invalid: {message}")),
        }
    })
}

/// Refuses a value of `field` that is outside `range`.
pub(crate) fn require_within(
    field: &str,
    number: u32,
    range: RangeInclusive<u32>,
) -> Result<u32, Problem> {
    let fix = format!("must be an integer from {} to {}", range.start(), range.end());
    range.contains(&number).then_some(number).ok_or_else(|| Problem::invalid(field, &fix))
}

/// Parses the field `network`, which must be one of [`NETWORKS`].
pub(crate) fn parse_network(name: &str) -> Result<Network, Problem> {
    let unknown = || Problem::invalid("network", &format!("must be {NETWORK_NAMES}"));
    require_local(name.parse().ok().ok_or_else(unknown)?, "network")
}
