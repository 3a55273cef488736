//! Configures and runs a deployment's observer, the service that checks the log's deposits and
//! withdrawals against chain nodes and attests to them. It runs as if on a separate host, but
//! unlike a real one it queries the same nodes as the server.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::{Binaries, Deployment, compliance::enroll_service_account, random_text, write_private};
use crate::regtest::process::{Process, free_port};

/// The setting with which an observer polls its nodes five times as often as by default.
pub const FAST_OBSERVER_POLL: &str = "poll_ms = 200";
/// The word that the observer logs once it is ready.
const READY: &str = "observing";
/// How many lines of the observer's output a failed test prints.
const MAX_PRINTED_LINES: usize = 100;

/// The observer's process and configuration. It may be stopped.
pub struct ObserverProcess {
    /// The directory with the observer's configuration, output and copy of the log.
    directory: PathBuf,
    binaries: Binaries,
    /// Whether a compliance server runs it.
    is_embedded: bool,
    process: Option<Process>,
}

impl ObserverProcess {
    /// Opens the observer whose directory is in `root`.
    fn open(binaries: &Binaries, root: &Path) -> Self {
        let directory = root.join("observer");
        Self { directory, binaries: binaries.clone(), is_embedded: false, process: None }
    }

    /// Returns the path of the configuration file, which is read at each start.
    pub fn config(&self) -> PathBuf {
        self.directory.join("observer.toml")
    }

    /// Adds tables to the configuration.
    pub(super) fn add(&self, tables: &str) {
        let text = std::fs::read_to_string(self.config()).expect("a configuration");
        std::fs::write(self.config(), text + tables).expect("a configuration");
    }

    /// Restores the default polling interval from the next start on.
    pub(super) fn slow_down_polling(&self) {
        let text = std::fs::read_to_string(self.config()).expect("a configuration");
        std::fs::write(self.config(), text.replace(FAST_OBSERVER_POLL, ""))
            .expect("a configuration");
    }

    /// Adds a webhook for alerts to the configuration.
    pub fn send_alerts_to(&self, url: &str) {
        let secret = self.directory.join("webhook.secret");
        // The 32 hexadecimal digits are also 24 bytes in base64.
        write_private(&secret, format!("whsec_{}\n", random_text()));
        self.add(&format!(
            "\n[[webhooks]]\nid = \"alerts\"\nurl = {url:?}\nsecret_file = {secret:?}\nallow_private = true\n"
        ));
    }

    /// Runs the observer inside a compliance server from the next start on, with the same
    /// configuration.
    pub fn move_into_compliance_server(&mut self) {
        self.is_embedded = true;
        self.add(&format!("\n[console]\nlisten = \"127.0.0.1:{}\"\n", free_port()));
    }

    /// Starts the observer, and waits until it is ready.
    pub fn start(&mut self) {
        let starts = || self.output().matches(READY).count();
        let earlier_starts = starts();
        let process = self.spawn(|| starts() > earlier_starts);
        self.process = Some(process);
    }

    /// Starts the observer without waiting until it is ready.
    pub(super) fn launch(&mut self) {
        self.process = Some(self.spawn(|| true));
    }

    fn spawn(&self, is_ready: impl Fn() -> bool) -> Process {
        assert!(!self.is_running(), "the observer is already running");
        let mut command = self.binaries.observer();
        if self.is_embedded {
            command = self.binaries.compliance();
            command.arg("run");
        }
        command.arg("--config").arg(self.config());
        Process::start(command, &self.directory, is_ready)
    }

    pub(super) const fn is_running(&self) -> bool {
        self.process.is_some()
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
    /// Enrolls an observer of all running nodes, and adds a policy rule that requires its
    /// attestation (`observers:1`). `settings` is the body of its `[observer]` table. The caller
    /// must start it.
    pub fn enroll_observer(&mut self, settings: &str) {
        let observer = ObserverProcess::open(&self.staff.binaries, &self.root);
        let identity = enroll_service_account(self, &observer.directory, &["observer"]);
        let nodes = self.networks.configuration();
        let configuration = format!("{identity}\n[observer]\n{settings}\n{nodes}");
        std::fs::write(observer.config(), configuration).expect("a file");
        self.observer = Some(observer);
        let effect = json!({ "cleared": { "check": "observers:1", "max_age_s": 86_400 } });
        self.staff.add_rule("others-see-it-too", &effect);
    }

    /// Returns the observer. Panics unless [`Self::enroll_observer`] was called.
    pub fn observer(&mut self) -> &mut ObserverProcess {
        self.observer.as_mut().expect("enroll an observer first")
    }
}
