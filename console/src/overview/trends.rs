//! The overview's charts of assets under custody and of client flows, at daily closing prices.

use askama::Template;
use serde::Deserialize;
use strongroom_api::failure::ApiError;
use strongroom_domain::{Asset, Date, Timestamp, account::AccountKind};
use strongroom_projections::{AssetHistory, DateRange, Flow, IntradayHistory, SignedAmount};

use crate::{
    escape::{Markup, markup},
    format::{asset_name, duration, rounded_amount_text},
    frame::PageContext,
    overview::figures::{NO_PRICE, sign, whole_value},
    plot::{Plot, PlotInterval},
    time_axis::TimeAxis,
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
    axis: TimeAxis,
    /// `None` if the axis is daily.
    intraday: Option<IntradayHistory>,
    histories: Vec<(&'a Asset, &'a AssetHistory)>,
    /// If no asset has a price, the one whose amounts are charted instead of values.
    only: Option<Asset>,
}

/// Renders the charts. Returns `None` if accounts held nothing on any of the days.
pub(crate) async fn trends(context: &PageContext) -> Result<Option<Markup>, ApiError> {
    let chosen = context.query::<Parameters>()?.days.filter(|days| WINDOWS.contains(days));
    let days = chosen.unwrap_or(DEFAULT_WINDOW);
    let axis = TimeAxis::new(context.log_start().await?, context.now, days);
    let [first, last] = [axis.first(), context.now].map(Date::from_timestamp);
    let range = DateRange { first, last };
    let intraday = if axis.is_daily() {
        None
    } else {
        context.application.intraday(move |time| axis.interval_start(time)).await?
    };
    let axis = if intraday.is_some() { axis } else { axis.daily() };
    let summary = context.application.period(range).await?;
    let Some((first_asset, first_history)) = summary.assets.first_key_value() else {
        return Ok(None);
    };
    let priced: Vec<_> = summary.assets.iter().filter(|(_, history)| history.is_priced()).collect();
    let (histories, only, scope) = if priced.is_empty() {
        let scope =
            format!("No asset has a price, so the charts show only {}.", asset_name(*first_asset));
        (vec![(first_asset, first_history)], Some(*first_asset), scope)
    } else {
        let is_partial = priced.len() < summary.assets.len();
        let has_gaps = priced.iter().any(|(_, history)| {
            range.days().any(|day| history.balance(AccountKind::Client, day).value.is_none())
        });
        let notes = [
            is_partial.then_some("The charts exclude assets without a price."),
            has_gaps.then_some("A day is blank if the price source published no price for it."),
        ];
        (priced, None, notes.into_iter().flatten().collect::<Vec<_>>().join(" "))
    };
    let series = Series { context, range, axis, intraday, histories, only };
    Ok(Some(markup(&Trends {
        windows: WINDOWS.map(|window| (window, window == days)),
        custody: series.custody(),
        flows: series.flows(),
        scope,
    })))
}

impl Series<'_> {
    /// Sums two amounts over the assets, at a day's prices. Returns `None` if one is missing.
    fn sum(
        &self,
        day: Date,
        read: impl Fn(Asset, &AssetHistory) -> [SignedAmount; 2],
    ) -> Option<[SignedAmount; 2]> {
        self.histories.iter().try_fold(
            [SignedAmount::ZERO; 2],
            |[first, second], &(asset, history)| {
                let [to_first, to_second] = read(*asset, history).map(|amount| {
                    if self.only.is_some() {
                        Some(amount)
                    } else {
                        history.valued(amount, day).value
                    }
                });
                Some([first + to_first?, second + to_second?])
            },
        )
    }

    /// Returns client assets and own funds at the end of a day.
    fn daily_balances(&self, day: Date) -> Option<[SignedAmount; 2]> {
        let kinds = [AccountKind::Client, AccountKind::House];
        self.sum(day, |_, history| kinds.map(|kind| history.balance(kind, day).amount))
    }

    /// Returns a day's client deposits and withdrawals.
    fn daily_flows(&self, day: Date) -> Option<[SignedAmount; 2]> {
        self.sum(day, |_, history| {
            let net = |flow| history.flow(AccountKind::Client, flow, day).amount;
            [net(Flow::Deposits), SignedAmount::ZERO - net(Flow::Withdrawals)]
        })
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

    /// Returns the two values of each interval of the chart. They come from `by_day` if the axis is
    /// daily, and otherwise from `within_day`.
    fn intervals(
        &self,
        names: [&str; 2],
        by_day: impl Fn(&Self, Date) -> Option<[SignedAmount; 2]>,
        within_day: impl Fn(&IntradayHistory, Asset, Timestamp) -> [SignedAmount; 2],
    ) -> Vec<PlotInterval> {
        let interval = |start: Timestamp| {
            let day = Date::from_timestamp(start);
            let values = match &self.intraday {
                Some(intraday) => self.sum(day, |asset, _| within_day(intraday, asset, start)),
                None => by_day(self, day),
            };
            let parts = values.map(|values| {
                let parts = names.iter().zip(values);
                let parts =
                    parts.map(|(name, value)| format!("{name} {}", self.text(value, false)));
                parts.collect::<Vec<_>>().join(", ")
            });
            let label = self.axis.label(start);
            let title = format!("{label}: {}", parts.as_deref().unwrap_or(NO_PRICE));
            let values = values.map(|values| values.map(SignedAmount::magnitude));
            PlotInterval { label, values, title }
        };
        self.axis.starts().map(interval).collect()
    }

    fn custody(&self) -> Chart {
        let total = |day| self.daily_balances(day).map(|[clients, house]| clients + house);
        let closing = total(self.range.last);
        let metric = closing.map_or_else(|| NO_PRICE.to_owned(), |total| self.text(total, false));
        let change = closing.zip(total(self.range.first.minus(1)));
        let note = change.map_or_else(String::new, |(closing, opening)| {
            let basis = if self.only.is_none() { ", at daily prices" } else { "" };
            format!(
                "{} since {}{basis}",
                self.text(closing - opening, true),
                self.axis.label(self.axis.first())
            )
        });
        let names = ["client assets", "own funds"];
        let intervals = self.intervals(names, Self::daily_balances, IntradayHistory::balances);
        let description = format!("Assets under custody over time. Now: {metric}");
        let plot = markup(&Plot::stacked(description, intervals, self.decimals()));
        Chart { metric, note, plot }
    }

    fn flows(&self) -> Chart {
        let totals =
            self.range.days().try_fold([SignedAmount::ZERO; 2], |[inflow, outflow], day| {
                let [deposits, withdrawals] = self.daily_flows(day)?;
                Some([inflow + deposits, outflow + withdrawals])
            });
        let (metric, note) = match totals {
            Some([inflow, outflow]) => (
                self.text(inflow - outflow, true),
                format!("{} in, {} out", self.text(inflow, false), self.text(outflow, false)),
            ),
            None => (NO_PRICE.to_owned(), "for some of the days".to_owned()),
        };
        let names = ["deposits", "withdrawals"];
        let intervals = self.intervals(names, Self::daily_flows, IntradayHistory::client_flows);
        let length = duration(self.axis.interval_s);
        let description = format!("Client deposits and withdrawals per {length}. Net: {metric}");
        let plot = markup(&Plot::diverging(description, intervals, self.decimals()));
        Chart { metric, note, plot }
    }
}
