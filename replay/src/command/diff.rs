//! `diff`: finds the first difference between two logs. Neither is verified, so they may be corrupt
//! or forged.
//!
//! An entry's *leaf* is its hash, which the next entry records as `prev`.

use crate::output::{CommandOutput, print_line};
use crate::pins::open;
use clap::Args;
use serde::Serialize;
use std::path::PathBuf;
use strongroom_eventlog::{Digest, EntryRef, export::RawEntry, leaf_hash};
use strongroom_replay::{Fault, LogFinding, LogSource};

#[derive(Args)]
pub(crate) struct DiffLogs {
    /// The first log
    a: String,
    /// The second log
    b: String,
    /// File with the databases' password, mode 0600
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

#[derive(Serialize)]
#[serde(tag = "verdict", rename_all = "snake_case")]
enum Diff {
    Equal {
        entries: u64,
        leaf: Option<Digest>,
    },
    /// One log is a prefix of the other.
    Prefix {
        /// `a` or `b`.
        shorter: &'static str,
        entries: u64,
        /// The first entry that only the longer log has.
        next: DifferingEntry,
    },
    Diverged {
        /// The first entry that differs.
        position: u64,
        payload_only: bool,
        /// The leaf of the last common entry.
        shared: Option<Digest>,
        a: DifferingEntry,
        b: DifferingEntry,
    },
}

/// The first entry of a log that the other log doesn't have.
#[derive(Serialize)]
struct DifferingEntry {
    leaf: Digest,
    /// The leaf of the previous entry, according to this one. `None` if the entry is malformed.
    prev: Option<Digest>,
    entry: String,
    payload: String,
}

impl DifferingEntry {
    fn from_entry(pair: &RawEntry) -> Self {
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            leaf: leaf_hash(&pair.entry),
            prev: EntryRef::parse(&pair.entry).ok().map(|entry| entry.prev),
            entry: text(&pair.entry),
            payload: text(&pair.payload),
        }
    }
}

impl DiffLogs {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        if self.a == "-" && self.b == "-" {
            let message = "only one log can come from standard input: name a file for the other";
            return Err(LogFinding::unreadable(message));
        }
        let difference = self.diff()?;
        output.print(&difference, || print_difference(&difference));
        Ok(match difference {
            Diff::Equal { .. } => 0,
            Diff::Prefix { .. } => Fault::Prefix.exit_code(),
            Diff::Diverged { .. } => Fault::Diverged.exit_code(),
        })
    }

    /// Compares the logs byte by byte.
    fn diff(&self) -> Result<Diff, LogFinding> {
        let mut log_a = open(&self.a, self.password_file.clone())?;
        let mut log_b = LogSource::open(&self.b, self.password_file.clone())?;
        let mut entries = 0_u64;
        let mut leaf = None;
        loop {
            let next = |source: &mut LogSource, name: &str| match source.read() {
                Ok(raw) => Ok(raw.map(|raw| raw.pair)),
                Err(error) => {
                    Err(LogFinding::from_fault(error.fault, format!("{name}: {error}"))
                        .after(entries))
                }
            };
            let prefix = |shorter, pair| Diff::Prefix {
                shorter,
                entries,
                next: DifferingEntry::from_entry(&pair),
            };
            match (next(&mut log_a, "the first log")?, next(&mut log_b, "the second log")?) {
                (None, None) => return Ok(Diff::Equal { entries, leaf }),
                (None, Some(pair)) => return Ok(prefix("a", pair)),
                (Some(pair), None) => return Ok(prefix("b", pair)),
                (Some(pair_a), Some(pair_b)) if pair_a == pair_b => {
                    leaf = Some(leaf_hash(&pair_a.entry));
                }
                (Some(pair_a), Some(pair_b)) => {
                    return Ok(Diff::Diverged {
                        position: entries.saturating_add(1),
                        payload_only: pair_a.entry == pair_b.entry,
                        shared: leaf,
                        a: DifferingEntry::from_entry(&pair_a),
                        b: DifferingEntry::from_entry(&pair_b),
                    });
                }
            }
            entries = entries.saturating_add(1);
        }
    }
}

fn print_difference(difference: &Diff) {
    match difference {
        Diff::Equal { entries, .. } => {
            print_line(&format!(
                "EQUAL both have the same {entries} entries; neither was verified"
            ));
        }
        Diff::Prefix { shorter, entries, next } => {
            print_line(&format!("{shorter} ends after entry {entries}; the other continues with"));
            print_entry("", entries.saturating_add(1), next);
            print_line(&format!("PREFIX {shorter} is a prefix of the other; neither was verified"));
        }
        Diff::Diverged { position, payload_only, shared, a, b } => {
            let before = position.saturating_sub(1);
            if let Some(leaf) = shared {
                print_line(&format!("both have the same entries up to {before}, with leaf {leaf}"));
            }
            if *payload_only {
                print_line("the entries are equal, but their payloads differ");
            }
            print_entry("a: ", *position, a);
            print_entry("b: ", *position, b);
            print_line(&format!("DIVERGED at entry {position}; neither was verified"));
        }
    }
}

fn print_entry(log: &str, position: u64, entry: &DifferingEntry) {
    let prev = entry.prev.map_or_else(|| "unreadable".to_owned(), |prev| prev.to_string());
    print_line(&format!("{log}entry {position} with leaf {}, follows {prev}", entry.leaf));
    print_line(&format!("{log}  {}", entry.entry));
    print_line(&format!("{log}  {}", entry.payload));
}
