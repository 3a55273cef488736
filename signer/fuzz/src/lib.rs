//! Fuzzes every decoder that reads bytes from the server, another signer, an officer or a disk, and
//! the server's decoder of responses.

#![allow(missing_docs)]

pub mod decoders;

// `decoders` includes files of the signer by their path, and they expect `threshold` at the root.
pub(crate) use strongroom_signer::threshold;
