//! Reads what happened in a range of days, for the custody report and the overview's trends.
//!
//! The queries use only daily totals and index lookups, so their cost depends on the number of days
//! and assets, and not on the number of transactions. Only [`View::intraday`] reads postings, up to
//! a limit.

mod dates;
mod history;
mod intraday;
mod pools;
mod signed_amount;

pub use dates::DateRange;
pub use history::{AssetHistory, RollForward, ValuedAmount};
pub use intraday::IntradayHistory;
pub use pools::PoolClosing;
pub use signed_amount::SignedAmount;

use crate::{Flow, QueryError, ScreenedItem, ScreeningOutcome, View, totals::parse};
use history::{AccountsDay, AccountsHistory};
use rusqlite::OptionalExtension as _;
use serde::{Deserialize, de::DeserializeOwned};
use std::collections::BTreeMap;
use strongroom_domain::{Amount, Asset, Date, Timestamp, Tokens, account::AccountKind};

/// What the log records about a range of days.
#[derive(Clone, Debug)]
pub struct PeriodSummary {
    /// The assets that accounts held or moved in the period. NFTs count toward their collection.
    pub assets: BTreeMap<Asset, AssetHistory>,
    /// The number of screening results, for each combination of item and outcome that has any.
    pub screenings: Vec<ScreeningCount>,
    /// The policies that were in force during the period, newest first. At most 100 are listed.
    pub policies: Vec<PolicyVersion>,
    /// The position of the last entry before the period's end, or 0 if the log begins later.
    pub last_entry: u64,
}

/// How many screening results of one kind were recorded in a period.
#[derive(Clone, Copy, Debug)]
pub struct ScreeningCount {
    /// What was screened.
    pub screened: ScreenedItem,
    /// What came of it.
    pub outcome: ScreeningOutcome,
    /// The number of results.
    pub results: u64,
}

/// A version of the policy, and when it came into force.
#[derive(Clone, Copy, Debug)]
pub struct PolicyVersion {
    /// The policy's number.
    pub version: u64,
    /// When it came into force.
    pub since: Timestamp,
    /// The entry that put it into force.
    pub position: u64,
}

/// What is needed to value amounts.
#[derive(Clone, Debug)]
pub struct ValuationBasis {
    /// The reference currency, such as `usd`. Without one, no asset has a price.
    pub currency: Option<String>,
    /// The tokens' decimals.
    pub tokens: Tokens,
    /// The current time, which stands in for the close of a day that hasn't ended.
    pub now: Timestamp,
}

/// A flow's cell in [`crate::DAILY_FLOWS`].
#[derive(Deserialize)]
struct FlowSides<'a> {
    debits: &'a str,
    credits: &'a str,
}

