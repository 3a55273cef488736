//! Model checking of a withdrawal's life: its approvals, the funds held for it, the server's steps,
//! and what signers sign. The model uses the product's own rules and state, and is explored
//! exhaustively within small bounds. See tests/tests/model/README.md.
//!
//! With a hostile server it checks safety, and with an honest one on a bad network also that
//! transfers end. Each `Flaw` is a bug that is injected on purpose, which the checker must find.
//!
//! Fee subsidies, and deposits with their reorgs, have separate models of the ledger alone.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "clippy takes helpers of an integration test for product code"
)]

mod append;
mod deposits;
mod fixture;
mod flaw;
mod honest;
mod hostile;
mod log;
mod network;
mod reading;
mod server;
mod signer;
mod subsidy;
mod transaction;

use flaw::Flaw;
use honest::{Honest, Stops};
use hostile::Hostile;
use server::Bounds;
use stateright::{Checker, HasDiscoveries, Model};
use std::fmt::Debug;
use std::hash::Hash;
use strongroom_testkit::repetitions::part_or_all;

/// One transfer. Users also reject and cancel, and the server tries other UTXOs and destinations.
const TAMPERED: Bounds = Bounds {
    transfers: 1,
    dissents: true,
    tampers: true,
    freezes: false,
    locked: false,
    cancels_on_chain: false,
    signer_colludes: false,
    attempts: 2,
    last_tick: 2,
};
/// One transfer, whose wallet an officer can freeze at any time.
const FROZEN: Bounds = Bounds { dissents: false, tampers: false, freezes: true, ..TAMPERED };
/// One transfer, which can be canceled on chain at any time.
const CANCELED_ON_CHAIN: Bounds =
    Bounds { dissents: false, tampers: false, cancels_on_chain: true, last_tick: 1, ..TAMPERED };
/// One transfer with a time lock.
const LOCKED: Bounds = Bounds { dissents: false, tampers: false, locked: true, ..TAMPERED };
/// Like [`TAMPERED`], without time and without users who reject. Enough for most flaws.
const UNTIMED: Bounds = Bounds { dissents: false, last_tick: 0, ..TAMPERED };
/// One transfer, and a signer that colludes with the server.
const COLLUDING: Bounds = Bounds { signer_colludes: true, ..UNTIMED };
/// Two transfers from one wallet, one of which never gets a quorum.
const TWO: Bounds =
    Bounds { transfers: 2, dissents: false, tampers: false, attempts: 1, last_tick: 0, ..TAMPERED };

/// Explores all states, and prints their number.
#[track_caller]
fn holds<M: Model + Send + Sync + 'static>(model: M, logs: impl Fn(&M) -> usize)
where
    M::State: Hash + Send + Sync + Clone + PartialEq + Debug + 'static,
    M::Action: Clone + PartialEq + Debug,
{
    let checker = model.checker().threads(2).spawn_bfs().join();
    eprintln!(
        "{} states over {} logs, {} steps deep",
        checker.unique_state_count(),
        logs(checker.model()),
        checker.max_depth(),
    );
    for (name, path) in checker.discoveries() {
        if checker.discovery_classification(name).to_string() == "counterexample" {
            eprintln!("{name}: broken by");
            path.into_actions().iter().for_each(|step| eprintln!("  {step:?}"));
        }
    }
    checker.assert_properties();
}

/// Explores states until the flaw is found.
#[track_caller]
fn finds<M: Model + Send + Sync + 'static>(model: M, flaw: Flaw, broken: &'static str)
where
    M::State: Hash + Send + Sync + Clone + PartialEq + Debug + 'static,
    M::Action: Clone + PartialEq + Debug,
{
    let until = HasDiscoveries::AnyOf([broken].into());
    let checker = model.checker().threads(2).finish_when(until).spawn_bfs().join();
    let Some(path) = checker.discovery(broken) else {
        panic!("{flaw:?} is not found in {} states", checker.unique_state_count());
    };
    let states = checker.unique_state_count();
    eprintln!("{flaw:?} is found in {states} states: {broken}");
    for step in path.into_actions() {
        eprintln!("  {step:?}");
    }
}

#[test]
#[ignore = "exhaustive"]
fn one_transfer_under_a_hostile_server() {
    let bounds = Bounds { last_tick: part_or_all(1, TAMPERED.last_tick), ..TAMPERED };
    holds(Hostile::new(bounds, None), Hostile::logs);
}

#[test]
#[ignore = "exhaustive"]
fn a_frozen_wallet_under_a_hostile_server() {
    holds(Hostile::new(FROZEN, None), Hostile::logs);
}

#[test]
#[ignore = "exhaustive"]
fn a_time_lock_under_a_hostile_server() {
    holds(Hostile::new(LOCKED, None), Hostile::logs);
}

#[test]
#[ignore = "exhaustive"]
fn a_canceled_transfer_under_a_hostile_server() {
    let bounds =
        Bounds { last_tick: part_or_all(0, CANCELED_ON_CHAIN.last_tick), ..CANCELED_ON_CHAIN };
    holds(Hostile::new(bounds, None), Hostile::logs);
}

#[test]
#[ignore = "exhaustive"]
fn a_lying_signer_under_a_hostile_server() {
    holds(Hostile::new(COLLUDING, None), Hostile::logs);
}

#[test]
#[ignore = "exhaustive"]
fn two_transfers_under_a_hostile_server() {
    holds(Hostile::new(TWO, None), Hostile::logs);
}

#[test]
#[ignore = "exhaustive"]
fn fee_subsidies_under_a_hostile_server() {
    let model = subsidy::Subsidies { attempts: part_or_all(2, 3) };
    let checker = model.checker().threads(2).spawn_dfs().join();
    eprintln!("{} states", checker.unique_state_count());
    checker.assert_properties();
}

#[test]
#[ignore = "exhaustive"]
fn a_hostile_server_finds_every_flaw() {
    for (flaw, bounds, broken) in Flaw::HOSTILE {
        finds(Hostile::new(*bounds, Some(*flaw)), *flaw, broken);
    }
}

#[test]
#[ignore = "exhaustive"]
fn an_honest_server_over_a_bad_network() {
    holds(Honest::new(None, Stops::Nothing), |model| model.logs.count());
}

#[test]
#[ignore = "exhaustive"]
fn an_honest_server_and_a_time_lock() {
    holds(Honest::new(None, Stops::TimeLock), |model| model.logs.count());
}

#[test]
#[ignore = "exhaustive"]
fn an_honest_server_and_a_freeze() {
    holds(Honest::new(None, Stops::Freeze), |model| model.logs.count());
}

#[test]
#[ignore = "exhaustive"]
fn a_bad_network_finds_every_flaw() {
    for (flaw, broken) in Flaw::HONEST {
        finds(Honest::new(Some(*flaw), Stops::Nothing), *flaw, broken);
    }
}
