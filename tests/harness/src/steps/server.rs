//! Configures, starts and inspects a custody server.

use std::path::{Path, PathBuf};
use std::process::Command;

use strongroom_sandbox::deployment::{
    Binaries, FAST_SERVER_TIMING, ServerProcess, SignerProcess, output, run,
};
use strongroom_sandbox::regtest::process::{free_port, request, responds};

use super::processes::last_logged;

/// Configures and operates a custody server.
pub trait ServerSteps {
    /// Makes the server reconcile the ledger, chains and projections every second, from its next
    /// start on. `owner` is the user responsible for discrepancies.
    fn reconcile(&self, owner: &str);

    /// Like [`Self::reconcile`], at another interval. Keeps one that was set before.
    fn reconcile_every(&self, owner: &str, seconds: u32);

    /// From its next start on, the server polls for blocks at its default interval, and reconciles
    /// once a minute.
    fn slow_down_polling(&self);

    /// Adds a signer to the configuration. The server connects to it after its next start, and once
    /// the governance configuration enrolls it.
    fn add_signer(&self, signer: &SignerProcess);

    /// Adds an external witness to the configuration. The server uses it after its next start, once
    /// the governance configuration lists it.
    fn add_witness(&self, name: &str, url: &str);

    /// Gives the server a `monitor` address from its next start on. Returns a function that fetches
    /// a path from it, and returns `None` unless the status is 200.
    fn monitor(&self) -> impl Fn(&str) -> Option<String> + use<Self>;

    /// Starts the server without waiting, because it may itself be waiting for its database.
    fn launch(&mut self);

    /// Starts the server and waits until it reports that it is a standby. Panics if it becomes
    /// active.
    fn stand_by(&mut self);

    /// Starts a server that must refuse to run, and returns its output. Panics if it runs.
    fn start_expecting_refusal(&self) -> String;

    /// Waits until the server exits on its own.
    fn await_end(&mut self);

    /// Runs `prepare` with the executable of the next start. Returns its JSON output.
    fn prepare(&self) -> serde_json::Value;

    /// Returns the path of the file with the server's output.
    fn log(&self) -> PathBuf;

    /// Returns the last value of a numeric field in the server's output, such as `replayed`.
    fn last_logged(&self, field: &str) -> u64;

    /// Creates a second server for the same log, with a copy of the configuration and another port.
    /// The projections aren't copied, because each server builds its own.
    #[must_use]
    fn copy_to(&self, directory: &Path) -> Self;
}

impl ServerSteps for ServerProcess {
    fn reconcile(&self, owner: &str) {
        self.reconcile_every(owner, 1);
    }

    fn reconcile_every(&self, owner: &str, seconds: u32) {
        let table = format!("\n[reconciliation]\nowner = {owner:?}\n");
        if !std::fs::read_to_string(self.config()).expect("a configuration").contains(&table) {
            self.add(&format!("{table}every_s = {seconds}\n"));
        }
    }

    fn slow_down_polling(&self) {
        let text = std::fs::read_to_string(self.config()).expect("a configuration");
        let text =
            text.replace(FAST_SERVER_TIMING, "").replace("\nevery_s = 1\n", "\nevery_s = 60\n");
        std::fs::write(self.config(), text).expect("a configuration");
    }

    fn add_signer(&self, signer: &SignerProcess) {
        self.add(&format!(
            "\n[[signers]]\nid = \"{}\"\naddress = \"127.0.0.1:{}\"\n",
            signer.id, signer.port
        ));
    }

    fn add_witness(&self, name: &str, url: &str) {
        self.add(&format!("\n[[witnesses]]\nname = {name:?}\nurl = {url:?}\n"));
    }

    fn monitor(&self) -> impl Fn(&str) -> Option<String> + use<> {
        let port = self.add_monitor();
        move |path: &str| request(port, "GET", path, "")
    }

    fn launch(&mut self) {
        self.start_until(|| true);
    }

    fn stand_by(&mut self) {
        let log = self.log();
        self.start_until(|| {
            std::fs::read_to_string(&log).is_ok_and(|text| text.contains("standby"))
        });
        assert!(!responds(self.port, "/healthz"), "a standby must not serve requests");
    }

    fn start_expecting_refusal(&self) -> String {
        let mut command = Command::new("timeout");
        command.arg("60").arg(Binaries::built().server().get_program());
        command.arg("run").arg("--config").arg(self.directory.join("strongroom.toml"));
        let ended = output(&command);
        let stdout = String::from_utf8_lossy(&ended.stdout).into_owned();
        let printed = stdout + &String::from_utf8_lossy(&ended.stderr);
        // `timeout` exits with 124 if it had to stop the server.
        assert_ne!(ended.status.code(), Some(124), "the server kept running:\n{printed}");
        assert!(!ended.status.success(), "the server exited successfully:\n{printed}");
        printed
    }

    fn await_end(&mut self) {
        self.process.take().expect("a running server").await_end();
    }

    fn prepare(&self) -> serde_json::Value {
        serde_json::from_str(&run(self.command("prepare").arg("--json"))).expect("JSON")
    }

    fn log(&self) -> PathBuf {
        self.directory.join("strongroom-server.log")
    }

    fn last_logged(&self, field: &str) -> u64 {
        last_logged(&self.log(), field)
    }

    fn copy_to(&self, directory: &Path) -> Self {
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
        Self::open(&Binaries::built(), directory.to_owned(), port)
    }
}
