//! The signer's listener, which `strongroom-signer run` runs. Its clients are Strongroom servers
//! with a pinned TLS key.
//!
//! Each connection has a reader thread that queues requests for a fixed pool of workers. When the
//! queue is full, the readers block, which applies backpressure.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs},
    os::fd::{AsRawFd, OwnedFd, RawFd},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread,
    time::Duration,
};

use rustls::ServerConfig;
use strongroom_transport::{Frame, FrameDecoder};

use super::{PinnedServers, connection::Connection};

/// The backoff after a failed `accept`, which keeps failing while the process is out of file
/// descriptors.
const PAUSE: Duration = Duration::from_millis(10);

/// The resource limits and timeouts of a [`Server`].
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The maximum number of open connections, including those still in their handshake. At the
    /// limit, a new one evicts the oldest of those, so that idle ones can't lock out the server.
    pub connections: usize,
    /// The number of requests that are handled concurrently.
    pub workers: usize,
    /// The number of requests that may wait for a worker.
    pub waiting: usize,
    /// The timeout for a complete TLS handshake.
    pub handshake: Duration,
    /// The timeout for receiving a frame after its first byte, and for sending a response.
    pub frame: Duration,
    /// How long a connection may go without a request before it is closed.
    pub idle: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            connections: 16,
            workers: 4,
            waiting: 16,
            handshake: Duration::from_secs(10),
            frame: Duration::from_secs(30),
            idle: Duration::from_mins(10),
        }
    }
}

/// A blocking TLS listener that passes each request to a handler.
pub struct Server {
    listener: TcpListener,
    tls: Arc<ServerConfig>,
    servers: PinnedServers,
    limits: Limits,
    shutdown_handle: ShutdownHandle,
    /// A duplicate of each open connection's socket, by file descriptor, for closing it at
    /// shutdown.
    sockets: Mutex<BTreeMap<RawFd, TcpStream>>,
    /// The keys in `sockets` whose handshake is unfinished, oldest first.
    handshakes: Mutex<VecDeque<RawFd>>,
}

/// Stops [`Server::run`] from another thread.
#[derive(Clone)]
pub struct ShutdownHandle {
    is_stopped: Arc<AtomicBool>,
    /// The listening socket, wrapped as a stream because only streams have `shutdown`. On Linux,
    /// that also wakes a blocked `accept`.
    listener: Arc<TcpStream>,
}

/// A request, and the connection for its response.
struct Request {
    connection: Arc<Connection>,
    frame: Frame,
}

impl Server {
    /// Binds to `address`. Requests are served once [`Self::run`] is called.
    pub fn bind(
        address: impl ToSocketAddrs,
        tls: Arc<ServerConfig>,
        servers: PinnedServers,
        limits: Limits,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        let socket = TcpStream::from(OwnedFd::from(listener.try_clone()?));
        let shutdown_handle =
            ShutdownHandle { is_stopped: Arc::default(), listener: Arc::new(socket) };
        Ok(Self {
            listener,
            tls,
            servers,
            limits,
            shutdown_handle,
            sockets: Mutex::default(),
            handshakes: Mutex::default(),
        })
    }

    /// Returns the bound address, including the assigned port if port 0 was requested.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Returns a handle that stops [`Self::run`] from another thread.
    pub fn shutdown_handle(&self) -> ShutdownHandle {
        self.shutdown_handle.clone()
    }

