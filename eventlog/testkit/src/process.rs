//! Subprocess helper for the tests of command-line tools that read a log.

use std::process::Command;

/// Runs a binary to completion. Returns its exit code, and its stdout followed by its stderr.
pub fn run_binary(path: &str, arguments: &[&str]) -> (i32, String) {
    let done = Command::new(path).args(arguments).output().unwrap();
    (done.status.code().unwrap(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
}
