//! Tests that the audit tool's `verify` command detects altered, missing, repeated and reordered
//! log entries, and reports each with its own `Fault` and exit code.
//!
//! Each entry contains the hash of its predecessor, so tampering breaks the hash chain. Nothing
//! follows the last entry, so a truncated or replaced tail is undetectable unless the auditor has
//! previously noted its hash (*pinned the head*).

use crate::{
    entries::{find, head, read, rechained, reworded},
    log_dir::LogDir,
    run,
};
use std::io::Cursor;
use strongroom_chains_testkit::scenario;
use strongroom_domain_testkit::TestLedger;
use strongroom_eventlog::{export::RawEntry, leaf_hash};
use strongroom_replay::{Expected, Fault, LogSource, Verifier, verify};
use strongroom_store_testkit::export_bytes;

fn code(fault: Fault) -> i32 {
    fault.exit_code().into()
}

#[tokio::test]
async fn a_complete_log_has_no_fault_as_a_file_or_as_an_export() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let (code, output) = run(&["verify", dir.log.to_str().unwrap()]);
    assert_eq!(code, 0, "{output}");
    assert!(output.contains("OK every entry"), "{output}");
    assert!(output.contains("ethereum-dev/eth  debits"), "{output}");
    let (code, output) = dir.verify_pinned(&pairs);
    assert_eq!(code, 0, "{output}");
    let head = head(&pairs);
    assert!(output.contains(&format!("head          {}:{}", head.position, head.leaf)), "{output}");
}

#[tokio::test]
async fn a_log_is_verified_while_a_server_writes_it() {
    let dir = LogDir::new(&TestLedger::empty()).await;
    let writer = dir.update(&scenario::sample()).await;
    let (code, output) = run(&["verify", dir.log.to_str().unwrap(), "--json"]);
    assert_eq!(code, 0, "{output}");
    assert!(output.contains(r#""verdict":"ok""#), "{output}");
    drop(writer);
}

/// Verifies the rest of an export in-process, because spawning the binary for every case would be
/// too slow.
fn fault(before: &Verifier, rest: Vec<u8>) -> Option<Fault> {
    let mut source = LogSource::reader(Box::new(Cursor::new(rest)));
    verify(&mut source, &mut before.clone()).err().map(|finding| finding.fault)
}

/// Changes each byte of the file in turn.
#[tokio::test]
#[ignore = "exhaustive"]
async fn every_changed_byte_is_noticed() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let genesis = Some(leaf_hash(&pairs[0].entry));
    let head = Some(head(&pairs));
    let expected = Expected { genesis, head, seen: None };
    let mut before = Verifier::new(expected);
    assert_eq!(fault(&before, export_bytes(&pairs)), None);
    let mut counts = std::collections::BTreeMap::new();
    let mut bits = [1_u8, 0x20, 0x80].into_iter().cycle();
    for (number, pair) in pairs.iter().enumerate() {
        // Verifies only the changed entry and the following ones.
        let rest = export_bytes(&pairs[number..]);
        let length = pair.entry.len() + pair.payload.len() + 2;
        for place in 0..length {
            let mut changed = rest.clone();
            changed[place] ^= bits.next().unwrap();
            // The next entry's hash shows that this one was altered, so it isn't reported as
            // malformed. But the last entry has no successor, and a changed line break hides the
            // successor.
            let can_be_malformed =
                number + 1 == pairs.len() || rest[place] == b'\n' || changed[place] == b'\n';
            let reported = fault(&before, changed)
                .unwrap_or_else(|| panic!("byte {place} of entry {number} was changed unnoticed"));
            *counts.entry(reported.name()).or_insert(0) += 1;
            assert!(
                can_be_malformed || reported != Fault::Malformed,
                "byte {place} of entry {number}"
            );
        }
        before.extend(&pair.entry, &pair.payload).unwrap();
    }
    assert!(counts.contains_key(Fault::Altered.name()), "{counts:?}");
    assert!(counts.contains_key(Fault::Malformed.name()), "{counts:?}");
    // Events are only interpreted if the hashes match.
    for fault in [Fault::Violation, Fault::UnknownVersion, Fault::Unbalanced] {
        assert!(!counts.contains_key(fault.name()), "{counts:?}");
    }
}

/// An entry with unknown names was either written by a newer version or altered. The next entry has
/// the hash of the original, which distinguishes the two.
#[tokio::test]
async fn only_the_next_entry_confirms_an_unknown_version() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let index = find(&pairs, "deposit.seen");
    for (from, to) in [
        ("deposit.seen", "deposit.teen"),
        ("see_deposit", "sea-deposit"),
        ("\"amount\"", "\"amounts\""),
    ] {
        let mut changed = pairs.clone();
        changed[index] = reworded(&pairs[index], from, to);
        let (exit_code, output) = dir.verify_unpinned(&changed);
        assert_eq!(exit_code, code(Fault::Altered), "{output}");
        let position = index + 1;
        assert!(output.contains(&format!("entry {position} has leaf")), "{output}");
        assert!(output.contains("it was changed"), "{output}");
        // Without a next entry, the two cases are indistinguishable.
        let (exit_code, output) = dir.verify_unpinned(&changed[..=index]);
        assert!(
            [Fault::UnknownVersion, Fault::Malformed].map(code).contains(&exit_code),
            "{output}"
        );
    }
}

