//! The `strongroom` binary.

use std::process::ExitCode;

use clap::Parser as _;
use strongroom_cli::CliArguments;
use strongroom_terminal::run_main;

fn main() -> ExitCode {
    run_main(|stdout| CliArguments::parse().run(stdout))
}