    /// Serves requests until stopped through a [`ShutdownHandle`].
    ///
    /// Worker threads call `handler` concurrently to turn a request body into a response body. If
    /// it panics, that request's connection is closed.
    pub fn run(&self, handler: &(dyn Fn(&[u8]) -> Vec<u8> + Sync)) {
        let (requests, queue) = sync_channel(self.limits.waiting);
        let queue = Mutex::new(queue);
        thread::scope(|scope| {
            for _ in 0..self.limits.workers {
                scope.spawn(|| handle_requests(&queue, handler));
            }
            while !self.shutdown_handle.is_stopped() {
                match self.listener.accept().and_then(|(socket, _)| self.admit(socket)) {
                    Ok(Some((number, socket))) => {
                        let requests = requests.clone();
                        scope.spawn(move || {
                            self.read_requests(number, socket, &requests);
                            self.sockets().remove(&number);
                        });
                    }
                    Ok(None) => tracing::warn!("too many connections: refused one"),
                    Err(_) if self.shutdown_handle.is_stopped() => {}
                    Err(error) => {
                        tracing::warn!(%error, "can't accept a connection");
                        thread::sleep(PAUSE);
                    }
                }
            }
            // The workers exit once all senders are dropped: this one, and those of the readers,
            // which exit when their sockets are closed.
            drop(requests);
            for socket in self.sockets().values() {
                // The socket may already be closed.
                let _ = socket.shutdown(Shutdown::Both);
            }
        });
    }

    /// Registers a new connection and returns its key in `sockets`, or `None` if authenticated
    /// connections have reached the limit.
    fn admit(&self, socket: TcpStream) -> io::Result<Option<(RawFd, TcpStream)>> {
        let mut sockets = self.sockets();
        if sockets.len() >= self.limits.connections {
            let oldest = self.handshakes().pop_front().and_then(|number| sockets.get(&number));
            let Some(oldest) = oldest else { return Ok(None) };
            // Its reader thread then exits. The socket may already be closed.
            let _ = oldest.shutdown(Shutdown::Both);
        }
        let copy = socket.try_clone()?;
        let number = copy.as_raw_fd();
        sockets.insert(number, copy);
        self.handshakes().push_back(number);
        Ok(Some((number, socket)))
    }

    fn sockets(&self) -> MutexGuard<'_, BTreeMap<RawFd, TcpStream>> {
        self.sockets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn handshakes(&self) -> MutexGuard<'_, VecDeque<RawFd>> {
        self.handshakes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs a connection's reader thread: performs the handshake, then queues requests until it
    /// closes.
    fn read_requests(&self, number: RawFd, socket: TcpStream, requests: &SyncSender<Request>) {
        let accepted = Connection::accept(socket, Arc::clone(&self.tls), self.limits);
        self.handshakes().retain(|other| *other != number);
        let connection = match accepted {
            Ok(connection) => Arc::new(connection),
            Err(error) => {
                tracing::warn!(%error, "a TLS handshake failed");
                return;
            }
        };
        let mut inbox = FrameDecoder::default();
        loop {
            match connection.receive(&mut inbox) {
                Ok(Some(frames)) => {
                    // Rechecked for every request, because an attacker whose key has since been
                    // unpinned could keep a connection open forever.
                    if let Err(error) = self.servers.admit(connection.server_key) {
                        tracing::warn!(%error, "closed a connection");
                        break;
                    }
                    for frame in frames {
                        let request = Request { connection: Arc::clone(&connection), frame };
                        if requests.send(request).is_err() {
                            return;
                        }
                    }
                }
                Ok(None) => break,
                Err(error) => {
                    tracing::warn!(%error, "closed a connection after an error");
                    break;
                }
            }
        }
        connection.close();
    }
}

impl ShutdownHandle {
    /// Closes all connections, and makes [`Server::run`] return once in-flight requests finish.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        // Fails only if an earlier call has shut it down.
        let _ = self.listener.shutdown(Shutdown::Both);
    }

    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::SeqCst)
    }
}

/// Runs a worker thread until the queue is closed.
fn handle_requests(queue: &Mutex<Receiver<Request>>, handler: &(dyn Fn(&[u8]) -> Vec<u8> + Sync)) {
    loop {
        let next = queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
        let Ok(Request { connection, frame }) = next else { return };
        let response = catch_unwind(AssertUnwindSafe(|| handler(&frame.body)));
        let sent = match response {
            Ok(body) => connection.send(frame.id, &body),
            Err(_panic) => Err(io::Error::other("the handler panicked: this is a bug")),
        };
        if let Err(error) = sent {
            tracing::warn!(%error, "can't send a response, so the connection is closed");
            connection.close();
        }
    }
}
