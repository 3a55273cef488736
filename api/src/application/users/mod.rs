//! Operations on what users have outside the log.

pub(super) mod api_tokens;
pub(super) mod contacts;
