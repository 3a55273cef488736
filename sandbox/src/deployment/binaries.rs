//! Runs Strongroom's binaries, built from the current sources.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::Once;

use serde::{Deserialize, Serialize};
use strongroom_credentials::approval_key::ApprovalKey;

use super::{random_key, write_private};
use crate::regtest::process::killed_with_parent;

/// The location of Strongroom's binaries.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Binaries {
    directory: PathBuf,
}

impl Binaries {
    /// Returns the binaries of the running executable's Cargo profile.
    ///
    /// If Cargo started this process, the first call brings them up to date, because `cargo test
    /// --test e2e` doesn't build the binaries of other packages. `STRONGROOM_BINARIES` selects a
    /// directory with other binaries, such as an earlier release.
    pub fn built() -> Self {
        static BUILT: Once = Once::new();
        if let Some(directory) = std::env::var_os("STRONGROOM_BINARIES") {
            return Self { directory: Path::new(&directory).canonicalize().expect("a directory") };
        }
        if crate::installed::is_installed() {
            return Self { directory: "/usr/bin".into() };
        }
        let exe = std::env::current_exe().expect("the running program");
        let directory = exe
            .ancestors()
            .find(|path| path.file_name().is_some_and(|name| name == "debug" || name == "release"));
        let directory = directory.or_else(|| exe.parent()).expect("a file's directory").to_owned();
        if let Some(cargo) = std::env::var_os("CARGO") {
            BUILT.call_once(|| build(Command::new(cargo), &directory));
        }
        Self { directory }
    }

    /// Returns a command that runs the binary with this name.
    pub fn command(&self, name: &str) -> Command {
        Command::new(self.directory.join(name))
    }

    /// Returns a command that runs `strongroom`.
    pub fn cli(&self) -> Command {
        self.command("strongroom")
    }

    /// Returns a command that runs `strongroom-server`.
    pub fn server(&self) -> Command {
        self.command("strongroom-server")
    }

    /// Creates a directory with the files `key` and `passphrase`. Returns the public key, in hex.
    pub(super) fn create_key(&self, directory: &Path) -> String {
        std::fs::create_dir_all(directory).expect("a directory");
        let key = directory.join("key");
        let passphrase = directory.join("passphrase");
        write_private(&passphrase, random_key());
        let mut new = self.cli();
        new.args(["approval-key", "create", "--json", "--out"])
            .arg(&key)
            .arg("--passphrase-file")
            .arg(&passphrase);
        run(&new);
        ApprovalKey::public(&key).expect("a public key").public_key.to_string()
    }

    /// Returns a command that runs `strongroom-compliance`.
    pub fn compliance(&self) -> Command {
        self.command("strongroom-compliance")
    }

    /// Returns a command that runs `strongroom-observer run`.
    pub fn observer(&self) -> Command {
        let mut command = self.command("strongroom-observer");
        command.arg("run");
        command
    }

    /// Returns a command that runs `strongroom-signer`.
    pub fn signer(&self) -> Command {
        self.command("strongroom-signer")
    }

    /// Returns a command that runs `strongroom-lightning-gate`.
    pub fn gate(&self) -> Command {
        self.command("strongroom-lightning-gate")
    }

    /// Returns a command that runs `strongroom-mirror`.
    pub fn mirror(&self) -> Command {
        self.command("strongroom-mirror")
    }
}

/// Builds the binaries into `directory`, from the same libraries as `cargo test`.
fn build(mut cargo: Command, directory: &Path) {
    // Cargo resolves features as it does for tests only if a test or an example is selected.
    cargo.args([
        "build",
        "--quiet",
        "--locked",
        "--example",
        "test_features",
        "--bin",
        "strongroom*",
    ]);
    cargo.args(directory.ends_with("release").then_some("--release"));
    cargo.arg("--target-dir").arg(directory.parent().expect("the target directory"));
    cargo.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    // Cargo set these for the running package. Some build scripts would rerun because of them.
    for (name, _) in std::env::vars_os() {
        let prefixes = ["CARGO_MANIFEST_", "CARGO_PKG_", "OUT_DIR"];
        if prefixes.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
    let status = killed_with_parent(&cargo).status();
    assert!(status.is_ok_and(|status| status.success()), "the binaries must build");
}

/// Runs a command and returns its standard output. Panics with all output if it fails.
pub fn run(command: &Command) -> String {
    let output = output(command);
    assert!(
        output.status.success(),
        "{command:?} failed ({}):\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).expect("text")
}

/// Runs a command and returns its result, even if it fails.
pub fn output(command: &Command) -> Output {
    let mut bound = killed_with_parent(command);
    bound.stdin(Stdio::null()).output().unwrap_or_else(|error| panic!("{command:?}: {error}"))
}
