//! The table of a projection, and the reads and writes of its rows as JSON.

use crate::{
    Column, Kind, LOG_POSITION, ObjectType, Projection, Row, RowMisfit, UPDATED_AT,
    column::StoredColumn as _, error::ApplyError, projections::record_change, search,
};
use rusqlite::{Connection, params_from_iter, types::Value as Cell};
use serde_json::{Map, Value, json};
use std::fmt::{Display, Write as _};
use strongroom_domain::{
    Command, Digest, Event, Head, Stream, Timestamp,
    labels::{LabelEvent, LabelTarget},
    policy::Label,
};

/// The index of a projection's first own column in its table and in queries, after `row` and
/// `position`. Cells are read by index, because a lookup by name scans all column names.
pub(crate) const FIRST_OWN_COLUMN: usize = 2;

/// An event together with the log entry that contains it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LoggedEvent<'a> {
    /// The entry's position and hash.
    pub(crate) head: Head,
    /// The entry's timestamp.
    pub(crate) time: Timestamp,
    /// The entry's command.
    pub(crate) command: &'a Command,
    /// All events of the entry.
    pub(crate) entry_events: &'a [(Stream, Event)],
    /// Who issued the command.
    pub(crate) actor: &'a str,
    /// The event's index within the entry, starting at 1.
    pub(crate) number: usize,
    /// The stream to which the event belongs.
    pub(crate) stream: Stream,
    /// The event to apply.
    pub(crate) event: &'a Event,
}

impl LoggedEvent<'_> {
    /// If the event changes a label, returns its target and the new label.
    pub(crate) fn new_label(&self) -> Option<(LabelTarget, Label)> {
        let Event::Label(LabelEvent::LabelChanged(changed)) = self.event else { return None };
        Some((changed.labeled, changed.label.clone()))
    }
}

/// How a [`Projection`] is stored in SQLite.
pub(crate) trait StoredProjection {
    fn create_table(&self) -> String;
    fn cells(&self, row: Value) -> Result<Vec<(&'static str, Cell)>, ApplyError>;
    fn key_condition(&self) -> String;
}

impl StoredProjection for Projection {
    fn create_table(&self) -> String {
        // AUTOINCREMENT prevents reuse of a deleted row's number, which may be a pagination cursor.
        // It costs an extra write per row, so append-only projections go without it.
        let numbering = if self.key.contains(&"position") { "" } else { " AUTOINCREMENT" };
        let mut sql = format!(
            "CREATE TABLE [{}] (row INTEGER PRIMARY KEY{numbering}, position INTEGER NOT NULL",
            self.name
        );
        let stored = || self.columns.iter().filter(|column| column.is_stored());
        // Writing to a `String` can't fail.
        for column in stored() {
            let is_number = matches!(column.kind, Kind::Integer | Kind::Boolean);
            let kind = if is_number { "INTEGER" } else { "TEXT" };
            let not_null = if column.required { " NOT NULL" } else { "" };
            let _ = write!(sql, ", [{}] {kind}{not_null}", column.name);
        }
        // These come last, because the declared columns are read by index.
        for name in stored().filter_map(search::folded_column) {
            let _ = write!(sql, ", [{name}] TEXT");
        }
        if self.key != ["position"] {
            let _ = write!(sql, ", UNIQUE ([{}])", self.key.join("], ["));
        }
        sql.push_str(") STRICT;\n");
        for column in stored().filter(|column| column.filterable) {
            // No filter matches null. Every index ends with the row's number by itself.
            let (table, name) = (self.name, column.name);
            let only =
                if column.required { String::new() } else { format!(" WHERE [{name}] NOT NULL") };
            let _ =
                writeln!(sql, "CREATE INDEX [{table}_by_{name}] ON [{table}] ([{name}]){only};");
        }
        for column in stored().filter(|column| column.sortable || column.has_days()) {
            let key = column.sort_key(&format!("[{}]", column.name));
            let _ = writeln!(
                sql,
                "CREATE INDEX [{0}_sorted_by_{1}] ON [{0}] ({key}, row);",
                self.name, column.name
            );
            if let Some(filter) = column.sorted_within {
                let _ = writeln!(
                    sql,
                    "CREATE INDEX [{0}_sorted_by_{1}_within] ON [{0}] ([{filter}], {key}, row);",
                    self.name, column.name
                );
            }
        }
        sql.extend(stored().map(|column| search::create_index(self.name, column)));
        sql
    }

