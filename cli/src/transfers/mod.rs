//! Withdrawals and internal transfers, what stops them, and the prices that value them.

pub(crate) mod freeze;
pub(crate) mod halt;
pub(crate) mod lightning;
pub(crate) mod price_feed;
pub(crate) mod transaction;
pub(crate) mod withdrawal;
