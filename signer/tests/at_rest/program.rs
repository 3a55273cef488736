//! Runs the `strongroom-signer` binary as an operator would, and tests its startup, signal handling
//! and memory hardening.
//!
//! The signer's files are encrypted (*sealed*) with a passphrase, or with a key-encryption key
//! (KEK) in Vault or an HSM. `reseal` re-encrypts them from one of these to another.

#![allow(clippy::disallowed_methods, reason = "the test connects, not the signer")]

use std::{
    fs::{self, File},
    net::{TcpListener, TcpStream},
    os::unix::process::{CommandExt, ExitStatusExt},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Output, Stdio},
    thread,
    time::{Duration, Instant},
};

use strongroom_secrets::{Secret, hd::SeedPhrase};
use strongroom_signer::identity::Identity;

use super::{vault::TestVault, write_private};

/// A distinctive value that the tests search for in output, memory and core dumps.
const PASSPHRASE: &str = "canary-passphrase-5d1c7e20";
const TIMEOUT: Duration = Duration::from_mins(1);
const POLL: Duration = Duration::from_millis(20);

/// A temporary directory with a signer's configuration, secrets and data, and a free port for it.
struct Home {
    directory: tempfile::TempDir,
    port: u16,
}

/// A running signer. Dropping it kills the process.
struct Running(Child);

impl Home {
    /// Creates the passphrase file.
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        write_private(&directory.path().join("passphrase"), PASSPHRASE);
        let port = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        Self { directory, port }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Writes the configuration file `name` with this `[sealing]` table, and returns its path.
    fn settings(&self, name: &str, sealing: &str) -> PathBuf {
        let text = format!(
            "listen = '127.0.0.1:{}'\nhalt_listen = '127.0.0.1:0'\ndata = '{}'\n{sealing}",
            self.port,
            self.path("data").display(),
        );
        fs::write(self.path(name), text).unwrap();
        self.path(name)
    }

    /// Writes a configuration that seals the signer's files with the passphrase.
    fn passphrase_settings(&self) -> PathBuf {
        let file = self.path("passphrase");
        let sealing = format!("[sealing]\npassphrase_file = '{}'\n", file.display());
        self.settings("passphrase.toml", &sealing)
    }

    /// Writes a configuration that seals the signer's files with the Vault key `kek`.
    fn vault_settings(&self, vault: &TestVault) -> PathBuf {
        let sealing = format!("[sealing]\nvault_key = \"kek\"\n{}", vault.table());
        self.settings("vault.toml", &sealing)
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_strongroom-signer"));
        command.args(words).current_dir(self.directory.path());
        command
    }

    /// Runs the binary with these arguments, and asserts that it succeeds.
    fn run_ok(&self, words: &[&str]) -> Output {
        let output = self.command(words).output().unwrap();
        assert!(output.status.success(), "{words:?}: {}", output_text(&output));
        output
    }

    /// Creates the signer's identity, and pins a dummy genesis hash and server key so that it can
    /// start.
    fn init(&self, settings: &Path) {
        let settings = settings.to_str().unwrap();
        self.run_ok(&["init", "signer 1", "--config", settings]);
        self.run_ok(&["trust", &format!("{0}:{0}", "ab".repeat(32)), "--config", settings]);
    }

    /// Starts the signer without waiting until it listens.
    fn serve(&self, settings: &Path) -> Running {
        let mut command = self.command(&["run", "--config"]);
        command.arg(settings).stdin(Stdio::null()).stdout(Stdio::null());
        let log = File::options().create(true).append(true).open(self.path("log")).unwrap();
        Running(command.stderr(log).spawn().unwrap())
    }

    /// Everything that the signer has logged so far.
    fn log(&self) -> String {
        fs::read_to_string(self.path("log")).unwrap_or_default()
    }

    fn listens(&self) -> bool {
        TcpStream::connect(("127.0.0.1", self.port)).is_ok()
    }

