//! Shared fixtures (`inputs`) and proptest strategies (`random`) for policy tests, and checks of
//! the policy documentation (`document`).

mod document;
pub(super) mod inputs;
#[expect(clippy::arithmetic_side_effects, reason = "tests: their numbers are small")]
pub(super) mod random;
