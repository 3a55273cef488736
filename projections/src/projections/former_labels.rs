//! The earlier labels of clients and accounts.
//!
//! Their labels change without a quorum, so searches match earlier labels too. Otherwise an
//! attacker could move a client's label to another client, and operators who search for it would
//! find only the wrong one.

use crate::{AccountRow, ApplyError, Cells, ClientRow, Rows, TypedColumn, TypedRow};
use std::fmt::Display;
use strongroom_domain::policy::Label;

/// The most earlier labels that a row keeps. The oldest are kept, so that further changes can't
/// push a well-known label out.
const MAX_FORMER_LABELS: usize = 20;

/// A row whose label can change without a quorum.
pub(super) trait Labeled: TypedRow {
    const LABEL: TypedColumn<Self, Option<Label>>;
    const FORMER_LABELS: TypedColumn<Self, Option<Vec<Label>>>;
}

impl Labeled for ClientRow {
    const LABEL: TypedColumn<Self, Option<Label>> = Self::label;
    const FORMER_LABELS: TypedColumn<Self, Option<Vec<Label>>> = Self::former_labels;
}

impl Labeled for AccountRow {
    const LABEL: TypedColumn<Self, Option<Label>> = Self::label;
    const FORMER_LABELS: TypedColumn<Self, Option<Vec<Label>>> = Self::former_labels;
}

/// Returns the update that sets a row's label, and remembers its current one.
pub(super) fn relabel<R: Labeled>(
    rows: &Rows<'_, R>,
    id: &dyn Display,
    label: Label,
) -> Result<Cells<R>, ApplyError> {
    let mut change = Cells::default().with(R::LABEL, Some(label));
    if let Some(row) = rows.find(&[id])?
        && let Some(current) = row.get(R::LABEL)?
    {
        let mut former = row.get(R::FORMER_LABELS)?.unwrap_or_default();
        if !former.contains(&current) && former.len() < MAX_FORMER_LABELS {
            former.push(current);
            change.set(R::FORMER_LABELS, Some(former));
        }
    }
    Ok(change)
}
