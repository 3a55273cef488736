//! Generates the reference pages in `docs/reference/` and the README's exposure table from the code,
//! and fails if one is stale.
//!
//! A page has hand-written prose and [generated blocks](page::check_block). To rewrite the blocks:
//! `make regenerate`.

mod cli;
mod config;
mod errors;
mod events;
mod exposure;
mod graphql;
mod page;
mod rest;
mod source;
