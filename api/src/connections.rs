//! Accepts connections. Their number is limited, in total and for each range of IP addresses, and a connection
//! that sends no complete request in time is closed. Counterparty VASPs connect to the compliance server with mutual TLS.

use std::{io, net::SocketAddr, pin::pin, sync::Arc, time::Duration};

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

/// How long to wait if the system has no file descriptors or memory left.
const EXHAUSTED_PAUSE: Duration = Duration::from_secs(1);

/// A listening socket, and what it serves.
pub struct Serving {
    pub listener: TcpListener,
    /// The routes change once the server has read its log.
    pub router: watch::Receiver<Router>,
    /// Trusted proxies. They can use all connections, because they have many callers.
    pub proxies: Vec<IpNet>,
    pub limits: Limits,
    /// `None`: a proxy has TLS.
    pub tls: Option<TlsAcceptor>,
}

/// The certificate that the caller has the key of. Only with mutual TLS.
#[derive(Clone, Debug)]
pub struct Certificate(pub CertificateDer<'static>);

impl Serving {
    /// Serves HTTP/1.1 until `stop` is true and all open requests get a response. WebSockets don't count as
    /// connections, because subscriptions have a limit of their own.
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
            // If there are too many connections, further ones wait in the system's queue.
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
                // A network at its quota is refused, because in the system's queue it would delay
                // others.
                let owner = SlotOwner::Stranger(network_of(peer.ip()));
                let Ok(range_slot) = range_limiter.take_with_priority(owner) else {
                    tracing::debug!(%peer, "refused, because this network has too many connections");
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
                // The slots are free again when the connection ends.
                let _slots = (range_slot, slot);
                let Some(tls) = tls else { return connection.serve(stream, None).await };
                // Otherwise a stranger could keep a slot without ever finishing the handshake.
                let Ok(Ok(stream)) = timeout(header_timeout, tls.accept(stream)).await else {
                    return;
                };
                let (_, tls_session) = stream.get_ref();
                let certificate = tls_session.peer_certificates().and_then(<[_]>::first).cloned();
                connection.serve(stream, certificate.map(Certificate)).await;
            });
        }
        drop(listener);
        // All slots are free when all connections have ended, so this waits for the open requests.
        let _ = all_slots.acquire_many(count).await;
    }
}

async fn accept(listener: &TcpListener) -> Option<(TcpStream, SocketAddr)> {
    let accepted = listener.accept().await;
    if let Err(error) = &accepted
        && !matches!(error.kind(), ConnectionRefused | ConnectionAborted | ConnectionReset)
    {
        tracing::error!(%error, "connections can't be accepted");
        tokio::time::sleep(EXHAUSTED_PAUSE).await;
    }
    accepted.ok()
}

/// A connection that has its slots.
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
        let service = service_fn(move |mut request: Request<Incoming>| {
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
                served.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(%peer, %error, "a connection failed");
        }
    }
}
