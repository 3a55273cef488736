//! Loads the seed corpus in `tests/fuzz/seeds`: sample inputs for each decoder, in files named
//! `<decoder>-…`.
//!
//! Seeds that need a protocol run are generated here. The others were recorded from running
//! signers, except that libwally 1.5.6 converted `psbt-signed-…` to `psbt-version-2-…`.

use std::path::PathBuf;

use crate::decoders;

/// The size in bytes from which a message isn't also stored as a seed of the `round` decoder.
const LONG: usize = 16 * 1024;

fn directory() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../tests/fuzz/seeds")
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

/// Whether the decoder must accept this seed. The exceptions are inputs that once broke a decoder
/// (`-finding-`) and messages from other sessions (`-other-`).
pub(crate) fn is_valid(file: &str) -> bool {
    !file.contains("-finding-") && !file.contains("-other-")
}

/// Set `STRONGROOM_NEW_SEEDS=1` to also write the generated seeds to the corpus.
#[test]
fn generated_seeds_are_accepted() {
    let write = std::env::var_os("STRONGROOM_NEW_SEEDS").is_some();
    let keep = |name: String, bytes: &[u8]| {
        if write {
            std::fs::write(directory().join(name), bytes).unwrap();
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
    keep("snapshot-0".to_owned(), &decoders::snapshot_seed());
    keep("halt-0".to_owned(), &decoders::halt_seed());
    keep("envelope-0".to_owned(), &[1]);
    keep("mnemonic-0".to_owned(), &[0]);
    keep(
        "mnemonic-1".to_owned(),
        b"legal winner thank year wave sausage worth useful legal winner thank yellow",
    );
}
