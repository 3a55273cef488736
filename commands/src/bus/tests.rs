//! The command bus on real logs. It applies a decision before the disk has it, so many of these tests compare its state
//! with the one that a restart computes from the log.

mod institution;
mod keys;
mod limit;
mod writers;

use super::*;
use institution::{FEE_CAP, Institution, clock, proposal_of, refused_by};
use std::{
    collections::BTreeSet,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::atomic::{AtomicU64, Ordering},
};
use strongroom_store::{
    Append, AppendError, Appended, BoxFuture, PAGE_LIMIT, ReadLog, Record, SqliteLog,
    backend::SplitLog,
};
use strongroom_store_testkit::MemoryLog;

fn memory() -> Arc<dyn AppendLog> {
    Arc::new(MemoryLog::default())
}

fn sqlite() -> (tempfile::TempDir, Arc<dyn AppendLog>) {
    let folder = tempfile::tempdir().unwrap();
    let log = SqliteLog::open(folder.path().join("log.db")).unwrap();
    (folder, Arc::new(log))
}

async fn records(log: &dyn AppendLog) -> Vec<Record> {
    let mut records: Vec<Record> = Vec::new();
    loop {
        let next = records.last().map_or(Position::FIRST, |r| r.entry.position.next().unwrap());
        let page = log.read_from(next, PAGE_LIMIT).await.unwrap();
        if page.is_empty() {
            return records;
        }
        records.extend(page);
    }
}

/// Checks that a restart computes the same state from the log.
async fn assert_replays(institution: &Institution) {
    let again = institution.reopened().await;
    let live = institution.bus.read(Clone::clone);
    let replayed = again.read(Clone::clone);
    assert_eq!(live, replayed);
    assert_eq!(live.digest().unwrap(), replayed.digest().unwrap());
    assert_eq!(live.head.position, institution.log.head().position);
}

#[tokio::test]
async fn new_ids_are_not_of_the_future_after_the_clock_was_ahead() {
    static SECONDS: AtomicU64 = AtomicU64::new(0);
    let clock = || Timestamp::EPOCH.plus_seconds(SECONDS.load(Ordering::Relaxed));
    let bus = Bus::open(memory(), clock).await.unwrap();
    for seconds in [2_000_000_000, 1_800_000_000] {
        SECONDS.store(seconds, Ordering::Relaxed);
        assert_eq!(bus.new_id().get_timestamp().unwrap().to_unix(), (seconds, 0));
    }
}

#[tokio::test]
async fn a_command_and_its_events_are_one_entry() {
    let institution = Institution::with_funds(memory(), 1000).await;
    let request = institution.transfer(500);
    let outcome = institution.bus.execute(request.clone()).await.unwrap();
    let records = records(institution.log.as_ref()).await;
    let last = records.last().unwrap();
    assert_eq!(outcome.position, Some(last.entry.position.get()));
    assert_eq!(last.entry.actor, request.actor.to_string());
    let recorded = crate::recorded(last).unwrap();
    assert_eq!(recorded.command, request.command);
    let kinds: BTreeSet<_> = recorded.each().map(|happened| happened.event.kind()).collect();
    for kind in ["transfer.requested", "account.hold-placed", "proposal.opened"] {
        assert!(kinds.contains(kind), "{kinds:?}");
        assert!(outcome.has(kind));
    }
    assert_eq!(outcome.subject, request.subject);
}

fn snapshot(bus: &Bus) -> Snapshot {
    let mut written = Vec::new();
    bus.write_snapshot(&mut written).unwrap();
    serde_json::from_slice(&written).unwrap()
}

/// Opens another bus on the log, which begins with this snapshot.
async fn open_with_snapshot(log: &Arc<dyn AppendLog>, snapshot: Snapshot) -> Bus {
    let log = Arc::clone(log);
    let clock = LogClock::new(clock);
    Bus::open_with_clock(log, clock, Some(snapshot), &|_| ()).await.unwrap()
}

