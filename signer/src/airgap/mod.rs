//! Support for air-gapped signers and their offline signing sessions.
//!
//! In a session, two *custodians* unlock the signer together, import the event log from a *medium*
//! such as a USB stick, and carry its responses away as QR codes or a file. The signer derives its
//! work from the log, and [`crate::handlers`] executes it just as on a networked signer.

pub mod changes;
pub mod custodians;
pub mod medium;
pub mod network;
pub mod pending_requests;
pub mod screen;
pub mod seed;
