//! The binary rejects an invalid configuration before it opens any connection.

#![expect(
    clippy::unwrap_used,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::process::Command;

use strongroom_domain::Digest;
use strongroom_secrets::{IfExists, write_durably};

/// A node that never responds.
const NODE: &str = "[[nodes]]\nnetwork = \"litecoin-regtest\"\nurl = \"http://127.0.0.1:9\"\n";

/// Runs the observer with these tables in its configuration, and returns its error message.
fn startup_error(tables: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    write_durably(
        &directory.path().join("passphrase"),
        b"correct horse battery staple",
        IfExists::Keep,
    )
    .unwrap();
    let config = format!(
        "data = \"data\"\nserver = \"http://localhost:9\"\ngenesis = \"{}\"\n\
         service_account = \"00000000-0000-0000-0000-0000000000b1\"\nkey = \"key\"\npassphrase_file = \"passphrase\"\n{tables}",
        Digest([7; 32])
    );
    std::fs::write(directory.path().join("observer.toml"), config).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_strongroom-observer"));
    let output = command
        .args(["run", "--config", "observer.toml"])
        .current_dir(directory.path())
        .output()
        .unwrap();
    assert!(!output.status.success());
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn an_observer_does_not_start_with_a_wrong_configuration() {
    let webhook =
        "[[webhooks]]\nid = \"pager\"\nurl = \"https://example.com\"\nsecret_file = \"lost\"\n";
    let gate = format!("{NODE}gate_key = \"{}\"\n", "11".repeat(32));
    for (more, reason) in [
        (String::new(), "add [[nodes]]"),
        (NODE.replace("litecoin", "lightning"), "it can't be observed"),
        (NODE.repeat(2), "configured twice"),
        (format!("{NODE}user = \"rpc\"\n"), "both user and password_file"),
        (gate.replace("http://", "https://"), "can't use a gate_key"),
        (gate, "must begin with https://"),
        (format!("{NODE}[observer]\npoll = 5\n"), "unknown field"),
        (format!("{NODE}{webhook}"), "webhook pager"),
    ] {
        let refusal = startup_error(&more);
        assert!(refusal.contains(reason), "{reason}: {refusal}");
    }
}
