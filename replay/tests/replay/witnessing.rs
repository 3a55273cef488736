//! Tests the audit tool's use of checkpoints, witnesses and receipts.
//!
//! A log that was truncated, rolled back or rewritten is internally valid. Only a *checkpoint*, the
//! signed size and Merkle root of the true log, exposes it. Independent *witnesses* cosign
//! checkpoints, and never cosign two histories. A *receipt* proves that one entry is included in a
//! checkpoint.
//!
//! `cosigned(head, [1, 2, 3])` builds a checkpoint that those test witnesses have cosigned. The
//! test policy requires three of four.

use crate::{
    entries::find,
    log_dir::LogDir,
    proofs::{files, path, request, signed},
    run,
};
use std::path::Path;
use strongroom_chains_testkit::{
    Steps as _,
    ids::ETH,
    scenario,
    witnesses::{cosigned, witness_key, witness_policy},
};
use strongroom_domain_testkit::checkpoints::tree_head;
use strongroom_eventlog::{AddCheckpoint, Note, Receipt, TreeHead, export::RawEntry, leaf_hash};
use strongroom_replay::{Fault, Witness, read_policy, read_receipt, serve};
use strongroom_secrets::hd::check_words;
use strongroom_store_testkit::export_bytes;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

fn code(fault: Fault) -> i32 {
    fault.exit_code().into()
}

fn verified(source: &Path, directory: &Path, note: &Note) -> (i32, String) {
    let (checkpoint, policy) = files(directory, note);
    let source = source.to_str().unwrap();
    let checkpoint = checkpoint.to_str().unwrap();
    run(&["verify", source, "--checkpoint", checkpoint, "--policy", policy.to_str().unwrap()])
}

#[tokio::test]
async fn a_log_matches_its_checkpoints() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    for size in [1, 2, 30, pairs.len()] {
        let note = cosigned(tree_head(&pairs[..size]), [1, 2, 4]);
        let (exit_code, output) = verified(&dir.log, dir.path(), &note);
        assert_eq!(exit_code, 0, "{output}");
        assert!(!output.contains("NOTE"), "{output}");
        assert!(output.contains(&format!("tree          {}:", pairs.len())), "{output}");
    }
}

#[tokio::test]
async fn a_truncated_or_rolled_back_log_falls_short_of_the_checkpoint() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let note = cosigned(tree_head(&pairs), [1, 2, 3]);
    let file = dir.file("cut.jsonl");
    for left in 1..pairs.len() {
        std::fs::write(&file, export_bytes(&pairs[..left])).unwrap();
        let (exit_code, output) = verified(&file, dir.path(), &note);
        assert_eq!(exit_code, code(Fault::Truncated), "{output}");
    }
    // A copy of the server's file from before its last appends is internally valid.
    let mut ledger = scenario::unfunded();
    let dir = LogDir::new(&ledger).await;
    let backup = dir.file("backup.db");
    let db = rusqlite::Connection::open(&dir.log).unwrap();
    db.execute("VACUUM INTO ?1", [backup.to_str().unwrap()]).unwrap();
    drop(db);
    ledger.see_deposit(ETH, 1, 5).unwrap();
    dir.update(&ledger).await;
    let note = cosigned(tree_head(&ledger.entries), [2, 3, 4]);
    assert_eq!(verified(&dir.log, dir.path(), &note).0, 0);
    assert_eq!(run(&["verify", backup.to_str().unwrap()]).0, 0, "nothing in it tells");
    let (exit_code, output) = verified(&backup, dir.path(), &note);
    assert_eq!(exit_code, code(Fault::Truncated), "{output}");
    assert!(output.contains("it was truncated or rolled back"), "{output}");
}

