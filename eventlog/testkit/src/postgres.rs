//! A temporary PostgreSQL server for tests, using the Debian packages that `scripts/install`
//! installs. It listens only on a Unix socket, and is cleaned up even if the test process is
//! killed.
//!
//! `sdk/rust` is a separate workspace whose test includes this file by path, so `tempfile` is the
//! only dependency allowed here.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::missing_panics_doc,
    clippy::must_use_candidate,
    clippy::return_self_not_must_use,
    reason = "a test without its database fails"
)]
#![allow(dead_code, unreachable_pub, reason = "no test uses all of it")]

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

const READY_WITHIN: Duration = Duration::from_mins(1);
const POLL: Duration = Duration::from_millis(20);
const DEFAULT_PORT: u16 = 5432;

/// A watchdog script that blocks until its stdin closes, which happens when the [`Cluster`] is
/// dropped or the test process dies. It then stops the server and removes the directory `$1`. It
/// ignores terminal signals, so that it still cleans up after Ctrl-C.
const WATCHDOG: &str = r#"trap '' HUP INT TERM
read -r _
pid=$(head -n 1 "$1/data/postmaster.pid" 2>/dev/null)
if [ -n "$pid" ] && [ "$(cat "/proc/$pid/comm" 2>/dev/null)" = postgres ]; then
  kill -QUIT "$pid"
  while kill -0 "$pid" 2>/dev/null && ! grep -q ') Z ' "/proc/$pid/stat"; do sleep 0.02; done
fi
rm -rf "$1""#;

/// A running PostgreSQL server. Dropping it stops the server and removes its files.
#[derive(Debug)]
pub struct Cluster {
    directory: PathBuf,
    /// Also part of the Unix socket's file name.
    port: u16,
    /// The directory that contains the PostgreSQL binaries.
    programs: PathBuf,
    /// The OS user that runs the server, if the tests run as root.
    user: Option<String>,
    watchdog: Child,
    /// Counter for unique database names.
    databases: AtomicU32,
}

impl Cluster {
    /// Creates and starts a server in a temporary directory. Panics if PostgreSQL isn't installed.
    pub fn start() -> Self {
        let cluster = Self::empty(DEFAULT_PORT);
        cluster.run("initdb", |command| {
            command.args(["--no-sync", "--auth=trust", "--username=postgres", "--encoding=UTF8"]);
            command.args(["--locale=C", "--pgdata"]).arg(cluster.data());
        });
        cluster.configure();
        cluster.restart();
        cluster
    }

    /// Starts a second server from an online backup of this one, which keeps running.
    pub fn backup(&self) -> Self {
        let cluster = Self::empty(DEFAULT_PORT);
        cluster.run("pg_basebackup", |command| {
            command.args(["--no-sync", "--checkpoint=fast", "--username=postgres", "--host"]);
            command.arg(&self.directory).arg("--pgdata").arg(cluster.data());
        });
        cluster.configure();
        cluster.restart();
        cluster
    }

    /// Creates only the directory and its watchdog, for a server that another tool (Patroni)
    /// starts.
    pub fn empty(port: u16) -> Self {
        let programs = programs();
        // Bypass `tempfile`'s default directory. Tests may override it with a path that is too long
        // for a Unix socket.
        let parent = std::env::temp_dir();
        let directory = tempfile::TempDir::with_prefix_in("strongroom-postgres-", parent).unwrap();
        // The watchdog removes the directory instead, which also works if this process is killed.
        let directory = directory.keep();
        let watchdog = Command::new("sh")
            .args(["-c", WATCHDOG, "keeper"])
            .arg(&directory)
            .stdin(Stdio::piped())
            .process_group(0)
            .spawn()
            .unwrap();
        let user = unprivileged(&directory);
        Self { directory, port, programs, user, watchdog, databases: AtomicU32::new(0) }
    }

    fn configure(&self) {
        let mut settings = String::from("max_connections = 300\nshared_buffers = 64MB\n");
        settings.push_str("recovery_init_sync_method = syncfs\nlisten_addresses = ''\n");
        writeln!(settings, "unix_socket_directories = '{}'", self.directory.display()).unwrap();
        fs::write(self.data().join("postgresql.auto.conf"), settings).unwrap();
    }

