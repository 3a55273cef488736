//! What Strongroom's command-line binaries share: output for humans and for scripts, progress bars,
//! exit codes, and file access with helpful errors. Signers don't link it.
//!
//! Results go to standard output, as text or with `--json` as one JSON value. Hints, progress and
//! errors go to standard error. They may contain paths, IDs and reasons, but never secrets.
//!
//! # Example
//!
//! ```
//! use strongroom_terminal::{CliOutput, Table};
//!
//! let mut printed = Vec::new();
//! let mut table = Table::new(&["WALLET", "BALANCE"]);
//! table.row(["Hot BTC".to_owned(), "0.5 BTC".to_owned()]);
//! CliOutput::to(&mut printed).report(&serde_json::json!([{ "label": "Hot BTC" }]), table)?;
//! assert!(String::from_utf8(printed)?.ends_with("Hot BTC  0.5 BTC\n"));
//! # Ok::<(), anyhow::Error>(())
//! ```
//!
//! # Where to start
//!
//! - [`run_main`]: parses the arguments, runs a command, and turns its error into an exit code.
//! - [`CliOutput`]: prints a result, and asks for confirmation before a signature.
//! - [`Lines`]: the only text that it prints, which is sanitized as it is built.
//! - [`ProgressMeter`]: reports on a long operation.

mod checklist;
mod files;
mod lines;
mod output;
mod process;
mod progress;
mod table;

pub use checklist::Checklist;
pub use files::{cant_read, cant_write, read_file, read_json, read_text};
pub use lines::{Lines, sanitize};
pub use output::{CliOutput, OutputFormat, counted};
pub use process::{
    EXIT_CODES, Failure, FailureKind, explain_refusal, parse_label, parse_role, run_main, wait_for,
    with_group_examples,
};
pub use progress::ProgressMeter;
pub use table::Table;
