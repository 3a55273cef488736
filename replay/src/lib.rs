//! The library behind the audit tool, which verifies a log without trusting its server. It never
//! modifies or repairs a log.
//!
//! # Example
//!
//! ```
//! use std::io::Cursor;
//! use strongroom_replay::{Expected, Fault, LogSource, verify_all};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let log = std::fs::read_to_string("../signer/tests/life/log.jsonl")?;
//! # let export: String = log.split_inclusive('\n').take(2).collect();
//! // `export` is a log with one entry. `LogSource::open` reads files and databases.
//! let source = LogSource::reader(Box::new(Cursor::new(export.clone())));
//! let verdict = verify_all(source, Expected::default())?;
//! assert_eq!(verdict.whole.entries, 1);
//!
//! let changed = export.replace("\"test-house\"", "\"other\"");
//! let source = LogSource::reader(Box::new(Cursor::new(changed)));
//! let finding = verify_all(source, Expected::default()).unwrap_err();
//! assert_eq!(finding.fault, Fault::Altered);
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`LogSource`]: reads a log from a database or an export.
//! - [`verify_all`]: verifies a whole log.
//! - [`Verifier`]: verifies a log incrementally, entry by entry.
//! - [`LogFinding`]: describes what is wrong with a log.
//! - [`AuditFindings`]: problems in a valid log, which never stop verification.
//! - [`walk()`]: visits each valid entry with the state after it.
//! - [`reserves()`]: verifies a proof of reserves.

mod audit_findings;
mod books;
mod chain_verifier;
#[cfg(feature = "enclaves")]
mod enclaves;
mod expected_balance;
mod export;
mod feed;
mod finding;
mod name;
mod nonces;
mod prepared;
mod replica;
mod reserves;
mod source;
mod stored_event;
mod transactions;
mod verifier;
mod walk;
mod witness;
mod witnessed;

pub use audit_findings::{AuditFinding, AuditFindings, FindingKind};
pub use books::{Books, Totals, ledger_account};
pub use chain_verifier::{Expected, LogSummary, RolledBack};
#[cfg(feature = "enclaves")]
pub use enclaves::{Collateral, EnclaveCheck, EnclaveOutcome, ProvenEnclave, QuoteError, enclaves};
pub use expected_balance::{ExpectedBalance, ExpectedBalanceError};
pub use export::{ExportOptions, export_directory, export_file};
pub use finding::{Fault, LogFinding};
pub use name::{Origin, OriginError, Witnessed};
pub use prepared::Raw;
pub use reserves::{
    AuditorData, Balances, ClientProof, EpochProof, ReconcilingItem, WalletGap, read_balances,
    read_client_file, read_hidden, reserves,
};
pub use source::LogSource;
pub use verifier::{CheckedEntry, Verdict, Verifier, chain, verify, verify_all, walk};
pub use witness::{
    Witness, WitnessKind, WitnessResponse, create_witness_key, last_seen, read_witness_key, serve,
};
pub use witnessed::{
    Proven, ProvenEvent, ReceiptCosigner, read_checkpoint, read_policy, read_receipt, read_receipts,
};
