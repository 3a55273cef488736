//! `/deposits/{id}`: one deposit, its sender, and its progress toward being credited.

use askama::Template;
use strongroom_api::{
    failure::ApiError,
    rest::{Id, Problem},
};
use strongroom_domain::{Asset, DepositId, Stream};
use strongroom_projections::{DEPOSITS, ENTRIES, Filter, Row};

use crate::{
    cells,
    deposits::untyped_is_held,
    format::{self, Tone, capitalized, untyped_confirmations},
    frame::{Page, PageContext},
    withdrawal::{Step, transaction_line},
};

/// The most log entries that are shown. Only reorgs make a deposit have more than three.
const MAX_STEPS: u32 = 50;

#[derive(Template)]
#[template(path = "deposit.html")]
struct DepositPage<'a> {
    context: &'a PageContext,
    row: Row,
    is_held: bool,
    waiting: String,
    steps: Vec<Step>,
}

pub(super) async fn page(context: PageContext, Id(id): Id<DepositId>) -> Result<Page, Problem> {
    let row = context.untyped_row(&DEPOSITS, id).await?;
    let is_held = untyped_is_held(&context, &row);
    let waiting = untyped_confirmations(&row)
        .unwrap_or_else(|| capitalized(cells::untyped_reason(&row, "state_reason")));
    let mut steps = past_steps(&context, id, &row).await?;
    // Future steps come last, without a time.
    if is_held {
        steps.push(Step::new(
            Tone::Held,
            "Pending screening",
            "The client doesn’t have the money yet.",
        ));
        steps.push(Step::new(Tone::Waits, "Credited, sent back or seized", ""));
    } else if ["confirming", "pending_screening"].contains(&row.text("state")) {
        if !waiting.is_empty() {
            steps.push(Step::new(Tone::Going, waiting.as_str(), ""));
        }
        steps.push(Step::new(Tone::Waits, "Credited to the client", ""));
    }
    context.page("Deposit", &DepositPage { context: &context, row, is_held, waiting, steps })
}

fn progress(state: &str) -> &'static str {
    match state {
        "credited" => "is credited",
        "confirming" => "isn’t confirmed yet",
        "pending_screening" => "is being checked",
        "returned" => "goes back to the sender",
        "seized" => "goes to an authority",
        "reverted" => "was dropped by the blockchain",
        _ => "is in an unknown state",
    }
}

/// Builds the timeline so far. Users who may not read the log see only the first step, which comes
/// from the deposit's row.
async fn past_steps(
    context: &PageContext,
    id: DepositId,
    row: &Row,
) -> Result<Vec<Step>, ApiError> {
    let asset: Asset = row.read("asset")?;
    let mut first = Step::new(Tone::Paid, "Found by reconciliation", "");
    if row.text("origin") != "balance" {
        // The locator is the txid, optionally followed by an output or log index.
        let transaction = row.text("locator").split([':', '#']).next().unwrap_or_default();
        first = Step::new(Tone::Paid, "Seen", format!("In block {}", row.get("block_height")));
        first.detail = Some(transaction_line(asset.network(), transaction));
    }
    let seen_at = context.untyped_exact_time(row, "seen_at")?;
    let mut steps = vec![first.logged(seen_at, context.entry(row.position()))];
    if !context.may("read_log_entries") {
        return Ok(steps);
    }
    let filter = Filter::equals("stream", Stream::Deposit(id));
    for entry in context.untyped_newest(&ENTRIES, filter, MAX_STEPS).await?.iter().rev() {
        let (tone, title) = match entry.text("kind") {
            "deposit.queued_for_screening" => (Tone::Paid, "Confirmed"),
            "deposit.credited" => (Tone::Paid, "Credited to the client"),
            "deposit.held" => (Tone::Ended, "Held by compliance officers"),
            "deposit.reverted" => (Tone::Held, "Dropped by a reorg"),
            "deposit.seen_again" => (Tone::Paid, "Seen again"),
            _ => continue,
        };
        let time = context.untyped_exact_time(entry, "time")?;
        steps.push(Step::new(tone, title, "").logged(time, context.entry(entry.position())));
    }
    Ok(steps)
}
