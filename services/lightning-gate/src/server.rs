//! The HTTP server of the gate, our service in front of the Lightning node lnd. It serves the
//! custody server's requests over mutual TLS. `chains/src/lightning/gate.rs` defines the requests
//! and responses.

use crate::{Gate, GateError, lock};
use axum::{
    Json, Router,
    body::{Body, Bytes},
    extract::{DefaultBodyLimit, Path, Request, State},
    http::StatusCode,
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::{get, post},
};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use rustls::ServerConfig;
use std::{collections::VecDeque, sync::Arc, time::Duration};
use strongroom_chains::lightning::gate::{
    CreatedInvoice, FailureRequest, GateFunds, GateInfo, GateStatus, InstructionProgress,
    InvoiceRequest,
};
use strongroom_domain::deposit::BlockRef;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    task::JoinHandle,
    time::{sleep, timeout},
};
use tokio_rustls::{Accept, TlsAcceptor, server::TlsStream};
use tower::ServiceExt as _;

/// The maximum number of authenticated connections.
const MAX_CONNECTIONS: usize = 16;
/// The maximum number of unfinished TLS handshakes. A new connection evicts the oldest, so that idle
/// ones can't lock out the custody server.
const MAX_HANDSHAKES: usize = 128;
const MAX_BODY_BYTES: usize = 64 * 1024;
/// The timeout for a TLS handshake, and for reading a request's headers.
const TIMEOUT: Duration = Duration::from_secs(10);

type HandlerResult<T> = Result<Json<T>, GateError>;

impl IntoResponse for GateError {
    fn into_response(self) -> Response {
        let status = match self {
            Self::Refused(_) => StatusCode::BAD_REQUEST,
            Self::Stopped(_) | Self::Lnd(_) | Self::Journal(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        (status, self.to_string()).into_response()
    }
}

/// Returns the gate's HTTP routes. They do no authentication of their own, so serve them only over
/// mutual TLS, with [`serve`].
pub fn router(gate: Arc<Gate>) -> Router {
    Router::new()
        .route("/status", get(status))
        .route("/info", get(info))
        .route("/events/{number}", get(event))
        .route("/orders", post(submit))
        .route("/orders/{id}", get(progress))
        .route("/orders/{id}/signed", get(completed_order))
        .route("/failures", post(fail))
        .route("/invoices", post(invoice))
        .route("/funds", get(funds))
        .layer(middleware::from_fn_with_state(Arc::clone(&gate), unless_stopped))
        .layer(DefaultBodyLimit::max(MAX_BODY_BYTES))
        .with_state(gate)
}

/// Rejects all requests while the gate is stopped.
async fn unless_stopped(State(gate): State<Arc<Gate>>, request: Request, next: Next) -> Response {
    let stop_reason = lock(&gate.stop_reason).clone();
    match stop_reason {
        Some(reason) => GateError::Stopped(reason).into_response(),
        None => next.run(request).await,
    }
}

async fn status(State(gate): State<Arc<Gate>>) -> HandlerResult<GateStatus> {
    gate.status().await.map(Json)
}

async fn info(State(gate): State<Arc<Gate>>) -> HandlerResult<GateInfo> {
    let reported = gate.lnd.info().await?.version;
    let credentials = gate.lnd.credentials();
    Ok(Json(GateInfo {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        lnd_version: reported.chars().take_while(|sign| *sign != ' ').collect(),
        lnd_certificate: credentials.certificate.clone(),
        macaroon_expires_at: credentials.macaroon_expires_at,
    }))
}

async fn event(State(gate): State<Arc<Gate>>, Path(number): Path<u64>) -> Response {
    match gate.event(number) {
        Ok(Some(event)) => Json(event).into_response(),
        Ok(None) => (StatusCode::NOT_FOUND, "there is no such event yet").into_response(),
        Err(error) => error.into_response(),
    }
}

async fn submit(State(gate): State<Arc<Gate>>, order: Bytes) -> HandlerResult<InstructionProgress> {
    gate.submit(&order).await.map(Json)
}

async fn progress(
    State(gate): State<Arc<Gate>>,
    Path(id): Path<String>,
) -> HandlerResult<InstructionProgress> {
    gate.progress(&id).await.map(Json)
}

/// Returns a completed order with its signature, which a compromised server may have kept out of the log.
async fn completed_order(
    State(gate): State<Arc<Gate>>,
    Path(id): Path<String>,
) -> HandlerResult<Option<strongroom_domain::Bytes>> {
    let order = gate.journal.order(&id)?;
    let done = order.filter(|order| matches!(order.ended, Some(InstructionProgress::Done { .. })));
    Ok(Json(done.map(|order| order.raw.into())))
}

async fn fail(
    State(gate): State<Arc<Gate>>,
    Json(request): Json<FailureRequest>,
) -> HandlerResult<BlockRef> {
    gate.fail_transfer(request).await.map(Json)
}

async fn invoice(
    State(gate): State<Arc<Gate>>,
    Json(wanted): Json<InvoiceRequest>,
) -> HandlerResult<CreatedInvoice> {
    gate.invoice(&wanted).await.map(Json)
}

async fn funds(State(gate): State<Arc<Gate>>) -> HandlerResult<GateFunds> {
    gate.funds().await.map(Json)
}

/// Serves `router` over TLS, with at most 16 authenticated connections. Never returns.
pub async fn serve(listener: TcpListener, tls: Arc<ServerConfig>, router: Router) {
    let tls = TlsAcceptor::from(tls);
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut handshakes = VecDeque::<JoinHandle<()>>::new();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                handshakes.retain(|handshake| !handshake.is_finished());
                if handshakes.len() >= MAX_HANDSHAKES
                    && let Some(oldest) = handshakes.pop_front()
                {
                    oldest.abort();
                }
                let admitting = admit(tls.accept(stream), Arc::clone(&permits), router.clone());
                handshakes.push_back(tokio::spawn(admitting));
            }
            Err(error) => {
                tracing::error!(%error, "connections can't be accepted");
                sleep(Duration::from_secs(1)).await;
            }
        }
    }
}

