//! API operations on the user data that is stored outside the event log: API tokens and contact
//! details.

pub(super) mod api_tokens;
pub(super) mod contacts;
