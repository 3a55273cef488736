//! Compliance records: clients' due diligence, screenings, sanctions lists, counterparties and what
//! happened to personal data.

pub mod clients;
pub mod counterparties;
pub mod data_subjects;
pub mod sanctions_lists;
pub mod screening;
