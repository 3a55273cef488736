//! Prints results to standard output, as text or as JSON.

use crate::pins::Pins;
use serde::Serialize;
use serde_json::json;
use std::io::{self, Write as _};
use strongroom_domain::{Asset, Tokens};
use strongroom_replay::{AuditFindings, Fault, LogFinding, Totals};

pub(crate) struct CommandOutput {
    /// Print one JSON object instead of text.
    pub(crate) json: bool,
}

pub(crate) fn exit_codes() -> String {
    let line = |fault: &Fault| format!("  {:>2}  {}", fault.exit_code(), fault.meaning());
    let lines: Vec<_> = Fault::ALL.iter().map(line).collect();
    format!(
        "Example:\n  strongroom-replay verify log.jsonl --genesis SHA256\n\nExit codes:\n   0  no fault was found\n   2  invalid command line\n{}",
        lines.join("\n")
    )
}

/// Prints a line of the result.
pub(crate) fn print_line(text: &str) {
    // If standard output is closed, the exit code still shows the result.
    let _ = writeln!(io::stdout(), "{text}");
}

/// Pretty-prints JSON, indented to go below a heading.
pub(crate) fn print_indented(value: &impl Serialize) {
    let text = serde_json::to_string_pretty(value).unwrap_or_default();
    text.lines().for_each(|line| print_line(&format!("  {line}")));
}

impl CommandOutput {
    /// Prints `result` as a JSON object whose `verdict` defaults to `ok`, or calls `print_text` if
    /// JSON output is off.
    pub(crate) fn print(&self, result: &impl Serialize, print_text: impl FnOnce()) {
        if !self.json {
            return print_text();
        }
        let mut object = serde_json::to_value(result).unwrap_or_default();
        if let Some(fields) = object.as_object_mut() {
            fields.entry("verdict").or_insert_with(|| "ok".into());
        }
        print_line(&object.to_string());
    }

    pub(crate) fn finding(&self, finding: &LogFinding) {
        let verdict = finding.fault.name();
        let result =
            json!({ "verdict": verdict, "position": finding.position, "message": finding.message });
        self.print(&result, || print_line(&format!("FAULT {verdict}: {finding}")));
    }
}

/// Reminds the auditor that truncation can't be detected without a pinned head.
pub(crate) fn warn_if_unpinned(pins: &Pins) {
    if !pins.have_end() {
        print_line("NOTE without --expect-head or --checkpoint, truncation can't be detected");
    }
}

/// Prints findings to standard error.
pub(crate) fn warn_of_findings(findings: &AuditFindings) {
    for finding in &findings.listed {
        let _ = writeln!(io::stderr(), "FINDING {finding}");
    }
}

pub(crate) fn both_sides(tokens: &Tokens, asset: Asset, totals: &Totals) -> String {
    let [debits, credits] = totals.format_with(|sum| tokens.quantity(sum, asset));
    format!("debits {debits}, credits {credits}")
}
