//! The man pages and shell completions of real binaries. Cargo builds a package's binary for a test
//! run only if the package has an integration test, so this test must stay here.

#![allow(
    clippy::unwrap_used,
    reason = "clippy takes helpers of an integration test for product code"
)]

use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// Returns the path of a workspace binary. `cargo test` builds them all into one directory.
fn built(binary: &str) -> PathBuf {
    Path::new(env!("CARGO_BIN_EXE_manual")).with_file_name(binary)
}

#[test]
fn packages_get_man_pages_and_completions() {
    let share = tempfile::tempdir().unwrap();
    for binary in ["strongroom", "strongroom-signer"] {
        let mut manual = Command::new(built("manual"));
        assert!(
            manual.arg(built(binary)).arg("--out").arg(share.path()).status().unwrap().success()
        );
    }
    let page =
        |name: &str| std::fs::read_to_string(share.path().join("man/man1").join(name)).unwrap();
    assert!(page("strongroom_freeze_create.1").contains("everything"));
    assert!(page("strongroom-signer.1").contains("verify\\-address"));
    assert_ne!(page("strongroom_signer.1"), page("strongroom-signer.1"));

    let complete = |line: &str| {
        let name = line.split(' ').next().unwrap();
        let script = format!(
            "source bash-completion/completions/{name}; COMP_WORDS=({line}); COMP_CWORD=$((${{#COMP_WORDS[@]}} - 1)); \
             $(complete -p {name} | sed 's/.*-F //; s/ .*//') {name} \"${{COMP_WORDS[-1]}}\" \"${{COMP_WORDS[-2]}}\"; echo \"${{COMPREPLY[@]}}\""
        );
        let output = Command::new("bash").args(["-c", &script]).current_dir(share.path()).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    assert_eq!(complete("strongroom transaction spe"), "speed-up\n");
    assert_eq!(complete("strongroom user set-roles anna --role obs"), "observer\n");
    assert_eq!(complete("strongroom-signer share backup --thr"), "--threshold\n");
}
