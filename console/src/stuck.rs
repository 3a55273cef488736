//! The part of a withdrawal's page for a transaction that the chain hasn't confirmed: its attempts,
//! and the dialogs that speed it up or cancel it on chain.

use askama::Template;
use serde_json::{Value, json};
use strongroom_api::failure::ApiError;
use strongroom_domain::{
    Amount, Network, ProposalId, State, TransferId, governance::Role, proposal::Proposal,
    wallet::Funds,
};
use strongroom_projections::{Row, TRANSFERS};

use crate::{
    escape::{Markup, markup},
    format::{Tone, exact_time, explorer_link, full_amount, plain, short_id, state_as},
    frame::PageContext,
    withdrawal::asset_and_value,
};

/// The new max fees that the dialog offers, as percentages of the current one.
const ABOVE_MAX_FEE: [(u128, &str); 2] =
    [(200, "Twice the max fee"), (500, "Five times the max fee")];
/// Those that it offers instead if the required fee is known, as percentages of that.
const ABOVE_REQUIRED_FEE: [(u128, &str); 2] =
    [(110, "Enough for the current rate"), (150, "Recommended, in case fees keep rising")];
/// The most queued withdrawals that are listed.
const MAX_QUEUED: usize = 10;

/// What the user can do about an unconfirmed transaction.
pub(super) struct RecoveryActions {
    /// Whether the user can switch it to high priority.
    can_bump: bool,
    /// Whether the user can propose a higher max fee.
    can_raise: bool,
    pub(super) can_cancel_on_chain: bool,
    /// The open approval request for a higher max fee or a cancellation.
    pub(super) pending_request: Option<ProposalId>,
}

/// Returns whether a valid signature may exist for a transaction that no block contains yet.
pub(super) fn is_unconfirmed(row: &Row) -> bool {
    ["signing", "signed", "broadcast"].contains(&row.text("state"))
        && row.get("block_height").is_null()
        && !has_failed_in_block(row)
}

/// Returns whether the transaction has failed in a block that isn't finalized yet.
pub(super) fn has_failed_in_block(row: &Row) -> bool {
    let code = row.get("state_reason").get("code").and_then(Value::as_str);
    matches!(code, Some("failed_in_block" | "internal_transfer_failed_in_block"))
}

impl RecoveryActions {
    pub(super) fn new(context: &PageContext, row: &Row) -> Self {
        // A batched withdrawal has no transaction of its own, and a batch has no max fee of its own.
        let is_batch = row.text("batch") == row.text("transaction");
        let is_actionable = is_unconfirmed(row) && (is_batch || row.text("batch").is_empty());
        let may_propose = context.may("propose_recovery_action");
        let is_initiator = context.caller.roles.contains(&Role::Initiator);
        let request = row.read::<ProposalId>("recovery_proposal").ok().filter(|id| {
            context.state(|state| {
                matches!(state.proposals.get(id), Some(Proposal::Open(open)) if context.now < open.opened.expires_at)
            })
        });
        // An approved withdrawal can be waiting for fees to fall, or a batched one holding its batch back.
        let is_raisable = !is_batch && (is_unconfirmed(row) || row.text("state") == "approved");
        Self {
            can_bump: is_actionable && context.may("speed_up_transfer"),
            can_raise: is_raisable
                && may_propose
                && is_initiator
                && !row.get("initiator").is_null(),
            can_cancel_on_chain: is_actionable && may_propose,
            pending_request: request,
        }
    }

    /// Returns the label of the button that opens the fee dialog, if the user can use any of it.
    pub(super) const fn fee_action(&self) -> Option<&'static str> {
        if self.can_bump {
            Some("Speed up")
        } else if self.can_raise {
            Some("Raise the max fee")
        } else {
            None
        }
    }
}

struct MaxFeeChoice {
    title: &'static str,
    /// In base units.
    max_fee: Amount,
    shown: Markup,
    value: String,
}

#[derive(Template)]
#[template(path = "stuck-dialogs.html")]
struct Dialogs<'a> {
    id: &'a str,
    actions: &'a RecoveryActions,
    max_fee: Markup,
    /// What confirming would cost now, if that exceeds the max fee.
    required: Option<Markup>,
    higher: Vec<MaxFeeChoice>,
    cancellation: String,
}

/// Renders the dialogs of the actions that the user has.
pub(super) fn dialogs(
    context: &PageContext,
    row: &Row,
    actions: &RecoveryActions,
) -> Result<Markup, ApiError> {
    let native_asset = row.read::<Network>("network")?.native_asset();
    let current: Amount = row.read("max_fee")?;
    let shown = |amount| full_amount(&context.tokens, amount, native_asset);
    let required = required_fee(row.get("state_reason")).filter(|fee| *fee > current);
    let (base, steps) = required.map_or((current, ABOVE_MAX_FEE), |fee| (fee, ABOVE_REQUIRED_FEE));
    let choice = |(percent, title): (u128, &'static str)| {
        let max_fee = Amount::new(base.units().checked_mul(percent)?.div_ceil(100));
        let value = asset_and_value(context, max_fee, native_asset);
        Some(MaxFeeChoice { title, max_fee, shown: shown(max_fee), value })
    };
    Ok(markup(&Dialogs {
        id: row.text("transaction"),
        actions,
        max_fee: shown(current),
        required: required.map(shown),
        higher: steps.into_iter().filter(|_| actions.can_raise).filter_map(choice).collect(),
        cancellation: json!({ "action": { "cancel_on_chain": {} } }).to_string(),
    }))
}

