//! A log that was restored from a backup and lacks its last entries. The server refuses to use it,
//! and gets the missing entries from a signer's copy. If they are given up, a quorum lets the log
//! continue under another name. No payment may be signed twice.

use std::path::{Path, PathBuf};
use std::process::Command;

use strongroom_domain::{Bytes, Network, protocol::SignedHead};
use strongroom_sandbox::deployment::{Deployment, Networks, SignerProcess};
use strongroom_sandbox::journey::{Custody, Payment, TIMEOUT, amounts, text};
use strongroom_signer::{consumption::Record, journal::Journal};
use strongroom_store::{Head, Position, SqliteAudit};

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// A deployment with a funded wallet, and a backup that was made while the server wrote.
struct House {
    strongroom: Deployment,
    custody: Custody,
    destination: String,
    /// The destination of the transfer that mustn't be paid twice.
    second: String,
    backup: PathBuf,
}

impl House {
    /// What an address of the node's wallet has received, in base units.
    fn received(&self, address: &str) -> u128 {
        let node = self.strongroom.networks.utxo(NETWORK);
        let received = node.must("getreceivedbyaddress", serde_json::json!([address, 1]));
        let received = received.to_string();
        let (whole, fraction) = received.split_once('.').unwrap_or((&received, ""));
        format!("{whole}{fraction:0<8}").parse().unwrap()
    }
}

/// Runs a command. Returns whether it succeeded, and its output.
fn run(command: &mut Command) -> (bool, String) {
    let output = command.output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    (output.status.success(), stdout + &String::from_utf8_lossy(&output.stderr))
}

fn must(command: &mut Command) -> String {
    let (done, output) = run(command);
    assert!(done, "{command:?}: {output}");
    output
}

fn refused(command: &mut Command) -> String {
    let (done, output) = run(command);
    assert!(!done, "{command:?}: {output}");
    output
}

impl House {
    fn found(root: &Path) -> Self {
        let strongroom = Deployment::start(root, Networks::without_bitcoin());
        let destination = strongroom.outside_address(NETWORK);
        let second = strongroom.outside_address(NETWORK);
        strongroom.desk.allow(&[(NETWORK, destination.clone()), (NETWORK, second.clone())]);
        let custody = strongroom.desk.custody(NETWORK);
        // Two UTXOs, because two transactions for one transfer could then both confirm.
        for _ in 0..2 {
            strongroom.deposit(&custody, amounts(NETWORK).0);
        }
        let backup = strongroom.root.join("backup");
        Self { strongroom, custody, destination, second, backup }
    }

    fn payment(&self) -> Payment {
        let (_, amount, fee_cap) = amounts(NETWORK);
        let custody = self.custody.clone();
        let destination = self.destination.clone();
        Payment { custody, destination, amount: amount / 10, fee_cap }
    }

    /// Runs `strongroom-server ledger …` on the server's data.
    fn ledger(&self, words: &[&str]) -> Command {
        let mut command = self.strongroom.desk.programs.server();
        command.arg("ledger").args(words).arg("--config").arg(self.strongroom.server.config());
        command
    }

    /// Runs `strongroom-server backup` or `strongroom-server restore`.
    fn with_backup(&self, word: &str) -> String {
        let mut command = self.strongroom.desk.programs.server();
        must(
            command
                .arg(word)
                .arg(&self.backup)
                .arg("--config")
                .arg(self.strongroom.server.config()),
        )
    }

    /// Replaces only the log with the backup's, and asks no signer. The rest of the data folder stays.
    fn restore(&self) {
        for name in ["log.db", "log.db-wal", "log.db-shm"] {
            let _ = std::fs::remove_file(self.strongroom.server.data.join(name));
        }
        let mut copy = self.strongroom.desk.programs.server();
        copy.args(["ledger", "copy", "--from"]).arg(self.backup.join("log.db"));
        must(copy.arg("--to").arg(self.strongroom.log_file()));
    }

    fn head(&self) -> Head {
        SqliteAudit::open_read_only(self.strongroom.log_file()).unwrap().head().unwrap()
    }