/// An attacker with the server's file can drop its triggers.
#[tokio::test]
async fn changes_to_the_servers_file_are_noticed() {
    let dir = LogDir::sample().await;
    let moved = "UPDATE entries SET position = position + 1000000 WHERE position > 20;
                 UPDATE entries SET position = position - 999999 WHERE position > 1000000;";
    let swapped = "CREATE TEMP TABLE two AS SELECT * FROM entries WHERE position IN (20, 21);
                   UPDATE entries SET (entry, payload) =
                     (SELECT entry, payload FROM two WHERE two.position = 41 - entries.position)
                   WHERE position IN (20, 21);";
    let changes = [
        (
            "UPDATE entries SET entry = CAST(replace(CAST(entry AS TEXT),
             '\"actor\":\"worker\"', '\"actor\":\"walker\"') AS BLOB) WHERE position = 20",
            Fault::Altered,
        ),
        (
            "UPDATE entries SET payload = CAST(payload || ' ' AS BLOB) WHERE position = 20",
            Fault::Altered,
        ),
        ("UPDATE entries SET entry = x'7b7d' WHERE position = 20", Fault::Altered),
        (
            "UPDATE entries SET entry = x'7b7d' WHERE position = (SELECT position FROM head)",
            Fault::Altered,
        ),
        ("DELETE FROM entries WHERE position = 20", Fault::Missing),
        ("DELETE FROM entries WHERE position = (SELECT position FROM head)", Fault::Truncated),
        ("UPDATE head SET position = position - 1", Fault::Repeated),
        ("UPDATE head SET leaf = zeroblob(32)", Fault::Altered),
        (moved, Fault::OutOfOrder),
        (swapped, Fault::OutOfOrder),
    ];
    for (sql, expected) in changes {
        let copy = dir.file("copy.db");
        std::fs::copy(&dir.log, &copy).unwrap();
        let db = rusqlite::Connection::open(&copy).unwrap();
        db.execute_batch("DROP TRIGGER entries_stay; DROP TRIGGER entries_remain;").unwrap();
        db.execute_batch(sql).unwrap();
        drop(db);
        let (exit_code, output) = run(&["verify", copy.to_str().unwrap()]);
        assert_eq!(exit_code, code(expected), "{sql}: {output}");
    }
}

