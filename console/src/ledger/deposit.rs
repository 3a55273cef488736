//! `/deposits/{id}`: one deposit, its sender, and its progress toward being credited.

use askama::Template;
use strongroom_api::{
    failure::ApiError,
    op::Op,
    rest::{Id, Problem},
};
use strongroom_domain::{
    Address, Amount, ClientId, DepositId, Stream, approval_message::Vote, deposit, screening::Party,
};
use strongroom_projections::{
    DepositOriginKind, DepositRow, DepositState, EntryRow, ProposalRow, ScreeningRow,
    ScreeningVerdictKind, TransferRow, TransferState,
};

use crate::{
    cells::{self, Progress},
    format::{self, Tone, capitalized, check_name},
    frame::{Page, PageContext},
    ledger::deposits::is_held,
    transfers::{
        withdrawal::{Step, transaction_line},
        withdrawals::transfer_state,
    },
};

/// The most log entries that are shown. Only reorgs make a deposit have more than three.
const MAX_STEPS: u32 = 50;

#[derive(Template)]
#[template(path = "deposit.html")]
struct DepositPage<'a> {
    context: &'a PageContext,
    row: DepositRow,
    /// For `payment-owners.html`.
    client: Option<ClientId>,
    is_held: bool,
    waiting: String,
    steps: Vec<Step>,
    held: Option<HeldFunds>,
}

/// The funds of a returned or seized deposit, which leave by an ordinary withdrawal from its restricted
/// account.
struct HeldFunds {
    /// The only address that the account can pay.
    to: Address,
    /// The withdrawals so far, oldest first.
    withdrawals: Vec<TransferRow>,
    /// What is still in the account.
    remaining: Amount,
    /// Whether some of the funds still need a withdrawal.
    is_due: bool,
    is_paid: bool,
}

/// Returns `None` unless compliance officers have withheld the deposit.
async fn held_funds(
    context: &PageContext,
    row: &DepositRow,
) -> Result<Option<HeldFunds>, ApiError> {
    let restricted = context.state(|state| {
        let account = state.accounts.get(&row.account)?.active().ok()?;
        Some((account.only_to.clone()?, account.total, !account.holds.is_empty()))
    });
    let Some((to, remaining, is_under_way)) = restricted else { return Ok(None) };
    if !matches!(row.state, DepositState::Returned | DepositState::Seized) {
        return Ok(None);
    }
    let filter = TransferRow::account.equals(row.account);
    let mut withdrawals: Vec<TransferRow> = context.readable(filter, MAX_STEPS).await?;
    withdrawals.reverse();
    // A withdrawal that includes its fee leaves the unused part of that fee in the account.
    let confirmed = withdrawals.iter().filter(|it| it.state == TransferState::Confirmed);
    let paid = confirmed.fold(Amount::ZERO, |sum, it| sum.saturating_add(it.amount));
    let is_paid = if context.may(Op::ReadTransfers) {
        // A write-off also empties the account, but pays no one.
        paid >= row.amount || (remaining.is_zero() && !paid.is_zero())
    } else {
        remaining < row.amount
    };
    let is_due = !is_paid && !is_under_way && !remaining.is_zero();
    Ok(Some(HeldFunds { to, withdrawals, remaining, is_due, is_paid }))
}

pub(crate) async fn page(context: PageContext, Id(id): Id<DepositId>) -> Result<Page, Problem> {
    let row: DepositRow = context.row(id).await?;
    let is_held = is_held(&context, &row);
    let waiting = Progress::from_deposit(&row).confirmations();
    let waiting = waiting.unwrap_or_else(|| capitalized(cells::reason(row.state_reason.as_ref())));
    let mut steps = past_steps(&context, &row).await?;
    // Future steps come last, without a time.
    if is_held {
        steps.push(Step::new(
            Tone::Warning,
            "Pending screening",
            "The client doesn’t have the money yet.",
        ));
        steps.push(Step::new(Tone::Waiting, "Credited, sent back or seized", ""));
    } else if is_pending(row.state) {
        if !waiting.is_empty() {
            steps.push(Step::new(Tone::InProgress, waiting.as_str(), ""));
        }
        steps.push(Step::new(Tone::Waiting, "Credited to the client", ""));
    } else if row.disputed {
        steps.push(Step::new(Tone::Warning, "Disputed", waiting.as_str()));
    }
    let held = held_funds(&context, &row).await?;
    if let Some(held) = &held {
        let (tone, title) =
            if held.is_paid { (Tone::Success, "Paid out") } else { (Tone::Waiting, "Withdrawal") };
        let text = if held.is_due { "An initiator must request it." } else { "" };
        steps.push(Step::new(tone, title, text));
    }
    let client = Some(row.client);
    let page = DepositPage { context: &context, row, client, is_held, waiting, steps, held };
    context.page("Deposit", &page)
}

