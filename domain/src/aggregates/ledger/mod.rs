//! The ledger: clients' accounts, the wallets that hold their funds, and deposits.

pub mod account;
pub mod deposit;
pub mod labels;
pub mod wallet;
