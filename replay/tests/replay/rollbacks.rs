//! Tests how the audit tool checks a log against a *checkpoint* (a signed size and Merkle root,
//! cosigned by independent *witnesses*) after a rollback or a change of the log's keys.
//!
//! A quorum can roll a log back to an earlier entry, which abandons the later entries. Witnesses
//! have cosigned those and never retract a cosignature, so each rollback gives the log a new name,
//! `strongroom/<log>/<number>`. A checkpoint of abandoned entries has the old name, and is refused
//! rather than reported as a fork. A checkpoint of another log proves nothing either.
//!
//! `cosigned(head, [1, 2, 3])` builds a checkpoint that the test witnesses 1, 2 and 3 have
//! cosigned.

use crate::{entries::find, log_dir::LogDir, run};
use strongroom_chains_testkit::{
    Steps as _,
    ids::ETH,
    scenario,
    witnesses::{cosigned, cosigned_for, witness_policy, witness_policy_for},
};
use strongroom_domain::{
    Bytes, Command, Digest,
    governance::{Rollback, UserChange},
    proposal::Subject,
};
use strongroom_domain_testkit::{
    builders::rollback_certificate,
    checkpoints::{log_keys, tree_head},
    names::{ANN, BEN, CAT, LOG},
};
use strongroom_eventlog::{KeyName, LogKeys, Note, WitnessPolicy, export::RawEntry};
use strongroom_replay::Fault;
use strongroom_store::SqliteLog;
use strongroom_store_testkit::{append_missing, export_bytes};

/// The abandoned history and the rolled-back one, which share a prefix.
struct RolledBack {
    dir: LogDir,
    abandoned: Vec<RawEntry>,
    continued: Vec<RawEntry>,
    /// The length of the shared prefix.
    common: usize,
}

async fn rolled_back() -> RolledBack {
    let lost = scenario::sample();
    let mut ledger = scenario::unfunded();
    let common = usize::try_from(ledger.state.head.position.get()).unwrap();
    // Rollback 1 may itself have been abandoned, so numbers can have gaps.
    let (abandoned, from) = (lost.state.head.position, ledger.state.head);
    let rollback = Rollback { log: LOG, number: 2, abandoned, from, abandons_witnessed: true };
    let rolled_back = rollback_certificate(rollback, &[ANN, BEN, CAT]);
    ledger.run(Command::RollBackLog(rolled_back));
    for n in 1..30 {
        ledger.receive(ETH, n, 5);
    }
    let dir = LogDir::new(&ledger).await;
    let abandoned = lost.entries;
    let continued = dir.pairs();
    assert_eq!(abandoned[..common], continued[..common]);
    RolledBack { dir, abandoned, continued, common }
}

/// The keys of the test log, under another name.
fn keys(origin: &str) -> LogKeys {
    let ed25519 = Digest::sha256(LOG.0.as_bytes()).0;
    LogKeys::from_seeds(&KeyName::new(origin).unwrap(), &ed25519, &[4; 32]).unwrap()
}

impl RolledBack {
    /// Runs the auditors' Python script on the log and checkpoint of the last [`Self::checked`]
    /// call.
    fn checked_by_script(&self) -> (bool, String) {
        let log = self.dir.file("checked.jsonl");
        let note = self.dir.file("checkpoint");
        crate::python::python(&[&log, std::path::Path::new("--checkpoint"), &note])
    }

    /// Runs `command` on these entries and this checkpoint.
    fn checked(
        &self,
        command: &str,
        pairs: &[RawEntry],
        note: &Note,
        policy: &WitnessPolicy,
    ) -> (i32, String) {
        let file = |name: &str, text: &[u8]| {
            let path = self.dir.file(name);
            std::fs::write(&path, text).unwrap();
            path.to_str().unwrap().to_owned()
        };
        let log = file("checked.jsonl", &export_bytes(pairs));
        let policy = file("policy", policy.to_string().as_bytes());
        let note = file("checkpoint", note.to_string().as_bytes());
        run(&[command, &log, "--checkpoint", &note, "--policy", &policy])
    }
}

