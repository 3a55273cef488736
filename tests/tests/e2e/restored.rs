//! A log that was restored from a backup and lacks its last entries. The server refuses to use it,
//! and recovers the missing entries from a signer's copy. If they are abandoned instead, a quorum
//! rolls the log back and it continues under a new name. No withdrawal may be signed twice.

use std::path::{Path, PathBuf};
use std::process::Command;

use strongroom_domain::{Bytes, Network, governance::Rollback, protocol::SignedHead};
use strongroom_harness::prelude::*;
use strongroom_sandbox::deployment::{Deployment, Networks, SignerProcess};
use strongroom_sandbox::journey::{TIMEOUT, amounts, text};
use strongroom_signer::{journal::Journal, signing_history::JournalRecord};
use strongroom_store::{Head, Position, SqliteAudit};

const NETWORK: Network = Network::LITECOIN_REGTEST;

/// What an address of the node's wallet has received, in base units.
fn received(strongroom: &Deployment, address: &str) -> u128 {
    let node = strongroom.networks.utxo(NETWORK);
    let received = node.must("getreceivedbyaddress", serde_json::json!([address, 1]));
    let received = received.to_string();
    let (whole, fraction) = received.split_once('.').unwrap_or((&received, ""));
    format!("{whole}{fraction:0<8}").parse().unwrap()
}

/// Runs a command. Returns whether it succeeded, and its output.
fn run(command: &mut Command) -> (bool, String) {
    let output = command.output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    (output.status.success(), stdout + &String::from_utf8_lossy(&output.stderr))
}

pub(crate) fn must(command: &mut Command) -> String {
    let (done, output) = run(command);
    assert!(done, "{command:?}: {output}");
    output
}

pub(crate) fn refused(command: &mut Command) -> String {
    let (done, output) = run(command);
    assert!(!done, "{command:?}: {output}");
    output
}

/// Runs `strongroom-server log …` on the server's data.
fn log_command(strongroom: &Deployment, words: &[&str]) -> Command {
    let mut command = strongroom.staff.binaries.server();
    command.arg("log").args(words).arg("--config").arg(strongroom.server.config());
    command
}

/// Runs `strongroom-server backup` or `strongroom-server restore`.
pub(crate) fn with_backup(strongroom: &Deployment, word: &str) -> String {
    let mut command = strongroom.staff.binaries.server();
    must(
        command
            .arg(word)
            .args((word == "backup").then_some("--out"))
            .arg(strongroom.root.join("backup"))
            .arg("--config")
            .arg(strongroom.server.config()),
    )
}

fn remove_log(strongroom: &Deployment) {
    for name in ["log.db", "log.db-wal", "log.db-shm"] {
        let _ = std::fs::remove_file(strongroom.server.data.join(name));
    }
}

/// Replaces only the log with the backup's, without consulting any signer. The rest of the data
/// directory is kept.
pub(crate) fn restore(strongroom: &Deployment) {
    remove_log(strongroom);
    let mut copy = strongroom.staff.binaries.server();
    copy.args(["log", "migrate", "--from"]).arg(strongroom.root.join("backup/log.db"));
    must(copy.arg("--to").arg(strongroom.log_file()));
}

fn log_head(strongroom: &Deployment) -> Head {
    SqliteAudit::open_read_only(strongroom.log_file()).unwrap().head().unwrap()
}

/// Makes every signer send a last entry that extends the log validly, but differs from the one that
/// the server signed.
fn invented_entries_are_refused(strongroom: &Deployment) {
    let before = log_head(strongroom);
    let copies: Vec<_> = strongroom.signers.iter().map(log_copy).collect();
    let texts: Vec<_> = copies.iter().map(|copy| std::fs::read_to_string(copy).unwrap()).collect();
    for (copy, text) in copies.iter().zip(&texts) {
        let entry = text.lines().nth_back(1).unwrap();
        // Only the last digit of the entry's time changes.
        let (start, end) = entry.split_at(entry.find("Z\"").unwrap() - 1);
        let digit = if end.starts_with('9') { '8' } else { '9' };
        let invented = format!("{start}{digit}{}", &end[1..]);
        std::fs::write(copy, text.replace(entry, &invented)).unwrap();
    }
    let error = refused(&mut log_command(strongroom, &["recover"]));
    assert!(error.contains("they can't be used"), "{error}");
    assert_eq!(log_head(strongroom), before);
    for (copy, text) in copies.iter().zip(texts) {
        std::fs::write(copy, text).unwrap();
    }
}

