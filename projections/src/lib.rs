//! The read side of CQRS: SQLite tables, called *projections*, that are derived from the event log.
//! Together they form the *read model*. Nothing here appends to the log or decides a command, so a
//! read model can always be deleted and rebuilt.
//!
//! # Example
//!
//! ```
//! # use std::{fs::File, io::BufReader};
//! use std::{sync::Arc, time::Duration};
//! # use strongroom_eventlog::export::ExportReader;
//! use strongroom_projections::{Filter, Page, Projections, SIGNERS, SignerRow, SignerState};
//! # use strongroom_store::{Append, AppendLog as _};
//! # use strongroom_store_testkit::MemoryLog;
//! use tokio::time::Instant;
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let log = Arc::new(MemoryLog::default());
//! # let file = File::open("../signer/tests/life/log.jsonl")?;
//! # let export = ExportReader::new(BufReader::new(file));
//! # let entries = export.take(1).collect::<Result<Vec<_>, _>>()?;
//! # log.append(Append { entries, idempotency: None }).await?;
//! # let directory = tempfile::tempdir()?;
//! // `log` has one entry: a governance configuration with five signers.
//! let projections = Projections::open(directory.path().join("read.db"))?;
//! let follower = projections.clone();
//! tokio::spawn(async move { follower.run(log).await });
//! projections.wait_for(1, Instant::now() + Duration::from_secs(60)).await?;
//!
//! let (signers, _) = projections
//!     .read(|view| view.page(&SIGNERS, &Filter::default(), Page::oldest(100)))
//!     .await?;
//! assert_eq!(signers.len(), 5);
//! assert_eq!(signers[0].cell(SignerRow::state)?, SignerState::Enrolled);
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`Projection`]: a table's columns and keys. [`PROJECTIONS`] lists them
//!   all.
//! - [`Projections`]: the read model (`read.db`), which [`Projections::run`] keeps up to date.
//! - [`View`]: queries a snapshot of the read model.
//! - [`ObjectType`]: the API representation of a projection's rows. [`EVENTS`] records their
//!   changes.
//! - [`Changes`]: reports changed rows, to feed other databases.
//! - [`evidence`]: generates reports for auditors.

mod apply;
mod changes;
mod column;
mod deferred_indexes;
mod error;
pub mod evidence;
mod folding;
mod json_path;
mod period;
mod projection;
mod projections;
mod read_model;
mod reader;
mod rebuild;
mod rows;
mod schema;
mod search;
mod step_limit;
mod totals;
mod view;

pub use changes::{Changes, RowChange};
pub use error::{ApplyError, Behind, OpenError, QueryError, RunError};
pub use folding::fold_for_search;
pub use period::{
    AssetHistory, DateRange, IntradayHistory, PeriodSummary, PolicyVersion, PoolClosing,
    RollForward, ScreeningCount, SignedAmount, ValuationBasis, ValuedAmount,
};
use projection::LoggedEvent;
pub use projections::*;
pub use read_model::Projections;
pub use reader::ReadOnly;
pub use rebuild::Rebuild;
use rows::Rows;
pub use strongroom_api_types::*;
pub use totals::Balance;
pub use view::{PAGE_LIMIT, Page, RowPage, View};