#[tokio::test]
async fn a_rolled_back_log_is_valid_and_shows_its_rollback() {
    let RolledBack { dir, abandoned, continued, common } = rolled_back().await;
    let log = dir.log.to_str().unwrap();
    for command in ["verify", "chain"] {
        let (code, output) = run(&[command, log]);
        assert_eq!(code, 0, "{output}");
        for part in [
            format!("origin        strongroom/{LOG}/2"),
            format!(
                "rollback      number 2 in entry {}: the log continues from entry {common}",
                common + 1
            ),
            format!(
                "the other entries up to {} were abandoned, even if witnessed",
                abandoned.len()
            ),
        ] {
            assert!(output.contains(&part), "{part}: {output}");
        }
    }
    let (_, output) = run(&["--json", "verify", log]);
    let object: serde_json::Value = serde_json::from_str(&output).unwrap();
    assert_eq!(object["end"], "not pinned", "a machine is told, too");
    assert_eq!(object["log"]["rolled_back"][0]["position"], common + 1);
    assert_eq!(object["log"]["rolled_back"][0]["from"]["position"], common);
    // A checkpoint has the log's name at that time, and the manifest has the latest name.
    let (_, output) = run(&["as-of", &common.to_string(), log]);
    assert!(output.contains(&format!("origin        strongroom/{LOG}\n")), "{output}");
    let (_, output) = run(&["as-of", &(common + 1).to_string(), log]);
    assert!(output.contains(&format!("origin        strongroom/{LOG}/2\n")), "{output}");
    let out = dir.file("out");
    assert_eq!(run(&["export", log, "--out", out.to_str().unwrap()]).0, 0);
    let manifest = std::fs::read(out.join("manifest.json")).unwrap();
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).unwrap();
    assert_eq!(manifest["origin"], format!("strongroom/{LOG}/2"));
    assert!(crate::python::python(&[&out]).0);
    let lost = dir.file("lost.db");
    append_missing(&SqliteLog::open(&lost).unwrap(), &abandoned).await;
    let (code, output) = run(&["diff", lost.to_str().unwrap(), log]);
    assert_eq!(code, i32::from(Fault::Diverged.exit_code()), "{output}");
    assert!(output.contains("governance.log_rolled_back"), "{output}");
    assert_eq!(find(&continued, "governance.log_rolled_back"), common);
}

#[tokio::test]
async fn checkpoints_of_abandoned_entries_are_no_fork() {
    let rolled_back = rolled_back().await;
    let refused = i32::from(Fault::BadCheckpoint.exit_code());
    let first = witness_policy();
    let second = log_keys(LOG, 2);
    for command in ["verify", "chain"] {
        // Checkpoints of the shared prefix remain valid.
        for size in [1, rolled_back.common] {
            let note = cosigned(tree_head(&rolled_back.abandoned[..size]), [1, 2, 3]);
            let (code, output) =
                rolled_back.checked(command, &rolled_back.continued, &note, &first);
            assert_eq!(code, 0, "{output}");
        }
        for size in [rolled_back.common + 1, rolled_back.abandoned.len()] {
            let note = cosigned(tree_head(&rolled_back.abandoned[..size]), [1, 2, 3]);
            let (code, output) =
                rolled_back.checked(command, &rolled_back.continued, &note, &first);
            assert_eq!(code, refused, "{output}");
            assert!(output.contains(", before rollback 2 in entry"), "{output}");
            let (is_accepted, output) = rolled_back.checked_by_script();
            assert!(!is_accepted && output.contains("what it saw was given up"), "{output}");
            let (code, output) = rolled_back.checked(
                command,
                &rolled_back.continued[..=rolled_back.common],
                &note,
                &first,
            );
            assert_eq!(code, refused, "{output}");
        }
        let note = cosigned_for(&second, tree_head(&rolled_back.continued), [1, 2, 3]);
        let (code, output) = rolled_back.checked(
            command,
            &rolled_back.continued,
            &note,
            &witness_policy_for(&second),
        );
        assert_eq!(code, 0, "{output}");
        // The abandoned history is reported as such, and a rolled back log as truncated.
        let note = cosigned_for(
            &second,
            tree_head(&rolled_back.continued[..rolled_back.common + 3]),
            [1, 2, 3],
        );
        let (code, output) = rolled_back.checked(
            command,
            &rolled_back.abandoned,
            &note,
            &witness_policy_for(&second),
        );
        assert_eq!(code, refused, "{output}");
        assert!(output.contains("this log has no such rollback"), "{output}");
        let (code, output) = rolled_back.checked(
            command,
            &rolled_back.continued[..rolled_back.common],
            &note,
            &witness_policy_for(&second),
        );
        assert_eq!(code, i32::from(Fault::Truncated.exit_code()), "{output}");
        // A fork after the rollback is reported as a fork.
        let mut other = rolled_back.continued.clone();
        other.swap_remove(rolled_back.common + 1);
        let note = cosigned_for(&second, tree_head(&other[..rolled_back.common + 3]), [1, 2, 3]);
        let (code, output) = rolled_back.checked(
            command,
            &rolled_back.continued,
            &note,
            &witness_policy_for(&second),
        );
        assert_eq!(code, i32::from(Fault::Forked.exit_code()), "{output}");
    }
}