/// Makes two signers falsely report a log that is 1,000 entries longer, with an invalid signature.
/// One uses the log's current name, and one the name that it would have after a rollback.
fn claim_longer_logs(strongroom: &mut Deployment) {
    let head = log_head(strongroom);
    let head = Head { position: Position::new(head.position.get() + 1000).unwrap(), ..head };
    // The signers with the longest copies stay honest, because only they may have the last entry.
    let mut signers: Vec<_> = strongroom.signers.iter_mut().collect();
    signers.sort_by_key(|signer| log_copy(signer).metadata().unwrap().len());
    for (name_number, signer) in (0..2).zip(signers) {
        signer.stop();
        let claim = SignedHead { name_number, head, signature: Bytes(vec![7; 64]) };
        let opened = Journal::open::<JournalRecord>(&signer.data.join("journal")).unwrap();
        opened.journal.append_durable(&[JournalRecord::SignedHead(claim)]).unwrap();
        drop(opened);
        signer.start();
    }
}

fn log_copy(signer: &SignerProcess) -> PathBuf {
    signer.data.join("log.jsonl")
}

#[test]
fn a_restored_log_is_refused_until_a_signers_copy_completes_it() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let payment = strongroom.prepare_withdrawal(NETWORK, 2).divided_by(10);
    with_backup(&strongroom, "backup");
    let paid = strongroom.withdraw(&payment).transaction.id.to_string();
    let (receipt, _) = strongroom.receipt(&paid, "transfer.confirmed");
    strongroom.server.stop();
    let whole = log_head(&strongroom);

    // The saved checkpoint shows that the log is too short.
    restore(&strongroom);
    assert!(log_head(&strongroom).position < whole.position);
    let error = strongroom.server.start_expecting_refusal();
    assert!(error.contains("restored older copy"), "{error}");
    assert!(error.contains("strongroom-server log recover"), "{error}");

    // A whole disk was restored, so only the signers know that the log is too short, even after
    // their own restart.
    std::fs::remove_file(strongroom.server.data.join("checkpoint")).unwrap();
    for signer in &mut strongroom.signers {
        signer.stop();
        signer.start();
    }
    let older = log_head(&strongroom);
    let error = strongroom.server.start_expecting_refusal();
    assert!(error.contains("this log lacks") && error.contains("log recover"), "{error}");
    assert_eq!(log_head(&strongroom), older, "the server appended nothing");

    invented_entries_are_refused(&strongroom);
    let output = must(&mut log_command(&strongroom, &["recover"]));
    assert!(output.contains("idempotency"), "{output}");
    let recovered = log_head(&strongroom);
    assert!(recovered.position.get() + 2 >= whole.position.get(), "{recovered:?} {whole:?}");

    // The host is lost. One command brings back keys, tokens and all entries, although signers
    // claim more.
    claim_longer_logs(&mut strongroom);
    std::fs::remove_dir_all(&strongroom.server.data).unwrap();
    with_backup(&strongroom, "restore");
    assert_eq!(log_head(&strongroom), recovered);
    strongroom.server.start();
    let transaction = strongroom.staff.initiator().get(&format!("/transactions/{paid}")).ok();
    assert_eq!(transaction["state"], "confirmed");
    let again = strongroom.withdraw(&payment).transaction.id.to_string();
    strongroom.receipt(&again, "transfer.confirmed");
    // The old receipt is still valid.
    let policy = receipt.with_file_name("policy").display().to_string();
    let earlier = receipt.display().to_string();
    let (code, report) = strongroom.staff.replay(&["receipt", &earlier, "--policy", &policy]);
    assert_eq!(code, 0, "{report}");
    strongroom.audit_and_stop();
}

