//! Counterparty VASPs with which Travel Rule messages are exchanged.

use crate::{ApplyError, CounterpartyRow, LoggedEvent, Rows, cells};
use strongroom_domain::{Event, counterparties::CounterpartyEvent};

pub(super) fn apply(
    rows: &Rows<'_, CounterpartyRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::Counterparty(CounterpartyEvent::Admitted(admitted)) = logged.event else {
        return Ok(());
    };
    let counterparty = &admitted.counterparty;
    rows.insert(cells!(CounterpartyRow {
        admitted_at: logged.time,
        lei: counterparty.lei.clone(),
        institution: counterparty.name.clone(),
        country: counterparty.country.clone(),
        host: counterparty.host.clone(),
        review_by: counterparty.review_by,
        proposal: admitted.proposal
    }))
}
