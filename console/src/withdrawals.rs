//! `/withdrawals`: the number of withdrawals in progress, and a list that shows what each is
//! waiting for.

use askama::Template;
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_domain::{Timestamp, freeze::FreezeScope};
use strongroom_projections::{Filter, Row, TRANSFERS, TransferRow};

use crate::{
    approvals::{approval_count, missing_approvers},
    calls, cells,
    escape::Markup,
    format::{
        Tone, duration, joined, name, plain, seconds_between, short_address, state_as,
        untyped_confirmations, untyped_state, value_or_none,
    },
    frame::{Page, PageContext},
    list::{ListFilter, UntypedListing},
};

/// The states of a transfer in progress, in their order.
const IN_PROGRESS: [&str; 6] =
    ["pending_screening", "pending_approval", "approved", "signing", "signed", "broadcast"];

/// The most transfers counted in each state. Beyond that, the page shows the count as a lower
/// bound.
const READ_PER_STATE: u32 = 50;

/// The projection's states, and their labels.
const STATES: &[(&str, &str)] = &[
    ("", "All states"),
    ("pending_screening", "Pending screening"),
    ("pending_approval", "To approve"),
    ("approved", "Approved or in time lock"),
    ("signing", "Signing"),
    ("signed", "Signed"),
    ("broadcast", "Sent"),
    ("confirmed", "Paid"),
    ("blocked", "Blocked"),
    ("rejected", "Rejected"),
    ("stopped", "Stopped"),
    ("canceled", "Canceled"),
    ("expired", "Expired"),
    ("failed", "Failed"),
    ("canceled_on_chain", "Canceled on chain"),
];

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Client, external ID, address or ID"),
    ListFilter::Choice("state", STATES),
    ListFilter::Asset,
    ListFilter::Period,
    ListFilter::ORDER,
];

#[derive(Template)]
#[template(path = "withdrawals.html")]
struct Withdrawals {
    open: usize,
    /// The number of withdrawals awaiting this user's vote.
    awaiting_vote: usize,
    is_more: bool,
    stages: Vec<StageLink>,
    can_request: bool,
    currency: String,
    lines: Vec<WithdrawalLine>,
    listing: UntypedListing,
}

/// A link to the withdrawals in one state, because old ones aren't on the list's first page.
struct StageLink {
    state: &'static str,
    words: String,
}

struct WithdrawalLine {
    id: String,
    client: Markup,
    destination: Markup,
    amount: Markup,
    value: String,
    state: Markup,
    note: String,
    requested: Markup,
}

/// Transfers in one of the states of [`IN_PROGRESS`].
pub(super) struct InState {
    pub(super) name: &'static str,
    pub(super) rows: Vec<Row>,
    /// Whether there are more than `rows`.
    pub(super) is_more: bool,
}

impl InState {
    /// Counts the transfers that pay a third party, as opposed to internal transfers.
    pub(super) fn withdrawals(&self) -> usize {
        self.rows.iter().filter(|row| !row.get("client").is_null()).count()
    }
}

pub(super) fn is_in_progress(row: &Row) -> bool {
    IN_PROGRESS.contains(&row.text("state"))
}

pub(super) async fn in_progress(context: &PageContext) -> Result<Vec<InState>, ApiError> {
    let mut states = Vec::new();
    for name in IN_PROGRESS {
        let rows = context
            .untyped_newest(&TRANSFERS, Filter::equals("state", name), READ_PER_STATE)
            .await?;
        let is_more = u32::try_from(rows.len()).is_ok_and(|count| count >= READ_PER_STATE);
        states.push(InState { name, rows, is_more });
    }
    Ok(states)
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.untyped_list(&TRANSFERS, FILTERS).await?;
    let states = in_progress(&context).await?;
    let open_rows = states.iter().flat_map(|stage| &stage.rows);
    let lines = listing.rows.iter().map(|row| line(&context, row));
    let lines = lines.collect::<Result<_, _>>()?;
    let page = Withdrawals {
        open: states.iter().map(InState::withdrawals).sum(),
        awaiting_vote: open_rows.filter(|row| context.untyped_waits_for_me(row)).count(),
        is_more: states.iter().any(|stage| stage.is_more),
        stages: states.iter().filter_map(stage_link).collect(),
        can_request: context.may("request_transfer"),
        currency: context.currency.clone(),
        lines,
        listing,
    };
    context.page("Withdrawals", &page)
}