/// Waits until two of the key's three participants have refused to sign, because they have already
/// signed a different transaction for this transfer.
fn is_refused_as_conflict(strongroom: &Deployment) {
    let has_refused = |signer: &SignerProcess| {
        let log = std::fs::read_to_string(signer.log()).unwrap();
        log.contains("signer_attempt_conflict")
    };
    let started = std::time::Instant::now();
    while strongroom.signers.iter().filter(|signer| has_refused(signer)).count() < 2 {
        assert!(started.elapsed() < TIMEOUT, "no signer refused it");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
}

fn read_draft(draft: &Path) -> Rollback {
    serde_json::from_slice(&std::fs::read(draft).unwrap()).unwrap()
}

fn sign_rollback(strongroom: &Deployment, draft: &Path, approver: usize) -> PathBuf {
    let user = &strongroom.staff.institution.approvers[approver];
    let out = strongroom.root.join(format!("signature-{approver}"));
    let mut sign = strongroom.staff.binaries.cli();
    sign.args(["log", "rollback", "sign", "--yes"]).arg(draft);
    sign.arg("--config").arg(user.config(&strongroom.staff.url)).arg("--out").arg(&out);
    assert!(must(&mut sign).contains("rollback"));
    out
}

fn apply_rollback(
    strongroom: &Deployment,
    draft: &Path,
    signatures: &[PathBuf],
    out: &Path,
) -> Command {
    let mut apply = log_command(strongroom, &["rollback", "apply"]);
    apply.arg("--draft").arg(draft).arg("--out").arg(out);
    for signature in signatures {
        apply.arg("--signature").arg(signature);
    }
    apply
}

/// Has the quorum abandon all entries that the log lacks, although they are witnessed. Obtains a
/// valid certificate after invalid ones are refused, and continues the log with it. The signers must
/// be running.
pub(crate) fn roll_back_log(strongroom: &Deployment) -> PathBuf {
    let path = |name: &str| strongroom.root.join(name);
    let draft = strongroom.server.data.join("rollback.draft");
    let certificate = path("certificate");
    let last = log_head(strongroom).position.to_string();
    must(&mut log_command(strongroom, &["recover", "--abandon-witnessed-after", &last]));
    let signatures = [sign_rollback(strongroom, &draft, 0), sign_rollback(strongroom, &draft, 1)];
    // Tries too few signatures, one user's twice, and signatures for another draft.
    let error = refused(&mut apply_rollback(strongroom, &draft, &signatures[..1], &certificate));
    assert!(error.contains("1 given, 2 required"), "{error}");
    let twice = [signatures[0].clone(), signatures[0].clone()];
    let error = refused(&mut apply_rollback(strongroom, &draft, &twice, &certificate));
    assert!(error.contains("signed the rollback twice"), "{error}");
    let other = path("other");
    let rollback = Rollback { abandons_witnessed: false, ..read_draft(&draft) };
    std::fs::write(&other, serde_json::to_vec(&rollback).unwrap()).unwrap();
    let error = refused(&mut apply_rollback(strongroom, &other, &signatures, &certificate));
    assert!(error.contains("not valid for this rollback"), "{error}");
    assert!(!certificate.exists(), "a refused certificate is not written");
    must(&mut apply_rollback(strongroom, &draft, &signatures, &certificate));
    let error = refused(&mut apply_rollback(strongroom, &draft, &signatures, &path("again")));
    assert!(error.contains("can't follow rollback 1"), "{error}");
    certificate
}

/// Returns the command that applies the rollback certificate to the signer with this index.
pub(crate) fn roll_back(strongroom: &Deployment, signer: usize, certificate: &Path) -> Command {
    let mut roll_back = strongroom.staff.binaries.signer();
    let config = strongroom.signers[signer].directory.join("signer.toml");
    roll_back.arg("rollback").arg("--config").arg(config);
    roll_back.arg("--certificate").arg(certificate);
    roll_back
}

/// Leaves the last signer on a branch that only it has seen, and the server stopped.
fn fork_last_signer(strongroom: &mut Deployment) {
    for signer in &mut strongroom.signers[..3] {
        signer.stop();
    }
    with_backup(strongroom, "backup");
    let client = serde_json::json!({ "external_id": "only-on-the-fork" });
    strongroom.staff.initiator().post("/clients", &client).ok();
    let started = std::time::Instant::now();
    while !std::fs::read_to_string(log_copy(&strongroom.signers[3]))
        .unwrap()
        .contains("only-on-the-fork")
    {
        assert!(started.elapsed() < TIMEOUT, "the signer didn't store the entry");
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    strongroom.server.stop();
    strongroom.signers[3].stop();
    restore(strongroom);
    for signer in &mut strongroom.signers[..3] {
        signer.start();
    }
}

#[test]
fn a_fork_ends_on_the_witnessed_branch_and_pays_nothing_twice() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    let [payment, second] =
        strongroom.prepare_withdrawals(NETWORK, 2).map(|payment| payment.divided_by(10));
    fork_last_signer(&mut strongroom);
    strongroom.server.start();
    let paid = strongroom.withdraw(&payment).transaction.id.to_string();
    strongroom.receipt(&paid, "transfer.confirmed");
    strongroom.server.stop();

    // The database is lost, and the operator starts from the copy of the signer on the fork.
    remove_log(&strongroom);
    std::fs::remove_file(strongroom.server.data.join("checkpoint")).unwrap();
    let fork = strongroom.signers[3].export_log().display().to_string();
    strongroom.signers[3].start();
    let output = must(&mut log_command(&strongroom, &["recover", "--from", &fork]));
    assert!(output.contains(&strongroom.signers[3].id), "{output}");
    let draft = strongroom.server.data.join("rollback.draft");
    let rollback = read_draft(&draft);
    assert!(!rollback.abandons_witnessed && rollback.from == log_head(&strongroom), "{rollback:?}");

    let signatures = [0, 1].map(|approver| sign_rollback(&strongroom, &draft, approver));
    let certificate = strongroom.root.join("certificate");
    must(&mut apply_rollback(&strongroom, &draft, &signatures, &certificate));
    strongroom.signers[3].stop();
    must(&mut roll_back(&strongroom, 3, &certificate));
    strongroom.signers[3].start();
    strongroom.server.start();
    strongroom.staff.await_signer(&strongroom.signers[3].id);
    let transaction = strongroom.staff.initiator().get(&format!("/transactions/{paid}")).ok();
    assert_eq!(transaction["state"], "confirmed");
    lift_freeze(&strongroom);
    strongroom.withdraw(&second);
    assert_eq!(received(&strongroom, &payment.destination), payment.amount);
    strongroom.audit_and_stop();
}

fn lift_freeze(strongroom: &Deployment) {
    let freezes =
        strongroom.staff.initiator().wait("/freezes", TIMEOUT, |list| list["data"][0].is_object());
    let freeze = text(&freezes["data"][0], "freeze");
    let unfreeze = serde_json::json!({ "subject": { "unfreeze": { "freezes": [freeze] } } });
    strongroom.staff.post_and_approve("/approvals", &unfreeze);
}

#[test]
fn nothing_is_signed_twice_after_a_quorum_gives_up_entries() {
    let mut strongroom = Deployment::temporary(Networks::without_bitcoin());
    // Two UTXOs, so that two transactions for one transfer could both confirm.
    let [payment, second] =
        strongroom.prepare_withdrawals(NETWORK, 2).map(|payment| payment.divided_by(10));
    // One transfer is approved before the backup, the other by only one of two approvers. Both are
    // paid after the backup, because their node hangs until then.
    strongroom.networks.utxo(NETWORK).signal("STOP");
    let approved = strongroom.staff.start_withdrawal(&payment);
    let (maybe_signed, proposal) = strongroom.staff.request_withdrawal(&second);
    let approvers = strongroom.staff.institution.approvers.clone();
    strongroom.staff.approve_as(&approvers[0], &proposal).unwrap();
    with_backup(&strongroom, "backup");
    strongroom.networks.utxo(NETWORK).signal("CONT");
    strongroom.settle(NETWORK, &approved);
    strongroom.staff.approve_as(&approvers[1], &proposal).unwrap();
    strongroom.settle(NETWORK, &maybe_signed);
    strongroom.server.stop();
    restore(&strongroom);
    let error = strongroom.server.start_expecting_refusal();
    assert!(error.contains("restored older copy") && error.contains("rollback"), "{error}");

    let certificate = roll_back_log(&strongroom);
    for signer in &mut strongroom.signers {
        signer.stop();
    }
    // One signer doesn't get the certificate, so it keeps the abandoned entries and follows no
    // other log.
    for signer in 0..3 {
        must(&mut roll_back(&strongroom, signer, &certificate));
    }
    for signer in &mut strongroom.signers {
        signer.start();
    }
    strongroom.server.start();
    let client = strongroom.staff.initiator();
    let view = client.wait("/log/checkpoint", TIMEOUT, |view| view["size"].is_u64());
    let origin = text(&view, "origin");
    assert!(origin.starts_with("strongroom/") && origin.ends_with("/1"), "{view}");

    strongroom.staff.await_reason(&approved, "all_transfers_frozen");
    let account = client.get(&format!("/accounts/{}", payment.custody.account)).ok();
    let client_page = format!("/clients/{}", text(&account, "client_id"));
    // Every page has the banner, and the first also lists the freeze.
    for (path, count) in [("/security", 2), ("/queue", 1), (&client_page, 1)] {
        let page = client.page(path);
        assert_eq!(page.matches("The log was rolled back, so").count(), count, "{path}: {page}");
        assert!(!page.contains("“log_rolled_back”"), "{path}: {page}");
    }
    lift_freeze(&strongroom);
    // The same transaction is rebuilt and found on chain, so nothing is paid twice.
    strongroom.settle(NETWORK, &approved);
    // A new transfer is paid, with a UTXO that the abandoned entries didn't have.
    strongroom.deposit(&payment.custody, amounts(NETWORK).0 * 2);
    let paid = strongroom.withdraw(&payment).transaction.id.to_string();
    let both = payment.amount * 2;
    assert_eq!(received(&strongroom, &payment.destination), both, "two transfers, each paid once");
    // If this transfer was approved again, the server would pay it with another UTXO. But signers
    // have recorded an attempt.
    strongroom.staff.approve_as(&approvers[1], &proposal).unwrap();
    is_refused_as_conflict(&strongroom);
    let transaction = client.get(&format!("/transactions/{maybe_signed}")).ok();
    assert!(transaction["txid"].is_null(), "{transaction}");
    strongroom.networks.mine(NETWORK, 3);
    assert_eq!(
        received(&strongroom, &second.destination),
        second.amount,
        "paid once, before: {transaction}"
    );
    strongroom.receipt(&paid, "transfer.confirmed");
    let alerts = std::fs::read_to_string(strongroom.server.log()).unwrap();
    assert!(alerts.contains("ALERT"), "the signer that was not told: {alerts}");
    strongroom.signers[3].stop();
    must(&mut roll_back(&strongroom, 3, &certificate));
    strongroom.signers[3].start();
    strongroom.staff.await_signer(&strongroom.signers[3].id);
    strongroom.audit_and_stop();
}

/// The transaction is signed again with a newer blockhash, but finds its receipt on chain.
#[test]
fn a_solana_withdrawal_that_was_paid_in_abandoned_entries_is_booked() {
    const SOLANA: Network = Network::SOLANA_DEVNET;
    let mut strongroom = Deployment::temporary(Networks::with_solana());
    let payment = strongroom.prepare_withdrawal(SOLANA, 1);
    let (transfer, proposal) = strongroom.staff.request_withdrawal(&payment);
    with_backup(&strongroom, "backup");
    strongroom.staff.approve(&proposal);
    let paid = strongroom.settle(SOLANA, &transfer);
    let left = strongroom.staff.available(&payment.custody.account);
    strongroom.server.stop();
    restore(&strongroom);
    let certificate = roll_back_log(&strongroom);
    for signer in 0..strongroom.signers.len() {
        strongroom.signers[signer].stop();
        must(&mut roll_back(&strongroom, signer, &certificate));
        strongroom.signers[signer].start();
    }
    strongroom.server.start();
    lift_freeze(&strongroom);
    strongroom.staff.approve(&proposal);
    strongroom.staff.await_reason(&transfer, "awaiting_losing_attempts");
    strongroom.networks.mine(SOLANA, 200);
    let booked = strongroom.settle(SOLANA, &transfer);
    assert_eq!(booked.transaction.txid, paid.transaction.txid);
    assert_eq!(strongroom.networks.solana().balance(&payment.destination), payment.amount);
    assert_eq!(strongroom.staff.available(&payment.custody.account), left);
    strongroom.audit_and_stop();
}
