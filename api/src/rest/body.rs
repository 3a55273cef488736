//! Extractors for bodies, queries, path IDs and the `Idempotency-Key`, which reject invalid input
//! with a problem document.

use axum::{
    body::Bytes,
    extract::{FromRequest, FromRequestParts, Path, Request},
    http::{HeaderMap, StatusCode, header::CONTENT_TYPE, request::Parts},
};
use serde::de::DeserializeOwned;

use super::Problem;
use crate::{
    application::{IdempotentRequest, no_id_in_path, read_json, read_query_string},
    failure::ApiError,
};

const IDEMPOTENCY_KEY_HEADER: &str = "idempotency-key";

/// The parameters of a query.
pub(crate) struct QueryParameters<T>(pub T);

/// Extracts and parses the ID in a request's path.
pub struct Id<T>(pub T);

/// Reads the body. Rejects any content type other than JSON, which is assumed if none is given.
pub(super) async fn bytes(request: Request) -> Result<Vec<u8>, Problem> {
    if !says_json(request.headers()) {
        return Err(Problem(ApiError::MediaType));
    }
    Bytes::from_request(request, &()).await.map(Vec::from).map_err(|rejection| {
        if rejection.status() == StatusCode::PAYLOAD_TOO_LARGE {
            return Problem(ApiError::TooLarge);
        }
        Problem(ApiError::Malformed(rejection.body_text()))
    })
}

fn says_json(headers: &HeaderMap) -> bool {
    let Some(stated) = headers.get(CONTENT_TYPE) else { return true };
    let media = stated.to_str().ok().and_then(|stated| stated.split(';').next());
    media.is_some_and(|media| media.trim().eq_ignore_ascii_case("application/json"))
}

pub(crate) async fn json<T: DeserializeOwned>(request: Request) -> Result<T, Problem> {
    Ok(read_json(&bytes(request).await?)?)
}

/// Reads the body and the `Idempotency-Key`. A request without a key is never deduplicated. An
/// empty body is equivalent to `{}`.
pub(super) async fn idempotent(request: Request) -> Result<(IdempotentRequest, Vec<u8>), Problem> {
    let key =
        request.headers().get(IDEMPOTENCY_KEY_HEADER).map(|key| key.to_str().map(str::to_owned));
    let key = key.transpose().map_err(|_| Problem(ApiError::KeyMalformed))?;
    let name = format!("{} {}", request.method(), request.uri().path());
    let bytes = bytes(request).await?;
    let bytes = if bytes.is_empty() { b"{}".to_vec() } else { bytes };
    let idempotency = match key {
        Some(key) => IdempotentRequest::new(&key, &name, read_json(&bytes)?)?,
        None => IdempotentRequest::unrepeatable(),
    };
    Ok((idempotency, bytes))
}

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for QueryParameters<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Ok(Self(read_query_string(parts.uri.query().unwrap_or_default().as_bytes())?))
    }
}

impl<T: std::str::FromStr<Err: std::fmt::Display>, S: Send + Sync> FromRequestParts<S> for Id<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let path = Path::<Vec<(String, String)>>::from_request_parts(parts, state).await;
        let path = path.map_err(|error| Problem(ApiError::Malformed(error.body_text())))?;
        let (name, value) = path.0.into_iter().next().ok_or_else(no_id_in_path)?;
        let invalid = |error: T::Err| Problem(ApiError::invalid_field(&name, error));
        value.parse().map(Self).map_err(invalid)
    }
}
