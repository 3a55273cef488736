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
//! - [`CliArguments`]: all commands.
//! - [`follow()`]: the auto-approver.
//! - [`ServerClient`]: sends requests.
//! - [`Approve`]: shows an approval message, and signs exactly that text.
//! - [`UserConfig`]: names the server, and a key in a file or in a PKCS#11 token ([`hsm_key`]).
//! - [`SignerCommand`]: a short command to copy for a new one. Register it in `arguments.rs`.

mod account;
mod airgap;
mod approve;
mod arguments;
mod auto_approver;
mod bulk_approval;
mod connection;
mod cosigners;
pub mod enrollment_file;
mod fields;
pub mod genesis;
mod halt;
pub mod hsm_key;
mod identity;
mod invite;
mod key;
mod lightning;
mod lookup;
mod new_wallet;
pub mod policy;
pub mod policy_file;
mod price_feed;
mod quantity;
pub mod reasons;
mod reserves;
mod rollback;
mod session;
mod signer;
mod user;
mod user_config;
mod wallet;

pub use account::{AccountCommand, AccountKindOption};
pub use airgap::{AirgapCommand, AirgapExport};
pub use approve::{Approve, CheckedApprovalMessage};
pub use arguments::{CliArguments, log_warnings};
pub use auto_approver::follow;
pub use bulk_approval::CheckedBulkApproval;
pub use connection::ServerClient;
pub use cosigners::{KeyProofCommand, PsbtCommand};
pub use halt::{HaltConfig, HaltTarget};
pub use key::{KeyCommand, OpenApprovalKey};
pub use lightning::LightningCommand;
pub use new_wallet::{WalletNew, WalletPay};
pub use price_feed::{PriceCommand, PriceFollow};
pub use reserves::ReservesRequest;
pub use signer::SignerCommand;
pub use user_config::{
    ExtraUserConfigFile, Pkcs11KeyConfig, UserConfig, UserConfigFile, WithUserConfig,
};
pub use wallet::{RotateAll, WalletCommand, WalletRotate};
