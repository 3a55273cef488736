//! Daily counts of screening results, for the custody report.

use crate::{ApplyError, Column, LoggedEvent, Projection, Rows};
use serde_json::json;
use strongroom_domain::{
    Date, Event,
    deposit::DepositEvent,
    screening::{Party, ScreeningAuthor, ScreeningEvent, ScreeningSubject, ScreeningVerdict},
};

/// The number of screening results per UTC day, subject and outcome.
pub static DAILY_SCREENINGS: Projection = Projection {
    name: "daily_screenings",
    row: "daily_screening",
    description: "How many screening results were recorded on each day (UTC). A deposit or withdrawal has a \
                  result for each check that the policy requires.",
    key: &["day", "screened", "outcome"],
    owner: None,
    columns: &[
        Column::text("day", "2026-01-31", "The day, in UTC."),
        Column::one_of("screened", &["deposit", "withdrawal", "address"], "What was screened."),
        Column::one_of(
            "outcome",
            &["cleared", "referred", "released", "refused", "returned", "seized"],
            "`cleared`: by the compliance server. `referred`: to compliance officers. `released`: by compliance \
             officers. `refused`: by either. `returned`, `seized`: officers decided so about a held deposit.",
        ),
        Column::integer("results", "The number of results."),
    ],
    apply,
};

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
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
