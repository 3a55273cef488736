//! Pages for compliance officers.

pub(super) mod decisions;
pub(super) mod screenings;