/// Returns the fee that the server would have to pay, if a state reason or its cause names one.
fn required_fee(reason: &Value) -> Option<Amount> {
    let params = reason.get("params")?;
    if reason.get("code")? == "plan_above_max_fee" {
        return params.get("fee")?.get("amount")?.as_str()?.parse().ok();
    }
    required_fee(params.get("cause")?)
}

#[derive(Template)]
#[template(path = "nonce-queue.html")]
struct NonceQueue<'a> {
    context: &'a PageContext,
    count: usize,
    rows: Vec<(u64, Row)>,
}

/// Renders the transfers that have later nonces at the same address, or nothing if there are none.
pub(super) async fn queue(context: &PageContext, row: &Row) -> Result<Markup, ApiError> {
    // They can be other clients' withdrawals.
    if !is_unconfirmed(row) || context.caller.clients.is_some() {
        return Ok(plain(""));
    }
    let id = row.read("transaction")?;
    let later = context.state(|state| later_nonces(state, id)).unwrap_or_default();
    let mut rows = Vec::new();
    for (nonce, transfer) in later.iter().take(MAX_QUEUED) {
        rows.push((*nonce, context.row(&TRANSFERS, transfer).await?));
    }
    let queue = NonceQueue { context, count: later.len(), rows };
    Ok(if later.is_empty() { plain("") } else { markup(&queue) })
}

fn later_nonces(state: &State, id: TransferId) -> Option<Vec<(u64, TransferId)>> {
    let wallet = state.transfers.get(&id)?.request()?.intent.wallet;
    let Funds::Balance(balance) = &state.wallets.get(&wallet)?.active().ok()?.funds else {
        return None;
    };
    let own = balance.reserved.get(&id)?;
    let own_nonce = own.account_nonce?;
    let same_address = balance.reserved.iter().filter(|(_, other)| other.from == own.from);
    let nonces = same_address.filter_map(|(id, other)| Some((other.account_nonce?, *id)));
    let mut later: Vec<_> = nonces.filter(|(nonce, _)| *nonce > own_nonce).collect();
    later.sort_unstable();
    Some(later)
}

struct AttemptLine {
    number: String,
    purpose: &'static str,
    broadcast: Markup,
    fee: Markup,
    txid: String,
    explorer: Markup,
    state: Markup,
}

#[derive(Template)]
#[template(path = "attempts.html")]
struct Attempts {
    /// Newest first.
    lines: Vec<AttemptLine>,
}

/// Renders a transaction's attempts, or nothing if its only one has confirmed.
pub(super) fn attempts(
    context: &PageContext,
    row: &Row,
    mut attempts: Vec<Row>,
) -> Result<Markup, ApiError> {
    if attempts.len() < if is_unconfirmed(row) { 1 } else { 2 } {
        return Ok(plain(""));
    }
    let network: Network = row.read("network")?;
    attempts.sort_by_key(|attempt| std::cmp::Reverse(attempt.get("attempt").as_u64()));
    let mut lines = Vec::new();
    for attempt in &attempts {
        let txid = attempt.text("txid");
        let broadcast = attempt.read("broadcast_at").ok();
        let (tone, state) = attempt_state(row, attempt, lines.is_empty());
        lines.push(AttemptLine {
            number: attempt.get("attempt").to_string(),
            purpose: match attempt.text("purpose") {
                "cancellation" => "Cancellation",
                "cpfp" => "Fee bump (CPFP)",
                _ if attempt.get("attempt") == 1 => "Original",
                _ => "Replacement",
            },
            broadcast: broadcast.map_or_else(|| plain(""), |at| exact_time(at, context.now)),
            fee: full_amount(&context.tokens, attempt.read("fee")?, network.native_asset()),
            txid: if txid.is_empty() { String::new() } else { format!("…{}", short_id(txid)) },
            explorer: if broadcast.is_some() { explorer_link(network, txid) } else { plain("") },
            state: state_as(tone, state),
        });
    }
    Ok(markup(&Attempts { lines }))
}

/// Any signed attempt can still confirm while the transaction is open, so none is called replaced
/// until then.
fn attempt_state(row: &Row, attempt: &Row, is_newest: bool) -> (Tone, &'static str) {
    let is_mined = !row.get("block_height").is_null();
    if attempt.get("signed_at").is_null() {
        if is_newest && is_unconfirmed(row) {
            (Tone::Going, "Being signed")
        } else {
            (Tone::Ended, "Not signed")
        }
    } else if is_mined && attempt.text("txid") == row.text("txid") {
        if row.text("state") == "failed" {
            (Tone::Held, "Failed in its block")
        } else {
            (Tone::Paid, "In a block")
        }
    } else if attempt.text("purpose") == "cpfp" && is_mined {
        (Tone::Ended, "Ended")
    } else if !is_unconfirmed(row) {
        (Tone::Ended, "Didn’t confirm")
    } else if is_newest {
        (Tone::Going, "Unconfirmed")
    } else {
        (Tone::Waits, "Can still confirm")
    }
}
