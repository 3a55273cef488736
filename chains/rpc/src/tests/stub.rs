//! A stub HTTP server that stands in for a node, in this crate's tests and benchmarks.

use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

/// Starts a node that serves requests concurrently, each after `latency`, and returns its URL.
///
/// `respond` maps a raw HTTP request to its result, or to `None` for a 404. An object with a `code`
/// field is sent as a JSON-RPC error. The code 429 is also sent as the HTTP status. An object
/// with a `bare_status` field is sent as that HTTP status without a body.
pub(crate) async fn serve_with(
    latency: Duration,
    respond: impl Fn(&str) -> Option<Value> + Send + Sync + 'static,
) -> String {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let respond = Arc::new(respond);
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let respond = Arc::clone(&respond);
            tokio::spawn(async move {
                let Some(request) = read_request(&mut stream).await else { return };
                let response = respond(&request);
                if let Some(status) = response.as_ref().and_then(|body| body.get("bare_status")) {
                    let head = format!("HTTP/1.1 {status} \r\nConnection: close\r\n\r\n");
                    drop(stream.write_all(head.as_bytes()).await);
                    return;
                }
                let status = match &response {
                    Some(response) if response["code"] == 429 => "429 Too Many Requests",
                    Some(_) => "200 OK",
                    None => "404 Not Found",
                };
                let body = json_rpc_envelope(&request, response.unwrap_or_default()).to_string();
                let length = body.len();
                let head =
                    format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}");
                tokio::time::sleep(latency).await;
                // The client may close the connection early.
                drop(stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await);
            });
        }
    });
    url
}

/// Reads one complete HTTP request, including its body. `None` if the client disconnects first.
async fn read_request(stream: &mut TcpStream) -> Option<String> {
    let mut bytes = Vec::new();
    loop {
        stream.read_buf(&mut bytes).await.ok().filter(|count| *count > 0)?;
        let text = String::from_utf8_lossy(&bytes);
        let Some((head, _)) = text.split_once("\r\n\r\n") else { continue };
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        if bytes.len() - head.len() - 4 >= length.map_or(0, |length| length.parse().unwrap()) {
            return Some(text.into_owned());
        }
    }
}

/// Returns the JSON body of a raw HTTP request, or `null` if it has none.
pub(crate) fn json_body(request: &str) -> Value {
    let (_, body) = request.split_once("\r\n\r\n").unwrap();
    body.parse().unwrap_or_default()
}

/// Wraps `response` in a JSON-RPC envelope. A request without an `id` is a REST call, and gets the
/// bare response.
fn json_rpc_envelope(request: &str, response: Value) -> Value {
    let id = &json_body(request)["id"];
    if id.is_null() {
        response
    } else if response["code"].is_i64() {
        json!({ "id": id, "error": response })
    } else {
        json!({ "id": id, "result": response })
    }
}
