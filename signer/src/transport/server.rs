//! Accepts connections, lets a few workers handle the requests, and sends the responses. If all
//! workers are busy and the queue is full, it stops reading.

use std::{
    collections::BTreeMap,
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

/// The pause after a failed `accept`, which keeps failing while the process is out of file descriptors.
const PAUSE: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The most open connections, including those that are still in their handshake.
    pub connections: usize,
    /// The number of requests that are handled at the same time.
    pub workers: usize,
    /// The number of requests that may wait for a worker.
    pub waiting: usize,
    /// The time for a whole handshake.
    pub handshake: Duration,
    /// The time for a whole frame after its first byte, and for sending a response.
    pub frame: Duration,
    /// The time after which a connection without requests is closed.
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

pub struct Server {
    listener: TcpListener,
    tls: Arc<ServerConfig>,
    servers: PinnedServers,
    limits: Limits,
    stopper: ShutdownHandle,
    /// A copy of each open connection's socket, by its file descriptor.
    sockets: Mutex<BTreeMap<RawFd, TcpStream>>,
}

/// Stops [`Server::run`] from another thread.
#[derive(Clone)]
pub struct ShutdownHandle {
    is_stopped: Arc<AtomicBool>,
    /// The listening socket. Only a stream has `shutdown`, which on Linux also wakes a blocked `accept`.
    listener: Arc<TcpStream>,
}

/// A request, and the connection for its response.
struct Request {
    connection: Arc<Connection>,
    frame: Frame,
}

impl Server {
    pub fn bind(
        address: impl ToSocketAddrs,
        tls: Arc<ServerConfig>,
        servers: PinnedServers,
        limits: Limits,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        let socket = TcpStream::from(OwnedFd::from(listener.try_clone()?));
        let stopper = ShutdownHandle { is_stopped: Arc::default(), listener: Arc::new(socket) };
        Ok(Self { listener, tls, servers, limits, stopper, sockets: Mutex::default() })
    }

    /// The address, with the real port if port 0 was requested.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    pub fn stopper(&self) -> ShutdownHandle {
        self.stopper.clone()
    }

    /// Serves until it is stopped. Several threads call `handler` with a request's body to get the
    /// response's body. If it panics, the connection is closed.
    pub fn run(&self, handler: &(dyn Fn(&[u8]) -> Vec<u8> + Sync)) {
        let (requests, queue) = sync_channel(self.limits.waiting);
        let queue = Mutex::new(queue);
        thread::scope(|scope| {
            for _ in 0..self.limits.workers {
                scope.spawn(|| handle_requests(&queue, handler));
            }
            while !self.stopper.is_stopped() {
                match self.listener.accept().and_then(|(socket, _)| self.admit(socket)) {
                    Ok(Some((number, socket))) => {
                        let requests = requests.clone();
                        scope.spawn(move || {
                            self.read_requests(socket, &requests);
                            self.sockets().remove(&number);
                        });
                    }
                    Ok(None) => tracing::warn!("too many connections: refused one"),
                    Err(_) if self.stopper.is_stopped() => {}
                    Err(error) => {
                        tracing::warn!(%error, "can't accept a connection");
                        thread::sleep(PAUSE);
                    }
                }
            }
            // The workers end once all senders are gone: this one, and those of the readers, which
            // end when their sockets are closed.
            drop(requests);
            for socket in self.sockets().values() {
                // Ignored, because the socket may be closed already.
                let _ = socket.shutdown(Shutdown::Both);
            }
        });
    }

    /// Remembers a connection's socket under a new number, or returns `None` if there are too many.
    fn admit(&self, socket: TcpStream) -> io::Result<Option<(RawFd, TcpStream)>> {
        let mut sockets = self.sockets();
        if sockets.len() >= self.limits.connections {
            return Ok(None);
        }
        let copy = socket.try_clone()?;
        let number = copy.as_raw_fd();
        sockets.insert(number, copy);
        Ok(Some((number, socket)))
    }

    fn sockets(&self) -> MutexGuard<'_, BTreeMap<RawFd, TcpStream>> {
        self.sockets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_requests(&self, socket: TcpStream, requests: &SyncSender<Request>) {
        let connection = match Connection::accept(socket, Arc::clone(&self.tls), self.limits) {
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
                    // Checked for each request, because an attacker could keep a connection open for ever.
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
    /// Ends `run` after the current requests, and closes all connections.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::SeqCst);
        // Fails only if an earlier call has shut it down.
        let _ = self.listener.shutdown(Shutdown::Both);
    }

    fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::SeqCst)
    }
}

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
