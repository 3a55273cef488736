//! Requests by regulators and auditors for a client's name. The log contains no names, so it
//! doesn't record the responses.

use crate::{ApplyError, LoggedEvent, NameRequestRow, Rows, cells};
use strongroom_domain::{Event, Stream, account::AccountEvent};

pub(super) fn apply(
    rows: &Rows<'_, NameRequestRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let (Stream::Account(id), Event::Account(AccountEvent::NameRequested(requested))) =
        (logged.stream, logged.event)
    else {
        return Ok(());
    };
    rows.insert(cells!(NameRequestRow {
        account: id,
        requested_at: logged.time,
        requested_by: requested.user,
        reason: requested.reason.clone()
    }))
}
