//! Runs `strongroom-signer init` and `trust` as an operator would.
//!
//! `init` creates a signer's configuration and identity, and an *enrollment file* with its public
//! keys. `trust` then tells the signer which log (by genesis hash) and which server TLS key to trust.

#![expect(clippy::unwrap_used, reason = "a test's helpers fail like the test itself")]

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Output},
};

use strongroom_domain::{
    Digest,
    governance::{LogPin, TlsPublicKey},
};
use strongroom_secrets::read_secret;
use strongroom_signer::{
    config::Config,
    identity::{Enrollment, Identity},
    transport::PinnedServers,
};

const PASSPHRASE: &str = "canary-passphrase-7f3a";

/// Runs the binary in `home` with these arguments and `--config signer.toml`.
fn run(home: &Path, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_strongroom-signer"))
        .args(arguments)
        .args(["--config", "signer.toml"])
        .current_dir(home)
        .output()
        .unwrap()
}

/// Runs `init` with an existing passphrase file that has the permissions `mode`.
fn init(home: &Path, name: &str, mode: u32) -> Output {
    let file = home.join("signer.passphrase");
    fs::write(&file, format!("{PASSPHRASE}\n")).unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(mode)).unwrap();
    run(home, &["init", name])
}

/// The process's stdout followed by its stderr.
fn output_text(output: &Output) -> String {
    [output.stdout.as_slice(), &output.stderr].map(String::from_utf8_lossy).concat()
}

#[test]
fn init_writes_the_enrollment_file_of_a_configured_signer() {
    let home = tempfile::tempdir().unwrap();
    // Simulate an earlier run that failed and left an empty enrollment file.
    fs::write(home.path().join("zurich-1.enrollment"), "").unwrap();
    let output = run(home.path(), &["init", "zurich-1", "--address", "zurich.example:4000"]);
    assert!(output.status.success(), "{}", output_text(&output));
    let enrollment_file = fs::read(home.path().join("zurich-1.enrollment")).unwrap();
    let enrollment_file: serde_json::Value = serde_json::from_slice(&enrollment_file).unwrap();
    assert_eq!(enrollment_file["address"], "zurich.example:4000");
    let enrollment: Enrollment = serde_json::from_value(enrollment_file["signer"].clone()).unwrap();
    assert!(
        output_text(&output).contains(&enrollment.fingerprint().unwrap()),
        "{}",
        output_text(&output)
    );
    let config = Config::read(&home.path().join("signer.toml")).unwrap();
    assert_eq!(config.listen.to_string(), "0.0.0.0:4000");
    let passphrase = read_secret(&home.path().join("signer.passphrase")).unwrap();
    let (identity, _) = Identity::open(&config.data, &passphrase).unwrap();
    assert_eq!(identity.signer(), enrollment.signer);
    assert!(!output_text(&output).contains(std::str::from_utf8(passphrase.expose()).unwrap()));
}

#[test]
fn init_refuses_a_second_identity_and_an_exposed_passphrase() {
    let home = tempfile::tempdir().unwrap();
    let exposed = init(home.path(), "first", 0o644);
    assert!(!exposed.status.success());
    assert!(output_text(&exposed).contains("chmod 600"), "{}", output_text(&exposed));
    assert_eq!(fs::read_dir(home.path().join("data")).unwrap().count(), 0);
    assert!(init(home.path(), "first", 0o600).status.success());
    let second = init(home.path(), "second", 0o600);
    assert!(!second.status.success());
    assert!(output_text(&second).contains("already exists"), "{}", output_text(&second));
    assert!(!home.path().join("second.enrollment").exists());
    assert!(!(output_text(&second) + &output_text(&exposed)).contains(PASSPHRASE));
}

/// The server's key can be rotated, but the genesis hash is pinned only once.
#[test]
fn only_the_servers_key_can_be_pinned_again() {
    let home = tempfile::tempdir().unwrap();
    let succeeds = |arguments: &[&str]| run(home.path(), arguments).status.success();
    let servers = PinnedServers::new(&home.path().join("data"));
    let pin = LogPin { genesis: Digest([1; 32]), server: TlsPublicKey([2; 32]) };
    let renewed = TlsPublicKey([3; 32]);
    assert!(succeeds(&["init", "zurich-1"]));
    assert!(succeeds(&["trust", &pin.to_string()]));
    assert!(succeeds(&["trust", "--server", &renewed.to_string()]));
    assert_eq!(servers.read().unwrap(), [pin.server, renewed]);
    assert!(succeeds(&["trust", "--server", &renewed.to_string(), "--only"]));
    assert!(!succeeds(&["trust", &pin.to_string()]));
    assert_eq!(servers.read().unwrap(), [renewed]);
}
