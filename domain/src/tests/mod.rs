//! Shared support for the unit tests of aggregates.

pub(crate) mod scenario;
