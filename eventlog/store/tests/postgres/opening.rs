//! Tests the checks made when a PostgreSQL log is opened: durability settings, roles, passwords,
//! connection poolers, the format version and integrity.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::{Arc, Mutex};

use strongroom_store::{
    AppendLog, OpenError, PostgresAudit, PostgresLog, RawLog, ReadLog, StoreOptions,
};
use strongroom_store_testkit::append_after;
use strongroom_store_testkit::postgres::Cluster;
use strongroom_store_testkit::verify_all;

use crate::{database, open, shared};

/// Asserts that opening the log fails, and returns the error.
async fn open_error(url: &str, options: &StoreOptions) -> OpenError {
    match PostgresLog::open(url, options).await {
        Ok(_) => panic!("{url} was opened"),
        Err(error) => error,
    }
}

/// Asserts that opening fails with [`OpenError::Refused`] and a message containing `reason`.
async fn assert_refused(url: &str, reason: &str) {
    let error = open_error(url, &StoreOptions::default()).await;
    assert!(matches!(error, OpenError::Refused(_)), "{error:?}");
    assert!(error.to_string().contains(reason), "{error} does not contain: {reason}");
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn a_server_that_can_lose_a_commit_is_refused() {
    let cluster = Cluster::start();
    let url = cluster.database();
    let set_commits = format!("ALTER DATABASE {} SET synchronous_commit = ", database(&url));
    for mode in ["off", "local", "remote_write"] {
        cluster.sql("postgres", &format!("{set_commits}{mode}"));
        assert_refused(&url, &format!("synchronous_commit is {mode}")).await;
    }
    cluster.sql("postgres", &format!("{set_commits}on"));
    for setting in ["fsync", "full_page_writes"] {
        let set = |value: &str| {
            cluster.sql("postgres", &format!("ALTER SYSTEM SET {setting} = {value}"));
            cluster.sql("postgres", "SELECT pg_reload_conf()");
            while cluster.sql("postgres", &format!("SHOW {setting}")) != value {
                std::thread::sleep(std::time::Duration::from_millis(10));
            }
        };
        set("off");
        assert_refused(&url, &format!("{setting} is off")).await;
        set("on");
    }
    let latin = "CREATE DATABASE latin ENCODING 'LATIN1' TEMPLATE template0";
    cluster.sql("postgres", latin);
    assert_refused(&cluster.url("postgres", "latin"), "server_encoding is LATIN1").await;
    let log = open(&url).await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    drop(log);
    // Restarted as a standby, the server is rejected for writing but can still be audited.
    cluster.kill();
    fs::write(cluster.data().join("standby.signal"), "").unwrap();
    cluster.restart();
    let error = open_error(&url, &StoreOptions::default()).await;
    assert!(error.to_string().contains("this server is a standby"), "{error}");
    let mut audit = PostgresAudit::open_read_only(&url, &StoreOptions::default()).await.unwrap();
    assert_eq!(audit.head().await.unwrap().position.get(), 1);
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn a_least_privilege_role_can_write_the_log() {
    let cluster = Cluster::start();
    cluster.sql("postgres", "CREATE ROLE owner LOGIN CREATEROLE");
    cluster.sql("postgres", "CREATE DATABASE eventlog OWNER owner");
    // The owner, who is not a superuser, creates the roles and tables by opening the log.
    drop(open(&cluster.url("owner", "eventlog")).await);
    cluster.sql(
        "eventlog",
        "CREATE ROLE server LOGIN IN ROLE strongroom_sequencer, strongroom_reader;
         CREATE ROLE auditor LOGIN IN ROLE strongroom_reader; CREATE ROLE stranger LOGIN",
    );
    let log = open(&cluster.url("server", "eventlog")).await;
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    assert_eq!(verify_all(&log).await.unwrap(), log.head());
    drop(log);
    assert_refused(&cluster.url("auditor", "eventlog"), "permission denied").await;
    assert_refused(&cluster.url("stranger", "eventlog"), "permission denied").await;
    let refused = cluster.try_sql("server", "eventlog", "DROP TABLE strongroom_log.tail CASCADE");
    assert!(refused.unwrap_err().contains("must be owner"));
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn a_password_is_accepted_only_from_a_private_file() {
    let cluster = Cluster::start();
    cluster.sql("postgres", "CREATE ROLE server LOGIN SUPERUSER PASSWORD 'geheim'");
    let rules = cluster.data().join("pg_hba.conf");
    let trust = fs::read_to_string(&rules).unwrap();
    fs::write(&rules, format!("local all server scram-sha-256\n{trust}")).unwrap();
    cluster.sql("postgres", "SELECT pg_reload_conf()");
    let url = cluster.database().replace("postgres@", "server@");
    let directory = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str, mode| {
        let path = directory.path().join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
        StoreOptions { password_file: Some(path), ..StoreOptions::default() }
    };
    for (options, reason) in [
        (file("wrong", "falsch", 0o600), "password authentication failed"),
        (file("open", "geheim", 0o644), "mode 0644"),
    ] {
        let error = open_error(&url, &options).await;
        assert!(error.to_string().contains(reason), "{error}");
        assert!(!format!("{error} {error:?}").contains("geheim"));
    }
    assert_refused(&url.replace("server@", "server:geheim@"), "must not contain a password").await;
    let right = file("right", "geheim\n", 0o600);
    let log = PostgresLog::open(&url, &right).await.unwrap();
    log.append(append_after(log.head(), &["a"])).await.unwrap();
    let mut audit = PostgresAudit::open_read_only(&url, &right).await.unwrap();
    assert_eq!(audit.head().await.unwrap(), log.head());
}

/// Any role that can connect can take the log's advisory lock. PostgreSQL releases it on
/// disconnect, but a pooler keeps the connection open and would leave the log locked.
#[tokio::test]
#[ignore = "needs postgres"]
async fn a_pooler_is_refused_before_anything_is_locked() {
    let cluster = Cluster::start();
    let url = cluster.database();
    drop(open(&url).await);
    cluster.sql("postgres", "CREATE ROLE auditor LOGIN IN ROLE strongroom_reader");
    let directory = tempfile::tempdir().unwrap();
    let kept = start_pooler(cluster.socket(), directory.path());
    let pooled = cluster.url("auditor", database(&url));
    let pooled = pooled.replace(&escaped(cluster.socket()), &escaped(directory.path()));
    assert_refused(&pooled, "a pooler such as PgBouncer").await;
    assert_eq!(kept.lock().unwrap().len(), 1);
    drop(open(&url).await);
}

/// Starts a proxy on a Unix socket in `directory` that imitates PgBouncer with
/// `ignore_startup_parameters = options`. Returns its server connections, which it never closes.
fn start_pooler(server: &Path, directory: &Path) -> Arc<Mutex<Vec<UnixStream>>> {
    const SOCKET: &str = ".s.PGSQL.5432";
    let address = server.join(SOCKET);
    let clients = UnixListener::bind(directory.join(SOCKET)).unwrap();
    let connections = Arc::new(Mutex::new(Vec::new()));
    let kept = Arc::clone(&connections);
    std::thread::spawn(move || {
        for client in clients.incoming() {
            let mut client = client.unwrap();
            let mut startup = first_message(&mut client);
            if startup.len() == 4 {
                // Decline the client's `SSLRequest`.
                client.write_all(b"N").unwrap();
                startup = first_message(&mut client);
            }
            let server = UnixStream::connect(&address).unwrap();
            kept.lock().unwrap().push(server.try_clone().unwrap());
            (&server).write_all(&without_options(&startup)).unwrap();
            let mut responses = server.try_clone().unwrap();
            let mut responded = client.try_clone().unwrap();
            std::thread::spawn(move || std::io::copy(&mut responses, &mut responded));
            std::thread::spawn(move || std::io::copy(&mut client, &mut &server));
        }
    });
    connections
}

/// Reads a startup-phase message, which has a length prefix but no type byte, and returns its body.
fn first_message(client: &mut UnixStream) -> Vec<u8> {
    let mut length = [0; 4];
    client.read_exact(&mut length).unwrap();
    let mut message = vec![0; u32::from_be_bytes(length) as usize - 4];
    client.read_exact(&mut message).unwrap();
    message
}

/// Rebuilds a startup message without the `options` parameter. The body is the protocol version
/// followed by NUL-terminated names and values.
fn without_options(startup: &[u8]) -> Vec<u8> {
    let parameters: Vec<_> = startup[4..].split(|byte| *byte == 0).collect();
    let mut message = startup[..4].to_vec();
    for parameter in
        parameters.as_chunks::<2>().0.iter().filter(|pair| !matches!(pair[0], b"" | b"options"))
    {
        message.extend([parameter[0], b"\0", parameter[1], b"\0"].concat());
    }
    message.push(0);
    let length = u32::try_from(message.len() + 4).unwrap().to_be_bytes();
    [length.as_slice(), &message].concat()
}

/// Percent-encodes a socket directory for use as a URL's host.
fn escaped(directory: &Path) -> String {
    directory.display().to_string().replace('/', "%2F")
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn a_foreign_schema_or_unknown_format_is_reported() {
    let url = shared().database();
    shared().sql(database(&url), "CREATE SCHEMA strongroom_log");
    let error = open_error(&url, &StoreOptions::default()).await;
    assert!(error.to_string().contains("permission denied"), "{error}");
    let grant = "GRANT USAGE ON SCHEMA strongroom_log TO strongroom_sequencer";
    // Opening any log creates the server-wide roles, unless another test already has.
    drop(open(&shared().database()).await);
    shared().sql(database(&url), grant);
    let error = open_error(&url, &StoreOptions::default()).await;
    assert!(matches!(error, OpenError::NotALog), "{error:?}");

    let url = shared().database();
    drop(open(&url).await);
    let newer = "ALTER TABLE strongroom_log.format DISABLE TRIGGER ALL;
      UPDATE strongroom_log.format SET format = 9";
    shared().sql(database(&url), newer);
    let error = open_error(&url, &StoreOptions::default()).await;
    assert!(matches!(error, OpenError::Format { actual: 9, expected: 2 }), "{error:?}");
    let missing = open_error(&shared().url("postgres", "nothing"), &StoreOptions::default()).await;
    assert!(matches!(missing, OpenError::Refused(_)), "{missing:?}");
}

#[tokio::test]
#[ignore = "needs postgres"]
async fn a_log_with_a_corrupt_tail_or_tree_is_not_opened() {
    for change in [
        "tail; DELETE FROM strongroom_log.tail WHERE position = 300",
        "tail; UPDATE strongroom_log.tail SET payload = '[1]' WHERE position = 299",
        "subtrees; UPDATE strongroom_log.subtrees SET hash = sha256('')",
        "head; UPDATE strongroom_log.head SET root = sha256('')",
        "subtrees; INSERT INTO strongroom_log.subtrees VALUES (1, 1, sha256(''))",
        "subtrees; INSERT INTO strongroom_log.subtrees VALUES (2, 0, sha256(''))",
        "leaf_tiles; INSERT INTO strongroom_log.leaf_tiles SELECT 1, hashes FROM strongroom_log.leaf_tiles",
        "leaf_tiles; DELETE FROM strongroom_log.leaf_tiles",
    ] {
        let url = corrupt(change).await;
        let error = open_error(&url, &StoreOptions::default()).await;
        assert!(matches!(error, OpenError::Corrupt(_)), "{change}: {error:?}");
    }
    // Opening doesn't need the leaves below a complete subtree, so their corruption is detected
    // only when they are read.
    let zeros = "decode(repeat('00', 8192), 'hex')";
    let url =
        corrupt(&format!("leaf_tiles; UPDATE strongroom_log.leaf_tiles SET hashes = {zeros}"))
            .await;
    let error = verify_all(&open(&url).await).await.unwrap_err().to_string();
    assert!(error.contains("its tree: tile"), "{error}");
}

/// Creates a log of 300 entries, tampers with it, and returns its URL. `change` has the form
/// `table; SQL`, and the table's triggers are disabled before the SQL runs.
async fn corrupt(change: &str) -> String {
    let url = shared().database();
    let log = open(&url).await;
    log.append(append_after(log.head(), &["a"; 300])).await.unwrap();
    drop(log);
    let change = change.replacen(';', " DISABLE TRIGGER ALL;", 1);
    shared().sql(database(&url), &format!("ALTER TABLE strongroom_log.{change}"));
    url
}