    /// Polls until `holds` returns true. On timeout, panics with the signer's log.
    fn wait_until(&self, what: &str, holds: impl Fn() -> bool) {
        let started = Instant::now();
        while !holds() {
            assert!(started.elapsed() < TIMEOUT, "timed out waiting for {what}: {}", self.log());
            thread::sleep(POLL);
        }
    }
}

impl Running {
    fn id(&self) -> u32 {
        self.0.id()
    }

    fn signal(&self, signal: &str) {
        let id = self.id().to_string();
        let sent =
            Command::new("sh").args(["-c", "kill -s \"$1\" \"$2\"", "sh", signal, &id]).status();
        assert!(sent.is_ok_and(|status| status.success()));
    }

    /// Waits for the process to exit.
    fn end(mut self) -> ExitStatus {
        let started = Instant::now();
        loop {
            if let Some(status) = self.0.try_wait().unwrap() {
                return status;
            }
            assert!(started.elapsed() < TIMEOUT, "the process did not end after its signal");
            thread::sleep(POLL);
        }
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The process's stdout followed by its stderr.
fn output_text(output: &Output) -> String {
    [output.stdout.as_slice(), &output.stderr].map(String::from_utf8_lossy).concat()
}

#[test]
#[ignore = "needs vault"]
fn a_signer_waits_for_its_vault_at_the_start() {
    let home = Home::new();
    let vault = TestVault::start();
    vault.create_kek("kek");
    let settings = home.vault_settings(&vault);
    home.init(&settings);
    vault.seal();
    let running = home.serve(&settings);
    home.wait_until("the log message", || home.log().contains("waiting for the key"));
    assert!(home.log().contains("can't be used now"), "{}", home.log());
    assert!(!home.listens());
    vault.unseal();
    home.wait_until("listening", || home.listens());
    // Once started, the signer keeps running without Vault.
    vault.seal();
    assert!(home.listens());
    running.signal("TERM");
    assert!(running.end().success(), "{}", home.log());
    let token = fs::read_to_string(vault.token_file()).unwrap();
    assert!(!home.log().contains(token.trim()));
}

#[test]
#[ignore = "needs vault"]
fn a_wrong_sealing_key_stops_the_start_and_is_explained() {
    let home = Home::new();
    let vault = TestVault::start();
    vault.create_kek("kek");
    home.init(&home.vault_settings(&vault));
    let refused =
        home.command(&["run", "--config"]).arg(home.passphrase_settings()).output().unwrap();
    assert!(!refused.status.success());
    let words = output_text(&refused);
    assert!(words.contains("is encrypted with a Vault key, not with a passphrase"), "{words}");
    assert!(!words.contains(PASSPHRASE));
}

#[test]
#[ignore = "needs softhsm"]
fn a_signer_needs_a_wrapping_key_that_the_operator_created() {
    let home = Home::new();
    let configuration = home.path("softhsm2.conf");
    let tokens = home.path("tokens");
    fs::create_dir(&tokens).unwrap();
    fs::write(&configuration, format!("directories.tokendir = {}\n", tokens.display())).unwrap();
    write_private(&home.path("pin"), "123456");
    let made = Command::new("softhsm2-util")
        .args(["--init-token", "--free", "--label", "strongroom"])
        .args(["--so-pin", "654321", "--pin", "123456"])
        .env("SOFTHSM2_CONF", &configuration)
        .output()
        .expect("softhsm2-util must be installed (Debian: softhsm2)");
    assert!(made.status.success(), "{}", output_text(&made));
    let settings = home.settings(
        "token.toml",
        &format!(
            "[sealing]\nhsm_key = \"files\"\n[hsm]\nmodule = {:?}\nlabel = \"strongroom\"\n\
             pin_file = '{}'\n",
            std::env::var("STRONGROOM_SOFTHSM_MODULE")
                .unwrap_or_else(|_| "/usr/lib/softhsm/libsofthsm2.so".to_owned()),
            home.path("pin").display(),
        ),
    );
    let settings = settings.to_str().unwrap();
    let run =
        |words: &[&str]| home.command(words).env("SOFTHSM2_CONF", &configuration).output().unwrap();
    let init = ["init", "s", "--config", settings];
    let early = run(&init);
    assert!(
        !early.status.success(),
        "the signer must not create the key itself: {}",
        output_text(&early)
    );
    let made = run(&["hsm", "create-wrapping-key", "--config", settings]);
    assert!(made.status.success(), "{}", output_text(&made));
    let again = run(&["hsm", "create-wrapping-key", "--config", settings]);
    assert!(
        !again.status.success(),
        "there can be only one key with this label: {}",
        output_text(&again)
    );
    let made = run(&init);
    assert!(
        made.status.success(),
        "the key can be created after a failed attempt: {}",
        output_text(&made)
    );
    let refused = run(&["run", "--config", home.passphrase_settings().to_str().unwrap()]);
    assert!(!refused.status.success());
}

/// The air-gapped commands must detect a network before they prompt for any secret. This relies on
/// the test host having a network.
#[test]
fn an_offline_signer_refuses_a_networked_host_before_prompting() {
    let home = Home::new();
    let custodian = "00000000-0000-7000-8000-000000000001";
    let mnemonic = SeedPhrase::from_entropy(&Secret::random(32)).unwrap();
    Identity::create_offline(&home.path("oslo"), "oslo", &Secret::random(32), &mnemonic).unwrap();
    for words in [
        &["init", "zurich", "--data", "data", "--custodian", custodian][..],
        &["airgap", "sign", "--data", "oslo", "--in", "medium"],
        &["airgap", "custodians", "--data", "oslo", "--custodian", custodian],
    ] {
        let refused = home.command(words).output().unwrap();
        assert!(!refused.status.success());
        let output_text = output_text(&refused);
        assert!(output_text.contains("this host has a network"), "{output_text}");
        assert!(!output_text.contains("passphrase"), "{output_text}");
    }
    assert!(!home.path("data").exists());
}

#[test]
#[ignore = "needs vault"]
fn a_reseal_can_be_killed_at_any_time() {
    let home = Home::new();
    let vault = TestVault::start();
    vault.create_kek("kek");
    let old = home.passphrase_settings();
    let new = home.vault_settings(&vault);
    home.init(&old);
    let old = old.to_str().unwrap();
    let new = new.to_str().unwrap();
    let words = ["reseal", "--config", old, "--new-config", new];
    // Kill successive runs at different stages. The next full run must still complete.
    for wait in [0, 60, 150, 250, 350, 450] {
        let mut child =
            home.command(&words).stderr(Stdio::null()).stdout(Stdio::null()).spawn().unwrap();
        thread::sleep(Duration::from_millis(wait));
        child.kill().unwrap();
        child.wait().unwrap();
    }
    assert!(output_text(&home.run_ok(&words)).contains("encrypted 2 files"));
    assert!(
        output_text(&home.run_ok(&words)).contains("encrypted 2 files"),
        "reseal must be idempotent"
    );
    let running = home.serve(Path::new(new));
    home.wait_until("listening", || home.listens());

    let concurrent = home.command(&words).output().unwrap();
    assert!(
        !concurrent.status.success(),
        "the signer is still running: {}",
        output_text(&concurrent)
    );
    drop(running);
    let back = ["reseal", "--config", new, "--new-config", old];
    home.run_ok(&back);
    let _running = home.serve(Path::new(old));
    home.wait_until("listening", || home.listens());
}

/// Neither `SIGHUP` nor failing writes to stdout and stderr may stop the signer.
#[test]
fn a_signer_survives_sighup_and_unwritable_output() {
    let home = Home::new();
    home.init(&home.passphrase_settings());
    let full = || File::options().write(true).open("/dev/full").unwrap();
    let mut command = home.command(&["run", "--config"]);
    command.arg(home.passphrase_settings()).stdin(Stdio::null()).stdout(full()).stderr(full());
    let running = Running(command.spawn().unwrap());
    home.wait_until("listening", || home.listens());
    running.signal("HUP");
    running.signal("TERM");
    assert!(running.end().success());
}

/// Reads a numeric field of `/proc/PID/status`, without its unit.
fn status(id: u32, field: &str) -> u64 {
    let text = fs::read_to_string(format!("/proc/{id}/status")).unwrap();
    let line = text.lines().find(|line| line.starts_with(field)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn memory_is_locked_and_core_dumps_are_off() {
    let home = Home::new();
    home.init(&home.passphrase_settings());
    let running = home.serve(&home.passphrase_settings());
    home.wait_until("listening", || home.listens());
    let limits = fs::read_to_string(format!("/proc/{}/limits", running.id())).unwrap();
    let core = limits.lines().find(|line| line.starts_with("Max core file size")).unwrap();
    assert_eq!(core.split_whitespace().skip(4).take(2).collect::<Vec<_>>(), ["0", "0"], "{core}");
    assert!(status(running.id(), "VmLck:") > 0);
    let log = home.log();
    assert!(log.contains("core dumps: off; debuggers: shut out; memory: "), "{log}");
    // All memory is locked if the resource limit allows it, and the log must report which case
    // applies.
    let locked = limits.lines().find(|line| line.starts_with("Max locked memory")).unwrap();
    assert_eq!(locked.contains("unlimited"), log.contains("memory: locked"), "{locked}\n{log}");
}

#[test]
fn with_a_memory_lock_limit_only_secrets_are_locked() {
    let home = Home::new();
    home.init(&home.passphrase_settings());
    let settings = home.passphrase_settings();
    // If the test runs as root, start the signer as an unprivileged user, because root can raise
    // the limit.
    let mut command = Command::new("sh");
    let program = env!("CARGO_BIN_EXE_strongroom-signer");
    let script = "ulimit -S -l 256 && ulimit -H -l 256 && exec \"$@\"";
    command.args(["-c", script, "sh"]);
    if is_root() {
        chown_to_nobody(home.directory.path());
        command.args(["setpriv", "--reuid", NOBODY, "--regid", NOBODY, "--clear-groups", "--"]);
    }
    command.args([program, "run", "--config"]).arg(&settings).current_dir(home.directory.path());
    let log = File::create(home.path("log")).unwrap();
    let running = Running(command.stderr(log).spawn().unwrap());
    home.wait_until("listening", || home.listens());
    assert!(
        home.log().contains("the pages of secrets are locked, up to 262144 bytes"),
        "{}",
        home.log()
    );
    let locked = status(running.id(), "VmLck:");
    assert!(locked > 0 && locked <= 256, "{locked} KiB");

    // Another process of the same user can't read its memory either.
    let mut look = Command::new("cat");
    look.arg(format!("/proc/{}/maps", running.id())).stderr(Stdio::null()).stdout(Stdio::null());
    if is_root() {
        look.uid(NOBODY.parse().unwrap()).gid(NOBODY.parse().unwrap());
    }
    assert!(!look.status().unwrap().success(), "a process of the same user reads its memory");
}

/// The UID and GID of the unprivileged user `nobody`.
const NOBODY: &str = "65534";

fn is_root() -> bool {
    status(std::process::id(), "Uid:") == 0
}

/// Recursively changes the directory's owner to the user `nobody`.
fn chown_to_nobody(directory: &Path) {
    let owner = format!("{NOBODY}:{NOBODY}");
    let run_ok = Command::new("chown").args(["-R", &owner]).arg(directory).status();
    assert!(run_ok.is_ok_and(|status| status.success()));
}

/// Starts a command with core dumps enabled, and sends it `SIGQUIT` once `ready` returns. Returns
/// whether it dumped core.
fn dumps(mut command: Command, directory: &Path, ready: impl Fn()) -> bool {
    let program = command.get_program().to_owned();
    let words: Vec<_> = command.get_args().map(ToOwned::to_owned).collect();
    command = Command::new("sh");
    // Background jobs of a script ignore `SIGQUIT`, and their children inherit that, so restore the
    // default action.
    let allow_core = "ulimit -c unlimited; exec env --default-signal=QUIT \"$@\"";
    command.args(["-c", allow_core, "sh"]).arg(program).args(words);
    let quiet = command.current_dir(directory).stdin(Stdio::null()).stdout(Stdio::null());
    let running = Running(quiet.stderr(Stdio::null()).spawn().unwrap());
    ready();
    running.signal("QUIT");
    running.end().core_dumped()
}

#[test]
fn an_aborted_signer_leaves_no_core_dump() {
    let home = Home::new();
    home.init(&home.passphrase_settings());
    let directory = tempfile::tempdir().unwrap();
    let mut other = Command::new("sleep");
    other.arg("60");
    let others = dumps(other, directory.path(), || thread::sleep(Duration::from_millis(200)));
    let settings = home.passphrase_settings();
    let mut signer = home.command(&["run", "--config"]);
    signer.arg(settings);
    let ours = dumps(signer, directory.path(), || home.wait_until("listening", || home.listens()));
    assert!(!ours, "a core was dumped");
    // The control: on a host that never dumps core, this test proves nothing.
    println!("an ordinary program leaves a core here: {others}");
    for entry in fs::read_dir(directory.path()).unwrap() {
        let bytes = fs::read(entry.unwrap().path()).unwrap();
        assert!(!bytes.windows(PASSPHRASE.len()).any(|window| window == PASSPHRASE.as_bytes()));
    }
}

/// Reads all writable memory of a process: heap, stacks and data. Requires root.
fn memory(id: u32) -> Vec<u8> {
    use std::os::unix::fs::FileExt;
    let maps = fs::read_to_string(format!("/proc/{id}/maps")).unwrap();
    let file = File::open(format!("/proc/{id}/mem")).unwrap();
    let mut contents = Vec::new();
    for line in maps.lines().filter(|line| line.contains(" rw")) {
        let (start, end) = line.split(' ').next().unwrap().split_once('-').unwrap();
        let at = |text| u64::from_str_radix(text, 16).unwrap();
        let mut part = vec![0; usize::try_from(at(end) - at(start)).unwrap()];
        if file.read_exact_at(&mut part, at(start)).is_ok() {
            contents.extend_from_slice(&part);
        }
    }
    contents
}

#[test]
#[ignore = "needs vault"]
fn the_passphrase_and_vaults_token_are_wiped_from_memory() {
    if !is_root() {
        // Scanning the signer's memory requires root. Without it, check only that access is denied.
        let home = Home::new();
        home.init(&home.passphrase_settings());
        let running = home.serve(&home.passphrase_settings());
        home.wait_until("listening", || home.listens());
        assert!(File::open(format!("/proc/{}/mem", running.id())).is_err());
        return;
    }
    let has = |bytes: &[u8], text: &str| {
        bytes.windows(text.len()).any(|window| window == text.as_bytes())
    };
    let home = Home::new();
    home.init(&home.passphrase_settings());
    let running = home.serve(&home.passphrase_settings());
    home.wait_until("listening", || home.listens());
    let contents = memory(running.id());
    assert!(has(&contents, "passphrase.toml"), "the scan must find the signer's data");
    assert!(!has(&contents, PASSPHRASE), "the passphrase is still in memory");
    drop(running);

    let home = Home::new();
    let vault = TestVault::start();
    vault.create_kek("kek");
    home.init(&home.vault_settings(&vault));
    let running = home.serve(&home.vault_settings(&vault));
    home.wait_until("listening", || home.listens());
    let token = fs::read_to_string(vault.token_file()).unwrap();
    let contents = memory(running.id());
    assert!(has(&contents, "vault.toml"), "the scan must find the signer's data");
    assert!(!has(&contents, token.trim()), "Vault's token is still in memory");
}
