//! The signer's network listener: framed JSON over mutually authenticated TLS 1.3, with a pinned
//! key on each side.
//!
//! The Strongroom server always initiates the connection, so it is the TLS client here. [`Server`]
//! is the signer's own listener, and [`PinnedServers`] holds the keys that may connect to it.
//! Security officers send emergency halts to a separate listener, [`HaltPort`].

mod connection;
mod halt_port;
mod server;
mod servers;

pub use halt_port::HaltPort;
pub use server::{Limits, Server, ShutdownHandle};
pub use servers::PinnedServers;

#[cfg(test)]
mod tests;
