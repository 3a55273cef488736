//! Shared support for the unit tests of aggregates.

pub(crate) mod builders;
pub(crate) mod scenario;
