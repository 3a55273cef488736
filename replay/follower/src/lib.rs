//! Maintains a verified copy of an institution's log, for services that don't trust its server.
//! Each entry is verified as a signer would verify it, before anything uses it.
//!
//! # Example
//!
//! ```no_run
//! use std::path::Path;
//! use strongroom_domain::Digest;
//! use strongroom_replay::LogFinding;
//! use strongroom_secrets::read_secret_text;
//! use strongroom_follower::{Client, CopyStorage, Follower, Identity, Verified};
//! # use strongroom_eventlog::export::RawEntry;
//!
//! /// Prints the log instead of keeping it.
//! struct Printer;
//!
//! impl CopyStorage for Printer {
//!     fn add(&mut self, verified: Verified) -> Result<(), LogFinding> {
//!         println!("{} {}", verified.actor, verified.payload);
//!         Ok(())
//!     }
//!     // The other functions have nothing to do.
//! #     fn stored_entries(&mut self, _: u64) -> Result<Vec<RawEntry>, LogFinding> {
//! #         Ok(Vec::new())
//! #     }
//! #     fn unstored(&self) -> usize {
//! #         0
//! #     }
//! #     fn store(&mut self) -> Result<(), LogFinding> {
//! #         Ok(())
//! #     }
//! #     fn discard_unstored(&mut self) {}
//! #     fn root(&mut self, _: u64) -> Result<Option<Digest>, LogFinding> {
//! #         Ok(None)
//! #     }
//! }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let token = read_secret_text(Path::new("token"))?;
//! let server = Client::new("https://custody.example", Identity::Token(token))?;
//! let genesis: Digest = std::fs::read_to_string("genesis")?.trim().parse()?;
//! let mut follower = Follower::open(Printer, genesis)?;
//! let finding = follower.follow(&server, |reason| eprintln!("{reason}"));
//! println!("The log is wrong: {finding}");
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`Follower`]: reads the log from the server or an export, and verifies it.
//! - [`CopyStorage`]: storage for the copy, such as a database.
//! - [`VerifiedLog`]: the latest verified state, shared with other threads.
//! - [`Client`]: fetches the log from the server, and submits commands.

mod client;
mod follower;
mod snapshots;

pub use client::{
    AskError, Client, Identity, LOG_POSITION_HEADER, NO_CHECKPOINT_YET, PAGE, RawResponse,
    SIGNATURE_TAG_HEADER, Sign,
};
pub use follower::{CopyStorage, Follower, Verified, VerifiedLog};
pub use snapshots::FollowerSnapshots;