#[tokio::test]
async fn a_bus_reads_only_the_entries_after_its_snapshot() {
    let mut institution = Institution::with_funds(memory(), 1000).await;
    let before = snapshot(&institution.bus);
    institution.bus.execute(institution.transfer(100)).await.unwrap();
    institution.bus = open_with_snapshot(&institution.log, before).await;
    assert_eq!(institution.bus.applied(), 1);
    assert_replays(&institution).await;
    // The log checks that the next entry follows the last one.
    institution.bus.execute(institution.transfer(100)).await.unwrap();
    assert_replays(&institution).await;
}

#[tokio::test]
async fn a_snapshot_of_another_log_is_ignored() {
    let short = Institution::with_funds(memory(), 1000).await;
    let long = Institution::with_funds(memory(), 1000).await;
    long.bus.execute(long.transfer(100)).await.unwrap();
    // One has another entry at that position, and the other has none.
    for (institution, foreign) in [(&long, &short), (&short, &long)] {
        let bus = open_with_snapshot(&institution.log, snapshot(&foreign.bus)).await;
        assert_eq!(bus.applied(), institution.log.head().position.get());
        assert_eq!(bus.read(Clone::clone), institution.reopened().await.read(Clone::clone));
    }
}

#[tokio::test]
async fn a_refusal_leaves_nothing_behind() {
    let institution = Institution::with_funds(memory(), 1000).await;
    let head = institution.log.head();
    let before = institution.bus.read(Clone::clone);
    let refused = institution.bus.execute(institution.transfer(1000)).await.unwrap_err();
    assert_eq!(refused_by(&refused), "account-overdraw");
    assert_eq!(institution.log.head(), head);
    assert_eq!(institution.bus.read(Clone::clone), before);
}

/// The rules in `domain` allow the entry, but it would stop every signer for good.
#[tokio::test]
async fn an_address_that_signers_would_refuse_is_not_committed() {
    let institution = Institution::with_funds(memory(), 1000).await;
    let before = institution.bus.read(Clone::clone);
    let derived = strongroom_domain::wallet::AddressDerived {
        address: "rltc1qstranger".parse().unwrap(),
        path: strongroom_domain::AddressPath::deposit(1),
        account: Some(institution.account),
    };
    let derive = Command::DeriveAddress { wallet: institution.wallet, derived };
    let refused = institution.bus.record(derive).await.unwrap_err();
    assert_eq!(refused_by(&refused), "signer-address");
    assert_eq!(institution.bus.read(Clone::clone), before);
    assert_replays(&institution).await;
}

/// Otherwise it would wait for itself forever, and everybody else for it.
#[tokio::test]
async fn a_read_that_uses_the_bus_again_panics_and_stops_the_bus() {
    let institution = Institution::with_funds(memory(), 1000).await;
    let bus = &institution.bus;
    let nested = catch_unwind(AssertUnwindSafe(|| bus.read(|_| bus.now())));
    assert!(nested.is_err());
    let stopped = bus.execute(institution.transfer(100)).await.unwrap_err();
    assert!(matches!(stopped, CommandError::Corrupt { .. }), "{stopped}");
}

/// Otherwise the log would refuse it after the bus has applied it, and the bus would stop.
/// After the refusal, the bus continues.
#[tokio::test]
async fn a_command_too_large_for_an_entry_is_refused() {
    let institution = Institution::with_funds(memory(), 1000).await;
    let refused = institution.lose_signer("a".repeat(1024 * 1024)).await.unwrap_err();
    assert_eq!(refused_by(&refused), "entry-size");
    institution.bus.execute(institution.transfer(500)).await.unwrap();
    assert_replays(&institution).await;
}

#[tokio::test]
async fn a_restart_restores_the_same_state() {
    let (_folder, log) = sqlite();
    let institution = Institution::with_funds(log, 5000).await;
    assert_replays(&institution).await;
    let open = institution.transfer(500);
    institution.bus.execute(open.clone()).await.unwrap();
    let approved = institution.transfer(600);
    institution.bus.execute(approved.clone()).await.unwrap();
    for approver in 0..2 {
        let answer = institution.answer(proposal_of(&approved), approver);
        institution.bus.execute(answer).await.unwrap();
    }
    let cancelled = institution.transfer(700);
    institution.bus.execute(cancelled.clone()).await.unwrap();
    let proposal = proposal_of(&cancelled);
    let maker = institution.maker;
    institution.run(strongroom_domain::Command::CancelProposal { proposal, person: maker }).await;
    assert_replays(&institution).await;
    assert_eq!(institution.available(&institution.bus), 5000 - 500 - 600 - 2 * FEE_CAP);
}

