//! The `strongroom-compliance` binary.

use std::process::ExitCode;

use strongroom_compliance::ComplianceCommand;
use strongroom_terminal::run_main;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    run_main(|command: ComplianceCommand, stdout| command.run(stdout))
}
