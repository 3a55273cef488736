//! Charts over time as SVG. Scales start at zero, so that a small change looks small.

use askama::Template;
use strongroom_domain::{Amount, policy::format_amount};

use crate::format::thousandths;

/// The width of an interval and the height of the chart, in the units of the inner `<svg>`.
const INTERVAL_WIDTH: usize = 10;
const HEIGHT: u128 = 1000;
const MIDDLE: u128 = HEIGHT / 2;

/// One interval of a chart with two series.
pub(super) struct PlotInterval {
    /// Its name on the axis.
    pub(super) label: String,
    /// `None` leaves a gap, because an unknown value must not look like zero.
    pub(super) values: Option<[Amount; 2]>,
    /// The tooltip.
    pub(super) title: String,
}

#[derive(Template)]
#[template(path = "plot.html")]
pub(super) struct Plot {
    /// What screen readers announce instead of the drawing.
    description: String,
    gridlines: Vec<Gridline>,
    /// Each path's class and data.
    paths: Vec<(&'static str, String)>,
    intervals: Vec<PlotInterval>,
}

struct Gridline {
    /// The distance from the top, in percent.
    y: String,
    label: String,
}

struct Tick {
    /// The distance from the left, in percent.
    x: String,
    label: String,
    /// Whether phones omit it.
    is_minor: bool,
}

impl Plot {
    /// Draws the second series stacked on the first. Values have `decimals` decimal places.
    pub(super) fn stacked(description: String, intervals: Vec<PlotInterval>, decimals: u8) -> Self {
        let stacked = |[lower, upper]: [Amount; 2]| [lower, lower.saturating_add(upper)];
        let highest =
            intervals.iter().filter_map(|interval| interval.values).flat_map(stacked).max();
        let highest = highest.unwrap_or_default().units();
        let step = round_up(highest.div_ceil(4));
        let steps = highest.div_ceil(step).max(1);
        let top = Amount::new(step.saturating_mul(steps));
        let y = |value| HEIGHT - thousandths(value, top);
        let gridlines = (0..=steps).map(|line| {
            let value = Amount::new(step.saturating_mul(line));
            Gridline { y: percent(y(value)), label: compact(value, decimals) }
        });
        let heights =
            intervals.iter().map(|interval| interval.values.map(|values| stacked(values).map(y)));
        let heights: Vec<_> = heights.enumerate().collect();
        let mut paths = Vec::new();
        for run in heights.split(|(_, heights)| heights.is_none()) {
            let (Some((first, _)), Some((last, _))) = (run.first(), run.last()) else { continue };
            let (left, right) = (first * INTERVAL_WIDTH, (last + 1) * INTERVAL_WIDTH);
            let lower = outline(run.iter().filter_map(|(_, y)| y.map(|[y, _]| y)), left);
            let upper = outline(run.iter().filter_map(|(_, y)| y.map(|[_, y]| y)), left);
            let forward = |points: &[String]| points.join("L");
            let back: Vec<_> = lower.iter().rev().cloned().collect();
            paths.extend([
                ("area-1", format!("M{}L{right} {HEIGHT}H{left}z", forward(&lower))),
                ("area-2", format!("M{}L{}z", forward(&upper), forward(&back))),
                ("line-2", format!("M{}", forward(&upper))),
                ("line-1", format!("M{}", forward(&lower))),
            ]);
        }
        Self { description, gridlines: gridlines.collect(), paths, intervals }
    }

