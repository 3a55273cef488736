//! The overview's charts of assets under custody and of client flows, at daily closing prices.

use askama::Template;
use serde::Deserialize;
use strongroom_api::failure::ApiError;
use strongroom_domain::{Asset, Date, account::AccountKind};
use strongroom_projections::{AssetHistory, DateRange, Flow, SignedAmount, ValuedAmount};

use crate::{
    escape::{Markup, markup},
    figures::{NO_PRICE, short_day, sign, whole_value},
    format::{asset_name, rounded_amount_text},
    frame::PageContext,
    plot::{Plot, PlotDay},
};

/// The numbers of days that users can choose.
const WINDOWS: [u64; 3] = [7, 30, 90];
const DEFAULT_WINDOW: u64 = 30;

#[derive(Deserialize)]
struct Parameters {
    days: Option<u64>,
}

#[derive(Template)]
#[template(path = "trends.html")]
struct Trends {
    /// Each choice of days, and whether it is shown.
    windows: [(u64, bool); 3],
    custody: Chart,
    flows: Chart,
    /// Which assets the charts include, if not all.
    scope: String,
}

struct Chart {
    metric: String,
    note: String,
    plot: Markup,
}

/// The assets that are charted, and their unit.
struct Series<'a> {
    context: &'a PageContext,
    range: DateRange,
    histories: Vec<&'a AssetHistory>,
    /// If no asset has a price, the one whose amounts are charted instead of values.
    only: Option<Asset>,
}

/// Renders the charts. Returns `None` if accounts held nothing on any of the days.
pub(super) async fn trends(context: &PageContext) -> Result<Option<Markup>, ApiError> {
    let chosen = context.query::<Parameters>()?.days.filter(|days| WINDOWS.contains(days));
    let days = chosen.unwrap_or(DEFAULT_WINDOW);
    let today = Date::from_timestamp(context.now);
    let range = DateRange { first: today.minus(days - 1), last: today };
    let summary = context.application.period(range).await?;
    let Some((first_asset, first_history)) = summary.assets.first_key_value() else {
        return Ok(None);
    };
    let histories: Vec<_> = summary.assets.values().filter(|history| history.is_priced()).collect();
    let (series, scope) = if histories.is_empty() {
        let only = Some(*first_asset);
        let scope =
            format!("No asset has a price, so the charts show only {}.", asset_name(*first_asset));
        (Series { context, range, histories: vec![first_history], only }, scope)
    } else {
        let is_partial = histories.len() < summary.assets.len();
        let scope = if is_partial { "The charts exclude assets without a price." } else { "" };
        (Series { context, range, histories, only: None }, scope.to_owned())
    };
    Ok(Some(markup(&Trends {
        windows: WINDOWS.map(|window| (window, window == days)),
        custody: series.custody(),
        flows: series.flows(),
        scope,
    })))
}

impl Series<'_> {
    /// Sums over the assets. Returns `None` if one of them lacks a price.
    fn sum(&self, read: impl Fn(&AssetHistory) -> ValuedAmount) -> Option<SignedAmount> {
        let parts = self.histories.iter().map(|history| read(history));
        parts.map(|part| if self.only.is_some() { Some(part.amount) } else { part.value }).sum()
    }

    fn decimals(&self) -> u8 {
        self.only.map_or(2, |asset| self.context.tokens.decimals(asset).unwrap_or(0))
    }

    fn text(&self, quantity: SignedAmount, is_change: bool) -> String {
        let Some(asset) = self.only else {
            return format!("{} {}", whole_value(quantity, is_change), self.context.currency);
        };
        let amount = rounded_amount_text(&self.context.tokens, quantity.magnitude(), asset);
        format!("{}{amount}", sign(quantity, is_change))
    }

    fn days(
        &self,
        names: [&str; 2],
        read: impl Fn(Date) -> Option<[SignedAmount; 2]>,
    ) -> Vec<PlotDay> {
        let plot_day = |day| {
            let values = read(day);
            let parts = values.map(|values| {
                let parts = names.iter().zip(values);
                let parts =
                    parts.map(|(name, value)| format!("{name} {}", self.text(value, false)));
                parts.collect::<Vec<_>>().join(", ")
            });
            let title = format!("{}: {}", short_day(day), parts.as_deref().unwrap_or(NO_PRICE));
            PlotDay { day, values: values.map(|values| values.map(SignedAmount::magnitude)), title }
        };
        self.range.days().map(plot_day).collect()
    }

    fn custody(&self) -> Chart {
        let balances = |day| {
            let balance = |kind| self.sum(|history| history.balance(kind, day));
            Some([balance(AccountKind::Client)?, balance(AccountKind::House)?])
        };
        let total = |day| balances(day).map(|[clients, house]| clients + house);
        let closing = total(self.range.last);
        let metric = closing.map_or_else(|| NO_PRICE.to_owned(), |total| self.text(total, false));
        let change = closing.zip(total(self.range.first.minus(1)));
        let note = change.map_or_else(String::new, |(closing, opening)| {
            let basis = if self.only.is_none() { ", at daily prices" } else { "" };
            format!(
                "{} since {}{basis}",
                self.text(closing - opening, true),
                short_day(self.range.first)
            )
        });
        let days = self.days(["client assets", "own funds"], balances);
        let description = format!("Daily assets under custody. Today: {metric}");
        Chart { metric, note, plot: markup(&Plot::stacked(description, days, self.decimals())) }
    }

    fn flows(&self) -> Chart {
        let flows = |day| {
            let flow = |flow| self.sum(|history| history.flow(AccountKind::Client, flow, day));
            Some([flow(Flow::Deposits)?, SignedAmount::ZERO - flow(Flow::Withdrawals)?])
        };
        let totals =
            self.range.days().try_fold([SignedAmount::ZERO; 2], |[inflow, outflow], day| {
                flows(day).map(|[deposits, withdrawals]| [inflow + deposits, outflow + withdrawals])
            });
        let (metric, note) = match totals {
            Some([inflow, outflow]) => (
                self.text(inflow - outflow, true),
                format!("{} in, {} out", self.text(inflow, false), self.text(outflow, false)),
            ),
            None => (NO_PRICE.to_owned(), "for some of the days".to_owned()),
        };
        let days = self.days(["deposits", "withdrawals"], flows);
        let description = format!("Daily client deposits and withdrawals. Net: {metric}");
        Chart { metric, note, plot: markup(&Plot::diverging(description, days, self.decimals())) }
    }
}
