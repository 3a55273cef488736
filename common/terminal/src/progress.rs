//! Progress of long operations: a bar on a terminal, and occasional plain lines in a log file.

use std::{
    io::{Write as _, stderr},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use indicatif::{HumanCount, HumanDuration, ProgressBar, ProgressState, ProgressStyle};

use crate::sanitize;

/// The time before the first plain line, and between later ones. Short operations print none.
const LINE_INTERVAL: Duration = Duration::from_secs(5);
/// How often the bar is redrawn while the position stays the same.
const REDRAW_INTERVAL: Duration = Duration::from_millis(250);

/// Reports an operation's progress on standard error, with an estimate of the remaining time if the
/// total is known. Clones report on the same operation, and the bar disappears with the last one.
#[derive(Clone)]
pub struct ProgressMeter {
    bar: ProgressBar,
    unit: &'static str,
    /// When the next plain line is due. `None` if a bar is drawn instead, or nothing at all.
    next_line: Option<Arc<Mutex<Instant>>>,
}

impl ProgressMeter {
    /// Starts to report on `action`, such as "Verifying the log". `unit` is a plural noun, or
    /// empty if nothing is counted.
    pub fn start(action: &'static str, unit: &'static str, total: Option<u64>) -> Self {
        let bar = total.map_or_else(ProgressBar::no_length, ProgressBar::new).with_prefix(action);
        if bar.is_hidden() {
            let next_line = Arc::new(Mutex::new(Instant::now() + LINE_INTERVAL));
            return Self { bar, unit, next_line: Some(next_line) };
        }
        let graphic = if total.is_some() { "[{bar:24}]" } else { "{spinner}" };
        let template = format!("{{prefix}} {graphic} {{status}} {{wide_msg}}");
        if let Ok(style) = ProgressStyle::with_template(&template) {
            let write_status = move |state: &ProgressState, out: &mut dyn std::fmt::Write| {
                let _ = out.write_str(&status(state.pos(), state.len(), unit, state.eta()));
            };
            bar.set_style(style.with_key("status", write_status).progress_chars("=> "));
        }
        bar.enable_steady_tick(REDRAW_INTERVAL);
        Self { bar, unit, next_line: None }
    }

    /// Creates a meter that reports nothing, for library callers.
    pub fn hidden() -> Self {
        Self { bar: ProgressBar::hidden(), unit: "", next_line: None }
    }

    /// Sets the number of units that are done.
    pub fn set_position(&self, position: u64) {
        self.bar.set_position(position);
        self.print_line(false);
    }

    /// Counts further units as done.
    pub fn advance(&self, units: u64) {
        self.bar.inc(units);
        self.print_line(false);
    }

    /// Shows what the operation is waiting for. The text may be untrusted.
    pub fn set_note(&self, note: &str) {
        let note = sanitize(note);
        if note != self.bar.message() {
            self.bar.set_message(note);
            self.print_line(true);
        }
    }

    /// Removes the bar now, even if clones remain.
    pub fn finish(&self) {
        self.bar.finish_and_clear();
    }

    fn print_line(&self, is_urgent: bool) {
        let Some(next_line) = &self.next_line else { return };
        let mut next_line = next_line.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        if is_urgent || *next_line <= now {
            // The interval grows with the operation's age, so hours of waiting don't fill a log.
            *next_line = now + LINE_INTERVAL.max(self.bar.elapsed() / 10);
            let bar = &self.bar;
            let status = status(bar.position(), bar.length(), self.unit, bar.eta());
            let line =
                format!("{}: {}", bar.prefix(), format!("{status} {}", bar.message()).trim());
            let _ = writeln!(stderr(), "{}", line.trim_end());
        }
    }
}

fn status(done: u64, total: Option<u64>, unit: &str, remaining: Duration) -> String {
    let done = HumanCount(done);
    match total.map(HumanCount) {
        None if unit.is_empty() => String::new(),
        None => format!("{done} {unit}."),
        Some(total) if remaining.as_secs() == 0 => format!("{done} of {total} {unit}."),
        Some(total) => {
            format!("{done} of {total} {unit}, about {} left.", HumanDuration(remaining))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::status;

    #[test]
    fn the_status_has_an_estimate_once_there_is_one() {
        let shown = |total, seconds| status(12_000, total, "entries", Duration::from_secs(seconds));
        assert_eq!(shown(Some(50_000), 40), "12,000 of 50,000 entries, about 40 seconds left.");
        assert_eq!(shown(Some(50_000), 0), "12,000 of 50,000 entries.");
        assert_eq!(shown(None, 0), "12,000 entries.");
    }
}
