//! The program `strongroom`. It only chooses the allocator, and sets the exit code.

use std::{
    io::{Write as _, stderr, stdout},
    process::ExitCode,
};

use clap::Parser as _;
use mimalloc::MiMalloc;
use strongroom_cli::Arguments;
use strongroom_client::Say;
use strongroom_secrets::{Memory, harden};

/// The server spends less time in it than in the C library's. Neither wipes what is freed: secrets do that themselves.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

fn main() -> ExitCode {
    // Locks only secrets in memory. The caches are large, and not secret.
    harden(Memory::Secrets);
    let mut out = stdout();
    match Arguments::parse().run(&mut Say::to(&mut out)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If standard error is closed, too, nothing can be reported.
            let _ = writeln!(stderr(), "strongroom: {error}");
            ExitCode::FAILURE
        }
    }
}
