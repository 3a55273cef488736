//! Columns of projections: what they contain, and how SQLite stores it.

use crate::{ColumnError, Projection};
use rusqlite::types::Value as Cell;
use serde_json::Value;
use strongroom_domain::ClientId;

/// A column of a projection. Tables, filters, JSON, CSV, OpenAPI and GraphQL are derived from it.
#[derive(Clone, Copy)]
pub struct Column {
    pub name: &'static str,
    /// Explains the column to a reader who is new to Strongroom.
    pub description: &'static str,
    pub kind: Kind,
    /// An example for the documentation: text, or JSON for [`Kind::Json`]. Other kinds need none.
    pub example: &'static str,
    /// The column has an index, and callers can filter by it.
    pub filterable: bool,
    /// Lists can be sorted by it, with an index.
    pub sortable: bool,
    /// Lists that are filtered by this other column have their own index for sorting.
    pub sorted_within: Option<&'static str>,
    pub lookup: Option<Lookup>,
    /// Every row has a value.
    pub required: bool,
    /// The column isn't stored. Whenever a row is read, this SQL expression computes it. It may use
    /// other projections.
    pub sql: Option<&'static str>,
    /// The field names that lead to the reasons within a value, passing through any arrays. Empty
    /// if the value is itself a reason, and `None` if it contains none.
    pub reason_path: Option<&'static [&'static str]>,
}

