//! Tests how the read model follows a log. The projections must be identical for any batch size,
//! and after any interruption.

use crate::{
    histories::{base_ledger, history},
    questions::memory_log,
};
use proptest::prelude::*;
use rusqlite::{Connection, types::Value};
use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};
use strongroom_chains_testkit::{
    Steps as _,
    ids::{LTC, transfer_proposal},
};
use strongroom_domain::{AccountId, Amount, approval_message::Vote};
use strongroom_domain_testkit::{TestLedger, names::ANN};
use strongroom_projections::{
    ACCOUNTS, AccountRow, DEPOSITS, DepositRow, ENTRIES, Filter, HOLDS, HoldRow, OpenError,
    POSTINGS, PROPOSALS, Page, PostingRow, Projections, ProposalRow, QueryError, ReadOnly,
    RunError, TRANSFERS, TransferRow, TypedColumn, View, projected_state,
};
use strongroom_store::{
    Head, Position, ReadError, ReadLog, Record, StoredOutcome, Subscription, async_trait,
    eventlog::{Digest, Tile},
};
use strongroom_store_testkit::{MemoryLog, append_missing};
use tokio::{sync::watch, task::JoinHandle, time::Instant};

/// A prefix of a log, served in small pages.
struct Shown {
    log: Arc<dyn ReadLog>,
    heads: watch::Receiver<Head>,
    page: usize,
}

/// Returns the entries of `log` up to `position` as a closed log with pages of `page` entries.
pub(crate) async fn shown(log: Arc<dyn ReadLog>, position: u64, page: usize) -> Arc<dyn ReadLog> {
    let at = Position::new(position).unwrap();
    let head = match log.read_from(at, 1).await.unwrap().first() {
        Some(last) if position > 0 => Head { position: at, leaf: last.leaf() },
        _ => Head::EMPTY,
    };
    // Dropping the sender closes the log.
    let heads = watch::channel(head).1;
    Arc::new(Shown { log, heads, page })
}

#[async_trait]
impl ReadLog for Shown {
    fn head(&self) -> Head {
        *self.heads.borrow()
    }

    async fn read_from(&self, from: Position, limit: usize) -> Result<Vec<Record>, ReadError> {
        let mut page = self.log.read_from(from, limit.min(self.page)).await?;
        page.retain(|record| record.entry.position <= self.head().position);
        Ok(page)
    }

    async fn outcome(&self, caller: &str, key: &str) -> Result<Option<StoredOutcome>, ReadError> {
        self.log.outcome(caller, key).await
    }

    async fn tiles(&self, tiles: &[Tile]) -> Result<Vec<Vec<Digest>>, ReadError> {
        self.log.tiles(tiles).await
    }

    fn subscribe(&self, from: Position) -> Subscription {
        let again = Self { log: Arc::clone(&self.log), heads: self.heads.clone(), page: self.page };
        Subscription::new(Arc::new(again), self.heads.clone(), from)
    }
}

fn tables(path: &Path) -> Vec<(String, Vec<Vec<Value>>)> {
    let db = Connection::open(path).unwrap();
    // The layout of a `_parts` index depends on which entries were applied together.
    let names = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB '*_parts*' ORDER BY name";
    let mut names = db.prepare(names).unwrap();
    let names: Vec<String> =
        names.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect();
    let rows = |name: &String| {
        let mut statement = db.prepare(&format!("SELECT * FROM {name} ORDER BY 1, 2")).unwrap();
        let columns = statement.column_count();
        let cells = |row: &rusqlite::Row<'_>| (0..columns).map(|cell| row.get(cell)).collect();
        statement.query_map([], cells).unwrap().map(Result::unwrap).collect()
    };
    names.iter().map(|name| (name.clone(), rows(name))).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    /// Each restart reopens the file, as after a crash. Uncommitted entries are applied again.
    #[test]
    #[ignore = "exhaustive"]
    fn small_batches_with_restarts_make_the_tables_of_one_rebuild(
        choices in proptest::collection::vec(any::<(u8, u8)>(), 40..160),
        stops in proptest::collection::vec(0.0..1.0_f64, 0..5),
        page in 1_usize..9,
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let directory = tempfile::tempdir().unwrap();
            let (live, once) = (directory.path().join("live.db"), directory.path().join("once.db"));
            let ledger = history(&choices);
            let whole: Arc<dyn ReadLog> = memory_log(&ledger).await;
            let end = ledger.state.head.position.get();
            let mut stops: Vec<u64> = stops.iter().map(|part| multiply(*part, end)).collect();
            stops.sort_unstable();
            stops.push(end);
            for stop in stops {
                let log = shown(Arc::clone(&whole), stop, page).await;
                let projections = Projections::open(&live).unwrap();
                projections.run(log).await.unwrap();
                assert_eq!(projections.head().position.get(), stop);
            }
            let projections = Projections::open(&once).unwrap();
            projections.run(shown(whole, end, 1000).await).await.unwrap();
            assert_eq!(tables(&live), tables(&once));
            compare_with_domain(&once, &ledger);
        });
    }
}

