//! `/queue`: approved withdrawals that wait for their time lock. An officer can stop each of them.
//!
//! `/withdrawals` lists them too, but an overloaded server answers this page first.

use askama::Template;
use strongroom_api::{application::Waiting, failure::Failure, rest::Problem};
use strongroom_domain::{Asset, Timestamp, charter::Role};
use strongroom_projections::Row;

use crate::{
    escape::{Markup, markup},
    format::{Tone, asset_name, copyable_address, full_amount, name, state_as, time, time_left},
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "queue.html")]
struct Queue<'a> {
    freezes: Vec<Freeze<'a>>,
    waiting: Vec<LockedTransfer<'a>>,
    can_stop: bool,
}

/// A freeze in force.
pub(super) struct Freeze<'a> {
    pub(super) covers: &'a str,
    pub(super) since: Markup,
    pub(super) reason: &'a str,
}

/// An approved transfer that waits for its time lock.
struct LockedTransfer<'a> {
    id: &'a str,
    amount: Markup,
    asset: String,
    /// Moves between our wallets have none.
    client: Option<Markup>,
    destination: Markup,
    /// What the policy called the destination.
    known_as: &'a str,
    lock: Markup,
    stop: Markup,
}

/// The form with which an officer stops a transfer.
#[derive(Template)]
#[template(path = "stop.html")]
pub(super) struct Stop<'a> {
    pub(super) transfer: &'a str,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let queue = context.application.queue(&context.caller).await?;
    let waiting = queue.waiting.iter().map(|transfer| locked(&context, transfer));
    let page = Queue {
        freezes: queue.freezes.iter().map(|row| freeze(row, context.now)).collect(),
        waiting: waiting.collect::<Result<_, _>>()?,
        can_stop: context.caller.roles.contains(&Role::Officer),
    };
    Ok(context.page("Time locks", &page).narrow())
}

pub(super) fn freeze(row: &Row, now: Timestamp) -> Freeze<'_> {
    let since = row.text("set_at").parse().unwrap_or_default();
    Freeze { covers: row.text("covers"), since: time(since, now), reason: row.text("reason") }
}

fn locked<'a>(
    context: &PageContext,
    Waiting { row, free_at }: &'a Waiting,
) -> Result<LockedTransfer<'a>, Failure> {
    let asset: Asset = row.read("asset")?;
    let lock = if *free_at <= context.now {
        state_as(Tone::Going, "Time lock is over")
    } else {
        time_left(&free_at.to_string(), context.now)
    };
    Ok(LockedTransfer {
        id: row.text("transaction"),
        amount: full_amount(&context.tokens, row.read("amount")?, asset),
        asset: asset_name(asset),
        client: row.get("client").as_str().map(|id| name(row.text("client_label"), id)),
        destination: copyable_address(row.text("destination")),
        known_as: row.text("destination_label"),
        lock,
        stop: markup(&Stop { transfer: row.text("transaction") }),
    })
}
