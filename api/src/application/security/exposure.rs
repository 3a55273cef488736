//! The exposure report: the most that one compromised party can take.

use crate::{
    application::{ApiError, Application, OnMirror, Operation, operation::get, views},
    op::{Audience, Op},
};

/// Declares the operations of this module.
pub(in crate::application) fn operations() -> Vec<Operation> {
    vec![
        get(
            Op::ReadExposure,
            "/api/v1/exposure",
            Audience::Admin,
            OnMirror::Verified,
            |application, _| async move { application.exposure() },
        )
        .describe(
            "Returns the most that each compromised host or person can take, by asset.",
            "Each figure is an upper bound, computed from the policy, the governance \
             configuration and the current balances. Read it from a mirror, because a compromised \
             server can report anything.",
        )
        .pages(&["/security/exposure"]),
    ]
}

impl Application {
    /// Returns the exposure to each party, by this process's own clock.
    pub fn exposure(&self) -> Result<views::ExposureReport, ApiError> {
        let now = self.bus().now();
        Ok(self.bus().read(|state| views::ExposureReport::new(state, now, now))?)
    }
}
