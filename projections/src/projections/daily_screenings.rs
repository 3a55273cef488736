//! Daily counts of screening results, for the custody report.

use crate::{
    ApplyError, DailyScreeningRow, LoggedEvent, Rows, ScreenedItem, ScreeningOutcome, cells,
};
use strongroom_domain::{
    Date, Event,
    deposit::{DepositEvent, HeldOutcome},
    screening::{Party, ScreeningAuthor, ScreeningEvent, ScreeningSubject, ScreeningVerdict},
};

pub(super) fn apply(
    rows: &Rows<'_, DailyScreeningRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Some((screened, outcome)) = classify(logged.event) else { return Ok(()) };
    let day = Date::from_timestamp(logged.time);
    match rows.find(&[&day, &screened, &outcome])? {
        Some(row) => {
            let results = row.get(DailyScreeningRow::results)?.saturating_add(1);
            rows.update(&[&day, &screened, &outcome], cells!(DailyScreeningRow { results }))
        }
        None => rows.insert(cells!(DailyScreeningRow { day, screened, outcome, results: 1 })),
    }
}

/// Returns the values of `screened` and `outcome`, if the event counts.
fn classify(event: &Event) -> Option<(ScreenedItem, ScreeningOutcome)> {
    if let Event::Deposit(DepositEvent::Held(held)) = event {
        let outcome = match held.ending {
            HeldOutcome::Returned => ScreeningOutcome::Returned,
            HeldOutcome::Seized => ScreeningOutcome::Seized,
        };
        return Some((ScreenedItem::Deposit, outcome));
    }
    let Event::Screening(ScreeningEvent::ScreeningResult(result)) = event else { return None };
    let screened = match result.about {
        ScreeningSubject::Deposit(_) => ScreenedItem::Deposit,
        ScreeningSubject::Transfer(_) => ScreenedItem::Withdrawal,
        ScreeningSubject::Address { .. } => ScreenedItem::Address,
    };
    let outcome = match (&result.verdict, &result.author) {
        (ScreeningVerdict::Clear, ScreeningAuthor::Server { .. }) => ScreeningOutcome::Cleared,
        (ScreeningVerdict::Clear, ScreeningAuthor::Officers { .. }) => ScreeningOutcome::Released,
        (ScreeningVerdict::Refuse, _) => ScreeningOutcome::Refused,
        (ScreeningVerdict::Waiting(Party::Human), _) => ScreeningOutcome::Referred,
        (ScreeningVerdict::Waiting(_), _) => return None,
    };
    Some((screened, outcome))
}
