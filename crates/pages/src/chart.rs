//! Draws what wallets held of an asset at the end of each of the last 90 days, and what came and went.

use std::fmt::Write as _;

use askama::Template;
use strongroom_api::failure::Failure;
use strongroom_domain::{Amount, Asset, Timestamp, Tokens};
use strongroom_projections::{DAILY_BALANCES, Filter, Row};

use crate::{
    day::DAY_S,
    escape::{Markup, markup},
    format::{amount, days_since_1970, thousandths},
    frame::PageContext,
};

const DAYS: u32 = 90;
/// The width of a day, in units of the SVG drawing.
const DAY_WIDTH: u64 = 10;
/// The drawing's height: the most that [`thousandths`] returns.
const HEIGHT: u128 = 1000;

#[derive(Template)]
#[template(path = "chart.html")]
struct Chart {
    asset: Asset,
    /// The assets that can be chosen, and whether each one is.
    assets: Vec<(Asset, bool)>,
    /// The highest balance, which the upper line stands for.
    highest: String,
    /// The balance of each day, as an SVG path.
    line: String,
    bars: Vec<Bar>,
    from: String,
    /// Newest first.
    days: Vec<Day>,
}

/// What came and went on a day, in thousandths of the busiest one.
struct Bar {
    x: u64,
    received: u128,
    sent: u128,
}

impl Bar {
    /// Where the upper half of the bar begins.
    fn top(&self) -> u128 {
        HEIGHT.saturating_sub(self.received)
    }
}

struct Day {
    date: String,
    held: Markup,
    received: Markup,
    sent: Markup,
}

/// A day on which something was booked.
struct BookedDay {
    day: String,
    /// Days since 1970.
    day_number: u64,
    held: Amount,
    received: Amount,
    sent: Amount,
}

impl BookedDay {
    fn read(row: &Row) -> Result<Self, Failure> {
        let day = row.text("day").to_owned();
        let damaged = |_| Failure::Corrupt(format!("{day} is no day"));
        let begin: Timestamp = format!("{day}T00:00:00.000000Z").parse().map_err(damaged)?;
        Ok(Self {
            day_number: days_since_1970(begin),
            held: row.read("held")?,
            received: row.read("received")?,
            sent: row.read("sent")?,
            day,
        })
    }
}

/// `assets` are those that the person can choose. `None` if there are none.
pub(super) async fn chart(
    context: &PageContext,
    chosen: Option<Asset>,
    assets: Vec<Asset>,
) -> Result<Option<Markup>, Failure> {
    let Some(asset) = chosen.or_else(|| assets.first().copied()) else { return Ok(None) };
    let rows = context.newest(&DAILY_BALANCES, Filter::equals("asset", asset), DAYS).await?;
    let booked = rows.iter().map(BookedDay::read).collect::<Result<Vec<_>, _>>()?;
    Ok(Some(markup(&draw(&context.tokens, asset, assets, &booked, context.now))))
}

/// `booked` has the newest day first.
fn draw(
    tokens: &Tokens,
    asset: Asset,
    assets: Vec<Asset>,
    booked: &[BookedDay],
    now: Timestamp,
) -> Chart {
    let today = days_since_1970(now);
    let first_day = today.saturating_sub(u64::from(DAYS).saturating_sub(1));
    let x = |day_number: u64| day_number.saturating_sub(first_day).saturating_mul(DAY_WIDTH);
    // Without a booking, the balance of the day before is still true.
    let balance_on = |day_number: u64| {
        booked.iter().find(|booking| booking.day_number <= day_number).map(|booking| booking.held)
    };
    let highest = (first_day..=today).filter_map(balance_on).max().unwrap_or(Amount::ZERO);
    let mut line = String::new();
    for day_number in first_day..=today {
        let Some(held) = balance_on(day_number) else { continue };
        let y = HEIGHT.saturating_sub(thousandths(held, highest));
        let begin = x(day_number);
        let end = x(day_number.saturating_add(1));
        // Writing to a String doesn't fail.
        let _ = if line.is_empty() {
            write!(line, "M{begin} {y}H{end}")
        } else {
            write!(line, "V{y}H{end}")
        };
    }
    let drawn: Vec<_> = booked.iter().filter(|booking| booking.day_number >= first_day).collect();
    let busiest = drawn.iter().map(|booking| booking.received.max(booking.sent)).max();
    let busiest = busiest.unwrap_or(Amount::ZERO);
    let bars = drawn.iter().map(|booking| Bar {
        x: x(booking.day_number),
        received: thousandths(booking.received, busiest),
        sent: thousandths(booking.sent, busiest),
    });
    let formatted = |value| amount(tokens, value, asset);
    let days = drawn.iter().map(|booking| Day {
        date: booking.day.clone(),
        held: formatted(booking.held),
        received: formatted(booking.received),
        sent: formatted(booking.sent),
    });
    let from = Timestamp::EPOCH.plus_seconds(first_day.saturating_mul(DAY_S)).to_string();
    Chart {
        highest: tokens.brief(highest, asset),
        line,
        bars: bars.collect(),
        from: from.get(..10).unwrap_or_default().to_owned(),
        days: days.collect(),
        assets: assets.into_iter().map(|other| (other, other == asset)).collect(),
        asset,
    }
}

#[cfg(test)]
mod tests {
    use strongroom_domain::Network;

    use super::*;

    fn booked(day: &str, held: u128, received: u128, sent: u128) -> BookedDay {
        let row = serde_json::json!({
            "day": day, "held": held.to_string(), "received": received.to_string(),
            "sent": sent.to_string(),
        });
        BookedDay::read(&Row(row.as_object().unwrap().clone())).unwrap()
    }

    #[test]
    fn the_chart_keeps_a_balance_until_the_next_booking() {
        let asset = Network::LITECOIN.native_asset();
        let now = "2026-11-26T12:00:00.000000Z".parse().unwrap();
        let days = [
            booked("2026-11-26", 50, 0, 50),
            booked("2026-11-24", 100, 25, 0),
            // Before the 90 days. The older one isn't drawn, so it must not change the scale.
            booked("2026-01-01", 75, 0, 925),
            booked("2025-12-01", 1000, 1000, 0),
        ];
        let chart = draw(&Tokens::default(), asset, vec![asset], &days, now);
        assert!(chart.line.starts_with("M0 250H10V250H20"), "{}", chart.line);
        assert!(chart.line.ends_with("V250H870V0H880V0H890V500H900"), "{}", chart.line);
        assert_eq!(chart.from, "2026-08-29");
        let bars: Vec<_> = chart.bars.iter().map(|bar| (bar.x, bar.received, bar.sent)).collect();
        assert_eq!(bars, [(890, 0, 1000), (870, 500, 0)]);
        let page = markup(&chart).0;
        assert!(page.contains("2026-11-24") && !page.contains("2026-01-01"), "{page}");
    }

    #[test]
    fn an_asset_without_bookings_has_an_empty_chart() {
        let asset = Network::LITECOIN.native_asset();
        let chart = draw(&Tokens::default(), asset, vec![asset], &[], Timestamp::EPOCH);
        assert!(chart.line.is_empty() && chart.days.is_empty());
    }
}
