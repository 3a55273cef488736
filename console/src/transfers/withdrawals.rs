//! `/withdrawals`: the number of withdrawals in progress, and a list that shows what each is
//! waiting for.

use askama::Template;
use strongroom_api::{failure::ApiError, op::Op, rest::Problem};
use strongroom_domain::{Timestamp, freeze::FreezeScope};
use strongroom_projections::{TransferRow, TransferState, TransferType};

use crate::{
    approvals::{approval_count, missing_approvers},
    cells::{self, Progress},
    escape::Markup,
    format::{
        self, Tone, duration, joined, label, network_badge, plain, seconds_between, short_address,
        state, state_as, words,
    },
    frame::{Page, PageContext},
    list::{ListFilter, Listing},
    transfers::calls,
};

/// The states of a transfer in progress, in their order.
const IN_PROGRESS: [TransferState; 6] = [
    TransferState::PendingScreening,
    TransferState::PendingApproval,
    TransferState::Approved,
    TransferState::Signing,
    TransferState::Signed,
    TransferState::Broadcast,
];

/// The most transfers counted in each state. Beyond that, the page shows the count as a lower
/// bound.
const READ_PER_STATE: u32 = 50;

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Client, address, txid or ID"),
    ListFilter::Column(TransferRow::state.name),
    ListFilter::Column(TransferRow::r#type.name),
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
    listing: Listing<TransferRow>,
}

/// A link to the withdrawals in one state, because old ones aren't on the list's first page.
struct StageLink {
    state: TransferState,
    words: String,
}

struct WithdrawalLine {
    id: String,
    client: Markup,
    destination: Markup,
    /// The address behind an allowlist entry's name, which may cover any address.
    address: Option<Markup>,
    amount: Markup,
    network: Markup,
    value: String,
    state: Markup,
    note: String,
    requested: Markup,
}

/// Transfers in one of the states of [`IN_PROGRESS`].
pub(crate) struct InState {
    pub(crate) state: TransferState,
    pub(crate) rows: Vec<TransferRow>,
    /// Whether there are more than `rows`.
    pub(crate) is_more: bool,
}

impl InState {
    /// Counts the transfers that pay a third party, as opposed to internal transfers.
    pub(crate) fn withdrawals(&self) -> usize {
        self.rows.iter().filter(|row| is_withdrawal(row)).count()
    }
}

/// Returns `true` if a client pays a third party. A refill's client only pays its fee.
pub(crate) const fn is_withdrawal(row: &TransferRow) -> bool {
    row.client.is_some() && row.to_wallet.is_none()
}

pub(crate) const fn is_in_progress(row: &TransferRow) -> bool {
    use TransferState as S;
    match row.state {
        S::PendingScreening
        | S::PendingApproval
        | S::Approved
        | S::Signing
        | S::Signed
        | S::Broadcast => true,
        S::Confirmed
        | S::Blocked
        | S::Rejected
        | S::Canceled
        | S::Expired
        | S::Failed
        | S::CanceledOnChain
        | S::Stopped => false,
    }
}

/// Returns `true` if the transfer's approval request is awaiting this user's vote.
pub(crate) fn awaits_my_vote(context: &PageContext, row: &TransferRow) -> bool {
    row.proposal.is_some_and(|proposal| context.waits_for_me(proposal))
}

pub(crate) async fn in_progress(context: &PageContext) -> Result<Vec<InState>, ApiError> {
    let mut states = Vec::new();
    for state in IN_PROGRESS {
        let rows = context.newest(TransferRow::state.equals(state), READ_PER_STATE).await?;
        let is_more = u32::try_from(rows.len()).is_ok_and(|count| count >= READ_PER_STATE);
        states.push(InState { state, rows, is_more });
    }
    Ok(states)
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(FILTERS).await?;
    let states = in_progress(&context).await?;
    let open_rows = states.iter().flat_map(|stage| &stage.rows);
    let lines = listing.rows.iter().map(|row| line(&context, row));
    let lines = lines.collect::<Result<_, _>>()?;
    let page = Withdrawals {
        open: states.iter().map(InState::withdrawals).sum(),
        awaiting_vote: open_rows.filter(|row| awaits_my_vote(&context, row)).count(),
        is_more: states.iter().any(|stage| stage.is_more),
        stages: states.iter().filter_map(stage_link).collect(),
        can_request: context.may(Op::RequestTransfer),
        currency: context.currency.clone(),
        lines,
        listing,
    };
    context.page("Withdrawals", &page)
}

fn stage_link(stage: &InState) -> Option<StageLink> {
    let count = stage.withdrawals();
    let more = if stage.is_more { "+" } else { "" };
    let words = format!("{count}{more} {}", stage.state.name().replace('_', " "));
    (count > 0).then_some(StageLink { state: stage.state, words })
}

