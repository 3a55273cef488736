//! The selection and order of rows.

use crate::{ColumnType, TypedColumn};
use serde_json::Value;
use std::{collections::BTreeSet, fmt::Display};
use strongroom_domain::{ClientId, Date};

/// Selects rows of a projection, and their order.
#[derive(Clone, Default, Debug)]
pub struct Filter {
    /// Equality conditions, as pairs of column name and value. All must hold.
    pub cells: Vec<(&'static str, Value)>,
    /// Restricts the result to these clients' rows. `None` means no restriction.
    pub clients: Option<BTreeSet<ClientId>>,
    /// Alternative spellings of a search string. A row must match one of them, as defined by its
    /// columns' [`crate::Lookup`]. If this is empty, all rows match.
    pub search: Vec<String>,
    /// Restricts a page to rows created on or after this day.
    pub since: Option<Date>,
    /// Restricts a page to rows created on or before this day.
    pub until: Option<Date>,
    /// The sort order. `None` means creation order.
    pub sort: Option<Sort>,
}

/// The column to sort by. Ties are broken by creation order.
#[derive(Clone, PartialEq, Debug)]
pub struct Sort {
    /// A sortable column.
    pub column: &'static str,
    /// The column's value in the previous page's last row. Required for every page but the first.
    pub after: Option<Value>,
}

impl Filter {
    /// Selects the rows whose `column` equals `value`.
    pub fn equals(column: &'static str, value: impl Display) -> Self {
        Self { cells: vec![(column, value.to_string().into())], ..Self::default() }
    }

    /// Also requires `value` in `column`.
    #[must_use]
    pub fn and<R, T: ColumnType>(
        mut self,
        column: TypedColumn<R, T>,
        value: impl Into<T::Stored>,
    ) -> Self {
        self.cells.extend(column.equals(value).cells);
        self
    }

    /// Restricts the filter to the rows of `clients`. `None` removes the restriction.
    #[must_use]
    pub fn for_clients(self, clients: Option<BTreeSet<ClientId>>) -> Self {
        Self { clients, ..self }
    }

    /// Sorts by `column`. `after` is its value in the previous page's last row.
    #[must_use]
    pub fn sorted_by(self, column: &'static str, after: Option<Value>) -> Self {
        Self { sort: Some(Sort { column, after }), ..self }
    }
}
