//! Rules for opening proposals, voting on them and enacting them.

pub(crate) mod bulk_approval;
pub(crate) mod proposal;
pub(crate) mod veto_period;
