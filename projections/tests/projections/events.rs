//! The API's events (such as `deposit.updated`) store only the values that an entry overwrote.
//! These tests compare the objects restored from them with snapshots of every object, taken after
//! each entry.

use std::{collections::BTreeMap, sync::Arc};

use proptest::prelude::*;
use serde_json::{Map, Value};
use strongroom_domain::Tokens;
use strongroom_domain_testkit::TestLedger;
use strongroom_projections::{
    ACCOUNTS, AccountRow, OBJECT_TYPES, ObjectEvent, POSTING, Page, Projections, QueryError,
    StatementScope, View,
};
use strongroom_store::ReadLog;

use crate::{follow::shown, histories::history, questions::memory_log};

/// Rendered objects, by their type and ID.
type Objects = BTreeMap<(&'static str, String), Map<String, Value>>;

fn snapshot(view: &View<'_>) -> Result<Objects, QueryError> {
    let mut objects = Objects::new();
    for object in OBJECT_TYPES.iter().filter(|object| object.event_type.is_some()) {
        view.each(object.projection, |row| {
            let id = row.text(object.id_column()).to_owned();
            objects.insert((object.name, id), object.render(row, &Tokens::default()));
            Ok(())
        })?;
    }
    Ok(objects)
}

fn without_version(mut object: Map<String, Value>) -> Map<String, Value> {
    object.retain(|name, _| !["updated_at", "log_position"].contains(&name.as_str()));
    object
}

/// Checks that the events of one entry are exactly its changes.
fn check_entry(events: &[ObjectEvent], before: &Objects, after: &Objects) {
    let mut changed = after.clone();
    changed.retain(|key, object| before.get(key) != Some(object));
    let mut reported = Objects::new();
    for event in events {
        let key = (event.object.name, event.event.object_id.to_string());
        let render = |row| event.object.render(row, &Tokens::default());
        assert_eq!(
            event.before.as_ref().map(render).map(without_version),
            before.get(&key).cloned().map(without_version),
        );
        assert_eq!(reported.insert(key, render(&event.after)), None);
    }
    assert_eq!(reported, changed);
}

/// Rebuilds the books from `posting.created` alone, and compares them with each account's
/// statement.
fn check_books(view: &View<'_>, events: &[ObjectEvent]) -> Result<(), QueryError> {
    let mut books: BTreeMap<String, i128> = BTreeMap::new();
    for event in events.iter().filter(|event| event.object.name == POSTING.name) {
        let amount = |column| event.after.text(column).parse::<i128>().unwrap();
        let balance = books.entry(event.after.text("account").to_owned()).or_default();
        *balance += amount("received") - amount("paid") - amount("fee");
        assert_eq!(*balance, amount("balance"));
    }
    view.each(&ACCOUNTS, |account| {
        let scope =
            StatementScope { account: account.cell(AccountRow::account)?, from: None, to: None };
        let closing = view.statement(scope, Page::oldest(1))?.closing.to_string();
        let kept = books.get(account.text("account")).copied().unwrap_or_default().to_string();
        assert_eq!([&kept, &closing], [account.text("total"); 2]);
        Ok(())
    })
}

/// Applies a log entry by entry, and then checks the events of each.
pub(crate) async fn checked_read_model(ledger: &TestLedger) -> (Projections, tempfile::TempDir) {
    let directory = tempfile::tempdir().unwrap();
    let log: Arc<dyn ReadLog> = memory_log(ledger).await;
    let projections = Projections::open(directory.path().join("read.db")).unwrap();
    let mut snapshots = vec![Objects::new()];
    for position in 1..=ledger.state.head.position.get() {
        projections.run(shown(Arc::clone(&log), position, 1).await).await.unwrap();
        snapshots.push(projections.view(snapshot).unwrap());
    }
    let checked = projections.view(|view| {
        for (after, pair) in (0..).zip(snapshots.windows(2)) {
            check_entry(&view.events_between(after, after + 1, |_| true)?, &pair[0], &pair[1]);
        }
        Ok(())
    });
    checked.unwrap();
    (projections, directory)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 8, failure_persistence: None, ..ProptestConfig::default() })]

    /// The histories include reorgs of deposits and withdrawals, and overdrafts.
    #[test]
    #[ignore = "exhaustive"]
    fn each_event_has_its_object_as_of_its_entry(
        choices in proptest::collection::vec(any::<(u8, u8)>(), 80..160),
    ) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let ledger = history(&choices);
            let (projections, _directory) = checked_read_model(&ledger).await;
            let end = ledger.state.head.position.get();
            let checked = |view: &View<'_>| check_books(view, &view.events_between(0, end, |_| true)?);
            projections.view(checked).unwrap();
        });
    }
}
