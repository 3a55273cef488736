//! `strongroom`: the command-line client for operators, approvers and auto-approvers. It runs next
//! to approval keys, so it links none of the server's code.
//!
//! Secrets are read from files, because arguments and the environment are visible to other users.
//!
//! # Example
//!
//! ```
//! use clap::Parser as _;
//! use strongroom_cli::CliArguments;
//! use strongroom_terminal::CliOutput;
//!
//! // Checks that a policy decides as the examples beside it expect.
//! let policy = "src/policy_file/tests/full.toml";
//! let arguments = CliArguments::try_parse_from(["strongroom", "policy", "test", policy])?;
//! let mut response = Vec::new();
//! arguments.run(&mut CliOutput::to(&mut response))?;
//! assert!(String::from_utf8(response)?.contains("all met"));
//! # Ok::<(), anyhow::Error>(())
//! ```
//!
//! # Where to start
//!
//! - [`CliArguments`]: all commands. Each noun has a module, and `freeze.rs` is a short one to copy.
//! - `session.rs` and `lookup.rs`: send requests, and translate between names and IDs. Requests and
//!   responses are the types of `strongroom-api-types`, which the server uses too.
//! - [`Ballot`]: shows an approval message, and signs exactly that text.
//! - [`AutoApproverArguments`]: runs the auto-approver.
//! - [`UserConfig`]: names the server, and a key in a file or in a PKCS#11 token ([`hsm_key`]).

mod account;
mod airgap;
mod approval;
mod approval_key;
mod approve;
mod arguments;
mod auto_approver;
mod bulk_approval;
mod ceremony;
mod client;
mod compliance;
mod connection;
mod cosigners;
mod deposit;
mod discrepancy;
mod display;
pub mod enrollment_file;
mod freeze;
mod frozen_balance;
pub mod genesis;
mod governance;
mod halt;
pub mod hsm_key;
mod invitation;
mod key;
mod lightning;
mod lookup;
mod new_wallet;
pub mod policy;
pub mod policy_file;
mod price_feed;
mod quantity;
mod raw_request;
pub mod reasons;
mod received;
mod report;
mod reserves;
mod resource;
mod rollback;
mod rotation;
mod service_account;
mod session;
mod signer;
mod status;
mod suspension;
mod transaction;
mod user;
mod user_config;
mod wallet;
mod withdrawal;

pub use approval_key::OpenApprovalKey;
pub use approve::{Ballot, CheckedApprovalMessage};
pub use arguments::{CliArguments, log_warnings};
pub use auto_approver::{AutoApproverArguments, VerifiedProposal};
pub use bulk_approval::CheckedBulkApproval;
pub use connection::ServerClient;
pub use halt::{HaltConfig, HaltTarget};
pub use received::Received;
pub use user_config::{ExtraUserConfigFile, Pkcs11KeyConfig, UserConfig, UserConfigFile};
