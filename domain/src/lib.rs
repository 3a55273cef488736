//! Strongroom's custody rules, as a pure, event-sourced state machine with no I/O, clock or
//! randomness.
//!
//! [`decide`] turns a [`Command`] into events or a [`Refusal`], and [`State`] is the result of
//! applying all events so far. The event log stores each command with its timestamp, so every
//! signer and auditor can re-run the decision and verify that it yields the same events. The docs
//! in this crate call any process that replays the log a *reader of the log*.
//!
//! Each aggregate, such as a wallet or a transfer, has a module that enforces only its own
//! invariants. The functions in `decision/` combine aggregates and enforce the rules that span
//! them, such as authorization.
//!
//! # Example
//!
//! ```
//! use strongroom_domain::{Command, ErrorCode, State, Timestamp, decide};
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! // The first command installs the governance configuration, signed by every human approver.
//! let governance = std::fs::read_to_string("tests/golden/initialize.json")?;
//! let genesis: Command = serde_json::from_str(&governance)?;
//! let now: Timestamp = "2026-11-22T12:00:00.000000Z".parse()?;
//!
//! let mut state = State::default();
//! for (stream, event) in decide(&state, genesis.clone(), now)? {
//!     state.apply(stream, &event, now)?;
//! }
//! assert_eq!(state.governance.in_force()?.policy.version, 1);
//!
//! let refusal = decide(&state, genesis, now).unwrap_err();
//! assert_eq!(refusal.code, ErrorCode::GovernanceState, "a log has only one genesis entry");
//! # Ok(())
//! # }
//! ```
//!
//! # Where to start
//!
//! - [`Command`]: every request that can change the state
//! - [`decide`]: returns a command's events, or refuses it
//! - [`State`]: the state of all aggregates
//! - [`Reason`]: why a command was refused or a transfer failed, as a code with parameters
//! - [`policy`]: the institution's rules for transfers
//! - [`transfer`], [`wallet`], [`account`], [`key`]: the main aggregates
//! - [`audit::VerifiedState`]: re-runs every decision, for signers and auditors
//!
//! Terms are defined in `docs/reference/glossary.md`.

#![warn(clippy::arithmetic_side_effects, clippy::as_conversions)]

pub mod account;
mod aggregate;
pub mod approval_key;
pub mod approval_message;
pub mod attestation;
pub mod audit;
mod budget;
pub mod call;
mod cancellation;
pub mod clients;
mod closed;
mod command;
pub mod counterparties;
mod decision;
pub mod deposit;
mod event;
pub mod freeze;
pub mod governance;
mod intent;
pub mod key;
pub mod labels;
pub mod lists;
mod message;
mod order;
mod packed;
pub mod policy;
pub mod price;
pub mod proposal;
mod proposal_kinds;
pub mod protocol;
pub mod reconciliation;
mod recorded;
pub mod reserves;
pub mod screening;
mod signature;
pub mod signer;
pub mod snapshot;
mod state;
mod stream;
pub mod subjects;
#[cfg(test)]
mod tests;
pub mod transfer;
pub mod usage;
mod vote;
pub mod wallet;

pub use aggregate::{Aggregate, Corrupt};
pub use budget::{FeeBudget, max_internal_transfer_cost};
pub use cancellation::Cancellations;
pub use closed::{ClosedItems, RETENTION_S};
pub use command::Command;
pub use decision::calls::{allowance_transfer, check_allowance, earlier_allowance, granted_call};
pub use decision::capacity::{MAX_DEPOSIT, check_deposit_fits};
pub use decision::fan_out::{FAN_OUT_OUTPUTS, fan_out_amounts, fan_out_utxo, max_fan_out_cost};
pub use decision::issuer_freezes::check_issuer_freeze;
pub use decision::unsolicited::{address_owner, check_not_change};
pub use decision::{ChainEvidence, MaxFeeHeadroom, UnattestedFact, bookable_fee, evidence_for};
pub use decision::{
    InternalTransferLimits, ScreeningStatus, awaits_observer, can_credit, can_vote,
    check_batchable, check_builds, check_deposit_observed, check_label, check_request_frozen,
    check_trusted, checks_of, credited_account, decide, evaluate_policy, fact_content, form_batch,
    has_open_rebalance, is_being_refilled, is_from_unrecorded_payment, is_proposal_void,
    max_balance_of, missing_observers, newest_result, next_path, node_headroom, permanent_refusal,
    planned_change, proposal_context, restoring_change, screening_status,
};
pub use decision::{
    MAX_BULK_APPROVALS, bulk_approval_message, can_bulk_approve, check_rotation_complete,
    check_still_approved, counted_voters, creditable_surplus, explain_skipped, needs_sender_review,
};
pub use decision::{
    SubsidyHeadroom, can_cancel_unfunded, can_subsidize, check_funded, check_proposal_funded,
    default_participants, has_one_address, majority, needs_cancellation,
};
pub use event::{DecodeError, Event};
pub use intent::{Intent, PaymentRequest, Priority};
pub use recorded::{RecordedEntry, RecordedEvent, Unreadable, UnreadableEntry};
pub use state::State;
pub use stream::Stream;
pub use strongroom_primitives::{
    AccountId, Actor, Address, AddressError, AddressPath, Amount, Asset, AssetAmounts, BlockHash,
    Branch, Bytes, ClientId, Date, DateError, DepositId, Digest, DiscrepancyId, ErrorCode,
    FreezeId, FundsModel, GAP_LIMIT, Head, IdOrLabel, KeyId, LogId, LookupError, Network,
    NetworkClass, NetworkError, NftId, Position, ProposalId, PublicNames, Reason, ReasonRenderer,
    Refusal, Rounding, ScreeningId, SignatureKind, SignerId, SubjectId, SuspensionId, TextError,
    Timestamp, Token, TokenId, Tokens, TransferId, Txid, UserId, WalletId, as_list, define_reasons,
    reason, reasons,
};
pub use wallet::Spends;
