//! A projection is a table that is computed from the log: its columns, and the function that updates its
//! rows for each event.

use crate::{Column, Kind, Row, RowMisfit, error::ApplyError, search};
use rusqlite::{Connection, params_from_iter, types::Value as Cell};
use serde_json::{Value, json};
use std::fmt::{Display, Write as _};
use strongroom_domain::{
    Command, Event, Head, Position, Stream, Timestamp,
    labels::{LabelEvent, LabelTarget},
};

/// The index of a projection's first column in its table and in queries, after `row` and `position`. Cells are read by
/// their indexes, because each name would be compared with all others.
pub(crate) const FIRST_OWN_COLUMN: usize = 2;

pub struct Projection {
    /// The name of its table.
    pub name: &'static str,
    /// What the API calls one row.
    pub row: &'static str,
    /// Explains the projection to a reader who is new to Strongroom.
    pub description: &'static str,
    /// The columns that identify a row. `position` if none do, because no event changes an earlier row.
    pub key: &'static [&'static str],
    /// The column that says which client a row belongs to. Without one, callers who may see only some clients see no
    /// row.
    pub owner: Option<Owner>,
    /// Each row also has a `position`: that of the entry that created it. Several rows can have the same, so the table
    /// numbers its rows in the column `row`. Lists are sorted by that, unless the caller names another column.
    pub columns: &'static [Column],
    /// Updates the rows for one event.
    pub apply: fn(&Rows<'_>, &LoggedEvent<'_>) -> Result<(), ApplyError>,
}

/// The column that says which client a row belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Owner {
    /// The column `client`.
    Client,
    /// The client of the `account`.
    Account,
}

impl Owner {
    pub(crate) const fn column(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Account => "account",
        }
    }
}

/// An event, with the entry of the log that contains it.
#[derive(Clone, Copy, Debug)]
pub struct LoggedEvent<'a> {
    /// The entry's position and hash.
    pub head: Head,
    /// The entry's date.
    pub time: Timestamp,
    /// The entry's command.
    pub command: &'a Command,
    /// Who gave the command.
    pub actor: &'a str,
    /// The event's place in the entry, counted from 1.
    pub number: usize,
    pub stream: Stream,
    pub event: &'a Event,
}

impl LoggedEvent<'_> {
    /// Returns what got a new label, and the change of its row.
    pub(crate) fn new_label(&self) -> Option<(LabelTarget, Value)> {
        let Event::Label(LabelEvent::LabelChanged(changed)) = self.event else { return None };
        Some((changed.labeled, json!({ "label": changed.label })))
    }
}

impl Projection {
    pub(crate) fn create_table(&self) -> String {
        // With AUTOINCREMENT, a new row never gets the number of a deleted one, after which a list may go on.
        // That costs a write for each row, so projections that only ever add rows do without it.
        let numbering = if self.key.contains(&"position") { "" } else { " AUTOINCREMENT" };
        let mut sql = format!(
            "CREATE TABLE [{}] (row INTEGER PRIMARY KEY{numbering}, position INTEGER NOT NULL",
            self.name
        );
        let stored = || self.columns.iter().filter(|column| column.is_stored());
        // Writing to a String doesn't fail.
        for column in stored() {
            let is_number = matches!(column.kind, Kind::Integer | Kind::Boolean);
            let kind = if is_number { "INTEGER" } else { "TEXT" };
            let not_null = if column.required { " NOT NULL" } else { "" };
            let _ = write!(sql, ", [{}] {kind}{not_null}", column.name);
        }
        if self.key != ["position"] {
            let _ = write!(sql, ", UNIQUE ([{}])", self.key.join("], ["));
        }
        sql.push_str(") STRICT;\n");
        for column in stored().filter(|column| column.filterable) {
            let _ = writeln!(
                sql,
                "CREATE INDEX [{0}_by_{1}] ON [{0}] ([{1}], row);",
                self.name, column.name
            );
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

    /// Says whether [`crate::Filter::search`] can find its rows.
    pub fn is_searchable(&self) -> bool {
        self.columns.iter().any(|column| column.lookup.is_some() && !column.has_days())
    }

    /// The column to which [`crate::Filter::since`] and [`crate::Filter::until`] apply.
    pub fn days_column(&self) -> Option<&'static Column> {
        self.columns.iter().find(|column| column.has_days())
    }

    pub fn column(&self, name: &str) -> Option<&'static Column> {
        self.columns.iter().find(|column| column.name == name)
    }

