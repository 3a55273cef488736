//! Restores a lost share from the officers' backup shards while a key change waits for it.
//! Operators and officers use a real terminal, which prompts again after a wrong shard.

use super::start;
use serde_json::{Value, json};
use std::io::{Read as _, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use strongroom_domain::Network;
use strongroom_harness::prelude::*;
use strongroom_harness::reasons::mentions;
use strongroom_sandbox::deployment::{Deployment, Networks, SignerProcess};
use strongroom_sandbox::journey::{TIMEOUT, text};

/// A command in a terminal, which util-linux's `script` provides.
struct Terminal {
    child: Child,
    heard: Receiver<Vec<u8>>,
    screen: String,
}

impl Terminal {
    fn spawn(signer: &SignerProcess, binaries: &Command, arguments: &[&str]) -> Self {
        let program = binaries.get_program().to_str().unwrap().to_owned();
        let config = signer.directory.join("signer.toml").display().to_string();
        let line = format!("stty -echo; {program} {} --config {config}", arguments.join(" "));
        let mut child = Command::new("script")
            .args(["--quiet", "--return", "--flush", "--command", &line, "/dev/null"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("`script` of util-linux (apt install bsdutils)");
        let mut out = child.stdout.take().unwrap();
        let (tell, heard) = channel();
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = out.read(&mut bytes) {
                if tell.send(bytes[..count].to_vec()).is_err() {
                    return;
                }
            }
        });
        Self { child, heard, screen: String::new() }
    }

    /// Returns the output up to and including these words.
    fn until(&mut self, words: &str) -> String {
        while !self.screen.contains(words) {
            let more = self.heard.recv_timeout(TIMEOUT);
            let more = more.unwrap_or_else(|_| panic!("no {words:?} in {:?}", self.screen));
            self.screen.push_str(&String::from_utf8_lossy(&more));
        }
        let end = self.screen.find(words).unwrap() + words.len();
        self.screen.drain(..end).collect()
    }

    fn types(&mut self, line: &str) {
        let stdin = self.child.stdin.as_mut().unwrap();
        stdin.write_all(line.as_bytes()).unwrap();
        stdin.write_all(b"\n").unwrap();
        stdin.flush().unwrap();
    }

    fn ends_well(mut self) {
        assert!(self.child.wait().unwrap().success(), "{:?}", self.screen);
    }
}

/// Returns the mnemonic shown on the screen.
fn words(screen: &str) -> String {
    let shown = screen.split("Keep them secret:").nth(1).unwrap();
    let shown = shown.split("Press Enter").next().unwrap();
    let words: Vec<_> =
        shown.split_whitespace().filter(|word| word.parse::<u8>().is_err()).collect();
    assert_eq!(words.len(), 24, "{screen:?}");
    words.join(" ")
}

fn at_terminal(strongroom: &Deployment, signer: usize, arguments: &[&str]) -> Terminal {
    let program = strongroom.staff.binaries.signer();
    Terminal::spawn(&strongroom.signers[signer], &program, arguments)
}

/// Runs the backup of a signer and returns the shards that it shows, one after the other.
fn back_up(strongroom: &Deployment, key: &str, signer: usize) -> Vec<String> {
    strongroom.staff.await_log_copy(&strongroom.signers[signer].data);
    let report_file = strongroom.signers[signer].directory.join("backup.json");
    let officers = strongroom.staff.institution.approvers.iter().take(3);
    let officers = officers.map(|officer| officer.id.as_str()).collect::<Vec<_>>().join(",");
    let word = report_file.to_str().unwrap();
    let mut arguments = vec!["share", "backup", "--key", key, "--officers", &officers];
    arguments.extend(["--threshold", "2", "--out", word]);
    let mut terminal = at_terminal(strongroom, signer, &arguments);
    terminal.until("Press Enter to continue");
    terminal.types("");
    let mut shards = Vec::new();
    for number in 1..=3 {
        let screen = terminal.until("and compared them.");
        assert!(screen.contains(&format!("Shard {number} of 3")), "{screen:?}");
        // The shard is shown on the terminal's alternate screen, which is cleared afterward.
        assert!(screen.contains("\u{1b}[?1049h"), "{screen:?}");
        shards.push(words(&screen));
        terminal.types("");
    }
    terminal.until("2 restore the share");
    terminal.ends_well();
    // The signer's signed report of the backup, which the log must record.
    let word: Value = serde_json::from_slice(&std::fs::read(&report_file).unwrap()).unwrap();
    let path = format!("/keys/{key}/backups");
    strongroom.staff.initiator().post(&path, &word).ok();
    shards
}

/// Types shards 3 and 1, after first entering shard 1's mnemonic with a wrong number. Any two of
/// the three shards are enough.
fn restore(strongroom: &Deployment, key: &str, signer: usize, shards: &[String]) {
    let arguments = ["share", "restore", "--key", key];
    let mut terminal = at_terminal(strongroom, signer, &arguments);
    terminal.until("Type the shard's number");
    terminal.types(&format!("2 {}", shards[0]));
    terminal.until("shard 2 doesn't belong to this backup");
    terminal.until("Press Enter to try again.");
    terminal.types("");
    for (typed, number) in [3, 1].into_iter().enumerate() {
        terminal.until(&format!("{typed} of 2 shards were typed"));
        terminal.until("Type the shard's number");
        terminal.types(&format!("{number} {}", shards[number - 1]));
    }
    terminal.until("Start the signer");
    terminal.ends_well();
}

#[test]
#[ignore = "slow"]
fn a_lost_share_is_restored_in_a_terminal_despite_kills() {
    let (mut strongroom, payment, key) = start();
    strongroom.withdraw(&payment);
    let shards = back_up(&strongroom, &key.id, 0);
    let lost = strongroom.signers[0].id.clone();
    // The first signer loses its disk, except for the files that the operator sets up again.
    strongroom.signers[0].stop();
    let share = strongroom.signers[0].data.join(format!("share-{}-1.sealed", key.id));
    std::fs::remove_file(&share).unwrap();
    strongroom.signers[0].start();
    // A request must specify whose share is lost, and which signer receives it.
    let refused = json!({"restore": lost});
    let path = format!("/keys/{}/changes", key.id);
    assert_ne!(strongroom.staff.initiator().post(&path, &refused).status, 200);
    let proposal = key.propose_change(&json!({"joining": lost, "restore": lost}));
    strongroom.staff.approve(&proposal);
    // The change waits for the operator, while payments continue with the other signers.
    let path = format!("/keys/{}", key.id);
    let client = strongroom.staff.initiator();
    client
        .wait(&path, TIMEOUT, |key| mentions(&key["state_reason"], "share from its backup first"));
    strongroom.staff.await_log_copy(&strongroom.signers[0].data);
    strongroom.signers[0].stop();
    assert!(!strongroom.withdraw_and_list_signers(&payment).contains(&lost));
    restore(&strongroom, &key.id, 0, &shards);

    // One signer hangs and another loses its state, so the change is repeated. It still includes
    // all participants.
    strongroom.signers[2].signal("STOP");
    strongroom.signers[0].start();
    strongroom.signers[1].kill();
    strongroom.signers[1].start();
    strongroom.signers[2].signal("CONT");
    let epoch = key.await_change();
    assert!(epoch > 1, "the change came to nothing: {}", key.details());
    assert!(key.events("key.change_retried") > 0, "who lost its part begins again");
    assert!(key.participants().contains(&lost));
    // With another signer down, this one must sign with its new share.
    strongroom.signers[1].kill();
    assert!(strongroom.withdraw_and_list_signers(&payment).contains(&lost));
    strongroom.signers[1].start();
    let log = strongroom.log_file().display().to_string();
    let stream = format!("key-{}", key.id);
    let (code, printed) = strongroom.staff.replay(&["explain", &stream, &log]);
    assert_eq!(code, 0, "{printed}");
    assert!(printed.contains("officers can restore"), "{printed}");
    strongroom.audit_and_stop();
}

/// Two of the three participants are lost, so the last can neither sign nor reshare. Officers restore
/// the share that has a backup at another signer, which holds a share of the key from then on.
#[test]
fn a_lost_share_is_restored_at_another_signer() {
    let (mut strongroom, payment, key) = start();
    let shards = back_up(&strongroom, &key.id, 1);
    let lost = [0, 1].map(|at| strongroom.signers[at].id.clone());
    let recipient = (1..strongroom.signers.len())
        .find(|at| !key.participants().contains(&strongroom.signers[*at].id))
        .expect("a signer without a share of the key");
    let joins = strongroom.signers[recipient].id.clone();
    for signer in &mut strongroom.signers[..2] {
        signer.stop();
        std::fs::remove_file(signer.data.join(format!("share-{}-1.sealed", key.id))).unwrap();
        signer.start();
    }
    let proposal =
        key.propose_change(&json!({"dropped": [lost[0]], "joining": joins, "restore": lost[1]}));
    strongroom.staff.approve(&proposal);
    let path = format!("/keys/{}", key.id);
    strongroom
        .staff
        .initiator()
        .wait(&path, TIMEOUT, |key| mentions(&key["state_reason"], "share from its backup first"));
    strongroom.staff.await_log_copy(&strongroom.signers[recipient].data);
    strongroom.signers[recipient].stop();
    restore(&strongroom, &key.id, recipient, &shards);
    strongroom.signers[recipient].start();
    assert!(key.await_change() > 1, "the change came to nothing: {}", key.details());
    assert!(key.participants().contains(&joins));
    assert!(strongroom.withdraw_and_list_signers(&payment).contains(&joins));
    strongroom.audit_and_stop();
}

#[test]
fn backup_shards_are_shown_only_in_a_terminal() {
    let strongroom = Deployment::temporary(Networks::without_bitcoin());
    let key = strongroom.staff.key(Network::LITECOIN_REGTEST);
    let signer = &strongroom.signers[0];
    let mut command = strongroom.staff.binaries.signer();
    command.args(["share", "backup", "--key", &key, "--threshold", "2", "--officers"]);
    let officers = &strongroom.staff.institution.approvers;
    command.arg(format!("{},{}", officers[0].id, officers[1].id)).arg("--out");
    command.arg(signer.directory.join("word.json")).arg("--config");
    let output = command.arg(signer.directory.join("signer.toml")).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success() && stderr.contains("add --to-files"), "{stderr}");
    assert!(output.stdout.is_empty());
    let _ = text(&strongroom.staff.initiator().get(&format!("/keys/{key}")).ok(), "state");
}
