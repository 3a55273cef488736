//! The `strongroom-compliance` binary.

use std::process::ExitCode;

use strongroom_compliance::ComplianceCommand;
use strongroom_terminal::run_main;

fn main() -> ExitCode {
    run_main(|command: ComplianceCommand, stdout| command.run(stdout))
}
