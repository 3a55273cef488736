//! Signer processes. Each has its own directory, passphrase and port.

use std::path::{Path, PathBuf};

use strongroom_secrets::{KeySource, Reseal, read_secret};

use super::{Binaries, Hsm, binaries::run, random_text, write_private};
use crate::regtest::process::{Process, assert_free, free_port};

/// Number of signers that hold shares. One more has the HSM.
const MPC_PARTICIPANTS: usize = 3;

/// A signer's process and configuration. It may be stopped.
pub struct SignerProcess {
    /// Its id in the governance configuration.
    pub id: String,
    /// The directory with the configuration and the program's log.
    pub directory: PathBuf,
    pub data: PathBuf,
    pub port: u16,
    /// Where it accepts emergency halts.
    pub halt_port: u16,
    /// Only the fourth signer has one.
    pub hsm: Option<Hsm>,
    /// The executable that it starts next, if that isn't the one that was built.
    pub program: Option<PathBuf>,
    /// Configuration of the key that encrypts the signer's files, if it isn't a passphrase.
    sealed_by: Option<String>,
    binaries: Binaries,
    process: Option<Process>,
}

impl SignerProcess {
    /// Creates the identities of all signers.
    pub fn init_all(binaries: &Binaries, root: &Path) -> Vec<Self> {
        (1..=MPC_PARTICIPANTS + 1).map(|number| Self::init(binaries, root, number)).collect()
    }

    /// Creates the identity of another signer, without an HSM.
    pub fn one_more(binaries: &Binaries, root: &Path, number: usize) -> Self {
        Self::make(binaries, root, number, false)
    }

    fn init(binaries: &Binaries, root: &Path, number: usize) -> Self {
        Self::make(binaries, root, number, number > MPC_PARTICIPANTS)
    }

    fn make(binaries: &Binaries, root: &Path, number: usize, has_hsm: bool) -> Self {
        let directory = Self::directory(root, number);
        std::fs::create_dir_all(&directory).expect("a directory");
        write_private(&directory.join("passphrase"), random_text());
        // `configuration` replaces this file before the signer starts.
        let text = "listen = '127.0.0.1:3010'\nhalt_listen = '127.0.0.1:3011'\ndata = 'data'\n[sealing]\npassphrase_file = 'passphrase'\n";
        std::fs::write(directory.join("signer.toml"), text).expect("a file");
        let mut setup = binaries.signer();
        setup.args(["setup", &format!("signer-{number}"), "--config", "signer.toml"]);
        run(setup.current_dir(&directory));
        Self::complete(binaries, root, number, has_hsm)
    }

    /// Makes a process of a signer that was running inside a test program, where `key` encrypted its files.
    pub fn take_over(binaries: &Binaries, root: &Path, number: usize, key: &KeySource) -> Self {
        let directory = Self::directory(root, number);
        let passphrase = directory.join("passphrase");
        write_private(&passphrase, random_text());
        let passphrase = KeySource::passphrase(&read_secret(&passphrase).expect("a passphrase"));
        let resealed = Reseal::begin(&directory.join("data"), key, &passphrase);
        resealed.and_then(Reseal::finish).expect("files under the passphrase");
        Self::complete(binaries, root, number, number > MPC_PARTICIPANTS)
    }

    /// The directory with a signer's configuration and data.
    pub fn directory(root: &Path, number: usize) -> PathBuf {
        root.join(format!("signer-{number}"))
    }

    /// Opens a directory with a passphrase and the signer's data, and adds an HSM if it should have one.
    fn complete(binaries: &Binaries, root: &Path, number: usize, has_hsm: bool) -> Self {
        let signer = Self::open(binaries, root, number);
        let hsm = has_hsm.then(|| Hsm::init(&signer.directory));
        Self { hsm, ..signer }
    }