/// Authenticates a connection, waits for a permit, and moves it to a task that is never evicted.
async fn admit(handshake: Accept<TcpStream>, permits: Arc<Semaphore>, router: Router) {
    match timeout(TIMEOUT, handshake).await {
        Ok(Ok(stream)) => {
            let permit = permits.acquire_owned().await;
            tokio::spawn(async move {
                serve_connection(stream, router).await;
                drop(permit);
            });
        }
        Ok(Err(error)) => tracing::warn!(%error, "a TLS handshake failed"),
        Err(_late) => tracing::warn!("a TLS handshake took too long"),
    }
}

async fn serve_connection(stream: TlsStream<TcpStream>, router: Router) {
    let response = service_fn(move |request: hyper::Request<Incoming>| {
        router.clone().oneshot(request.map(Body::new))
    });
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(TIMEOUT);
    if let Err(error) = http.serve_connection(TokioIo::new(stream), response).await {
        tracing::debug!(%error, "a connection failed");
    }
}

#[cfg(test)]
mod tests {
    use strongroom_transport::{TlsKey, connecting, listening};
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio_rustls::TlsConnector;

    use super::*;

    #[tokio::test]
    async fn idle_connections_do_not_lock_out_the_server() {
        let key = TlsKey::from_seed(&[1; 32]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(serve(listener, listening(&key, |_| true).unwrap(), Router::new()));
        let connector = TlsConnector::from(Arc::new(connecting(&key, key.public_key()).unwrap()));
        let mut idle = Vec::new();
        for _ in 0..MAX_HANDSHAKES {
            idle.push(TcpStream::connect(address).await.unwrap());
        }
        // The second idle connection is still open afterwards, so the first request awaited no timeout.
        for socket in [TcpStream::connect(address).await.unwrap(), idle.remove(1)] {
            let mut stream = connector.connect(address.ip().into(), socket).await.unwrap();
            stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
            assert_eq!(stream.read_u8().await.unwrap(), b'H');
        }
    }
}
