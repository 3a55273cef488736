//! Content negotiation and conditional requests: JSON or CSV, gzip, and ETags.

use axum::{
    body::{Body, Bytes, HttpBody as _, to_bytes},
    extract::Request,
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::Response,
};
use flate2::{Compression, write::GzEncoder};
use sha2::{Digest as _, Sha256};
use std::io::{self, Write as _};
use strongroom_domain::policy::parse_amount;

use super::Problem;
use crate::{failure::ApiError, sign_in::CurrentSession};

/// Shorter responses fit into one packet anyway.
const MIN_COMPRESSED_BYTES: usize = 1024;
/// The weight `q=1`, in thousandths.
const MAX_WEIGHT: u128 = 1000;

/// A caller's preference for a media type or an encoding. Among equal weights, the more specific
/// match is greater.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Preference {
    /// The quality value in thousandths. 0 means not acceptable.
    pub(super) weight: u128,
    exactness: usize,
}

impl Preference {
    /// Parses `Accept` or `Accept-Encoding`. `names` must be ordered from the widest wildcard to
    /// the exact name, because the most specific match takes precedence (RFC 9110, section 12.5.1).
    pub(super) fn read(headers: &HeaderMap, header: HeaderName, names: &[&str]) -> Self {
        let matching = members(headers, header).filter_map(|member| {
            let mut parts = member.split(';').map(str::trim);
            let stated = parts.next()?;
            let exactness = names.iter().position(|name| name.eq_ignore_ascii_case(stated))?;
            let weight =
                match parts.find_map(|part| part.strip_prefix(['q', 'Q'])?.strip_prefix('=')) {
                    Some(text) => parse_amount(text, 3).ok()?.units().min(MAX_WEIGHT),
                    None => MAX_WEIGHT,
                };
            Some(Self { weight, exactness })
        });
        matching.max_by_key(|preference| preference.exactness).unwrap_or_default()
    }
}

/// Returns the members of a list, which can be spread over several lines of a header.
fn members(headers: &HeaderMap, header: HeaderName) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(header).into_iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim)
}

/// Adds an ETag to a successful GET, and responds with 304 or compresses the body if the caller
/// wants that.
///
/// It must run after the caller was authorized, and while they hold their slot. A stream is passed
/// on unchanged.
pub async fn tag_and_compress(request: Request, next: Next) -> Result<Response, Problem> {
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        return Ok(next.run(request).await);
    }
    let known_tags: Vec<_> =
        members(request.headers(), header::IF_NONE_MATCH).map(str::to_owned).collect();
    // Another site can make a browser send requests with its cookie, and guess secrets such as the
    // CSRF token from the lengths of compressed responses (BREACH). Other responses with secrets
    // are those to POST.
    let may_compress =
        request.extensions().get::<CurrentSession>().is_none() && wants_gzip(request.headers());
    let response = next.run(request).await;
    if response.status() != StatusCode::OK || response.body().size_hint().exact().is_none() {
        return Ok(response);
    }
    let (mut parts, body) = response.into_parts();
    let bytes = to_bytes(body, usize::MAX).await.map_err(unavailable)?;
    let tag = entity_tag(&parts.headers, &bytes);
    // The tag is weak, because it is the same with and without compression (RFC 9110, section
    // 8.8.1).
    let weak_tag = HeaderValue::try_from(format!("W/{tag}")).map_err(unavailable)?;
    parts.headers.insert(header::ETAG, weak_tag);
    parts.headers.append(header::VARY, HeaderValue::from_static("Accept, Accept-Encoding"));
    if known_tags.iter().any(|other| other == "*" || other.trim_start_matches("W/") == tag) {
        parts.status = StatusCode::NOT_MODIFIED;
        parts.headers.remove(header::CONTENT_TYPE);
        return Ok(Response::from_parts(parts, Body::empty()));
    }
    if !may_compress || bytes.len() < MIN_COMPRESSED_BYTES {
        return Ok(Response::from_parts(parts, Body::from(bytes)));
    }
    // A page of the log can have megabytes, which must not delay other requests.
    let compressed =
        tokio::task::spawn_blocking(move || gzip(&bytes)).await.map_err(unavailable)?;
    let compressed = compressed.map_err(unavailable)?;
    parts.headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    Ok(Response::from_parts(parts, Body::from(compressed)))
}

fn unavailable(error: impl std::fmt::Display) -> Problem {
    Problem(ApiError::Unavailable(format!("can't encode the response: {error}")))
}

fn wants_gzip(headers: &HeaderMap) -> bool {
    let weight = |name| Preference::read(headers, header::ACCEPT_ENCODING, &["*", name]).weight;
    weight("gzip") > 0 && weight("gzip") >= weight("identity")
}

/// Hashes the body and `Link`, because only that header changes when a full page of CSV gains a
/// next page.
fn entity_tag(headers: &HeaderMap, body: &Bytes) -> String {
    let link = headers.get(header::LINK).map_or_default(HeaderValue::as_bytes);
    let hash = Sha256::new().chain_update(link).chain_update(b"\n").chain_update(body).finalize();
    format!("\"{}\"", hex::encode(hash))
}

fn gzip(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes)?;
    encoder.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::{Router, middleware::from_fn, routing::get};
    use tower::ServiceExt as _;

    #[tokio::test]
    async fn a_stream_keeps_streaming() {
        let endless = || async {
            Body::from_stream(futures::stream::pending::<Result<String, std::io::Error>>())
        };
        let router: Router =
            Router::new().route("/", get(endless)).layer(from_fn(tag_and_compress));
        let request = Request::get("/").header("accept-encoding", "gzip").body(Body::empty());
        let response = router.oneshot(request.unwrap()).await.unwrap();
        assert!(!response.headers().contains_key(header::ETAG));
        assert!(!response.headers().contains_key(header::CONTENT_ENCODING));
    }
}
