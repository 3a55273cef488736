//! Tests the Travel Rule between VASPs, over mutual TLS. Each VASP has a log and a compliance
//! server in this process. One counterparty is written in Python from the protocol's specification
//! (`peer.py`), and misbehaves. Another is built on TRISA's library.

#![expect(clippy::unwrap_used, reason = "a test that can't go on fails")]
#![expect(clippy::indexing_slicing, reason = "missing JSON is null, and fails the assertion")]

mod cases;
mod intake;
mod losses;
mod peer;
mod travel;
mod trisa;
mod vasp;
