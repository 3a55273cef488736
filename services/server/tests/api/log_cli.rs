//! `strongroom-server log`, `backup` and `restore` on files, and what they refuse. Tests with
//! PostgreSQL and running servers are in the workspace's `tests`.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use strongroom_domain::Head;
use strongroom_domain_testkit::ledger::encode_entry;
use strongroom_store::{Append, LogLocation, Position, Record, SqliteAudit, StoreOptions};
use strongroom_store_testkit::BlockingAudit as _;

use crate::home::{ServerHome, admin, write_private};

fn text(path: &Path) -> String {
    path.to_str().unwrap().to_owned()
}

fn entries(log: &Path) -> Vec<Record> {
    SqliteAudit::open_read_only(log).unwrap().read_from(Position::FIRST, 1000).unwrap()
}

fn export(log: &Path, to: &Path) {
    SqliteAudit::open_read_only(log).unwrap().export(fs::File::create(to).unwrap()).unwrap();
}

fn copy(from: &Path, to: &Path) -> anyhow::Result<Value> {
    admin(&["log", "migrate", "--from", &text(from), "--to", &text(to)])
}

/// Runs `log recover` with a file, for a server whose log is at `location`.
fn recover(home: &ServerHome, location: &str, from: &Path) -> anyhow::Result<Value> {
    let config = text(&home.write_config(&format!("[log_store]\nlocation = {location:?}\n")));
    admin(&["log", "recover", "--config", &config, "--from", &text(from)])
}

/// A second run adds nothing.
#[test]
fn a_copy_has_the_same_entries_byte_for_byte() {
    let home = ServerHome::new();
    let from = home.path("data/log.db");
    let to = home.path("copy.db");
    let originals = entries(&from);
    let copied = copy(&from, &to).unwrap();
    assert_eq!(copied["copied"], originals.len());
    assert_eq!(copied["head"]["position"], originals.len());
    assert_eq!(entries(&to), originals);
    assert_eq!(copy(&from, &to).unwrap()["copied"], 0);
}

/// Also checks that a target with more entries than the source is refused.
#[test]
fn an_interrupted_copy_is_continued() {
    let home = ServerHome::new();
    let from = home.path("data/log.db");
    let to = home.path("copy.db");
    // The first ten entries, as an interrupted copy leaves them. In an export, each has two lines.
    let whole = home.path("whole.jsonl");
    let part = home.path("data/part.jsonl");
    export(&from, &whole);
    let lines: Vec<_> = fs::read_to_string(&whole).unwrap().lines().map(str::to_owned).collect();
    fs::write(&part, lines[..20].join("\n") + "\n").unwrap();
    assert_eq!(recover(&home, &text(&to), &part).unwrap()["recovered"], 10);
    assert_eq!(copy(&from, &to).unwrap()["copied"], lines.len() / 2 - 10);
    // A target that is ahead of the source isn't shortened.
    let shorter = home.path("shorter.db");
    recover(&home, &text(&shorter), &part).unwrap();
    let refused = copy(&shorter, &to).unwrap_err().to_string();
    assert!(refused.contains("nothing to copy"), "{refused}");
    assert_eq!(entries(&to), entries(&from));
}

#[test]
fn a_corrupt_source_is_refused_before_a_target_is_made() {
    let home = ServerHome::new();
    let from = home.path("data/log.db");
    let to = home.path("copy.db");
    let (corrupt, out) = (home.path("corrupt.db"), home.path("corrupt.jsonl"));
    copy(&from, &corrupt).unwrap();
    let db = rusqlite::Connection::open(&corrupt).unwrap();
    // The file's owner can remove the triggers.
    let triggers: Vec<String> = db
        .prepare("SELECT name FROM sqlite_schema WHERE type = 'trigger'")
        .unwrap()
        .query_map([], |row| row.get(0))
        .unwrap()
        .map(Result::unwrap)
        .collect();
    for trigger in triggers {
        db.execute_batch(&format!("DROP TRIGGER {trigger}")).unwrap();
    }
    let changed = "UPDATE entries SET payload = CAST('{}' AS BLOB) WHERE position = 5";
    assert_eq!(db.execute(changed, []).unwrap(), 1);
    drop(db);
    let refused = copy(&corrupt, &to).unwrap_err().to_string();
    assert!(refused.contains("the source") && refused.contains('5'), "{refused}");
    assert!(!to.exists(), "nothing half done");
    // An altered export, such as a signer's copy of the log, is refused too. Nothing of it is used.
    export(&from, &out);
    let lines = fs::read_to_string(&out).unwrap();
    fs::write(&out, lines.replacen("test-house", "best-house", 1)).unwrap();
    let refused = recover(&home, &text(&to), &out).unwrap_err().to_string();
    assert!(refused.contains("the payload of entry 1 has root"), "{refused}");
    assert!(entries(&to).is_empty());
}

