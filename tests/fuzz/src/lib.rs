//! Fuzz harnesses for every signer decoder that reads untrusted bytes (from the server, another
//! signer, a security officer or the disk), and for the server's decoder of signer responses.
//!
//! The harnesses are in [`decoders`]. `scripts/fuzz` runs them under libFuzzer.

#![allow(missing_docs)]

pub mod decoders;

// `decoders` includes signer source files by path, and those expect `crate::threshold`.
pub(crate) use strongroom_signer::threshold;
