//! One TLS connection from the Strongroom server, as accepted by `server.rs`.
//!
//! One thread reads request frames while the workers write responses. The reader doesn't hold the
//! TLS lock while it blocks on the socket, so responses can be sent in the meantime.

use std::{
    io::{self, ErrorKind, Read, Write},
    net::{Shutdown, TcpStream},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use rustls::{ServerConfig, ServerConnection};
use strongroom_domain::governance::TlsPublicKey;
use strongroom_transport::{Frame, FrameDecoder, encode, explain_handshake, read_public_key};

use super::server::Limits;

/// The maximum size of one socket read: about one TLS record.
const CHUNK_BYTES: usize = 16 * 1024;

/// An authenticated connection, shared by its reader thread and the workers.
pub(super) struct Connection {
    socket: TcpStream,
    tls: Mutex<ServerConnection>,
    limits: Limits,
    /// The TLS key that the peer proved possession of in the handshake.
    pub(super) server_key: TlsPublicKey,
}

impl Connection {
    /// Performs the TLS handshake within the handshake timeout.
    pub(super) fn accept(
        socket: TcpStream,
        config: Arc<ServerConfig>,
        limits: Limits,
    ) -> io::Result<Self> {
        socket.set_nodelay(true)?;
        socket.set_write_timeout(Some(limits.frame))?;
        let mut tls = ServerConnection::new(config).map_err(io::Error::other)?;
        let end = deadline(limits.handshake)?;
        while tls.is_handshaking() {
            if tls.wants_write() {
                flush(&mut tls, &socket)?;
                continue;
            }
            set_read_deadline(&socket, end)?;
            match tls.read_tls(&mut &socket) {
                Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
                Ok(_) => {}
                Err(error) if is_interrupted(&error) => continue,
                Err(error) => return Err(error),
            }
            process(&mut tls, &socket).map_err(explain_handshake)?;
        }
        flush(&mut tls, &socket)?;
        let shown = tls.peer_certificates().and_then(<[_]>::first);
        let server_key = shown.and_then(|der| read_public_key(der)).map(TlsPublicKey);
        let server_key = server_key.ok_or_else(|| io::Error::other("the client has no key"))?;
        Ok(Self { socket, tls: Mutex::new(tls), limits, server_key })
    }

    /// Blocks until at least one frame is complete. Returns `None` if the peer has closed the
    /// connection.
    ///
    /// The first byte must arrive within the idle timeout, and the rest of the frame within the
    /// frame timeout.
    pub(super) fn receive(&self, inbox: &mut FrameDecoder) -> io::Result<Option<Vec<Frame>>> {
        let mut end = deadline(self.limits.idle)?;
        let mut partial = false;
        let mut chunk = [0; CHUNK_BYTES];
        loop {
            let open = self.decrypt(inbox)?;
            let frames = inbox.frames().map_err(io::Error::other)?;
            if !frames.is_empty() {
                return Ok(Some(frames));
            }
            if !open {
                return Ok(None);
            }
            if !partial && !inbox.is_empty() {
                partial = true;
                end = deadline(self.limits.frame)?;
            }
            set_read_deadline(&self.socket, end)?;
            let count = match (&self.socket).read(&mut chunk) {
                Ok(0) => return Ok(None),
                Ok(count) => count,
                Err(error) if is_interrupted(&error) => continue,
                Err(error) => return Err(error),
            };
            self.feed(chunk.get(..count).unwrap_or_default(), inbox)?;
        }
    }

    /// Sends the response to the request with this `id`, within the frame timeout.
    pub(super) fn send(&self, id: u64, body: &[u8]) -> io::Result<()> {
        let frame = encode(id, body).map_err(io::Error::other)?;
        let end = deadline(self.limits.frame)?;
        let mut rest = frame.as_slice();
        let mut tls = self.lock();
        while !rest.is_empty() {
            if Instant::now() > end {
                return Err(ErrorKind::TimedOut.into());
            }
            let count = tls.writer().write(rest)?;
            rest = rest.get(count..).unwrap_or_default();
            flush(&mut tls, &self.socket)?;
        }
        Ok(())
    }

    /// Closes the connection, which ends the reader thread.
    pub(super) fn close(&self) {
        if let Ok(mut tls) = self.tls.try_lock() {
            tls.send_close_notify();
            // Best effort: the peer may already be gone.
            let _ = flush(&mut tls, &self.socket);
        }
        let _ = self.socket.shutdown(Shutdown::Both);
    }

    /// Passes bytes from the socket through TLS into `inbox`.
    fn feed(&self, mut bytes: &[u8], inbox: &mut FrameDecoder) -> io::Result<()> {
        while !bytes.is_empty() {
            let mut tls = self.lock();
            tls.read_tls(&mut bytes)?;
            process(&mut tls, &self.socket)?;
            drop(tls);
            self.decrypt(inbox)?;
        }
        Ok(())
    }

    /// Moves decrypted bytes into `inbox`. Returns `false` once the peer has closed the connection.
    fn decrypt(&self, inbox: &mut FrameDecoder) -> io::Result<bool> {
        let mut tls = self.lock();
        let open = match tls.reader().read_to_end(inbox.buffer()) {
            Ok(_) => false,
            Err(error) if error.kind() == ErrorKind::WouldBlock => true,
            Err(error) => return Err(error),
        };
        flush(&mut tls, &self.socket)?;
        Ok(open)
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, ServerConnection> {
        self.tls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn process(tls: &mut ServerConnection, socket: &TcpStream) -> io::Result<()> {
    if let Err(error) = tls.process_new_packets() {
        // Send the TLS alert. A failure is ignored, because the connection is ending anyway.
        let _ = flush(tls, socket);
        return Err(io::Error::new(ErrorKind::InvalidData, error));
    }
    Ok(())
}

fn flush(tls: &mut ServerConnection, mut socket: &TcpStream) -> io::Result<()> {
    while tls.wants_write() {
        match tls.write_tls(&mut socket) {
            Ok(_) => {}
            Err(error) if is_interrupted(&error) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Returns whether the error is `EINTR`, which a socket with a timeout returns after the process is
/// stopped and continued (signal(7)). The connection is still usable.
fn is_interrupted(error: &io::Error) -> bool {
    error.kind() == ErrorKind::Interrupted
}

fn deadline(limit: Duration) -> io::Result<Instant> {
    Instant::now().checked_add(limit).ok_or_else(|| io::Error::other("the time limit is too long"))
}

/// Sets the socket's read timeout to expire at `end`. Fails if `end` has passed.
fn set_read_deadline(socket: &TcpStream, end: Instant) -> io::Result<()> {
    let left = end.saturating_duration_since(Instant::now());
    if left.is_zero() {
        return Err(ErrorKind::TimedOut.into());
    }
    socket.set_read_timeout(Some(left))
}
