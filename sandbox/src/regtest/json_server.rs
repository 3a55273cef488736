//! A small HTTP server for tests, whose requests and responses are JSON. It serves as a proxy before a node, or receives
//! webhooks.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

use serde_json::Value;

/// Responds to one request after the other, until this program ends. Returns the server's URL.
pub fn serve_json(mut respond: impl FnMut(&Value) -> Value + Send + 'static) -> String {
    listen(move |stream| exchange(stream, |request| respond(&request)))
}

/// Like [`serve_json`], with a thread for each request.
pub(super) fn serve_json_concurrently(
    respond: impl Fn(Value) -> Value + Send + Sync + 'static,
) -> String {
    let respond = Arc::new(respond);
    listen(move |stream| {
        let respond = Arc::clone(&respond);
        std::thread::spawn(move || exchange(stream, &*respond));
    })
}

fn listen(accept: impl FnMut(TcpStream) + Send + 'static) -> String {
    let listener = TcpListener::bind(("127.0.0.1", 0)).expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("an address"));
    std::thread::spawn(move || listener.incoming().flatten().for_each(accept));
    url
}

fn exchange(mut stream: TcpStream, respond: impl FnOnce(Value) -> Value) {
    let Some(request) = read_request(&stream) else { return };
    let body = respond(request).to_string();
    let head = format!("HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}", body.len());
    // Writing fails only if the client is gone.
    let _ = write!(stream, "{head}\r\n\r\n{body}");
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
