//! Transfers without signers: planning, reservations, restarts, expiry, and what follows when signers fail. The
//! end-to-end tests have real signers.

mod expiry;
mod missing_nodes;
mod overdrafts;
mod planning;
mod restart;
mod screenings;
mod signing_failed;
