//! Screening results for transfers, deposits and addresses. The log never contains the reasons
//! behind them.

use crate::{ApplyError, LoggedEvent, Rows, ScreeningRow, ScreeningVerdictKind, cells};
use strongroom_domain::{
    Event,
    screening::{ScreeningAuthor, ScreeningEvent, ScreeningSubject, ScreeningVerdict},
};

pub(super) fn apply(
    rows: &Rows<'_, ScreeningRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::Screening(ScreeningEvent::ScreeningResult(result)) = logged.event else {
        return Ok(());
    };
    let (transaction, deposit, address, client) = match &result.about {
        ScreeningSubject::Transfer(id) => (Some(*id), None, None, None),
        ScreeningSubject::Deposit(id) => (None, Some(*id), None, None),
        ScreeningSubject::Address { address, client, .. } => {
            (None, None, Some(address.clone()), Some(*client))
        }
    };
    let (until, proposal) = match &result.author {
        ScreeningAuthor::Server { until, .. } => (Some(*until), None),
        ScreeningAuthor::Officers { proposal } => (None, Some(*proposal)),
    };
    let verdict = match result.verdict {
        ScreeningVerdict::Clear => ScreeningVerdictKind::Clear,
        ScreeningVerdict::Refuse => ScreeningVerdictKind::Refuse,
        ScreeningVerdict::Waiting(_) => ScreeningVerdictKind::Waiting,
    };
    rows.insert(cells!(ScreeningRow {
        recorded_at: logged.time,
        transaction,
        deposit,
        address,
        client,
        checked: result.check.clone(),
        verdict,
        waits_for: result.verdict.party(),
        valid_until: until,
        record: result.record,
        proposal
    }))
}
