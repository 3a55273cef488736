//! The `monitor` listener: `/healthz`, `/readyz` and `/metrics`. It has a thread of its own, so that
//! it also responds while the observer verifies its copy of the log.

use std::{
    convert::Infallible,
    fmt::{Display, Write as _},
    net::SocketAddr,
    sync::{Arc, OnceLock},
    thread,
    time::Duration,
};

use anyhow::{Context as _, Result};
use hyper::{
    Request, Response, StatusCode,
    body::Incoming,
    header::{CONTENT_TYPE, HeaderValue},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use strongroom_worker::WorkerHandle;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{Semaphore, oneshot},
    time::{sleep, timeout},
};

use crate::CustodyConnection;

/// The observer is ready while it has been current within this time: three long polls.
const MAX_STALENESS: Duration = Duration::from_mins(1);
const MAX_CONNECTIONS: usize = 64;
/// How long a connection may last. It serves one request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);
const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// What the monitor reports on. It is empty until the jobs have started.
type Observed = Arc<OnceLock<(CustodyConnection, WorkerHandle)>>;

/// The listener. Dropping it closes the socket.
pub(crate) struct Monitor {
    observed: Observed,
    _stop: oneshot::Sender<()>,
}

impl Monitor {
    /// Binds `address`. The service is reported as not ready until [`Self::show`] is called.
    pub(crate) fn listen(address: SocketAddr) -> Result<Self> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let listener = runtime.block_on(TcpListener::bind(address));
        let listener = listener.with_context(|| format!("can't listen at `monitor` {address}"))?;
        let (stop, stopped) = oneshot::channel();
        let observed = Observed::default();
        let serving = serve(listener, Arc::clone(&observed));
        thread::Builder::new().name("monitor".to_owned()).spawn(move || {
            runtime.block_on(async {
                tokio::select! {
                    () = serving => {}
                    _ = stopped => {}
                }
            });
        })?;
        Ok(Self { observed, _stop: stop })
    }

    /// Starts reporting on a running service.
    pub(crate) fn show(&self, custody: &CustodyConnection, worker: WorkerHandle) {
        self.observed.get_or_init(|| (custody.clone(), worker));
    }
}

async fn serve(listener: TcpListener, observed: Observed) {
    let connections = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    while let Ok(permit) = Arc::clone(&connections).acquire_owned().await {
        let Ok((socket, _)) = listener.accept().await else {
            sleep(ACCEPT_RETRY_PAUSE).await;
            continue;
        };
        let serving = serve_connection(socket, Arc::clone(&observed));
        tokio::spawn(async move {
            serving.await;
            drop(permit);
        });
    }
}

async fn serve_connection(socket: TcpStream, observed: Observed) {
    let service = service_fn(move |request: Request<Incoming>| {
        let status = observed.get().map(|(custody, worker)| Status::read(custody, worker));
        let (code, body) = respond(request.uri().path(), status.as_ref());
        let mut response = Response::new(body);
        *response.status_mut() = code;
        let content_type = HeaderValue::from_static("text/plain; version=0.0.4");
        response.headers_mut().insert(CONTENT_TYPE, content_type);
        std::future::ready(Ok::<_, Infallible>(response))
    });
    let connection =
        http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(socket), service);
    // A client that misbehaves only loses its connection.
    drop(timeout(CONNECTION_TIMEOUT, connection).await);
}

/// The condition of a running service.
struct Status {
    position: u64,
    /// How long ago the copy last had all of the custody server's entries.
    staleness: Duration,
    open_alerts: usize,
}

impl Status {
    fn read(custody: &CustodyConnection, worker: &WorkerHandle) -> Self {
        Self {
            position: custody.read(|state| state.head.position.get()),
            staleness: custody.staleness().unwrap_or(Duration::MAX),
            open_alerts: worker.alerts().len(),
        }
    }
}

fn respond(path: &str, status: Option<&Status>) -> (StatusCode, String) {
    let unavailable = |reason: &str| (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n"));
    match (path, status) {
        ("/healthz", _) => (StatusCode::OK, "ok\n".to_owned()),
        ("/readyz", None) => unavailable("still reading the log"),
        ("/readyz", Some(status)) if status.staleness > MAX_STALENESS => {
            unavailable("the custody server is unreachable, or the copy of its log is behind")
        }
        ("/readyz", Some(_)) => (StatusCode::OK, "ready\n".to_owned()),
        ("/metrics", _) => (StatusCode::OK, metrics(status)),
        _ => (StatusCode::NOT_FOUND, "not found\n".to_owned()),
    }
}

fn metrics(status: Option<&Status>) -> String {
    let mut text = String::new();
    let mut gauge = |name: &str, help: &str, value: &dyn Display| {
        let name = format!("strongroom_observer_{name}");
        // Writing to a String doesn't fail.
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}");
    };
    let is_ready = status.is_some_and(|status| status.staleness <= MAX_STALENESS);
    gauge("ready", "1 while the copy of the log is current.", &u8::from(is_ready));
    if let Some(Status { position, staleness, open_alerts }) = status {
        gauge("log_position", "The position of the latest verified entry.", position);
        gauge("staleness_seconds", "Time since the copy was last current.", &staleness.as_secs());
        gauge("alerts_open", "The service's own open alerts.", open_alerts);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_current_observer_is_ready() {
        let status = |staleness| Some(Status { position: 7, staleness, open_alerts: 0 });
        for (status, is_ready) in
            [(None, false), (status(Duration::ZERO), true), (status(MAX_STALENESS * 2), false)]
        {
            let status = status.as_ref();
            assert_eq!(respond("/healthz", status).0, StatusCode::OK);
            assert_eq!(respond("/readyz", status).0.is_success(), is_ready);
            let line = format!("\nstrongroom_observer_ready {}\n", u8::from(is_ready));
            assert!(respond("/metrics", status).1.contains(&line));
        }
    }
}
