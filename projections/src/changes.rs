//! Change data capture: reports which rows each entry changes, so that another database can mirror
//! the projections. The projections are kept in a private temporary database, whose update hook
//! reports the written rows.

use crate::{
    Row,
    apply::{self, Entry},
    error::{OpenError, RunError},
    projection::JsonRows,
    projections::PROJECTIONS,
    schema,
};
use rusqlite::{Connection, hooks::Action};
use std::{
    collections::BTreeSet,
    mem,
    sync::{Arc, Mutex, PoisonError},
};
use strongroom_domain::RecordedEntry;

/// The table name and row number of each written row.
type Written = Arc<Mutex<BTreeSet<(String, i64)>>>;

/// Applies entries to a temporary read model and reports the rows that change. The database is
/// deleted on drop.
pub struct Changes {
    db: Connection,
    written: Written,
}

/// A row that an entry created, changed or removed.
#[derive(Clone, PartialEq, Debug)]
pub struct RowChange {
    /// The name of the row's projection.
    pub projection: &'static str,
    /// The row's number within its projection. Numbers are never reused.
    pub row: u64,
    /// The row's `position` and stored columns, or `None` if the row was deleted.
    pub content: Option<Row>,
}

impl Changes {
    /// Creates empty projections, positioned before the first entry.
    pub fn new() -> Result<Self, OpenError> {
        let mut db = schema::temporary()?;
        let written = Written::default();
        // SQLite calls the hook for each row that it inserts, updates or deletes.
        let written_by_hook = Arc::clone(&written);
        db.update_hook(Some(move |_: Action, _: &str, table: &str, row: i64| {
            let mut written = written_by_hook.lock().unwrap_or_else(PoisonError::into_inner);
            written.insert((table.to_owned(), row));
        }))?;
        Ok(Self { db, written })
    }

    /// Applies the next entry and returns the rows that it changed. The caller must have verified
    /// the entry.
    pub fn apply(
        &self,
        recorded: RecordedEntry,
        actor: String,
    ) -> Result<Vec<RowChange>, RunError> {
        let position = recorded.head.position;
        let entry = Entry { recorded, actor };
        let applied = entry.applied();
        apply::batch(&self.db, &[entry])?;
        let written = mem::take(&mut *self.written.lock().unwrap_or_else(PoisonError::into_inner));
        let mut changes = Vec::new();
        for (table, row) in written {
            // SQLite also reports the table `head`, which isn't a projection.
            let Some(projection) = PROJECTIONS.iter().find(|projection| projection.name == table)
            else {
                continue;
            };
            let rows = JsonRows::new(&self.db, projection, applied);
            let content = rows.numbered(row).map_err(|error| error.at(position))?;
            changes.push(RowChange {
                projection: projection.name,
                row: row.unsigned_abs(),
                content,
            });
        }
        Ok(changes)
    }
}
