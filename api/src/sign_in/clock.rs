//! The clocks that authentication reads, which tests replace.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use strongroom_domain::Timestamp;

/// A wall clock, and a monotonic clock that is unaffected by its steps.
#[derive(Clone)]
pub struct Clock {
    wall: Arc<dyn Fn() -> Timestamp + Send + Sync>,
    /// The zero of the host's monotonic clock, or `None` if time is simulated.
    origin: Option<Instant>,
}

impl Clock {
    /// Returns the host's clocks.
    pub fn system() -> Self {
        Self { wall: Arc::new(strongroom_service::clock::now), origin: Some(Instant::now()) }
    }

    /// Returns a clock for tests. Whenever `now` advances, that much time counts as elapsed.
    pub fn simulated(now: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self { wall: Arc::new(now), origin: None }
    }

    pub(super) fn now(&self) -> Timestamp {
        (self.wall)()
    }

    /// Returns the time since an arbitrary, fixed moment.
    pub(super) fn monotonic(&self) -> Duration {
        match self.origin {
            Some(origin) => origin.elapsed(),
            None => Duration::from_micros(self.now().micros()),
        }
    }
}