#[expect(
    clippy::float_arithmetic,
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "a part of a small number of entries"
)]
fn multiply(part: f64, total: u64) -> u64 {
    (part * total as f64) as u64
}

/// Compares every account and transfer with `domain`, and checks the trial balance.
fn compare_with_domain(path: &Path, ledger: &TestLedger) {
    let state = &ledger.state;
    let compared = ReadOnly::open(path).unwrap().view(|view| {
        let mut accounts = 0;
        view.each(&ACCOUNTS, |row| {
            let active_account = state.accounts[&row.cell(AccountRow::account)?].active().unwrap();
            let figures = [
                active_account.total,
                active_account.locked(),
                active_account.available(),
                active_account.overdraft,
            ];
            let columns = ["total", "locked", "available", "overdraft"];
            assert_eq!(
                columns.map(|column| row.text(column).to_owned()),
                figures.map(|amount| amount.to_string())
            );
            accounts += 1;
            Ok(())
        })?;
        assert_eq!(accounts, state.accounts.len());
        let mut holds = 0;
        view.each(&HOLDS, |row| {
            let active_account = state.accounts[&row.cell(HoldRow::account)?].active().unwrap();
            assert_eq!(
                row.text("amount"),
                active_account.holds[&row.cell(HoldRow::transaction)?].to_string()
            );
            holds += 1;
            Ok(())
        })?;
        let active_accounts = state.accounts.values().map(|account| account.active().unwrap());
        assert_eq!(
            holds,
            active_accounts.map(|active_account| active_account.holds.len()).sum::<usize>()
        );
        view.each(&TRANSFERS, |row| {
            assert_eq!(
                row.text("state"),
                projected_state(state.transfers[&row.cell(TransferRow::transaction)?].name())
            );
            Ok(())
        })?;
        view.each(&PROPOSALS, |row| {
            assert_eq!(
                row.text("state"),
                projected_state(state.proposals[&row.cell(ProposalRow::proposal)?].name())
            );
            Ok(())
        })?;
        view.each(&DEPOSITS, |row| {
            assert_eq!(row.text("state"), state.deposits[&row.cell(DepositRow::deposit)?].name());
            Ok(())
        })?;
        for (asset, balance) in view.balances()? {
            let total = balance.all();
            assert_eq!(total.debits, total.credits, "{asset}");
        }
        assert_eq!(view.counters()?["transfers"].units(), state.transfers.len() as u128);
        for (account, balance) in added_up_postings(view)? {
            assert_eq!(balance, state.accounts[&account].active().unwrap().total.units());
        }
        Ok(())
    });
    compared.unwrap();
}

/// Checks that each posting's balance follows from the one before, and returns the last of each
/// account.
fn added_up_postings(view: &View<'_>) -> Result<BTreeMap<AccountId, u128>, QueryError> {
    let mut balances: BTreeMap<AccountId, u128> = BTreeMap::new();
    view.each(&POSTINGS, |row| {
        let units = |column: TypedColumn<PostingRow, Amount>| row.cell(column).unwrap().units();
        let balance = balances.entry(row.cell(PostingRow::account)?).or_default();
        *balance = *balance + units(PostingRow::received)
            - units(PostingRow::paid)
            - units(PostingRow::fee);
        assert_eq!(*balance, units(PostingRow::balance), "{row:?}");
        Ok(())
    })?;
    Ok(balances)
}

