//! A TCP proxy that keeps anvil from tracing and mining at the same time, which can deadlock it.
//!
//! anvil 1.7 takes the read lock of its block store twice to trace a transaction
//! (`mined_geth_trace_transaction`, then `replay_tx_with_inspector`). If the miner requests the
//! write lock in between, neither proceeds. The server traces every new block, so this is ordinary
//! traffic.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, oneshot};
use tokio::time::timeout;

/// The prefixes of the methods of which only one may run at a time.
const EXCLUSIVE: [&str; 3] = ["debug_trace", "anvil_mine", "anvil_reorg"];

/// How long a call keeps the lock after its client has disconnected. The limit is for a request
/// that is incomplete, and so gets no response.
const ABANDONED_CALL: Duration = Duration::from_secs(10);

/// Forwards a loopback port to anvil's until it is dropped. While anvil is down, it closes each
/// connection immediately.
#[derive(Debug)]
pub(super) struct AnvilProxy(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl AnvilProxy {
    pub(super) fn start(port: u16, node_port: u16) -> Self {
        let listener = std::net::TcpListener::bind(("127.0.0.1", port)).expect("a free port");
        listener.set_nonblocking(true).expect("a nonblocking socket");
        let (stop, stopped) = oneshot::channel();
        // It needs a thread of its own, because callers may or may not be inside a runtime.
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.expect("a runtime");
            runtime.spawn(accept(listener, node_port));
            let _ = runtime.block_on(stopped);
        });
        Self(Some((stop, thread)))
    }
}

impl Drop for AnvilProxy {
    /// Waits until the port is free, or else the sandbox would blame another process for using it.
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _ = thread.join();
        }
    }
}

async fn accept(listener: std::net::TcpListener, node_port: u16) {
    let listener = TcpListener::from_std(listener).expect("a listener");
    let lock = Arc::new(Mutex::new(()));
    loop {
        let (client, _) = listener.accept().await.expect("a connection to anvil's proxy");
        tokio::spawn(forward(client, node_port, Arc::clone(&lock)));
    }
}

/// Holds `lock` from an [`EXCLUSIVE`] request until the first byte of its response, which anvil
/// sends only after the method has returned. Clients don't pipeline requests.
async fn forward(mut client: TcpStream, node_port: u16, lock: Arc<Mutex<()>>) -> io::Result<()> {
    let mut node = TcpStream::connect(("127.0.0.1", node_port)).await?;
    client.set_nodelay(true)?;
    node.set_nodelay(true)?;
    let (mut request, mut response) = (Vec::new(), Vec::with_capacity(64 * 1024));
    let mut guard = None;
    loop {
        let forwarded = request.len();
        request.reserve(16 * 1024);
        tokio::select! {
            read = client.read_buf(&mut request) => {
                if !matches!(read, Ok(1..)) {
                    if guard.is_some() {
                        // anvil may still be running the method.
                        let _ = timeout(ABANDONED_CALL, node.read_buf(&mut response)).await;
                    }
                    return Ok(());
                }
                if guard.is_none() && is_exclusive(&request) {
                    guard = Some(lock.lock().await);
                }
                node.write_all(request.split_at(forwarded).1).await?;
            }
            read = node.read_buf(&mut response) => {
                if read? == 0 {
                    return Ok(());
                }
                guard = None;
                request.clear();
                client.write_all(&response).await?;
                response.clear();
            }
        }
    }
}

fn is_exclusive(request: &[u8]) -> bool {
    let request = String::from_utf8_lossy(request);
    EXCLUSIVE.iter().any(|method| request.contains(method))
}
