//! Child processes, each with its own directory. A child is killed when its owner is dropped, or
//! when this process exits for any reason.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, OnceLock, PoisonError, mpsc};
use std::time::{Duration, Instant};

pub use super::ports::free_port;
use crate::timeouts::scaled;

const READY_WITHIN: Duration = Duration::from_mins(1);
const STOPPED_WITHIN: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(20);

/// Wraps the command of a [`Process`] that starts in a directory.
pub type Launcher = fn(Command, &Path) -> Command;

static LAUNCHER: OnceLock<Launcher> = OnceLock::new();

/// A temporary directory for a process's files, which is deleted on drop.
#[derive(Debug)]
pub struct ScratchDirectory(tempfile::TempDir);

impl ScratchDirectory {
    /// Creates the directory in the default location for temporary files.
    pub fn temporary() -> Self {
        Self::temporary_in(&tempfile::env::temp_dir())
    }

    /// Creates the directory in `parent`.
    pub fn temporary_in(parent: &Path) -> Self {
        let directory = tempfile::Builder::new().prefix("strongroom-regtest-").tempdir_in(parent);
        Self(directory.expect("a temporary directory can be created"))
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

/// A running child process, which is killed on drop.
#[derive(Debug)]
pub struct Process {
    child: Child,
    name: String,
    log: PathBuf,
}

impl Process {
    /// Starts `command` and waits until `ready`. Panics with the tail of its output if it exits
    /// early or takes more than a minute.
    pub fn start(command: Command, directory: &Path, ready: impl Fn() -> bool) -> Self {
        let program = PathBuf::from(command.get_program());
        let name = program.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let log = directory.join(format!("{name}.log"));
        let output = File::options().create(true).append(true).open(&log).expect("a log file");
        let errors = output.try_clone().expect("a second handle of the log file");
        let command = match LAUNCHER.get() {
            Some(launcher) => launcher(command, directory),
            None => command,
        };
        let mut command = killed_with_parent(&command);
        command.stdin(Stdio::null()).stdout(output).stderr(errors);
        let child = spawn(command)
            .unwrap_or_else(|error| panic!("{} failed to start: {error}", program.display()));
        let mut process = Self { child, name, log };
        let started = Instant::now();
        loop {
            let responded = ready();
            // Checked after `ready`, because another program on the same port could have responded.
            if let Some(status) = process.child.try_wait().expect("a child can be waited for") {
                panic!("{} exited during startup ({status}):\n{}", process.name, process.log_end());
            }
            if responded {
                return process;
            }
            assert!(
                started.elapsed() < scaled(READY_WITHIN),
                "{} did not become ready:\n{}",
                process.name,
                process.log_end()
            );
            std::thread::sleep(POLL);
        }
    }

    /// Returns the process ID.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal (`TERM`, `INT`) and waits for the process to exit. Panics on timeout.
    pub fn stop(self, signal: &str) {
        self.signal(signal);
        self.await_end();
    }

    /// Waits for the process to exit. Panics on timeout.
    pub fn await_end(mut self) {
        let started = Instant::now();
        while started.elapsed() < scaled(STOPPED_WITHIN) {
            if self.child.try_wait().expect("a child can be waited for").is_some() {
                return;
            }
            std::thread::sleep(POLL);
        }
        panic!("{} did not stop:\n{}", self.name, self.log_end());
    }

    /// Sends a signal by name. `STOP` makes a process hang until `CONT`. Returns from `STOP` when
    /// every thread has stopped, so that the process can't respond any more.
    pub fn signal(&self, signal: &str) {
        // Uses the shell, because std can only send SIGKILL and this workspace forbids unsafe code.
        let sent = Command::new("sh")
            .args(["-c", "kill -s \"$1\" \"$2\"", "sh", signal, &self.id().to_string()])
            .status();
        assert!(
            sent.is_ok_and(|status| status.success()),
            "failed to send {signal} to {}",
            self.name
        );
        while signal == "STOP" && !self.is_stopped() {
            std::thread::sleep(POLL);
        }
    }

    fn is_stopped(&self) -> bool {
        let threads = fs::read_dir(format!("/proc/{}/task", self.id())).expect("its threads");
        threads.flatten().all(|thread| {
            let stat = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            // The state follows the program's name, which is in parentheses and can contain any
            // character (proc(5)).
            stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with('T'))
        })
    }

    fn log_end(&self) -> String {
        let log = fs::read(&self.log).unwrap_or_default();
        let start = log.len().saturating_sub(4000);
        String::from_utf8_lossy(log.get(start..).unwrap_or_default()).into_owned()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This fails only if the process has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Wraps a command so that the kernel kills it when this process exits for any reason. `setpriv`
/// execs the command, so the process ID stays the same.
pub fn killed_with_parent(command: &Command) -> Command {
    let mut bound = Command::new("setpriv");
    bound.args(["--pdeathsig", "KILL", "--"]);
    wrap(bound, command)
}

/// Starts every later [`Process`] through `launcher`. Panics if one is already set.
pub fn set_launcher(launcher: Launcher) {
    assert!(LAUNCHER.set(launcher).is_ok(), "a launcher is already set");
}

/// Appends a command to a program that execs it, and keeps its environment and working directory.
pub fn wrap(mut wrapper: Command, command: &Command) -> Command {
    wrapper.arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => wrapper.env(name, value),
            None => wrapper.env_remove(name),
        };
    }
    if let Some(directory) = command.get_current_dir() {
        wrapper.current_dir(directory);
    }
    wrapper
}

/// Spawns a child from a thread that lives as long as this process, because the kernel kills the
/// child when its spawning thread exits (prctl(2), `PR_SET_PDEATHSIG`).
fn spawn(command: Command) -> io::Result<Child> {
    type Request = (Command, mpsc::Sender<io::Result<Child>>);
    static STARTER: OnceLock<Mutex<mpsc::Sender<Request>>> = OnceLock::new();
    let starter = STARTER.get_or_init(|| {
        let (requests, incoming) = mpsc::channel::<Request>();
        std::thread::spawn(move || {
            for (mut command, response) in incoming {
                // If the caller has panicked, the receiver is gone, and the child is killed here.
                if let Err(mpsc::SendError(Ok(mut child))) = response.send(command.spawn()) {
                    let _ = child.kill();
                    let _ = child.wait();
                }
            }
        });
        Mutex::new(requests)
    });
    let (response, child) = mpsc::channel();
    let request = (command, response);
    let sent = starter.lock().unwrap_or_else(PoisonError::into_inner).send(request);
    sent.expect("a thread that starts programs");
    child.recv().expect("a thread that starts programs")
}

/// Panics if the port is in use, because a test would mistake that process for the one it starts.
pub(crate) fn assert_free(port: u16) {
    assert!(super::ports::is_free(port), "another process uses port {port}");
}

/// Returns whether a server on loopback responds to this path with status 200.
pub fn responds(port: u16, path: &str) -> bool {
    request(port, "GET", path, "").is_some()
}

/// Sends a request to a server on loopback. Returns the response with its headers, if it has status
/// 200.
pub fn request(port: u16, method: &str, path: &str, body: &str) -> Option<String> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    let length = body.len();
    let headers = format!("Host: 127.0.0.1\r\nConnection: close\r\nContent-Length: {length}");
    let request = format!("{method} {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}");
    stream.write_all(request.as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    (response.split(' ').nth(1) == Some("200")).then_some(response)
}