#[tokio::test]
async fn a_dropped_entry_is_missing() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    for gone in [0, 1, pairs.len() / 2, pairs.len() - 2] {
        let mut fewer = pairs.clone();
        fewer.remove(gone);
        let (exit_code, output) = dir.verify_pinned(&fewer);
        assert_eq!(exit_code, code(Fault::Missing), "{output}");
        assert!(output.contains(&format!("entry {} is missing", gone + 1)), "{output}");
    }
}

#[tokio::test]
async fn a_doubled_entry_is_repeated() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    for (from, to) in [(0, 1), (10, 11), (10, pairs.len()), (pairs.len() - 1, pairs.len())] {
        let mut more = pairs.clone();
        more.insert(to, pairs[from].clone());
        let (exit_code, output) = dir.verify_pinned(&more);
        assert_eq!(exit_code, code(Fault::Repeated), "{output}");
    }
}

#[tokio::test]
async fn swapped_entries_are_out_of_order() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    for (first, other) in [(0, 1), (10, 11), (5, pairs.len() - 1)] {
        let mut swapped = pairs.clone();
        swapped.swap(first, other);
        let (exit_code, output) = dir.verify_pinned(&swapped);
        assert_eq!(exit_code, code(Fault::OutOfOrder), "{output}");
        let expected_error = format!("found entry {} where entry {} belongs", other + 1, first + 1);
        assert!(output.contains(&expected_error), "{output}");
    }
}

/// Drops, repeats and swaps every entry in turn, and truncates the log at every position.
#[tokio::test]
#[ignore = "exhaustive"]
async fn every_dropped_repeated_and_swapped_entry_is_located() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let genesis = Some(leaf_hash(&pairs[0].entry));
    let pinned = Some(head(&pairs));
    let before = Verifier::new(Expected { genesis, head: pinned, seen: None });
    let judged = |pairs: &[RawEntry]| fault(&before, export_bytes(pairs));
    assert_eq!(judged(&pairs), None);
    let last = pairs.len() - 1;
    for at in 0..pairs.len() {
        let mut fewer = pairs.clone();
        fewer.remove(at);
        let cut = if at == last { Fault::Truncated } else { Fault::Missing };
        assert_eq!(judged(&fewer), Some(cut), "without entry {}", at + 1);
        let mut more = pairs.clone();
        more.insert(at, pairs[at].clone());
        assert_eq!(judged(&more), Some(Fault::Repeated), "with entry {} twice", at + 1);
        assert_eq!(judged(&pairs[..at]), Some(Fault::Truncated), "cut to {at}");
        if at < last {
            let mut swapped = pairs.clone();
            swapped.swap(at, at + 1);
            assert_eq!(judged(&swapped), Some(Fault::OutOfOrder), "entries {} swapped", at + 1);
        }
    }
}

#[tokio::test]
async fn a_log_that_was_cut_off_is_truncated() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let (exit_code, output) = dir.verify_pinned(&pairs[..pairs.len() - 1]);
    assert_eq!(exit_code, code(Fault::Truncated), "{output}");
    assert!(output.contains(&format!("the log ends at entry {}", pairs.len() - 1)), "{output}");
    let file = dir.file("cut.jsonl");
    let whole = export_bytes(&pairs);
    for gone in [1, 2, 300, whole.len() / 2] {
        std::fs::write(&file, &whole[..whole.len() - gone]).unwrap();
        let (exit_code, output) = run(&["verify", file.to_str().unwrap()]);
        assert_eq!(exit_code, code(Fault::Truncated), "{gone} bytes: {output}");
    }
    std::fs::write(&file, "").unwrap();
    assert_eq!(run(&["verify", file.to_str().unwrap()]).0, code(Fault::Truncated));
}

/// A log can't prove that it is complete. That is what `--expect-head` and checkpoints are for.
#[tokio::test]
async fn a_truncation_between_entries_needs_a_pinned_head() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let (exit_code, output) = dir.verify_unpinned(&pairs[..pairs.len() - 1]);
    assert_eq!(exit_code, 0, "{output}");
    assert!(output.contains("NOTE without --expect-head"), "{output}");
}

