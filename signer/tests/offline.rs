//! Tests `strongroom-signer offline restore` in a terminal (`script` of util-linux).

#![expect(clippy::unwrap_used, reason = "a test's helpers fail like the test itself")]

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    os::unix::fs::PermissionsExt,
    process::{Command, Stdio},
};

/// A test vector of BIP 39.
const MNEMONIC: &str =
    "legal winner thank year wave sausage worth useful legal winner thank yellow";
const OPEN_SECOND_SCREEN: &str = "\x1b[?1049h";
const WIPE_SECOND_SCREEN: &str = "\x1b[2J\x1b[3J\x1b[?1049l";

/// Types the words when the program asks for them. Returns everything that the terminal got.
fn restore(words: &str, redirection: &str) -> String {
    let home = tempfile::tempdir().unwrap();
    let passphrase = home.path().join("passphrase");
    fs::write(&passphrase, "long and never used elsewhere").unwrap();
    fs::set_permissions(&passphrase, fs::Permissions::from_mode(0o600)).unwrap();
    let program = env!("CARGO_BIN_EXE_strongroom-signer");
    let line =
        format!("'{program}' offline restore --data key --passphrase-file passphrase{redirection}");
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
    // The program has ended if it refused.
    let _ = writeln!(keyboard, "{words}");
    screen.read_to_string(&mut shown).unwrap();
    terminal.wait().unwrap();
    shown
}

#[test]
fn typed_words_are_wiped_from_the_terminal() {
    let mistyped = MNEMONIC.replace("yellow", "yelow");
    for (words, result) in [(MNEMONIC, "fingerprint "), (mistyped.as_str(), "word 12 is not")] {
        let shown = restore(words, "");
        let (before, rest) = shown.split_once(OPEN_SECOND_SCREEN).unwrap();
        let (wiped, after) = rest.split_once(WIPE_SECOND_SCREEN).unwrap();
        assert!(wiped.contains(words), "{shown:?}");
        assert!(!before.contains("sausage") && !after.contains("sausage"), "{shown:?}");
        assert!(after.contains(result), "{shown:?}");
    }
}

#[test]
fn words_are_not_asked_for_if_the_output_is_redirected() {
    let shown = restore(MNEMONIC, " | cat");
    assert!(shown.contains("don't redirect the output"), "{shown:?}");
}
