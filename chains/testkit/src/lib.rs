//! A scenario on [`TestLedger`](strongroom_domain_testkit::TestLedger) for the tests of everything that reads a log:
//! projections, the replay tool, the mirror and the compliance server.
//!
//! One client has an account and a wallet on each of two networks. The wallets' keys, addresses and signatures are real by
//! default, so the log also passes the content checks in `chains`.
//!
//! `projections/tests/golden/read-model.txt` and `docs/audit/sample-report.html` pin the scenario's IDs, users and times.
//! That is why its signers, wallets and transfers have other IDs than those in [`strongroom_domain_testkit::names`].

#![allow(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "test code, where a panic fails the test"
)]

pub mod ids;
pub mod scenario;
pub mod signing;
mod steps;
pub mod witnesses;

pub use steps::{Outcome, Steps};
