//! The `strongroom-server` binary.

use std::process::ExitCode;

use clap::Parser as _;
use mimalloc::MiMalloc;
use strongroom_cli::run_main;
use strongroom_server::ServerArguments;

/// The server spends less time in it than in the C library's. Neither wipes what is freed: secrets do that themselves.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    run_main(|stdout| ServerArguments::parse().run(stdout))
}