    /// Draws the first series as bars above zero and the second below, and marks their net.
    pub(super) fn diverging(
        description: String,
        intervals: Vec<PlotInterval>,
        decimals: u8,
    ) -> Self {
        let highest = intervals.iter().filter_map(|interval| interval.values).flatten().max();
        let step = Amount::new(round_up(highest.unwrap_or_default().units().div_ceil(2)));
        let top = step.saturating_add(step);
        let length = |value| thousandths(value, top) / 2;
        let lines = [("", top), ("", step), ("", Amount::ZERO), ("−", step), ("−", top)];
        let gridlines = lines.into_iter().zip(0..).map(|((sign, value), line)| Gridline {
            y: percent(line * HEIGHT / 4),
            label: format!("{sign}{}", compact(value, decimals)),
        });
        let mut paths =
            [("bar-1", String::new()), ("bar-3", String::new()), ("net", String::new())];
        for (index, interval) in intervals.iter().enumerate() {
            let Some(values) = interval.values.filter(|values| *values != [Amount::ZERO; 2]) else {
                continue;
            };
            let [up, down] = values.map(length);
            let x = index * INTERVAL_WIDTH + 1;
            let marks = [
                format!("M{x} {MIDDLE}v-{up}h8v{up}z"),
                format!("M{x} {MIDDLE}v{down}h8v-{down}z"),
                format!("M{x} {}h8", MIDDLE + down - up),
            ];
            for ((_, path), mark) in paths.iter_mut().zip(marks) {
                path.push_str(&mark);
            }
        }
        Self { description, gridlines: gridlines.collect(), paths: paths.into(), intervals }
    }

    /// Labels about five intervals, counting back from the last.
    fn ticks(&self) -> Vec<Tick> {
        let count = self.intervals.len();
        // A date with a time would stick out to the right of the chart.
        let is_wide = self.intervals.last().is_some_and(|last| last.label.len() > "12:00:00".len());
        let margin = if is_wide { count / 12 } else { 0 };
        let intervals =
            self.intervals.iter().enumerate().rev().skip(margin).step_by(count.div_ceil(5).max(1));
        let tick = |(number, (index, interval)): (usize, (usize, &PlotInterval))| Tick {
            x: percent(((2 * index + 1) * 500 / count) as u128),
            label: interval.label.clone(),
            is_minor: number % 2 == 1,
        };
        intervals.enumerate().map(tick).collect()
    }
}

/// Returns the points of a line through consecutive intervals, extended to the outer edges of the
/// first and the last, so that a single interval is visible too.
fn outline(heights: impl Iterator<Item = u128>, left: usize) -> Vec<String> {
    let heights: Vec<_> = heights.collect();
    let centers = (left + INTERVAL_WIDTH / 2..).step_by(INTERVAL_WIDTH).zip(&heights);
    let start = heights.first().map(|y| (left, y));
    let end = heights.last().map(|y| (left + heights.len() * INTERVAL_WIDTH, y));
    start.into_iter().chain(centers).chain(end).map(|(x, y)| format!("{x} {y}")).collect()
}

fn percent(thousandths: u128) -> String {
    Amount::new(thousandths).with_decimals(1)
}

/// Rounds up to 1, 2 or 5 times a power of ten.
fn round_up(number: u128) -> u128 {
    let power = 10_u128.pow(number.checked_ilog10().unwrap_or(0));
    let mut candidates = [1, 2, 5, 10].into_iter().map(|factor| power.saturating_mul(factor));
    candidates.find(|candidate| *candidate >= number).unwrap_or(number)
}

/// Formats a round number for an axis, such as `1.5M`.
fn compact(value: Amount, decimals: u8) -> String {
    let digits = value.units().checked_ilog10().unwrap_or(0).saturating_sub(decimals.into());
    let (shift, suffix) = match digits {
        0..3 => (0, ""),
        3..6 => (3, "K"),
        6..9 => (6, "M"),
        _ => (9, "B"),
    };
    format!("{}{suffix}", format_amount(value, decimals.saturating_add(shift)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interval_without_a_value_leaves_a_gap() {
        let interval = |value: Option<u128>| PlotInterval {
            label: String::new(),
            values: value.map(|value| [Amount::new(value), Amount::ZERO]),
            title: String::new(),
        };
        let intervals = [Some(200_000), None, Some(400_000)].map(interval).into();
        let plot = Plot::stacked(String::new(), intervals, 2);
        let lines = plot.paths.iter().filter(|(class, _)| *class == "line-1");
        let lines: Vec<_> = lines.map(|(_, path)| path).collect();
        assert_eq!(lines, ["M0 500L5 500L10 500", "M20 0L25 0L30 0"]);
        assert_eq!(plot.gridlines.last().unwrap().label, "4K");
    }
}
