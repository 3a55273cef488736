//! `strongroom-mirror resume`: lets a mirror (a read replica) continue after it has halted on a
//! fork. The custody server must again serve the mirror's own history, or one that a quorum has
//! rolled back to an earlier entry.
//!
//! The file `halted` is removed last, so after a crash the mirror is still halted, and the command
//! can be repeated. Nothing that the server sends here is stored: `run` fetches it again, once
//! witnesses have cosigned it.

use std::{
    fs::{self, File},
    io::{self, BufReader, BufWriter, Seek as _},
    path::{Path, PathBuf},
};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::json;
use strongroom_api::application::outbox;
use strongroom_chains::verify_next;
use strongroom_domain::{
    Command, RecordedEntry, State, governance::LogRolledBack, proposal::Subject,
};
use strongroom_eventlog::{
    EntryRef, Position,
    export::{ExportReader, ExportWriter, RawEntry},
};
use strongroom_follower::Client;
use strongroom_secrets::{
    IfExists, Secret, make_private_directory, read_secret, sync_directory, write_durably,
};
use strongroom_service::clock;
use strongroom_store::{PAGE_LIMIT, ReadLog, Record, SqliteLog, copy::append_export};
use strongroom_terminal::{CliOutput, Lines};
use strongroom_webhooks::{Outbox, Webhooks};

use crate::{config::MirrorConfig, data_directory::DataDirectory};

const ADVICE: &str = "The mirror stays halted. Keep its data directory as evidence, and treat the \
                      custody server as compromised (docs/operate/mirror.md)";

/// Ends the halt. `accepted` is the number of the rollback that the operator has agreed to.
pub(crate) async fn run(
    config: &MirrorConfig,
    accepted: Option<u32>,
    stdout: &mut CliOutput<'_>,
) -> Result<()> {
    let directory = DataDirectory::open(&config.data)?;
    let _lock = directory.lock()?;
    let Some(reason) = directory.halt_reason()? else {
        return stdout.report(
            &json!({ "resumed": false }),
            "The mirror isn't halted, so nothing was changed.",
        );
    };
    stdout.text(format_args!("The mirror has halted: {reason}"))?;
    let passphrase = read_secret(&config.passphrase_file)?;
    let server = config.upstreams(&passphrase)?.custody;
    let log = directory.open_log()?;
    let shared = shared_length(&log, &server).await?;
    let evidence = if shared == log.head().position.get() {
        stdout.text("The custody server serves every entry that the mirror has.")?;
        new_evidence_directory(&directory)?
    } else {
        let (number, description) = review_rollback(&directory, &log, &server, shared).await?;
        stdout.text(Lines::split(&description))?;
        ensure!(
            accepted == Some(number),
            "nothing was changed. Confirm the rollback with its approvers, not through the custody \
             server, and then add `--accept-rollback {number}`"
        );
        let evidence = new_evidence_directory(&directory)?;
        export(&log, u64::MAX, File::create_new(evidence.join("log.jsonl"))?).await?.sync_all()?;
        sync_directory(&evidence)?;
        directory.accept_rollback(number)?;
        truncate(&directory, &passphrase, log, shared).await?;
        evidence
    };
    fs::rename(directory.halted(), evidence.join("halted"))?;
    sync_directory(&evidence)?;
    sync_directory(directory.path())?;
    let text = format!("The halt has ended: start the mirror. Keep {}.", evidence.display());
    stdout.report(&json!({ "resumed": true, "evidence": evidence }), Lines::split(text))
}

/// Returns the entry after position `after`, as the server serves it.
async fn served_after(server: &Client, after: u64) -> Result<Option<RawEntry>> {
    Ok(server.entries(after, 0).await?.into_iter().next())
}

/// Returns how many of the log's first entries the server serves too. Each entry commits to all
/// earlier ones, so a binary search suffices.
async fn shared_length(log: &SqliteLog, server: &Client) -> Result<u64> {
    let (mut shared, mut at_most) = (0_u64, log.head().position.get());
    // After a spurious halt, the first probe is the only one.
    let mut probe = at_most;
    while shared < at_most {
        let before = probe.saturating_sub(1);
        let own = log.read_from(Position::new(probe).context("the log is too long")?, 1).await?;
        let theirs = served_after(server, before).await?;
        if own.first().zip(theirs).is_some_and(|(own, theirs)| own.bytes == theirs.entry) {
            shared = probe;
        } else {
            at_most = before;
        }
        probe = shared.midpoint(at_most).saturating_add(1);
    }
    Ok(shared)
}