/// Returns the names of a read model's indexes.
fn indexes(path: &Path) -> Vec<String> {
    let db = Connection::open(path).unwrap();
    let mut names =
        db.prepare("SELECT name FROM sqlite_schema WHERE type = 'index' ORDER BY name").unwrap();
    names.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect()
}

#[tokio::test]
async fn an_interrupted_build_refuses_queries_and_then_ends_with_every_row_and_index() {
    let directory = tempfile::tempdir().unwrap();
    let choices: Vec<_> = (0..=255).zip((0..5).cycle()).collect();
    let ledger = history(&choices);
    let end = ledger.state.head.position.get();
    let log: Arc<dyn ReadLog> = memory_log(&ledger).await;
    let whole = directory.path().join("whole.db");
    Projections::open(&whole).unwrap().run(shown(Arc::clone(&log), end, 9).await).await.unwrap();

    for stop in [0, end / 2, end] {
        let path = directory.path().join(format!("{stop}.db"));
        let building = Projections::open(&path).unwrap();
        let mut records = log.read_from(Position::FIRST, 1000).await.unwrap();
        records.retain(|record| record.entry.position.get() <= stop);
        // As if the log were long.
        building.extend(records, Position::LAST).await.unwrap();
        // This commits, as a longer catch-up does by itself.
        building.check_history(log.as_ref()).await.unwrap();
        assert!(matches!(building.view(|_| Ok(())), Err(QueryError::Rebuilding)));
        let row = building.find_applied(&ACCOUNTS, &Filter::default()).await;
        assert!(matches!(row, Err(QueryError::Rebuilding)));
        drop(building);

        let restarted = Projections::open(&path).unwrap();
        assert_eq!(restarted.head().position.get(), stop);
        restarted.run(shown(Arc::clone(&log), end, 9).await).await.unwrap();
        assert_eq!((tables(&path), indexes(&path)), (tables(&whole), indexes(&whole)));
        compare_with_domain(&path, &ledger);
    }
}

#[tokio::test]
async fn a_standby_that_is_catching_up_can_start_over() {
    let directory = tempfile::tempdir().unwrap();
    let ledger = base_ledger();
    let records = memory_log(&ledger).await.read_from(Position::FIRST, 2).await.unwrap();
    let projections = Projections::open(directory.path().join("read.db")).unwrap();
    projections.extend(records, ledger.state.head.position).await.unwrap();
    assert_eq!(projections.empty().await.unwrap(), Head::EMPTY);
}

#[tokio::test]
async fn a_model_that_is_ahead_of_its_log_is_made_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("read.db");
    let ledger = base_ledger();
    let end = ledger.state.head.position.get();
    let behind = 7;
    let projections = Projections::open(&path).unwrap();
    let log = memory_log(&ledger).await;
    projections.run(shown(log, end, 100).await).await.unwrap();
    let log = memory_log(&ledger).await;
    projections.run(shown(log, behind, 100).await).await.unwrap();
    assert_eq!(projections.head().position.get(), behind);
    let newest = Page::newest(100);
    let entries = projections.view(|view| view.page(&ENTRIES, &Filter::default(), newest));
    let (entries, _) = entries.unwrap();
    assert_eq!((entries[0].position(), entries.last().unwrap().position()), (behind, 1));
}

#[tokio::test]
async fn a_model_of_another_log_is_made_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("read.db");
    let mut ledger = base_ledger();
    let mut other = base_ledger();
    let end = ledger.state.head.position.get();
    // The same length, but a different last entry.
    other.wait(1);
    let projections = Projections::open(&path).unwrap();
    other.see_deposit(LTC, 1, 5).unwrap();
    let log = memory_log(&other).await;
    projections.run(shown(log, end + 1, 100).await).await.unwrap();
    ledger.see_deposit(LTC, 2, 6).unwrap();
    let log = memory_log(&ledger).await;
    projections.run(shown(log, end + 1, 100).await).await.unwrap();
    assert_eq!(projections.head(), ledger.state.head);
    let first = projections.view(|view| view.find(&DEPOSITS, &Filter::default()));
    assert_eq!(first.unwrap().unwrap().text("amount"), "6");
}

