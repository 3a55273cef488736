//! Tests the audit tool's segmented export of an event log: a directory with one file per fixed
//! number of entries, here 10.
//!
//! Its `manifest.json` lists the hashes of all files and is written last, so a directory without
//! one is an interrupted export, which can be resumed. A change to any file is detected.

use crate::{log_dir::LogDir, run};
use std::path::{Path, PathBuf};
use strongroom_domain_testkit::names::LOG;
use strongroom_replay::Fault;
use strongroom_store_testkit::export_bytes;

fn export(dir: &LogDir, to: &str) -> PathBuf {
    let out = dir.file(to);
    let (code, output) = export_to(dir, &out);
    assert_eq!(code, 0, "{output}");
    out
}

fn export_to(dir: &LogDir, out: &Path) -> (i32, String) {
    let log = dir.log.to_str().unwrap();
    let out = out.to_str().unwrap();
    let export = ["export", log, "--out", out, "--segment", "10"];
    let tables: &[&str] = if cfg!(feature = "parquet") { &["--parquet"] } else { &[] };
    run(&[&export, tables].concat())
}

fn verify(out: &Path) -> (i32, String) {
    run(&["verify", out.to_str().unwrap()])
}

fn code(fault: Fault) -> i32 {
    fault.exit_code().into()
}

/// Returns the path of the segment that starts with entry `first`.
fn lines(out: &Path, first: usize) -> PathBuf {
    out.join(format!("entries-{first:012}.jsonl"))
}

#[tokio::test]
async fn segments_contain_the_whole_log() {
    let dir = LogDir::sample().await;
    let out = export(&dir, "export");
    let (exit_code, output) = verify(&out);
    assert_eq!(exit_code, 0, "{output}");
    let (_, direct) = run(&["verify", dir.log.to_str().unwrap()]);
    assert_eq!(output, direct);
    let mut exported = Vec::new();
    for first in (1..=dir.pairs().len()).step_by(10) {
        exported.extend(std::fs::read(lines(&out, first)).unwrap());
    }
    assert_eq!(exported, export_bytes(&dir.pairs()));
    assert_eq!(run(&["diff", dir.log.to_str().unwrap(), out.to_str().unwrap()]).0, 0);
    let manifest = std::fs::read_to_string(out.join("manifest.json")).unwrap();
    let manifest: serde_json::Value = serde_json::from_str(&manifest).unwrap();
    assert_eq!(manifest["origin"], format!("strongroom/{LOG}"));
    assert_eq!(manifest["tree"]["size"], dir.pairs().len());
    // A finished export is never overwritten.
    let (exit_code, output) = export_to(&dir, &out);
    assert_eq!(exit_code, code(Fault::Unreadable), "{output}");
}

#[tokio::test]
async fn an_interrupted_export_can_be_continued() {
    let dir = LogDir::sample().await;
    let whole = export(&dir, "whole");
    let out = export(&dir, "interrupted");
    let manifest = std::fs::read(out.join("manifest.json")).unwrap();
    // The state after a kill: no manifest, missing segments, and a partial one.
    std::fs::remove_file(out.join("manifest.json")).unwrap();
    for first in (21..=dir.pairs().len()).step_by(10) {
        std::fs::remove_file(lines(&out, first)).unwrap();
    }
    std::fs::write(out.join("entries-000000000021.jsonl.part"), "{\"pos").unwrap();
    assert_eq!(verify(&out).0, code(Fault::BadManifest), "no manifest, no export");
    let (exit_code, output) = export_to(&dir, &out);
    assert_eq!(exit_code, 0, "{output}");
    assert_eq!(std::fs::read(out.join("manifest.json")).unwrap(), manifest);
    assert_eq!(verify(&out).1, verify(&whole).1);
    // The export refuses to resume after a segment of another log.
    std::fs::remove_file(out.join("manifest.json")).unwrap();
    let mut other = std::fs::read(lines(&out, 11)).unwrap();
    other[20] ^= 1;
    std::fs::write(lines(&out, 11), other).unwrap();
    let (exit_code, output) = export_to(&dir, &out);
    assert_eq!(exit_code, code(Fault::Unreadable), "{output}");
    assert!(output.contains("the segment doesn't match the log"), "{output}");
}