    /// The signers whose directories are in `root`.
    pub(super) fn open_all(binaries: &Binaries, root: &Path) -> Vec<Self> {
        (1..=MPC_PARTICIPANTS + 1).map(|number| Self::open(binaries, root, number)).collect()
    }

    fn open(binaries: &Binaries, root: &Path, number: usize) -> Self {
        let directory = Self::directory(root, number);
        let data = directory.join("data");
        let id = json_text(&data.join("enrollment.json"), "signer");
        let hsm = Hsm::open(&directory);
        let binaries = binaries.clone();
        Self {
            id,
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

    pub fn enrollment(&self) -> PathBuf {
        self.data.join("enrollment.json")
    }

    /// The enrollment file that `setup` wrote. Its address isn't the one at which the signer listens.
    pub fn enrollment_file(&self) -> PathBuf {
        self.directory
            .join(self.directory.file_name().expect("a name"))
            .with_extension("enrollment")
    }

    /// The key with which the signer signs its TLS handshakes, in hexadecimal.
    pub fn identity_key(&self) -> String {
        json_text(&self.enrollment(), "identity_key")
    }

    /// Pins the log with this genesis entry, and the key of the deployment's server.
    pub fn pin(&self, genesis: &str) {
        let server = server_key(self.directory.parent().expect("a root"));
        let mut pin = self.binaries.signer();
        pin.args(["pin", &format!("{genesis}:{server}"), "--config"]).arg(self.configuration());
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

    /// Encrypts the signer's files with another key, by the command `reseal`. The signer must be
    /// stopped.
    pub fn reseal(&mut self, tables: &str) {
        let before = self.directory.join("before.toml");
        std::fs::copy(self.configuration(), &before).expect("a file");
        self.sealed_by = Some(tables.to_owned());
        let mut command = self.binaries.signer();
        command.arg("reseal").arg("--config").arg(before).arg("--to").arg(self.configuration());
        if let Some(hsm) = &self.hsm {
            command.env("SOFTHSM2_CONF", &hsm.configuration);
        }
        run(&command);
    }

    /// Starts the process without waiting, because the signer may itself wait for the key of its
    /// files.
    pub fn launch(&mut self) {
        self.start_until(|| true);
    }

    /// Starts it and waits until it listens. Panics if another program uses its port.
    pub fn start(&mut self) {
        // A connection could also reach another process that has just taken the port.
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

    fn start_until(&mut self, ready: impl Fn() -> bool) {
        assert_free(self.port);
        let mut command = std::process::Command::new(self.executable());
        command.arg("serve").arg("--config").arg(self.configuration());
        if let Some(hsm) = &self.hsm {
            command.env("SOFTHSM2_CONF", &hsm.configuration);
        }
        self.process = Some(Process::start(command, &self.directory, ready));
    }

    /// Kills it with SIGKILL.
    pub fn kill(&mut self) {
        drop(self.process.take());
    }

    /// Stops it cleanly.
    pub fn stop(&mut self) {
        if let Some(process) = self.process.take() {
            process.stop("TERM");
        }
    }

    /// Sends a signal by name, such as `STOP` or `CONT`.
    pub fn signal(&self, signal: &str) {
        self.process.as_ref().expect("a running signer").signal(signal);
    }

    /// The id of the running process.
    pub fn process(&self) -> u32 {
        self.process.as_ref().expect("a running signer").id()
    }

    /// The file with the program's output.
    pub fn log(&self) -> PathBuf {
        self.directory.join("strongroom-signer.log")
    }
}

/// The key by which signers and the gate know the server of the deployment in `root`.
pub(super) fn server_key(root: &Path) -> String {
    json_text(&root.join("server/data/server.json"), "tls_public_key")
}

/// A text field of a JSON file.
fn json_text(file: &Path, field: &str) -> String {
    let bytes = std::fs::read(file).expect("a file");
    let json: serde_json::Value = serde_json::from_slice(&bytes).expect("JSON");
    json[field].as_str().expect("a text").to_owned()
}
