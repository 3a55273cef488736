//! Benchmarks signers as real processes over mutual TLS, relative to the *bare* libraries (the
//! FROST and ECDSA crates called directly in memory). No assertion depends on timing. The parts
//! are:
//!
//! - `keys`: DKG, signing and share refresh.
//! - `throughput`: the cost of one signer's checks for a withdrawal.
//! - `growth`: the effect of a long log.
//!
//! No server runs. The benchmark writes a valid log and coordinates the signers itself, so it
//! measures only the signers' work, the network and the disk.
//!
//! `cargo bench -p strongroom-signer --bench processes -- [keys | throughput | growth] [2-of-3]
//! [frost | ecdsa]` runs a selection, or everything if there are no arguments. `BENCH_DIR` sets
//! where the signers keep their files, and `BENCH_HISTORY=1000,10000` sets the log lengths.

#![allow(clippy::print_stdout, reason = "printing figures is what this program is for")]
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::float_arithmetic,
    clippy::wildcard_enum_match_arm,
    clippy::as_conversions,
    clippy::cast_precision_loss,
    clippy::unnecessary_debug_formatting,
    reason = "a measurement: it stops at the first thing that is not as it must be"
)]

#[path = "../bare/mod.rs"]
mod bare_ecdsa;
mod bare_frost;
mod cluster;
mod cost;
mod growth;
mod keys;
mod process;
mod sessions;
mod throughput;
mod withdrawal;

use std::path::PathBuf;

use strongroom_domain::key::Protocol;

/// Threshold and number of participants.
type Size = (u16, u16);

const SIZES: [Size; 4] = [(2, 3), (3, 5), (5, 7), (7, 10)];

/// The threshold signature scheme being measured.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Frost,
    Ecdsa,
}

impl Kind {
    const fn protocol(self) -> Protocol {
        match self {
            Self::Frost => Protocol::FrostSecp256k1Tr,
            Self::Ecdsa => Protocol::Dkls23Secp256k1,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Frost => "FROST",
            Self::Ecdsa => "ECDSA",
        }
    }
}

/// The command-line arguments, which filter by part, key size and scheme.
struct Filter(Vec<String>);

impl Filter {
    /// Returns whether `name` is selected. If no member of its `group` was given, all are selected.
    fn has(&self, group: &[&str], name: &str) -> bool {
        !group.iter().any(|member| self.0.iter().any(|word| word == member))
            || self.0.iter().any(|word| word == name)
    }
}

/// Returns labeled locations for the signers' files: the disk, then `/dev/shm` if it exists.
fn disks() -> Vec<(&'static str, PathBuf)> {
    let disk = std::env::var_os("BENCH_DIR").map_or_else(std::env::temp_dir, PathBuf::from);
    let memory = PathBuf::from("/dev/shm");
    let mut disks = vec![("disk", disk)];
    if memory.is_dir() {
        disks.push(("memory", memory));
    }
    disks
}

fn directory(parent: &std::path::Path) -> tempfile::TempDir {
    tempfile::Builder::new().prefix("strongroom-bench-").tempdir_in(parent).unwrap()
}

fn main() {
    let wanted = Filter(std::env::args().skip(1).filter(|word| word != "--bench").collect());
    let parts = ["keys", "throughput", "growth"];
    let sizes: Vec<String> = SIZES.iter().map(|(t, n)| format!("{t}-of-{n}")).collect();
    let sizes: Vec<&str> = sizes.iter().map(String::as_str).collect();
    let kinds = [Kind::Frost, Kind::Ecdsa];
    let kinds = kinds
        .into_iter()
        .filter(|kind| wanted.has(&["frost", "ecdsa"], &kind.name().to_lowercase()));
    let kinds: Vec<Kind> = kinds.collect();
    if wanted.has(&parts, "keys") {
        for kind in &kinds {
            for size in SIZES.iter().zip(&sizes).filter(|(_, name)| wanted.has(&sizes, name)) {
                for (name, disk) in disks() {
                    keys::measure(*kind, *size.0, name, &disk);
                }
            }
        }
    }
    if wanted.has(&parts, "throughput") {
        for kind in &kinds {
            throughput::measure(*kind);
        }
    }
    if wanted.has(&parts, "growth") {
        for kind in &kinds {
            growth::measure(*kind);
        }
    }
}