#[tokio::test]
async fn a_rewritten_log_is_reported_as_a_fork() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let other = scenario::rewritten_sample().entries;
    let file = dir.file("rewritten.jsonl");
    std::fs::write(&file, export_bytes(&other)).unwrap();
    assert_eq!(run(&["verify", file.to_str().unwrap()]).0, 0, "it is lawful in itself");
    for size in [1, 17, pairs.len()] {
        let note = cosigned(tree_head(&pairs[..size]), [1, 2, 3]);
        let (exit_code, output) = verified(&file, dir.path(), &note);
        assert_eq!(exit_code, code(Fault::Forked), "{output}");
    }
    // The fork is also detected if only the last entry differs.
    let mut last = pairs.clone();
    let entry = String::from_utf8(last.pop().unwrap().entry).unwrap();
    let entry = entry.replace("\"actor\":\"worker\"", "\"actor\":\"walker\"").into_bytes();
    last.push(RawEntry { entry, payload: pairs.last().unwrap().payload.clone() });
    std::fs::write(&file, export_bytes(&last)).unwrap();
    let (exit_code, output) = verified(&file, dir.path(), &cosigned(tree_head(&pairs), [1, 2, 3]));
    assert_eq!(exit_code, code(Fault::Forked), "{output}");
    let (_, policy) = files(dir.path(), &cosigned(tree_head(&pairs), [1, 2, 3]));
    let checkpoint = dir.file("checkpoint");
    let checkpoint = checkpoint.to_str().unwrap();
    let policy = policy.to_str().unwrap();
    let arguments = ["--checkpoint", checkpoint, "--policy", policy];
    let file = file.to_str().unwrap();
    let (exit_code, output) = run(&[["chain", file].as_slice(), &arguments].concat());
    assert_eq!(exit_code, code(Fault::Forked), "{output}");
}

#[tokio::test]
async fn checkpoints_without_enough_valid_signatures_are_refused() {
    let dir = LogDir::sample().await;
    let head = tree_head(&dir.pairs());
    let refused = |note: &Note, says: &str| {
        let (exit_code, output) = verified(&dir.log, dir.path(), note);
        assert_eq!(exit_code, code(Fault::BadCheckpoint), "{output}");
        assert!(output.contains(says), "{says}: {output}");
    };
    refused(&cosigned(head, [1, 2]), "checkpoint");
    refused(&cosigned(head, [1, 2, 2, 1]), "checkpoint");
    let whole = cosigned(head, [1, 2, 3]).to_string();
    // Line 4 is the first of the log's two signatures.
    let stripped: String = whole
        .split_inclusive('\n')
        .enumerate()
        .filter(|(n, _)| *n != 4)
        .map(|(_, line)| line)
        .collect();
    refused(&stripped.parse().unwrap(), "both are needed");
    let bigger =
        whole.replacen(&format!("\n{}\n", head.size), &format!("\n{}\n", head.size + 1), 1);
    refused(&bigger.parse().unwrap(), "signature");
    let (checkpoint, policy) = files(dir.path(), &cosigned(head, [1, 2, 3]));
    std::fs::write(&checkpoint, "no note").unwrap();
    let arguments = ["verify", dir.log.to_str().unwrap(), "--checkpoint"];
    let rest = [checkpoint.to_str().unwrap(), "--policy", policy.to_str().unwrap()];
    let (exit_code, output) = run(&[arguments.as_slice(), &rest].concat());
    assert_eq!(exit_code, code(Fault::BadCheckpoint), "{output}");
    assert_eq!(run(&[arguments.as_slice(), &rest[..1]].concat()).0, 2, "a policy is needed");
}

#[tokio::test]
async fn the_policy_command_prints_the_governance_witnesses() {
    let dir = LogDir::sample().await;
    let (exit_code, output) = run(&["policy", dir.log.to_str().unwrap()]);
    assert_eq!(exit_code, 0, "{output}");
    assert!(output.contains("NOTE without --genesis"), "{output}");
    let text: String = output
        .lines()
        .filter(|line| !line.starts_with("NOTE"))
        .fold(String::new(), |text, line| text + line + "\n");
    assert_eq!(text, witness_policy().to_string());
}

