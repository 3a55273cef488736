//! Evaluates the audit controls for the current quarter in the background.
//!
//! A control is an invariant with two queries: one finds the cases that it applies to, and the
//! other its violations. These queries scan whole tables, so requests get the latest cached result.

use std::{
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use strongroom_commands::{
    Bus,
    worker::{Job, Next, StateReason, StepError, reasons::awaiting_next_run},
};
use strongroom_domain::Timestamp;
use strongroom_projections::{
    Projections, QueryError,
    evidence::{Control, ControlError, EvidenceReport, parse_moment, read_controls},
};
use tokio::time::Instant;

/// The minimum time between two evaluations.
const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// After an evaluation, the job pauses for this multiple of its duration, so that it is busy at
/// most 1% of the time.
const REST_FACTOR: u32 = 100;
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
}

impl Controls {
    /// Loads the controls in `directory`. Fails with the first error if any of them is invalid.
    pub fn open(
        directory: &Path,
        bus: Bus,
        projections: Projections,
    ) -> Result<Self, ControlError> {
        let (controls, errors) = read_controls(Some(directory));
        match errors.into_iter().next() {
            Some(error) => Err(error),
            None => {
                Ok(Self(Arc::new(Inner { bus, projections, controls, newest: Mutex::default() })))
            }
        }
    }

    /// Returns the latest report, or `None` until the first evaluation has finished.
    pub fn newest(&self) -> Option<Arc<EvidenceReport>> {
        self.0.newest.lock().unwrap_or_else(PoisonError::into_inner).clone()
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
        let began = Instant::now();
        let now = self.0.bus.now();
        let head = self.0.bus.log().head().position.get();
        let caught_up = self.0.projections.wait_for(head, began + CATCH_UP_TIMEOUT).await;
        caught_up.map_err(StepError::unavailable)?;
        let controls = self.0.controls.clone();
        let checked = self
            .0
            .projections
            .read(move |view| view.evidence(quarter_start(now), now, controls))
            .await;
        let report = checked.map_err(|error| match error {
            QueryError::Database(_) | QueryError::Closed => StepError::unavailable(error),
            QueryError::Filter(_) => StepError::failed(error),
            QueryError::Corrupt(_) => StepError::Corrupt(error.to_string()),
        })?;
        *self.0.newest.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::new(report));
        let rest = began.elapsed().saturating_mul(REST_FACTOR).max(MIN_INTERVAL).as_secs();
        Ok(Next::Wait(
            StateReason::new(awaiting_next_run()).until(self.0.bus.now().plus_seconds(rest)),
        ))
    }
}

/// Returns the start of the calendar quarter that contains `now`, in UTC.
fn quarter_start(now: Timestamp) -> Timestamp {
    let text = now.to_string();
    let year = text.get(..4).unwrap_or_default();
    let month = match text.get(5..7) {
        Some("01" | "02" | "03") => "01",
        Some("04" | "05" | "06") => "04",
        Some("07" | "08" | "09") => "07",
        Some(_) | None => "10",
    };
    parse_moment(&format!("{year}-{month}-01")).unwrap_or(now)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quarter_begins_with_its_first_month() {
        for (now, began) in [
            ("2026-11-26T03:12:07.000000Z", "2026-10-01T00:00:00.000000Z"),
            ("2026-01-01T00:00:00.000000Z", "2026-01-01T00:00:00.000000Z"),
            ("2026-06-30T23:59:59.999999Z", "2026-04-01T00:00:00.000000Z"),
        ] {
            assert_eq!(quarter_start(now.parse().unwrap()).to_string(), began);
        }
    }
}
