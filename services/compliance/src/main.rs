//! The `strongroom-compliance` binary.

use std::process::ExitCode;

use clap::Parser as _;
use strongroom_cli::{explain_refusal, run_main};
use strongroom_compliance::ComplianceCommand;

fn main() -> ExitCode {
    run_main(|stdout| ComplianceCommand::parse().run(stdout).map_err(explain_refusal))
}
