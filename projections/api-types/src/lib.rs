//! The types that the projections, the API and its clients share.
//!
//! # Where to start
//!
//! - [`DepositRow`] and [`DEPOSITS`]: a projection's columns and keys. [`TypedRow`] is what all such
//!   structs have in common.
//! - [`objects`]: the public form of some rows, in responses and webhooks.
//! - [`requests`] and [`responses`]: the other bodies that both the server and its clients use.
//! - [`queries`] and [`field_name!`]: names for query strings and forms, which the compiler checks.
//! - [`RequestTransaction`]: an order, which both the API and the auto-approver compare with the log.

mod column;
mod comparison;
mod details;
pub mod evidence;
mod filter;
pub mod objects;
mod orders;
mod projection;
pub mod queries;
pub mod requests;
pub mod responses;
mod row;
mod rows;
pub mod schemas;
mod totals;
mod typed;

pub use column::{Column, ColumnError, Kind, Lookup};
pub use comparison::{LoggedWithdrawal, OrderMatch};
pub use details::{
    AccountDetails, ClientDetails, CosignerStatus, TransactionDetails, TransferDetails,
    WalletDetails,
};
pub use filter::{Filter, Sort};
pub use objects::{
    ACCOUNT, ADDRESS, APPROVAL, ApiObject, BOOK_TRANSFER, CLIENT, DEPOSIT, Field, ItemType,
    LOG_POSITION, OBJECT_TYPES, ObjectType, POSTING, TRANSACTION, UPDATED_AT, Unit, WALLET,
};
pub use orders::{BookTransferLeg, CreateBookTransfer, RequestTransaction, RequestedCall};
pub use projection::{Owner, Projection};
pub use row::{Row, RowMisfit};
pub use rows::*;
pub use totals::{RunningTotal, SideTotals, Sides};
pub use typed::{CellError, Cells, ColumnType, RenderedReason, TypedColumn, TypedRow};
