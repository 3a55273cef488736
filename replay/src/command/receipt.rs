//! The audit tool's `receipt` and `policy` commands.
//!
//! `receipt` verifies *receipts*: self-contained proofs that an entry is included in a checkpoint
//! (signed Merkle root) of the log, which independent *witnesses* have cosigned. `policy` prints a
//! log's witness policy, which lists the keys of the log and its witnesses, and the number of
//! cosignatures that a checkpoint needs.

use crate::output::{CommandOutput, print_indented, print_line};
use crate::pins::PinnedLog;
use clap::Args;
use std::io::Write as _;
use std::path::PathBuf;
use strongroom_replay::{LogFinding, Proven, read_policy, read_receipts};

#[derive(Args)]
pub(crate) struct CheckReceipt {
    /// File with one or more receipts from the server
    file: PathBuf,
    /// File with the witnesses and log keys that you trust (C2SP tlog-policy). Obtain it
    /// independently of the server
    #[arg(long, value_name = "FILE")]
    policy: PathBuf,
}

impl CheckReceipt {
    pub(crate) fn run(&self, output: &CommandOutput) -> Result<u8, LogFinding> {
        for proven in read_receipts(&self.file, &read_policy(&self.policy)?)? {
            output.print(&proven, || print_receipt(&proven));
        }
        Ok(0)
    }
}

fn print_receipt(proven: &Proven) {
    print_line(&format!("log           {}", proven.origin));
    print_line(&format!(
        "entry         {} at {} (the server's clock)",
        proven.position, proven.time
    ));
    print_line(&format!("actor         {}", proven.actor));
    if let Some(command) = &proven.command {
        print_line("command");
        print_indented(command);
    }
    for event in &proven.events {
        print_line(&format!("event         {} of {}", event.kind, event.stream));
        print_indented(&event.fields);
    }
    if !proven.is_whole {
        print_line("NOTE the receipt shows only this part of the entry");
    }
    print_line(&format!("tree          {}:{}", proven.tree.size, proven.tree.root));
    for cosigner in &proven.cosigners {
        print_line(&format!(
            "witness       {} at {} (POSIX seconds, its own clock)",
            cosigner.witness, cosigner.at
        ));
    }
    print_line(
        "OK the entry is in the log that these witnesses cosigned, with both signatures of the log",
    );
}

pub(crate) fn print_policy(log: &PinnedLog, output: &CommandOutput) -> Result<u8, LogFinding> {
    let verifier = log.walk_all(|_| Ok(()))?;
    let governance = verifier.governance()?;
    let policy = governance.witness_policy()?.to_string();
    let result = serde_json::json!({ "origin": governance.origin(), "policy": policy });
    output.print(&result, || print_line(policy.trim_end()));
    if log.pins.genesis.is_none() {
        let note = "NOTE without --genesis, this policy is only as trustworthy as the log's source";
        let _ = writeln!(std::io::stderr(), "{note}");
    }
    Ok(0)
}
