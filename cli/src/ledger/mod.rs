//! Clients, accounts, wallets and deposits.

pub(crate) mod account;
pub(crate) mod client;
pub(crate) mod deposit;
pub(crate) mod frozen_balance;
pub(crate) mod new_wallet;
pub(crate) mod wallet;