    /// Converts a JSON object to the cells to store. Rejects unknown columns and invalid values.
    fn cells(&self, row: Value) -> Result<Vec<(&'static str, Cell)>, ApplyError> {
        let misfit = |reason: String| ApplyError::Misfit(format!("{}: {reason}", self.name));
        let Value::Object(row) = row else {
            return Err(misfit("a row must be a JSON object".to_owned()));
        };
        let cell = |(name, value): (String, Value)| {
            let column = self.column(&name).filter(|column| column.is_stored());
            let column = column.ok_or_else(|| misfit(format!("unknown column {name}")))?;
            Ok((column.name, column.to_cell(value).map_err(|error| misfit(error.to_string()))?))
        };
        row.into_iter().map(cell).collect()
    }

    fn key_condition(&self) -> String {
        format!("[{}] = ?", self.key.join("] = ? AND ["))
    }
}

/// The log entry that is being applied.
#[derive(Clone, Copy)]
pub(crate) struct AppliedEntry {
    pub(crate) head: Head,
    pub(crate) time: Timestamp,
}

impl AppliedEntry {
    /// Derives a UUIDv8 for something that has no ID in the log. `kind` and `key` identify it
    /// within the entry.
    ///
    /// The ID depends on the entry's hash, so it is the same on every host and isn't reused after a
    /// rollback. It starts with the position, which keeps writes to its index local.
    pub(crate) fn derive_id(self, kind: &str, key: &str) -> uuid::Uuid {
        let digest =
            Digest::tagged("strongroom/object/v1", &[&self.head.leaf.to_string(), kind, key]);
        let position = self.head.position.get().to_be_bytes().into_iter().skip(2);
        let mut bytes = [0; 16];
        for (to, from) in bytes.iter_mut().zip(position.chain(digest.0)) {
            *to = from;
        }
        uuid::Builder::from_custom_bytes(bytes).into_uuid()
    }
}

/// A projection's rows while an event is applied.
///
/// If the rows are API objects, each write also maintains `updated_at` and `log_position`, and
/// records an event.
#[derive(Clone, Copy)]
pub(crate) struct JsonRows<'a> {
    db: &'a Connection,
    projection: &'static Projection,
    entry: AppliedEntry,
}

impl<'a> JsonRows<'a> {
    pub(crate) const fn new(
        db: &'a Connection,
        projection: &'static Projection,
        entry: AppliedEntry,
    ) -> Self {
        Self { db, projection, entry }
    }

    /// Returns the rows of another projection.
    #[must_use]
    pub(crate) const fn for_projection(&self, projection: &'static Projection) -> Self {
        Self { db: self.db, projection, entry: self.entry }
    }

    pub(crate) const fn entry(&self) -> AppliedEntry {
        self.entry
    }

