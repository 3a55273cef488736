//! Integration tests of the domain crate: `decide`, the state and log verification together, with
//! real keys and signatures but placeholder addresses and transactions.
//!
//! Each module covers one feature. Most tests drive a `TestLedger`, the in-memory event log from
//! `strongroom_domain_testkit`, which also verifies each entry as a signer would. The testkit's
//! modules are imported here so that tests can reach them as `crate::ledger`, `crate::names` and so
//! on.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::wildcard_enum_match_arm,
    clippy::needless_pass_by_value,
    clippy::too_many_lines,
    reason = "tests report failures by panicking, and build their commands inline"
)]

mod approval_messages;
mod approval_origins;
mod archive;
mod attempt;
mod audit;
mod auto_approvers;
mod backups;
mod balance_deposits;
mod balance_model;
mod batches;
mod blocked_orders;
mod book_transfers;
mod bulk_approval;
mod calls;
mod cancellations;
mod ceremony;
mod client_creation;
mod clients;
mod cold_tron;
mod cosigners;
mod custody;
mod data_subjects;
mod evidence;
mod exposure;
mod fan_out;
mod forgery;
mod gas_station;
mod gate_events;
mod golden;
mod golden_logs;
mod governance;
mod growth;
mod halts;
mod house_accounts;
mod initialization;
mod internal_fees;
mod issuer_freezes;
mod key_changes;
mod labels;
mod lightning;
mod liquidity;
mod mainnet;
mod max_balances;
mod messages;
mod networks;
mod nfts;
mod observers;
mod offline_sessions;
mod orders;
mod overdrafts;
mod own_clock;
mod planned_wallets;
mod policy;
mod pools;
mod prices_and_discrepancies;
mod properties;
mod pruning;
mod reason_limits;
mod reorgs;
mod reserves;
mod rollback;
mod rotation;
mod rules;
mod safes;
mod sanctions_lists;
mod scans;
mod screenings;
mod security_officers;
mod service_fees;
mod siblings;
mod signed_orders;
mod signer_builds;
mod snapshots;
mod spellings;
mod stuck;
mod subsidies;
mod suspensions;
mod tiers;
mod time_locks;
mod tokens;
mod travel_rule;
mod unsolicited;
mod veto_period;
mod withdrawal_fees;
mod withdrawals;

use proptest::test_runner::{Config, RngSeed};
use strongroom_domain_testkit::{commands, compliance, genesis, institution, ledger, names};
use strongroom_testkit::repetitions;

/// Returns a proptest configuration with a fixed seed, so that every run tries the same cases. Set
/// `PROPTEST_RNG_SEED` to override it.
fn fixed(cases: u32) -> Config {
    let chosen = std::env::var_os("PROPTEST_RNG_SEED").is_some();
    let default = Config::default();
    let rng_seed = if chosen { default.rng_seed } else { RngSeed::Fixed(0x57_20_06) };
    Config { cases, rng_seed, failure_persistence: None, ..default }
}
