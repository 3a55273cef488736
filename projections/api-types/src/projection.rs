//! The declaration of a projection.

use crate::Column;

/// A table derived from the log.
pub struct Projection {
    /// The name of its table.
    pub name: &'static str,
    /// The API's name for a single row.
    pub row: &'static str,
    /// The projection's API documentation, written for a reader who is new to Strongroom.
    pub description: &'static str,
    /// The columns that identify a row. Append-only projections without a natural key use
    /// `position`.
    pub key: &'static [&'static str],
    /// The column that determines which client owns a row. If there is none, callers that are
    /// restricted to certain clients see no rows.
    pub owner: Option<Owner>,
    /// The declared columns. Every row also has `position`, that of the entry that created it, and,
    /// because positions aren't unique, a sequence number in `row`. Lists are sorted by `row`
    /// unless the caller specifies another column.
    pub columns: &'static [Column],
}

/// How to determine which client owns a row.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Owner {
    /// The `client` column names the owner.
    Client,
    /// The owner is the client of the account in the `account` column.
    Account,
}

impl Owner {
    /// Returns the name of the column.
    pub const fn column(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Account => "account",
        }
    }
}

impl Projection {
    /// Returns whether [`crate::Filter::search`] applies to this projection.
    pub fn is_searchable(&self) -> bool {
        self.columns.iter().any(|column| column.lookup.is_some() && !column.has_days())
    }

    /// Returns the column to which [`crate::Filter::since`] and [`crate::Filter::until`] apply.
    pub fn days_column(&self) -> Option<&'static Column> {
        self.columns.iter().find(|column| column.has_days())
    }

    /// Looks up a declared column by name. The implicit `row` and `position` aren't included.
    pub fn column(&self, name: &str) -> Option<&'static Column> {
        self.columns.iter().find(|column| column.name == name)
    }
}
