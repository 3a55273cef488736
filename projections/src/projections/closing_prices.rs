//! Each day's last reference price, at which reports value that day's flows and balances.

use crate::{ApplyError, Column, LoggedEvent, Projection, Rows};
use serde_json::json;
use strongroom_domain::{Date, Event, price::PriceEvent};

/// The last quote per asset, currency and UTC day.
pub static CLOSING_PRICES: Projection = Projection {
    name: "closing_prices",
    row: "closing_price",
    description: "The last reference price of each day (UTC), by asset and currency. A day without a quote has \
                  no row.",
    key: &["asset", "currency", "day"],
    owner: None,
    columns: &[
        Column::asset("asset", "The asset that is priced."),
        Column::text("currency", "usd", "The currency of the price."),
        Column::text("day", "2026-01-31", "The day, in UTC."),
        Column::amount(
            "minor_units",
            "The price of one whole unit of the asset, in the currency's smallest unit, such as cents.",
        ),
        Column::time("at", "When the asset had this price, by the clock of the price's source."),
        Column::integer(
            "max_age_s",
            "For how many seconds the policy in force accepted this price.",
        ),
    ],
    apply,
};

fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Price(PriceEvent::Quoted(quoted)) = logged.event else { return Ok(()) };
    // Stored with the price, so that a later policy doesn't change past reports.
    let sql = "SELECT coalesce(CAST(policy ->> '$.prices.max_age_s' AS INTEGER), 0)
               FROM policies ORDER BY row DESC LIMIT 1";
    let max_age_s: i64 = rows.db().prepare_cached(sql)?.query_row([], |row| row.get(0))?;
    let day = Date::from_timestamp(quoted.at);
    let row = json!({
        "asset": quoted.asset, "currency": quoted.currency, "day": day,
        "minor_units": quoted.minor_units, "at": quoted.at, "max_age_s": max_age_s,
    });
    // The domain accepts an asset's quotes only in chronological order.
    rows.replace(&[&quoted.asset, &quoted.currency, &day], row)
}
