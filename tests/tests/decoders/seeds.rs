//! Loads the seed corpus in `tests/fuzz/seeds`: sample inputs for each decoder, in files named
//! `<decoder>-…`.
//!
//! Seeds that need a protocol run or a golden file are generated here. `docs/internals/fuzzing.md`
//! lists the sources of the others.

use std::{collections::BTreeMap, path::PathBuf};

use serde_json::Value;
use strongroom_testkit::golden::{Golden, is_regenerating};

use crate::decoders;

/// The size in bytes from which a message isn't also stored as a seed of the `round` decoder.
const LONG: usize = 16 * 1024;

fn directory() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("fuzz/seeds")
}

/// Returns the file name and contents of each seed of a fuzz target, sorted by name.
pub(crate) fn seeds_of(name: &str) -> Vec<(String, Vec<u8>)> {
    let mut seeds: Vec<_> = std::fs::read_dir(directory())
        .unwrap()
        .map(|entry| entry.unwrap())
        .map(|entry| (entry.file_name().into_string().unwrap(), entry.path()))
        .filter(|(file, _)| file.strip_prefix(name).is_some_and(|rest| rest.starts_with('-')))
        .map(|(file, path)| (file, std::fs::read(path).unwrap()))
        .collect();
    seeds.sort();
    seeds
}

/// Whether this seed once broke its decoder.
pub(crate) fn is_finding(file: &str) -> bool {
    file.contains("-finding-")
}

/// Whether the decoder must accept this seed. The exceptions are findings and messages from other
/// sessions (`-other-`).
pub(crate) fn is_valid(file: &str) -> bool {
    !is_finding(file) && !file.contains("-other-")
}

/// Returns the seeds of `approval` by name. From the domain's golden logs come a proposal of each
/// kind, after the commands that it may refer to, and each command that has a signed message.
fn approval_seeds() -> BTreeMap<String, String> {
    const CONTEXT: &str = "change_label freeze halt_key quarantine_signer record_halt suspend_user";
    const SIGNED: &str = "initialize reach_signer read_list record_halt record_offline_session \
        record_screening record_subject set_client_status";
    let kind = |value: &Value| value.as_object().and_then(|fields| fields.keys().next().cloned());
    let is_in =
        |list: &str, command: &Value| list.split(' ').any(|name| command.get(name).is_some());
    let path = directory().join("../../../domain/tests/golden/logs-protocol-version-1.txt");
    let mut seeds = BTreeMap::new();
    // For each entry of the current log, its line of context, which may be empty.
    let mut context = Vec::new();
    for line in std::fs::read_to_string(path).unwrap().lines() {
        let fields: Vec<_> = line.splitn(3, ' ').collect();
        context.truncate(fields[0].parse::<usize>().unwrap() - 1);
        let payload: Vec<Value> = serde_json::from_str(fields[2]).unwrap();
        let (command, events) = payload.split_first().unwrap();
        if is_in(SIGNED, command) {
            seeds.entry(kind(command).unwrap()).or_insert_with(|| format!("{command}\n"));
        }
        for event in events.iter().filter(|event| event[1] == "proposal.opened") {
            let subject = &event[2]["subject"];
            let name = kind(&subject["users"]).or_else(|| kind(subject)).unwrap();
            let seed = format!("{}{}\n", context.concat(), event[2]);
            // The longest one has the most optional fields.
            let longest = seeds.entry(format!("proposal-{name}")).or_default();
            if seed.len() > longest.len() {
                *longest = seed;
            }
        }
        context.push(if is_in(CONTEXT, command) { format!("{command}\n") } else { String::new() });
    }
    seeds
}

/// Whether a seed is missing or refused. Most are random, so a mere difference doesn't count.
fn is_stale(file: &str, generated: &[u8]) -> bool {
    let Ok(stored) = std::fs::read(directory().join(file)) else { return true };
    let (target, _) = file.split_once('-').unwrap();
    stored != generated && is_valid(file) && !decoders::decoder(target)(&stored)
}

/// Under `make regenerate`, also replaces the stale seeds in the corpus.
#[test]
#[ignore = "exhaustive"]
fn golden_generated_seeds_are_accepted() {
    let keep = |name: String, bytes: &[u8]| {
        if is_regenerating() && is_stale(&name, bytes) {
            Golden::new(directory().join(name)).record(|| bytes);
        }
    };
    let mut ecdsa_messages = 0;
    for (number, kind) in (0_u8..).zip(decoders::ROUNDS) {
        let message = decoders::message_of_round(kind);
        // A `round` seed starts with the kind of message and a mode: 0 replaces the message, 1
        // patches its bytes, and 2 changes one of its fields.
        keep(format!("round-{number:02}"), &[number, 1]);
        if message.len() < LONG {
            keep(format!("round-other-{number:02}"), &[&[number, 0], message.as_slice()].concat());
        }
        // The last signing message is decoded by the server, so `dkls` doesn't cover it.
        if kind.name.starts_with("ecdsa") && kind.name != "ecdsa signing 3" {
            assert!(decoders::decoder("dkls")(&message), "{}", kind.name);
            keep(format!("round-other-field-{number}"), &[number, 2, 3, 1, 0, 0, 0, 0, 0]);
            // One long message of each kind is enough.
            if number != 23 {
                keep(format!("dkls-{number:02}"), &message);
            }
            ecdsa_messages += 1;
        }
    }
    assert_eq!(ecdsa_messages, 10);
    let private_message = decoders::seal_private_message();
    assert!(decoders::decoder("private_message")(&private_message));
    keep("private_message-0".to_owned(), &private_message);
    for (number, bytes) in decoders::public_packages().iter().enumerate() {
        assert!(decoders::decoder("package")(bytes));
        keep(format!("package-{number}"), bytes);
    }
    for (number, bytes) in decoders::frost_seeds().iter().enumerate() {
        assert!(decoders::decoder("frost")(bytes));
        keep(format!("frost-{number}"), bytes);
    }
    for (number, bytes) in decoders::code_seeds().iter().enumerate() {
        assert!(decoders::decoder("codes")(bytes));
        keep(format!("codes-{number}"), bytes);
    }
    if is_regenerating() {
        for (name, seed) in approval_seeds() {
            Golden::new(directory().join(format!("approval-{name}"))).record(|| seed);
        }
    }
    keep("passkey-0".to_owned(), &decoders::passkey_seed());
    keep("snapshot-0".to_owned(), &decoders::snapshot_seed());
    keep("halt-0".to_owned(), &decoders::halt_seed());
    keep("envelope-0".to_owned(), &[1]);
    keep("mnemonic-0".to_owned(), &[0]);
    keep(
        "mnemonic-1".to_owned(),
        b"legal winner thank year wave sausage worth useful legal winner thank yellow",
    );
}
