//! Configures and runs a deployment's observer, the service that checks the log's deposits and
//! withdrawals against chain nodes and attests to them. It runs as if on a separate host, but
//! unlike a real one it queries the same nodes as the server.

use std::path::PathBuf;
use std::process::Command;

use super::{Binaries, Deployment, compliance::enroll_service_account};
use crate::regtest::process::Process;

/// The setting with which an observer polls its nodes five times as often as by default.
pub const FAST_OBSERVER_POLL: &str = "poll_ms = 200";
/// The word that the observer logs once it is ready.
const READY: &str = "observing";
/// How many lines of the observer's output a failed test prints.
const MAX_PRINTED_LINES: usize = 100;

/// The observer's process and configuration. It may be stopped.
pub struct ObserverProcess {
    /// The directory with the observer's configuration, output and copy of the log.
    pub directory: PathBuf,
    binaries: Binaries,
    /// Returns the command of the next start, to which `--config` is added.
    pub command: fn(&Binaries) -> Command,
    /// The running process, if any. Dropping it kills the process.
    pub process: Option<Process>,
}

impl ObserverProcess {
    /// Opens the observer that is configured in this directory, without starting it.
    pub fn open(binaries: &Binaries, directory: PathBuf) -> Self {
        Self { directory, binaries: binaries.clone(), command: Binaries::observer, process: None }
    }

    /// Returns the path of the configuration file, which is read at each start.
    pub fn config(&self) -> PathBuf {
        self.directory.join("observer.toml")
    }

    /// Starts the observer, and waits until it is ready.
    pub fn start(&mut self) {
        let starts = || self.output().matches(READY).count();
        let earlier_starts = starts();
        let process = self.spawn(|| starts() > earlier_starts);
        self.process = Some(process);
    }

    /// Starts a process for [`Self::process`], and waits until `is_ready` returns true.
    pub fn spawn(&self, is_ready: impl Fn() -> bool) -> Process {
        assert!(self.process.is_none(), "the observer is already running");
        let mut command = (self.command)(&self.binaries);
        command.arg("--config").arg(self.config());
        Process::start(command, &self.directory, is_ready)
    }

    /// Kills the observer with SIGKILL.
    pub fn kill(&mut self) {
        drop(self.process.take());
    }

    /// Returns everything that the observer has printed since its first start.
    pub fn output(&self) -> String {
        let logs = ["strongroom-observer.log", "strongroom-compliance.log"];
        logs.map(|log| std::fs::read_to_string(self.directory.join(log)).unwrap_or_default())
            .concat()
    }
}

/// Prints the observer's output if a test fails. A step that waits for the observer only times out,
/// so this output is the only record of the cause.
impl Drop for ObserverProcess {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let output = self.output();
            let skipped = output.lines().count().saturating_sub(MAX_PRINTED_LINES);
            let last_lines: Vec<_> = output.lines().skip(skipped).collect();
            eprintln!("The end of the observer's output:\n{}", last_lines.join("\n"));
        }
    }
}

impl Deployment {
    /// Enrolls an observer of all running nodes, and requires its attestation on every admitted
    /// network except Lightning. `settings` is the body of its `[observer]` table. The caller must
    /// start it.
    pub fn enroll_observer(&mut self, settings: &str) {
        let observer = ObserverProcess::open(&self.staff.binaries, self.root.join("observer"));
        let identity = enroll_service_account(self, &observer.directory, &["observer"]);
        let nodes = self.networks.configuration();
        let configuration = format!("{identity}\n[observer]\n{settings}\n{nodes}");
        std::fs::write(observer.config(), configuration).expect("a file");
        self.observer = Some(observer);
        self.staff.change_policy(|policy| {
            let networks = policy.confirmations.keys().filter(|network| !network.has_own_node());
            policy.observers = networks.map(|network| (*network, 1)).collect();
        });
    }

    /// Returns the observer. Panics unless [`Self::enroll_observer`] was called.
    pub fn observer(&mut self) -> &mut ObserverProcess {
        self.observer.as_mut().expect("enroll an observer first")
    }
}
