//! The audit tool's two main commands. `chain` checks an event log's hashes, order and Merkle tree.
//! `verify` also checks custody rules, signatures, transactions and balances.
//!
//! *Pins* are hashes or a checkpoint that the auditor obtained elsewhere, and that the log must
//! match. Unless its end is pinned, a truncated log passes.

use crate::output::{CommandOutput, both_sides, print_line, warn_if_unpinned};
use crate::pins::{PinnedLog, Pins};
use serde_json::json;
use strongroom_replay::{Fault, LogFinding, LogSummary, RolledBack, Verdict, chain, verify_all};

pub(crate) fn verify(log: &PinnedLog, output: &CommandOutput) -> Result<u8, LogFinding> {
    let verdict = verify_all(log.place.open()?, log.pins.expected()?)?;
    Ok(print_verdict(&verdict, &log.pins, output))
}

pub(crate) fn verify_chain(log: &PinnedLog, output: &CommandOutput) -> Result<u8, LogFinding> {
    let summary = chain(log.place.open()?, log.pins.expected()?)?;
    let result = json!({ "rules": "not checked", "end": end_pinning(&log.pins), "log": summary });
    output.print(&result, || {
        print_summary(&summary);
        warn_if_unpinned(&log.pins);
        print_line("OK hashes and order are valid; NO RULE WAS CHECKED: use verify for that");
    });
    Ok(0)
}

/// Prints the verdict, and returns the exit code.
pub(super) fn print_verdict(verdict: &Verdict, pins: &Pins, output: &CommandOutput) -> u8 {
    let findings = &verdict.findings;
    let fault = findings.fault();
    let name = fault.map_or("ok", Fault::name);
    output.print(&json!({ "verdict": name, "end": end_pinning(pins), "log": verdict }), || {
        print_summary(&verdict.whole);
        print_line(&format!("state digest  {}", verdict.state_digest));
        for (asset, totals) in &verdict.balances {
            print_line(&format!("{asset}  {}", both_sides(&verdict.tokens, *asset, totals)));
        }
        if let Some(proofs) = verdict.unverified_enclave_proofs {
            print_line(&format!(
                "NOTE remote attestations were NOT VERIFIED ({proofs}): use enclaves for that"
            ));
        }
        warn_if_unpinned(pins);
        for finding in &findings.listed {
            print_line(&format!("FINDING {finding}"));
        }
        if findings.omitted > 0 {
            print_line(&format!("NOTE {} more findings are not listed", findings.omitted));
        }
        if let Some(fault) = fault {
            print_line(&format!("FAULT {name}: every entry is valid, but {}", fault.meaning()));
        } else if findings.listed.is_empty() {
            print_line("OK every entry is valid and allowed; debits equal credits");
        } else {
            print_line("WARNING every entry is valid, but the server has logged invalid attempts");
        }
    });
    fault.map_or(0, Fault::exit_code)
}

fn print_summary(summary: &LogSummary) {
    print_line(&format!("entries       {}", summary.entries));
    print_line(&format!("genesis       {}", summary.genesis));
    print_line(&format!("head          {}", summary.head));
    print_line(&format!("tree          {}:{}", summary.tree.size, summary.tree.root));
    if let Some(origin) = &summary.origin {
        print_line(&format!("origin        {origin}"));
    }
    for RolledBack { position, rollback } in &summary.rolled_back {
        let witnessed = if rollback.abandons_witnessed { ", even if witnessed" } else { "" };
        print_line(&format!(
            "rollback      number {} in entry {position}: the log continues from entry {}; the \
             other entries up to {} were abandoned{witnessed}",
            rollback.number, rollback.from.position, rollback.abandoned
        ));
    }
}

/// Returns the JSON equivalent of the note that [`warn_if_unpinned`] prints.
const fn end_pinning(pins: &Pins) -> &'static str {
    if pins.have_end() { "pinned" } else { "not pinned" }
}
