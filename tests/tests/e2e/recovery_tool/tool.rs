//! Runs `strongroom-recover`, and the independent `tools/verify/recover_keys.py`.
//!
//! Both rebuild a key from backups of its MPC shares. Each backup has secret *shards* (Shamir
//! parts, written as mnemonics) and a *sheet* with the public data needed to use them.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use curve25519_dalek::{EdwardsPoint, Scalar};
use serde_json::Value;
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::Binaries;
use strongroom_sandbox::installed::repository_file;
use strongroom_sandbox::journey::text;

use super::{COUNT, backups::Backups, family::Family};

/// The offline host.
pub(super) struct Tool {
    pub(super) binaries: Binaries,
    pub(super) family: Family,
    /// The working directory, with the chain data and the output.
    pub(super) directory: PathBuf,
    /// The address that receives all funds.
    pub(super) to: String,
}

impl Tool {
    /// Returns the wallet's addresses by path, for which one sheet is enough.
    pub(super) fn addresses(&self, backups: &Backups) -> BTreeMap<String, String> {
        let mut command = self.binaries.recover();
        command.arg("addresses");
        pairs(&succeeded(&run(command, &backups.sheets()[..1], &[])))
    }

    /// Runs `keys` or `sweep`, and returns the file that it wrote.
    pub(super) fn recover(&self, backups: &Backups) -> Value {
        self.recover_with(backups, &[])
    }

    /// Like [`Self::recover`], with more lines of input after the shards.
    pub(super) fn recover_with(&self, backups: &Backups, lines: &[String]) -> Value {
        let (output, file) = self.attempt(&backups.sheets(), &[&backups.shards(), lines].concat());
        let printed = succeeded(&output);
        let file: Value = serde_json::from_str(&file.unwrap()).unwrap();
        for key in file["keys"].as_array().into_iter().flatten() {
            assert!(!printed.contains(&text(key, "private_key")), "it printed a key");
        }
        file
    }

    fn attempt(&self, sheets: &[PathBuf], shards: &[String]) -> (Output, Option<String>) {
        let mut command = self.binaries.recover();
        if self.family.is_swept() {
            command.args(["sweep", "--chain-data", "chain.json", "--to", &self.to]);
            // The Solana simulator's payees are random bytes.
            command.arg("--allow-off-curve");
        } else {
            command.arg("keys");
        }
        let out = tempfile::tempdir().unwrap();
        let path = out.path().join("out.json");
        command.arg("--out").arg(&path).current_dir(&self.directory);
        let output = run(command, sheets, shards);
        let is_empty = out.path().read_dir().unwrap().next().is_none();
        (output, (!is_empty).then(|| std::fs::read_to_string(path).unwrap()))
    }

    /// Checks that each mistake gives its documented error, and no key from either program.
    pub(super) fn rejects_mistakes(&self, old: &Backups, new: &Backups) {
        let rejects = |sheets: &[PathBuf], shards: &[String], error: &str| {
            let (output, file) = self.attempt(sheets, shards);
            let printed = String::from_utf8_lossy(&output.stderr);
            assert!(printed.contains(error), "expected `{error}` in: {printed}");
            assert_eq!((output.status.code(), file), (Some(1), None), "{error}");
            let output = run(python(), sheets, shards);
            assert!(output.stderr.starts_with(b"error: ") && output.stdout.is_empty(), "{error}");
        };
        let (sheets, shards) = (new.sheets(), new.shards());
        rejects(&sheets, &shards[..3], "only 1 of 2 shards");
        rejects(&sheets[..1], &shards[..2], "too few shares");

        // The third signer has a backup in both epochs.
        let mixed_shards = [&shards[..2], &old.shards()[2..]].concat();
        let mixed_sheets = [new.0[0].sheet(), old.0[1].sheet()];
        rejects(&mixed_sheets, &mixed_shards, "different epochs");
        rejects(&sheets, &mixed_shards, "doesn't belong to this backup");

        // The line starts with the shard's number, so word 7 has the index 7.
        let mut words: Vec<_> = shards[3].split(' ').collect();
        words[7] = if words[7] == "able" { "cable" } else { "able" };
        let mistyped = [&shards[..3], &[words.join(" ")]].concat();
        rejects(&sheets, &mistyped, "only word 7 is wrong");
    }

    /// Checks that the script derives the key of every listed address, from either epoch.
    pub(super) fn agrees_with_python(
        &self,
        old: &Backups,
        new: &Backups,
        addresses: &BTreeMap<String, String>,
    ) {
        let [from_old, mut keys] = [old, new]
            .map(|backups| pairs(&succeeded(&run(python(), &backups.sheets(), &backups.shards()))));
        assert_eq!(keys.remove("root").unwrap(), from_old["root"], "old shards never expire");
        assert!(keys.keys().eq(addresses.keys()), "the script covers other paths");
        if self.family.is_swept() {
            // The tool exports no Ed25519 keys, but only one scalar controls each address.
            for (path, key) in &keys {
                let key = hex::decode(key).unwrap().try_into().unwrap();
                let point = EdwardsPoint::mul_base(&Scalar::from_canonical_bytes(key).unwrap());
                let address =
                    strongroom_chains::address_of(self.family.network(), &point.compress().0);
                assert_eq!(address.unwrap().as_str(), addresses[path], "{path}");
            }
        } else {
            let exported = self.recover(new);
            let exported = exported["keys"].as_array().unwrap();
            assert_eq!(exported.len(), keys.len());
            for entry in exported {
                let path = text(entry, "path");
                assert_eq!(text(entry, "private_key"), keys[&path], "{path}");
                assert_eq!(text(entry, "address"), addresses[&path], "{path}");
            }
        }
    }
}

fn python() -> Command {
    let mut command = Command::new("python3");
    // Without site packages, so that the script can only use the standard library.
    command.args(["-I", "-S"]).arg(repository_file("tools/verify/recover_keys.py"));
    command
}

/// Runs a command with these `--sheet` options, and the shards on standard input.
fn run(mut command: Command, sheets: &[PathBuf], shards: &[String]) -> Output {
    for sheet in sheets {
        command.arg("--sheet").arg(sheet);
    }
    command.args(["--count", COUNT]);
    // The pipe is filled first, because the command may exit without reading it.
    let (input, mut pipe) = std::io::pipe().unwrap();
    for shard in shards {
        writeln!(pipe, "{shard}").unwrap();
    }
    drop(pipe);
    command.stdin(Stdio::from(input)).output().unwrap()
}

/// Asserts that a command succeeded, and returns its standard output.
#[track_caller]
pub(super) fn succeeded(output: &Output) -> String {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// Parses lines of two words each.
fn pairs(lines: &str) -> BTreeMap<String, String> {
    let pairs = lines.lines().map(|line| line.split_once(' ').unwrap());
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}
