//! Air-gapped signers, and the key custodians who hold offline signing sessions with them.
//!
//! Each command runs in a network namespace without interfaces. Where the kernel allows none, as in
//! most containers, the signer is created with a simulated air gap instead.

use std::{
    fs::{self, File},
    io::{Read as _, Write as _},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::LazyLock,
    thread,
};

use serde::{Deserialize, Serialize};

use super::signers::{Enrollment, read_json};
use super::{Binaries, Staff, parse, random_key, run, write_private};
use crate::regtest::process::{killed_with_parent, wrap};

/// The number on every signer's seed bag. Reporting another one raises an alert.
const SEAL: &str = "004417";

/// The options with which `unshare` removes the network here, if it can.
static UNSHARE_OPTIONS: LazyLock<Option<&[&str]>> = LazyLock::new(|| {
    let candidates: [&[&str]; 2] = [&["--net"], &["--map-root-user", "--net"]];
    candidates.into_iter().find(|options| {
        let probe = Command::new("unshare").args(*options).arg("true").output();
        probe.is_ok_and(|probe| probe.status.success())
    })
});

/// Returns whether a new network namespace has only the loopback interface. Some kernels add tunnel
/// interfaces, which the signer may take for a network.
fn can_remove_network() -> bool {
    UNSHARE_OPTIONS.is_some_and(|options| {
        let table = run(Command::new("unshare").args(options).args(["cat", "/proc/self/net/dev"]));
        table.lines().skip(2).all(|line| line.trim_start().starts_with("lo:"))
    })
}

/// The host of an air-gapped signer. No process runs between its sessions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AirGappedHost {
    /// The signer's label.
    pub name: String,
    /// The signer's ID.
    pub id: String,
    /// Holds the signer's data directory, its enrollment file and its custodians' passphrases.
    pub directory: PathBuf,
    /// Whether the air gap is only simulated.
    pub is_simulated: bool,
}

/// A line that a custodian types.
enum Typed {
    Visible(String),
    Secret(String),
}

impl AirGappedHost {
    /// Creates a signer in `root/name` that the users with these IDs can unlock. It needs no server.
    pub fn create(binaries: &Binaries, root: &Path, name: &str, mut custodians: [&str; 2]) -> Self {
        let directory = root.join(name);
        fs::create_dir_all(&directory).expect("a directory");
        let is_simulated = !can_remove_network();
        let mut host = Self { name: name.to_owned(), id: String::new(), directory, is_simulated };
        let mut init = host.signer(binaries);
        init.args(["init", name, "--data"]).arg(host.data());
        init.arg("--out").arg(host.enrollment_file());
        init.args(is_simulated.then_some("--simulated-air-gap"));
        // Sessions number the custodians in the order of their IDs.
        custodians.sort_unstable();
        for (number, custodian) in (1..).zip(custodians) {
            write_private(&host.passphrase_file(number), random_key() + "\n");
            init.args(["--custodian", custodian]);
        }
        host.operate(&init, |screen| host.respond_to_init(screen));
        host.id = read_json::<Enrollment>(&host.enrollment_file()).signer;
        host
    }

    /// Returns the signer's data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Returns the file for `signers` in `governance.toml`, or for `strongroom signer enroll`.
    pub fn enrollment_file(&self) -> PathBuf {
        self.directory.join("enrollment.json")
    }

    /// Returns the file with the passphrase of custodian 1 or 2, as a session numbers them.
    pub fn passphrase_file(&self, custodian: usize) -> PathBuf {
        self.directory.join(format!("custodian-{custodian}.passphrase"))
    }

    /// Returns a command that runs `strongroom-signer` on this host.
    pub fn signer(&self, binaries: &Binaries) -> Command {
        if self.is_simulated {
            return binaries.signer();
        }
        let mut unshare = Command::new("unshare");
        unshare.args(UNSHARE_OPTIONS.expect("network namespaces, as when the signer was created"));
        wrap(unshare, &binaries.signer())
    }

    /// Pins the log with this genesis hash.
    pub fn pin(&self, binaries: &Binaries, genesis: &str) {
        run(binaries.signer().args(["trust", genesis, "--data"]).arg(self.data()));
    }

    /// Holds a session in which the custodians confirm everything. It reads the export in `medium`,
    /// and writes the responses there. Returns the transcript, without the passphrases.
    pub fn sign(&self, binaries: &Binaries, medium: &Path) -> String {
        let mut sign = self.signer(binaries);
        sign.args(["airgap", "sign", "--data"]).arg(self.data());
        sign.arg("--in").arg(medium).arg("--out").arg(medium);
        self.operate(&sign, |screen| self.respond_in_session(screen))
    }

