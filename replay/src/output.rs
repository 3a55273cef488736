//! Prints results to standard output, and everything else to standard error.

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde::Serialize;
use std::io::{self, Write};
use std::path::Path;
use strongroom_domain::{Asset, Tokens};
use strongroom_replay::{
    Comparison, Expected, Fault, Finding, LogSummary, Resumed, Totals, Verdict,
};

/// The progress bar moves after this many entries.
const ENTRIES_PER_UPDATE: u64 = 1_000;

pub(crate) struct Output {
    /// Print one JSON object instead of text.
    pub(crate) json: bool,
}

pub(crate) fn exit_codes() -> String {
    let mut text = String::from("Exit codes:\n   0  nothing is wrong\n   2  wrong command line\n");
    for fault in Fault::ALL {
        // Writing to a `String` can't fail.
        let _ = std::fmt::Write::write_fmt(
            &mut text,
            format_args!("  {:>2}  {}\n", fault.exit_code(), fault.meaning()),
        );
    }
    text
}

/// A progress bar, if standard error is a terminal.
pub(crate) struct Progress(ProgressBar);

impl Progress {
    /// `entries` is the expected number.
    pub(crate) fn of(entries: Option<u64>) -> Self {
        let bar = ProgressBar::with_draw_target(entries, ProgressDrawTarget::stderr());
        let template = match entries {
            Some(_) => "{wide_bar} {human_pos} of {human_len} entries, {per_sec}, {eta} to go",
            None => "{human_pos} entries, {per_sec}, {elapsed}",
        };
        // If the template is invalid, use the default bar.
        Self(match ProgressStyle::with_template(template) {
            Ok(style) => bar.with_style(style),
            Err(_) => bar,
        })
    }

    pub(crate) fn at(&self, position: u64) {
        if position.is_multiple_of(ENTRIES_PER_UPDATE) {
            self.0.set_position(position);
        }
    }

    /// Removes the progress bar.
    pub(crate) fn end(&self) {
        self.0.finish_and_clear();
    }
}

/// Prints a line of the result.
pub(crate) fn print_line(text: &str) {
    // If nobody reads standard output, the exit code still shows the result.
    let _ = writeln!(io::stdout(), "{text}");
}

fn print_json(value: &impl Serialize) {
    if let Ok(text) = serde_json::to_string(value) {
        print_line(&text);
    }
}

impl Output {
    pub(crate) fn finding(&self, finding: &Finding) {
        let Finding { fault, position, message } = finding;
        if self.json {
            print_json(&serde_json::json!({
                "verdict": fault.name(), "position": position, "message": message,
            }));
        } else {
            print_line(&format!("FAULT {}: {message}", fault.name()));
        }
    }

    /// The result of `chain`.
    pub(crate) fn chain_summary(&self, summary: &LogSummary, expected: &Expected) {
        if self.json {
            let end = end_pinning(expected);
            print_json(&serde_json::json!({
                "verdict": "ok", "rules": "not checked", "end": end, "log": summary,
            }));
            return;
        }
        print_summary(summary);
        self.warn_if_unpinned(expected);
        print_line("OK hashes and order are valid; NO RULE WAS CHECKED: use verify for that");
    }

    pub(crate) fn verdict(&self, verdict: &Verdict, expected: &Expected) {
        if self.json {
            let end = end_pinning(expected);
            print_json(&serde_json::json!({ "verdict": "ok", "end": end, "log": verdict }));
            return;
        }
        print_summary(&verdict.whole);
        print_line(&format!("state digest  {}", verdict.state_digest));
        for (asset, totals) in &verdict.balances {
            print_line(&format!("{asset}  {}", both_sides(&verdict.tokens, *asset, totals)));
        }
        if let Some(proofs) = verdict.unverified_enclave_proofs {
            print_line(&format!(
                "NOTE proofs of enclaves were NOT VERIFIED ({proofs}): use enclaves for that"
            ));
        }
        self.warn_if_unpinned(expected);
        print_line("OK every entry is valid and allowed; debits equal credits");
    }

    pub(crate) fn comparison(&self, comparison: &Comparison) {
        let Comparison { position, leaf, rows, differences } = comparison;
        if self.json {
            let verdict = if differences.is_empty() { "ok" } else { Fault::Differs.name() };
            print_json(&serde_json::json!({ "verdict": verdict, "comparison": comparison }));
            return;
        }
        for difference in differences {
            let side =
                |value: &Option<String>| value.clone().unwrap_or_else(|| "nothing".to_owned());
            let log = side(&difference.log);
            let model = side(&difference.read_model);
            print_line(&format!(
                "{}: the log has {log}, but the read model has {model}",
                difference.what
            ));
        }
        print_line(&format!("compared {rows} rows at {position}:{leaf}"));
        if differences.is_empty() {
            print_line("OK the read model matches the log");
        } else {
            let count = differences.len();
            print_line(&format!(
                "FAULT {}: {count} rows differ from the log",
                Fault::Differs.name()
            ));
        }
    }

    /// Reminds the auditor that nobody can notice a missing end without a pinned head.
    pub(crate) fn warn_if_unpinned(&self, expected: &Expected) {
        if !self.json && end_pinning(expected) == UNPINNED {
            print_line(
                "NOTE without --expect-head or --checkpoint, a truncated log can't be noticed",
            );
        }
    }

    pub(crate) fn exported(&self, count: u64, path: &Path) {
        if self.json {
            let path = path.display().to_string();
            print_json(&serde_json::json!({ "verdict": "ok", "entries": count, "path": path }));
        } else {
            print_line(&format!(
                "wrote {count} entries to {} without checking them",
                path.display()
            ));
        }
    }
}

fn print_summary(summary: &LogSummary) {
    print_line(&format!("entries       {}", summary.entries));
    print_line(&format!("genesis       {}", summary.genesis));
    print_line(&format!("head          {}:{}", summary.head.position, summary.head.leaf));
    print_line(&format!("tree          {}:{}", summary.tree.size, summary.tree.root));
    if let Some(origin) = &summary.origin {
        print_line(&format!("origin        {origin}"));
    }
    for Resumed { position, resumption } in &summary.resumed {
        let number = resumption.number;
        let from = &resumption.from;
        let lost = &resumption.abandoned;
        print_line(&format!(
            "resumed       number {number} in entry {position}: the log continues from entry {}; the \
             entries up to {} with leaf {} were given up",
            from.position, lost.position, lost.leaf
        ));
    }
}

/// In JSON, this value stands for the note of [`Output::warn_if_unpinned`].
const UNPINNED: &str = "not pinned";

/// Says whether the auditor knows an entry that the log must contain. Otherwise its end can be missing.
const fn end_pinning(expected: &Expected) -> &'static str {
    if expected.head.is_none() && expected.seen.is_none() { UNPINNED } else { "pinned" }
}

pub(crate) fn both_sides(tokens: &Tokens, asset: Asset, totals: &Totals) -> String {
    let quantity = |amount| tokens.quantity(amount, asset);
    let debits = quantity(totals.debits);
    let credits = quantity(totals.credits);
    format!("debits {debits}, credits {credits}")
}

/// Prints a JSON object. `verdict` is `ok` unless it has another value.
pub(crate) fn print_result(value: &impl Serialize) {
    let mut result = serde_json::to_value(value).unwrap_or_default();
    if let Some(fields) = result.as_object_mut() {
        fields.entry("verdict").or_insert_with(|| "ok".into());
    }
    print_json(&result);
}
