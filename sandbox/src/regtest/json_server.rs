//! A small HTTP server for tests, whose requests and responses are JSON. It serves as a proxy before a node, or receives
//! webhooks.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};

use serde_json::Value;

/// Responds to one request after the other, until this program ends. Returns the server's URL.
pub fn serve_json(mut respond: impl FnMut(&Value) -> Value + Send + 'static) -> String {
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let Some(request) = read_request(&stream) else { continue };
            let body = respond(&request).to_string();
            let head =
                format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}", body.len());
            // Writing fails only if the client is gone.
            let _ = write!(stream, "{head}\r\n\r\n{body}");
        }
    });
    url
}

/// Returns the body of a request, or null if it has none. `None` if the client is gone.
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
    // No memory is reserved for this length, because a visitor of `make rob` can claim any.
    serde_json::from_reader(reader.take(length)).ok()
}
