//! Signer processes. Each has its own directory, passphrase and port.

use std::path::{Path, PathBuf};

use serde::{Deserialize, de::DeserializeOwned};
use strongroom_server::data_directory::Identity;

use super::{Binaries, Hsm, binaries::run, random_key, write_private};
use crate::regtest::process::{Process, assert_free, free_port};

/// The number of signers that hold MPC key shares. One more signer has the HSM.
pub const MPC_PARTICIPANTS: usize = 3;

/// A signer's process and configuration. It may be stopped.
pub struct SignerProcess {
    /// The signer's ID in the governance configuration.
    pub id: String,
    /// The directory with the signer's configuration and output.
    pub directory: PathBuf,
    /// The signer's data directory.
    pub data: PathBuf,
    /// The loopback port that the server connects to.
    pub port: u16,
    /// The loopback port for emergency halts.
    pub halt_port: u16,
    /// The signer's HSM. Initially, only the fourth signer has one.
    pub hsm: Option<Hsm>,
    /// An executable to run at the next start, instead of the built one.
    pub program: Option<PathBuf>,
    /// Configuration of the key that encrypts the signer's files, if it isn't a passphrase.
    pub sealed_by: Option<String>,
    /// The `[spending_limits]` tables of the next start. Empty for no limits.
    pub spending_limits: String,
    binaries: Binaries,
    /// The running process, if any. Dropping it kills the process.
    pub process: Option<Process>,
}

impl SignerProcess {
    /// Creates the identities of all signers.
    pub fn init_all(binaries: &Binaries, root: &Path) -> Vec<Self> {
        super::concurrently(1..=MPC_PARTICIPANTS + 1, |number| Self::init(binaries, root, number))
    }

    fn init(binaries: &Binaries, root: &Path, number: usize) -> Self {
        Self::create(binaries, Self::directory(root, number)).with_hsm(number > MPC_PARTICIPANTS)
    }

    /// Creates a signer without an HSM, named after its new directory.
    pub fn create(binaries: &Binaries, directory: PathBuf) -> Self {
        std::fs::create_dir_all(&directory).expect("a directory");
        write_private(&directory.join("passphrase"), random_key());
        let signer = Self::at(binaries, directory);
        let mut init = binaries.signer();
        init.arg("init").arg(signer.directory.file_name().expect("a name"));
        init.arg(format!("--address=127.0.0.1:{}", signer.port));
        init.arg(format!("--halt-address=127.0.0.1:{}", signer.halt_port));
        run(init.arg("--config").arg(signer.configuration()).current_dir(&signer.directory));
        signer.identified()
    }

    /// Returns the directory with a signer's configuration and data.
    pub fn directory(root: &Path, number: usize) -> PathBuf {
        root.join(format!("signer-{number}"))
    }

    fn with_hsm(self, has_hsm: bool) -> Self {
        Self { hsm: has_hsm.then(|| Hsm::init(&self.directory)), ..self }
    }

    /// Reads the signer's ID from its data directory.
    fn identified(self) -> Self {
        Self { id: read_json::<Enrollment>(&self.enrollment()).signer, ..self }
    }

    /// Opens the signer in this directory, with new ports.
    pub fn open(binaries: &Binaries, directory: PathBuf) -> Self {
        Self::at(binaries, directory).identified()
    }

    fn at(binaries: &Binaries, directory: PathBuf) -> Self {
        let data = directory.join("data");
        let hsm = Hsm::open(&directory);
        let binaries = binaries.clone();
        Self {
            id: String::new(),
            directory,
            data,
            port: free_port(),
            halt_port: free_port(),
            hsm,
            program: None,
            sealed_by: None,
            spending_limits: String::new(),
            binaries,
            process: None,
        }
    }

    /// Returns the path of `enrollment.json`, which has the signer's ID and public keys.
    pub fn enrollment(&self) -> PathBuf {
        self.data.join("enrollment.json")
    }

    /// Returns the path of the enrollment file that `init` wrote. In a copied institution, its
    /// addresses are the original's.
    pub fn enrollment_file(&self) -> PathBuf {
        self.directory
            .join(self.directory.file_name().expect("a name"))
            .with_extension("enrollment")
    }

    /// Pins the genesis hash and the key of the deployment's server.
    pub fn pin(&self, genesis: &str) {
        let server = server_key(self.directory.parent().expect("a root"));
        let mut pin = self.binaries.signer();
        pin.args(["trust", &format!("{genesis}:{server}"), "--config"]).arg(self.configuration());
        run(&pin);
    }

    /// Writes `signer.toml` from the current fields, and returns its path.
    pub fn configuration(&self) -> PathBuf {
        let mut text = format!(
            "listen = \"127.0.0.1:{}\"\nhalt_listen = \"127.0.0.1:{}\"\ndata = {:?}\n",
            self.port, self.halt_port, self.data
        );
        match &self.sealed_by {
            Some(tables) => text.push_str(tables),
            None => text.push_str(&format!(
                "[sealing]\npassphrase_file = {:?}\n",
                self.directory.join("passphrase")
            )),
        }
        if let Some(hsm) = &self.hsm {
            text.push_str(&format!("\n[hsm]\n{}", hsm.settings()));
        }
        text.push_str(&self.spending_limits);
        let path = self.directory.join("signer.toml");
        std::fs::write(&path, text).expect("a file");
        path
    }

    /// Starts the signer and waits until it listens. Panics if its port is taken.
    pub fn start(&mut self) {
        // Watches the output, because a probe could connect to another process that just took the
        // port.
        let log = self.directory.join(self.executable().file_name().expect("a name"));
        let log = format!("{}.log", log.display());
        let starts =
            || std::fs::read_to_string(&log).unwrap_or_default().matches("listening").count();
        let earlier_starts = starts();
        self.start_until(|| starts() > earlier_starts);
    }

    /// Returns the executable of the next start.
    pub fn executable(&self) -> PathBuf {
        self.program.clone().unwrap_or_else(|| self.binaries.signer().get_program().into())
    }

    /// Returns a subcommand with this signer's executable and configuration, without running it.
    pub fn command(&self, verb: &str) -> std::process::Command {
        let mut command = std::process::Command::new(self.executable());
        command.arg(verb).arg("--config").arg(self.configuration());
        if let Some(hsm) = &self.hsm {
            command.env("SOFTHSM2_CONF", &hsm.configuration);
        }
        command
    }

    /// Like [`Self::start`], but waits until `ready` returns true.
    pub fn start_until(&mut self, ready: impl Fn() -> bool) {
        assert_free(self.port);
        self.process = Some(Process::start(self.command("run"), &self.directory, ready));
    }

    /// Stops the signer gracefully.
    pub fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.stop("TERM");
        }
    }
}

/// Returns the key with which signers and the gate authenticate the server in `root`.
pub(super) fn server_key(root: &Path) -> String {
    read_json::<Identity>(&root.join("server/data/server.json")).tls_public_key.to_string()
}

/// The part of a signer's `enrollment.json` that a deployment needs.
#[derive(Deserialize)]
pub(super) struct Enrollment {
    pub(super) signer: String,
}

pub(super) fn read_json<T: DeserializeOwned>(file: &Path) -> T {
    serde_json::from_slice(&std::fs::read(file).expect("a file")).expect("JSON")
}
