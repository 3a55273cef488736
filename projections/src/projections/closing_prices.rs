//! Each day's last reference price, at which reports value that day's flows and balances.

use crate::{ApplyError, ClosingPriceRow, LoggedEvent, Rows, cells, json_path::json_path};
use strongroom_domain::{
    Date, Event,
    policy::{Policy, PriceSource},
    price::PriceEvent,
};

pub(super) fn apply(
    rows: &Rows<'_, ClosingPriceRow>,
    logged: &LoggedEvent<'_>,
) -> Result<(), ApplyError> {
    let Event::Price(PriceEvent::Quoted(quoted)) = logged.event else { return Ok(()) };
    // Stored with the price, so that a later policy doesn't change past reports.
    let sql = "SELECT coalesce(CAST(policy ->> ? AS INTEGER), 0)
               FROM policies ORDER BY row DESC LIMIT 1";
    let path = json_path!(Policy.prices, PriceSource.max_age_s);
    let max_age_s: i64 = rows.db().prepare_cached(sql)?.query_row([path], |row| row.get(0))?;
    let day = Date::from_timestamp(quoted.at);
    let row = cells!(ClosingPriceRow {
        asset: quoted.asset,
        currency: quoted.currency.clone(),
        day,
        minor_units: quoted.minor_units,
        at: quoted.at,
        max_age_s: max_age_s.unsigned_abs()
    });
    // The domain accepts an asset's quotes only in chronological order.
    rows.replace(&[&quoted.asset, &quoted.currency, &day], row)
}
