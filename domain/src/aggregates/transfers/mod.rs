//! Transfers, and the records that limit them: freezes, fee budgets, prices and velocity usage.

pub(crate) mod budget;
pub mod call;
pub(crate) mod cancellation;
pub mod freeze;
pub(crate) mod intent;
pub mod price;
pub mod signed_order;
pub mod transfer;
pub mod usage;
