//! The earlier labels of clients and accounts.
//!
//! Their labels change without a quorum. If a search found only current ones, an attacker could give
//! a client's label to another, and so capture whatever operators do by that name.

use std::fmt::Display;

use serde_json::{Value, json};

use crate::{ApplyError, Column, Lookup, Rows};

/// The first ones are kept, so that further changes can't push a well-known label out.
const MAX_FORMER_LABELS: usize = 20;

pub(super) const FORMER_LABELS: Column = Column::json(
    "former_labels",
    r#"["Example GmbH"]"#,
    "Its first 20 earlier labels, which searches also match. Null if it never had another.",
)
.found_by(Lookup::Part)
.optional();

/// Adds the row's current label to `change`, which is about to replace it.
pub(super) fn remember(
    rows: &Rows<'_>,
    id: &dyn Display,
    mut change: Value,
) -> Result<Value, ApplyError> {
    if let Some((row, fields)) = rows.find(&[id])?.zip(change.as_object_mut()) {
        let mut former = row.get(FORMER_LABELS.name).as_array().cloned().unwrap_or_default();
        let label = row.get("label");
        if label.is_string() && !former.contains(label) && former.len() < MAX_FORMER_LABELS {
            former.push(label.clone());
            fields.insert(FORMER_LABELS.name.to_owned(), json!(former));
        }
    }
    Ok(change)
}
