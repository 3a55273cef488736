//! Tests that the auditors' independent Python scripts compute the same hashes as the Rust code for
//! an exported log, and detect truncation, a fork and altered files.

use crate::{entries::head, log_dir::LogDir, run};
use std::{path::Path, process::Command};
use strongroom_chains_testkit::witnesses::cosigned;
use strongroom_domain_testkit::checkpoints::tree_head;
use strongroom_store_testkit::export_bytes;

/// Runs `tools/verify/check_log.py`. Returns whether it succeeded, and its output.
pub(crate) fn python(arguments: &[&Path]) -> (bool, String) {
    script("check_log.py", arguments)
}

/// Runs a script from `tools/verify`. Returns whether it succeeded, and its output.
pub(crate) fn script(name: &str, arguments: &[&Path]) -> (bool, String) {
    let script = format!("{}/../tools/verify/{name}", env!("CARGO_MANIFEST_DIR"));
    let output = Command::new("python3").arg(script).args(arguments).output();
    let output = output.unwrap_or_else(|error| panic!("python3 must be installed: {error}"));
    let text = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(text).unwrap())
}

#[tokio::test]
async fn the_script_checks_trees_checkpoints_and_segments() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    let file = dir.file("log.jsonl");
    let out = dir.file("export");
    std::fs::write(&file, export_bytes(&pairs)).unwrap();
    let arguments = ["export", dir.log.to_str().unwrap(), "--out", out.to_str().unwrap()];
    assert_eq!(run(&[arguments.as_slice(), &["--segment", "9"]].concat()).0, 0);
    let head = head(&pairs);
    let expected = format!("ok {} {} {}\n", head.position, head.leaf, tree_head(&pairs).root);
    assert_eq!(python(&[&file]), (true, expected.clone()));
    let short = format!("ok {} {}\n", head.position, head.leaf);
    assert_eq!(script("check_export.py", &[&file]), (true, short));
    assert_eq!(python(&[&out]), (true, expected.clone()));

    let flag = Path::new("--checkpoint");
    let checkpoint = dir.file("checkpoint");
    let with = |log: &Path, size: usize| {
        std::fs::write(&checkpoint, cosigned(tree_head(&pairs[..size]), [1, 2, 3]).to_string())
            .unwrap();
        python(&[log, flag, &checkpoint])
    };
    for size in [1, 8, 9, pairs.len()] {
        assert_eq!(with(&out, size), (true, expected.clone()));
    }
    std::fs::write(&file, export_bytes(&pairs[..20])).unwrap();
    let (is_accepted, output) = with(&file, pairs.len());
    assert!(!is_accepted && output.contains("it was cut or rolled back"), "{output}");
    let note = cosigned(tree_head(&pairs[1..]), [1, 2, 3]).to_string();
    std::fs::write(&checkpoint, note).unwrap();
    let (is_accepted, output) = python(&[&out, flag, &checkpoint]);
    assert!(!is_accepted && output.contains("another history"), "{output}");

    let segment = out.join("entries-000000000010.jsonl");
    let text = std::fs::read(&segment).unwrap();
    std::fs::write(&segment, [&text[..text.len() - 1], b" \n"].concat()).unwrap();
    let (is_accepted, output) = python(&[&out]);
    assert!(!is_accepted && output.contains("payload was altered"), "{output}");
    std::fs::write(&segment, text).unwrap();
    let manifest = std::fs::read_to_string(out.join("manifest.json")).unwrap();
    let other = manifest.replacen("\"sha256\": \"", "\"sha256\": \"0", 1);
    std::fs::write(out.join("manifest.json"), other).unwrap();
    let (is_accepted, output) = python(&[&out]);
    assert!(!is_accepted && output.contains("is not the file that the manifest names"), "{output}");
}
