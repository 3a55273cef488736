//! How columns are stored in SQLite.

use crate::{Column, ColumnError, Kind, projection::stored_number};
use rusqlite::types::Value as Cell;
use serde_json::Value;

/// Converts between a [`Column`]'s JSON values and SQLite.
pub(crate) trait StoredColumn: Copy {
    fn sort_key(&self, expression: &str) -> String;
    fn to_cell(self, value: Value) -> Result<Cell, ColumnError>;
    fn to_json(self, cell: Cell) -> Result<Value, ColumnError>;
}

impl StoredColumn for Column {
    /// Wraps `expression`, which is the column or a value compared with it, in the SQL for its sort
    /// key.
    fn sort_key(&self, expression: &str) -> String {
        // Amounts are stored as strings because they can exceed SQLite's integers. They have at
        // most 39 digits, so left-padding them to 40 characters makes them sort numerically.
        if matches!(self.kind, Kind::Amount) {
            return format!("printf('%40s', {expression})");
        }
        let value =
            if self.required { expression.to_owned() } else { format!("ifnull({expression}, '')") };
        if matches!(self.kind, Kind::Text) { format!("lower({value})") } else { value }
    }

    /// Converts a value to its SQLite representation. Fails if it doesn't match the column's kind.
    fn to_cell(self, mut value: Value) -> Result<Cell, ColumnError> {
        if value.is_null() {
            return Ok(Cell::Null);
        }
        let text = |text: &str| Cell::Text(text.to_owned());
        let cell = match self.kind {
            Kind::Id | Kind::Text | Kind::Amount | Kind::Time => value.as_str().map(text),
            Kind::OneOf(values) => value.as_str().filter(|text| values.contains(text)).map(text),
            Kind::Integer => {
                value.as_i64().or_else(|| value.as_u64().map(stored_number)).map(Cell::Integer)
            }
            Kind::Boolean => value.as_bool().map(|is_true| Cell::Integer(is_true.into())),
            Kind::Ids | Kind::Reason | Kind::Json | Kind::Object(_) | Kind::Objects(_) => {
                // The server and the audit tool must store identical strings. Without this, key
                // order depends on a serde_json feature that other crates can enable.
                value.sort_all_objects();
                Some(Cell::Text(value.to_string()))
            }
            Kind::Rows(_) => None,
        };
        cell.ok_or_else(|| ColumnError::WrongKind { column: self.name, value: value.to_string() })
    }

    fn to_json(self, cell: Cell) -> Result<Value, ColumnError> {
        match (cell, self.kind) {
            (Cell::Null, _) => Ok(Value::Null),
            (Cell::Integer(number), Kind::Boolean) => Ok((number != 0).into()),
            (Cell::Integer(number), _) => Ok(number.into()),
            (
                Cell::Text(text),
                Kind::Ids | Kind::Reason | Kind::Json | Kind::Object(_) | Kind::Objects(_),
            ) => serde_json::from_str(&text)
                .map_err(|_| ColumnError::WrongKind { column: self.name, value: text }),
            (Cell::Text(text), _) => Ok(text.into()),
            (other, _) => {
                Err(ColumnError::WrongKind { column: self.name, value: format!("{other:?}") })
            }
        }
    }
}
