//! The compliance server (docs/policy/screening.md). It screens transfers and deposits, and is
//! the only service that stores personal names. Like a signer, it doesn't trust the custody server.
//! It holds no wallet keys.
//!
//! # Example
//!
//! The log contains only commitments to this server's records about a data subject, so the data can
//! be erased:
//!
//! ```
//! use std::{sync::Arc, time::SystemTime};
//! use strongroom_compliance::private::{Kind, Person, Record, Store, open_tables};
//! use strongroom_domain::{ClientId, Timestamp, data_subjects::Purpose};
//! use strongroom_secrets::{Secret, WrappingPassphrase};
//! use strongroom_store::LogLocation;
//!
//! # let directory = tempfile::tempdir()?;
//! let tables = open_tables(&LogLocation::Sqlite(directory.path().join("private.db")))?;
//! let key = WrappingPassphrase::new(Secret::new(b"correct horse battery staple".to_vec()));
//! let now = Timestamp::from(SystemTime::now());
//! let store = Store::open(tables, Arc::new(key), Vec::new(), now);
//!
//! let client: ClientId = "01920000-0000-7000-8000-000000000001".parse()?;
//! let person = Person { names: vec!["Musterson, Ada".to_owned()], ..Person::default() };
//! let record = Record::json(client.into(), Purpose::Identity, Kind::Person, now, &person)?;
//! let commitment = store.add(client, &record, now)?;
//! assert_eq!(store.find(commitment)?, Some(record));
//!
//! store.erase(client.into(), Purpose::Identity, now)?;
//! assert_eq!(store.find(commitment)?, None);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Where to start
//!
//! - [`CustodyClient`]: reads the verified log and submits results to it.
//! - [`Lists`]: updates sanctions lists. Like all background work here, it is a job of the
//!   [worker](strongroom_worker).
//! - [`ComplianceStore`]: everything that this server stores outside the log.
//! - [`private::Store`]: encrypted personal data and its erasure.
//! - [`Intake`]: receives clients' names and payees from the accounting system.
//! - [`screening`]: queries screening services about payments.
//! - [`travel`]: exchanges Travel Rule data with counterparty VASPs.
//! - [`cases`]: compliance officers' investigations.
//! - [`PersonalDataJob`]: erases data when its retention period ends.
//! - [`server`]: starts all of this and serves the compliance console. If chain nodes are
//!   configured, it also runs the [observer](strongroom_observer).
//! - [`ComplianceCommand`]: the command line.

pub mod access_log;
pub mod cases;
mod command;
mod console;
mod custody;
mod intake;
mod lists;
mod names;
mod payment;
pub mod private;
pub mod reasons;
mod retention;
mod reviews;
pub mod screening;
pub mod server;
mod store;
pub mod travel;

pub use command::ComplianceCommand;
pub use custody::CustodyClient;
pub use intake::Intake;
pub use lists::Lists;
pub use names::{Match, NameIndex, NameItem, NameWatch, compare_next, persons};
pub use retention::{PersonalDataJob, RetentionProgress};
pub use reviews::for_officers;
pub use store::ComplianceStore;
