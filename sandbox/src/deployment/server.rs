//! The server process and its configuration.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::regtest::process::{Process, assert_free, free_port, request, responds};

use super::{Binaries, Networks, SignerProcess, binaries::output};

/// Polls for blocks faster than the default, because most test steps wait for a block.
const TIMING: &str = "\n[timing]\nblock_poll_ms = 200\n";

/// The server's process and configuration. It may be stopped.
pub struct ServerProcess {
    /// The directory with the server's configuration and output.
    pub directory: PathBuf,
    /// The directory with the event log and the projections.
    pub data: PathBuf,
    /// The loopback port of the API and the console.
    pub port: u16,
    /// An executable to run at the next start, instead of the built one.
    pub program: Option<PathBuf>,
    binaries: Binaries,
    process: Option<Process>,
}

impl ServerProcess {
    /// Writes a `strongroom.toml` with only what commands need before the first start. Returns its
    /// path.
    pub(super) fn write_minimal_config(directory: &Path, log: Option<&str>) -> PathBuf {
        let mut text = "data = \"data\"\npassphrase_file = \"passphrase\"\n".to_owned();
        if let Some(location) = log {
            let _ = write!(text, "\n[log_store]\nlocation = {location:?}\n");
        }
        let path = directory.join("strongroom.toml");
        std::fs::write(&path, text).expect("a file");
        path
    }

    /// Writes `strongroom.toml`.
    pub(super) fn configure(
        binaries: &Binaries,
        root: &Path,
        signers: &[SignerProcess],
        networks: &Networks,
        port: u16,
    ) -> Self {
        let directory = root.join("server");
        let data = directory.join("data");
        let mut text = format!(
            "institution = \"Halden Exchange Ltd\"\nlisten = \"127.0.0.1:{port}\"\n\
             data = {data:?}\npassphrase_file = {:?}\n",
            directory.join("passphrase")
        );
        for signer in signers {
            let _ = write!(
                text,
                "\n[[signers]]\nid = \"{}\"\naddress = \"127.0.0.1:{}\"\n",
                signer.id, signer.port
            );
        }
        text.push_str(&networks.configuration());
        let controls = crate::installed::repository_file("packaging/controls");
        let _ = write!(text, "\n[controls]\ndirectory = {controls:?}\n");
        text.push_str(TIMING);
        std::fs::write(directory.join("strongroom.toml"), text).expect("a file");
        Self::open(binaries, root, port)
    }

    /// Opens the server whose directory is in `root`, and whose configuration has this port.
    fn open(binaries: &Binaries, root: &Path, port: u16) -> Self {
        let directory = root.join("server");
        let data = directory.join("data");
        Self { directory, data, port, program: None, binaries: binaries.clone(), process: None }
    }

    /// Makes the server reconcile the ledger, chains and projections every second, from its next
    /// start on. `owner` is the user responsible for discrepancies.
    pub fn reconcile(&self, owner: &str) {
        self.reconcile_every(owner, 1);
    }

    /// Like [`Self::reconcile`], at another interval. Keeps one that was set before.
    pub fn reconcile_every(&self, owner: &str, seconds: u32) {
        let table = format!("\n[reconciliation]\nowner = {owner:?}\n");
        if !std::fs::read_to_string(self.config()).expect("a configuration").contains(&table) {
            self.add(&format!("{table}every_s = {seconds}\n"));
        }
    }

    /// From its next start on, the server polls for blocks at its default interval, and reconciles
    /// once a minute.
    pub(super) fn slow_down_polling(&self) {
        let text = std::fs::read_to_string(self.config()).expect("a configuration");
        let text = text.replace(TIMING, "").replace("\nevery_s = 1\n", "\nevery_s = 60\n");
        std::fs::write(self.config(), text).expect("a configuration");
    }

    /// Adds a signer to the configuration. The server connects to it after its next start, and once
    /// the governance configuration enrolls it.
    pub fn add_signer(&self, signer: &SignerProcess) {
        self.add(&format!(
            "\n[[signers]]\nid = \"{}\"\naddress = \"127.0.0.1:{}\"\n",
            signer.id, signer.port
        ));
    }

    /// Adds an external witness to the configuration. The server uses it after its next start, once
    /// the governance configuration lists it.
    pub fn add_witness(&self, name: &str, url: &str) {
        self.add(&format!("\n[[witnesses]]\nname = {name:?}\nurl = {url:?}\n"));
    }

