//! Signer processes. Each has its own directory, passphrase and port.

use std::path::{Path, PathBuf};

use strongroom_secrets::{KeySource, Reseal, read_secret};

use super::{Binaries, Hsm, binaries::run, random_key, write_private};
use crate::regtest::process::{Process, assert_free, free_port};

/// The number of signers that hold MPC key shares. One more signer has the HSM.
const MPC_PARTICIPANTS: usize = 3;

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
    sealed_by: Option<String>,
    binaries: Binaries,
    process: Option<Process>,
}

impl SignerProcess {
    /// Creates the identities of all signers.
    pub fn init_all(binaries: &Binaries, root: &Path) -> Vec<Self> {
        super::concurrently(1..=MPC_PARTICIPANTS + 1, |number| Self::init(binaries, root, number))
    }

    /// Creates the identity of another signer, without an HSM.
    pub fn init_additional(binaries: &Binaries, root: &Path, number: usize) -> Self {
        Self::make(binaries, root, number, false)
    }

    fn init(binaries: &Binaries, root: &Path, number: usize) -> Self {
        Self::make(binaries, root, number, number > MPC_PARTICIPANTS)
    }

    fn make(binaries: &Binaries, root: &Path, number: usize, has_hsm: bool) -> Self {
        Self::create(binaries, Self::directory(root, number)).with_hsm(has_hsm)
    }

    /// Creates a signer without an HSM, named after its new directory.
    pub(super) fn create(binaries: &Binaries, directory: PathBuf) -> Self {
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

    /// Converts a signer that ran inside a test process into a separate process. Its files, which
    /// `key` encrypted, are resealed under a passphrase.
    pub fn take_over(binaries: &Binaries, root: &Path, number: usize, key: &KeySource) -> Self {
        let directory = Self::directory(root, number);
        let passphrase = directory.join("passphrase");
        write_private(&passphrase, random_key());
        let passphrase = KeySource::passphrase(&read_secret(&passphrase).expect("a passphrase"));
        let resealed = Reseal::begin(&directory.join("data"), key, &passphrase);
        resealed.and_then(Reseal::finish).expect("files under the passphrase");
        Self::at(binaries, directory).identified().with_hsm(number > MPC_PARTICIPANTS)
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
        Self { id: json_text(&self.enrollment(), "signer"), ..self }
    }

    /// Opens the signers whose directories are in `root`.
    pub(super) fn open_all(binaries: &Binaries, root: &Path) -> Vec<Self> {
        let open = |number| Self::at(binaries, Self::directory(root, number)).identified();
        (1..=MPC_PARTICIPANTS + 1).map(open).collect()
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

    /// Returns the public key that authenticates the signer's TLS handshakes, in hex.
    pub fn identity_key(&self) -> String {
        json_text(&self.enrollment(), "identity_key")
    }

    /// Pins the genesis hash and the key of the deployment's server.
    pub fn pin(&self, genesis: &str) {
        let server = server_key(self.directory.parent().expect("a root"));
        let mut pin = self.binaries.signer();
        pin.args(["trust", &format!("{genesis}:{server}"), "--config"]).arg(self.configuration());
        run(&pin);
    }

    fn configuration(&self) -> PathBuf {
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
        let path = self.directory.join("signer.toml");
        std::fs::write(&path, text).expect("a file");
        path
    }

    /// Runs `reseal` to encrypt the signer's files under the key that `tables` configures. The
    /// signer must be stopped.
    pub fn reseal(&mut self, tables: &str) {
        let before = self.directory.join("before.toml");
        std::fs::copy(self.configuration(), &before).expect("a file");
        self.sealed_by = Some(tables.to_owned());
        let mut command = self.binaries.signer();
        command
            .arg("reseal")
            .arg("--config")
            .arg(before)
            .arg("--new-config")
            .arg(self.configuration());
        if let Some(hsm) = &self.hsm {
            command.env("SOFTHSM2_CONF", &hsm.configuration);
        }
        run(&command);
    }

    /// Starts the signer without waiting until it listens, because it may itself be waiting for the
    /// key to its files.
    pub fn launch(&mut self) {
        self.start_until(|| true);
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

    fn executable(&self) -> PathBuf {
        self.program.clone().unwrap_or_else(|| self.binaries.signer().get_program().into())
    }

    fn command(&self, verb: &str) -> std::process::Command {
        let mut command = std::process::Command::new(self.executable());
        command.arg(verb).arg("--config").arg(self.configuration());
        if let Some(hsm) = &self.hsm {
            command.env("SOFTHSM2_CONF", &hsm.configuration);
        }
        command
    }

    fn start_until(&mut self, ready: impl Fn() -> bool) {
        assert_free(self.port);
        self.process = Some(Process::start(self.command("run"), &self.directory, ready));
    }

    /// Runs `prepare` with the executable of the next start. Returns its JSON output.
    pub fn prepare(&self) -> serde_json::Value {
        serde_json::from_str(&run(self.command("prepare").arg("--json"))).expect("JSON")
    }

    /// Returns how many entries the signer replayed at its last start.
    pub fn replayed(&self) -> u64 {
        let log = self.directory.join(self.executable().file_name().expect("a name"));
        super::last_logged(&log.with_added_extension("log"), "replayed")
    }

    /// Kills the signer with SIGKILL.
    pub fn kill(&mut self) {
        drop(self.process.take());
    }

    /// Stops the signer gracefully.
    pub fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.stop("TERM");
        }
    }

    /// Sends a signal by name, such as `STOP` or `CONT`.
    pub fn signal(&self, signal: &str) {
        self.process.as_ref().expect("a running signer").signal(signal);
    }

    /// Returns the process ID. Panics if the signer isn't running.
    pub fn process(&self) -> u32 {
        self.process.as_ref().expect("a running signer").id()
    }

    /// Returns the path of the file with the signer's output.
    pub fn log(&self) -> PathBuf {
        self.directory.join("strongroom-signer.log")
    }
}

/// Returns the key with which signers and the gate authenticate the server in `root`.
pub(super) fn server_key(root: &Path) -> String {
    json_text(&root.join("server/data/server.json"), "tls_public_key")
}

/// Reads a string field from a JSON file.
fn json_text(file: &Path, field: &str) -> String {
    let bytes = std::fs::read(file).expect("a file");
    let json: serde_json::Value = serde_json::from_slice(&bytes).expect("JSON");
    json[field].as_str().expect("a text").to_owned()
}
