//! Takes messages of counterparty VASPs (Travel Rule Protocol, TRP). The key of its TLS certificate says which
//! institution sends one. A caller that isn't admitted learns nothing about our clients: every path
//! gets the same response
//! after the same time.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Json, Router,
    extract::{ConnectInfo, Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode},
    middleware,
    response::{IntoResponse as _, Response},
};
use serde_json::json;
use strongroom_api::{
    config::Limits,
    connections::{Certificate, Serving},
    rest::{RateLimits, limits::time},
};
use strongroom_domain::Digest;
use tokio::{
    net::TcpListener,
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};
use tokio_rustls::TlsAcceptor;

use crate::travel::{Institution, Task, TravelRuleService, TrpReply, VERSION, key_of};

/// The longest message, in bytes.
const MAX_MESSAGE_BYTES: usize = 256 * 1024;
/// How long every response takes. Storing a message takes a part of this, and looking for an unknown path less.
const RESPONSE_TIME: Duration = Duration::from_millis(200);
/// The number by which a sender knows its message.
const REQUEST_ID_HEADER: &str = "request-identifier";
const VERSION_HEADER: &str = "api-version";

struct TravelServer {
    service: TravelRuleService,
    rates: RateLimits,
    /// Wakes the job.
    tasks: mpsc::UnboundedSender<Task>,
}

/// Serves until `stop` is true.
pub async fn serve(
    listener: TcpListener,
    service: TravelRuleService,
    tasks: mpsc::UnboundedSender<Task>,
    stop: watch::Receiver<bool>,
) -> Result<(), rustls::Error> {
    let limits = Limits::default();
    let tls = service.trp_client.listening()?;
    let server = Arc::new(TravelServer { service, rates: RateLimits::new(&limits), tasks });
    let in_time = middleware::from_fn_with_state(limits.request_timeout_s, time);
    let router = Router::new().fallback(take).layer(in_time).with_state(server);
    let (_routes, router) = watch::channel(router);
    let tls = Some(TlsAcceptor::from(tls));
    Serving { listener, router, proxies: Vec::new(), limits, tls }.run(stop).await;
    Ok(())
}

async fn take(
    State(server): State<Arc<TravelServer>>,
    ConnectInfo(peer): ConnectInfo<SocketAddr>,
    request: Request,
) -> Response {
    let request_id = request.headers().get(REQUEST_ID_HEADER).cloned();
    let mut response = in_equal_time(server.respond(peer, request)).await;
    let headers = response.headers_mut();
    headers.insert(VERSION_HEADER, HeaderValue::from_static(VERSION));
    if let Some(request_id) = request_id {
        headers.insert(REQUEST_ID_HEADER, request_id);
    }
    response
}

/// Returns a response after [`RESPONSE_TIME`], although it is known earlier.
async fn in_equal_time<T>(response: impl Future<Output = T>) -> T {
    let due = Instant::now() + RESPONSE_TIME;
    let response = response.await;
    sleep_until(due).await;
    response
}

/// Returns the number by which the sender knows its message. `None`: the headers lack it, or a version that we know.
fn request_id(headers: &HeaderMap) -> Option<String> {
    let version = headers.get(VERSION_HEADER)?.to_str().ok()?;
    // Minor versions only add fields.
    if version.split('.').next() != VERSION.split('.').next() {
        return None;
    }
    Some(headers.get(REQUEST_ID_HEADER)?.to_str().ok()?.to_owned())
}

impl TravelServer {
    async fn respond(&self, peer: SocketAddr, request: Request) -> Response {
        let certificate = request.extensions().get::<Certificate>();
        let Some(tls_key) = certificate.and_then(|Certificate(certificate)| key_of(certificate))
        else {
            return StatusCode::UNAUTHORIZED.into_response();
        };
        // Any caller can create keys, so only admitted institutions are counted by theirs, and
        // others by their IP address.
        let counted = if self.service.counterparty(tls_key).is_some() {
            self.rates.message(tls_key)
        } else {
            self.rates.failed(peer.ip())
        };
        if counted.is_err() {
            return StatusCode::TOO_MANY_REQUESTS.into_response();
        }
        if request.method() == Method::GET && request.uri().path() == "/identity" {
            let Institution { name, lei, .. } = &self.service.institution;
            return Json(json!({ "name": name, "lei": lei })).into_response();
        }
        if request.method() != Method::POST {
            return StatusCode::METHOD_NOT_ALLOWED.into_response();
        }
        self.message(tls_key, request).await
    }

    async fn message(&self, tls_key: Digest, request: Request) -> Response {
        let Some(request_id) = request_id(request.headers()) else {
            let reason = format!(
                "send the headers `{VERSION_HEADER}: {VERSION}` and `{REQUEST_ID_HEADER}`\n"
            );
            return (StatusCode::BAD_REQUEST, reason).into_response();
        };
        let path = request.uri().path().to_owned();
        let Ok(body) = axum::body::to_bytes(request.into_body(), MAX_MESSAGE_BYTES).await else {
            return StatusCode::PAYLOAD_TOO_LARGE.into_response();
        };
        match self.service.take(tls_key, &path, &request_id, &body).await {
            Ok((response, task)) => {
                if let Some(task) = task {
                    // The job finds it within a minute anyway.
                    let _ = self.tasks.send(task);
                }
                match response {
                    TrpReply::Version => Json(json!({ "version": VERSION })).into_response(),
                    TrpReply::Taken => StatusCode::NO_CONTENT.into_response(),
                    TrpReply::Unreadable(error) => {
                        (StatusCode::BAD_REQUEST, format!("{error}\n")).into_response()
                    }
                    TrpReply::Malformed => {
                        let reason = "this is no message of the Travel Rule Protocol\n";
                        (StatusCode::BAD_REQUEST, reason).into_response()
                    }
                }
            }
            Err(error) => {
                tracing::warn!(%error, "a message of a counterparty VASP was not stored");
                StatusCode::SERVICE_UNAVAILABLE.into_response()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// By Tokio's clock, which stands still while any task is running.
    #[tokio::test(start_paused = true)]
    async fn every_response_takes_the_same_time() {
        let after = RESPONSE_TIME.as_millis();
        for work in [0, 1, 150] {
            let started = Instant::now();
            in_equal_time(tokio::time::sleep(Duration::from_millis(work))).await;
            assert_eq!(started.elapsed().as_millis(), after, "after {work} ms of work");
        }
    }
}
