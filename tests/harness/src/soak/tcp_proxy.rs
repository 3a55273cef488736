//! A TCP proxy in front of a signer or a node, which can delay or interrupt the connection. It
//! doesn't inspect the traffic, so it also works with TLS.

use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::watch;

use strongroom_sandbox::regtest::process::free_port;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Mode {
    /// Traffic is forwarded.
    Forward,
    /// Traffic is forwarded after this delay, in each direction.
    Delay(Duration),
    /// Open connections are closed, and new ones are closed immediately.
    Cut,
    /// Connections stay open, but traffic is held until the mode changes.
    Silent,
}

/// A proxy for a loopback port, which stops on drop.
pub(super) struct TcpProxy {
    /// The port to which the server connects.
    pub(super) port: u16,
    mode: watch::Sender<Mode>,
    _runtime: Runtime,
}

impl TcpProxy {
    pub(super) fn start(to: u16) -> Self {
        let port = free_port();
        let mode = watch::Sender::new(Mode::Forward);
        let runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = { runtime }.worker_threads(1).enable_all().build().expect("a runtime");
        let listener = runtime.block_on(TcpListener::bind(("127.0.0.1", port)));
        let listener = listener.expect("a free port");
        let told = mode.subscribe();
        runtime.spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                tokio::spawn(forward(near, to, told.clone()));
            }
        });
        Self { port, mode, _runtime: runtime }
    }

    pub(super) fn set_mode(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }
}

async fn forward(near: TcpStream, to: u16, mode: watch::Receiver<Mode>) {
    if *mode.borrow() == Mode::Cut {
        return;
    }
    let Ok(far) = TcpStream::connect(("127.0.0.1", to)).await else { return };
    let _ = (near.set_nodelay(true), far.set_nodelay(true));
    let (near_in, near_out) = near.into_split();
    let (far_in, far_out) = far.into_split();
    tokio::select! {
        () = one_way(near_in, far_out, mode.clone()) => {}
        () = one_way(far_in, near_out, mode) => {}
    }
}

/// Returns when either side has closed the connection, or the mode is `Cut`.
async fn one_way(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    mut mode: watch::Receiver<Mode>,
) {
    let mut bytes = vec![0; 256 * 1024];
    loop {
        let read = tokio::select! {
            read = from.read(&mut bytes) => read,
            changed = mode.changed() => match changed {
                Ok(()) if *mode.borrow() != Mode::Cut => continue,
                _ => return,
            },
        };
        let Ok(count @ 1..) = read else { return };
        // Bytes that were read just before the silence began must wait too.
        let current = mode.wait_for(|mode| *mode != Mode::Silent).await.map(|mode| *mode);
        match current {
            Ok(Mode::Cut) | Err(_) => return,
            Ok(Mode::Delay(delay)) => tokio::time::sleep(delay).await,
            Ok(Mode::Forward | Mode::Silent) => {}
        }
        let Some(read) = bytes.get(..count) else { return };
        if to.write_all(read).await.is_err() {
            return;
        }
    }
}
