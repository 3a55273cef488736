//! What a browser gets without signing in: the sandbox's own pages, and the console as a read-only
//! guest. The custody server has no guests: it sees the API token of an ordinary viewer.

use axum::{
    body::{Body, to_bytes},
    extract::Request,
    http::{HeaderMap, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse as _, Redirect, Response},
};
use strongroom_api_types::{RequestTransaction, objects, pin_fields, requests, responses};
use strongroom_sandbox::deployment::demo::requests::Fund;

use crate::problem::Problem;
use crate::proxy::{Proxy, buffer};

const HTML: &str = "text/html; charset=utf-8";
/// The path, content type and content of each of the sandbox's own files.
const FILES: [(&str, &str, &str); 6] = [
    ("/sandbox/icon.svg", "image/svg+xml", include_str!("../../../../console/src/assets/icon.svg")),
    ("/sandbox", HTML, include_str!("pages/home.html")),
    ("/sandbox/rest", HTML, include_str!("pages/rest.html")),
    ("/sandbox/graphql", HTML, include_str!("pages/graphql.html")),
    ("/sandbox/sandbox.css", "text/css", include_str!("pages/sandbox.css")),
    ("/sandbox/sandbox.js", "text/javascript", include_str!("pages/sandbox.js")),
];
const CONTENT_POLICY: &str = "default-src 'self' 'unsafe-inline'; frame-ancestors 'none'";

// The pages' scripts and example queries name these fields.
pin_fields! {
    Fund { asset, address, amount_decimal }
    RequestTransaction { account_id, amount_decimal, client_id, destination, external_id, wallet_id }
    objects::Account { asset, available_decimal, client_id, locked_decimal }
    objects::Address { account_id, address, branch, client_id, wallet_id }
    objects::Client { id, external_id, kind, label, state }
    objects::Posting { asset, fee, paid, received }
    objects::Transaction { amount_decimal, asset, state, txid, r#type, wallet_id }
    objects::Wallet { id, label, network, state, tier }
    requests::ChangeLabel { labeled }
    requests::CreateClient { external_id, label }
    responses::Event { created_at, data, kind, log_position }
    responses::ListPage<()> { data }
    responses::ProblemDocument { detail }
}

/// The end of the console's banner, before which the proxy inserts [`BANNER_LINK`].
const BANNER_END: &str = "</p></aside>";
const BANNER_LINK: &str =
    r#" <a href="/sandbox">Get an invitation, test coins or an API explorer</a>"#;

fn mentions(headers: &HeaderMap, name: impl header::AsHeaderName, word: &str) -> bool {
    headers.get(name).and_then(|value| value.to_str().ok()).is_some_and(|text| text.contains(word))
}

/// Returns the sandbox's own page for a request, if it has one.
pub(crate) fn own_page(request: &Request) -> Option<Response> {
    let path = request.uri().path().trim_end_matches('/');
    if request.method() != Method::GET {
        return None;
    }
    if path == "/graphql" && mentions(request.headers(), header::ACCEPT, "text/html") {
        return Some(Redirect::to("/sandbox/graphql").into_response());
    }
    let (_, kind, content) = FILES.into_iter().find(|(own, ..)| *own == path)?;
    let headers = [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, CONTENT_POLICY)];
    Some((headers, content).into_response())
}

/// Returns whether a browser reads without an API token. Other clients still get the API's 401.
pub(crate) fn is_browsing(request: &Request) -> bool {
    let headers = request.headers();
    let is_browser = mentions(headers, header::ACCEPT, "text/html")
        || mentions(headers, "sec-fetch-site", "same-origin");
    // Another site could reach this port under its own name, by DNS rebinding.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()?.split(':').next());
    let needs_session = ["/passkey", "/sessions"].contains(&request.uri().path());
    is_browser
        && !needs_session
        && matches!(host, Some("localhost" | "127.0.0.1"))
        && (request.method() == Method::GET || request.uri().path() == "/graphql")
        && !headers.contains_key(header::AUTHORIZATION)
        && !headers.contains_key(header::UPGRADE)
}

/// Forwards a browser's request with its own session, or else as the guest. A cookie may be left
/// over from an earlier sandbox, so only the server's response shows whether the session is valid.
pub(crate) async fn forward(
    proxy: &Proxy,
    request: Request,
    token: &str,
) -> Result<Response, Problem> {
    let (mut head, body) = request.into_parts();
    let body = buffer(body).await?;
    let mut own = None;
    if head.headers.contains_key(header::COOKIE) {
        let response =
            proxy.forward(Request::from_parts(head.clone(), body.clone().into())).await?;
        let is_signed_out = response.status() == StatusCode::UNAUTHORIZED
            || mentions(response.headers(), header::LOCATION, "/sign-in");
        own = (!is_signed_out).then_some(response);
    }
    let response = if let Some(response) = own {
        response
    } else {
        head.headers.remove(header::COOKIE);
        let bearer = HeaderValue::try_from(format!("Bearer {token}")).expect("ASCII");
        head.headers.insert(header::AUTHORIZATION, bearer);
        proxy.forward(Request::from_parts(head, body.into())).await?
    };
    if !mentions(response.headers(), header::CONTENT_TYPE, "text/html") {
        return Ok(response);
    }
    let (mut head, page) = response.into_parts();
    let page = to_bytes(page, usize::MAX).await.map_err(|error| {
        Problem::new(StatusCode::BAD_GATEWAY, "server_unreachable", error.to_string())
    })?;
    let page =
        String::from_utf8_lossy(&page).replacen(BANNER_END, &[BANNER_LINK, BANNER_END].concat(), 1);
    head.headers.remove(header::CONTENT_LENGTH);
    Ok(Response::from_parts(head, Body::from(page)))
}
