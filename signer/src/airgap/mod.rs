//! Signing sessions with an offline signer. Custodians bring the log on a medium, unlock the signer together, and
//! take its responses away as QR codes. [`crate::handlers`] carries out what the log asks, as on a signer
//! with a network.

pub mod changes;
pub mod custodians;
pub mod duties;
pub mod medium;
pub mod network;
pub mod screen;
pub mod seed;