/// The way in which a search, or a range of days, finds rows by a column.
#[derive(Clone, Copy)]
pub enum Lookup {
    /// By any part of its text, in upper or lower case. One or two characters find only the beginning, and only if the
    /// column is sortable.
    Part,
    /// By the whole id, or by its last eight characters, which pages show.
    ShortId,
    /// By its whole text. The column must be filterable.
    Whole,
    /// By whatever finds the row of this projection whose key it contains. The column must be filterable.
    Through(&'static Projection),
    /// By a range of days. The column must have the time of the entry that created the row.
    Days,
}

/// What a column contains.
#[derive(Clone, Copy)]
pub enum Kind {
    /// A UUID.
    Id,
    Ids,
    Text,
    /// A whole number of an asset's smallest unit, as a decimal string.
    Amount,
    /// RFC 3339, in UTC.
    Time,
    Integer,
    Boolean,
    /// One of these texts.
    OneOf(&'static [&'static str]),
    /// A [`Reason`](strongroom_domain::Reason) as the log stores it. Readers render it with
    /// [`Row::render_reasons`](crate::Row::render_reasons).
    Reason,
    /// JSON of any form.
    Json,
    /// JSON with these fields.
    Object(&'static [Column]),
    /// A list of such objects.
    Objects(&'static [Column]),
    /// All rows of another projection that have this row's key in a column of the same name.
    Rows(&'static Projection),
}

impl Column {
    const fn new(kind: Kind, name: &'static str, description: &'static str) -> Self {
        Self {
            name,
            description,
            kind,
            example: "",
            filterable: false,
            sortable: false,
            sorted_within: None,
            lookup: None,
            required: true,
            sql: None,
            reason_path: None,
        }
    }

    pub const fn id(name: &'static str, description: &'static str) -> Self {
        Self::new(Kind::Id, name, description)
    }

    pub const fn ids(name: &'static str, description: &'static str) -> Self {
        Self::new(Kind::Ids, name, description)
    }

    pub const fn text(
        name: &'static str,
        example: &'static str,
        description: &'static str,
    ) -> Self {
        Self { example, ..Self::new(Kind::Text, name, description) }
    }

    pub const fn asset(name: &'static str, description: &'static str) -> Self {
        Self::text(name, "litecoin-regtest/ltc", description)
    }

    pub const fn address(name: &'static str, description: &'static str) -> Self {
        Self::text(name, "rltc1q9v5wf6zwnqv9f2w5mqkzl0n4d8qztc7y2kmqhs", description)
    }

    /// A hash, or a key of the same length, in hex.
    pub const fn hash(name: &'static str, description: &'static str) -> Self {
        let example = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";
        Self::text(name, example, description)
    }

    pub const fn amount(name: &'static str, description: &'static str) -> Self {
        Self::new(Kind::Amount, name, description)
    }

    pub const fn time(name: &'static str, description: &'static str) -> Self {
        Self::new(Kind::Time, name, description)
    }

    pub const fn integer(name: &'static str, description: &'static str) -> Self {
        Self::new(Kind::Integer, name, description)
    }

    pub const fn boolean(name: &'static str, description: &'static str) -> Self {
        Self::new(Kind::Boolean, name, description)
    }

    pub const fn one_of(
        name: &'static str,
        values: &'static [&'static str],
        description: &'static str,
    ) -> Self {
        Self::new(Kind::OneOf(values), name, description)
    }

    pub const fn reason(name: &'static str, description: &'static str) -> Self {
        Self::new(Kind::Reason, name, description).with_reasons_at(&[])
    }

    pub const fn json(
        name: &'static str,
        example: &'static str,
        description: &'static str,
    ) -> Self {
        Self { example, ..Self::new(Kind::Json, name, description) }
    }

    pub const fn object(
        name: &'static str,
        fields: &'static [Self],
        description: &'static str,
    ) -> Self {
        Self::new(Kind::Object(fields), name, description)
    }

    pub const fn objects(
        name: &'static str,
        fields: &'static [Self],
        description: &'static str,
    ) -> Self {
        Self::new(Kind::Objects(fields), name, description)
    }

    pub const fn rows(
        name: &'static str,
        projection: &'static Projection,
        description: &'static str,
    ) -> Self {
        Self::new(Kind::Rows(projection), name, description)
    }

    #[must_use]
    pub const fn filterable(self) -> Self {
        Self { filterable: true, ..self }
    }

    #[must_use]
    pub const fn sortable(self) -> Self {
        Self { sortable: true, ..self }
    }

    /// For a filter whose rows can all be at the far end of the order, as those of a cheap asset are among values.
    #[must_use]
    pub const fn sortable_within(self, filter: &'static str) -> Self {
        Self { sortable: true, sorted_within: Some(filter), ..self }
    }

    #[must_use]
    pub const fn found_by(self, lookup: Lookup) -> Self {
        Self { lookup: Some(lookup), ..self }
    }

    #[must_use]
    pub const fn optional(self) -> Self {
        Self { required: false, ..self }
    }

    #[must_use]
    pub const fn computed(self, sql: &'static str) -> Self {
        Self { sql: Some(sql), ..self }
    }

    /// Sets [`Self::reason_path`].
    #[must_use]
    pub const fn with_reasons_at(self, path: &'static [&'static str]) -> Self {
        Self { reason_path: Some(path), ..self }
    }

    /// Whether the projection's table stores the column. Others are computed, or read from another projection.
    pub const fn is_stored(&self) -> bool {
        self.sql.is_none() && !matches!(self.kind, Kind::Rows(_))
    }

    pub(crate) const fn has_days(&self) -> bool {
        matches!(self.lookup, Some(Lookup::Days))
    }

    /// The SQL expression by which rows are sorted, of the column or of a value that is compared with it.
    pub(crate) fn sort_key(&self, expression: &str) -> String {
        // Amounts are text, because they can be larger than SQLite's integers. The longest has 39 digits, so with
        // spaces before them up to 40 characters, texts sort like numbers.
        if matches!(self.kind, Kind::Amount) {
            return format!("printf('%40s', {expression})");
        }
        let value =
            if self.required { expression.to_owned() } else { format!("ifnull({expression}, '')") };
        if matches!(self.kind, Kind::Text) { format!("lower({value})") } else { value }
    }

    /// Reads a filter's value. If it isn't one of this column, the error says what would be.
    pub fn parse(&self, text: &str) -> Result<Value, ColumnError> {
        let column = self.name;
        let value = || text.to_owned();
        match self.kind {
            Kind::Id if text.parse::<ClientId>().is_err() => {
                Err(ColumnError::NotId { column, value: value() })
            }
            Kind::OneOf(allowed) if !allowed.contains(&text) => {
                Err(ColumnError::NotAllowed { column, value: value(), allowed })
            }
            Kind::Id | Kind::Text | Kind::Amount | Kind::Time | Kind::OneOf(_) => Ok(text.into()),
            Kind::Integer => text
                .parse::<u64>()
                .map(Value::from)
                .map_err(|_| ColumnError::NotInteger { column, value: value() }),
            Kind::Boolean => text
                .parse::<bool>()
                .map(Value::from)
                .map_err(|_| ColumnError::NotBoolean { column, value: value() }),
            Kind::Ids
            | Kind::Reason
            | Kind::Json
            | Kind::Object(_)
            | Kind::Objects(_)
            | Kind::Rows(_) => Err(ColumnError::NotFilterable { column }),
        }
    }

    /// Returns the value as SQLite stores it. Refuses a value that the column's kind can't have.
    pub(crate) fn to_cell(self, mut value: Value) -> Result<Cell, ColumnError> {
        if value.is_null() {
            return Ok(Cell::Null);
        }
        let text = |text: &str| Cell::Text(text.to_owned());
        let cell = match self.kind {
            Kind::Id | Kind::Text | Kind::Amount | Kind::Time => value.as_str().map(text),
            Kind::OneOf(values) => value.as_str().filter(|text| values.contains(text)).map(text),
            Kind::Integer => value.as_i64().map(Cell::Integer),
            Kind::Boolean => value.as_bool().map(|is_true| Cell::Integer(is_true.into())),
            Kind::Ids | Kind::Reason | Kind::Json | Kind::Object(_) | Kind::Objects(_) => {
                // The server and the audit tool must write the same text. Without this, the order of
                // fields depends on a feature of serde_json that other crates can enable.
                value.sort_all_objects();
                Some(Cell::Text(value.to_string()))
            }
            Kind::Rows(_) => None,
        };
        cell.ok_or_else(|| ColumnError::WrongKind { column: self.name, value: value.to_string() })
    }

    pub(crate) fn to_json(self, cell: Cell) -> Result<Value, ColumnError> {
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
