//! Balances and flows in intervals shorter than a day, for the charts of a young log.

use super::SignedAmount;
use crate::{QueryError, View, totals::parse};
use std::collections::BTreeMap;
use strongroom_domain::{Asset, Timestamp, account::AccountKind};

/// The most postings that are read. A log with more has only its daily totals.
const MAX_POSTINGS: i64 = 10_000;

/// The totals of all postings, by asset and by the start of their interval.
#[derive(Clone, Debug)]
pub struct IntradayHistory(BTreeMap<(Asset, Timestamp), IntervalTotals>);

#[derive(Clone, Copy, Default, Debug)]
struct IntervalTotals {
    client_change: SignedAmount,
    house_change: SignedAmount,
    deposits: SignedAmount,
    withdrawals: SignedAmount,
}

impl IntradayHistory {
    /// Returns the balances of all client accounts and of all house accounts, at the end of the
    /// interval that begins at `start`.
    pub fn balances(&self, asset: Asset, start: Timestamp) -> [SignedAmount; 2] {
        let intervals = self.0.range((asset, Timestamp::EPOCH)..=(asset, start));
        intervals.fold([SignedAmount::ZERO; 2], |[clients, house], (_, totals)| {
            [clients + totals.client_change, house + totals.house_change]
        })
    }

    /// Returns clients' deposits and withdrawals in the interval that begins at `start`. Neither is
    /// negative.
    pub fn client_flows(&self, asset: Asset, start: Timestamp) -> [SignedAmount; 2] {
        let totals = self.0.get(&(asset, start));
        totals.map_or([SignedAmount::ZERO; 2], |totals| [totals.deposits, totals.withdrawals])
    }
}

impl View<'_> {
    /// Sums all postings by interval. `interval_start` returns the start of the interval that
    /// contains a time. Returns `None`, without reading them, if there are too many postings.
    pub fn intraday(
        &self,
        interval_start: impl Fn(Timestamp) -> Timestamp,
    ) -> Result<Option<IntradayHistory>, QueryError> {
        let last_row = "SELECT coalesce(max(row), 0) FROM postings";
        let count: i64 = self.db().query_row(last_row, [], |row| row.get(0))?;
        if count > MAX_POSTINGS {
            return Ok(None);
        }
        let mut query = self.db().prepare_cached(
            "SELECT asset, time, account_kind, purpose, received, paid, fee FROM postings",
        )?;
        let mut rows = query.query([])?;
        let mut intervals = BTreeMap::<_, IntervalTotals>::new();
        while let Some(row) = rows.next()? {
            let text = |column: &str| row.get::<_, String>(column);
            // As in the daily totals, NFTs count toward their collection.
            let asset = parse::<Asset>(&text("asset")?)?.without_item();
            let start = interval_start(parse(&text("time")?)?);
            let received: SignedAmount = text("received")?.parse()?;
            let paid: SignedAmount = text("paid")?.parse()?;
            let change = received - paid - text("fee")?.parse::<SignedAmount>()?;
            let totals = intervals.entry((asset, start)).or_default();
            if text("account_kind")? == AccountKind::House.name() {
                totals.house_change = totals.house_change + change;
                continue;
            }
            totals.client_change = totals.client_change + change;
            match text("purpose")?.as_str() {
                "deposit" => totals.deposits = totals.deposits + received,
                "withdrawal" => totals.withdrawals = totals.withdrawals + paid,
                _ => {}
            }
        }
        Ok(Some(IntradayHistory(intervals)))
    }
}
