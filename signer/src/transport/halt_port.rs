//! The halt port, on which security officers send this signer an *emergency halt* (a signed order
//! to stop using its keys) without going through the server.
//!
//! It shares no socket, queue or thread with the server's connections, which a compromised server
//! can exhaust. One thread polls a bounded set of non-blocking connections, so a peer that sends
//! nothing delays no other. The format is in [`strongroom_domain::freeze::halt_wire`].

use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, ErrorKind, Read, Write},
    net::{IpAddr, Ipv6Addr, SocketAddr, TcpListener, TcpStream},
    panic::{AssertUnwindSafe, catch_unwind},
    thread,
    time::{Duration, Instant},
};

use strongroom_domain::freeze::halt_wire::{HALT_REQUEST_BYTES, HaltResponse};

/// The most connections that wait for their request. A further one evicts the oldest.
const MAX_PENDING: usize = 128;
/// The most connections per second from one source. Further ones are closed unread.
const MAX_PER_SECOND: u32 = 10;
/// How long a peer has to send its request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause between two polls, and after a failed `accept`.
const PAUSE: Duration = Duration::from_millis(5);

type Handler<'a> = dyn Fn(&[u8; HALT_REQUEST_BYTES]) -> HaltResponse + 'a;

/// The listener for emergency halts.
pub struct HaltPort {
    listener: TcpListener,
    /// Oldest first.
    pending: VecDeque<PendingRequest>,
    rates: SourceRates,
}

struct PendingRequest {
    socket: TcpStream,
    accepted_at: Instant,
    bytes: [u8; HALT_REQUEST_BYTES],
    received: usize,
}

/// Counts the connections of each source in the current second.
struct SourceRates {
    since: Instant,
    counts: BTreeMap<IpAddr, u32>,
}

impl HaltPort {
    /// Binds to `address`. Requests are served once [`Self::run`] is called.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        let rates = SourceRates { since: Instant::now(), counts: BTreeMap::new() };
        Ok(Self { listener: TcpListener::bind(address)?, pending: VecDeque::new(), rates })
    }

    /// Returns the bound address, including the assigned port if port 0 was requested.
    pub fn address(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    /// Passes each complete request to `handler`, one at a time, until the process exits.
    pub fn run(mut self, handler: &Handler<'_>) -> ! {
        loop {
            let has_accepted = self.accept().is_ok();
            self.pending.retain_mut(|pending| pending.poll(handler));
            if !has_accepted {
                thread::sleep(PAUSE);
            }
        }
    }

    /// Accepts one connection. Blocks only if no other is waiting for its request.
    fn accept(&mut self) -> io::Result<()> {
        self.listener.set_nonblocking(!self.pending.is_empty())?;
        let (socket, peer) = self.listener.accept()?;
        let accepted_at = Instant::now();
        if !self.rates.admit(peer.ip(), accepted_at) {
            return Ok(());
        }
        socket.set_nonblocking(true)?;
        if self.pending.len() >= MAX_PENDING {
            self.pending.pop_front();
        }
        let bytes = [0; HALT_REQUEST_BYTES];
        self.pending.push_back(PendingRequest { socket, accepted_at, bytes, received: 0 });
        Ok(())
    }
}

impl PendingRequest {
    /// Reads what has arrived, and responds if the request is complete. Returns whether to keep
    /// the connection.
    fn poll(&mut self, handler: &Handler<'_>) -> bool {
        match self.socket.read(self.bytes.get_mut(self.received..).unwrap_or_default()) {
            Ok(0) => return false,
            Ok(count) => self.received = self.received.saturating_add(count),
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            Err(_) => return false,
        }
        if self.received < HALT_REQUEST_BYTES {
            return self.accepted_at.elapsed() < REQUEST_TIMEOUT;
        }
        // A panic must not close the port. The response fits in any socket buffer, and a peer that
        // misses it retries.
        if let Ok(response) = catch_unwind(AssertUnwindSafe(|| handler(&self.bytes))) {
            let _ = self.socket.write_all(&response.encode());
        }
        false
    }
}

impl SourceRates {
    /// Counts a connection, and returns whether its source is within the limit.
    fn admit(&mut self, peer: IpAddr, now: Instant) -> bool {
        if now.duration_since(self.since) >= Duration::from_secs(1) {
            self.since = now;
            self.counts.clear();
        }
        // One IPv6 host can use a whole /64.
        let source = match peer.to_canonical() {
            IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & !u128::from(u64::MAX)).into(),
            ip @ IpAddr::V4(_) => ip,
        };
        let count = self.counts.entry(source).or_default();
        *count = count.saturating_add(1);
        *count <= MAX_PER_SECOND
    }
}

#[cfg(test)]
mod tests;