    fn respond_to_init(&self, screen: &str) -> Option<Typed> {
        const CHOOSE: &str = "choose a passphrase, alone: ";
        if screen.ends_with(CHOOSE) || screen.ends_with("Type it again: ") {
            Some(self.passphrase(screen.matches(CHOOSE).count()))
        } else if screen.ends_with("when all of them are there. ") {
            Some(Typed::Visible(String::new()))
        } else if screen.ends_with("with spaces between them: ") {
            let words = screen.lines().filter_map(|line| {
                let (number, word) = line.trim().split_once("  ")?;
                number.parse::<usize>().is_ok().then_some(word)
            });
            Some(Typed::Secret(words.collect::<Vec<_>>().join(" ")))
        } else {
            None
        }
    }

    fn respond_in_session(&self, screen: &str) -> Option<Typed> {
        const IDENTIFY: &str = "type your number: ";
        let custodian = screen.matches(IDENTIFY).count();
        if screen.ends_with("such as 2026-03-17T10:42: ") {
            Some(Typed::Visible(String::new()))
        } else if screen.ends_with(IDENTIFY) {
            Some(Typed::Visible(custodian.to_string()))
        } else if screen.ends_with("Your passphrase: ") {
            Some(self.passphrase(custodian))
        } else if screen.ends_with("Number on the seed bag: ") {
            Some(Typed::Visible(SEAL.to_owned()))
        } else if screen.ends_with("leave it for another offline session: ") {
            let (_, prompt) = screen.rsplit_once("Type `").expect("a prompt");
            let (amount, _) = prompt.split_once('`').expect("an amount");
            Some(Typed::Visible(amount.to_owned()))
        } else {
            None
        }
    }

    fn passphrase(&self, custodian: usize) -> Typed {
        let line = fs::read_to_string(self.passphrase_file(custodian)).expect("a passphrase");
        Typed::Secret(line.trim_end().to_owned())
    }

    /// Runs `command` to its end, and returns the transcript. `respond` sees the transcript whenever
    /// it grows, and returns what to type if it ends with a prompt.
    fn operate(&self, command: &Command, respond: impl Fn(&str) -> Option<Typed>) -> String {
        let errors = self.directory.join("stderr.log");
        let mut child = killed_with_parent(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(&errors).expect("a file"))
            .spawn()
            .expect("a signer process");
        let mut keyboard = child.stdin.take().expect("a pipe");
        let mut screen = child.stdout.take().expect("a pipe");
        let mut transcript = Vec::new();
        let mut chunk = [0; 4096];
        while let count @ 1.. = screen.read(&mut chunk).expect("the signer's output") {
            transcript.extend_from_slice(&chunk[..count]);
            let typed = respond(&String::from_utf8_lossy(&transcript));
            let (echo, line) = match typed {
                None => continue,
                Some(Typed::Visible(line)) => (format!("{line}\n"), line),
                Some(Typed::Secret(line)) => ("********".to_owned(), line),
            };
            transcript.extend_from_slice(echo.as_bytes());
            // If the signer has exited, its status reports that.
            let _ = writeln!(keyboard, "{line}");
        }
        let status = child.wait().expect("an exit status");
        let transcript = String::from_utf8_lossy(&transcript).into_owned();
        let errors = fs::read_to_string(errors).expect("a file");
        assert!(status.success(), "{command:?} failed ({status}):\n{transcript}\n{errors}");
        transcript
    }
}

/// The output of `strongroom signer airgap export`.
#[derive(Deserialize)]
struct Exported {
    files: Vec<String>,
}

impl Staff {
    /// Holds one session with each of `hosts` that has pending work, and imports the responses.
    /// Returns the number of sessions.
    pub fn hold_offline_sessions(&self, hosts: &[AirGappedHost], medium: &Path) -> usize {
        let directory = medium.to_str().expect("a UTF-8 path");
        let exported = match self.run_cli(&["signer", "airgap", "export", "--out", directory]) {
            // The witnesses are lagging.
            Err(error) if error.contains("(code unavailable)") => return 0,
            other => other.expect("an export"),
        };
        // The files have the signers' IDs, which stay the same if a signer is renamed.
        let Exported { files } = parse(&exported);
        let is_due = |host: &&AirGappedHost| files.iter().any(|file| file.contains(&host.id));
        let due: Vec<_> = hosts.iter().filter(is_due).collect();
        if due.is_empty() {
            return 0;
        }
        thread::scope(|scope| {
            for host in &due {
                scope.spawn(move || host.sign(&self.binaries, medium));
            }
        });
        self.run_cli(&["signer", "airgap", "import", directory]).expect("an import");
        due.len()
    }
}
