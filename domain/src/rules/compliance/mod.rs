//! Rules for clients' status, and for screening transfers and deposits.

pub(crate) mod clients;
pub(crate) mod screening;
