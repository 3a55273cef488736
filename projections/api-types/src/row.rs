//! One row of a projection, as JSON.

use crate::{CellError, Column, Kind};
use alloy_primitives::U256;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Map, Value};
use std::{fmt::Display, str::FromStr};
use strongroom_domain::{Amount, Reason};

static NULL: Value = Value::Null;

/// A row: its `position` and its columns by name.
#[derive(Clone, PartialEq, Default, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Row(pub Map<String, Value>);

impl Row {
    /// Creates a row from the fields of a JSON object. Any other value yields an empty row.
    pub fn from_json(object: &Value) -> Self {
        Self(object.as_object().cloned().unwrap_or_default())
    }

    /// Returns a column's value, or JSON null if the row has no such column.
    pub fn get(&self, column: &str) -> &Value {
        self.0.get(column).unwrap_or(&NULL)
    }

    /// Returns a column as a string, or `""` if it is missing or isn't a string.
    pub fn text(&self, column: &str) -> &str {
        self.get(column).as_str().unwrap_or_default()
    }

    /// Returns the strings in a list column.
    pub fn texts(&self, column: &str) -> Vec<&str> {
        self.get(column).as_array().into_iter().flatten().filter_map(Value::as_str).collect()
    }

    /// Returns the objects in a list column, as rows.
    pub fn rows(&self, column: &str) -> Vec<Self> {
        self.get(column).as_array().into_iter().flatten().map(Self::from_json).collect()
    }

    /// Returns the position of the log entry that created the row.
    pub fn position(&self) -> u64 {
        self.get("position").as_u64().unwrap_or_default()
    }

    /// Deserializes a column, typically into a domain type.
    pub fn read<T: DeserializeOwned>(&self, column: &str) -> Result<T, CellError> {
        crate::typed::decode(column, self.get(column).clone())
    }

    /// Replaces each stored [`Reason`] with the result of `render`, including those in JSON columns
    /// and nested rows. `columns` are those of the row's projection.
    pub fn render_reasons(&mut self, columns: &[Column], render: &dyn Fn(&Reason) -> Value) {
        render_fields(&mut self.0, columns, render);
    }

    /// Sets a column in this copy of the row, without validating the name or value.
    pub fn set(&mut self, column: &str, value: impl Into<Value>) {
        self.0.insert(column.to_owned(), value.into());
    }

    /// Updates the amount at `path`, which may lead into an object: `["custody", "debits"]`. Fails
    /// if there is no such amount or `change` returns `None`. This can't be done in SQL, because
    /// SQLite's integers have only 64 bits.
    pub fn change_amount(
        &mut self,
        path: &[&str],
        change: impl FnOnce(Amount) -> Option<Amount>,
    ) -> Result<(), RowMisfit> {
        self.change_number(path, change)
    }

    /// Like [`Self::change_amount`], for a total over many postings or accounts. The same funds can
    /// be posted and reversed any number of times, so only 256 bits are sure to hold it.
    pub fn change_total(
        &mut self,
        path: &[&str],
        change: impl FnOnce(U256) -> Option<U256>,
    ) -> Result<(), RowMisfit> {
        self.change_number(path, change)
    }

    /// Adds an amount to the total at `path`. See [`Self::change_total`].
    pub fn add_to_total(&mut self, path: &[&str], amount: Amount) -> Result<(), RowMisfit> {
        self.change_total(path, |total| total.checked_add(U256::from(amount.units())))
    }

    fn change_number<T: FromStr + Display>(
        &mut self,
        path: &[&str],
        change: impl FnOnce(T) -> Option<T>,
    ) -> Result<(), RowMisfit> {
        let (column, fields) = path.split_first().ok_or(RowMisfit)?;
        let mut cell = self.0.get_mut(*column).ok_or(RowMisfit)?;
        for field in fields {
            cell = cell.get_mut(*field).ok_or(RowMisfit)?;
        }
        let number: T = cell.as_str().ok_or(RowMisfit)?.parse().map_err(|_| RowMisfit)?;
        *cell = change(number).ok_or(RowMisfit)?.to_string().into();
        Ok(())
    }
}

fn render_fields(
    fields: &mut Map<String, Value>,
    columns: &[Column],
    render: &dyn Fn(&Reason) -> Value,
) {
    for column in columns {
        let Some(value) = fields.get_mut(column.name) else { continue };
        if let Some(path) = column.reason_path {
            render_at(value, path, render);
        } else if let (Kind::Rows(projection), Value::Array(rows)) = (column.kind, value) {
            for row in rows.iter_mut().filter_map(Value::as_object_mut) {
                render_fields(row, projection.columns, render);
            }
        }
    }
}

fn render_at(value: &mut Value, path: &[&str], render: &dyn Fn(&Reason) -> Value) {
    if let Value::Array(items) = value {
        for item in items {
            render_at(item, path, render);
        }
    } else if let Some((field, rest)) = path.split_first() {
        if let Some(inner) = value.get_mut(*field) {
            render_at(inner, rest, render);
        }
    } else if let Ok(reason) = Reason::deserialize(&*value) {
        *value = render(&reason);
    }
}

/// An event doesn't fit a row: a cell is missing or malformed, or a number would overflow or
/// underflow.
///
/// [`Rows::change`](crate::Rows::change) reports this as [`ApplyError::Misfit`], naming the row.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the event doesn't fit the row")]
pub struct RowMisfit;
