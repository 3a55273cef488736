//! A proxy that replaces strings in a server's responses, to simulate a compromised server. Each
//! replacement must have the same length as the original.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Strings and their replacements.
type Changes = Arc<Mutex<Vec<(Vec<u8>, Vec<u8>)>>>;

/// An HTTP proxy that rewrites responses. It runs until the test process exits.
pub struct TamperingProxy {
    /// The loopback port that the proxy listens on.
    pub port: u16,
    changes: Changes,
}

impl TamperingProxy {
    /// Starts a proxy for the server on this loopback port. It changes nothing until
    /// [`Self::change`] is called.
    pub fn start(server: u16) -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a free port");
        let port = listener.local_addr().expect("an address").port();
        let changes = Changes::default();
        let shared_changes = Arc::clone(&changes);
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared_changes = Arc::clone(&shared_changes);
                // The browser may close a connection early.
                std::thread::spawn(move || drop(pass(client, server, &shared_changes)));
            }
        });
        Self { port, changes }
    }

    /// Sets the `(from, to)` replacements for later responses, discarding any earlier ones.
    pub fn change(&self, changes: &[(&str, &str)]) {
        let bytes = |(from, to): &(&str, &str)| {
            assert_eq!(from.len(), to.len(), "the Content-Length must stay right");
            (from.as_bytes().to_vec(), to.as_bytes().to_vec())
        };
        *self.changes.lock().unwrap_or_else(PoisonError::into_inner) =
            changes.iter().map(bytes).collect();
    }
}

/// Forwards one request and its response.
fn pass(mut client: TcpStream, server: u16, changes: &Changes) -> std::io::Result<()> {
    client.set_read_timeout(Some(Duration::from_mins(1)))?;
    let request = request(&mut client)?;
    let mut server = TcpStream::connect(("127.0.0.1", server))?;
    server.write_all(&request)?;
    let mut response = Vec::new();
    server.read_to_end(&mut response)?;
    for (from, to) in changes.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        let places: Vec<_> =
            (0..response.len()).filter(|at| response[*at..].starts_with(from)).collect();
        for at in places {
            response[at..at + to.len()].copy_from_slice(to);
        }
    }
    client.write_all(&response)
}

/// Reads a request and rewrites it for the server. Browsers send a proxy the absolute URL, while
/// the server expects only the path. `Connection: close` lets [`pass`] read the response until EOF.
fn request(client: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut part = [0; 16 * 1024];
    let end = loop {
        if let Some(at) = bytes.windows(4).position(|window| window == b"\r\n\r\n") {
            break at;
        }
        match client.read(&mut part)? {
            0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
            read => bytes.extend_from_slice(&part[..read]),
        }
    };
    let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
    let named = |line: &str, name: &str| line.to_ascii_lowercase().starts_with(name);
    let length = head.lines().find(|line| named(line, "content-length:"));
    let length = length.and_then(|line| line[15..].trim().parse().ok()).unwrap_or(0_usize);
    while bytes.len() < end + 4 + length {
        match client.read(&mut part)? {
            0 => return Err(std::io::ErrorKind::UnexpectedEof.into()),
            read => bytes.extend_from_slice(&part[..read]),
        }
    }
    let first = head.lines().next().unwrap_or_default();
    let mut words = first.split(' ');
    let method = words.next().unwrap_or_default();
    let target = words.next().unwrap_or_default();
    let path = target.splitn(4, '/').nth(3).unwrap_or_default();
    let mut whole = format!("{method} /{path} HTTP/1.1\r\nConnection: close\r\n").into_bytes();
    for line in head.lines().skip(1) {
        if !named(line, "connection:") && !named(line, "proxy-connection:") {
            whole.extend_from_slice(line.as_bytes());
            whole.extend_from_slice(b"\r\n");
        }
    }
    whole.extend_from_slice(b"\r\n");
    whole.extend_from_slice(&bytes[end + 4..end + 4 + length]);
    Ok(whole)
}
