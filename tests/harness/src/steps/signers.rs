//! Creates, reconfigures and inspects signers.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use strongroom_domain::{Amount, Network};
use strongroom_sandbox::{
    deployment::{Binaries, Hsm, MPC_PARTICIPANTS, SignerProcess, random_key, run, write_private},
    journey::text,
};
use strongroom_secrets::{KeySource, Reseal, read_secret};

use super::processes::last_logged;

/// Creates and operates a signer.
pub trait SignerSteps {
    /// Creates the identity of another signer, without an HSM.
    fn init_additional(binaries: &Binaries, root: &Path, number: usize) -> Self;

    /// Converts a signer that ran inside a test process into a separate process. Its files, which
    /// `key` encrypted, are resealed under a passphrase.
    fn take_over(binaries: &Binaries, root: &Path, number: usize, key: &KeySource) -> Self;

    /// Returns the public key that authenticates the signer's TLS handshakes, in hex.
    fn identity_key(&self) -> String;

    /// Runs `reseal` to encrypt the signer's files under the key that `tables` configures. The
    /// signer must be stopped.
    fn reseal(&mut self, tables: &str);

    /// Restarts the signer with a daily limit, in base units, on each network's native asset.
    fn limit_spending(&mut self, limits: &[(Network, u128)]);

    /// Starts the signer without waiting until it listens, because it may itself be waiting for the
    /// key to its files.
    fn launch(&mut self);

    /// Runs `prepare` with the executable of the next start. Returns its JSON output.
    fn prepare(&self) -> serde_json::Value;

    /// Runs `log export`, and returns the path of the export. Replaces the previous one.
    fn export_log(&self) -> PathBuf;

    /// Returns the path of the file with the signer's output.
    fn log(&self) -> PathBuf;

    /// Returns how many entries the signer replayed at its last start.
    fn replayed(&self) -> u64;
}

impl SignerSteps for SignerProcess {
    fn init_additional(binaries: &Binaries, root: &Path, number: usize) -> Self {
        Self::create(binaries, Self::directory(root, number))
    }

    fn take_over(binaries: &Binaries, root: &Path, number: usize, key: &KeySource) -> Self {
        let directory = Self::directory(root, number);
        let passphrase = directory.join("passphrase");
        write_private(&passphrase, random_key());
        let passphrase = KeySource::passphrase(&read_secret(&passphrase).expect("a passphrase"));
        let resealed = Reseal::begin(&directory.join("data"), key, &passphrase);
        resealed.and_then(Reseal::finish).expect("files under the passphrase");
        let mut signer = Self::open(binaries, directory);
        signer.hsm = (number > MPC_PARTICIPANTS).then(|| Hsm::init(&signer.directory));
        signer
    }

    fn identity_key(&self) -> String {
        let enrollment = std::fs::read(self.enrollment()).expect("a file");
        text(&serde_json::from_slice(&enrollment).expect("JSON"), "identity_key")
    }

    fn reseal(&mut self, tables: &str) {
        let before = self.directory.join("before.toml");
        std::fs::copy(self.configuration(), &before).expect("a file");
        self.sealed_by = Some(tables.to_owned());
        let mut command = Binaries::built().signer();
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

    fn limit_spending(&mut self, limits: &[(Network, u128)]) {
        let table = |(network, units): &(Network, u128)| {
            let per_day = Amount::new(*units).with_decimals(network.decimals());
            format!("\n[spending_limits.{network}]\nper_day = \"{per_day} {}\"\n", network.symbol())
        };
        self.stop();
        self.spending_limits = limits.iter().map(table).collect();
        self.start();
    }

    fn launch(&mut self) {
        self.start_until(|| true);
    }

    fn prepare(&self) -> serde_json::Value {
        serde_json::from_str(&run(self.command("prepare").arg("--json"))).expect("JSON")
    }

    fn export_log(&self) -> PathBuf {
        let out = self.directory.join("exported.jsonl");
        drop(std::fs::remove_file(&out));
        let mut export = Command::new(self.executable());
        run(export.args(["log", "export", "--data"]).arg(&self.data).arg("--out").arg(&out));
        out
    }

    fn log(&self) -> PathBuf {
        self.directory.join("strongroom-signer.log")
    }

    fn replayed(&self) -> u64 {
        let log = self.directory.join(self.executable().file_name().expect("a name"));
        last_logged(&log.with_added_extension("log"), "replayed")
    }
}

/// Gives a signer a token with a copy of the original's objects, and restarts the signer with it.
pub fn clone_hsm(original: &Hsm, to: &mut SignerProcess) {
    to.stop();
    to.hsm = Some(original.copy_to(&to.directory));
    to.start();
}

/// Opens the signers whose directories are in `root`.
pub(super) fn open_signers(binaries: &Binaries, root: &Path) -> Vec<SignerProcess> {
    let open = |number| SignerProcess::open(binaries, SignerProcess::directory(root, number));
    (1..=MPC_PARTICIPANTS + 1).map(open).collect()
}
