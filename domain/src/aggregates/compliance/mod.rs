//! Compliance records: clients' due diligence, screenings, sanctions lists, counterparties and what
//! happened to personal data.

pub mod clients;
pub mod counterparties;
pub mod lists;
pub mod screening;
pub mod subjects;
