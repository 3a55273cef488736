//! Shows the events of the last 24 hours, as a strip with a line for each kind, and as a list.

use askama::Template;
use strongroom_domain::Timestamp;

use crate::{
    escape::{Markup, markup},
    format::{percent, seconds_between, time},
};

pub(super) const DAY_S: u64 = 24 * 60 * 60;

/// The lines of the strip, from top to bottom.
const LANES: [&str; 4] = ["Refusals by signers", "Freezes", "Signers", "Policy"];

/// The most lines of the list.
const MAX_EVENTS: usize = 30;

/// Something that happened in the last 24 hours.
pub(super) struct DayEvent {
    pub(super) at: Timestamp,
    /// One of [`LANES`].
    pub(super) lane: &'static str,
    /// Shape and class, as in `format::badge`.
    pub(super) badge: (&'static str, &'static str),
    pub(super) what: String,
    /// Empty if the log gives none.
    pub(super) reason: String,
    /// The log entry that recorded it. `None` if the report doesn't name that entry.
    pub(super) entry: Option<Markup>,
}

#[derive(Template)]
#[template(path = "day.html")]
struct Day {
    lanes: Vec<Lane>,
    /// Newest first.
    events: Vec<Event>,
}

struct Lane {
    name: &'static str,
    marks: Vec<Mark>,
}

/// A sign on the strip, which links to the event in the list.
struct Mark {
    number: usize,
    /// Where it is, from `0.00%` to `100.00%`.
    place: String,
    shape: &'static str,
    class: &'static str,
    what: String,
}

struct Event {
    number: usize,
    at: Markup,
    shape: &'static str,
    class: &'static str,
    what: String,
    more: String,
    entry: Option<Markup>,
}

/// Leaves out what is older than a day.
pub(super) fn day(mut day_events: Vec<DayEvent>, now: Timestamp) -> Markup {
    day_events.retain(|event| now < event.at.plus_seconds(DAY_S));
    day_events.sort_by_key(|event| std::cmp::Reverse(event.at));
    day_events.truncate(MAX_EVENTS);
    let lanes = LANES.map(|name| {
        let lane_events = day_events.iter().enumerate().filter(|(_, event)| event.lane == name);
        let marks = lane_events.map(|(number, event)| {
            let (shape, class) = event.badge;
            let place = distance_from_left(event.at, now);
            Mark { number, place, shape, class, what: event.what.clone() }
        });
        Lane { name, marks: marks.collect() }
    });
    let events = day_events.into_iter().enumerate().map(|(number, event)| {
        let (shape, class) = event.badge;
        Event {
            number,
            at: time(event.at, now),
            shape,
            class,
            what: event.what,
            more: event.reason,
            entry: event.entry,
        }
    });
    markup(&Day { events: events.collect(), lanes: lanes.into() })
}

/// The strip begins 24 hours ago on the left, and ends now.
fn distance_from_left(at: Timestamp, now: Timestamp) -> String {
    let seconds_after_begin = DAY_S.saturating_sub(seconds_between(at, now));
    percent(seconds_after_begin, DAY_S)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strip_shows_only_the_last_day_and_each_event_at_its_time() {
        let now: Timestamp = "2026-11-26T12:00:00.000000Z".parse().unwrap();
        let event = |at: &str, what: &str| DayEvent {
            at: at.parse().unwrap(),
            lane: "Freezes",
            badge: ("stop", "no"),
            what: what.to_owned(),
            reason: String::new(),
            entry: None,
        };
        let shown = day(
            vec![
                event("2026-11-25T18:00:00.000000Z", "early"),
                event("2026-11-26T12:00:00.000000Z", "<b>late"),
                event("2026-11-25T11:59:59.000000Z", "too old"),
            ],
            now,
        );
        let shown = shown.0;
        assert!(shown.contains("x=\"25.00%\"") && shown.contains("x=\"100.00%\""), "{shown}");
        assert!(
            shown.find("&lt;b&gt;late</th").unwrap() < shown.find("early</th").unwrap(),
            "{shown}"
        );
        assert!(!shown.contains("too old") && !shown.contains("<b>late"), "{shown}");
    }
}
