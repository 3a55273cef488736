//! The log's entries, event by event.

use crate::{ApplyError, EntryRow, LoggedEvent, Rows, cells};
use strongroom_domain::Command;

pub(super) fn apply(rows: &Rows<'_, EntryRow>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    rows.insert(cells!(EntryRow {
        number: logged.number,
        time: logged.time,
        command: command_name(logged.command),
        stream: logged.stream.to_string(),
        kind: logged.event.kind().to_owned(),
        actor: logged.actor.to_owned(),
        leaf: logged.head.leaf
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
