//! The `strongroom-server` binary.

use std::process::ExitCode;

use mimalloc::MiMalloc;
use strongroom_server::ServerArguments;
use strongroom_terminal::run_main;

/// Faster for the server than the C library's allocator. Neither wipes freed memory: secrets
/// zeroize themselves.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    run_main(ServerArguments::run)
}
