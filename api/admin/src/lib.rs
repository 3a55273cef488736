//! The admin commands that `strongroom-server` and `strongroom-mirror` share. They work on a host's
//! own files, and not through the API.
//!
//! # Example
//!
//! ```
//! use strongroom_admin::OutputFile;
//!
//! let directory = tempfile::tempdir()?;
//! let path = directory.path().join("backend.token");
//! // A command that fails before it has written its output leaves no file behind.
//! drop(OutputFile::create(&path)?);
//! assert!(!path.exists());
//! # Ok::<(), anyhow::Error>(())
//! ```
//!
//! # Where to start
//!
//! - [`TokenCommand`]: creates, lists, rotates and revokes the API tokens of a [`TokenHost`].
//! - [`check_expiry`]: reports what is due for renewal.
//! - [`LogDirectory`]: the users, wallets, clients and labels that a log contains.
//! - [`OutputFile`]: a command's output, created before the command drops its privileges.

mod expiry;
mod log_directory;
mod output_file;
mod reasons;
mod token;

pub use expiry::check_expiry;
pub use log_directory::LogDirectory;
pub use output_file::OutputFile;
pub use token::{
    DEFAULT_LIFETIME_DAYS, TokenCommand, TokenCreate, TokenHost, TokenRotate, days_from_now,
    issue_first_token, user_name,
};
