//! The declaration of every projection: its keys, and the struct of its rows.

mod compliance;
mod deposits;
mod governance;
mod keys;
mod ledger;
mod log;
mod reports;
mod reserves;
mod transfers;
mod wallets;

pub use compliance::*;
pub use deposits::*;
pub use governance::*;
pub use keys::*;
pub use ledger::*;
pub use log::*;
pub use reports::*;
pub use reserves::*;
pub use transfers::*;
pub use wallets::*;