#[tokio::test]
async fn a_checkpoint_of_another_log_is_refused_and_no_fork() {
    let dir = LogDir::sample().await;
    let pairs = dir.pairs();
    // Nothing was rolled back here. The struct is used only for its methods.
    let rolled_back =
        RolledBack { dir, abandoned: pairs.clone(), continued: pairs.clone(), common: 0 };
    let refused = i32::from(Fault::BadCheckpoint.exit_code());
    for (origin, says) in [
        ("strongroom/01a2048e-282a-76e5-89e5-5118db58f112", "use a checkpoint of this log"),
        ("elsewhere.example/log", "is not a log's name"),
    ] {
        let log = keys(origin);
        for size in [1, 8, pairs.len() - 1] {
            // Another log also has other entries, so this tree lacks the first one.
            let note = cosigned_for(&log, tree_head(&pairs[1..=size]), [1, 2, 3]);
            for command in ["verify", "chain"] {
                let (code, output) =
                    rolled_back.checked(command, &pairs, &note, &witness_policy_for(&log));
                assert_eq!(code, refused, "{output}");
                assert!(output.contains(says), "{says}: {output}");
                let (is_accepted, output) = rolled_back.checked_by_script();
                assert!(!is_accepted && output.contains("it says nothing of this log"), "{output}");
            }
        }
    }
}

#[tokio::test]
async fn replaced_keys_sign_for_no_later_entry() {
    let mut ledger = scenario::genesis_only();
    let origin = KeyName::new(&format!("strongroom/{LOG}/1")).unwrap();
    let new_keys = LogKeys::from_seeds(&origin, &[0xa1; 32], &[0xa2; 32]).unwrap();
    let verifier = new_keys.verifier();
    let [log_key, log_key_ml_dsa_44] = verifier.keys().map(|key| Bytes(key.bytes().to_vec()));
    let change = UserChange::ChangeLogKeys { log_key, log_key_ml_dsa_44 };
    ledger.pass_proposal(Subject::Users(change));
    let dir = LogDir::new(&ledger).await;
    let pairs = dir.pairs();
    let before = find(&pairs, "governance.users_changed");
    let renewed = RolledBack { dir, abandoned: Vec::new(), continued: Vec::new(), common: before };
    let check = |keys: &LogKeys, size: usize| {
        let note = cosigned_for(keys, tree_head(&pairs[..size]), [1, 2, 3]);
        let (code, output) = renewed.checked("verify", &pairs, &note, &witness_policy_for(keys));
        assert_eq!(renewed.checked_by_script().0, code == 0, "{output}");
        code
    };
    let old_keys = log_keys(LOG, 0);
    assert_eq!(check(&old_keys, before), 0);
    assert_eq!(check(&old_keys, before + 1), i32::from(Fault::BadCheckpoint.exit_code()));
    assert_eq!(check(&new_keys, before + 1), 0);
}
