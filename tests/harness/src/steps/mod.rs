//! The steps and assertions of end-to-end tests, beyond those of [`strongroom_sandbox::journey`].
//! Most are methods of extension traits, which [`crate::prelude`] brings into scope.

pub(crate) mod audit;
pub(crate) mod deposits;
pub(crate) mod governance;
pub(crate) mod networks;
pub(crate) mod policy;
pub(crate) mod processes;
pub(crate) mod reserves;
pub(crate) mod responses;
pub(crate) mod tokens;
pub(crate) mod transfers;
pub(crate) mod withdrawals;

pub use audit::current_controls;
pub use networks::NodeFamily;
pub use transfers::{AttemptStage, fee_paid};

/// The number of confirmations after which the policy assumes that no reorg can revert a
/// transaction.
pub const FINALIZED_DEPTH: u32 = 100;