#[tokio::test]
async fn a_reader_that_waits_for_an_entry_sees_it() {
    let directory = tempfile::tempdir().unwrap();
    let projections = Projections::open(directory.path().join("read.db")).unwrap();
    let mut ledger = base_ledger();
    let log = memory_log(&ledger).await;
    let running = {
        let projections = projections.clone();
        let log = Arc::clone(&log);
        tokio::spawn(async move { projections.run(log).await })
    };
    let soon = || Instant::now() + Duration::from_mins(1);
    for n in 0..5 {
        ledger.see_deposit(LTC, n, 5).unwrap();
        append_missing(&*log, &ledger.entries).await;
        let position = ledger.state.head.position.get();
        projections.wait_for(position, soon()).await.unwrap();
        let deposit = LTC.deposit(n);
        let deposit =
            projections.read(move |view| view.find(&DEPOSITS, &Filter::equals("deposit", deposit)));
        assert_eq!(deposit.await.unwrap().unwrap().position(), position);
    }
    let head = ledger.state.head.position.get();
    let behind = projections.wait_for(head + 1, Instant::now()).await.unwrap_err();
    assert_eq!((behind.wanted, behind.reached), (head + 1, head));
    running.abort();
}

/// A log and its read model, for tests whose clock is paused while there is work to do.
struct FollowedLog {
    ledger: TestLedger,
    log: Arc<MemoryLog>,
    projections: Projections,
    running: JoinHandle<Result<(), RunError>>,
}

impl FollowedLog {
    /// Starts the read model, and waits until all existing entries are committed.
    async fn start(path: &Path) -> Self {
        let ledger = base_ledger();
        let projections = Projections::open(path).unwrap();
        let follower = projections.clone();
        let log = memory_log(&ledger).await;
        let source = Arc::clone(&log);
        let running = tokio::spawn(async move { follower.run(source).await });
        projections.wait_for(ledger.state.head.position.get(), without_pause()).await.unwrap();
        Self { ledger, log, projections, running }
    }

    /// Appends an entry with a deposit, and returns the filter that finds its row.
    async fn deposit(&mut self, number: u8) -> Filter {
        self.ledger.see_deposit(LTC, number, 5).unwrap();
        append_missing(&*self.log, &self.ledger.entries).await;
        Filter::equals("deposit", LTC.deposit(number))
    }

    fn log_end(&self) -> u64 {
        self.ledger.state.head.position.get()
    }

    fn committed(&self) -> u64 {
        self.projections.view(|view| Ok(view.head()?.position.get())).unwrap()
    }
}

/// Returns a deadline that is missed if the read model sleeps.
fn without_pause() -> Instant {
    Instant::now() + Duration::from_millis(1)
}

#[tokio::test(start_paused = true)]
async fn a_new_row_is_found_without_a_pause_or_a_commit() {
    let directory = tempfile::tempdir().unwrap();
    let mut model = FollowedLog::start(&directory.path().join("read.db")).await;
    let before = model.log_end();
    for number in 0..5 {
        let deposit = model.deposit(number).await;
        model.projections.wait_until_applied(model.log_end(), without_pause()).await.unwrap();
        let row = model.projections.find_applied(&DEPOSITS, &deposit).await.unwrap();
        assert_eq!(row.unwrap().position(), model.log_end());
    }
    assert_eq!(model.committed(), before);
    model.projections.wait_for(model.log_end(), without_pause()).await.unwrap();
    assert_eq!(model.committed(), model.log_end());
}

