//! Strongroom's custody rules, as a pure, event-sourced state machine with no I/O, clock or
//! randomness.
//!
//! [`decide`] turns a [`Command`] into events or a [`Refusal`], and [`State`] is the result of
//! applying all events so far. The event log stores each command with its timestamp, so every
//! signer and auditor can re-run the decision and verify that it yields the same events. The docs
//! in this crate call any process that replays the log a *reader of the log*.
//!
//! # Layers
//!
//! The public paths are flat, but the source has layers. Each uses only those below it:
//!
//! - `verification/`: what signers and auditors run to check the log
//! - `rules/`: [`decide`], which enforces the rules that span aggregates, such as authorization
//! - `state/`: [`State`] with its indexes, [`Command`] and [`Event`]
//! - `aggregates/`: the policy engine, and aggregates such as a wallet or a transfer, each of which
//!   enforces only its own invariants
//! - [`strongroom_primitives`]: amounts, IDs, assets, networks, addresses and reasons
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

mod aggregates;
mod rules;
mod state;
#[cfg(test)]
mod tests;
mod verification;

// Other crates see one flat namespace. Code in this crate names the layer instead.
pub use aggregates::{
    Aggregate, Corrupt,
    approvals::{approval_key, proposal},
    assurance::{attestation, gate, reconciliation, scan},
    compliance::{clients, counterparties, data_subjects, sanctions_lists, screening},
    governance,
    keys::{key, protocol, signer},
    ledger::{
        account, deposit, labels,
        wallet::{self, Spends},
    },
    policy,
    transfers::{
        budget::{FeeBudget, max_internal_transfer_cost},
        call,
        cancellation::Cancellations,
        freeze,
        intent::{Intent, PaymentRequest, Priority, ServiceFee},
        price, signed_order, transfer, usage,
    },
};
pub use rules::{
    ChainEvidence, InternalTransferLimits, MAX_BULK_APPROVALS, MaxFeeHeadroom, ScreeningStatus,
    SubsidyHeadroom, UnattestedFact, approval_message, awaits_observer, awaits_scan, bookable_fee,
    bulk_approval_message, can_bulk_approve, can_cancel_unfunded, can_credit, can_subsidize,
    can_vote, check_batchable, check_builds, check_child_approved, check_deposit_observed,
    check_funded, check_label, check_mainnet_rules, check_proposal_funded, check_request_frozen,
    check_rotation_complete, check_still_approved, check_transfer_scanned, check_trusted,
    checks_of, counted_voters, creditable_surplus, credited_account, decide, decide_as_if_signed,
    default_participants, evaluate_policy, evidence_for, explain_skipped, exposure, fact_content,
    form_batch, has_one_address, has_open_rebalance, is_being_refilled, is_from_unrecorded_payment,
    is_proposal_void,
    ledger::{
        capacity::{MAX_DEPOSIT, check_deposit_fits},
        deposits::utxo_tokens,
        issuer_freezes::check_issuer_freeze,
        pools::{PoolCoverage, check_clients_covered, gas_station_account, pool_coverage},
        unsolicited::{address_owner, check_not_change},
    },
    majority, max_balance_of, missing_observers, needs_cancellation, needs_sender_review,
    newest_result, next_path, node_headroom, permanent_refusal, planned_change, proposal_context,
    restoring_change, screening_status,
    transfers::{
        calls::{allowance_transfer, check_allowance, earlier_allowance, granted_call},
        fan_out::{FAN_OUT_OUTPUTS, fan_out_amounts, fan_out_utxo, max_fan_out_cost},
        liquidity::{
            Liquidity, awaiting_liquidity, check_liquidity_queue, check_refillable,
            held_up_withdrawals, missing_liquidity, refill_max_fee, refill_reserve, refill_sources,
            refillable_balance, unfrozen_balance, usable_balance,
        },
        max_balance::{check_receiving_wallet, excess_balance, is_low, refill_amount},
        safe::{check_submission, gas_reserve, safe_submitters, submission_transfer},
        signable::check_current_policy,
        withdrawal_fees::check_withdrawal_fees,
    },
};
pub use state::{
    ClosedItems, Command, DecodeError, Event, RETENTION_S, RecordedEntry, RecordedEvent, State,
    Stream, Unreadable, UnreadableEntry, snapshot,
};
pub use strongroom_primitives::{
    AccountId, Actor, Address, AddressError, AddressPath, Amount, Asset, AssetAmounts, BlockHash,
    Branch, Bytes, ClientId, Date, DateError, DepositId, Digest, DiscrepancyId, ErrorCode,
    FreezeId, FundsModel, GAP_LIMIT, Head, IdOrLabel, KeyId, LogId, LookupError, Network,
    NetworkClass, NetworkError, NftId, Pool, PoolKind, Position, ProposalId, PublicNames, Reason,
    ReasonRenderer, Refusal, Rounding, ScreeningId, SignatureKind, SignerId, SubjectId,
    SuspensionId, TextError, Timestamp, Token, TokenId, Tokens, TransferId, Txid, UserId, WalletId,
    as_list, define_reasons, escape, infallible_json, named_enum, reason, reasons,
};
pub use verification::{audit, deployment};

pub mod reserves {
    //! Proofs of reserves, which show that the wallets hold what clients are owed.

    pub use crate::{
        aggregates::assurance::reserves::*,
        state::{claims::Claims, epoch_claims::EpochClaims},
    };
}
