//! What the tests of aggregates share.

pub(crate) mod scenario;
