//! Counterparty VASPs with which Travel Rule messages are exchanged.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::json;
use strongroom_domain::{Event, counterparties::CounterpartyEvent};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Counterparty(CounterpartyEvent::Admitted(admitted)) = logged.event else {
        return Ok(());
    };
    let counterparty = &admitted.counterparty;
    rows.insert(json!({
        "admitted_at": logged.time, "lei": counterparty.lei,
        "institution": counterparty.name,
        "country": counterparty.country, "host": counterparty.host,
        "review_by": counterparty.review_by,
        "proposal": admitted.proposal,
    }))
}
