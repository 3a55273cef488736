//! The errors of the sandbox's own routes, and the validation of their request bodies.

use std::ops::RangeInclusive;

use axum::{
    http::{HeaderName, StatusCode, header::CONTENT_TYPE},
    response::{IntoResponse, Response},
};
use serde_json::{Map, Value, json};
use strongroom_api_types::responses::ProblemDocument;
use strongroom_domain::{Network, NetworkClass};
use strongroom_sandbox::deployment::{Lie, demo::NETWORKS};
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

/// A JSON object in a request. Unlike serde's errors, those of its methods always name the field.
pub(crate) struct Fields(Map<String, Value>);

impl Fields {
    /// Parses an object that has no fields other than `known`. An empty body counts as `{}`.
    pub(crate) fn parse(body: &[u8], known: &[&str]) -> Result<Self, Problem> {
        let parsed = if body.is_empty() { Ok(Map::new()) } else { serde_json::from_slice(body) };
        let fields: Map<String, Value> = parsed.map_err(|error| {
            let detail = format!("the body must be a JSON object: {error}");
            Problem::new(StatusCode::BAD_REQUEST, "malformed", detail)
        })?;
        if let Some(unknown) = fields.keys().find(|name| !known.contains(&name.as_str())) {
            return Err(Problem::invalid(unknown, &format!("is unknown: expected only {known:?}")));
        }
        Ok(Self(fields))
    }

    /// Returns whether the request has this field.
    pub(crate) fn has(&self, field: &str) -> bool {
        self.0.contains_key(field)
    }

    /// Returns a required string.
    pub(crate) fn text(&self, field: &str, example: &str) -> Result<&str, Problem> {
        let missing = || Problem::invalid(field, &format!("must be a string, such as {example:?}"));
        self.0.get(field).and_then(Value::as_str).ok_or_else(missing)
    }

    /// Returns an integer in `range`. It is required unless it has a default.
    pub(crate) fn integer(
        &self,
        field: &str,
        range: RangeInclusive<u32>,
        default: Option<u32>,
    ) -> Result<u32, Problem> {
        let number = self.0.get(field).map_or(default, |value| value.as_u64()?.try_into().ok());
        let fix = format!("must be an integer from {} to {}", range.start(), range.end());
        number.filter(|number| range.contains(number)).ok_or_else(|| Problem::invalid(field, &fix))
    }

    /// Returns an optional boolean.
    pub(crate) fn flag(&self, field: &str, default: bool) -> Result<bool, Problem> {
        let flag = self.0.get(field).map_or(Some(default), Value::as_bool);
        flag.ok_or_else(|| Problem::invalid(field, "must be true or false"))
    }

    /// Returns the optional field `lie`.
    pub(crate) fn lie(&self, default: Lie) -> Result<Lie, Problem> {
        let lie = self.0.get("lie").cloned().map_or(Ok(default), serde_json::from_value);
        lie.map_err(|error| Problem::invalid("lie", &format!("must name a lie: {error}")))
    }

    /// Returns the field `network`, which must be one of [`NETWORKS`].
    pub(crate) fn network(&self) -> Result<Network, Problem> {
        let unknown = || Problem::invalid("network", &format!("must be {NETWORK_NAMES}"));
        let network = self.text("network", "litecoin-regtest")?.parse::<Network>().ok();
        require_local(network.ok_or_else(unknown)?, "network")
    }
}
