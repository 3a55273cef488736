//! The log's entries, event by event.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::json;
use strongroom_domain::Command;

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    rows.insert(json!({
        "number": logged.number, "time": logged.time,
        "command": command_name(logged.command), "stream": logged.stream.to_string(), "kind": logged.event.kind(),
        "actor": logged.actor, "leaf": logged.head.leaf,
    }))
}

/// Returns a command's name as it appears in the log.
fn command_name(command: &Command) -> String {
    let mut start = [0; 64];
    // A command's JSON starts with its name. Serialization stops with an error when the buffer is
    // full, which skips the rest.
    let out: &mut dyn std::io::Write = &mut start.as_mut_slice();
    drop(serde_json::to_writer(out, command));
    String::from_utf8_lossy(&start).split('"').nth(1).unwrap_or_default().to_owned()
}
