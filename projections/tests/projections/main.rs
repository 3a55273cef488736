//! Tests of the read model with logs that `domain` and `store` created. The scenario is in
//! `chains/testkit`. `questions` has a small history with known results, and `histories` has random
//! ones.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that does not hold stops"
)]

mod builds;
mod changes;
mod controls;
mod events;
mod evidence;
mod follow;
mod golden;
mod histories;
mod hostile;
mod orders;
mod periods;
mod questions;
mod report_figures;
mod statements;
