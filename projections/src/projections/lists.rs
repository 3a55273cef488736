//! The compliance server's imports of sanctions lists. A file with many changes spans several log
//! entries, and has a row for each.

use crate::{
    ApplyError, ListedAddressRow, LoggedEvent, Rows, SanctionsListRow, SecurityEventRow, cells,
    json_path::json_path,
};
use strongroom_domain::{
    Address, Event,
    policy::{ComplianceRules, ListRules, Policy},
    sanctions_lists::ListEvent,
};

pub(super) fn apply(
    rows: &Rows<'_, SanctionsListRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::List(ListEvent::ListRead(read)) = logged.event else { return Ok(()) };
    rows.insert(cells!(SanctionsListRow {
        read_at: read.signed.at,
        list: read.list.clone(),
        published: read.published,
        entries: read.entries,
        added: read.added.len(),
        removed: read.removed.len(),
        remaining_changes: read.rest,
        sha256: read.sha256
    }))
}

pub(super) fn apply_addresses(
    rows: &Rows<'_, ListedAddressRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::List(ListEvent::ListRead(read)) = logged.event else { return Ok(()) };
    for address in &read.added {
        rows.insert(cells!(ListedAddressRow {
            address: address.clone(),
            list: read.list.clone()
        }))?;
    }
    for address in &read.removed {
        rows.take(&[address, &read.list])?;
    }
    Ok(())
}

/// Returns whether an address is on a sanctions list that the policy in force requires. A listed
/// address also matches if it differs only in a part that doesn't affect who can spend from it.
pub(super) fn is_listed(
    rows: &Rows<'_, SecurityEventRow>,
    address: &Address,
) -> Result<bool, ApplyError> {
    // With the `+`, SQLite parses the policy only after it has found an address.
    let sql = "SELECT address FROM listed_addresses WHERE address BETWEEN ? AND ? AND +list IN (
                   SELECT value FROM json_each(
                       (SELECT policy FROM policies ORDER BY row DESC LIMIT 1), ?))";
    let required = json_path!(Policy.compliance, ComplianceRules.lists, ListRules.need);
    let (first, last) = address.spender_range().into_inner();
    let mut statement = rows.db().prepare_cached(sql)?;
    for listed in statement
        .query_map([first.as_str(), last.as_str(), required], |row| row.get::<_, String>(0))?
    {
        if listed?.parse().is_ok_and(|listed| address.has_same_spender(&listed)) {
            return Ok(true);
        }
    }
    Ok(false)
}