#[test]
fn a_log_is_exported_unchanged_to_a_new_file() {
    let home = ServerHome::new();
    let log = home.path("data/log.db");
    let expected = home.path("expected.jsonl");
    export(&log, &expected);
    let to = home.path("log.jsonl");
    let run = || admin(&["log", "export", "--config", &home.server_config(), "--out", &text(&to)]);
    assert_eq!(run().unwrap()["entries"], entries(&log).len());
    assert_eq!(fs::read(&to).unwrap(), fs::read(&expected).unwrap());
    assert!(run().unwrap_err().to_string().contains("File exists"));
}

/// Runs a command with the server's configuration.
fn run(home: &ServerHome, words: &[&str]) -> anyhow::Result<Value> {
    let config = text(&home.path("strongroom.toml"));
    admin(&[words, &["--config", &config]].concat())
}

#[tokio::test]
async fn an_entry_that_breaks_a_rule_is_neither_recovered_nor_restored() {
    let home = ServerHome::new();
    home.serve().await.stop().await;
    let backup = text(&home.path("backup"));
    run(&home, &["backup", "--out", &backup]).unwrap();
    let genuine = entries(&home.path("data/log.db"));
    // A second genesis entry, with valid hashes.
    let last = genuine.last().unwrap();
    let head = Head { position: last.entry.position, leaf: last.leaf() };
    let forged = encode_entry(head, last.entry.time, "worker", genuine[0].payload.clone());
    let copy = home.path("backup/log.db");
    let log = LogLocation::Sqlite(copy.clone()).open(&StoreOptions::default()).await.unwrap();
    log.append(Append { entries: vec![forged], idempotency: None }).await.unwrap();
    drop(log);
    let file = home.path("log.jsonl");
    export(&copy, &file);

    for words in [&["log", "recover", "--from", &text(&file)][..], &["restore", &backup]] {
        let refused = run(&home, words).unwrap_err().to_string();
        assert!(refused.contains("breaks a rule"), "{words:?}: {refused}");
        assert_eq!(entries(&home.path("data/log.db")), genuine);
    }
    home.serve().await.stop().await;
}

#[tokio::test]
async fn a_lost_server_is_restored_from_its_growing_backup() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let directory = text(&home.path("backup"));
    let first = run(&home, &["backup", "--out", &directory]).unwrap();
    assert_eq!(first["added"], first["head"]["position"]);
    assert!(home.path("data/last-backup").exists());
    let token = home.token("ian");
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    let opened = server.post(&token, "/accounts", "key", &body).await;
    assert!(opened.status < 300, "{opened:?}");
    let second = run(&home, &["backup", "--out", &directory]).unwrap();
    let position = |report: &Value| report["head"]["position"].as_u64().unwrap();
    assert!(position(&second) > position(&first));
    assert_eq!(second["added"], position(&second) - position(&first));
    let saved = entries(&home.path("backup/log.db"));
    assert_eq!(saved, entries(&home.path("data/log.db"))[..saved.len()]);
    server.stop().await;

    fs::remove_dir_all(home.path("data")).unwrap();
    fs::remove_file(home.path("strongroom.toml")).unwrap();
    let restored = run(&home, &["restore", &directory]).unwrap();
    assert_eq!(restored["head"], second["head"]);
    assert!(restored["state"].as_str().unwrap().contains("work again"), "{restored}");
    assert_eq!(entries(&home.path("data/log.db")), saved);
    // The token and the stored response are back, too.
    let server = home.serve().await;
    assert_eq!(server.post(&token, "/accounts", "key", &body).await.body, opened.body);
    server.stop().await;
}

