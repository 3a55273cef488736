//! The clock that authentication reads, which tests replace.

use std::sync::Arc;

use strongroom_domain::Timestamp;

/// A wall clock.
#[derive(Clone)]
pub struct Clock(Arc<dyn Fn() -> Timestamp + Send + Sync>);

impl Clock {
    /// Returns the host's clock.
    pub fn system() -> Self {
        Self(Arc::new(strongroom_service::clock::now))
    }

    /// Returns a clock for tests.
    pub fn simulated(now: impl Fn() -> Timestamp + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    pub(super) fn now(&self) -> Timestamp {
        (self.0)()
    }
}
