//! Tests that a forged length prefix can't make a decoder allocate that much memory, which would be
//! a denial of service.
//!
//! The test splices huge lengths into each fuzz seed and watches the peak virtual memory. It runs
//! in a child process, where no other test allocates.

use std::process::Command;

use crate::{decoders, seeds::seeds_of};

/// The environment variable that marks the child process.
const CHILD: &str = "STRONGROOM_LENGTHS";
/// The most that a decoder may allocate, in KiB. All the forged lengths are far larger.
const MAX_KIB: u64 = 64 * 1024;

/// The number of leading bytes of a seed in which every offset is tried, because that is where
/// length prefixes usually are.
const NEAR: usize = 40;

/// The number of bytes kept from a forged length onward. The rest doesn't matter, because a decoder
/// allocates before it reads them.
const REST: usize = 4 * 1024;

/// This process's peak virtual memory, which includes allocations that were never touched.
fn peak_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmPeak:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// Whether a seed is in a text format, which has no length prefixes.
fn is_text(seed: &[u8]) -> bool {
    str::from_utf8(seed).is_ok_and(|text| !text.contains(|c: char| c.is_control() && c != '\n'))
}

/// The body of the test, which runs in the child process.
fn measure() {
    let lengths: [&[u8]; 4] = [
        &[0xff; 4],
        &[0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 0],
        // Postcard's variable-length integers, with seven bits per byte.
        &[0xff, 0xff, 0xff, 0xff, 0x0f],
        &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f],
    ];
    for (name, read) in decoders::ALL {
        // The `frost` and `dkls` decoders already cover these messages.
        if *name == "round" {
            continue;
        }
        let mut seeds = seeds_of(name);
        seeds.retain(|(_, seed)| !is_text(seed));
        for (_, seed) in &seeds {
            // Warm up: the first call creates cached fixtures, which must not be measured.
            read(seed);
        }
        let before = peak_kib();
        for (_, seed) in &seeds {
            // Every offset near the start, and a sample of the rest.
            let near = 0..seed.len().min(NEAR);
            let far = (NEAR..seed.len()).step_by(seed.len() / 6 + 1);
            for place in near.chain(far) {
                for length in lengths {
                    let mut bytes = seed.clone();
                    let end = (place + length.len()).min(bytes.len());
                    bytes.splice(place..end, length.iter().copied());
                    bytes.truncate(place + REST);
                    read(&bytes);
                }
            }
        }
        let allocated = peak_kib() - before;
        println!("{name}: {} seeds, {allocated} KiB", seeds.len());
        assert!(allocated < MAX_KIB, "{name} took {allocated} KiB");
    }
}

#[test]
#[ignore = "exhaustive"]
fn a_made_up_length_allocates_no_memory() {
    if std::env::var_os(CHILD).is_some() {
        return measure();
    }
    let name = "lengths::a_made_up_length_allocates_no_memory";
    let this = std::env::current_exe().unwrap();
    let child = Command::new(this)
        .args(["--exact", name, "--ignored", "--nocapture", "--test-threads=1"])
        .env(CHILD, "1")
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&child.stdout);
    assert!(child.status.success(), "{output}\n{}", String::from_utf8_lossy(&child.stderr));
    assert!(output.contains("mnemonic:"), "{output}");
}