    fn withdraw(&self) -> String {
        let confirmed = self.strongroom.withdraw(&self.payment());
        text(&confirmed["transaction"], "transaction")
    }

    /// Lets every signer send another last entry than the server has signed, which continues the log just as well.
    fn invented_entries_are_refused(&self) {
        let before = self.head();
        let copies: Vec<_> = self.strongroom.signers.iter().map(log_copy).collect();
        let texts: Vec<_> =
            copies.iter().map(|copy| std::fs::read_to_string(copy).unwrap()).collect();
        for (copy, text) in copies.iter().zip(&texts) {
            let entry = text.lines().nth_back(1).unwrap();
            // Only the last digit of the entry's time changes.
            let (start, end) = entry.split_at(entry.find("Z\"").unwrap() - 1);
            let digit = if end.starts_with('9') { '8' } else { '9' };
            let invented = format!("{start}{digit}{}", &end[1..]);
            std::fs::write(copy, text.replace(entry, &invented)).unwrap();
        }
        let error = refused(&mut self.ledger(&["recover"]));
        assert!(error.contains("they can't be used"), "{error}");
        assert_eq!(self.head(), before);
        for (copy, text) in copies.iter().zip(texts) {
            std::fs::write(copy, text).unwrap();
        }
    }

    /// Lets two signers claim a longer log, one under the log's name and one under a later name.
    fn claim_longer_logs(&mut self) {
        let head = self.head();
        let head = Head { position: Position::new(head.position.get() + 1000).unwrap(), ..head };
        // The signers with the longest copies stay honest, because only they may have the last entry.
        let mut signers: Vec<_> = self.strongroom.signers.iter_mut().collect();
        signers.sort_by_key(|signer| log_copy(signer).metadata().unwrap().len());
        for (name_number, signer) in (0..2).zip(signers) {
            signer.stop();
            let claim = SignedHead { name_number, head, signature: Bytes(vec![7; 64]) };
            let opened = Journal::open::<Record>(&signer.data.join("journal")).unwrap();
            opened.journal.append_durable(&[Record::SignedHead(claim)]).unwrap();
            drop(opened);
            signer.start();
        }
    }
}

fn log_copy(signer: &SignerProcess) -> PathBuf {
    signer.data.join("log.jsonl")
}

#[test]
fn a_restored_log_is_refused_until_a_signers_copy_completes_it() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    house.with_backup("backup");
    let paid = house.withdraw();
    let (receipt, _) = house.strongroom.receipt(&paid, "transfer.confirmed");
    house.strongroom.server.stop();
    let whole = house.head();

    // The saved checkpoint shows that the log is too short.
    house.restore();
    assert!(house.head().position < whole.position);
    let error = house.strongroom.server.refuses();
    assert!(error.contains("restored older copy"), "{error}");
    assert!(error.contains("strongroom-server ledger recover"), "{error}");

    // A whole disk was restored, so only the signers know that the log is too short, even after their own restart.
    std::fs::remove_file(house.strongroom.server.data.join("checkpoint")).unwrap();
    for signer in &mut house.strongroom.signers {
        signer.stop();
        signer.start();
    }
    let older = house.head();
    let error = house.strongroom.server.refuses();
    assert!(error.contains("this log lacks") && error.contains("ledger recover"), "{error}");
    assert_eq!(house.head(), older, "the server appended nothing");

    house.invented_entries_are_refused();
    let output = must(&mut house.ledger(&["recover"]));
    assert!(output.contains("idempotency"), "{output}");
    let recovered = house.head();
    assert!(recovered.position.get() + 2 >= whole.position.get(), "{recovered:?} {whole:?}");

    // The machine is lost. One command brings back keys, tokens and all entries, although signers claim more.
    house.claim_longer_logs();
    std::fs::remove_dir_all(&house.strongroom.server.data).unwrap();
    house.with_backup("restore");
    assert_eq!(house.head(), recovered);
    house.strongroom.server.start();
    let story = house.strongroom.desk.initiator().get(&format!("/transactions/{paid}")).ok();
    assert_eq!(story["transaction"]["state"], "confirmed");
    let again = house.withdraw();
    house.strongroom.receipt(&again, "transfer.confirmed");
    // The old receipt is still valid.
    let policy = receipt.with_file_name("policy").display().to_string();
    let earlier = receipt.display().to_string();
    let (code, report) = house.strongroom.desk.replay(&["receipt", &earlier, "--policy", &policy]);
    assert_eq!(code, 0, "{report}");
    super::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}

