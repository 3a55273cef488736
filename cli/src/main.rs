//! The `strongroom` binary.

use std::process::ExitCode;

use strongroom_cli::CliArguments;
use strongroom_terminal::run_main;

fn main() -> ExitCode {
    run_main(CliArguments::run)
}