    /// Returns the connection, for queries that the row-by-row methods can't express.
    pub(crate) const fn db(&self) -> &'a Connection {
        self.db
    }

    /// Inserts a row. Optional columns may be omitted.
    pub(crate) fn insert(&self, mut row: Value) -> Result<(), ApplyError> {
        if let Some(object) = ObjectType::for_projection(self.projection) {
            let names = [object.id_column(), "client"].into_iter();
            let identity = names.filter_map(|name| Some((name.to_owned(), row.get(name)?.clone())));
            record_change(self, object, &Row(identity.collect()), None, false)?;
            row = joined(row, self.version_columns());
        }
        let cells = self.projection.cells(row)?;
        let texts = search::searchable_texts(self.projection, &cells);
        let (names, values) = search::with_folded(self.projection, cells);
        let sql = format!(
            "INSERT INTO [{}] (position, [{}]) VALUES (?{})",
            self.projection.name,
            names.join("], ["),
            ", ?".repeat(names.len())
        );
        let position = Cell::Integer(stored_number(self.entry.head.position.get()));
        let values = std::iter::once(position).chain(values);
        self.db.prepare_cached(&sql)?.execute(params_from_iter(values))?;
        Ok(search::index_texts(self.db, self.projection.name, texts)?)
    }

    /// Inserts a row, or overwrites the one with this key. For IDs that a compromised server can use
    /// again once the state has pruned them.
    ///
    /// The row keeps its creation time, because date ranges rely on rows being in that order.
    pub(crate) fn replace(&self, key: &[&dyn Display], row: Value) -> Result<(), ApplyError> {
        if self.find(key)?.is_none() {
            return self.insert(row);
        }
        let overwritten = self.projection.columns.iter().filter(|column| {
            column.is_stored()
                && !column.has_days()
                && ![UPDATED_AT, LOG_POSITION].contains(&column.name)
        });
        let cell = |column: &Column| (column.name, row.get(column.name).cloned());
        self.update(key, overwritten.map(cell).collect())
    }

    /// Updates the given columns of a row, which must exist.
    pub(crate) fn update(&self, key: &[&dyn Display], changes: Value) -> Result<(), ApplyError> {
        let mut cells = self.projection.cells(changes)?;
        if cells.is_empty() {
            return Ok(());
        }
        if let Some(object) = ObjectType::for_projection(self.projection)
            && self.record_overwritten(object, key, &cells)?
        {
            cells.extend(self.projection.cells(self.version_columns())?);
        }
        let (names, mut values) = search::with_folded(self.projection, cells);
        let name = self.projection.name;
        let condition = self.projection.key_condition();
        let sql = format!("UPDATE [{name}] SET [{}] = ? WHERE {condition}", names.join("] = ?, ["));
        values.extend(text_cells(key));
        match self.db.prepare_cached(&sql)?.execute(params_from_iter(values))? {
            1 => Ok(()),
            _ => Err(self.missing(key)),
        }
    }

    /// Records an event if writing `cells` changes a field of the object, and returns whether it
    /// does.
    fn record_overwritten(
        &self,
        object: &ObjectType,
        key: &[&dyn Display],
        cells: &[(&'static str, Cell)],
    ) -> Result<bool, ApplyError> {
        let fields = || cells.iter().filter(|(name, _)| object.field_name(name).is_some());
        if fields().next().is_none() {
            return Ok(false);
        }
        // Reads only these columns, because a full row can contain a policy or a thousand legs.
        let client = self.projection.owner.and(self.projection.column("client"));
        let names = [object.id_column(), LOG_POSITION].into_iter();
        let names = names.chain(client.map(|column| column.name));
        let mut stored = self.read_columns(key, names.chain(fields().map(|(name, _)| *name)))?;
        let mut previous = Map::new();
        for (name, cell) in fields() {
            let old = stored.get(name);
            let old_cell = self.projection.column(name).map(|column| column.to_cell(old.clone()));
            if !matches!(old_cell, Some(Ok(old_cell)) if old_cell == *cell) {
                previous.insert((*name).to_owned(), old.clone());
            }
        }
        if previous.is_empty() {
            return Ok(false);
        }
        let is_repeated = stored.get(LOG_POSITION) == self.entry.head.position.get();
        // An event exposes the object before and after the change, so if the owner changes, neither
        // client may see it.
        if previous.contains_key("client") {
            stored.set("client", Value::Null);
        }
        record_change(self, object, &stored, Some(previous), is_repeated)?;
        Ok(true)
    }

    /// Reads some stored columns of a row, which must exist.
    fn read_columns(
        &self,
        key: &[&dyn Display],
        names: impl Iterator<Item = &'static str>,
    ) -> Result<Row, ApplyError> {
        let columns: Vec<_> = names.filter_map(|name| self.projection.column(name)).collect();
        let names: Vec<_> = columns.iter().map(|column| column.name).collect();
        let (table, condition) = (self.projection.name, self.projection.key_condition());
        let sql = format!("SELECT [{}] FROM [{table}] WHERE {condition}", names.join("], ["));
        let mut statement = self.db.prepare_cached(&sql)?;
        let mut rows = statement.query(params_from_iter(text_cells(key)))?;
        let stored = rows.next()?.ok_or_else(|| self.missing(key))?;
        to_row(stored, columns.into_iter().zip(0..))
    }

    fn version_columns(&self) -> Value {
        let position = self.entry.head.position.get();
        json!({ UPDATED_AT: self.entry.time, LOG_POSITION: position })
    }

    /// Reads a row, which must exist, passes it to `change`, and writes back what changed. `change`
    /// fails if the event is inconsistent with the row, for example because an amount would fall
    /// below zero.
    pub(crate) fn change(
        &self,
        key: &[&dyn Display],
        change: impl FnOnce(&mut Row) -> Result<(), RowMisfit>,
    ) -> Result<(), ApplyError> {
        let before = self.get(key)?;
        let mut after = before.clone();
        if change(&mut after).is_err() {
            let reason =
                format!("the event doesn't fit {} {}", self.projection.row, describe_key(key));
            return Err(ApplyError::Misfit(reason));
        }
        let changed = after.0.into_iter().filter(|(name, value)| before.get(name) != value);
        self.update(key, Value::Object(changed.collect()))
    }

    /// Removes a row and returns it, if it exists.
    pub(crate) fn take(&self, key: &[&dyn Display]) -> Result<Option<Row>, ApplyError> {
        let row = self.find(key)?;
        if row.is_some() {
            let name = self.projection.name;
            let condition = self.projection.key_condition();
            let sql = format!("DELETE FROM [{name}] WHERE {condition}");
            self.db.prepare_cached(&sql)?.execute(params_from_iter(text_cells(key)))?;
        }
        Ok(row)
    }

    /// Reads a row, if it exists.
    pub(crate) fn find(&self, key: &[&dyn Display]) -> Result<Option<Row>, ApplyError> {
        self.read(&self.projection.key_condition(), text_cells(key))
    }

    /// Reads a row, which must exist.
    pub(crate) fn get(&self, key: &[&dyn Display]) -> Result<Row, ApplyError> {
        self.find(key)?.ok_or_else(|| self.missing(key))
    }

    /// Reads the newest row that has this value in a filterable column.
    pub(crate) fn newest(
        &self,
        column: &str,
        value: &dyn Display,
    ) -> Result<Option<Row>, ApplyError> {
        let condition = format!("[{column}] = ? ORDER BY row DESC LIMIT 1");
        self.read(&condition, text_cells(&[value]))
    }

    /// Reads the row with this number, if it still exists.
    pub(crate) fn numbered(&self, number: i64) -> Result<Option<Row>, ApplyError> {
        self.read("row = ?", std::iter::once(Cell::Integer(number)))
    }

    fn read(
        &self,
        condition: &str,
        values: impl Iterator<Item = Cell>,
    ) -> Result<Option<Row>, ApplyError> {
        let sql = format!("SELECT * FROM [{}] WHERE {condition}", self.projection.name);
        let mut statement = self.db.prepare_cached(&sql)?;
        let mut rows = statement.query(params_from_iter(values))?;
        let Some(stored) = rows.next()? else { return Ok(None) };
        let columns = self.projection.columns.iter().filter(|column| column.is_stored());
        let mut row = to_row(stored, columns.zip(FIRST_OWN_COLUMN..))?;
        row.set("position", stored.get::<_, i64>("position")?);
        Ok(Some(row))
    }

    /// Returns the error for a required row that doesn't exist.
    pub(crate) fn missing(&self, key: &[&dyn Display]) -> ApplyError {
        ApplyError::Misfit(format!("there is no {} {}", self.projection.row, describe_key(key)))
    }
}

/// Converts a query result to a [`Row`]. Each column is paired with the index of its cell.
fn to_row(
    stored: &rusqlite::Row<'_>,
    columns: impl Iterator<Item = (&'static Column, usize)>,
) -> Result<Row, ApplyError> {
    let mut row = Row::default();
    for (column, index) in columns {
        let value = column.to_json(stored.get(index)?);
        row.set(column.name, value.map_err(|error| ApplyError::Misfit(error.to_string()))?);
    }
    Ok(row)
}

/// Merges the columns of two JSON objects, so that a single statement writes them. Each statement
/// rewrites the whole row.
fn joined(mut columns: Value, further_columns: Value) -> Value {
    if let (Value::Object(columns), Value::Object(further)) = (&mut columns, further_columns) {
        columns.extend(further);
    }
    columns
}

fn text_cells(key: &[&dyn Display]) -> impl Iterator<Item = Cell> {
    key.iter().map(|part| Cell::Text(part.to_string()))
}

fn describe_key(key: &[&dyn Display]) -> String {
    key.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

/// Converts a number to an SQLite integer, saturating. Positions end at 2^53 - 1, far below
/// SQLite's limit.
pub(crate) fn stored_number(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
