//! Reference prices, which policies use to value amounts.

use crate::{ApplyError, LoggedEvent, PriceRow, Rows, TypedRow, cells, json_path::json_path};
use strongroom_domain::{
    Amount, Asset, Event, Timestamp,
    policy::{Label, Policy, Valuation},
    price::{PriceEvent, Prices, Quote},
};

pub(super) fn apply(rows: &Rows<'_, PriceRow>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Price(PriceEvent::Quoted(quoted)) = logged.event else { return Ok(()) };
    rows.insert(cells!(PriceRow {
        recorded_at: logged.time,
        asset: quoted.asset,
        currency: quoted.currency.clone(),
        minor_units: quoted.minor_units,
        at: quoted.at
    }))
}

/// Values an amount under the policy in force. Returns `None` if there is no current price.
pub(super) fn valuation(
    rows: &Rows<'_, impl TypedRow>,
    asset: Asset,
    amount: Amount,
    now: Timestamp,
) -> Result<Option<Valuation>, ApplyError> {
    let Some(price) = rows.table::<PriceRow>().newest(PriceRow::asset, &asset)? else {
        return Ok(None);
    };
    let misfit =
        |error: serde_json::Error| ApplyError::Misfit(format!("the price of {asset}: {error}"));
    let price = Quote {
        asset,
        currency: price.get(PriceRow::currency)?,
        minor_units: price.get(PriceRow::minor_units)?,
        at: price.get(PriceRow::at)?,
    };
    let prices = Prices::from_iter([price]);
    // Skips destinations and rules, which can be numerous and don't affect the value.
    let sql = "SELECT json_replace(policy, ?, json('[]'), ?, json('[]'))
               FROM policies ORDER BY row DESC LIMIT 1";
    let skipped = [json_path!(Policy.destinations), json_path!(Policy.rules)];
    let policy: String = rows.db().prepare_cached(sql)?.query_row(skipped, |row| row.get(0))?;
    let policy: Policy = serde_json::from_str(&policy).map_err(misfit)?;
    Ok(policy.fiat_value(asset, amount, &prices, now))
}

/// Returns the columns `value` and `currency`. They are fixed at a row's creation, because an index
/// can't track changing prices.
pub(super) fn value_and_currency(priced: Option<Valuation>) -> (Option<Amount>, Option<Label>) {
    priced.map(|priced| (priced.value, priced.currency)).unzip()
}
