//! `strongroom ledger` on files: copies, backups, what is refused. PostgreSQL and running servers
//! are in the workspace's `tests`.

use std::fs;
use std::path::Path;

use serde_json::Value;
use strongroom_store::{Position, Record, SqliteAudit};

use crate::house::{House, say};

fn text(path: &Path) -> String {
    path.to_str().unwrap().to_owned()
}

fn entries(log: &Path) -> Vec<Record> {
    SqliteAudit::open_read_only(log).unwrap().read_from(Position::FIRST, 1000).unwrap()
}

fn export(log: &Path, to: &Path) {
    SqliteAudit::open_read_only(log).unwrap().export(fs::File::create(to).unwrap()).unwrap();
}

fn copy(from: &Path, to: &Path) -> Result<Value, String> {
    say(&["ledger", "copy", "--from", &text(from), "--to", &text(to)])
        .map_err(|error| error.to_string())
}

/// A second run adds nothing.
#[test]
fn a_copy_has_the_same_entries_byte_for_byte() {
    let house = House::new();
    let from = house.path("data/log.db");
    let to = house.path("copy.db");
    let originals = entries(&from);
    let copied = copy(&from, &to).unwrap();
    assert_eq!(copied["copied"], originals.len());
    assert_eq!(copied["head"]["position"], originals.len());
    assert_eq!(entries(&to), originals);
    assert_eq!(copy(&from, &to).unwrap()["copied"], 0);
}

/// A target with other entries is refused.
#[test]
fn an_interrupted_copy_is_continued() {
    let house = House::new();
    let from = house.path("data/log.db");
    let to = house.path("copy.db");
    // The first ten entries, as an interrupted copy leaves them. In an export, each has two lines.
    let whole = house.path("whole.jsonl");
    let part = house.path("data/part.jsonl");
    export(&from, &whole);
    let lines: Vec<_> = fs::read_to_string(&whole).unwrap().lines().map(str::to_owned).collect();
    fs::write(&part, lines[..20].join("\n") + "\n").unwrap();
    let recover = |log: &Path, from: &Path| {
        let data = text(&house.path("data"));
        let log = text(log);
        let from = text(from);
        say(&["ledger", "recover", "--data", &data, "--log", &log, "--from", &from])
            .map_err(|error| error.to_string())
    };
    assert_eq!(recover(&to, &part).unwrap()["recovered"], 10);
    assert_eq!(copy(&from, &to).unwrap()["copied"], lines.len() / 2 - 10);
    // A target that is ahead of the source isn't shortened.
    let shorter = house.path("shorter.db");
    recover(&shorter, &part).unwrap();
    let refused = copy(&shorter, &to).unwrap_err();
    assert!(refused.contains("nothing to copy"), "{refused}");
    assert_eq!(entries(&to), entries(&from));
}

#[test]
fn a_damaged_source_is_refused_before_a_target_is_made() {
    let house = House::new();
    let from = house.path("data/log.db");
    let to = house.path("copy.db");
    let (damaged, out) = (house.path("damaged.db"), house.path("damaged.jsonl"));
    copy(&from, &damaged).unwrap();
    let db = rusqlite::Connection::open(&damaged).unwrap();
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
    let refused = copy(&damaged, &to).unwrap_err();
    assert!(refused.contains("the source") && refused.contains('5'), "{refused}");
    assert!(!to.exists(), "nothing half done");
    // An altered copy of a signer is refused, too, and nothing of it is used.
    export(&from, &out);
    let lines = fs::read_to_string(&out).unwrap();
    fs::write(&out, lines.replacen("test-house", "best-house", 1)).unwrap();
    let data = text(&house.path("data"));
    let log = text(&to);
    let refused =
        say(&["ledger", "recover", "--data", &data, "--log", &log, "--from", &text(&out)]);
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("the payload of entry 1 has root"), "{refused}");
    assert!(entries(&to).is_empty());
}

#[test]
fn a_log_is_exported_unchanged_to_a_new_file() {
    let house = House::new();
    let log = house.path("data/log.db");
    let expected = house.path("expected.jsonl");
    export(&log, &expected);
    let to = house.path("log.jsonl");
    let run = || say(&["ledger", "export", "--from", &text(&log), "--to", &text(&to)]);
    assert_eq!(run().unwrap()["entries"], entries(&log).len());
    assert_eq!(fs::read(&to).unwrap(), fs::read(&expected).unwrap());
    assert!(run().unwrap_err().to_string().contains("File exists"));
}

#[tokio::test]
async fn a_running_servers_log_can_be_backed_up_but_not_changed() {
    let house = House::new();
    let server = house.serve().await;
    let data = text(&house.path("data"));
    let saved = text(&house.path("saved.db"));
    let run = |arguments: Vec<String>| async {
        let arguments = move || say(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
        tokio::task::spawn_blocking(arguments).await.unwrap()
    };
    let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let backup = format!("ledger backup --data {data} --to {saved}");
    let head = run(words(&backup)).await.unwrap()["head"].take();
    assert_eq!(head["position"], entries(Path::new(&saved)).len());
    let again = run(words(&backup)).await.unwrap_err().to_string();
    assert!(again.contains("is there already"), "{again}");
    for line in [
        format!("ledger recover --data {data} --from {saved}"),
        format!("ledger copy --from {saved} --to {data}/log.db"),
    ] {
        let refused = run(words(&line)).await.unwrap_err().to_string();
        assert!(refused.contains("another process"), "{line}: {refused}");
    }
    let restore = format!("ledger restore --from {saved} --data {data}");
    let refused = run(words(&restore)).await.unwrap_err().to_string();
    assert!(refused.contains("is there already"), "{refused}");
    server.stop().await;
    for name in ["log.db", "log.db-wal", "log.db-shm"] {
        let _ = fs::remove_file(house.path("data").join(name));
    }
    assert_eq!(run(words(&restore)).await.unwrap()["head"], head);
    assert_eq!(entries(&house.path("data/log.db")), entries(Path::new(&saved)));
}

/// A location with a password counts as bad.
#[test]
fn a_bad_location_is_refused_before_anything_is_read() {
    let house = House::new();
    let log = text(&house.path("data/log.db"));
    let data = text(&house.path("data"));
    let refuse = |place: &str| {
        let copied = say(&["ledger", "copy", "--from", &log, "--to", place]);
        let from = text(&house.path("none.jsonl"));
        let recover = ["ledger", "recover", "--data", &data, "--log", place, "--from", &from];
        [copied, say(&recover)].map(|done| done.unwrap_err().to_string())
    };
    for refused in refuse("postgres://ledger:hunter2@db/ledger") {
        assert!(refused.contains("password") && !refused.contains("hunter2"), "{refused}");
    }
    for other in ["mysql://db/ledger", "postgres://", "kurrentdb://"] {
        let [copied, recovered] = refuse(other);
        assert_eq!(copied, recovered);
    }
}
