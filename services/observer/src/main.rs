//! The `strongroom-observer` binary.

use std::{path::PathBuf, process::ExitCode};

use clap::Parser;
use strongroom_observer::{ObserverConfig, observe};
use strongroom_terminal::run_main;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Attest what your own chain nodes confirm.
///
/// It compares the log with them until SIGTERM or SIGINT.
#[derive(Parser)]
#[command(name = "strongroom-observer", version = option_env!("STRONGROOM_RELEASE").unwrap_or(env!("CARGO_PKG_VERSION")))]
#[command(after_help = "Example:\n  strongroom-observer --config /etc/strongroom/observer.toml")]
struct Arguments {
    /// The configuration file, which must define `[[nodes]]`.
    #[arg(long, value_name = "FILE", default_value = "observer.toml")]
    config: PathBuf,
}

fn main() -> ExitCode {
    run_main(|Arguments { config }, _| observe(&ObserverConfig::read(&config)?))
}