#[tokio::test]
async fn changed_segments_and_manifests_are_noticed() {
    let dir = LogDir::sample().await;
    let out = export(&dir, "export");
    // Changes a file, verifies the export, and restores the file.
    let expect_fault = |path: &Path, changed: &[u8], expected: &[Fault]| {
        let before = std::fs::read(path).unwrap();
        std::fs::write(path, changed).unwrap();
        let (exit_code, output) = verify(&out);
        assert!(
            expected.iter().any(|fault| exit_code == code(*fault)),
            "{path:?} {exit_code}: {output}"
        );
        std::fs::write(path, before).unwrap();
    };
    let segment = lines(&out, 11);
    let text = std::fs::read(&segment).unwrap();
    let mut changed = text.clone();
    changed[text.len() / 2] ^= 1;
    // The fault depends on the field: a changed position looks like a missing or moved entry.
    let possible = [Fault::Altered, Fault::Missing, Fault::OutOfOrder, Fault::Repeated];
    expect_fault(&segment, &changed, &possible);
    expect_fault(&segment, &text[..text.len() - 1], &[Fault::Truncated]);
    // An entry has two lines, so the last one of ten is missing.
    let cut: Vec<u8> =
        text.split_inclusive(|byte| *byte == b'\n').take(18).flatten().copied().collect();
    expect_fault(&segment, &cut, &[Fault::Truncated]);
    let more = [text.clone(), std::fs::read(lines(&out, 21)).unwrap()].concat();
    expect_fault(&segment, &more, &[Fault::Repeated]);
    if cfg!(feature = "parquet") {
        let table = out.join("entries-000000000011.parquet");
        let mut changed = std::fs::read(&table).unwrap();
        changed[100] ^= 1;
        expect_fault(&table, &changed, &[Fault::BadManifest]);
    }
    let manifest = out.join("manifest.json");
    let text = std::fs::read_to_string(&manifest).unwrap();
    let count = dir.pairs().len();
    for (from, to) in [
        ("\"first\": 11", "\"first\": 12"),
        ("strongroom-export/1", "strongroom-export/2"),
        ("\"origin\": \"strongroom/", "\"origin\": \"strongroom/0"),
        ("entries-000000000011.jsonl", "../log.jsonl"),
        (&format!("\"size\": {count}") as &str, &format!("\"size\": {}", count + 1)),
    ] {
        assert!(text.contains(from), "{from}");
        expect_fault(&manifest, text.replace(from, to).as_bytes(), &[Fault::BadManifest]);
    }
    for field in ["root", "head", "sha256"] {
        let at = text.find(&format!("\"{field}\": \"")).unwrap() + field.len() + 5;
        let digit = if &text[at..=at] == "0" { "1" } else { "0" };
        let changed = format!("{}{digit}{}", &text[..at], &text[at + 1..]);
        expect_fault(&manifest, changed.as_bytes(), &[Fault::BadManifest]);
    }
    std::fs::remove_file(&segment).unwrap();
    let (exit_code, output) = verify(&out);
    assert_eq!(exit_code, code(Fault::Missing), "{output}");
}

#[cfg(feature = "parquet")]
#[tokio::test]
async fn parquet_files_have_a_row_for_each_event() {
    use parquet::file::reader::{FileReader as _, SerializedFileReader};
    use parquet::record::RowAccessor as _;
    use strongroom_domain_testkit::ledger::decode_entry;
    let dir = LogDir::sample().await;
    let out = export(&dir, "export");
    let pairs = dir.pairs();
    let mut rows = Vec::new();
    for first in (1..=pairs.len()).step_by(10) {
        let file = std::fs::File::open(out.join(format!("entries-{first:012}.parquet"))).unwrap();
        let reader = SerializedFileReader::new(file).unwrap();
        rows.extend(reader.get_row_iter(None).unwrap().map(Result::unwrap));
    }
    assert_eq!(rows[0].get_string(4).unwrap(), "initialize");
    let mut rows = rows.iter();
    for pair in &pairs {
        let entry = strongroom_eventlog::Entry::parse(&pair.entry).unwrap();
        let recorded = decode_entry(pair);
        for recorded_event in recorded.each() {
            let row = rows.next().unwrap();
            let numbers = [0, 1].map(|column| row.get_long(column).unwrap());
            let position = i64::try_from(entry.position.get()).unwrap();
            assert_eq!(numbers, [position, i64::try_from(recorded_event.number).unwrap()]);
            let texts = [2, 3, 5, 6, 7, 8, 9, 10].map(|column| row.get_string(column).unwrap());
            let expected = [
                entry.time.to_string(),
                entry.actor.clone(),
                recorded_event.stream.to_string(),
                recorded_event.event.kind().to_owned(),
                String::from_utf8(recorded_event.event.encode().unwrap()).unwrap(),
                entry.payload_root.to_string(),
                entry.prev.to_string(),
                recorded.head.leaf.to_string(),
            ];
            assert_eq!(texts, expected.each_ref());
        }
    }
    assert!(rows.next().is_none());
}

#[tokio::test]
async fn standard_input_is_a_source() {
    let dir = LogDir::sample().await;
    let mut program = std::process::Command::new(env!("CARGO_BIN_EXE_strongroom-replay"))
        .args(["chain", "-"])
        .stdin(std::process::Stdio::piped())
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = program.stdin.take().unwrap();
    std::io::Write::write_all(&mut input, &export_bytes(&dir.pairs())).unwrap();
    drop(input);
    let done = program.wait_with_output().unwrap();
    let output = String::from_utf8(done.stdout).unwrap();
    assert!(done.status.success(), "{output}");
    assert!(output.contains("NO RULE WAS CHECKED"), "{output}");
}
