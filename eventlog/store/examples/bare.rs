//! The plain SQLite baseline for the comparative benchmarks in `tests/peers`. Each transaction
//! inserts one row per writer, the best that group commit can achieve, with no hashing or
//! validation.
//!
//! `bare PATH` reads `WRITERS MILLISECONDS` lines from stdin and responds in the same format as the
//! `turns` example.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it responds on standard output")]

use std::io::Write;
use std::time::{Duration, Instant};

use rusqlite::{Connection, params};

const BARE: &str = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE entries (
    position INTEGER PRIMARY KEY, entry BLOB NOT NULL, payload BLOB NOT NULL) STRICT;";

/// The size of an encoded entry in Strongroom's log.
const ENTRY: [u8; 267] = [b'e'; 267];
const PAYLOAD: [u8; 300] = [b'x'; 300];

fn main() {
    let db = Connection::open(std::env::args().nth(1).unwrap()).unwrap();
    db.execute_batch(BARE).unwrap();
    let mut insert = db.prepare("INSERT INTO entries VALUES (?1, ?2, ?3)").unwrap();
    let mut position = 0_i64;
    for line in std::io::stdin().lines() {
        let line = line.unwrap();
        let (writers, length) = line.split_once(' ').unwrap();
        let writers: usize = writers.parse().unwrap();
        let length = Duration::from_millis(length.parse().unwrap());
        let start = Instant::now();
        let mut taken = Vec::new();
        while start.elapsed() < length {
            let start = Instant::now();
            db.execute_batch("BEGIN IMMEDIATE").unwrap();
            for _ in 0..writers {
                position += 1;
                insert.execute(params![position, ENTRY, PAYLOAD]).unwrap();
            }
            db.execute_batch("COMMIT").unwrap();
            taken.extend(std::iter::repeat_n(start.elapsed().as_micros().to_string(), writers));
        }
        println!("{} {} {}", taken.len(), start.elapsed().as_secs_f64(), taken.join(" "));
        std::io::stdout().flush().unwrap();
    }
}
