//! What the tests of policies share, and the tests of the page about rules.

mod document;
pub(super) mod inputs;
#[expect(clippy::arithmetic_side_effects, reason = "tests: their numbers are small")]
pub(super) mod random;
