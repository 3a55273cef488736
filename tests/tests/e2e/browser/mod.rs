//! People who use real Chromium or Firefox with a virtual authenticator, on a real server, signers and nodes.
//! Each test fails if the browser logs an unexpected error.

mod addresses;
mod approver_at_night;
mod approving;
mod auditing;
mod calls;
mod clients;
mod compliance;
mod custody;
mod every_page;
mod frame;
mod house;
mod new_wallet;
mod newcomer;
mod officer;
mod officers;
mod payments;
mod people;
mod policy;
mod review;
mod security;
mod together;