    /// Creates an empty database and returns its URL, which logs in as the superuser.
    pub fn database(&self) -> String {
        let name = format!("log{}", self.databases.fetch_add(1, Ordering::Relaxed));
        self.sql("postgres", &format!("CREATE DATABASE {name}"));
        self.url("postgres", &name)
    }

    /// Returns the URL that connects to `database` as the role `login`, over the Unix socket.
    pub fn url(&self, login: &str, database: &str) -> String {
        let socket = self.directory.display().to_string().replace('/', "%2F");
        format!("postgres://{login}@{socket}/{database}")
    }

    /// Returns the directory that contains the server's Unix socket.
    pub fn socket(&self) -> &Path {
        &self.directory
    }

    /// Runs SQL as the superuser and returns the rows as plain text. Panics if it fails.
    pub fn sql(&self, database: &str, sql: &str) -> String {
        self.try_sql("postgres", database, sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// Like [`Cluster::sql`], but runs as the role `login`, and returns the error message on
    /// failure.
    pub fn try_sql(&self, login: &str, database: &str, sql: &str) -> Result<String, String> {
        let output = Command::new(self.programs.join("psql"))
            .args(["-X", "-q", "-A", "-t", "-v", "ON_ERROR_STOP=1", "-h"])
            .arg(&self.directory)
            .args(["-p", &self.port.to_string(), "-U", login, "-d", database, "-c", sql])
            .output()
            .unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// Runs a PostgreSQL client such as `pg_dump` against this server and returns its stdout.
    pub fn program(&self, name: &str, arguments: &[&str]) -> Vec<u8> {
        let output = Command::new(self.programs.join(name))
            .env("PGHOST", &self.directory)
            .env("PGUSER", "postgres")
            .args(arguments)
            .output()
            .unwrap();
        assert!(output.status.success(), "{name}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    /// Crashes the server by sending SIGKILL to all its processes at once, and waits for them to
    /// die.
    pub fn kill(&self) {
        let pid = self.server().expect("the server is not running");
        let children = children_of(pid);
        signal("KILL", &[&[pid], children.as_slice()].concat());
        for process in [&[pid], children.as_slice()].concat() {
            while !has_exited(process) {
                std::thread::sleep(POLL);
            }
        }
        // Remove the stale lock files: a killed process may linger as a zombie, and PostgreSQL
        // would mistake its PID for a running server.
        let socket_lock = self.directory.join(format!(".s.PGSQL.{}.lock", self.port));
        for lock in [self.data().join("postmaster.pid"), socket_lock] {
            fs::remove_file(lock).unwrap();
        }
    }

    /// Starts the server, for example after [`Cluster::kill`], and waits until it accepts queries.
    pub fn restart(&self) {
        self.run("pg_ctl", |command| {
            command.args(["start", "--wait", "--silent", "--pgdata"]).arg(self.data());
            command.arg("--log").arg(self.directory.join("server.log"));
        });
        let start = Instant::now();
        while self.try_sql("postgres", "postgres", "SELECT 1").is_err() {
            assert!(start.elapsed() < READY_WITHIN, "the server does not respond");
            std::thread::sleep(POLL);
        }
    }

    /// Returns the data directory (`PGDATA`).
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Returns the postmaster's PID, from its lock file.
    fn server(&self) -> Option<u32> {
        let text = fs::read_to_string(self.data().join("postmaster.pid")).ok()?;
        text.lines().next()?.trim().parse().ok()
    }

    /// Builds a command that runs as the directory's owner, because PostgreSQL refuses to run as
    /// root.
    pub fn as_owner(&self, program: &Path) -> Command {
        let Some(user) = &self.user else { return Command::new(program) };
        let mut command = Command::new("setpriv");
        command.args(["--reuid", user, "--regid", &group_of(user), "--clear-groups"]);
        command.args(["--pdeathsig", "KILL", "--"]).arg(program);
        command
    }

    /// Runs a PostgreSQL binary as the directory's owner. Panics with the server log if it fails.
    fn run(&self, name: &str, arguments: impl FnOnce(&mut Command)) {
        let program = self.programs.join(name);
        let mut command = self.as_owner(&program);
        arguments(&mut command);
        let output = self.directory.join(format!("{name}.out"));
        let out = fs::File::create(&output).unwrap();
        // Output goes to a file, because the server that `pg_ctl` starts would keep a pipe open.
        command.current_dir(&self.directory).env("LC_ALL", "C").stdin(Stdio::null());
        command.stdout(out.try_clone().unwrap()).stderr(out).process_group(0);
        let status = command.status().unwrap();
        let server = fs::read_to_string(self.directory.join("server.log")).unwrap_or_default();
        let printed = fs::read_to_string(&output).unwrap();
        assert!(status.success(), "{}: {status}\n{printed}\n{server}", program.display());
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Closing the watchdog's stdin triggers the cleanup.
        drop(self.watchdog.stdin.take());
        let _ = self.watchdog.wait();
    }
}

/// Sends a signal (`KILL`, `STOP`, `CONT`) to processes, ignoring those that have already exited.
pub fn signal(name: &str, processes: &[u32]) {
    // Use the shell, because std can only send SIGKILL and this workspace forbids unsafe code.
    let list: Vec<String> = processes.iter().map(ToString::to_string).collect();
    let script = format!("kill -s {name} {} 2>/dev/null || true", list.join(" "));
    assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
}

/// Returns the directory of the PostgreSQL binaries: `STRONGROOM_POSTGRES_BIN` if set, otherwise
/// that of the newest installed version.
pub fn programs() -> PathBuf {
    if let Some(chosen) = std::env::var_os("STRONGROOM_POSTGRES_BIN") {
        return PathBuf::from(chosen);
    }
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let newest = versions
        .filter_map(|version| Some((version.file_name().to_str()?.parse().ok()?, version.path())))
        .filter(|(_, path)| path.join("bin/initdb").is_file())
        .max_by_key(|(version, _): &(u32, _)| *version);
    let Some((_, newest)) = newest else {
        panic!(
            "PostgreSQL is not installed: run scripts/install, or set STRONGROOM_POSTGRES_BIN to \
             the directory of initdb"
        )
    };
    newest.join("bin")
}

/// When running as root, hands the directory to an unprivileged user and returns that user's name.
/// The server will run as that user.
fn unprivileged(directory: &Path) -> Option<String> {
    let ours = fs::metadata(directory).unwrap().uid();
    if ours != 0 {
        return None;
    }
    let users = fs::read_to_string("/etc/passwd").unwrap();
    let user = ["postgres", "nobody"]
        .into_iter()
        .find(|user| users.lines().any(|line| line.starts_with(&format!("{user}:"))))
        .expect("a user named postgres or nobody");
    fs::set_permissions(directory, fs::Permissions::from_mode(0o755)).unwrap();
    let (uid, gid) = ids_of(user);
    std::os::unix::fs::chown(directory, Some(uid), Some(gid)).unwrap();
    Some(user.to_owned())
}

/// Looks up a user's UID and GID in `/etc/passwd`.
fn ids_of(user: &str) -> (u32, u32) {
    let users = fs::read_to_string("/etc/passwd").unwrap();
    let line = users.lines().find(|line| line.starts_with(&format!("{user}:"))).unwrap();
    let mut fields = line.split(':').skip(2).map(|field| field.parse().unwrap());
    (fields.next().unwrap(), fields.next().unwrap())
}

fn group_of(user: &str) -> String {
    ids_of(user).1.to_string()
}

fn children_of(parent: u32) -> Vec<u32> {
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let ids = processes.filter_map(|process| process.file_name().to_str()?.parse().ok());
    ids.filter(|process| stat(*process).is_some_and(|(_, its_parent)| its_parent == parent))
        .collect()
}

/// Returns whether a process has exited. Zombies count as exited.
fn has_exited(process: u32) -> bool {
    stat(process).is_none_or(|(state, _)| state == 'Z')
}

/// Returns a process's state and parent PID; see proc(5).
fn stat(process: u32) -> Option<(char, u32)> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // Both follow the command name, which is in parentheses and can contain any character.
    let mut fields = stat.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.chars().next()?, fields.next()?.parse().ok()?))
}