/// Two witnesses with different histories: neither history has enough cosignatures.
#[tokio::test]
async fn a_forked_log_gets_no_majority_of_witnesses() {
    let dir = LogDir::sample().await;
    let original = dir.pairs();
    let fork = scenario::rewritten_sample().entries;
    let watch = |n: u8| {
        let directory = dir.file(&format!("witness-{n}"));
        std::fs::create_dir_all(&directory).unwrap();
        Witness::open(&directory, witness_key(n), &witness_policy()).unwrap()
    };
    let first = watch(1);
    let second = watch(2);
    let shown = |watch: &Witness, head| watch.add_checkpoint(&request(head).to_string());
    let cut = tree_head(&original[..20]);
    let other = tree_head(&fork[..20]);
    assert_eq!(shown(&first, cut).status, 200);
    assert_eq!(shown(&second, other).status, 200);
    // Neither witness accepts what the other saw, at this or a later size.
    let crossed = |watch: &Witness, head: TreeHead| {
        let request = AddCheckpoint { old: 20, proof: Vec::new(), checkpoint: signed(head) };
        watch.add_checkpoint(&request.to_string()).status
    };
    assert_eq!((crossed(&first, other), crossed(&second, cut)), (422, 422));
    assert_eq!(
        (crossed(&first, tree_head(&fork)), crossed(&second, tree_head(&original))),
        (422, 422)
    );
    assert_eq!(shown(&first, other).status, 409, "not from the beginning either");
    // The request that proves the fork is kept.
    let evidence = std::fs::read_dir(dir.file("witness-1/evidence")).unwrap().count();
    assert_eq!(evidence, 2);
    // One witness out of four isn't a majority.
    for (head, witness) in [(cut, 1), (other, 2)] {
        let (exit_code, output) = verified(&dir.log, dir.path(), &cosigned(head, [witness]));
        assert_eq!(exit_code, code(Fault::BadCheckpoint), "{output}");
    }
}

#[tokio::test]
async fn idle_connections_do_not_block_a_witness() {
    let directory = tempfile::tempdir().unwrap();
    let witness = Witness::open(directory.path(), witness_key(1), &witness_policy()).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(serve(listener, witness.into()));
    let mut sockets = Vec::new();
    // One fewer than twice the limit, so that connection 63 is the oldest to survive.
    for _ in 0..127 {
        sockets.push(TcpStream::connect(address).await.unwrap());
    }
    // An earlier connection is still open afterwards, so the newest one awaited no timeout.
    for index in [126, 63] {
        let mut socket = sockets.remove(index);
        socket.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        assert_eq!(socket.read_u8().await.unwrap(), b'H');
    }
}

/// The witness prints its last Merkle root as *check words*, which the operators of an air-gapped
/// signer compare with its screen.
#[tokio::test]
async fn a_witness_says_what_it_cosigned_last() {
    let dir = LogDir::sample().await;
    let directory = dir.file("witness");
    std::fs::create_dir_all(&directory).unwrap();
    let head = tree_head(&dir.pairs()[..20]);
    let witness = Witness::open(&directory, witness_key(1), &witness_policy()).unwrap();
    assert_eq!(witness.add_checkpoint(&request(head).to_string()).status, 200);
    let (exit_code, output) = run(&["witness", "head", "--state", directory.to_str().unwrap()]);
    assert_eq!(exit_code, 0, "{output}");
    let expected = format!("20 entries, check words: {}", check_words(&head.root.0));
    assert!(output.contains(&expected), "{output}");
    // Later the witness has seen more. Anyone with the log can still compute the check words for
    // this size.
    let (_, page) = run(&["as-of", "20", dir.log.to_str().unwrap()]);
    let expected = format!("check words   {}\n", check_words(&head.root.0));
    assert!(page.contains(&expected), "{page}");
}

pub(crate) fn receipt(pairs: &[RawEntry], index: usize, size: usize, witnesses: &[u8]) -> Receipt {
    let leaves: Vec<_> = pairs[..size].iter().map(|pair| leaf_hash(&pair.entry)).collect();
    let note = cosigned(tree_head(&pairs[..size]), witnesses.iter().copied());
    let RawEntry { entry, payload } = pairs[index].clone();
    let at = u64::try_from(index).unwrap();
    Receipt::new(entry, payload, at, path(&leaves, index), note).unwrap()
}

