//! The signer's connection to the server: TLS 1.3 with a pinned key on each side, and JSON
//! in frames. The server connects to the signer.

mod connection;
mod server;
mod servers;

pub use server::{Limits, Server, ShutdownHandle};
pub use servers::PinnedServers;

#[cfg(test)]
mod tests;
