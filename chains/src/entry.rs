//! How an entry gets into the log, and into the state of its readers. Both functions are [`decide_entry`] with
//! [`check_content`], so the server, `recover`, signers and the audit tool can't disagree about what is valid.

use crate::check_content;
use strongroom_domain::{
    Command, Event, Recorded, RecordedEvent, Refusal, State, Stream, Timestamp,
    audit::{Audited, Violation, decide_entry},
};

/// Returns the events that the server may append for a command. There are none if it changes nothing.
pub fn admit(
    state: &State,
    command: &Command,
    time: Timestamp,
) -> Result<Vec<(Stream, Event)>, Refusal> {
    decide_entry(state, command, time, check_content)
}

/// Applies an entry if [`admit`] returns the same events, and calls `after_each` with the state after each event.
/// The caller has verified the hash chain. After an error, `audited` must not be used any more.
pub fn accept(
    audited: &mut Audited,
    recorded: &Recorded,
    after_each: impl FnMut(&State, RecordedEvent<'_>),
) -> Result<(), Violation> {
    audited.extend_each(recorded, check_content, after_each)
}
