//! `strongroom policy`, as a risk officer uses it before a quorum votes.

#![expect(
    clippy::unwrap_used,
    reason = "clippy treats helpers of an integration test as product code"
)]

use std::{fs, process::Command};

const POLICY: &str = include_str!("../src/policy/file/tests/full.toml");
const EXAMPLES: &str = include_str!("../src/policy/file/tests/full.examples.toml");

/// Runs the binary. Returns its output, or else its error message.
fn run(arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(env!("CARGO_BIN_EXE_strongroom")).args(arguments).output().unwrap();
    if output.status.success() {
        return Ok(String::from_utf8(output.stdout).unwrap());
    }
    let stderr = String::from_utf8(output.stderr).unwrap();
    anyhow::bail!("{}", stderr.strip_prefix("error: ").unwrap())
}

fn directory() -> (tempfile::TempDir, String) {
    let directory = tempfile::tempdir().unwrap();
    let policy = directory.path().join("policy.toml");
    fs::write(&policy, POLICY).unwrap();
    fs::write(directory.path().join("policy.examples.toml"), EXAMPLES).unwrap();
    let policy = policy.display().to_string();
    (directory, policy)
}

#[test]
fn examples_beside_a_policy_are_run_and_failures_are_reported() {
    let (directory, policy) = directory();
    let result = run(&["policy", "test", &policy]).unwrap();
    assert!(result.contains("all met"), "{result}");
    fs::write(&policy, POLICY.replace("up_to = \"5\"", "up_to = \"4\"")).unwrap();
    let error = run(&["policy", "test", &policy]).unwrap_err().to_string();
    assert!(error.contains("examples failed"), "{error}");
    fs::remove_file(directory.path().join("policy.examples.toml")).unwrap();
    let error = run(&["policy", "test", &policy]).unwrap_err().to_string();
    assert!(error.contains("policy.examples.toml"), "{error}");
}

#[test]
fn the_policy_for_exchanges_passes_linter_and_examples() {
    let policy = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/config/exchange.toml");
    let lint = run(&["policy", "lint", policy, "--group", "auto-approvers=3", "--group", "desk=3"]);
    assert_eq!(lint.unwrap(), "no findings\n");
    let result = run(&["policy", "test", policy]).unwrap();
    assert!(result.contains("13 examples, all met"), "{result}");
}

#[test]
fn the_linter_finds_a_rule_that_never_applies() {
    let (_directory, policy) = directory();
    // The error starts with the number of findings.
    let lint = ["policy", "lint", &policy, "--group", "treasury=3", "--group", "board=3"];
    let before = run(&lint).map_or_else(
        |error| error.to_string().split(' ').next().unwrap().parse::<usize>().unwrap(),
        |_| 0,
    );
    let never = "[[rule]]\nid = \"never-applies\"\nassets = [\"litecoin/ltc\"]\ndelay = \"1h\"\n";
    fs::write(&policy, format!("{POLICY}\n{never}")).unwrap();
    let error = run(&lint).unwrap_err().to_string();
    assert_eq!(error.split(' ').next().unwrap().parse::<usize>().unwrap(), before + 1, "{error}");
}
