//! The accept loop. It limits the number of connections, both in total and per IP range, and closes
//! any that don't send a complete request in time. It also terminates mutual TLS, which
//! counterparty VASPs use to connect to the compliance server.

use std::{
    io,
    net::SocketAddr,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Router,
    extract::{ConnectInfo, Request},
};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
use ipnet::IpNet;
use rustls::pki_types::CertificateDer;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
    sync::{Semaphore, watch},
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use tower::ServiceExt as _;

use crate::{
    access::network_of,
    concurrency::{ConcurrencyLimiter, SlotOwner},
    config::Limits,
    rest::with_request_id,
    sign_in::is_proxy,
};

/// How long to pause after the system has run out of file descriptors or memory.
const EXHAUSTED_PAUSE: Duration = Duration::from_secs(1);

/// How long a `GET` or `HEAD` request may continue during shutdown. Clients that follow the log
/// always have a long poll open, and a standby can't take over while the server waits for it.
const READ_GRACE: Duration = Duration::from_millis(500);

/// A listening socket and the routes that it serves.
pub struct Serving {
    /// The bound socket.
    pub listener: TcpListener,
    /// The current routes, which are replaced once the server has replayed its log.
    pub router: watch::Receiver<Router>,
    /// The trusted proxies. They are exempt from the per-range connection limit, because they carry
    /// many callers' traffic.
    pub proxies: Vec<IpNet>,
    /// The connection limit and the header timeout.
    pub limits: Limits,
    /// The TLS configuration, or `None` to serve plain HTTP and leave TLS to a proxy.
    pub tls: Option<TlsAcceptor>,
}

/// The client certificate whose key the caller has proved to hold. It is a request extension,
/// present only with mutual TLS.
#[derive(Clone, Debug)]
pub struct Certificate(pub CertificateDer<'static>);

impl Serving {
    /// Serves HTTP/1.1 until `stop` becomes true and all in-flight writes have completed.
    /// WebSockets don't count as connections, because subscriptions have their own limit.
    pub async fn run(self, mut stop: watch::Receiver<bool>) {
        let Self { listener, router, proxies, limits, tls } = self;
        let header_timeout = Duration::from_secs(limits.header_timeout_s);
        let count = limits.connections.get();
        let size = usize::try_from(count).unwrap_or(Semaphore::MAX_PERMITS);
        let all_slots = Arc::new(Semaphore::new(size));
        let range_limiter = ConcurrencyLimiter::new(size, "too many connections are open");
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(header_timeout);
        loop {
            // At the connection limit, further connections wait in the kernel's backlog.
            let accepted = async {
                let slot = Arc::clone(&all_slots).acquire_owned().await.ok()?;
                accept(&listener).await.map(|(stream, peer)| (slot, stream, peer))
            };
            let stop_requested = async { stop.wait_for(|stop| *stop).await.is_ok() };
            let accepted = tokio::select! {
                _ = stop_requested => break,
                accepted = accepted => accepted,
            };
            let Some((slot, stream, peer)) = accepted else { continue };
            let range_slot = if is_proxy(&proxies, peer.ip()) {
                None
            } else {
                // Drop a connection from a range that is at its quota. Left in the backlog, it
                // would delay other callers.
                let owner = SlotOwner::Stranger(network_of(peer.ip()));
                let Ok(range_slot) = range_limiter.take_with_priority(owner) else {
                    tracing::debug!(%peer, "dropped a connection, because its IP range has too many");
                    continue;
                };
                Some(range_slot)
            };
            let connection = AcceptedConnection {
                http: http.clone(),
                peer,
                router: router.clone(),
                stop: stop.clone(),
            };
            let tls = tls.clone();
            tokio::spawn(async move {
                // Held until the connection ends.
                let _slots = (range_slot, slot);
                let Some(tls) = tls else { return connection.serve(stream, None).await };
                // Without a timeout, an attacker could hold a slot by never finishing the
                // handshake.
                let Ok(Ok(stream)) = timeout(header_timeout, tls.accept(stream)).await else {
                    return;
                };
                let (_, tls_session) = stream.get_ref();
                let certificate = tls_session.peer_certificates().and_then(<[_]>::first).cloned();
                connection.serve(stream, certificate.map(Certificate)).await;
            });
        }
        drop(listener);
        // Acquiring every slot waits for all connections, and hence all in-flight requests, to
        // finish.
        let _ = all_slots.acquire_many(count).await;
    }
}

async fn accept(listener: &TcpListener) -> Option<(TcpStream, SocketAddr)> {
    let accepted = listener.accept().await;
    if let Err(error) = &accepted
        && !matches!(error.kind(), ConnectionRefused | ConnectionAborted | ConnectionReset)
    {
        tracing::error!(%error, "failed to accept a connection");
        tokio::time::sleep(EXHAUSTED_PAUSE).await;
    }
    accepted.ok()
}

/// A connection that was admitted within the limits.
struct AcceptedConnection {
    http: http1::Builder,
    peer: SocketAddr,
    router: watch::Receiver<Router>,
    stop: watch::Receiver<bool>,
}

impl AcceptedConnection {
    async fn serve(
        self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        certificate: Option<Certificate>,
    ) {
        let Self { http, peer, router, mut stop } = self;
        let is_read = Arc::new(AtomicBool::new(false));
        let current_is_read = Arc::clone(&is_read);
        let service = service_fn(move |mut request: Request<Incoming>| {
            current_is_read.store(request.method().is_safe(), Ordering::Relaxed);
            request.extensions_mut().insert(ConnectInfo(peer));
            if let Some(certificate) = certificate.clone() {
                request.extensions_mut().insert(certificate);
            }
            let current = router.borrow().clone();
            with_request_id(current.oneshot(request))
        });
        let mut served = pin!(http.serve_connection(TokioIo::new(stream), service).with_upgrades());
        let stop_requested = async { stop.wait_for(|stop| *stop).await.is_ok() };
        let ended = tokio::select! {
            ended = served.as_mut() => ended,
            _ = stop_requested => {
                served.as_mut().graceful_shutdown();
                if is_read.load(Ordering::Relaxed) {
                    timeout(READ_GRACE, served).await.unwrap_or(Ok(()))
                } else {
                    served.await
                }
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%peer, %error, "a connection failed");
        }
    }
}
