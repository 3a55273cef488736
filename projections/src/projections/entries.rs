//! The log's entries, event by event.

use crate::{Column, Lookup, Projection};
use serde_json::json;
use strongroom_domain::Command;

/// An index of the log, with one row per event.
pub static ENTRIES: Projection = Projection {
    name: "entries",
    row: "entry",
    description: "Entries of the log. Everything that ever happened here is in one. An entry has a row for each \
                  event that followed from its command.",
    key: &["position", "number"],
    owner: None,
    columns: &[
        Column::integer("number", "The event's place in the entry, starting at 1."),
        Column::time("time", "When the server wrote the entry.").found_by(Lookup::Days),
        Column::text("command", "request_transfer", "The command that was given."),
        Column::text(
            "stream",
            "transfer-0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f",
            "To whose history the event belongs: a transfer's, a key's and so on.",
        )
        .filterable(),
        Column::text("kind", "transfer.requested", "What happened.").filterable(),
        Column::text(
            "actor",
            "user:0193a5b0-7d3e-7c49-8f21-5a6b7c8d9e0f",
            "Who gave the command: a user, or a background job of the server.",
        )
        .filterable(),
        Column::hash("leaf", "The entry's hash in the log's Merkle tree (SHA-256)."),
    ],
    apply: |rows, logged| {
        rows.insert(json!({
            "number": logged.number, "time": logged.time,
            "command": command_name(logged.command), "stream": logged.stream.to_string(), "kind": logged.event.kind(),
            "actor": logged.actor, "leaf": logged.head.leaf,
        }))
    },
};

/// Returns a command's name as it appears in the log.
fn command_name(command: &Command) -> String {
    let mut start = [0; 64];
    // A command's JSON starts with its name. Serialization stops with an error when the buffer is
    // full, which skips the rest.
    let out: &mut dyn std::io::Write = &mut start.as_mut_slice();
    drop(serde_json::to_writer(out, command));
    String::from_utf8_lossy(&start).split('"').nth(1).unwrap_or_default().to_owned()
}