impl View<'_> {
    /// Reads the balances, flows, prices and screening counts of a range of days.
    pub fn period(
        &self,
        range: DateRange,
        basis: &ValuationBasis,
    ) -> Result<PeriodSummary, QueryError> {
        let mut assets = BTreeMap::new();
        // Seeks from one asset to the next, because `DISTINCT` would read every day.
        let mut next =
            self.db().prepare_cached("SELECT min(asset) FROM daily_flows WHERE asset > ?")?;
        let mut name = String::new();
        while let Some(found) = next.query_row([&name], |row| row.get::<_, Option<String>>(0))? {
            name = found;
            let asset = parse(&name)?;
            let history = AssetHistory {
                clients: self.accounts_history(&name, AccountKind::Client, range)?,
                house: self.accounts_history(&name, AccountKind::House, range)?,
                eve: range.first.minus(1),
                last: range.last,
                prices: self.closing_prices(&name, range, basis)?,
                decimals: basis.tokens.decimals(asset),
                held: self.held_on(&name, range.last)?,
            };
            let mut days = history.clients.iter().chain(&history.house);
            if days.any(|(day, posted)| *day >= range.first || !posted.closing.is_zero()) {
                assets.insert(asset, history);
            }
        }
        Ok(PeriodSummary {
            assets,
            screenings: self.screening_counts(range)?,
            policies: self.policies_during(range)?,
            last_entry: self.last_entry_before(range.end())?,
        })
    }

    fn accounts_history(
        &self,
        asset: &str,
        kind: AccountKind,
        range: DateRange,
    ) -> Result<AccountsHistory, QueryError> {
        let mut query = self.db().prepare_cached(&format!(
            "SELECT day, closing, {} FROM daily_flows
             WHERE asset = ? AND account_kind = ? AND day <= ? ORDER BY day DESC",
            Flow::ALL.map(Flow::name).join(", ")
        ))?;
        let mut rows = query.query([asset, kind.name(), &range.last.to_string()])?;
        let mut history = AccountsHistory::new();
        while let Some(row) = rows.next()? {
            let day: Date = parse(&row.get::<_, String>(0)?)?;
            let mut flows = Vec::new();
            for (flow, index) in Flow::ALL.into_iter().zip(2..) {
                let Some(cell) = row.get::<usize, Option<String>>(index)? else { continue };
                let sides: FlowSides<'_> = serde_json::from_str(&cell)
                    .map_err(|error| QueryError::Corrupt(format!("`{cell}`: {error}")))?;
                flows.push((flow, sides.credits.parse::<SignedAmount>()? - sides.debits.parse()?));
            }
            history.insert(day, AccountsDay { closing: row.get::<_, String>(1)?.parse()?, flows });
            if day < range.first {
                break;
            }
        }
        Ok(history)
    }

    /// Reads the closing prices from the day before the range. A day without a quote takes the
    /// previous one only if the policy still accepted it at the day's close.
    fn closing_prices(
        &self,
        asset: &str,
        range: DateRange,
        basis: &ValuationBasis,
    ) -> Result<BTreeMap<Date, Amount>, QueryError> {
        let mut prices = BTreeMap::new();
        let Some(currency) = &basis.currency else { return Ok(prices) };
        let mut query = self.db().prepare_cached(
            "SELECT at, minor_units, max_age_s FROM closing_prices
             WHERE asset = ? AND currency = ? AND day <= ? ORDER BY day DESC",
        )?;
        let mut rows = query.query([asset, currency, &range.last.to_string()])?;
        let eve = range.first.minus(1);
        let mut last = range.last;
        while let Some(row) = rows.next()? {
            let at: Timestamp = parse(&row.get::<_, String>(0)?)?;
            let price: Amount = parse(&row.get::<_, String>(1)?)?;
            let expires_at = at.plus_seconds(row.get::<_, i64>(2)?.unsigned_abs());
            let quoted_on = Date::from_timestamp(at);
            let is_valid =
                |day: &Date| *day == quoted_on || day.plus(1).start().min(basis.now) <= expires_at;
            let days = DateRange { first: quoted_on.max(eve), last }.days();
            prices.extend(days.take_while(is_valid).map(|day| (day, price)));
            if quoted_on <= eve {
                break;
            }
            last = quoted_on.minus(1);
        }
        Ok(prices)
    }

    fn held_on(&self, asset: &str, day: Date) -> Result<SignedAmount, QueryError> {
        let sql = "SELECT held FROM daily_balances INDEXED BY daily_balances_by_asset
                   WHERE asset = ? AND day <= ? ORDER BY row DESC LIMIT 1";
        let mut query = self.db().prepare_cached(sql)?;
        let held: Option<String> =
            query.query_row([asset, &day.to_string()], |row| row.get(0)).optional()?;
        held.map_or(Ok(SignedAmount::ZERO), |held| held.parse())
    }

    fn screening_counts(&self, range: DateRange) -> Result<Vec<ScreeningCount>, QueryError> {
        let mut query = self.db().prepare_cached(
            "SELECT screened, outcome, sum(results) FROM daily_screenings
             WHERE day BETWEEN ? AND ? GROUP BY screened, outcome",
        )?;
        let mut rows = query.query([range.first, range.last].map(String::from))?;
        let mut counts = Vec::new();
        while let Some(row) = rows.next()? {
            counts.push(ScreeningCount {
                screened: parse_variant(&row.get::<_, String>(0)?)?,
                outcome: parse_variant(&row.get::<_, String>(1)?)?,
                results: row.get::<_, i64>(2)?.unsigned_abs(),
            });
        }
        Ok(counts)
    }

    fn policies_during(&self, range: DateRange) -> Result<Vec<PolicyVersion>, QueryError> {
        let mut query = self.db().prepare_cached(
            "SELECT version, in_force_since, position FROM policies
             WHERE in_force_since < ? ORDER BY row DESC LIMIT 100",
        )?;
        let mut rows = query.query([range.end().to_string()])?;
        let mut policies = Vec::new();
        while let Some(row) = rows.next()? {
            let number = |index: usize| row.get::<_, i64>(index).map(i64::unsigned_abs);
            let since = parse(&row.get::<_, String>(1)?)?;
            policies.push(PolicyVersion { version: number(0)?, since, position: number(2)? });
            if since < range.first.start() {
                break;
            }
        }
        Ok(policies)
    }

    /// Returns the position of the last entry before `end`, or 0 if there is none.
    pub(crate) fn last_entry_before(&self, end: Timestamp) -> rusqlite::Result<u64> {
        let sql =
            "SELECT position FROM entries WHERE time < ? ORDER BY time DESC, row DESC LIMIT 1";
        let mut last = self.db().prepare_cached(sql)?;
        let position = last.query_row([end.to_string()], |row| row.get::<_, i64>(0)).optional()?;
        Ok(position.map_or(0, i64::unsigned_abs))
    }
}

/// Parses the name of an enum's variant.
fn parse_variant<T: DeserializeOwned>(name: &str) -> Result<T, QueryError> {
    serde_json::from_value(name.into())
        .map_err(|error| QueryError::Corrupt(format!("`{name}`: {error}")))
}