#[tokio::test(start_paused = true)]
async fn entries_are_committed_even_if_no_caller_waits() {
    let directory = tempfile::tempdir().unwrap();
    let mut model = FollowedLog::start(&directory.path().join("read.db")).await;
    let before = model.log_end();
    // The log never pauses for long enough to count as idle.
    for number in 0..150 {
        model.deposit(number).await;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(before < model.committed() && model.committed() < model.log_end());
    tokio::time::sleep(Duration::from_mins(1)).await;
    assert_eq!(model.committed(), model.log_end());
}

#[tokio::test(start_paused = true)]
async fn what_was_not_committed_is_applied_after_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("read.db");
    let mut model = FollowedLog::start(&path).await;
    let before = model.ledger.state.head;
    let deposit = model.deposit(0).await;
    let end = model.log_end();
    let FollowedLog { log, projections, running, .. } = model;
    projections.wait_until_applied(end, without_pause()).await.unwrap();
    running.abort();
    running.await.unwrap_err();
    drop(projections);

    let projections = Projections::open(&path).unwrap();
    assert_eq!(projections.head(), before);
    projections.run(shown(log, end, 100).await).await.unwrap();
    assert!(projections.view(|view| view.find(&DEPOSITS, &deposit)).unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn readers_never_see_part_of_a_failed_entry() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("read.db");
    let mut model = FollowedLog::start(&path).await;
    // The entry's row is inserted into `entries` before the deposits projection fails.
    Connection::open(&path).unwrap().execute_batch("DROP TABLE deposits").unwrap();
    let before = tables(&path);
    model.deposit(0).await;
    assert!(matches!(model.running.await.unwrap(), Err(RunError::Database(_))));
    let entry = model.projections.find_applied(&ENTRIES, &Filter::default()).await;
    assert!(matches!(entry, Err(QueryError::Closed)));
    assert_eq!(tables(&path), before);
}

#[test]
fn a_file_that_is_something_else_is_left_alone() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log.db");
    let db = Connection::open(&path).unwrap();
    db.execute_batch("CREATE TABLE precious (id INTEGER)").unwrap();
    assert!(matches!(Projections::open(&path), Err(OpenError::NotOurs { .. })));
    db.execute_batch("INSERT INTO precious VALUES (1)").unwrap();
}

#[tokio::test]
async fn a_model_of_another_build_is_replaced_by_the_prepared_one() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("read.db");
    let ledger = base_ledger();
    let log = shown(memory_log(&ledger).await, ledger.state.head.position.get(), 9).await;
    let running = Projections::open(&path).unwrap();
    assert!(Projections::open_successor(&path).unwrap().is_none());
    Connection::open(&path).unwrap().pragma_update(None, "user_version", 99).unwrap();
    Projections::open_successor(&path).unwrap().unwrap().run(log).await.unwrap();
    drop(running);
    assert_eq!(Projections::open(&path).unwrap().head(), ledger.state.head);
    assert!(!directory.path().join("read.db.next").exists());
}

#[tokio::test]
async fn a_model_of_another_build_is_made_again() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("read.db");
    let mut ledger = base_ledger();
    let end = ledger.state.head.position.get();
    let log = memory_log(&ledger).await;
    Projections::open(&path).unwrap().run(shown(log, end, 9).await).await.unwrap();
    Connection::open(&path).unwrap().pragma_update(None, "user_version", 99).unwrap();
    assert!(matches!(ReadOnly::open(&path), Err(OpenError::Format { actual: 99, .. })));
    let projections = Projections::open(&path).unwrap();
    assert_eq!(projections.head().position.get(), 0);
    let intent = ledger.intent(LTC, 1, 10, 1);
    assert!(ledger.request_withdrawal(intent, 1).is_err(), "there is no money yet");
    assert!(ledger.cast_vote(transfer_proposal(1), ANN, Vote::Approve).is_err());
}

#[tokio::test]
async fn the_counters_notice_a_deleted_row_until_the_projections_are_rebuilt() {
    let (ledger, projections, directory) = crate::questions::request().await;
    let transfers = || projections.view(|view| Ok(view.counters()?["transfers"].units())).unwrap();
    let all = ledger.state.transfers.len() as u128;
    assert_eq!(transfers(), all);

    let db = Connection::open(directory.path().join("read.db")).unwrap();
    db.execute("DELETE FROM transfers WHERE row = 2", []).unwrap();
    assert_eq!(transfers(), all - 1);

    projections.empty().await.unwrap();
    assert_eq!(transfers(), 0);
}