#[tokio::test]
async fn a_receipt_proves_its_entry_offline() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let index = find(&pairs, "transfer.confirmed");
    let file = dir.file("receipt");
    let (_, policy) = files(dir.path(), &cosigned(tree_head(&pairs), [1, 2, 3]));
    let checked = |receipt: &Receipt, json: bool| {
        std::fs::write(&file, receipt.to_string()).unwrap();
        let mut arguments =
            vec!["receipt", file.to_str().unwrap(), "--policy", policy.to_str().unwrap()];
        arguments.extend(json.then_some("--json"));
        run(&arguments)
    };
    let (exit_code, output) = checked(&receipt(&pairs, index, pairs.len(), &[2, 3, 4]), false);
    assert_eq!(exit_code, 0, "{output}");
    for part in [
        "\"confirm_transfer\": {",
        "event         transfer.confirmed of transfer-",
        "event         account.hold_posted of account-",
        "\"attempt\": 1",
        "signer/",
        "OK the entry",
    ] {
        assert!(output.contains(part), "{part}: {output}");
    }
    assert!(!output.contains("NOTE"), "{output}");
    // The first event alone.
    let whole = receipt(&pairs, index, pairs.len(), &[2, 3, 4]);
    let (exit_code, output) = checked(&whole.disclose_only(1).unwrap(), false);
    assert_eq!(exit_code, 0, "{output}");
    assert!(output.contains("event         transfer.confirmed of transfer-"), "{output}");
    assert!(output.contains("NOTE the receipt shows only this part"), "{output}");
    assert!(
        !output.contains("confirm_transfer") && !output.contains("account.hold_posted"),
        "{output}"
    );
    for (index, size) in [(0, 1), (0, 9), (7, 8), (8, 9), (index, index + 1)] {
        let (exit_code, output) = checked(&receipt(&pairs, index, size, &[1, 2, 3, 4]), true);
        assert_eq!(exit_code, 0, "{output}");
        let object: serde_json::Value = serde_json::from_str(&output).unwrap();
        assert_eq!(object["position"], index + 1);
        assert_eq!(object["cosigners"].as_array().unwrap().len(), 4);
    }
    let (exit_code, output) = checked(&receipt(&pairs, index, pairs.len(), &[2, 3]), false);
    assert_eq!(exit_code, code(Fault::BadReceipt), "{output}");
    // A file with several receipts fails if any of them does.
    for (last, expected) in [(&[1, 2, 3][..], 0), (&[2, 3], code(Fault::BadReceipt))] {
        let first = receipt(&pairs, 0, pairs.len(), &[1, 2, 3]).to_string();
        std::fs::write(&file, first + &receipt(&pairs, 7, 8, last).to_string()).unwrap();
        let (exit_code, output) =
            run(&["receipt", file.to_str().unwrap(), "--policy", policy.to_str().unwrap()]);
        assert_eq!(
            (exit_code, output.matches("OK the entry").count()),
            (expected, if expected == 0 { 2 } else { 0 })
        );
    }
}

/// Only signatures of unknown keys can be changed, because they prove nothing.
#[tokio::test]
#[ignore = "exhaustive"]
async fn every_changed_byte_of_a_receipt_is_noticed() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let text = receipt(&pairs, 12, pairs.len(), &[1, 2, 3]).to_string().into_bytes();
    let (_, policy_path) = files(dir.path(), &cosigned(tree_head(&pairs), [1, 2, 3]));
    let policy = read_policy(&policy_path).unwrap();
    let file = dir.file("receipt");
    // Samples the bytes, more sparsely within the long signatures. `eventlog/format` tests
    // signatures exhaustively.
    let before_signatures = text.len().saturating_sub(3_600);
    for place in
        (0..before_signatures).step_by(3).chain((before_signatures..text.len()).step_by(97))
    {
        let mut changed = text.clone();
        changed[place] ^= 1;
        std::fs::write(&file, &changed).unwrap();
        let refused = read_receipt(&file, &policy).unwrap_err();
        let expected = if std::str::from_utf8(&changed).is_ok() {
            Fault::BadReceipt
        } else {
            Fault::Unreadable
        };
        assert_eq!(refused.fault, expected, "byte {place}: {refused}");
    }
}
