//! A minimal JSON-over-HTTP server, which tests use as a proxy in front of a node or as a webhook
//! receiver.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use serde_json::Value;

/// Starts a server that handles requests sequentially until this process exits. Returns its URL.
pub fn serve_json(mut respond: impl FnMut(&Value) -> Value + Send + 'static) -> String {
    listen(move |stream| exchange(stream, |request| respond(&request)))
}

/// Passes each connection to `accept` until this process exits. Returns the server's URL.
pub fn listen(accept: impl FnMut(TcpStream) + Send + 'static) -> String {
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || listener.incoming().flatten().for_each(accept));
    url
}

/// Reads one request from a connection, and writes the response.
pub fn exchange(mut stream: TcpStream, respond: impl FnOnce(Value) -> Value) {
    let Some(request) = read_request(&stream) else { return };
    let body = respond(request).to_string();
    let head = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}", body.len());
    // Writing fails only if the client is gone.
    let _ = write!(stream, "{head}\r\n\r\n{body}");
}

/// Returns a request's body, which is null if it has none, or `None` if the client has
/// disconnected.
fn read_request(stream: &TcpStream) -> Option<Value> {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).ok().filter(|read| *read > 0)?;
        match line.trim().to_lowercase().strip_prefix("content-length: ") {
            Some(number) => length = number.parse().ok()?,
            None if line.trim().is_empty() => break,
            None => {}
        }
    }
    if length == 0 {
        return Some(Value::Null);
    }
    // The buffer isn't preallocated, because an attacker in `make rob` can claim any length.
    serde_json::from_reader(reader.take(length)).ok()
}
