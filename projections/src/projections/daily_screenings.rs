//! Daily counts of screening results, for the custody report.

use crate::{ApplyError, LoggedEvent, Rows};
use serde_json::json;
use strongroom_domain::{
    Date, Event,
    deposit::DepositEvent,
    screening::{Party, ScreeningAuthor, ScreeningEvent, ScreeningSubject, ScreeningVerdict},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Some((screened, outcome)) = classify(logged.event) else { return Ok(()) };
    let day = Date::from_timestamp(logged.time);
    match rows.find(&[&day, &screened, &outcome])? {
        Some(row) => {
            let results = row.get("results").as_u64().unwrap_or_default().saturating_add(1);
            rows.update(&[&day, &screened, &outcome], json!({ "results": results }))
        }
        None => rows
            .insert(json!({ "day": day, "screened": screened, "outcome": outcome, "results": 1 })),
    }
}

/// Returns the values of `screened` and `outcome`, if the event counts.
fn classify(event: &Event) -> Option<(&'static str, &'static str)> {
    if let Event::Deposit(DepositEvent::Held(held)) = event {
        return Some(("deposit", held.ending.name()));
    }
    let Event::Screening(ScreeningEvent::ScreeningResult(result)) = event else { return None };
    let screened = match result.about {
        ScreeningSubject::Deposit(_) => "deposit",
        ScreeningSubject::Transfer(_) => "withdrawal",
        ScreeningSubject::Address { .. } => "address",
    };
    let outcome = match (&result.verdict, &result.author) {
        (ScreeningVerdict::Clear, ScreeningAuthor::Server { .. }) => "cleared",
        (ScreeningVerdict::Clear, ScreeningAuthor::Officers { .. }) => "released",
        (ScreeningVerdict::Refuse, _) => "refused",
        (ScreeningVerdict::Waiting(Party::Human), _) => "referred",
        (ScreeningVerdict::Waiting(_), _) => return None,
    };
    Some((screened, outcome))
}
