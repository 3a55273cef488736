//! The HTTP/1.1 server of a *witness* (C2SP tlog-witness), which cosigns the log's checkpoints
//! (signed Merkle roots). It limits connections, body size and time. It needs no TLS, because
//! cosignatures are self-authenticating.

use super::{Witness, WitnessResponse};
use hyper::body::{Body as _, Incoming};
use hyper::{Method, Request, Response, header, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use strongroom_eventlog::NOTE_LIMIT;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

/// A further connection evicts the oldest, so that idle ones can't lock out the log's server.
const MAX_CONNECTIONS: usize = 64;
/// Enough for a checkpoint, the first line and up to 63 proof hashes, at 64 bytes per line.
const MAX_BODY_BYTES: usize = NOTE_LIMIT + 64 * 64;
// Slow clients are disconnected, because each occupies a connection slot.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
const BODY_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECTION_TIMEOUT: Duration = Duration::from_mins(2);

const ROUTES: &str = "use POST /add-checkpoint or GET /<origin hash>/checkpoint\n";

/// Serves `witness` on `listener` until the future is dropped.
pub async fn serve(listener: TcpListener, witness: Arc<Witness>) -> io::Result<()> {
    let mut open = VecDeque::<JoinHandle<()>>::new();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => {
                open.retain(|task| !task.is_finished());
                open.push_back(tokio::spawn(connection(stream, Arc::clone(&witness))));
                if open.len() > MAX_CONNECTIONS
                    && let Some(oldest) = open.pop_front()
                {
                    oldest.abort();
                }
            }
            // Accept errors, such as too many open files, are transient, so retry shortly.
            Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
        }
    }
}

async fn connection(stream: TcpStream, witness: Arc<Witness>) {
    let service = service_fn(move |request| respond(request, Arc::clone(&witness)));
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD_TIMEOUT).max_buf_size(64 * 1024);
    // Errors are ignored, because the client retries.
    let served = http.serve_connection(TokioIo::new(stream), service);
    let _ = tokio::time::timeout(CONNECTION_TIMEOUT, served).await;
}

async fn respond(
    request: Request<Incoming>,
    witness: Arc<Witness>,
) -> Result<Response<String>, Infallible> {
    let path = request.uri().path().to_owned();
    let result = match (request.method(), path.as_str()) {
        (&Method::POST, "/add-checkpoint") => {
            match tokio::time::timeout(BODY_TIMEOUT, read_body(request.into_body())).await {
                Ok(Ok(body)) => {
                    // `add_checkpoint` blocks on disk I/O.
                    let done = tokio::task::spawn_blocking(move || witness.add_checkpoint(&body));
                    done.await.unwrap_or_else(|_| {
                        WitnessResponse::text(500, "the witness panicked: this is a bug\n")
                    })
                }
                Ok(Err((status, reason))) => WitnessResponse::text(status, reason),
                Err(_) => WitnessResponse::text(408, "the request took too long\n"),
            }
        }
        (&Method::GET, path) => {
            match path.strip_prefix('/').and_then(|rest| rest.strip_suffix("/checkpoint")) {
                Some(hash) => witness.checkpoint(hash),
                None => WitnessResponse::text(404, ROUTES),
            }
        }
        (_, "/add-checkpoint") => WitnessResponse::text(405, "use POST for /add-checkpoint\n"),
        (_, _) => WitnessResponse::text(404, ROUTES),
    };
    let mut response = Response::new(result.body);
    *response.status_mut() = hyper::StatusCode::from_u16(result.status)
        .unwrap_or(hyper::StatusCode::INTERNAL_SERVER_ERROR);
    let content_type = header::HeaderValue::from_static(result.content_type);
    response.headers_mut().insert(header::CONTENT_TYPE, content_type);
    Ok(response)
}

/// Reads a whole body. Fails with a status and message if it is truncated, too long or not UTF-8.
async fn read_body(body: Incoming) -> Result<String, (u16, &'static str)> {
    let mut body = pin!(body);
    let mut bytes = Vec::new();
    while let Some(frame) = poll_fn(|cx| body.as_mut().poll_frame(cx)).await {
        let frame = frame.map_err(|_| (400, "the request ended too early\n"))?;
        let data = frame.into_data().unwrap_or_default();
        if bytes.len().saturating_add(data.len()) > MAX_BODY_BYTES {
            return Err((413, "the request is longer than any checkpoint\n"));
        }
        bytes.extend_from_slice(&data);
    }
    String::from_utf8(bytes).map_err(|_| (400, "the request is not UTF-8 text\n"))
}
