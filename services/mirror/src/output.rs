//! What commands print: results on standard output, and messages on standard error.

use std::io::{self, Write as _};

use strongroom_replay::LogFinding;

/// Writes to standard output.
pub(crate) fn write_output(text: &[u8]) -> Result<(), LogFinding> {
    let written = io::stdout().write_all(text);
    written.map_err(|error| {
        LogFinding::unreadable(format!("standard output can't be written: {error}"))
    })
}

/// Prints a message for the operator.
pub(crate) fn note(text: &str) {
    // If stderr is closed, the exit code still reports the outcome.
    let _ = writeln!(io::stderr(), "{text}");
}
