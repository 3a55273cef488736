//! A TCP proxy between the log and the stand-in KurrentDB server, which tests use to drop
//! connections and simulate outages.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// A handle to the proxy. Clients connect to `port`.
#[derive(Clone)]
pub(crate) struct Link {
    pub port: u16,
    /// Incremented to close all open connections.
    cuts: Arc<watch::Sender<u64>>,
    down: Arc<AtomicBool>,
}

impl Link {
    /// Starts a proxy that forwards to the local port `server`.
    pub(crate) async fn to(server: u16) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let link = Self { port, cuts: Arc::default(), down: Arc::default() };
        let cuts = Arc::clone(&link.cuts);
        let down = Arc::clone(&link.down);
        tokio::spawn(async move {
            while let Ok((downstream, _)) = listener.accept().await {
                if down.load(Ordering::SeqCst) {
                    continue;
                }
                let mut cut = cuts.subscribe();
                tokio::spawn(async move {
                    let Ok(upstream) = TcpStream::connect(("127.0.0.1", server)).await else {
                        return;
                    };
                    upstream.set_nodelay(true).unwrap();
                    tokio::select! {
                        _ = forward(downstream, upstream) => {}
                        _ = cut.changed() => {}
                    }
                });
            }
        });
        link
    }

    /// Drops all open connections, but keeps accepting new ones.
    pub(crate) fn cut(&self) {
        self.cuts.send_modify(|cuts| *cuts += 1);
    }

    /// Drops all open connections, and closes new ones until [`Self::bring_up`] is called.
    pub(crate) fn take_down(&self) {
        self.down.store(true, Ordering::SeqCst);
        self.cut();
    }

    /// Resumes forwarding new connections.
    pub(crate) fn bring_up(&self) {
        self.down.store(false, Ordering::SeqCst);
    }
}

/// Copies in both directions until one side closes.
///
/// The client library leaves Nagle's algorithm on, so each call would wait 40 ms for the delayed
/// ACK of its first packet. Setting `TCP_QUICKACK` before every read avoids that.
async fn forward(downstream: TcpStream, upstream: TcpStream) -> std::io::Result<()> {
    downstream.set_nodelay(true)?;
    let socket = Arc::new(downstream);
    let (mut from_upstream, mut to_upstream) = upstream.into_split();
    let requests = async {
        let mut bytes = vec![0; 64 * 1024];
        loop {
            socket.set_quickack(true)?;
            socket.readable().await?;
            match socket.try_read(&mut bytes) {
                Ok(0) => return Ok(()),
                Ok(count) => to_upstream.write_all(bytes.get(..count).unwrap_or_default()).await?,
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }
    };
    let responses = async {
        let mut bytes = vec![0; 64 * 1024];
        loop {
            let count = from_upstream.read(&mut bytes).await?;
            let mut rest = bytes.get(..count).unwrap_or_default();
            if rest.is_empty() {
                return Ok(());
            }
            while !rest.is_empty() {
                socket.writable().await?;
                match socket.try_write(rest) {
                    Ok(count) => rest = rest.get(count..).unwrap_or_default(),
                    Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {}
                    Err(error) => return Err(error),
                }
            }
        }
    };
    tokio::select! { ended = requests => ended, ended = responses => ended }
}
