//! A minimal blocking JSON-RPC client, independent of the client under test.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use base64::Engine as _;
use serde_json::{Value, json};

/// Long enough for a call that mines hundreds of blocks.
const TIMEOUT: Duration = Duration::from_mins(2);

/// Why a call failed.
#[derive(Debug, Clone)]
pub enum RpcFault {
    /// The node couldn't be reached, or didn't respond with HTTP.
    Transport(String),
    /// The error object of the node's response.
    Node(Value),
}

/// Calls a method on a loopback port. Uses HTTP/1.0, so that the response isn't chunked and the
/// connection closes after it.
pub fn call(
    port: u16,
    login: Option<&str>,
    method: &str,
    params: &Value,
) -> Result<Value, RpcFault> {
    let lost = |error: std::io::Error| RpcFault::Transport(error.to_string());
    let body = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params }).to_string();
    let authorization = login.map_or(String::new(), |login| {
        let login = base64::engine::general_purpose::STANDARD.encode(login);
        format!("Authorization: Basic {login}\r\n")
    });
    let mut stream = TcpStream::connect(("127.0.0.1", port)).map_err(lost)?;
    stream.set_read_timeout(Some(TIMEOUT)).map_err(lost)?;
    write!(
        stream,
        "POST / HTTP/1.0\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n\
         {authorization}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
    .map_err(lost)?;
    let mut result = Vec::new();
    stream.read_to_end(&mut result).map_err(lost)?;
    let result = String::from_utf8_lossy(&result).into_owned();
    let (head, body) = result
        .split_once("\r\n\r\n")
        .ok_or_else(|| RpcFault::Transport(format!("no HTTP: {result}")))?;
    let mut reply: Value = serde_json::from_str(body)
        .map_err(|error| RpcFault::Transport(format!("{error} in: {head}\n{body}")))?;
    match reply.get_mut("error").map(Value::take) {
        Some(error) if !error.is_null() => Err(RpcFault::Node(error)),
        _ => Ok(reply.get_mut("result").map_or_default(Value::take)),
    }
}