/// A proposal can be closed by a command that was decided before its opening was durable.
#[tokio::test]
async fn a_proposal_that_is_closed_at_once_has_no_statement() {
    let (_folder, log) = sqlite();
    let institution = Institution::with_funds(log, 5000).await;
    let request = institution.transfer(700);
    let proposal = proposal_of(&request);
    let maker = institution.maker;
    let cancel = strongroom_domain::Command::CancelProposal { proposal, person: maker };
    let cancel = Request::new(cancel, strongroom_domain::Actor::Person(maker));
    let (opened, closed) =
        tokio::join!(institution.bus.execute(request), institution.bus.execute(cancel));
    opened.unwrap();
    closed.unwrap();
    assert!(statement_text(&institution.bus, &institution, proposal).is_err());
    assert_replays(&institution).await;
}

/// Returns the statement that an approver reads, or why there is none yet.
fn statement_text(
    bus: &Bus,
    institution: &Institution,
    proposal: ProposalId,
) -> Result<String, Refusal> {
    let approver = institution.approvers[0].0;
    bus.statement(proposal, Answer::Approve, approver)
}

/// A log that never finishes an append.
struct Hanging(Arc<dyn AppendLog>);

impl SplitLog for Hanging {
    fn reading(&self) -> &dyn ReadLog {
        &*self.0
    }
}

impl AppendLog for Hanging {
    fn append(&self, _: Append) -> BoxFuture<'static, Result<Appended, AppendError>> {
        Box::pin(std::future::pending())
    }

    fn stop_reason(&self) -> Option<String> {
        None
    }
}

#[tokio::test]
async fn a_proposal_has_no_statement_before_it_is_durable() {
    let institution = Institution::with_funds(memory(), 1000).await;
    let log = Arc::new(Hanging(Arc::clone(&institution.log)));
    let bus = Bus::open(log, clock).await.unwrap();
    assert!(bus.read_settled(|_| ()).is_some());
    let request = institution.transfer(500);
    let proposal = proposal_of(&request);
    let mut asking = Box::pin(bus.execute(request));
    assert!(futures::poll!(&mut asking).is_pending());
    assert!(bus.read(|state| state.opened_at.contains_key(&proposal)));
    let missing = statement_text(&bus, &institution, proposal).unwrap_err();
    assert_eq!(missing.rule.id(), "proposal-not-open");
    assert!(bus.read_settled(|_| ()).is_none());
}

/// It does so after a restart too.
#[tokio::test]
async fn a_statement_names_the_entry_that_opened_its_proposal() {
    let (_folder, log) = sqlite();
    let institution = Institution::with_funds(log, 5000).await;
    let request = institution.transfer(700);
    let proposal = proposal_of(&request);
    let missing = statement_text(&institution.bus, &institution, proposal).unwrap_err();
    assert_eq!(missing.rule.id(), "proposal-not-open");
    // Other entries are appended together with it.
    let first = institution.transfer(1);
    let second = institution.transfer(2);
    let bus = &institution.bus;
    let (a, b, c) = tokio::join!(bus.execute(first), bus.execute(request), bus.execute(second));
    assert!(a.is_ok() && c.is_ok());
    let position = b.unwrap().position.unwrap();
    let records = records(institution.log.as_ref()).await;
    let opened = records.iter().find(|record| record.entry.position.get() == position).unwrap();
    let text = statement_text(&institution.bus, &institution, proposal).unwrap();
    let place =
        format!("Opened at:    entry {} with hash {}\n", opened.entry.position, opened.leaf());
    assert!(text.ends_with(&place), "{text}\n{place}");
    assert!(text.contains("PAY           0.00000700 LTC (700 litoshi)\n"), "{text}");
    let reopened = institution.reopened().await;
    assert_eq!(statement_text(&reopened, &institution, proposal).unwrap(), text);
    // Approvers sign the text that was shown before the restart.
    for approver in 0..2 {
        reopened.execute(institution.answer(proposal, approver)).await.unwrap();
    }
    assert!(reopened.read(|state| state.proposals[&proposal].name() == "approved"));
}
