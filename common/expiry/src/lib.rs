//! Raises an alert before something expires: a service account, a token, a certificate or a price
//! (docs/operate/expiry.md). Each service watches what it knows about.
//!
//! # Example
//!
//! ```
//! use strongroom_domain::Timestamp;
//! use strongroom_expiry::{Expiring, Lifetime};
//!
//! let day = |number: u64| Timestamp::EPOCH.plus_seconds(number * 86_400);
//! let subject = Expiring::Certificate("custody.example:443".to_owned());
//! let lifetime = Lifetime { subject, starts_at: Some(day(0)), ends_at: day(365) };
//! assert!(lifetime.warning(day(334)).is_none());
//! assert!(lifetime.warning(day(335)).is_some());
//! ```
//!
//! # Where to start
//!
//! - [`Lifetime`]: when something expires, and when its alert opens.
//! - [`Source`]: reads lifetimes, for example from the log or from a [`TlsEndpoint`].
//! - [`Expiries`]: the job that polls the sources and raises the alerts.

mod certificate;
mod job;
mod lifetime;
pub mod reasons;
#[cfg(test)]
mod tests;

pub use certificate::TlsEndpoint;
pub use job::{Expiries, Source};
pub use lifetime::{Expiring, Lifetime, prices, service_accounts};
