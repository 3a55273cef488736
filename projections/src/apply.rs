//! Applies log entries to all projections.
//!
//! The read model's head advances in the same transaction, so after a crash the projections still
//! end on an entry boundary and resume from there. Each projection's `apply` function updates its
//! rows for one event.

use crate::{
    LoggedEvent,
    error::RunError,
    projection::{AppliedEntry, stored_number},
    projections::{APPLY, PROJECTIONS},
    schema,
};
use rusqlite::{Connection, params};
use strongroom_domain::{Digest, Head, Position, RecordedEntry, RecordedEvent};

/// A decoded log entry.
pub(crate) struct Entry {
    pub(crate) recorded: RecordedEntry,
    /// Who issued the entry's command.
    pub(crate) actor: String,
}

impl Entry {
    pub(crate) const fn applied(&self) -> AppliedEntry {
        AppliedEntry { head: self.recorded.head, time: self.recorded.time }
    }

    fn events(&self) -> impl Iterator<Item = LoggedEvent<'_>> {
        let command = &self.recorded.command;
        let entry_events = self.recorded.events.as_slice();
        let actor = self.actor.as_str();
        self.recorded.each().map(move |RecordedEvent { head, time, number, stream, event }| {
            LoggedEvent { head, time, command, entry_events, actor, number, stream, event }
        })
    }
}

/// Returns the last entry that the projections contain.
pub(crate) fn head(db: &Connection) -> rusqlite::Result<Head> {
    db.prepare_cached("SELECT position, leaf FROM head WHERE id = 1")?.query_row([], |row| {
        let (position, leaf): (i64, String) = (row.get(0)?, row.get(1)?);
        // A malformed hash is mapped to one that matches no log, which triggers a rebuild.
        let leaf = leaf.parse().unwrap_or(Digest([0xff; 32]));
        Ok(Head { position: Position::try_from(position).unwrap_or(Position::LAST), leaf })
    })
}

/// Atomically applies entries that directly follow the head.
pub(crate) fn batch(db: &Connection, entries: &[Entry]) -> Result<Head, RunError> {
    let transaction = db.unchecked_transaction()?;
    let head = within_transaction(&transaction, entries)?;
    transaction.commit()?;
    Ok(head)
}

/// Applies entries that directly follow the head. The caller must have begun a transaction, and
/// must roll it back on an error.
pub(crate) fn within_transaction(db: &Connection, entries: &[Entry]) -> Result<Head, RunError> {
    let mut head = head(db)?;
    for entry in entries {
        let position = entry.recorded.head.position;
        if Some(position) != head.position.next() {
            let reason = format!("it can't follow entry {}", head.position);
            return Err(RunError::Misfit { position, reason });
        }
        let applied = entry.applied();
        for logged in entry.events() {
            for apply in APPLY {
                apply(db, applied, &logged).map_err(|error| error.at(position))?;
            }
        }
        head = entry.recorded.head;
    }
    db.prepare_cached("UPDATE head SET position = ?1, leaf = ?2 WHERE id = 1")?
        .execute(params![stored_number(head.position.get()), head.leaf.to_string()])?;
    Ok(head)
}

/// Empties all projections, so that the next batch starts at the first entry.
pub(crate) fn empty(db: &Connection) -> rusqlite::Result<()> {
    // SQLite keeps a copy of each table while deleting its rows.
    schema::with_temporary_files(db, || {
        let transaction = db.unchecked_transaction()?;
        for projection in PROJECTIONS {
            transaction.execute(&format!("DELETE FROM [{}]", projection.name), [])?;
        }
        // Resets the AUTOINCREMENT counters, so that row numbers start at 1 again.
        transaction.execute_batch("DELETE FROM sqlite_sequence; DELETE FROM deletions")?;
        let no_leaf = Digest::default().to_string();
        transaction.execute("UPDATE head SET position = 0, leaf = ?1 WHERE id = 1", [no_leaf])?;
        transaction.commit()
    })
}
