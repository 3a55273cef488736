//! Evaluates the audit controls in the background: continuously for the current quarter, and
//! once each for the last month and the last quarter.
//!
//! A control is an invariant with two queries: one finds the cases that it applies to, and the
//! other its violations. These queries read the whole period, so requests get the latest cached result.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError, reasons::awaiting_next_run},
};
use strongroom_domain::{Date, Timestamp};
use strongroom_projections::{
    DateRange, Projections, QueryError,
    evidence::{
        Control, ControlError, EvidenceError, EvidenceReport, PastExceptions, read_controls,
    },
};
use tokio::time::Instant;

/// The minimum time between two evaluations.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// After an evaluation, the job pauses for this multiple of its duration, so that it is busy at
/// most 0.5% of the time, unless [`MAX_REST_PER_ENTRY`] shortens the pause.
const REST_FACTOR: u32 = 200;
/// Limits the pause by the log's length. If a short log takes long to evaluate, the host has
/// stalled, and [`REST_FACTOR`] would turn a stall of one minute into hours of outdated results.
const MAX_REST_PER_ENTRY: Duration = Duration::from_millis(100);
/// How long to wait for the projections to catch up with the log.
const CATCH_UP_TIMEOUT: Duration = Duration::from_mins(1);

/// The job that evaluates the controls, and its latest result. Clones share both.
#[derive(Clone)]
pub struct Controls(Arc<Inner>);

struct Inner {
    bus: Bus,
    projections: Projections,
    controls: Vec<Control>,
    newest: Mutex<Option<Arc<EvidenceReport>>>,
    past: Mutex<BTreeMap<DateRange, Arc<PastExceptions>>>,
}

impl Controls {
    /// Loads the controls in `directory`. Fails with the first error if any of them is invalid.
    pub fn open(
        directory: &Path,
        bus: Bus,
        projections: Projections,
    ) -> Result<Self, ControlError> {
        let (controls, errors) = read_controls(Some(directory));
        if let Some(error) = errors.into_iter().next() {
            return Err(error);
        }
        let (newest, past) = Default::default();
        Ok(Self(Arc::new(Inner { bus, projections, controls, newest, past })))
    }

    /// Returns the latest report, or `None` until the first evaluation has finished.
    pub fn newest(&self) -> Option<Arc<EvidenceReport>> {
        self.0.newest.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the exceptions of the last month or the last quarter. Returns `None` for any other
    /// range, and until the job has evaluated it.
    pub fn past(&self, range: DateRange) -> Option<Arc<PastExceptions>> {
        self.0.past.lock().unwrap_or_else(PoisonError::into_inner).get(&range).cloned()
    }

    /// Evaluates each period once, because the first result after its end is the most accurate.
    async fn evaluate_past_periods(&self, now: Timestamp) -> Result<(), QueryError> {
        let today = Date::from_timestamp(now);
        let mut past = BTreeMap::new();
        for range in [DateRange::last_quarter(today), DateRange::last_month(today)] {
            if let Some(known) = self.past(range) {
                past.insert(range, known);
                continue;
            }
            let controls = self.0.controls.clone();
            let found =
                self.0.projections.read(move |view| view.past_exceptions(range, now, controls));
            past.insert(range, Arc::new(found.await?));
        }
        *self.0.past.lock().unwrap_or_else(PoisonError::into_inner) = past;
        Ok(())
    }
}

impl Job for Controls {
    const NAME: &'static str = "controls";
    const STEP_TIMEOUT: Duration = Duration::from_hours(1);
    type Item = &'static str;
    type Scratch = ();

    /// Returns a single item, because all controls are evaluated together.
    fn items(&self) -> Vec<&'static str> {
        vec!["all"]
    }

    /// Evaluates the controls. The job runs on a timer, and isn't woken by log entries.
    async fn step(&self, _: &&'static str, (): &mut ()) -> Result<Next, StepError> {
        let now = self.0.bus.now();
        let head = self.0.bus.log().head().position.get();
        let caught_up = self.0.projections.wait_for(head, Instant::now() + CATCH_UP_TIMEOUT).await;
        caught_up.map_err(StepError::unavailable)?;
        let began = Instant::now();
        let controls = self.0.controls.clone();
        let from = DateRange::quarter_to_date(Date::from_timestamp(now)).first.start();
        let log = self.0.bus.log();
        let checked = self.0.projections.evidence(log, from, now, controls).await;
        let report = checked.map_err(|error| match error {
            EvidenceError::Query(error) => step_error(error),
            EvidenceError::Log(error) => error.into(),
        })?;
        *self.0.newest.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(report));
        let rest = rest_after(began.elapsed(), head).as_secs();
        self.evaluate_past_periods(now).await.map_err(step_error)?;
        Ok(Next::Wait(
            StateReason::new(awaiting_next_run()).until(self.0.bus.now().plus_seconds(rest)),
        ))
    }
}

/// Returns the pause after an evaluation that took `elapsed`, of a log with this many entries.
fn rest_after(elapsed: Duration, entries: u64) -> Duration {
    let limit = MAX_REST_PER_ENTRY.saturating_mul(u32::try_from(entries).unwrap_or(u32::MAX));
    elapsed.saturating_mul(REST_FACTOR).min(limit).max(MIN_INTERVAL)
}

fn step_error(error: QueryError) -> StepError {
    match error {
        QueryError::Database(_) | QueryError::Rebuilding | QueryError::Closed => {
            StepError::unavailable(error)
        }
        QueryError::Filter(_) => StepError::failed(error),
        QueryError::Corrupt(_) => StepError::Corrupt(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_evaluation_causes_a_long_pause_only_if_the_log_is_long() {
        let minute = Duration::from_mins(1);
        assert_eq!(rest_after(minute, 50), MIN_INTERVAL);
        assert_eq!(rest_after(minute, 1_000_000), Duration::from_mins(200));
    }
}
