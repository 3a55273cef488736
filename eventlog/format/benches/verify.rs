//! Benchmarks hash chain verification against plain SHA-256, over a log of a million entries.
//!
//! The log is generated in parts, so that it is never in memory at once. Generation isn't timed.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, clippy::float_arithmetic, reason = "it reports a ratio")]

use std::hint::black_box;
use std::time::{Duration, Instant};

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use sha2::{Digest as _, Sha256};
use strongroom_eventlog::{Digest, EntryRef, HashChain, Payload, Position, Timestamp, leaf_hash};
use uuid::Uuid;

const ENTRIES: u64 = 1_000_000;
/// The number of entries generated at a time.
const PART: u64 = 20_000;

/// Consecutive entries, each as its encoded entry and its payload.
type Part = Vec<(Vec<u8>, Vec<u8>)>;

/// Generates a valid log in which each entry has a command and two events.
struct LogGenerator {
    position: Position,
    prev: Digest,
}

impl LogGenerator {
    fn part(&mut self) -> Part {
        (0..PART).map(|_| self.entry()).collect()
    }

    fn entry(&mut self) -> (Vec<u8>, Vec<u8>) {
        let before = self.position.get();
        let id = Uuid::from_u128(u128::from(before) << 64);
        let fields = format!(r#"{{"transfer":"{id}","note":"{before:0200}"}}"#);
        let event = format!(r#"["transfer-{id}","transfer.requested",{fields}]"#);
        let payload = format!(r#"[{{"request_transfer":{fields}}},{event},{event}]"#).into_bytes();
        self.position = self.position.next().unwrap();
        let entry = EntryRef {
            position: self.position,
            time: Timestamp::from_micros(1_795_367_880_000_000 + before),
            actor: "user:01920000-0000-7000-8000-000000000001",
            payload_root: Payload::parse(&payload).unwrap().root(),
            prev: self.prev,
        }
        .encode()
        .unwrap();
        self.prev = leaf_hash(&entry);
        (entry, payload)
    }
}

/// Returns the total time that `check` takes over a newly generated log.
fn time_over_log(mut check: impl FnMut(&[u8], &[u8])) -> Duration {
    let mut log = LogGenerator { position: Position::START, prev: Digest::ZERO };
    let mut spent = Duration::ZERO;
    for _ in 0..ENTRIES / PART {
        let part = log.part();
        spent += timed(&part, &mut check);
    }
    spent
}

fn repeated(times: u64, mut once: impl FnMut() -> Duration) -> Duration {
    (0..times).map(|_| once()).sum()
}

/// Measures plain hashing, full verification and parsing alone, each in its own pass.
fn verification(c: &mut Criterion) {
    let mut group = c.benchmark_group("a million entries");
    group.sample_size(10).throughput(Throughput::Elements(ENTRIES));
    group.bench_function("bare SHA-256", |b| {
        b.iter_custom(|times| {
            repeated(times, || {
                time_over_log(|entry, payload| {
                    black_box(Sha256::digest(entry));
                    black_box(Sha256::digest(payload));
                })
            })
        });
    });
    group.bench_function("Chain::extend", |b| {
        b.iter_custom(|times| {
            repeated(times, || {
                let mut chain = HashChain::start();
                time_over_log(|entry, payload| {
                    black_box(chain.extend(entry, payload).unwrap());
                })
            })
        });
    });
    group.bench_function("EntryRef::parse alone", |b| {
        b.iter_custom(|times| {
            repeated(times, || {
                time_over_log(|entry, _| {
                    black_box(EntryRef::parse(entry).unwrap());
                })
            })
        });
    });
    group.finish();
}

/// Prints the speed of verification relative to plain hashing. The measurements alternate over the
/// same parts, so that noise affects them equally.
fn ratio(_: &mut Criterion) {
    let mut log = LogGenerator { position: Position::START, prev: Digest::ZERO };
    let mut chain = HashChain::start();
    let mut bare = Duration::ZERO;
    let mut verified = Duration::ZERO;
    let mut parsed = Duration::ZERO;
    for _ in 0..ENTRIES / PART {
        let part = log.part();
        bare += timed(&part, |entry, payload| {
            black_box((Sha256::digest(entry), Sha256::digest(payload)));
        });
        verified += timed(&part, |entry, payload| {
            black_box(chain.extend(entry, payload).unwrap());
        });
        parsed += timed(&part, |entry, _| {
            black_box(EntryRef::parse(entry).unwrap());
        });
    }
    println!("a million entries: bare SHA-256 {bare:.2?}, Chain::extend {verified:.2?}");
    println!(
        "verification runs at {:.0} % of bare SHA-256",
        bare.div_duration_f64(verified) * 100.0
    );
    println!("of its time, parsing is {:.0} %", parsed.div_duration_f64(verified) * 100.0);
}

fn timed(part: &Part, mut check: impl FnMut(&[u8], &[u8])) -> Duration {
    let start = Instant::now();
    for (entry, payload) in part {
        check(entry, payload);
    }
    start.elapsed()
}

criterion_group!(benches, ratio, verification);
criterion_main!(benches);
