//! Inserts rows into a bare SQLite table, so that `tests/peers` can compare our log with it. Each
//! transaction has one row of each writer, which is the best that a group commit can do. Nothing is
//! hashed or checked.
//!
//! `bare PATH` responds to lines `WRITERS MILLISECONDS` like the example `turns`.

#![expect(clippy::unwrap_used, reason = "a benchmark that cannot go on has nothing to report")]
#![expect(clippy::print_stdout, reason = "it responds on standard output")]

use std::io::Write;
use std::time::{Duration, Instant};

use rusqlite::{Connection, params};

const BARE: &str = "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE entries (
    position INTEGER PRIMARY KEY, entry BLOB NOT NULL, payload BLOB NOT NULL) STRICT;";

/// As long as an entry of our log.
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
