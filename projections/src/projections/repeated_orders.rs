//! Detects withdrawals and book transfers that reuse the external ID of an earlier one. That ID
//! names the order in the institution's own system, so a repetition could pay it twice.
//!
//! Signers remember external IDs for a week, and the API refuses older ones. So only a compromised
//! server can cause a row here, and mirrors (read replicas that verify the log) alert on it.

use crate::{ApplyError, LoggedEvent, RepeatedOrderRow, Rows, cells};
use rusqlite::OptionalExtension as _;
use strongroom_domain::{
    Event, Stream,
    proposal::{self, Opened, ProposalEvent, Subject},
    transfer::{self, Requested, TransferEvent},
};
use uuid::Uuid;

const EARLIER_TRANSFER: &str =
    "SELECT [transaction] FROM transfers INDEXED BY transfers_by_external_id
    WHERE external_id = ?1 AND client = ?2 ORDER BY row LIMIT 1";
const EARLIER_BOOK_TRANSFER: &str =
    "SELECT book_transfer FROM book_transfers WHERE external_id = ?1 ORDER BY row LIMIT 1";

pub(super) fn apply(
    rows: &Rows<'_, RepeatedOrderRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let record = |repetition: Uuid, query: &str, values: &[&str]| {
        let mut query = rows.db().prepare_cached(query)?;
        let original = query.query_row(rusqlite::params_from_iter(values), |row| row.get(0));
        let Some(original): Option<String> = original.optional()? else { return Ok(()) };
        let original = original.parse().map_err(|error| ApplyError::Misfit(format!("{error}")))?;
        rows.insert(cells!(RepeatedOrderRow { repetition, original, repeated_at: logged.time }))
    };
    if let Event::Transfer(
        TransferEvent::Requested(Requested { client, intent, .. })
        | TransferEvent::Blocked(transfer::Blocked { client, intent, .. }),
    ) = logged.event
        && let Some(external_id) = &intent.external_id
    {
        let values = [external_id.as_str(), &client.to_string()];
        record(intent.transfer.0, EARLIER_TRANSFER, &values)
    } else if let Event::Proposal(
        ProposalEvent::Opened(Opened { subject: Subject::BookTransfer(order), .. })
        | ProposalEvent::Blocked(proposal::Blocked { order, .. }),
    ) = logged.event
        && let Stream::Proposal(id) = logged.stream
    {
        record(id.0, EARLIER_BOOK_TRANSFER, &[order.external_id.as_str()])
    } else {
        Ok(())
    }
}
