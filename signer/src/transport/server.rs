//! Accepts connections, lets a few workers handle the requests, and sends the answers. If all
//! workers are busy and the queue is full, it stops reading.

use std::{
    collections::BTreeMap,
    io,
    net::{Shutdown, SocketAddr, TcpListener, TcpStream, ToSocketAddrs},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread,
    time::Duration,
};

use rustls::ServerConfig;
use strongroom_signer_connection::{Frame, Inbox};

use super::{
    PinnedServers,
    connection::{Connection, Incoming},
};

/// The pause between checks for new connections and for a stop. `accept` can't be interrupted
/// without a connection to itself.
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
    /// The time for a whole frame after its first byte, and for sending an answer.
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
    open: Arc<OpenConnections>,
}

/// Stops [`Server::run`] from another thread.
#[derive(Clone)]
pub struct Stopper(Arc<OpenConnections>);

#[derive(Default)]
struct OpenConnections {
    stopping: AtomicBool,
    sockets: Mutex<Sockets>,
}

/// The sockets of all open connections, by number.
#[derive(Default)]
struct Sockets {
    next_number: u64,
    by_number: BTreeMap<u64, TcpStream>,
}

/// A request, and the connection for its answer.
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
        listener.set_nonblocking(true)?;
        Ok(Self { listener, tls, servers, limits, open: Arc::default() })
    }

    /// The address, with the real port if port 0 was requested.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    pub fn stopper(&self) -> Stopper {
        Stopper(Arc::clone(&self.open))
    }

    /// Serves until it is stopped. Several threads call `handler` with a request's body to get the
    /// answer's body. If it panics, the connection is closed.
    pub fn run(&self, handler: &(dyn Fn(&[u8]) -> Vec<u8> + Sync)) {
        let (requests, queue) = sync_channel(self.limits.waiting);
        let queue = Mutex::new(queue);
        thread::scope(|scope| {
            for _ in 0..self.limits.workers {
                scope.spawn(|| handle_requests(&queue, handler));
            }
            while !self.open.stopping.load(Ordering::SeqCst) {
                match self.listener.accept().and_then(|(socket, _)| self.admit(socket)) {
                    Ok(Some((number, socket))) => {
                        let requests = requests.clone();
                        scope.spawn(move || {
                            self.read_requests(socket, &requests);
                            self.open.forget(number);
                        });
                    }
                    Ok(None) => tracing::warn!("too many connections: refused one"),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => thread::sleep(PAUSE),
                    Err(error) => {
                        tracing::warn!(%error, "can't accept a connection");
                        thread::sleep(PAUSE);
                    }
                }
            }
            // The workers end once all senders are gone: this one, and those of the readers, which
            // end when their sockets are closed.
            drop(requests);
            self.open.close_all();
        });
    }

    /// Remembers a connection's socket under a new number, or returns `None` if there are too many.
    fn admit(&self, socket: TcpStream) -> io::Result<Option<(u64, TcpStream)>> {
        socket.set_nonblocking(false)?;
        let mut sockets = self.open.sockets.lock().unwrap_or_else(PoisonError::into_inner);
        if sockets.by_number.len() >= self.limits.connections {
            return Ok(None);
        }
        let number = sockets.next_number;
        sockets.next_number = number.saturating_add(1);
        sockets.by_number.insert(number, socket.try_clone()?);
        Ok(Some((number, socket)))
    }

    fn read_requests(&self, socket: TcpStream, requests: &SyncSender<Request>) {
        let connection = match Connection::accept(socket, Arc::clone(&self.tls), self.limits) {
            Ok(connection) => Arc::new(connection),
            Err(error) => {
                tracing::warn!(%error, "a TLS handshake failed");
                return;
            }
        };
        let mut inbox = Inbox::default();
        loop {
            match connection.receive(&mut inbox) {
                Ok(Incoming::Frames(frames)) => {
                    // Checked for each request, because a thief could keep a connection open for ever.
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
                Ok(Incoming::End) => break,
                Err(error) => {
                    tracing::warn!(%error, "closed a connection after an error");
                    break;
                }
            }
        }
        connection.close();
    }
}

impl Stopper {
    /// Ends `run` after the current requests, and closes all connections.
    pub fn stop(&self) {
        self.0.stopping.store(true, Ordering::SeqCst);
    }
}

impl OpenConnections {
    fn forget(&self, number: u64) {
        self.sockets.lock().unwrap_or_else(PoisonError::into_inner).by_number.remove(&number);
    }

    fn close_all(&self) {
        let sockets = self.sockets.lock().unwrap_or_else(PoisonError::into_inner);
        for socket in sockets.by_number.values() {
            // Ignored, because the socket may be closed already.
            let _ = socket.shutdown(Shutdown::Both);
        }
    }
}

fn handle_requests(queue: &Mutex<Receiver<Request>>, handler: &(dyn Fn(&[u8]) -> Vec<u8> + Sync)) {
    loop {
        let next = queue.lock().unwrap_or_else(PoisonError::into_inner).recv();
        let Ok(Request { connection, frame }) = next else { return };
        let answer = catch_unwind(AssertUnwindSafe(|| handler(&frame.body)));
        let sent = match answer {
            Ok(body) => connection.send(frame.id, &body),
            Err(_panic) => Err(io::Error::other("the handler panicked: this is a bug")),
        };
        if let Err(error) = sent {
            tracing::warn!(%error, "can't send an answer, so the connection is closed");
            connection.close();
        }
    }
}