impl House {
    /// Waits until two of the key's three holders have refused because they consumed another
    /// attempt.
    fn is_refused_as_consumed(&self) {
        let has_refused = |signer: &SignerProcess| {
            let log = std::fs::read_to_string(signer.log()).unwrap();
            log.contains("signer-attempt-consumed")
        };
        let started = std::time::Instant::now();
        while self.strongroom.signers.iter().filter(|signer| has_refused(signer)).count() < 2 {
            assert!(started.elapsed() < TIMEOUT, "no signer refused it");
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
    }

    /// The last entry that any signer reports.
    fn held_by_signers(&self) -> String {
        let held = self.strongroom.signers.iter().map(|signer| {
            let status = must(
                self.strongroom
                    .desk
                    .programs
                    .signer()
                    .arg("status")
                    .arg("--config")
                    .arg(signer.folder.join("signer.toml")),
            );
            let mut words = status.lines().next().unwrap().split_whitespace().skip(2);
            let position: u64 = words.next().unwrap().parse().unwrap();
            (position, words.last().unwrap().to_owned())
        });
        let (position, leaf) = held.max().unwrap();
        format!("{position}:{leaf}")
    }

    fn draft(&self, abandoned: &str, out: &Path) {
        let mut draft = self.ledger(&["resumption", "draft"]);
        must(draft.args(["--abandoned", abandoned, "--out"]).arg(out));
    }

    fn sign(&self, draft: &Path, approver: usize) -> PathBuf {
        let person = &self.strongroom.desk.institution.approvers[approver];
        let out = draft.with_extension(format!("signature-{approver}"));
        let mut sign = self.strongroom.desk.programs.cli();
        sign.args(["ledger", "resumption", "sign", "--draft"]).arg(draft);
        sign.arg("--config").arg(person.config(&self.strongroom.desk.url)).arg("--out").arg(&out);
        assert!(must(&mut sign).contains("resumption"));
        out
    }

    fn apply(&self, draft: &Path, signatures: &[PathBuf], out: &Path) -> Command {
        let mut apply = self.ledger(&["resumption", "apply"]);
        apply.arg("--draft").arg(draft).arg("--out").arg(out);
        for signature in signatures {
            apply.arg("--signature").arg(signature);
        }
        apply
    }

    /// Gets a valid certificate of the quorum after invalid ones were refused, and continues the
    /// log with it.
    fn certificate(&self) -> PathBuf {
        let path = |name: &str| self.strongroom.root.join(name);
        let draft = path("draft");
        let certificate = path("certificate");
        self.draft(&self.held_by_signers(), &draft);
        let signatures = [self.sign(&draft, 0), self.sign(&draft, 1)];
        // Tries too few signatures, one person's twice, and signatures for another draft.
        let error = refused(&mut self.apply(&draft, &signatures[..1], &certificate));
        assert!(error.contains("1 of the quorum signed, but 2 must"), "{error}");
        let twice = [signatures[0].clone(), signatures[0].clone()];
        let error = refused(&mut self.apply(&draft, &twice, &certificate));
        assert!(error.contains("signed twice"), "{error}");
        let other = path("other");
        self.draft(&format!("99999:{}", "ab".repeat(32)), &other);
        let error = refused(&mut self.apply(&other, &signatures, &certificate));
        assert!(error.contains("did not sign this resumption"), "{error}");
        assert!(!certificate.exists(), "a refused certificate is not written");
        must(&mut self.apply(&draft, &signatures, &certificate));
        let error = refused(&mut self.apply(&draft, &signatures, &path("again")));
        assert!(error.contains("can't follow resumption 1"), "{error}");
        certificate
    }

    fn resume(&self, signer: usize, certificate: &Path) -> Command {
        let mut resume = self.strongroom.desk.programs.signer();
        let config = self.strongroom.signers[signer].folder.join("signer.toml");
        resume.arg("resume").arg("--config").arg(config);
        resume.arg("--certificate").arg(certificate);
        resume
    }
}

#[test]
fn nothing_is_signed_twice_after_a_quorum_gives_up_entries() {
    let root = tempfile::tempdir().unwrap();
    let mut house = House::found(root.path());
    // One transfer is approved before the backup, the other by only one of two approvers. Both are
    // paid after the backup, because their node hangs until then.
    house.strongroom.networks.utxo(NETWORK).signal("STOP");
    let (approved, proposal) = house.strongroom.desk.ask(&house.payment());
    house.strongroom.desk.approve(&proposal);
    let payment = Payment { destination: house.second.clone(), ..house.payment() };
    let (consumed, proposal) = house.strongroom.desk.ask(&payment);
    let approvers = house.strongroom.desk.institution.approvers.clone();
    house.strongroom.desk.approve_as(&approvers[0], &proposal).unwrap();
    house.with_backup("backup");
    house.strongroom.networks.utxo(NETWORK).signal("CONT");
    house.strongroom.settle(NETWORK, &approved);
    house.strongroom.desk.approve_as(&approvers[1], &proposal).unwrap();
    house.strongroom.settle(NETWORK, &consumed);
    house.strongroom.server.stop();
    for signer in &mut house.strongroom.signers {
        signer.stop();
    }
    house.restore();
    let error = house.strongroom.server.refuses();
    assert!(error.contains("restored older copy") && error.contains("resumption"), "{error}");

    let certificate = house.certificate();
    // One signer doesn't get the certificate, so it keeps the abandoned entries and follows no
    // other log.
    for signer in 0..3 {
        must(&mut house.resume(signer, &certificate));
    }
    for signer in &mut house.strongroom.signers {
        signer.start();
    }
    house.strongroom.server.start();
    let client = house.strongroom.desk.initiator();
    let view = client.wait("/log/checkpoint", TIMEOUT, |view| view["size"].is_u64());
    let origin = text(&view, "origin");
    assert!(origin.starts_with("strongroom/") && origin.ends_with("/1"), "{view}");

    // The same transaction is made again and found on its chain, so nothing is paid twice.
    house.strongroom.settle(NETWORK, &approved);
    // A new transfer is paid, with a UTXO that the abandoned entries didn't have.
    house.strongroom.deposit(&house.custody, amounts(NETWORK).0 * 2);
    let paid = house.withdraw();
    let both = house.payment().amount * 2;
    assert_eq!(house.received(&house.destination), both, "two transfers, each paid once");
    // If this transfer was approved again, the server would pay it with another UTXO. But signers
    // have consumed an attempt.
    house.strongroom.desk.approve_as(&approvers[1], &proposal).unwrap();
    house.is_refused_as_consumed();
    let story = client.get(&format!("/transactions/{consumed}")).ok();
    assert!(story["transaction"]["txid"].is_null(), "{story}");
    house.strongroom.networks.mine(NETWORK, 3);
    assert_eq!(house.received(&house.second), payment.amount, "paid once, before: {story}");
    house.strongroom.receipt(&paid, "transfer.confirmed");
    let alarms = std::fs::read_to_string(house.strongroom.server.log()).unwrap();
    assert!(alarms.contains("ALARM"), "the signer that was not told: {alarms}");
    house.strongroom.signers[3].stop();
    must(&mut house.resume(3, &certificate));
    house.strongroom.signers[3].start();
    let told = house.strongroom.signers[3].id.clone();
    house.strongroom.desk.initiator().wait("/signers", TIMEOUT, |signers| {
        let mut signers = signers["items"].as_array().unwrap().iter();
        signers.any(|signer| signer["signer"] == told.as_str() && signer["state"] == "active")
    });
    super::spine::the_audit_agrees(&house.strongroom);
    house.strongroom.stop();
}