    /// The cells to store. Refuses columns and values that the projection doesn't have.
    fn cells(&self, row: Value) -> Result<Vec<(&'static str, Cell)>, ApplyError> {
        let misfit = |reason: String| ApplyError::Misfit(format!("{}: {reason}", self.name));
        let Value::Object(row) = row else { return Err(misfit("a row is an object".to_owned())) };
        let cell = |(name, value): (String, Value)| {
            let column = self.column(&name).filter(|column| column.is_stored());
            let column = column.ok_or_else(|| misfit(format!("no column is called {name}")))?;
            Ok((column.name, column.to_cell(value).map_err(|error| misfit(error.to_string()))?))
        };
        row.into_iter().map(cell).collect()
    }

    fn key_condition(&self) -> String {
        format!("[{}] = ?", self.key.join("] = ? AND ["))
    }
}

/// A projection's rows while an event is applied.
#[derive(Clone, Copy)]
pub struct Rows<'a> {
    db: &'a Connection,
    projection: &'static Projection,
    position: Position,
}

impl<'a> Rows<'a> {
    pub(crate) const fn new(
        db: &'a Connection,
        projection: &'static Projection,
        position: Position,
    ) -> Self {
        Self { db, projection, position }
    }

    /// The rows of another projection: to read them, or to fill a projection that has no `apply` function of its own. Projections before this
    /// one in [`crate::PROJECTIONS`] contain the event already.
    #[must_use]
    pub const fn for_projection(&self, projection: &'static Projection) -> Self {
        Self { db: self.db, projection, position: self.position }
    }

    /// For what an `apply` function can't read row by row.
    pub(crate) const fn db(&self) -> &'a Connection {
        self.db
    }

    /// Adds a row. Optional columns can be left out.
    pub fn insert(&self, row: Value) -> Result<(), ApplyError> {
        let (names, values): (Vec<_>, Vec<_>) = self.projection.cells(row)?.into_iter().unzip();
        let sql = format!(
            "INSERT INTO [{}] (position, [{}]) VALUES (?{})",
            self.projection.name,
            names.join("], ["),
            ", ?".repeat(names.len())
        );
        let position = Cell::Integer(stored_number(self.position.get()));
        let values = std::iter::once(position).chain(values);
        self.db.prepare_cached(&sql)?.execute(params_from_iter(values))?;
        Ok(())
    }

    /// Changes some columns of a row, which must exist.
    pub fn update(&self, key: &[&dyn Display], changes: Value) -> Result<(), ApplyError> {
        let (names, mut values): (Vec<_>, Vec<_>) =
            self.projection.cells(changes)?.into_iter().unzip();
        if names.is_empty() {
            return Ok(());
        }
        let name = self.projection.name;
        let condition = self.projection.key_condition();
        let sql = format!("UPDATE [{name}] SET [{}] = ? WHERE {condition}", names.join("] = ?, ["));
        values.extend(text_cells(key));
        match self.db.prepare_cached(&sql)?.execute(params_from_iter(values))? {
            1 => Ok(()),
            _ => Err(self.missing(key)),
        }
    }

    /// Changes a row, which must exist, depending on what it contains. `change` fails if the
    /// event doesn't fit the row, for example because an amount would fall below zero.
    pub fn change(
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
    pub fn take(&self, key: &[&dyn Display]) -> Result<Option<Row>, ApplyError> {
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
    pub fn find(&self, key: &[&dyn Display]) -> Result<Option<Row>, ApplyError> {
        self.read(&self.projection.key_condition(), text_cells(key))
    }

    /// Reads a row, which must exist.
    pub fn get(&self, key: &[&dyn Display]) -> Result<Row, ApplyError> {
        self.find(key)?.ok_or_else(|| self.missing(key))
    }

    /// Reads the newest row that has this value in a filterable column.
    pub fn newest(&self, column: &str, value: &dyn Display) -> Result<Option<Row>, ApplyError> {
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
        let mut row = Row::default();
        row.set("position", stored.get::<_, i64>("position")?);
        let columns = self.projection.columns.iter().filter(|column| column.is_stored());
        for (column, index) in columns.zip(FIRST_OWN_COLUMN..) {
            let value = column
                .to_json(stored.get(index)?)
                .map_err(|error| ApplyError::Misfit(error.to_string()))?;
            row.set(column.name, value);
        }
        Ok(Some(row))
    }

    /// The error for a row that must exist.
    pub(crate) fn missing(&self, key: &[&dyn Display]) -> ApplyError {
        ApplyError::Misfit(format!("there is no {} {}", self.projection.row, describe_key(key)))
    }
}

/// Joins the columns of two objects, so that one statement writes them. Each statement writes the whole row again.
pub(crate) fn joined(mut columns: Value, further_columns: Value) -> Value {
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

/// Converts a position or a row's number for SQLite. Positions end at 2^53 - 1, far below SQLite's limit.
pub(crate) fn stored_number(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
