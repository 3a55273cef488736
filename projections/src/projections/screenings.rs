//! Screening results for transfers, deposits and addresses. The log never contains the reasons
//! behind them.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::{Value, json};
use strongroom_domain::{
    Event,
    screening::{Party, ScreeningAuthor, ScreeningEvent, ScreeningSubject},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Screening(ScreeningEvent::ScreeningResult(result)) = logged.event else {
        return Ok(());
    };
    let none = || Value::Null;
    let (transaction, deposit, address, client) = match &result.about {
        ScreeningSubject::Transfer(id) => (json!(id), none(), none(), none()),
        ScreeningSubject::Deposit(id) => (none(), json!(id), none(), none()),
        ScreeningSubject::Address { address, client, .. } => {
            (none(), none(), json!(address), json!(client))
        }
    };
    let (until, proposal) = match &result.author {
        ScreeningAuthor::Server { until, .. } => (json!(until), Value::Null),
        ScreeningAuthor::Officers { proposal } => (Value::Null, json!(proposal)),
    };
    rows.insert(json!({
        "recorded_at": logged.time, "transaction": transaction, "deposit": deposit,
        "address": address, "client": client, "checked": result.check,
        "verdict": result.verdict.name(),
        "waits_for": result.verdict.party().map(Party::name),
        "valid_until": until, "record": result.record, "proposal": proposal,
    }))
}
