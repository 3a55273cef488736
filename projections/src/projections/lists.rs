//! The compliance server's imports of sanctions lists. A file with many changes spans several log
//! entries, and has a row for each.

use crate::{ApplyError, Column, Projection, Rows};
use serde_json::json;
use strongroom_domain::{Address, Event, lists::ListEvent};

/// Imports of sanctions lists, with one row per log entry.
pub static LISTS: Projection = Projection {
    name: "lists",
    row: "list_read",
    description: "Sanctions lists, as the compliance server read them. No transfer can pay an address that \
                  one of them names.",
    key: &["position"],
    owner: None,
    columns: &[
        Column::time("read_at", "When the compliance server read it, by its own clock."),
        Column::text("list", "ofac-sdn", "The list.").filterable(),
        Column::time("published", "When the file was published, as it says."),
        Column::integer("entries", "The individuals, companies and other entities in the file."),
        Column::integer("added", "Addresses that the list names from now on."),
        Column::integer("removed", "Addresses that it names no more."),
        Column::integer("remaining_changes", "Changes of the same file that later entries have."),
        Column::hash("sha256", "The file's SHA-256."),
    ],
    apply: |rows, logged| {
        let Event::List(ListEvent::ListRead(read)) = logged.event else { return Ok(()) };
        rows.insert(json!({
            "read_at": read.signed.at, "list": read.list, "published": read.published,
            "entries": read.entries, "added": read.added.len(), "removed": read.removed.len(),
            "remaining_changes": read.rest, "sha256": read.sha256,
        }))
    },
};

/// The addresses that each list currently contains.
pub static LISTED_ADDRESSES: Projection = Projection {
    name: "listed_addresses",
    row: "listed_address",
    description: "The addresses that are currently on a sanctions list or on the institution's own blocklist.",
    key: &["address", "list"],
    owner: None,
    columns: &[
        Column::address("address", "The listed address."),
        Column::text("list", "ofac-sdn", "The list."),
    ],
    apply: |rows, logged| {
        let Event::List(ListEvent::ListRead(read)) = logged.event else { return Ok(()) };
        for address in &read.added {
            rows.insert(json!({ "address": address, "list": read.list }))?;
        }
        for address in &read.removed {
            rows.take(&[address, &read.list])?;
        }
        Ok(())
    },
};

/// Returns whether an address, or another with the same spender, is on a list that the policy in force
/// requires.
pub(super) fn is_listed(rows: &Rows<'_>, address: &Address) -> Result<bool, ApplyError> {
    // With the `+`, SQLite parses the policy only after it has found an address.
    let sql = "SELECT address FROM listed_addresses WHERE address BETWEEN ? AND ? AND +list IN (
                   SELECT value FROM json_each(
                       (SELECT policy FROM policies ORDER BY row DESC LIMIT 1),
                       '$.compliance.lists.need'))";
    let (first, last) = address.spender_range().into_inner();
    let mut statement = rows.db().prepare_cached(sql)?;
    for listed in
        statement.query_map([first.as_str(), last.as_str()], |row| row.get::<_, String>(0))?
    {
        if listed?.parse().is_ok_and(|listed| address.has_same_spender(&listed)) {
            return Ok(true);
        }
    }
    Ok(false)
}
