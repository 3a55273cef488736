//! Writes a long log as an export, for measurements. `strongroom ledger recover --from` makes a log of it, and a
//! signer reads it as its copy.

#![allow(clippy::print_stdout, reason = "it says what it wrote")]
#![allow(clippy::expect_used, reason = "without a file there is nothing to write")]

use std::{fs::File, io::BufWriter, path::PathBuf};

use clap::Parser;
use strongroom_tests::long_log::{Size, write};

/// Writes a valid log with six million entries.
#[derive(Parser)]
struct Arguments {
    /// The file to write.
    #[arg(long)]
    out: PathBuf,
    /// The same seed gives the same log.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Writes only this part of everything, such as 10 for a tenth.
    #[arg(long, default_value_t = 1)]
    parts: u32,
}

fn main() {
    let Arguments { out, seed, parts } = Arguments::parse();
    let file = BufWriter::new(File::create(out).expect("a file"));
    let head = write(file, seed, Size::FULL.divided_by(parts));
    println!("{head}");
}
