//! An HTTP server for JSON requests, with fault injection. It closes each connection after one
//! response.

use super::faults::Faults;
use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

/// Responds to each request with the result of `respond`, which receives the lowercased headers and
/// the body. If the result is null, no response is ever sent.
pub(crate) async fn serve(
    faults: &Arc<Faults>,
    respond: impl Fn(&str, Value) -> Value + Send + Sync + 'static,
) -> SocketAddr {
    listen(faults, Arc::new(respond)).await
}

/// A trait object, so that the tasks aren't compiled again for each scenario.
type Respond = dyn Fn(&str, Value) -> Value + Send + Sync;

async fn listen(faults: &Arc<Faults>, respond: Arc<Respond>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let faults = Arc::clone(faults);
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let respond = Arc::clone(&respond);
            let faults = Arc::clone(&faults);
            tokio::spawn(async move { serve_connection(stream, &faults, &*respond).await });
        }
    });
    address
}

/// `None` if the client is gone.
async fn serve_connection(mut stream: TcpStream, faults: &Faults, respond: &Respond) -> Option<()> {
    let mut request = Vec::new();
    let mut buffer = [0; 4096];
    let (headers, body) = loop {
        let read = stream.read(&mut buffer).await.ok().filter(|read| *read > 0)?;
        request.extend_from_slice(&buffer[..read]);
        let text = String::from_utf8_lossy(&request);
        let Some((headers, body)) = text.split_once("\r\n\r\n") else { continue };
        let headers = headers.to_lowercase();
        let length = headers.split("content-length: ").nth(1)?.lines().next()?.parse().ok()?;
        if body.len() >= length {
            break (headers, serde_json::from_str(body).unwrap());
        }
    };
    let response = faults.call(async { respond(&headers, body) }).await.ok()?;
    if response.is_null() {
        return std::future::pending().await;
    }
    let response = response.to_string();
    let length = response.len();
    let head = "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\nconnection: close\r\n";
    let response = format!("{head}content-length: {length}\r\n\r\n{response}");
    stream.write_all(response.as_bytes()).await.ok()
}