/// Verifies that the server's entry after the first `shared` is a rollback, describes it to the
/// operator, and returns its number.
async fn review_rollback(
    directory: &DataDirectory,
    log: &SqliteLog,
    server: &Client,
    shared: u64,
) -> Result<(u32, String)> {
    let (first, last) = (shared.saturating_add(1), log.head().position.get());
    let Some(theirs) = served_after(server, shared).await? else {
        bail!("the custody server has only {shared} of the {last} witnessed entries. {ADVICE}");
    };
    let mut state = State::default();
    replay(log, &mut state, shared).await?;
    let differs = format!("the custody server serves another entry {first} than the mirror has");
    let recorded = match verify_next(&state, &theirs) {
        Ok(recorded) => recorded,
        Err(error) => {
            bail!("{differs}, and it is invalid: {}. {ADVICE}", error.to_string().escape_debug())
        }
    };
    let Command::RollBackLog(certificate) = recorded.command else {
        bail!("{differs}, and it isn't a rollback. {ADVICE}");
    };
    let kept = state.clone();
    replay(log, &mut state, last).await?;
    if let Err(refusal) = certificate.check_latest_quorum(state.governance.in_force()?) {
        bail!("{differs}, and it is an unauthorized rollback: {}. {ADVICE}", refusal.reason);
    }
    let LogRolledBack { rollback, signatures, .. } = certificate;
    // Otherwise, the server could bring back a rollback that a later one has abandoned.
    let (number, current) = (rollback.number, state.governance.in_force()?.rollbacks);
    // The same number may be accepted again, after a crash.
    let current = current.max(directory.accepted_rollback()?.saturating_sub(1));
    ensure!(
        number > current,
        "{differs}: rollback {number}, although the mirror's log has reached number {current}. \
         {ADVICE}"
    );
    let approvers: Vec<_> = signatures.iter().map(|signature| signature.user.to_string()).collect();
    let warning = if rollback.abandons_witnessed {
        ""
    } else {
        "WARNING: the quorum didn't agree to abandon witnessed entries, so the recovery missed this \
         mirror's copy. Tell the approvers before they lift the rollback's freeze.\n"
    };
    let description = format!(
        "A quorum has signed rollback {number}, which continues the log from entry {shared}.\n\
         Approvers:  {}\n\
         Abandoned:  the mirror's entries {first} to {last}, written from {} to {}\n\
         The quorum knew of entries up to {}. Every event and posting that the mirror has published \
         from the abandoned entries becomes void, and no webhook reports that.\n{}{warning}",
        approvers.join(", "),
        kept.time,
        state.time,
        rollback.abandoned,
        describe_undone(&kept, &state),
    );
    Ok((number, description))
}

/// Lists what a rollback to `kept` undoes that no account statement shows: the end of an order, and
/// the assignment of a deposit address.
fn describe_undone(kept: &State, abandoned: &State) -> String {
    let ended = kept.open_transfers.iter().filter(|id| abandoned.has_ended(**id));
    let orders = ended.filter_map(|id| {
        let order = kept.transfers.get(id)?.request()?.intent.external_id.as_ref()?;
        Some(format!("  transaction {id} (order {order})\n"))
    });
    let book_transfers = kept.open_proposals.iter().filter_map(|(_, id)| {
        let Subject::BookTransfer(booked) = &kept.proposals.get(id)?.votes()?.opened.subject else {
            return None;
        };
        let has_ended = abandoned.proposals.get(id).is_none_or(|it| it.votes().is_none());
        has_ended.then(|| format!("  book transfer {id} (order {})\n", booked.external_id))
    });
    let addresses = abandoned.active_wallets().flat_map(|(id, wallet)| {
        let before = kept.wallets.get(&id).and_then(|wallet| wallet.active().ok());
        wallet.addresses.deposits_from(0).filter_map(move |(_, address)| {
            let is_new = before.is_none_or(|before| !before.addresses.contains_key(address));
            let account = wallet.addresses.get(address).filter(|_| is_new)?.account?;
            Some(format!("  {address} in wallet {id}, for account {account}\n"))
        })
    });
    let sections: [(&str, String); 2] = [
        (
            "These orders had ended, but are open again. Stop those that your backend has refunded:",
            orders.chain(book_transfers).collect(),
        ),
        (
            "These addresses would go to other clients. Request them again first, in this order:",
            addresses.collect(),
        ),
    ];
    let listed = sections.iter().filter(|(_, lines)| !lines.is_empty());
    listed.flat_map(|(heading, lines)| [*heading, "\n", lines.as_str()]).collect()
}

/// Calls `each` with the entries after position `after`, up to position `until`.
async fn each_record(
    log: &SqliteLog,
    mut after: Position,
    until: u64,
    mut each: impl FnMut(&Record) -> Result<()>,
) -> Result<()> {
    while after.get() < until.min(log.head().position.get()) {
        let page = log.read_from(after.next().context("the log is too long")?, PAGE_LIMIT).await?;
        for record in page.iter().take_while(|record| record.entry.position.get() <= until) {
            each(record)?;
            after = record.entry.position;
        }
    }
    Ok(())
}

