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
    Digest, UserId,
    governance::{LogPin, TlsPublicKey},
};
use strongroom_secrets::{Secret, hd::SeedPhrase, read_secret};
use strongroom_signer::{
    airgap::custodians::{Custodian, new_passphrase, seal_for_custodians},
    config::Config,
    identity::{Enrollment, Identity},
    transport::PinnedServers,
};
use uuid::Uuid;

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
        output_text(&output)
            .contains(&enrollment.fingerprint(Some("zurich.example:3011")).unwrap()),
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

#[test]
fn init_can_be_repeated_with_the_same_arguments() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("oslo.enrollment");
    let init = |more: &[&str]| run(home.path(), &[&["init", "oslo"], more].concat());
    let address = ["--address", "oslo.example:4000"];
    let first = init(&address);
    let file = fs::read(&path).unwrap();
    assert_eq!(init(&address).stdout, first.stdout);
    for option in ["--address", "--halt-address"] {
        let refused = init(&[option, "other.example:4001"]);
        assert!(!refused.status.success() && output_text(&refused).contains(address[1]));
    }
    fs::write(&path, "another signer's").unwrap();
    assert!(!init(&address).status.success());
    fs::remove_file(&path).unwrap();
    assert_eq!(init(&[]).stdout, first.stdout);
    assert_eq!(fs::read(&path).unwrap(), file);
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
    assert!(!succeeds(&["trust", &pin.genesis.to_string()]), "the server's key is missing");
    assert!(succeeds(&["trust", &pin.to_string()]));
    assert!(succeeds(&["trust", "--server", &renewed.to_string()]));
    assert!(succeeds(&["trust", &pin.to_string()]), "repeating it changes nothing");
    assert!(!succeeds(&["trust", &LogPin { genesis: Digest([4; 32]), ..pin }.to_string()]));
    assert_eq!(servers.read().unwrap(), [pin.server, renewed]);
    assert!(succeeds(&["trust", "--server", &renewed.to_string(), "--only"]));
    assert!(!succeeds(&["trust", &pin.to_string()]));
    assert_eq!(servers.read().unwrap(), [renewed]);
}

/// Runs the binary in `home` with `--data data`, and types `typed`. Returns its output, as an error
/// if it fails.
fn run_air_gapped(home: &Path, arguments: &str, typed: &str) -> Result<String, String> {
    fs::write(home.join("typed"), typed).unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_strongroom-signer"))
        .args(arguments.split(' '))
        .args(["--data", "data"])
        .current_dir(home)
        .stdin(fs::File::open(home.join("typed")).unwrap())
        .output()
        .unwrap();
    if output.status.success() { Ok(output_text(&output)) } else { Err(output_text(&output)) }
}

/// An air-gapped signer reads requests from removable media and writes its responses back. A
/// missing input or an unwritable output must fail before the custodians type their passphrases.
#[test]
fn a_session_checks_its_media_before_custodians_unlock_the_signer() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path();
    let [first, second] = [1, 2].map(Uuid::from_u128);
    let init = format!("init oslo --simulated-air-gap --custodian {first} --custodian {second}");
    let typed = format!("random-key:{:064x}\n", 1).repeat(4);
    run_air_gapped(home, &format!("{init} --restore"), &typed).unwrap_err();
    run_air_gapped(home, &format!("{init} --out oslo.json"), &typed).unwrap();
    let enrollment: Enrollment =
        serde_json::from_slice(&fs::read(home.join("oslo.json")).unwrap()).unwrap();
    assert!(enrollment.simulated_air_gap);
    let again = run_air_gapped(home, &format!("{init} --out oslo.json"), "").unwrap();
    assert!(again.contains(&enrollment.fingerprint(None).unwrap()), "{again}");
    run_air_gapped(home, &format!("{init} --custodian {}", Uuid::from_u128(3)), "").unwrap_err();

    let missing = run_air_gapped(home, "airgap sign --in .", "").unwrap_err();
    assert!(missing.contains("SIMULATED") && missing.contains("airgap export"), "{missing}");
    fs::write(home.join(format!("log-{}.blocks", enrollment.signer)), "").unwrap();
    let unwritable = run_air_gapped(home, "airgap sign --in . --out oslo.json", "").unwrap_err();
    assert!(unwritable.contains("nothing was signed"), "{unwritable}");
}

/// A simulated air gap lets the host have a network. An attacker sets that flag in the enrollment
/// file of a real air-gapped signer, which must detect the edit.
#[test]
fn editing_the_enrollment_does_not_lift_an_air_gap() {
    let directory = tempfile::tempdir().unwrap();
    let home = directory.path();
    let data = home.join("data");
    let passphrase = new_passphrase();
    let mnemonic = SeedPhrase::from_entropy(&Secret::new(vec![7; 32])).unwrap();
    let real = Identity::create_offline(&data, "oslo", &passphrase, &mnemonic).unwrap();
    let key = format!("random-key:{:064x}", 1);
    let custodians = [1, 2].map(|number| Custodian {
        id: UserId(Uuid::from_u128(number)),
        passphrase: Secret::new(key.clone().into_bytes()),
    });
    seal_for_custodians(&data, &passphrase, &custodians).unwrap();
    run_air_gapped(home, &format!("trust {}", Digest([1; 32])), "").unwrap();

    let edited = Enrollment { simulated_air_gap: true, ..real };
    fs::write(data.join("enrollment.json"), serde_json::to_vec(&edited).unwrap()).unwrap();
    let unlock = format!("1\n{key}\n2\n{key}\n");
    for (command, typed) in [
        ("airgap sign --scan".to_owned(), format!("\n{unlock}004417\n")),
        (format!("airgap custodians --custodian {}", custodians[0].id), unlock),
    ] {
        let refused = run_air_gapped(home, &command, &typed).unwrap_err();
        assert!(refused.contains("tampered with"), "{refused}");
    }
}