    /// Sets the origin at which browsers reach the server through a proxy. Takes effect at the next
    /// start.
    pub fn set_origin(&self, origin: &str) {
        self.add(&format!("\n[sign_in]\norigin = {origin:?}\n"));
    }

    /// Returns the origin in the server's configuration, which signed requests must name.
    pub fn origin(&self) -> String {
        let text = std::fs::read_to_string(self.config()).expect("a configuration");
        let rest = text.split_once("\n[sign_in]\norigin = \"").map(|(_, rest)| rest);
        let origin = rest.and_then(|rest| rest.split_once('"'));
        origin.map_or_else(|| self.page(""), |(origin, _)| origin.to_owned())
    }

    /// Lets API callers create webhook endpoints on any port of this host. Takes effect at the next
    /// start.
    pub fn allow_local_webhooks(&self) {
        let origins = ["127.0.0.1", "localhost"]
            .map(|host| format!("{{ origin = \"http://{host}:*\", allow_private = true }}"));
        self.add(&format!("\n[webhooks]\nallowed_origins = [{}]\n", origins.join(", ")));
    }

    /// Adds tables to the configuration, which the next start reads.
    pub(super) fn add(&self, tables: &str) {
        let path = self.directory.join("strongroom.toml");
        let text = std::fs::read_to_string(&path).expect("a configuration");
        std::fs::write(&path, text + tables).expect("a configuration");
    }

    /// From its next start on, the server links to a compliance console on this port.
    pub fn link_compliance_console(&self, port: u16) {
        self.add(&format!("\n[console]\ncompliance_server = \"http://localhost:{port}\"\n"));
    }

    /// From its next start on, the server serves the clients' proof-of-reserves page to anyone.
    pub fn make_reserves_public(&self) {
        self.add("\n[transparency]\npublic_reserves = true\n");
    }

    /// Replaces the lines of `[timing]` in the configuration, which the next start reads.
    pub fn set_timing(&self, lines: &str) {
        let path = self.directory.join("strongroom.toml");
        let text = std::fs::read_to_string(&path).expect("a configuration");
        assert!(text.contains(TIMING), "its timing was set before");
        let text = text.replace(TIMING, &format!("\n[timing]\n{lines}\n"));
        std::fs::write(&path, text).expect("a configuration");
    }

    /// Returns the path of the configuration file.
    pub fn config(&self) -> PathBuf {
        self.directory.join("strongroom.toml")
    }

    /// Returns the server's base URL, for API clients.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// Returns the URL of a console page. Its host is `localhost`, because passkeys are bound to a
    /// domain name.
    pub fn page(&self, path: &str) -> String {
        format!("http://localhost:{}{path}", self.port)
    }

    /// Starts the server and waits until it is ready. Panics if its port is taken.
    pub fn start(&mut self) {
        let port = self.port;
        self.start_until(|| responds(port, "/readyz"));
    }

    /// Starts the server without waiting, because it may itself be waiting for its database.
    pub fn launch(&mut self) {
        self.start_until(|| true);
    }

    fn start_until(&mut self, ready: impl Fn() -> bool) {
        assert_free(self.port);
        let mut command =
            self.program.as_ref().map_or_else(|| self.binaries.server(), Command::new);
        command.arg("run").arg("--config").arg(self.config());
        self.process = Some(Process::start(command, &self.directory, ready));
    }

    /// Runs `prepare` with the executable of the next start. Returns its JSON output.
    pub fn prepare(&self) -> serde_json::Value {
        let mut command =
            self.program.as_ref().map_or_else(|| self.binaries.server(), Command::new);
        command.args(["prepare", "--json", "--config"]).arg(self.config());
        serde_json::from_str(&super::binaries::run(&command)).expect("JSON")
    }

    /// Returns the last value of a numeric field in the server's output, such as `replayed`.
    pub fn last_logged(&self, field: &str) -> u64 {
        super::last_logged(&self.log(), field)
    }

