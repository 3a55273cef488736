//! The steps and assertions of end-to-end tests, beyond those of [`strongroom_sandbox::journey`].
//! Most are methods of extension traits, which [`crate::prelude`] brings into scope.

pub(crate) mod anvil;
pub(crate) mod archive;
pub(crate) mod audit;
pub(crate) mod bitcoin;
pub(crate) mod coins;
pub(crate) mod deployments;
pub(crate) mod deposits;
pub(crate) mod governance;
pub(crate) mod invitations;
pub(crate) mod lightning;
pub(crate) mod mirrors;
pub(crate) mod networks;
pub(crate) mod observer;
pub(crate) mod policy;
pub(crate) mod processes;
pub(crate) mod reserves;
pub(crate) mod responses;
pub(crate) mod server;
pub(crate) mod signers;
pub(crate) mod tokens;
pub(crate) mod transfers;
pub(crate) mod withdrawals;

pub use self::bitcoin::start_bitcoin;
pub use audit::current_controls;
pub use coins::{
    APES, ISSUED_COIN, Mode, ROUTER, SILENT_COIN, STAKING_POOL, SWORDS, VAULT, WRAPPED_ETHER,
};
pub use invitations::InvitedUsers;
pub use lightning::HeldInvoice;
pub use networks::NodeFamily;
pub use signers::clone_hsm;
pub use transfers::{AttemptStage, fee_paid};

/// The number of confirmations after which the policy assumes that no reorg can revert a
/// transaction.
pub const FINALIZED_DEPTH: u32 = 100;