fn stage_link(stage: &InState) -> Option<StageLink> {
    let (_, word) = STATES.iter().find(|(listed, _)| *listed == stage.name)?;
    let count = stage.withdrawals();
    let more = if stage.is_more { "+" } else { "" };
    let words = format!("{count}{more} {}", word.to_lowercase());
    (count > 0).then_some(StageLink { state: stage.name, words })
}

fn line(context: &PageContext, row: &Row) -> Result<WithdrawalLine, ApiError> {
    let freeze = stopping_freeze(context, row);
    Ok(WithdrawalLine {
        id: row.text("transaction").to_owned(),
        client: match row.get("client").as_str() {
            Some(client) => name(row.text("client_label"), client),
            None if !row.get("batch").is_null() => plain("A batch of withdrawals"),
            None if !row.get("allows").is_null() => plain("The allowance of a call"),
            None => plain("Between our wallets"),
        },
        destination: untyped_destination_name(row),
        amount: context.untyped_list_amount(row, "amount")?,
        // The list is sorted by the value at the time of the request, so it shows that one.
        value: value_or_none(context.untyped_first_value(row)),
        state: transfer_state(context, row),
        note: match (freeze, row.text("state")) {
            (Some(freeze), _) => freeze.to_owned(),
            (None, "pending_approval") => format!("by {}", awaited_approvers(context, row)),
            (None, _) if is_in_progress(row) => {
                untyped_confirmations(row).map_or_else(|| waiting(context, row), Ok)?
            }
            (None, _) => short_reason(row).to_owned(),
        },
        requested: context.untyped_ago(row, "requested_at")?,
    })
}

/// Omits the rule from a policy denial, because the cell is too narrow for both it and the cause.
fn short_reason(row: &Row) -> &str {
    let message = cells::untyped_reason(row, "reason");
    let is_denial = row.get("reason").get("code").is_some_and(|code| code == "denied_by_rule");
    message.split_once(": ").filter(|_| is_denial).map_or(message, |(_, cause)| cause)
}

/// Renders a transfer's state, with the wording that all lists use.
pub(super) fn transfer_state(context: &PageContext, row: &Row) -> Markup {
    match (stopping_freeze(context, row), row.text("state")) {
        (Some(_), _) => state_as(Tone::Stopped, "Frozen"),
        (None, "pending_approval") => state_as(Tone::Waits, "To approve"),
        (None, "broadcast") => state_as(Tone::Going, "Sent"),
        (None, "confirmed") if !row.get("call").is_null() => state_as(Tone::Paid, "Called"),
        (None, "confirmed") => state_as(Tone::Paid, "Paid"),
        (None, other) => untyped_state(other),
    }
}

/// Renders the policy's label for a transfer's destination, or its short address. For a call, the
/// action comes first.
pub(super) fn untyped_destination_name(row: &Row) -> Markup {
    let destination = match row.text("destination_label") {
        "" => short_address(row.text("destination")),
        label => plain(label),
    };
    match calls::untyped_action(row) {
        Some(action) => joined(&[plain(&action), plain(" "), destination]),
        None => destination,
    }
}

/// Renders the policy's label for a transfer's destination, or its short address. For a call, the
/// action comes first.
pub(super) fn destination_name(row: &TransferRow) -> Markup {
    let label = row.destination_label.as_ref();
    let destination =
        label.map_or_else(|| short_address(&row.destination), |it| plain(it.as_str()));
    match calls::action(row) {
        Some(action) => joined(&[plain(&action), plain(" "), destination]),
        None => destination,
    }
}

