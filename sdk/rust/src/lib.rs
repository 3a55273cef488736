//! Custom projections of Strongroom's events, with [cqrs-es](cqrs_es) and
//! [postgres-es](postgres_es).
//!
//! Implement [`cqrs_es::View`] for a row of your read model. A [`Projector`] then feeds it the
//! events of a [`Mirror`], and stores the rows and its cursor in PostgreSQL. It can be killed at any
//! point: each event still changes its row exactly once. `examples/balances.rs` is a whole program.
//!
//! A *mirror* is your own `strongroom-mirror`: a read replica that verifies Strongroom's event log,
//! and serves the API from it.

mod error;
mod event;
mod mirror;
mod projector;

pub use error::Error;
pub use event::{Amount, Event, Feed, Object, Posting};
pub use mirror::{EventPage, Mirror};
pub use projector::Projector;
