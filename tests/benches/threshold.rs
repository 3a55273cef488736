//! Measures how long a 2-of-3 FROST signature takes with real processes, and prints it as a
//! multiple of the FROST crate's in-memory time. Does the same for a key in an HSM;
//! `signer/benches/hsm.rs` measures the HSM alone. No duration is asserted.
//!
//! The measured time is that between the entries `transfer.attempt_authorized` and
//! `transfer.attempt_signed`. It includes:
//! - the fsync of the first entry, but not that of the second
//! - sending the log to the signers, which verify the entries and apply every rule again
//! - both rounds, with all of the signers' checks and their disk write before the first
//! - aggregating and verifying the signature in the server
//!
//! The in-memory baseline runs on one thread: two commitments, two partial signatures, and one
//! aggregation with the Taproot tweak.

#![allow(clippy::print_stdout, reason = "printing figures is what this program is for")]
#![allow(
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::float_arithmetic,
    clippy::cast_precision_loss,
    clippy::as_conversions,
    reason = "a measurement: it stops at the first error"
)]

use std::collections::BTreeMap;
use std::time::Instant;

use frost_secp256k1_tr::{
    self as frost, Identifier, SigningPackage,
    keys::{IdentifierList, KeyPackage, PublicKeyPackage},
};
use rand::rngs::OsRng;
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::withdrawals::{Withdrawals, raise_limit, signings};
use strongroom_sandbox::deployment::{Deployment, Networks};

/// The number of sequential transfers on each network.
const ALONE: usize = 150;
/// The number of concurrent transfers on each network.
const TOGETHER: usize = 320;
/// The number of clients that make the concurrent transfers.
const CLIENTS: usize = 16;
/// The number of in-memory signatures, whose median is the baseline.
const BARE: usize = 300;

fn main() {
    let root = tempfile::tempdir().expect("a directory");
    let mut strongroom = Deployment::start(root.path(), Networks::without_bitcoin());
    raise_limit(&mut strongroom, 100_000);
    let bare = BareFrost::new();
    let mut signed = 0;
    for (name, network) in [("FROST", Network::LITECOIN_REGTEST), ("HSM", Network::ETHEREUM_DEV)] {
        let before = bare.median();
        let load = Withdrawals::prepare(&mut strongroom, network, ALONE + TOGETHER);
        let runtime = tokio::runtime::Runtime::new().expect("a runtime");
        for _ in 0..ALONE {
            runtime.block_on(load.request_and_approve());
            signed += 1;
            // Waits until it is signed.
            drop(signings(&strongroom, signed));
        }
        let mut alone = signings(&strongroom, signed);
        runtime.block_on(load.make(TOGETHER, CLIENTS));
        signed += TOGETHER;
        let mut together = signings(&strongroom, signed);
        for list in [&mut alone, &mut together] {
            list.sort_unstable();
        }
        // Both lists begin with earlier transfers, which don't count here.
        let alone = alone.split_off(signed - ALONE - TOGETHER);
        let together = together.split_off(signed - TOGETHER);
        let after = bare.median();
        let bare = f64::midpoint(before, after);
        println!(
            "{name}, bare FROST 2 of 3 in memory: {bare:.0} us ({before:.0} before, {after:.0} after)"
        );
        print_timings("one after the other", &alone, bare);
        print_timings("16 clients", &together, bare);
    }
    strongroom.stop();
}

/// Prints latency and throughput. Each signing is a pair of times in microseconds: when it was
/// authorized, and when it was signed.
fn print_timings(how: &str, signings: &[(u64, u64)], bare: f64) {
    let mut took: Vec<u64> =
        signings.iter().map(|(authorized, signed)| signed.saturating_sub(*authorized)).collect();
    took.sort_unstable();
    let at = |percent: usize| took[took.len() * percent / 100];
    let first = signings.iter().map(|(authorized, _)| *authorized).min().expect("one");
    let last = signings.iter().map(|(_, signed)| *signed).max().expect("one");
    let each = last.saturating_sub(first) as f64 / signings.len() as f64;
    println!(
        "  {how}: median {} us = {:.1} x bare, p95 {} us; one every {each:.0} us, of {}",
        at(50),
        at(50) as f64 / bare,
        at(95),
        signings.len()
    );
}

/// The FROST crate alone, with a key from a trusted dealer.
struct BareFrost {
    packages: BTreeMap<Identifier, KeyPackage>,
    public: PublicKeyPackage,
}

impl BareFrost {
    fn new() -> Self {
        let (shares, public) =
            frost::keys::generate_with_dealer(3, 2, IdentifierList::Default, OsRng)
                .expect("shares");
        let packages = shares
            .into_iter()
            .take(2)
            .map(|(id, share)| (id, KeyPackage::try_from(share).expect("a package")));
        Self { packages: packages.collect(), public }
    }

    fn sign(&self, message: &[u8; 32]) {
        let mut nonces = BTreeMap::new();
        let mut commitments = BTreeMap::new();
        for (id, package) in &self.packages {
            let drawn = frost::round1::commit(package.signing_share(), &mut OsRng);
            nonces.insert(*id, drawn.0);
            commitments.insert(*id, drawn.1);
        }
        let signing = SigningPackage::new(commitments, message);
        let mut shares = BTreeMap::new();
        for (id, package) in &self.packages {
            let share = frost::round2::sign_with_tweak(&signing, &nonces[id], package, None);
            shares.insert(*id, share.expect("a share"));
        }
        frost::aggregate_with_tweak(&signing, &shares, &self.public, None).expect("a signature");
    }

    /// Returns the median signing time, in microseconds.
    fn median(&self) -> f64 {
        let mut took: Vec<f64> = (0..BARE)
            .map(|number| {
                let mut message = [0; 32];
                message[..8].copy_from_slice(&(number as u64).to_be_bytes());
                let started = Instant::now();
                self.sign(&message);
                started.elapsed().as_secs_f64() * 1e6
            })
            .collect();
        took.sort_unstable_by(f64::total_cmp);
        took[took.len() / 2]
    }
}
