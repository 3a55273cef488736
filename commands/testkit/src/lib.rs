//! Sets up keys, wallets and funds on a real [`Bus`](strongroom_commands::Bus), with the users and
//! builders of [`strongroom_domain_testkit`]. Private keys derive from IDs, so a test needs to hold
//! nothing but the bus.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::missing_panics_doc,
    reason = "test code, where a panic fails the test"
)]

mod bus;
mod genesis;
mod signers;
mod wallet;

pub use bus::BusExt;
pub use genesis::{empty_bus, initialized_bus, withdrawal_policy};
pub use signers::{participants, server_key, simulated_signers, unreachable_signers};
pub use wallet::{TestWallet, payee};
