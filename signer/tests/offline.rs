//! Tests that `strongroom-signer multisig restore`, which restores a key from a typed mnemonic,
//! leaves no trace of the mnemonic on the terminal. The pseudo-terminal comes from util-linux's
//! `script`.

#![expect(clippy::unwrap_used, reason = "a test's helpers fail like the test itself")]

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    os::unix::fs::PermissionsExt,
    process::{Command, Stdio},
};

/// A BIP 39 test vector.
const MNEMONIC: &str =
    "legal winner thank year wave sausage worth useful legal winner thank yellow";
/// The escape sequence that switches to the terminal's alternate screen.
const ENTER_ALTERNATE_SCREEN: &str = "\x1b[?1049h";
/// Clears the screen and the scrollback, then leaves the alternate screen.
const WIPE_ALTERNATE_SCREEN: &str = "\x1b[2J\x1b[3J\x1b[?1049l";

/// Runs the command with `redirection` appended, and types `words` at the prompt. Returns
/// everything written to the terminal.
fn restore(words: &str, redirection: &str) -> String {
    let home = tempfile::tempdir().unwrap();
    let passphrase = home.path().join("passphrase");
    fs::write(&passphrase, "long and never used elsewhere").unwrap();
    fs::set_permissions(&passphrase, fs::Permissions::from_mode(0o600)).unwrap();
    let program = env!("CARGO_BIN_EXE_strongroom-signer");
    let line = format!(
        "'{program}' multisig restore --data key --passphrase-file passphrase{redirection}"
    );
    let mut terminal = Command::new("script")
        .args(["-qec", &line, "/dev/null"])
        .current_dir(home.path())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut keyboard = terminal.stdin.take().unwrap();
    let mut screen = BufReader::new(terminal.stdout.take().unwrap());
    let mut shown = String::new();
    while !shown.contains("Type the words") && screen.read_line(&mut shown).unwrap() > 0 {}
    // The write may fail if the command has already refused to run and exited.
    let _ = writeln!(keyboard, "{words}");
    screen.read_to_string(&mut shown).unwrap();
    terminal.wait().unwrap();
    shown
}

#[test]
fn a_typed_mnemonic_is_wiped_from_the_terminal() {
    let mistyped = MNEMONIC.replace("yellow", "yelow");
    for (words, result) in [(MNEMONIC, "fingerprint "), (mistyped.as_str(), "word 12 is not")] {
        let shown = restore(words, "");
        let (before, rest) = shown.split_once(ENTER_ALTERNATE_SCREEN).unwrap();
        let (wiped, after) = rest.split_once(WIPE_ALTERNATE_SCREEN).unwrap();
        assert!(wiped.contains(words), "{shown:?}");
        assert!(!before.contains("sausage") && !after.contains("sausage"), "{shown:?}");
        assert!(after.contains(result), "{shown:?}");
    }
}

#[test]
fn the_mnemonic_prompt_is_refused_if_the_output_is_redirected() {
    let shown = restore(MNEMONIC, " | cat");
    assert!(shown.contains("don't redirect the output"), "{shown:?}");
}
