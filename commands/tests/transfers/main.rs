//! Transfers without signers: planning, reservations, restarts, expiry, and what follows when signers fail. The
//! end-to-end tests have real signers.
//!
//! A `House` is an institution's log and people, and runs their commands. An `Institution` adds the keys of signers
//! that nobody can reach. A `Desk` is a wallet together with a client's account that pays out of it.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that cannot go on panics; the lints' exceptions for tests cover test functions only"
)]

mod clearances;
mod expiry;
#[path = "../../../tests/fixtures/src/founding.rs"]
mod founding;
mod house;
mod institution;
mod planning;
mod restart;
mod shortfalls;
mod signing_failed;