#[tokio::test]
async fn another_log_has_another_genesis() {
    let dir = LogDir::sample().await;
    let pairs = scenario::rewritten_sample().entries;
    let (exit_code, output) = dir.verify_pinned(&pairs);
    assert_eq!(exit_code, code(Fault::OtherGenesis), "{output}");
    assert_eq!(dir.verify_unpinned(&pairs).0, 0, "it is whole in itself");
}

/// An approval commits to the entry that opened its proposal, and thereby to all earlier entries.
#[tokio::test]
async fn approvals_are_invalid_in_a_log_with_another_beginning() {
    let dir = LogDir::sample().await;
    let mut pairs = dir.pairs();
    let entry = String::from_utf8(pairs[0].entry.clone()).unwrap();
    pairs[0].entry = entry.replace("\"actor\":\"worker\"", "\"actor\":\"walker\"").into_bytes();
    let (exit_code, output) = dir.verify_unpinned(&rechained(&pairs));
    assert_eq!(exit_code, code(Fault::BadSignature), "{output}");
    assert!(output.contains("approval_signature"), "{output}");
}

#[tokio::test]
async fn a_rewritten_end_is_not_the_pinned_head() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let mut other = pairs.clone();
    let last = other.len() - 1;
    let entry = String::from_utf8(other[last].entry.clone()).unwrap();
    other[last].entry = entry.replace("\"actor\":\"worker\"", "\"actor\":\"walker\"").into_bytes();
    let (exit_code, output) = dir.verify_pinned(&other);
    assert_eq!(exit_code, code(Fault::OtherHead), "{output}");
    assert_eq!(dir.verify_unpinned(&other).0, 0, "nothing in the log itself tells");
}

#[tokio::test]
async fn other_files_are_unreadable_or_malformed() {
    let dir = LogDir::sample().await;
    let missing = dir.file("nothing.db");
    assert_eq!(run(&["verify", missing.to_str().unwrap()]).0, code(Fault::Unreadable));
    let text = dir.file("notes.txt");
    std::fs::write(&text, "not a log\nat all\n").unwrap();
    assert_eq!(run(&["verify", text.to_str().unwrap()]).0, code(Fault::Malformed));
    let other = dir.file("other.db");
    rusqlite::Connection::open(&other).unwrap().execute_batch("CREATE TABLE t (a)").unwrap();
    assert_eq!(run(&["verify", other.to_str().unwrap()]).0, code(Fault::Unreadable));
    assert_eq!(run(&["verify"]).0, 2);
    assert_eq!(run(&["verify", "log", "--genesis", "abc"]).0, 2);
}

#[test]
fn every_fault_has_its_own_exit_code_in_the_help_and_manual() {
    let codes: std::collections::BTreeSet<_> =
        Fault::ALL.iter().map(|fault| fault.exit_code()).collect();
    assert_eq!(codes.len(), Fault::ALL.len());
    assert!(!codes.contains(&0) && !codes.contains(&1) && !codes.contains(&2));
    let (_, help) = run(&["--help"]);
    let manual = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/security/replay.md");
    let manual = std::fs::read_to_string(manual).unwrap();
    for fault in Fault::ALL.iter().copied() {
        assert!(help.contains(fault.meaning()), "{help}");
        let row = format!("| {} | `{}` |", fault.exit_code(), fault.name());
        assert!(manual.contains(&row), "docs/security/replay.md lacks: {row}");
    }
}

#[tokio::test]
async fn an_export_of_an_export_is_the_same() {
    let dir = LogDir::sample().await;
    let pairs: Vec<RawEntry> = read(&export_bytes(&dir.pairs()));
    assert_eq!(export_bytes(&pairs), export_bytes(&dir.pairs()));
}
