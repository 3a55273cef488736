//! Lets tests and benchmarks take the server's place in front of real signers, with a
//! [`TestLedger`](strongroom_domain_testkit::TestLedger) as the log.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "test code, where a panic fails the test"
)]

mod ledger;
pub mod wallet;

pub use ledger::{LedgerExt, enrollment, ledger_for};
pub use wallet::TestWallet;
