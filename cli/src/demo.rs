//! The command `strongroom demo`. It only starts the quick start, which has a package of its own, so that no
//! code for test chains is on a real server.

use std::{os::unix::process::CommandExt as _, path::PathBuf, process::Command};

use anyhow::{Result, anyhow};
use clap::Args;

const QUICK_START: &str = "/usr/lib/strongroom-demo/strongroom-sandbox";

#[derive(Args)]
pub(crate) struct Demo {
    /// Directory for all files. A new run empties it.
    #[arg(long, default_value = ".strongroom")]
    root: PathBuf,
    /// Port of the server's pages and REST interface. If it is taken, another one is used.
    #[arg(long, default_value_t = 3008)]
    port: u16,
    /// Also run the example of an exchange, and then stop everything.
    #[arg(long)]
    oneshot: bool,
}

impl Demo {
    /// Replaces this process, so it returns only after an error.
    pub(crate) fn run(&self) -> Result<()> {
        let mut command = Command::new(QUICK_START);
        command.arg("--root").arg(&self.root).args(["run", "--port", &self.port.to_string()]);
        if self.oneshot {
            command.arg("--oneshot");
        }
        let error = command.exec();
        Err(anyhow!("can't start {QUICK_START}: {error}; install the package strongroom-demo"))
    }
}
