//! One row of a projection, as JSON.

use crate::{CellError, Column, Kind};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use strongroom_domain::{Asset, Reason};

static NULL: Value = Value::Null;

/// A row: its `position` and its columns by name.
///
/// The accessors that take a name are for code that works on any projection. Code that knows its
/// projection uses [`Self::parse`] or [`Self::cell`].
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

    /// Returns the objects in a list column, as rows.
    pub fn rows(&self, column: &str) -> Vec<Self> {
        self.get(column).as_array().into_iter().flatten().map(Self::from_json).collect()
    }

    /// Returns the position of the log entry that created the row.
    pub fn position(&self) -> u64 {
        self.get("position").as_u64().unwrap_or_default()
    }

    /// Returns the asset in which the row's amounts are denominated, if it has one.
    pub fn asset(&self) -> Option<Asset> {
        self.text("asset").parse().ok()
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
/// The projection engine reports it with the name of the row.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("the event doesn't fit the row")]
pub struct RowMisfit;

impl From<CellError> for RowMisfit {
    fn from(_: CellError) -> Self {
        Self
    }
}