fn line(context: &PageContext, row: &TransferRow) -> Result<WithdrawalLine, ApiError> {
    Ok(WithdrawalLine {
        id: row.transaction.to_string(),
        client: match row.client {
            Some(client) if row.to_wallet.is_none() => label(row.client_label.as_ref(), client),
            Some(_) | None => plain(&type_name(row.r#type)),
        },
        destination: destination_name(row),
        address: row.destination_label.as_ref().map(|_| short_address(&row.destination)),
        amount: context.list_amount(row.amount, row.asset),
        // The list is sorted by the value at the time of the request, so it shows that one.
        value: context.value_or_none(context.first_value(row.value, row.currency.as_ref())),
        network: network_badge(row.network),
        state: transfer_state(context, row),
        note: match stopping_freeze(context, row) {
            Some(freeze) => freeze.to_owned(),
            None if row.state == TransferState::PendingApproval => {
                format!("Waiting for {}", awaited_approvers(context, row))
            }
            None if is_in_progress(row) => Progress::from_transfer(row)
                .confirmations()
                .map_or_else(|| waiting(context, row), Ok)?,
            None => cells::short_reason(row.reason.as_ref()).to_owned(),
        },
        requested: context.ago(row.requested_at),
    })
}

/// Returns the API's name of a transfer's type, in words.
pub(crate) fn type_name(kind: TransferType) -> String {
    words(kind.name()).replace("top up", "top-up").replace("Fan out", "Fan-out")
}

/// Renders a transfer's state as the API names it, unless a freeze or a short wallet holds it up.
pub(crate) fn transfer_state(context: &PageContext, row: &TransferRow) -> Markup {
    if stopping_freeze(context, row).is_some() {
        context.stopped_status()
    } else if row.state == TransferState::Approved && row.awaiting_liquidity {
        state_as(Tone::Warning, "Awaits refill")
    } else {
        state(row.state)
    }
}

/// Renders the policy's label for a transfer's destination, or its short address. For a call, the
/// action comes first.
pub(crate) fn destination_name(row: &TransferRow) -> Markup {
    // A gas top-up stays in its wallet too, but pays a deposit address.
    let is_to_wallet = row.to_wallet != Some(row.wallet) || row.r#type == TransferType::Sweep;
    let label =
        row.to_wallet_label.as_ref().filter(|_| is_to_wallet).or(row.destination_label.as_ref());
    let destination =
        label.map_or_else(|| short_address(&row.destination), |it| plain(it.as_str()));
    match calls::action(row) {
        Some(action) => joined(&[plain(&action), plain(" "), destination]),
        None => destination,
    }
}

/// Describes the freeze that blocks a transfer, if any. No freeze can stop a signed transfer.
pub(crate) fn stopping_freeze(context: &PageContext, row: &TransferRow) -> Option<&'static str> {
    use TransferState as S;
    match row.state {
        S::PendingScreening | S::PendingApproval | S::Approved | S::Signing => {}
        S::Signed
        | S::Broadcast
        | S::Confirmed
        | S::Blocked
        | S::Rejected
        | S::Canceled
        | S::Expired
        | S::Failed
        | S::CanceledOnChain
        | S::Stopped => return None,
    }
    let mut scopes = vec![
        FreezeScope::Everything,
        FreezeScope::Wallet(row.wallet),
        FreezeScope::Destination { network: row.network, address: row.destination.clone() },
    ];
    scopes.extend(row.client.map(FreezeScope::Client));
    let freezes = context.freezes(&scopes);
    let freeze = freezes.iter().min_by_key(|freeze| (!freeze.id.is_halt(), &freeze.scope))?;
    let is_full_freeze = freeze.covers_everything() && !freeze.id.is_halt();
    Some(if is_full_freeze { "All withdrawals are frozen." } else { freeze.lead() })
}

/// Describes the approvers whose votes a transfer still needs.
fn awaited_approvers(context: &PageContext, row: &TransferRow) -> String {
    match context.proposals.iter().find(|proposal| Some(proposal.proposal) == row.proposal) {
        _ if awaits_my_vote(context, row) => "you".to_owned(),
        Some(proposal) => {
            let who = missing_approvers(&context.names, proposal);
            format!("{}: {}", who.as_deref().unwrap_or("approvers"), approval_count(proposal))
        }
        None => "approvers".to_owned(),
    }
}

/// Returns when the time lock of an approved transfer ends.
pub(crate) fn time_lock_end(row: &TransferRow) -> Result<Timestamp, ApiError> {
    let corrupt =
        || ApiError::Corrupt(format!("transfer {} has no approval time", row.transaction));
    Ok(row.approved_at.ok_or_else(corrupt)?.plus_seconds(row.delay_s))
}

/// Describes what a transfer is waiting for, as a complete lowercase clause.
pub(crate) fn waiting(context: &PageContext, row: &TransferRow) -> Result<String, ApiError> {
    let state_reason = || cells::reason(row.state_reason.as_ref()).to_owned();
    Ok(if row.state == TransferState::PendingApproval {
        format!("waiting for {}", awaited_approvers(context, row))
    } else if row.state == TransferState::Approved {
        match seconds_between(context.now, time_lock_end(row)?) {
            0 => state_reason(),
            seconds => format!("the time lock ends in {}", duration(seconds)),
        }
    } else {
        let so_far = Progress::from_transfer(row).confirmations();
        so_far.map_or_else(state_reason, |so_far| format!("waiting for the blockchain: {so_far}"))
    })
}

#[cfg(test)]
mod tests {
    use strongroom_domain::{Amount, Network, Tokens};

    use super::*;
    use crate::{
        escape::markup,
        format::{ago, list_amount, name},
    };

    #[test]
    fn hostile_texts_stay_texts() {
        let line = |text: &str| WithdrawalLine {
            id: text.to_owned(),
            client: name(text, text),
            destination: short_address(text),
            address: None,
            amount: list_amount(
                &Tokens::default(),
                Amount::new(7),
                Network::LITECOIN.native_asset(),
            ),
            network: crate::format::network_badge(Network::LITECOIN),
            value: text.to_owned(),
            state: state_as(Tone::Waiting, text),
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
            listing: Listing {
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
