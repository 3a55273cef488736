//! Rust types for rows and API objects.
//!
//! The engine stores, filters and exports any projection as JSON. All other code goes through the
//! struct that `row!` declares, which is also the only list of the projection's columns:
//!
//! | to | use |
//! |---|---|
//! | read a whole row from the API | `let deposit: DepositRow = row.parse()?` |
//! | read one column as it is stored | `row.cell(DepositRow::state)?` |
//! | write some columns | `cells!(DepositRow { state: DepositState::Credited })` |
//! | filter | `DepositRow::state.equals(DepositState::Credited)` |
//!
//! Writes are partial, because a row can contain a whole policy or a thousand legs.

mod column_type;
mod macros;

pub(crate) use column_type::column_types;
pub use column_type::{ColumnType, RenderedReason};
pub(crate) use macros::{child_rows, field_column, nested, object, one_of, row, unraw};

use crate::{Column, Filter, Projection, Row, RowMisfit};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Map, Value, json};
use std::marker::PhantomData;

/// The struct that declares a projection's columns, and holds one of its rows as the API returns it.
pub trait TypedRow: Sized {
    /// The projection that has these rows.
    const PROJECTION: &'static Projection;
    /// The columns of [`Self::PROJECTION`].
    const COLUMNS: &'static [Column];
    /// The columns that the API adds on each request, because they don't follow from the log alone.
    const LIVE_COLUMNS: &'static [Column];

    /// Converts a row whose reasons are rendered, and which has its live columns.
    fn from_row(row: Row) -> Result<Self, CellError>;
}

/// A cell that doesn't have its column's type.
#[derive(Debug, thiserror::Error)]
#[error("column {column}: {error}")]
pub struct CellError {
    column: String,
    error: serde_json::Error,
}

/// The column of row type `R` whose values have type `T`, such as `DepositRow::state`.
pub struct TypedColumn<R, T> {
    /// The column's name in SQL and JSON.
    pub name: &'static str,
    types: PhantomData<fn(R) -> T>,
}

impl<R, T> Clone for TypedColumn<R, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<R, T> Copy for TypedColumn<R, T> {}

impl<R, T: ColumnType> TypedColumn<R, T> {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self { name, types: PhantomData }
    }

    /// Selects the rows that have `value` in this column.
    pub fn equals(self, value: impl Into<T::Stored>) -> Filter {
        Filter { cells: vec![(self.name, json!(value.into()))], ..Filter::default() }
    }
}

/// Values for some columns of row type `R`. Build it with [`cells!`](crate::cells).
pub struct Cells<R> {
    values: Map<String, Value>,
    row: PhantomData<fn() -> R>,
}

impl<R> Default for Cells<R> {
    fn default() -> Self {
        Self { values: Map::new(), row: PhantomData }
    }
}

impl<R> Cells<R> {
    /// Wraps a row that was read from the table of `R`.
    pub fn stored(row: Row) -> Self {
        Self { values: row.0, row: PhantomData }
    }

    /// Returns a column's value.
    pub fn get<T: ColumnType>(&self, column: TypedColumn<R, T>) -> Result<T::Stored, CellError> {
        decode(column.name, self.values.get(column.name).cloned().unwrap_or(Value::Null))
    }

    /// Sets a column.
    #[expect(clippy::needless_pass_by_value, reason = "callers build the value in place")]
    pub fn set<T: ColumnType>(&mut self, column: TypedColumn<R, T>, value: T::Stored) {
        self.values.insert(column.name.to_owned(), json!(value));
    }

    /// Like [`Self::set`], for chaining.
    #[must_use]
    pub fn with<T: ColumnType>(mut self, column: TypedColumn<R, T>, value: T::Stored) -> Self {
        self.set(column, value);
        self
    }

    /// Computes a column's new value from its old one. Fails if `change` returns `None`.
    pub fn modify<T: ColumnType>(
        &mut self,
        column: TypedColumn<R, T>,
        change: impl FnOnce(T::Stored) -> Option<T::Stored>,
    ) -> Result<(), RowMisfit> {
        let value = change(self.get(column)?).ok_or(RowMisfit)?;
        self.set(column, value);
        Ok(())
    }

    /// Adds further cells, so that a single statement writes them all.
    #[must_use]
    pub fn and(mut self, further: Self) -> Self {
        self.values.extend(further.values);
        self
    }
}

impl<R> From<Cells<R>> for Row {
    fn from(cells: Cells<R>) -> Self {
        Self(cells.values)
    }
}

impl<R> From<Cells<R>> for Value {
    fn from(cells: Cells<R>) -> Self {
        cells.values.into()
    }
}

/// Builds [`Cells`] from a struct literal that may leave out fields.
#[macro_export]
macro_rules! cells {
    (@value $field:ident) => { $field };
    (@value $field:ident $value:expr) => { $value };
    ($row:ident { $($field:ident $(: $value:expr)?),* $(,)? }) => {
        $crate::Cells::<$row>::default()$(.with($row::$field, $crate::cells!(@value $field $($value)?)))*
    };
}

/// Returns the name of a field of a struct or an enum variant, and fails to compile if there is no
/// such field. Use it where a request can't be built from its type, as in a form or a query string.
/// The field must not have a `serde(rename)`.
///
/// ```
/// use strongroom_api_types::{field_name, requests::CreateWallet};
///
/// assert_eq!(field_name!(CreateWallet.key_id), "key_id");
/// ```
#[macro_export]
macro_rules! field_name {
    ($($owner:ident)::+.$field:ident) => {{
        let _ = matches!(None, Some($($owner)::+ { $field: _value, .. }));
        stringify!($field)
    }};
}

/// Fails to compile unless each struct or enum variant has the listed fields. Use it where they are
/// named out of the compiler's sight, as in a script or in SQL, with a comment that says where.
/// A rename must change that place too. It can't detect a `serde(rename)`.
///
/// ```
/// use strongroom_api_types::{pin_fields, requests::{Freezing, SetFreeze}};
///
/// pin_fields! {
///     SetFreeze { scope, reason }
///     Freezing::Everything {}
/// }
/// ```
#[macro_export]
macro_rules! pin_fields {
    ($($owner:path { $($field:ident),* })+) => {
        const _: fn() = || {$(
            let _ = matches!(None, Some($owner { .. }));
            $(let _ = matches!(None, Some($owner { $field: _value, .. }));)*
        )+};
    };
}

impl Row {
    /// Converts a row from the API to its struct.
    pub fn parse<R: TypedRow>(self) -> Result<R, CellError> {
        R::from_row(self)
    }

    /// Reads one column as it is stored, in which a reason isn't rendered.
    pub fn cell<R, T: ColumnType>(
        &self,
        column: TypedColumn<R, T>,
    ) -> Result<T::Stored, CellError> {
        decode(column.name, self.get(column.name).clone())
    }

    /// Sets a live column.
    pub fn put<R, T: Serialize>(&mut self, column: TypedColumn<R, T>, value: T) {
        self.set(column.name, json!(value));
    }

    pub(crate) fn take<T: DeserializeOwned>(
        &mut self,
        column: &'static str,
    ) -> Result<T, CellError> {
        decode(column, self.0.remove(column).unwrap_or(Value::Null))
    }
}

pub(crate) fn decode<T: DeserializeOwned>(column: &str, value: Value) -> Result<T, CellError> {
    serde_json::from_value(value).map_err(|error| CellError { column: column.to_owned(), error })
}
