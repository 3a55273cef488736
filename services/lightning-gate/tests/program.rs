//! Runs `strongroom-lightning-gate` as an operator does. `tests/tests/e2e/lightning.rs` runs it
//! beside lnd.

#![expect(clippy::unwrap_used, reason = "a test's helpers fail like the test itself")]

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

/// Runs `init` with this lnd URL and a credential file with this mode, expects it to fail, and
/// returns its error message.
fn refusal(home: &Path, url: &str, mode: u32) -> String {
    let file = home.join("gate.toml");
    let text = format!(
        "listen = '127.0.0.1:0'\nnetwork = 'lightning-regtest'\nwallet = '{}'\ndata = 'data'\n\
         server_keys = []\n[lnd]\nurl = '{url}'\n\
         certificate_file = 'tls.cert'\nmacaroon_file = 'macaroon'\n",
        "0".repeat(64)
    );
    fs::write(&file, text).unwrap();
    let certificate = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    fs::write(home.join("tls.cert"), certificate.cert.pem()).unwrap();
    let macaroon = home.join("macaroon");
    fs::write(&macaroon, "CANARY").unwrap();
    fs::set_permissions(&macaroon, fs::Permissions::from_mode(mode)).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_strongroom-lightning-gate"));
    let output = program.args(["init", "--config"]).arg(file).output().unwrap();
    assert!(!output.status.success());
    [output.stdout.as_slice(), &output.stderr].map(String::from_utf8_lossy).concat()
}

/// The credential is lnd's macaroon. `init` refuses a remote lnd and a macaroon file that other
/// users can read, and never prints the macaroon.
#[test]
fn the_credential_is_sent_to_no_other_host() {
    let home = tempfile::tempdir().unwrap();
    for (url, mode, reason) in [
        ("https://10.0.0.1:8080", 0o600, "on this host"),
        ("https://127.0.0.1:1", 0o644, "chmod 600"),
    ] {
        let output = refusal(home.path(), url, mode);
        assert!(output.contains(reason), "{output}");
        assert!(!output.contains("CANARY"));
    }
}