/// Describes the freeze that blocks a transfer, if any. No freeze can stop a signed transfer.
pub(super) fn stopping_freeze(context: &PageContext, row: &Row) -> Option<&'static str> {
    if !["pending_screening", "pending_approval", "approved", "signing"]
        .contains(&row.text("state"))
    {
        return None;
    }
    let mut scopes = vec![FreezeScope::Everything];
    scopes.extend(row.read("client").ok().map(FreezeScope::Client));
    scopes.extend(row.read("wallet").ok().map(FreezeScope::Wallet));
    let destination = row.read("network").ok().zip(row.read("destination").ok());
    scopes.extend(
        destination.map(|(network, address)| FreezeScope::Destination { network, address }),
    );
    let freeze = context.freezes(&scopes).into_iter().min_by_key(|freeze| freeze.scope.clone())?;
    Some(if freeze.covers_everything() { "All withdrawals are frozen." } else { freeze.lead() })
}

/// Describes the approvers whose votes a transfer still needs.
fn awaited_approvers(context: &PageContext, row: &Row) -> String {
    let proposal = context
        .proposals
        .iter()
        .find(|proposal| proposal.proposal.to_string() == row.text("proposal"));
    match proposal {
        _ if context.untyped_waits_for_me(row) => "you".to_owned(),
        Some(proposal) => {
            let who = missing_approvers(&context.names, proposal);
            format!("{}: {}", who.as_deref().unwrap_or("approvers"), approval_count(proposal))
        }
        None => "approvers".to_owned(),
    }
}

/// Describes what a transfer is waiting for, as a complete lowercase clause.
pub(super) fn waiting(context: &PageContext, row: &Row) -> Result<String, ApiError> {
    let state_reason = || cells::untyped_reason(row, "state_reason").to_owned();
    Ok(match row.text("state") {
        "pending_approval" => format!("waiting for {}", awaited_approvers(context, row)),
        "approved" => {
            let approved_at: Timestamp = row.read("approved_at")?;
            match seconds_between(context.now, approved_at.plus_seconds(row.read("delay_s")?)) {
                0 => state_reason(),
                seconds => format!("the time lock ends in {}", duration(seconds)),
            }
        }
        _ => untyped_confirmations(row)
            .map_or_else(state_reason, |so_far| format!("waiting for the blockchain: {so_far}")),
    })
}

#[cfg(test)]
mod tests {
    use strongroom_domain::{Amount, Network, Tokens};

    use super::*;
    use crate::{
        escape::markup,
        format::{ago, list_amount},
    };

    #[test]
    fn hostile_texts_stay_texts() {
        let line = |text: &str| WithdrawalLine {
            id: text.to_owned(),
            client: name(text, text),
            destination: short_address(text),
            amount: list_amount(
                &Tokens::default(),
                Amount::new(7),
                Network::LITECOIN.native_asset(),
            ),
            value: text.to_owned(),
            state: untyped_state(text),
            note: text.to_owned(),
            requested: ago(Timestamp::EPOCH, Timestamp::EPOCH),
        };
        let lines = ["<script>alert(1)</script>", "a\u{202e}b\u{200f}", &"long".repeat(50)];
        let page = markup(&Withdrawals {
            open: 1,
            awaiting_vote: 0,
            is_more: false,
            stages: Vec::new(),
            can_request: false,
            currency: "<i>".to_owned(),
            lines: lines.map(line).into(),
            listing: UntypedListing {
                rows: Vec::new(),
                filter: plain(""),
                is_narrowed: false,
                next: None,
            },
        });
        assert!(page.0.contains("<b>1 withdrawal</b> is in progress."));
        assert!(page.0.contains("&lt;script&gt;alert(1)&lt;/script&gt;"));
        for hostile in ["<script", "<i>", "\u{202e}", "\u{200f}"] {
            assert!(!page.0.contains(hostile), "{hostile:?}");
        }
    }
}
