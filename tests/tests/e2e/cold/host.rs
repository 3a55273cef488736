//! Simulates the host of an air-gapped signer, and the two custodians who operate it.
//!
//! In an *offline session*, the custodians carry the event log to the signer on a removable medium,
//! confirm each withdrawal at its terminal, and carry its responses back as QR codes.

use std::{
    fs,
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use serde_json::Value;
use strongroom_sandbox::{
    deployment::{AirGappedHost, Hsm, Staff},
    journey::text,
};
use strongroom_transport::codes::{AnimatedQr, Content, Scan};
use tempfile::TempDir;

use super::{camera, terminal::Terminal};

/// Both custodians use the same passphrase, because the signer prompts them in the order of their
/// random IDs. A random key needs no stretching.
const PASSPHRASE: &str =
    "random-key:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

pub(super) struct SignerHost {
    pub(super) signer: AirGappedHost,
    pub(super) hsm: Option<Hsm>,
}

/// Returns what custodians type when a signer shows them a withdrawal of this amount. They
/// confirm it by typing the amount, as [`sign`] does.
pub(super) type Decide<'a> = &'a dyn Fn(&str) -> String;

impl SignerHost {
    /// Custodians create the signer. Its enrollment leaves the host as a QR code.
    pub(super) fn create(staff: &Staff, root: &Path, name: &str, with_hsm: bool) -> Self {
        let directory = root.join(name);
        fs::create_dir_all(&directory).unwrap();
        let hsm = with_hsm.then(|| Hsm::init(&directory));
        let signer = AirGappedHost {
            name: name.to_owned(),
            id: String::new(),
            directory,
            is_simulated: false,
        };
        let mut host = Self { signer, hsm };
        let [first, second] = staff.institution.custodians.each_ref().map(|user| &*user.id);
        let who = [name, "--custodian", first, "--custodian", second];
        let mut terminal = host.open(staff, &["init"], &who);
        for number in [1, 2] {
            fs::write(host.signer.passphrase_file(number), PASSPHRASE).unwrap();
            terminal.respond("choose a passphrase, alone:", PASSPHRASE);
            terminal.respond("Type it again:", PASSPHRASE);
        }
        let shown = terminal.respond("Press Enter when all of them are there.", "");
        let words = shown.lines().filter_map(|line| {
            let (number, word) = line.trim().split_once("  ")?;
            number.parse::<usize>().is_ok().then_some(word)
        });
        let words: Vec<_> = words.collect();
        assert_eq!(words.len(), 24, "{shown}");
        terminal.respond("Type all words from the steel", &words.join(" "));
        let enrollment = camera::read_static(&terminal.close());
        fs::write(host.signer.enrollment_file(), &enrollment).unwrap();
        host.signer.id = text(&serde_json::from_str(&enrollment).unwrap(), "signer");
        host.signer.pin(&staff.binaries, &staff.institution.genesis);
        host
    }

    /// Starts the signer binary in a terminal. A trace shows which sockets it opens.
    fn open(&self, staff: &Staff, command: &[&str], arguments: &[&str]) -> Terminal {
        let trace = self.signer.directory.join("trace");
        let data = self.signer.data();
        let configuration = self.hsm.as_ref().map(|hsm| hsm.configuration.display());
        let hsm = configuration.map_or_default(|path| format!("SOFTHSM2_CONF={path}"));
        let program = staff.binaries.signer();
        let traced = ["strace", "-f", "-qq", "-e", "trace=socket", "-o", trace.to_str().unwrap()];
        let program = [program.get_program().to_str().unwrap()];
        let signer =
            [&program[..], command, &["--data", data.to_str().unwrap()], arguments].concat();
        Terminal::open(&[&["env", hsm.as_str()][..], &traced, &signer].concat())
    }

    /// Two custodians bring the log on the medium `to`, and decide on each withdrawal. Returns the
    /// terminal, which shows the responses, and the output of the export.
    fn decide_work(&self, staff: &Staff, to: &str, decide: Decide<'_>) -> (Terminal, String) {
        let exported =
            initiator_cli(staff, &["signer", "airgap", "export", &self.signer.name, "--out", to])
                .output()
                .unwrap();
        assert!(exported.status.success(), "{}", String::from_utf8_lossy(&exported.stderr));
        let mut arguments = vec!["--in".to_owned(), to.to_owned()];
        if let Some(hsm) = &self.hsm {
            let path = self.signer.directory.join("token.toml");
            fs::write(&path, hsm.settings()).unwrap();
            arguments.extend(["--hsm".to_owned(), path.to_str().unwrap().to_owned()]);
        }
        let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
        let mut terminal = self.open(staff, &["airgap", "sign"], &arguments);
        terminal.respond("type the time, such as 2026-03-17T10:42:", "");
        for number in ["1", "2"] {
            terminal.respond("type your number:", number);
            terminal.respond("Your passphrase:", PASSPHRASE);
        }
        terminal.respond("Number on the seed bag:", "004417");
        while let (0, shown) =
            terminal.until(&["for another offline session:", "once they are imported. "])
        {
            let (_, request) = shown.rsplit_once("Type `").unwrap();
            terminal.enter(&decide(request.split('`').next().unwrap()));
        }
        terminal.enter("");
        (terminal, String::from_utf8(exported.stdout).unwrap())
    }

    /// Holds a session that signs everything, and returns its responses without importing them.
    pub(super) fn withhold_responses(&self, staff: &Staff) -> Value {
        let medium = TempDir::new().unwrap();
        let (mut terminal, _) = self.decide_work(staff, medium.path().to_str().unwrap(), &sign);
        let mut progress = Scan::new(Content::Ours);
        let responses = (0..400).find_map(|number| {
            let (_, screen) = terminal.until(&["\x1b[H"]);
            progress.take(&camera::read(&screen, number)?).ok()?
        });
        terminal.enter("");
        terminal.close();
        serde_json::from_slice(&responses.unwrap()).unwrap()
    }

    /// Two custodians bring the log, decide on each withdrawal, and carry the responses back.
    /// Returns the transcript.
    pub(super) fn run_offline_session(&self, staff: &Staff, decide: Decide<'_>) -> String {
        let medium = TempDir::new().unwrap();
        let to = medium.path().to_str().unwrap();
        let (mut terminal, exported) = self.decide_work(staff, to, decide);
        let imported = scan(staff, &mut terminal);
        let shown = terminal.recording();
        terminal.enter("");
        terminal.close();
        let sockets = fs::read_to_string(self.signer.directory.join("trace")).unwrap();
        // SoftHSM writes to the host's own log.
        let is_allowed = |line: &str| self.hsm.is_some() && line.contains("AF_UNIX");
        let mut opened = sockets.lines().filter(|line| line.contains("socket("));
        assert!(opened.all(is_allowed), "{sockets}");
        let exported = exported.replace(to, "/media/disc");
        // The lines about pending work depend on how far the server's jobs are.
        let exported = &exported[exported.find("Wrote ").unwrap()..];
        let imported = imported.lines().next().unwrap();
        format!(
            "$ strongroom signer airgap export {} --out /media/disc\n{exported}\n\
             $ strongroom-signer airgap sign --data /data --in /media/disc\n{shown}\n\
             $ zbarcam --raw | strongroom signer airgap import\n{imported}\n",
            self.signer.name
        )
    }
}

/// Photographs the codes on the screen until they are complete, and passes them to
/// `strongroom signer airgap import`. Returns its output.
fn scan(staff: &Staff, terminal: &mut Terminal) -> String {
    let mut import = initiator_cli(staff, &["signer", "airgap", "import"]);
    let mut import = import.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut scanner = import.stdin.take().unwrap();
    // Photographs are expensive, so don't take more while the command waits for the server.
    let mut progress = Scan::new(Content::Ours);
    for number in 0..400 {
        let (_, screen) = terminal.until(&["\x1b[H"]);
        let Some(code) = camera::read(&screen, number) else { continue };
        writeln!(scanner, "{code}").unwrap();
        if matches!(progress.take(&code), Ok(Some(_))) {
            break;
        }
    }
    drop(scanner);
    let output = import.wait_with_output().unwrap();
    assert!(output.status.success());
    String::from_utf8(output.stdout).unwrap()
}

/// Sends the server a signed transaction through QR codes, as a hardware wallet displays them.
pub(super) fn show_signed(staff: &Staff, transfer: &str, psbt: &Path) {
    let mut codes = AnimatedQr::new(Content::Psbt, &fs::read(psbt).unwrap()).unwrap();
    let mut import = initiator_cli(staff, &["transaction", "psbt", "import", transfer]);
    let mut import = import.stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
    let mut scanner = import.stdin.take().unwrap();
    for _ in 0..400 {
        // Fails once the program has all it needs.
        if writeln!(scanner, "{}", codes.next_text().unwrap()).is_err() {
            break;
        }
    }
    drop(scanner);
    assert!(import.wait().unwrap().success());
}

/// Returns a `strongroom` command that runs as the initiator.
fn initiator_cli(staff: &Staff, arguments: &[&str]) -> Command {
    let mut command = staff.binaries.cli();
    command.args(arguments).arg("--config");
    command.arg(staff.institution.initiator.config(&staff.url)).stdin(Stdio::null());
    command
}

/// Signs every payment.
pub(super) fn sign(amount: &str) -> String {
    amount.to_owned()
}
