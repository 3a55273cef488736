//! Tests the package's `strongroom-signer-tpm` with the real `systemd-creds` and a TPM in software
//! (swtpm). No systemd runs here, so the tests decrypt the passphrase as it would for the service.

use std::{
    fs::{self, File},
    os::unix::net::UnixStream,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    thread,
    time::{Duration, Instant},
};

use tempfile::TempDir;

use super::write_private;

const SCRIPT: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../packaging/strongroom-signer/usr/sbin/strongroom-signer-tpm"
);
const PASSPHRASE_FILE: &str = "etc/strongroom/signer.passphrase";
const CREDENTIAL_FILE: &str = "etc/strongroom/signer.passphrase.cred";
const MISSING: &str = "a program is missing: run `scripts/install tpm`";

/// `systemd-creds` leaves things in the TPM's small memory. Linux would remove them, but our TPM is a
/// socket. So bash gets a function of the same name, which removes them first.
const TIDY_SYSTEMD_CREDS: &str =
    r#"() { tpm2_flushcontext -t; tpm2_flushcontext -l; command systemd-creds "$@"; }"#;

/// A running TPM. Dropping it shuts it down.
struct Tpm {
    process: Child,
    socket: PathBuf,
    _sockets: TempDir,
}

impl Tpm {
    /// Starts the TPM whose secrets are in the directory `chip`, and measures Secure Boot's keys as
    /// firmware does.
    fn boot(chip: &Path, secure_boot_keys: u8) -> Self {
        let sockets = tempfile::tempdir().unwrap();
        let socket = sockets.path().join("tpm");
        let process = Command::new("swtpm")
            .args(["socket", "--tpm2", "--flags", "not-need-init,startup-clear"])
            .args(["--tpmstate", &format!("dir={}", chip.display())])
            .args(["--server", &format!("type=unixio,path={}", socket.display())])
            .args(["--ctrl", &format!("type=unixio,path={}.ctrl", socket.display())])
            .stderr(Stdio::null())
            .spawn()
            .expect(MISSING);
        let tpm = Self { process, socket, _sockets: sockets };
        let started = Instant::now();
        while UnixStream::connect(&tpm.socket).is_err() {
            assert!(started.elapsed() < Duration::from_mins(1), "swtpm doesn't listen");
            thread::sleep(Duration::from_millis(20));
        }
        let measurement = format!("7:sha256={secure_boot_keys:064x}");
        succeed(tpm.command("tpm2_pcrextend").arg(measurement).output().expect(MISSING));
        tpm
    }

    fn command(&self, program: &str) -> Command {
        let device = format!("swtpm:path={}", self.socket.display());
        let mut command = Command::new(program);
        command.env("SYSTEMD_TPM2_DEVICE", &device).env("TPM2TOOLS_TCTI", &device);
        command.env("BASH_FUNC_systemd-creds%%", TIDY_SYSTEMD_CREDS);
        command
    }

    /// Runs the script for the host whose files are in `root`, and types the passphrase.
    fn protect(&self, root: &Path, passphrase: &str) -> Output {
        let keyboard = tempfile::NamedTempFile::new().unwrap();
        write_private(keyboard.path(), passphrase);
        let mut script = self.command(SCRIPT);
        script.env("STRONGROOM_ROOT", root).stdin(File::open(keyboard.path()).unwrap());
        script.output().unwrap()
    }

    fn decrypt(&self, root: &Path) -> Option<String> {
        let mut command = self.command("bash");
        command.args(["-c", r#"systemd-creds decrypt --name=passphrase "$0" -"#]);
        let output = command.arg(root.join(CREDENTIAL_FILE)).output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    }
}

impl Drop for Tpm {
    fn drop(&mut self) {
        // After three power cuts swtpm would refuse everything, and refusals would prove nothing.
        let _ = self.command("tpm2_shutdown").arg("--clear").output();
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn succeed(output: Output) {
    assert!(output.status.success(), "{}", String::from_utf8(output.stderr).unwrap());
}

/// Runs `strongroom-signer setup` below `root`, and returns the passphrase that it chose.
fn set_up_signer(root: &Path) -> String {
    let mut setup = Command::new(env!("CARGO_BIN_EXE_strongroom-signer"));
    setup.args(["setup", "zurich", "--config"]).arg(root.join("etc/strongroom/signer.toml"));
    succeed(setup.current_dir(root).output().unwrap());
    fs::read_to_string(root.join(PASSPHRASE_FILE)).unwrap()
}

#[test]
fn only_the_same_tpm_and_boot_chain_give_the_passphrase() {
    let host = tempfile::tempdir().unwrap();
    let root = host.path();
    let chip = tempfile::tempdir().unwrap();
    let passphrase = set_up_signer(root);
    let tpm = Tpm::boot(chip.path(), 1);
    succeed(tpm.protect(root, &passphrase));
    let search = Command::new("grep").args(["-r", &passphrase]).arg(root).output().unwrap();
    assert_eq!(search.status.code(), Some(1), "a file still has the passphrase");
    assert!(!tpm.protect(root, "a slip in a second run").status.success());
    assert_eq!(tpm.decrypt(root).as_ref(), Some(&passphrase), "the same host");
    drop(tpm);

    let after_restart = Tpm::boot(chip.path(), 1).decrypt(root);
    assert_eq!(after_restart.as_ref(), Some(&passphrase));

    let other_chip = tempfile::tempdir().unwrap();
    assert_eq!(Tpm::boot(other_chip.path(), 1).decrypt(root), None, "another TPM");

    assert_eq!(Tpm::boot(chip.path(), 2).decrypt(root), None, "another boot chain");

    // The paper from the safe helps after a firmware update.
    let updated = Tpm::boot(chip.path(), 2);
    succeed(updated.protect(root, &passphrase));
    assert_eq!(updated.decrypt(root), Some(passphrase));
}

#[test]
fn the_passphrase_stays_if_the_paper_or_the_tpm_fails() {
    let host = tempfile::tempdir().unwrap();
    let root = host.path();
    let chip = tempfile::tempdir().unwrap();
    let passphrase = set_up_signer(root);
    let tpm = Tpm::boot(chip.path(), 1);
    assert!(!tpm.protect(root, "a slip of the pen").status.success());
    fs::remove_file(&tpm.socket).unwrap();
    assert!(!tpm.protect(root, &passphrase).status.success());
    assert_eq!(fs::read_to_string(root.join(PASSPHRASE_FILE)).unwrap(), passphrase);
    assert!(!root.join(CREDENTIAL_FILE).exists());
    assert!(!root.join("etc/systemd").exists());
}