    /// Starts a server that must refuse to run, and returns its output. Panics if it runs.
    pub fn start_expecting_refusal(&self) -> String {
        let mut command = Command::new("timeout");
        command.arg("60").arg(self.binaries.server().get_program());
        command.arg("run").arg("--config").arg(self.directory.join("strongroom.toml"));
        let ended = output(&command);
        let stdout = String::from_utf8_lossy(&ended.stdout).into_owned();
        let printed = stdout + &String::from_utf8_lossy(&ended.stderr);
        // `timeout` exits with 124 if it had to stop the server.
        assert_ne!(ended.status.code(), Some(124), "the server kept running:\n{printed}");
        assert!(!ended.status.success(), "the server exited successfully:\n{printed}");
        printed
    }

    /// Creates a second server for the same log, with a copy of the configuration and another port.
    /// The projections aren't copied, because each server builds its own.
    #[must_use]
    pub fn copy_to(&self, directory: &Path) -> Self {
        let port = free_port();
        let data = directory.join("data");
        strongroom_secrets::make_private_directory(&data).expect("a directory");
        for from in [&self.directory, &self.data] {
            for entry in from.read_dir().expect("a directory").flatten() {
                let name = entry.file_name();
                let name = name.to_str().expect("a name");
                let own =
                    ["read.db", "strongroom-server.log"].iter().any(|own| name.starts_with(own));
                if entry.path().is_file() && !own {
                    let into = if *from == self.data { &data } else { directory };
                    std::fs::copy(entry.path(), into.join(name)).expect("a copy");
                }
            }
        }
        let path = directory.join("strongroom.toml");
        let text = std::fs::read_to_string(&path).expect("a configuration");
        let old = |path: &Path| path.display().to_string();
        let listen = |port: u16| format!("listen = \"127.0.0.1:{port}\"");
        let text = text
            .replace(&listen(self.port), &listen(port))
            .replace(&old(&self.directory), &old(directory));
        std::fs::write(&path, text).expect("a configuration");
        let binaries = self.binaries.clone();
        Self { directory: directory.to_owned(), data, port, program: None, binaries, process: None }
    }

    /// Starts the server and waits until it reports that it is a standby. Panics if it becomes
    /// active.
    pub fn stand_by(&mut self) {
        let log = self.log();
        self.start_until(|| {
            std::fs::read_to_string(&log).is_ok_and(|text| text.contains("standby"))
        });
        assert!(!responds(self.port, "/healthz"), "a standby must not serve requests");
    }

    /// Waits until the server exits on its own.
    pub fn await_end(&mut self) {
        self.process.take().expect("a running server").await_end();
    }

    /// Gives the server a `monitor` address from its next start on. Returns a function that fetches
    /// a path from it, and returns `None` unless the status is 200.
    pub fn monitor(&self) -> impl Fn(&str) -> Option<String> + use<> {
        let port = self.add_monitor();
        move |path: &str| request(port, "GET", path, "")
    }

    /// Like [`Self::monitor`], but returns the loopback port of that address.
    pub fn add_monitor(&self) -> u16 {
        let port = free_port();
        let path = self.directory.join("strongroom.toml");
        let text = std::fs::read_to_string(&path).expect("a configuration");
        let text = format!("monitor = \"127.0.0.1:{port}\"\n{text}");
        std::fs::write(&path, text).expect("a configuration");
        port
    }

    /// Returns the port that [`Self::monitor`] has configured.
    pub fn monitor_port(&self) -> u16 {
        let text = std::fs::read_to_string(self.config()).expect("a configuration");
        let port = text.lines().find_map(|line| line.strip_prefix("monitor = \"127.0.0.1:"));
        port.expect("a monitor address").trim_end_matches('"').parse().expect("a port")
    }

    /// Returns the server's metrics, if it serves them. Requires [`Self::monitor`].
    pub fn metrics(&self) -> Option<String> {
        request(self.monitor_port(), "GET", "/metrics", "")
    }

    /// Kills the server with SIGKILL.
    pub fn kill(&mut self) {
        drop(self.process.take());
    }

    /// Stops the server gracefully.
    pub fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.stop("TERM");
        }
    }

    /// Returns the path of the file with the server's output.
    pub fn log(&self) -> PathBuf {
        self.directory.join("strongroom-server.log")
    }

    /// Sends a signal by name, such as `STOP` or `CONT`.
    pub fn signal(&self, signal: &str) {
        self.process.as_ref().expect("a running server").signal(signal);
    }

    /// Returns the process ID. Panics if the server isn't running.
    pub fn id(&self) -> u32 {
        self.process.as_ref().expect("a running server").id()
    }
}