/// Advances `state` to position `until`. The mirror verified these entries before it stored them.
async fn replay(log: &SqliteLog, state: &mut State, until: u64) -> Result<()> {
    each_record(log, state.head.position, until, |record| {
        let entry = EntryRef::parse(&record.bytes)?;
        Ok(state.evolve(&RecordedEntry::read(&entry, record.leaf(), &record.payload)?)?)
    })
    .await
}

/// Writes the entries up to position `until` to `file`, in the format of an export.
async fn export(log: &SqliteLog, until: u64, file: File) -> Result<File> {
    let mut writer = ExportWriter::new(BufWriter::new(file));
    let write = |record: &Record| Ok(writer.write(&record.bytes, &record.payload)?);
    each_record(log, Position::START, until, write).await?;
    Ok(writer.finish()?.into_inner().map_err(io::IntoInnerError::into_error)?)
}

/// Creates a directory for this halt, with a copy of the mirror's last checkpoint. The original stays,
/// because it also records that the mirror has served before.
fn new_evidence_directory(directory: &DataDirectory) -> Result<PathBuf> {
    let evidence = directory.evidence().join(clock::now().to_string().replace(':', "-"));
    make_private_directory(&directory.evidence())?;
    make_private_directory(&evidence)?;
    if directory.checkpoint().try_exists()? {
        let checkpoint = fs::read(directory.checkpoint())?;
        write_durably(&evidence.join("checkpoint"), &checkpoint, IfExists::Keep)?;
    }
    sync_directory(&directory.evidence())?;
    sync_directory(directory.path())?;
    Ok(evidence)
}

/// Removes the entries after the first `shared`, and everything that was derived from them.
///
/// The log goes last. Once it is deleted, a crash leaves some of the shared entries, so the next run
/// only ends the halt, and `run` fetches the rest.
async fn truncate(
    directory: &DataDirectory,
    passphrase: &Secret,
    log: SqliteLog,
    shared: u64,
) -> Result<()> {
    let mut kept = export(&log, shared, tempfile::tempfile_in(directory.path())?).await?;
    kept.rewind()?;
    drop(log);
    let (state, _) = directory.open_state(passphrase).await?;
    let webhooks = Webhooks::new(Vec::new(), Outbox::open(&directory.webhooks())?);
    // Rewinds to `shared` instead of the rollback's own position, with which a single abandoned
    // entry would keep its webhook messages. In exchange, those of the last shared entry may be
    // delivered again.
    outbox::rewind_after_rollback::<anyhow::Error>(&webhooks, &state, shared).await?;
    remove_if_present(&strongroom_secrets::snapshot_path(&directory.snapshots())?)?;
    remove_database(directory, &directory.read_model())?;
    remove_database(directory, &directory.log())?;
    let log = directory.open_log()?;
    Ok(append_export(ExportReader::new(BufReader::new(kept)), &log, |_| ()).await?)
}

/// Durably deletes an SQLite database. The main file goes first, because it is corrupt without its
/// write-ahead log, whereas SQLite discards a write-ahead log that has no database.
fn remove_database(directory: &DataDirectory, path: &Path) -> Result<()> {
    for suffix in ["", "-wal", "-shm"] {
        let mut name = path.as_os_str().to_owned();
        name.push(suffix);
        remove_if_present(Path::new(&name))?;
        sync_directory(directory.path())?;
    }
    Ok(())
}

fn remove_if_present(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.with_context(|| format!("can't delete {}", path.display())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strongroom_domain::{Branch, Date, Intent, TransferId};
    use strongroom_domain_testkit::{
        TestLedger,
        commands::{derive, intent},
        names::{INITIATOR, LTC_ACCOUNT, LTC_WALLET, address, label, transfer_proposal},
    };

    #[test]
    fn a_rollback_names_the_orders_that_it_reopens_and_the_addresses_that_it_loses() {
        let mut ledger = TestLedger::funded();
        let order = label("order-7");
        let transfer = TransferId::for_order(LTC_ACCOUNT, &order, Date::from_timestamp(ledger.now));
        let intent = Intent { transfer, external_id: Some(order), ..intent(1, LTC_WALLET, 1_000) };
        let (proposal, expires_at) = (transfer_proposal(1), ledger.in_an_hour());
        ledger.run(Command::RequestTransfer { intent, proposal, initiator: INITIATOR, expires_at });
        let kept = ledger.state.clone();
        assert_eq!(describe_undone(&kept, &kept), "");

        ledger.run(Command::CancelProposal { proposal, user: INITIATOR });
        ledger.run(derive(LTC_WALLET, address("rltc1qlater"), Branch::Deposit, 1));
        let undone = describe_undone(&kept, &ledger.state);
        let listed: Vec<_> = undone.lines().filter_map(|line| line.strip_prefix("  ")).collect();
        let order = format!("transaction {transfer} (order order-7)");
        let address = format!("rltc1qlater in wallet {LTC_WALLET}, for account {LTC_ACCOUNT}");
        assert_eq!(listed, [order, address]);
    }
}