#[tokio::test]
async fn backups_and_restores_overwrite_nothing() {
    let home = ServerHome::new();
    let server = home.serve().await;
    let directory = text(&home.path("backup"));
    fs::copy(home.path("passphrase"), home.path("data/passphrase")).unwrap();
    run(&home, &["backup", "--out", &directory]).unwrap();
    assert!(!home.path("backup/passphrase").exists());
    let refused =
        run(&home, &["backup", "--out", &text(&home.path("data"))]).unwrap_err().to_string();
    assert!(refused.contains("is the server's data directory"), "{refused}");
    for words in [["restore", directory.as_str()], ["log", "recover"]] {
        let refused = run(&home, &words).unwrap_err().to_string();
        assert!(refused.contains("another process"), "{words:?}: {refused}");
    }
    let body = json!({ "asset": "litecoin-regtest/ltc" });
    server.post(&home.token("ian"), "/accounts", "key", &body).await;
    server.stop().await;

    let whole = entries(&home.path("data/log.db"));
    let restored = run(&home, &["restore", &directory]).unwrap();
    assert_eq!(restored["state"], "kept as it was");
    assert_eq!(entries(&home.path("data/log.db")), whole);
    fs::write(home.path("backup/seal"), "another server's").unwrap();
    let refused = run(&home, &["backup", "--out", &directory]).unwrap_err().to_string();
    assert!(refused.contains("keys of another server"), "{refused}");
}

#[test]
fn a_backup_gets_new_keys_and_never_loses_them() {
    let home = ServerHome::new();
    home.write_config("");
    let standby = home.twin();
    let directory = text(&home.path("backup"));
    run(&home, &["backup", "--out", &directory]).unwrap();
    run(&home, &["keys", "rotate"]).unwrap();
    run(&home, &["backup", "--out", &directory]).unwrap();
    let refused = run(&standby, &["backup", "--out", &directory]).unwrap_err().to_string();
    assert!(refused.contains("that this server lacks"), "{refused}");
    for name in ["log-key.sealed", "log-key-ml-dsa-44.sealed", "server-key.sealed"] {
        let file = |directory: &str| fs::read(home.path(directory).join(name)).unwrap();
        assert_eq!(file("backup"), file("data"));
    }
}

#[test]
fn a_standby_imports_new_keys_and_never_loses_them() {
    let home = ServerHome::new();
    home.write_config("");
    let standby = home.twin();
    let import = |to: &ServerHome, from: &ServerHome| {
        let report = run(to, &["keys", "import", &text(&from.path("data"))]);
        report.map(|report| report["imported"] == true)
    };
    fs::remove_dir_all(standby.path("data")).unwrap();
    assert!(import(&standby, &home).unwrap());
    assert!(!import(&standby, &home).unwrap());
    run(&home, &["keys", "rotate"]).unwrap();
    let refused = import(&home, &standby).unwrap_err().to_string();
    assert!(refused.contains("that the source lacks"), "{refused}");
    assert!(import(&standby, &home).unwrap());
    assert!(!import(&home, &standby).unwrap());
    fs::write(home.path("data/server-key.sealed"), "corrupt").unwrap();
    import(&standby, &home).unwrap_err();
    assert!(import(&home, &standby).unwrap(), "the standby has kept its good copy");
}

#[test]
fn only_the_new_passphrase_opens_resealed_keys() {
    let home = ServerHome::new();
    home.write_config("");
    let earlier = text(&home.path("earlier"));
    run(&home, &["backup", "--out", &earlier]).unwrap();
    let passphrase = home.path("passphrase.new");
    write_private(&passphrase, "a passphrase that the attacker has never seen");
    // The second run simulates a retry after a crash.
    for _ in 0..2 {
        run(&home, &["keys", "reseal", "--new-passphrase-file", &text(&passphrase)]).unwrap();
    }
    run(&home, &["keys", "rotate"]).unwrap_err();
    fs::rename(passphrase, home.path("passphrase")).unwrap();
    run(&home, &["keys", "rotate"]).unwrap();
    let refused = run(&home, &["backup", "--out", &earlier]).unwrap_err().to_string();
    assert!(refused.contains("another passphrase"), "{refused}");
}

/// A location that contains a password is invalid.
#[test]
fn a_bad_location_is_refused_before_anything_is_read() {
    let home = ServerHome::new();
    let log = text(&home.path("data/log.db"));
    let refuse = |place: &str| {
        admin(&["log", "migrate", "--from", &log, "--to", place]).unwrap_err().to_string()
    };
    let refused = refuse("postgres://ledger:hunter2@db/ledger");
    assert!(refused.contains("password") && !refused.contains("hunter2"), "{refused}");
    for other in ["mysql://db/ledger", "postgres://", "kurrentdb://"] {
        let recovered = recover(&home, other, &home.path("none.jsonl")).unwrap_err().to_string();
        let copied = refuse(other);
        let reason = copied.trim_start_matches("can't open the log: ");
        assert!(recovered.contains(reason), "{recovered} lacks {reason}");
    }
}
