//! `/security/offline-sessions`: the work waiting for air-gapped signers, and the results of past
//! offline sessions.
//!
//! Alerts for key custodians always concern offline sessions, so the waiting work is derived from
//! them.

use askama::Template;
use strongroom_api::rest::Problem;
use strongroom_commands::{transfer::Transfers, worker::Job as _};
use strongroom_domain::governance::Role;
use strongroom_projections::{OFFLINE_SESSIONS, Row};

use crate::{
    escape::Markup,
    format::{Tone, ago, short_id, state_as, words},
    frame::{Page, PageContext},
    list::Listing,
    security::{name_of_signer, signers},
};

#[derive(Template)]
#[template(path = "offline-sessions.html")]
struct OfflineSessionsPage<'a> {
    context: &'a PageContext,
    listing: Listing,
    waiting: Vec<Waiting>,
    signers: &'a [Row],
}

/// An item waiting for the next offline session.
struct Waiting {
    /// The job, and its item.
    about: String,
    transfer: Option<String>,
    reason: String,
    signers: String,
    since: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&OFFLINE_SESSIONS, &[]).await?;
    let signers = signers(&context).await?;
    let waiting = waiting(&context, &signers);
    let page = OfflineSessionsPage { context: &context, listing, waiting, signers: &signers };
    context.page("Offline signing", &page)
}

fn waiting(context: &PageContext, signers: &[Row]) -> Vec<Waiting> {
    let waiting_items = context.application.worker().all_waiting().into_iter();
    let awaiting_session = waiting_items.filter_map(|((job, item), waiting)| {
        let alert = waiting.alert.filter(|alert| alert.role == Role::KeyCustodian)?;
        // All items waiting for the same signers share one alert, which names those signers.
        let ids = alert.shared.unwrap_or_default();
        let names: Vec<_> = ids.split(", ").map(|id| name_of_signer(id, signers)).collect();
        let is_transfer = job == Transfers::NAME;
        Some(Waiting {
            about: if is_transfer { short_id(&item) } else { format!("{} {item}", words(job)) },
            transfer: is_transfer.then_some(item),
            reason: context.presenter.message(&waiting.reason),
            signers: names.join(", "),
            since: ago(waiting.since, context.now),
        })
    });
    awaiting_session.collect()
}

/// Renders the number on the sealed bag that holds the signer's mnemonic. If it has changed since
/// the previous session, the bag may have been opened.
fn seal(offline_session: &Row) -> Markup {
    let seal = offline_session.text("seal");
    match offline_session.text("seal_before") {
        "" => state_as(Tone::Paid, seal),
        before => state_as(Tone::Held, &format!("{seal}, before {before}")),
    }
}