const fn is_pending(state: DepositState) -> bool {
    use DepositState as S;
    match state {
        S::Confirming | S::PendingScreening => true,
        S::Credited | S::Returned | S::Seized | S::Reverted => false,
    }
}

fn progress(row: &DepositRow, held: Option<&HeldFunds>) -> &'static str {
    let is_paid = held.is_some_and(|held| held.is_paid);
    match row.state {
        DepositState::Returned if is_paid => "went back to the sender",
        DepositState::Seized if is_paid => "went to an authority",
        DepositState::Credited => "is credited",
        DepositState::Confirming => "isn’t confirmed yet",
        DepositState::PendingScreening => "is being checked",
        DepositState::Returned => "must go back to the sender",
        DepositState::Seized => "must go to an authority",
        DepositState::Reverted => "was dropped by the blockchain",
    }
}

/// Builds the timeline so far. Users who may not read the log see only the first step, which comes
/// from the deposit's row.
async fn past_steps(context: &PageContext, row: &DepositRow) -> Result<Vec<Step>, ApiError> {
    let mut first = Step::new(Tone::Success, "Found by reconciliation", "");
    if row.origin != DepositOriginKind::Balance {
        // The locator is the txid, optionally followed by an output or log index.
        let transaction = row.locator.split([':', '#']).next().unwrap_or_default();
        first = Step::new(Tone::Success, "Seen", format!("In block {}", row.block_height));
        first.detail = Some(transaction_line(row.asset.network(), transaction));
    }
    let seen_at = context.exact_time(row.seen_at);
    let mut steps = vec![first.logged(seen_at, context.entry(row.position))];
    if !context.may(Op::ReadLogEntries) {
        return Ok(steps);
    }
    let mut later = review_steps(context, row.deposit).await?;
    let filter = EntryRow::stream.equals(Stream::Deposit(row.deposit).to_string());
    for entry in context.newest::<EntryRow>(filter, MAX_STEPS).await?.iter().rev() {
        let (tone, title) = match entry.kind.as_str() {
            deposit::QueuedForScreening::KIND => (Tone::Success, "Confirmed"),
            deposit::Credited::KIND => (Tone::Success, "Credited to the client"),
            deposit::Held::KIND => (Tone::Ended, "Held by compliance officers"),
            deposit::Reverted::KIND => (Tone::Warning, "Dropped by a reorg"),
            deposit::SeenAgain::KIND => (Tone::Success, "Seen again"),
            _ => continue,
        };
        let time = context.exact_time(entry.time);
        let step = Step::new(tone, title, "").logged(time, context.entry(entry.position));
        later.push((entry.position, step));
    }
    later.sort_by_key(|(position, _)| *position);
    steps.extend(later.into_iter().map(|(_, step)| step));
    Ok(steps)
}

/// Returns a step for each screening result that involved compliance officers, with its log position.
async fn review_steps(context: &PageContext, id: DepositId) -> Result<Vec<(u64, Step)>, ApiError> {
    let mut steps = Vec::new();
    for result in
        context.readable::<ScreeningRow>(ScreeningRow::deposit.equals(id), MAX_STEPS).await?
    {
        let mut text = format!("{}.", check_name(&result.checked));
        let (tone, title) = if let Some(proposal) = result.proposal {
            let rows =
                context.readable::<ProposalRow>(ProposalRow::proposal.equals(proposal), 1).await?;
            let votes =
                rows.iter().flat_map(|row| &row.votes).filter(|vote| vote.vote == Vote::Approve);
            let names: Vec<_> = votes.map(|vote| context.name(vote.approver)).collect();
            if !names.is_empty() {
                text = format!("{text} Approved by {}.", names.join(", "));
            }
            (Tone::Success, "Released after review")
        } else if result.waits_for == Some(Party::Human)
            || result.verdict == ScreeningVerdictKind::Refuse
        {
            (Tone::Warning, "Held for review")
        } else {
            continue;
        };
        let (time, entry) =
            (context.exact_time(result.recorded_at), context.entry(result.position));
        steps.push((result.position, Step::new(tone, title, text).logged(time, entry)));
    }
    Ok(steps)
}
