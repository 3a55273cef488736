//! The `strongroom-compliance` binary.

use std::process::ExitCode;

use clap::Parser as _;
use strongroom_compliance::ComplianceCommand;
use strongroom_terminal::{explain_refusal, run_main};

fn main() -> ExitCode {
    run_main(|stdout| ComplianceCommand::parse().run(stdout).map_err(explain_refusal))
}
