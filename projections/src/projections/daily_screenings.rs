//! Daily counts of screening results, for the custody report. Sanctions lists are checked in the log
//! and record no result, so their matches are derived from other events.

use crate::{
    ApplyError, DailyScreeningRow, DepositRow, LoggedEvent, Rows, ScreenedItem, ScreeningOutcome,
    cells, json_path::json_path,
};
use strongroom_domain::{
    Date, ErrorCode, Event, Stream,
    deposit::{DepositEvent, HeldOutcome},
    policy::Policy,
    screening::{Party, ScreeningAuthor, ScreeningEvent, ScreeningSubject, ScreeningVerdict},
    transfer::{Blocked, Refused, TransferEvent},
};

pub(super) fn apply(
    rows: &Rows<'_, DailyScreeningRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    if let (Stream::Deposit(id), Event::Deposit(DepositEvent::QueuedForScreening(_))) =
        (logged.stream, logged.event)
        && rows.table::<DepositRow>().get(&[&id])?.get(DepositRow::source_addresses)?.is_none()
        && has_compliance_rules(rows)?
    {
        // No list can clear an unknown sender, so compliance officers must.
        return count(rows, logged, ScreenedItem::Deposit, ScreeningOutcome::Held);
    }
    classify(logged.event)
        .map_or(Ok(()), |(screened, outcome)| count(rows, logged, screened, outcome))
}

fn has_compliance_rules(rows: &Rows<'_, DailyScreeningRow>) -> Result<bool, ApplyError> {
    let sql = "SELECT json_type(policy, ?) IS 'object' FROM policies ORDER BY row DESC LIMIT 1";
    Ok(rows
        .db()
        .prepare_cached(sql)?
        .query_row([json_path!(Policy.compliance)], |row| row.get(0))?)
}

/// Counts one result on the event's day.
pub(super) fn count(
    rows: &Rows<'_, DailyScreeningRow>,
    logged: &LoggedEvent<'_>,
    screened: ScreenedItem,
    outcome: ScreeningOutcome,
) -> Result<(), ApplyError> {
    let day = Date::from_timestamp(logged.time);
    match rows.find(&[&day, &screened, &outcome])? {
        Some(row) => {
            let results = row.get(DailyScreeningRow::results)?.saturating_add(1);
            rows.update(&[&day, &screened, &outcome], cells!(DailyScreeningRow { results }))
        }
        None => rows.insert(cells!(DailyScreeningRow { day, screened, outcome, results: 1 })),
    }
}

/// Returns the outcome under which a decision to hold a deposit counts.
pub(super) const fn held_outcome(ending: HeldOutcome) -> ScreeningOutcome {
    match ending {
        HeldOutcome::Returned => ScreeningOutcome::Returned,
        HeldOutcome::Seized => ScreeningOutcome::Seized,
    }
}

/// Returns the values of `screened` and `outcome`, if the event counts.
fn classify(event: &Event) -> Option<(ScreenedItem, ScreeningOutcome)> {
    if let Event::Deposit(DepositEvent::Held(held)) = event {
        return Some((ScreenedItem::Deposit, held_outcome(held.ending)));
    }
    if let Event::Transfer(
        TransferEvent::Blocked(Blocked { code, .. }) | TransferEvent::Refused(Refused { code, .. }),
    ) = event
    {
        // Any other check that refuses a withdrawal has recorded a result of its own.
        let is_sanctioned = *code == ErrorCode::DestinationListed;
        return is_sanctioned.then_some((ScreenedItem::Withdrawal, ScreeningOutcome::Blocked));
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
        (ScreeningVerdict::Refuse, _) => ScreeningOutcome::Blocked,
        (ScreeningVerdict::Waiting(Party::Human), _) => ScreeningOutcome::Held,
        (ScreeningVerdict::Waiting(_), _) => return None,
    };
    Some((screened, outcome))
}
