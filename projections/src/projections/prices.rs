//! Reference prices, which policies use to value amounts.

use crate::{ApplyError, LoggedEvent, PRICES, Rows};
use serde_json::{Value, json};
use strongroom_domain::{
    Amount, Asset, Event, Timestamp,
    policy::{Policy, Valuation},
    price::{PriceEvent, Prices},
};

pub(super) fn apply(rows: &Rows<'_>, logged: &LoggedEvent<'_>) -> Result<(), ApplyError> {
    let Event::Price(PriceEvent::Quoted(quoted)) = logged.event else { return Ok(()) };
    rows.insert(json!({
        "recorded_at": logged.time, "asset": quoted.asset, "currency": quoted.currency,
        "minor_units": quoted.minor_units, "at": quoted.at,
    }))
}

/// Values an amount under the policy in force. Returns `None` if there is no current price.
pub(super) fn valuation(
    rows: &Rows<'_>,
    asset: Asset,
    amount: Amount,
    now: Timestamp,
) -> Result<Option<Valuation>, ApplyError> {
    let Some(price) = rows.for_projection(&PRICES).newest("asset", &asset)? else {
        return Ok(None);
    };
    let misfit =
        |error: serde_json::Error| ApplyError::Misfit(format!("the price of {asset}: {error}"));
    let quote = json!({
        "asset": asset, "currency": price.get("currency"), "minor_units": price.get("minor_units"),
        "at": price.get("at"),
    });
    let prices: Prices =
        serde_json::from_value(json!({ (asset.to_string()): quote })).map_err(misfit)?;
    // Skips destinations and rules, which can be numerous and don't affect the value.
    let sql = "SELECT json_replace(policy, '$.destinations', json('[]'), '$.rules', json('[]'))
               FROM policies ORDER BY row DESC LIMIT 1";
    let policy: String = rows.db().prepare_cached(sql)?.query_row([], |row| row.get(0))?;
    let policy: Policy = serde_json::from_str(&policy).map_err(misfit)?;
    Ok(policy.fiat_value(asset, amount, &prices, now))
}

/// Returns the cells for [`VALUE`] and [`CURRENCY`].
pub(super) fn value_columns(valuation: Option<&Valuation>) -> Value {
    json!({
        "value": valuation.map(|valuation| valuation.value),
        "currency": valuation.map(|valuation| &valuation.currency),
    })
}
