//! A node on the loopback interface that replays responses in order, whatever the requests are, and
//! then keeps repeating the last one.
//!
//! A response is an HTTP body, optionally after a status and a space: `404 {}`. A JSON-RPC response
//! omits its `id`, which is copied from the request. The response `multicall3` stands for the
//! code of that contract, which the client recognizes by its hash.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use serde_json::Value;
use strongroom_testkit::data::multicall3_code;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

/// A call that makes more requests is taken for an endless loop.
const MAX_REQUESTS: usize = 3_000;

struct Script {
    responses: Vec<Vec<u8>>,
    served: AtomicUsize,
}

/// Runs `call` with the URL of a new node. Time is simulated, so retries don't wait.
///
/// # Panics
/// If `call` makes more than [`MAX_REQUESTS`] requests.
pub(super) fn with_node<T>(responses: Vec<Vec<u8>>, call: impl AsyncFnOnce(&str) -> T) -> T {
    let script = Arc::new(Script { responses, served: AtomicUsize::new(0) });
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().start_paused(true).build().unwrap().block_on(async {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let mut call = std::pin::pin!(call(&url));
        // This keeps the runtime busy. Otherwise it would skip to the client's timeout whenever it
        // waits for a socket.
        let mut clock = std::pin::pin!(async {
            while script.served.load(Ordering::Relaxed) <= MAX_REQUESTS {
                tokio::time::advance(Duration::from_millis(1)).await;
            }
        });
        loop {
            tokio::select! {
                biased;
                result = &mut call => return result,
                accepted = listener.accept() => {
                    tokio::spawn(serve(accepted.unwrap().0, Arc::clone(&script)));
                }
                () = &mut clock => panic!("the client made over {MAX_REQUESTS} requests"),
            }
        }
    })
}

async fn serve(mut stream: TcpStream, script: Arc<Script>) {
    // Without this, sockets in TIME_WAIT would use up the host's ports.
    drop(stream.set_zero_linger());
    while let Some(request) = read_request(&mut stream).await {
        let number = script.served.fetch_add(1, Ordering::Relaxed);
        let line = &script.responses[number.min(script.responses.len() - 1)];
        if stream.write_all(&http_response(line, &request)).await.is_err() {
            return;
        }
    }
}

/// Returns the next request's body, or `null` if that isn't JSON. `None` if the client disconnects.
async fn read_request(stream: &mut TcpStream) -> Option<Value> {
    let mut bytes = Vec::with_capacity(1024);
    loop {
        stream.read_buf(&mut bytes).await.ok().filter(|count| *count > 0)?;
        let text = String::from_utf8_lossy(&bytes);
        let Some((head, _)) = text.split_once("\r\n\r\n") else { continue };
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
        let body = &bytes[head.len() + 4..];
        if body.len() >= length.map_or(0, |length| length.parse().unwrap()) {
            return Some(serde_json::from_slice(body).unwrap_or_default());
        }
    }
}

fn http_response(line: &[u8], request: &Value) -> Vec<u8> {
    if line == b"multicall3" {
        let code = format!(r#"{{"result":"0x{}"}}"#, multicall3_code());
        return http_response(code.as_bytes(), request);
    }
    let (status, body) = match line {
        [b'2'..=b'5', b'0'..=b'9', b'0'..=b'9', b' ', body @ ..] => (&line[..3], body),
        body => (b"200".as_slice(), body),
    };
    let body = match (request.get("id"), body) {
        (Some(id), [b'{', fields @ ..]) => [format!("{{\"id\":{id},").as_bytes(), fields].concat(),
        _ => body.to_vec(),
    };
    let headers = format!(" \r\ncontent-length: {}\r\n\r\n", body.len());
    [b"HTTP/1.1 ", status, headers.as_bytes(), &body].concat()
}
