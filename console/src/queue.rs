//! `/queue`: approved withdrawals that wait for their time lock. An officer can stop each of them.
//!
//! `/withdrawals` lists them too, but an overloaded server serves this page first.

use askama::Template;
use strongroom_api::{application::Waiting, rest::Problem};
use strongroom_projections::Row;

use crate::{
    cells,
    escape::Markup,
    format::{self, Tone, state_as, time_left},
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "queue.html")]
struct QueuePage<'a> {
    context: &'a PageContext,
    freezes: Vec<Row>,
    waiting: Vec<Waiting>,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let queue = context.application.queue(&context.caller).await?;
    let page = QueuePage { context: &context, freezes: queue.freezes, waiting: queue.waiting };
    Ok(context.page("Time locks", &page)?.narrow())
}

fn time_lock(context: &PageContext, transfer: &Waiting) -> Markup {
    if transfer.free_at <= context.now {
        state_as(Tone::Going, "Time lock is over")
    } else {
        time_left(&transfer.free_at.to_string(), context.now)
    }
}
