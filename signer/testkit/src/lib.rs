//! Fixtures with which tests and benchmarks drive real signers in place of the server, using a
//! [`TestLedger`](strongroom_domain_testkit::TestLedger) as the event log.
//!
//! [`ledger_for`] creates a log that enrolls the signers, [`LedgerExt`] builds the requests that
//! deliver it to them, and [`TestWallet`] adds deposits and withdrawals for them to sign.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "test code, where a panic fails the test"
)]

mod ledger;
pub mod shares;
pub mod vault;
pub mod wallet;

pub use ledger::{LedgerExt, enrollment, ledger_for};
pub use wallet::TestWallet;
