//! Says which rows each entry changes, so that another database can hold the same projections. It keeps the projections in a
//! temporary database of its own, and SQLite tells it which rows were written there.

use crate::{
    Row, Rows,
    apply::{self, Entry},
    error::{OpenError, RunError},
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

/// The rows that were written: each one's table and number.
type Written = Arc<Mutex<BTreeSet<(String, i64)>>>;

/// All projections, in a database that is gone once this is dropped.
pub struct Changes {
    db: Connection,
    written: Written,
}

/// A row that an entry created, changed or removed.
#[derive(Clone, PartialEq, Debug)]
pub struct RowChange {
    pub projection: &'static str,
    /// The row's number in its projection, which no other row ever gets.
    pub row: u64,
    /// `position` and the stored columns. `None`: the row is gone.
    pub content: Option<Row>,
}

impl Changes {
    /// Begins before the first entry.
    pub fn new() -> Result<Self, OpenError> {
        let db = schema::temporary()?;
        let written = Written::default();
        // SQLite calls the hook for each row that it inserts, updates or deletes.
        let written_by_hook = Arc::clone(&written);
        db.update_hook(Some(move |_: Action, _: &str, table: &str, row: i64| {
            let mut written = written_by_hook.lock().unwrap_or_else(PoisonError::into_inner);
            written.insert((table.to_owned(), row));
        }))?;
        Ok(Self { db, written })
    }

    /// Applies the next entry of a log that the caller has verified. Returns the rows that it changed.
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
            let rows = Rows::new(&self.db, projection, applied);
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
