//! The interface through which an `apply` function reads and writes rows.

use crate::{
    ApplyError, Cells, ColumnType, RowMisfit, TypedColumn, TypedRow,
    projection::{AppliedEntry, JsonRows},
};
use rusqlite::{Connection, OptionalExtension as _, Params};
use std::{fmt::Display, marker::PhantomData, mem};

/// The values of a projection's key columns.
type Key<'a> = &'a [&'a dyn Display];

/// The rows of type `R`, while an event is applied.
pub(crate) struct Rows<'a, R> {
    json: JsonRows<'a>,
    row: PhantomData<R>,
}

impl<'a, R: TypedRow> Rows<'a, R> {
    pub(crate) const fn new(db: &'a Connection, entry: AppliedEntry) -> Self {
        Self { json: JsonRows::new(db, R::PROJECTION, entry), row: PhantomData }
    }

    /// Returns the rows of another projection. Those that precede this one in
    /// [`crate::PROJECTIONS`] have already applied the current event.
    pub(crate) const fn table<Other: TypedRow>(&self) -> Rows<'a, Other> {
        Rows::new(self.db(), self.entry())
    }

    pub(crate) const fn entry(&self) -> AppliedEntry {
        self.json.entry()
    }

    /// Returns the connection, for queries that the row-by-row methods can't express.
    pub(crate) const fn db(&self) -> &'a Connection {
        self.json.db()
    }

    /// Inserts a row. Optional columns may be omitted.
    pub(crate) fn insert(&self, row: Cells<R>) -> Result<(), ApplyError> {
        self.json.insert(row.into())
    }

    /// See [`JsonRows::replace`].
    pub(crate) fn replace(&self, key: Key<'_>, row: Cells<R>) -> Result<(), ApplyError> {
        self.json.replace(key, row.into())
    }

    /// Updates the given columns of a row, which must exist.
    pub(crate) fn update(&self, key: Key<'_>, changes: Cells<R>) -> Result<(), ApplyError> {
        self.json.update(key, changes.into())
    }

    /// See [`JsonRows::change`].
    pub(crate) fn change(
        &self,
        key: Key<'_>,
        change: impl FnOnce(&mut Cells<R>) -> Result<(), RowMisfit>,
    ) -> Result<(), ApplyError> {
        self.json.change(key, |row| {
            let mut cells = Cells::stored(mem::take(row));
            change(&mut cells)?;
            *row = cells.into();
            Ok(())
        })
    }

    /// Removes a row and returns it, if it exists.
    pub(crate) fn take(&self, key: Key<'_>) -> Result<Option<Cells<R>>, ApplyError> {
        Ok(self.json.take(key)?.map(Cells::stored))
    }

    /// Reads a row, if it exists.
    pub(crate) fn find(&self, key: Key<'_>) -> Result<Option<Cells<R>>, ApplyError> {
        Ok(self.json.find(key)?.map(Cells::stored))
    }

    /// Reads a row, which must exist.
    pub(crate) fn get(&self, key: Key<'_>) -> Result<Cells<R>, ApplyError> {
        self.json.get(key).map(Cells::stored)
    }

    /// Reads the newest row that has this value in a filterable column.
    pub(crate) fn newest<T: ColumnType + Display>(
        &self,
        column: TypedColumn<R, T>,
        value: &T,
    ) -> Result<Option<Cells<R>>, ApplyError> {
        Ok(self.json.newest(column.name, value)?.map(Cells::stored))
    }

    /// Reads the first row whose number `sql` selects, if any.
    pub(crate) fn query(
        &self,
        sql: &str,
        values: impl Params,
    ) -> Result<Option<Cells<R>>, ApplyError> {
        let number = self.db().prepare_cached(sql)?.query_row(values, |row| row.get(0));
        let Some(number) = number.optional()? else { return Ok(None) };
        Ok(self.json.numbered(number)?.map(Cells::stored))
    }

    /// Returns the error for a required row that doesn't exist.
    pub(crate) fn missing(&self, key: Key<'_>) -> ApplyError {
        self.json.missing(key)
    }
}
