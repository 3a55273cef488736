//! `/security/visits`: what waits until custodians visit air-gapped signers, and what they brought back.
//! Alerts for key custodians are always about such visits, so they say what waits.

use askama::Template;
use strongroom_api::rest::Problem;
use strongroom_commands::{transfer::Transfers, worker::Job as _};
use strongroom_domain::governance::Role;
use strongroom_projections::{Row, VISITS};

use crate::{
    escape::Markup,
    format::{Tone, ago, short_id, state_as, words},
    frame::{Page, PageContext},
    list::Listing,
    security::{name_of_signer, signers},
};

#[derive(Template)]
#[template(path = "visits.html")]
struct Visits<'a> {
    context: &'a PageContext,
    listing: Listing,
    waiting: Vec<Waiting>,
    signers: &'a [Row],
}

/// What waits for the next visit.
struct Waiting {
    /// The job, and its item.
    about: String,
    transfer: Option<String>,
    reason: String,
    signers: String,
    since: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&VISITS, &[]).await?;
    let signers = signers(&context).await?;
    let waiting = waiting(&context, &signers);
    let page = Visits { context: &context, listing, waiting, signers: &signers };
    context.page("Visits", &page)
}

fn waiting(context: &PageContext, signers: &[Row]) -> Vec<Waiting> {
    let waiting_items = context.application.worker().all_waiting().into_iter();
    let unvisited = waiting_items.filter_map(|((job, item), waiting)| {
        let alert = waiting.alert.filter(|alert| alert.role == Role::KeyCustodian)?;
        // The alert is shared by all that wait for the same signers, and names them.
        let ids = alert.shared.unwrap_or_default();
        let names: Vec<_> = ids.split(", ").map(|id| name_of_signer(id, signers)).collect();
        let is_transfer = job == Transfers::NAME;
        Some(Waiting {
            about: if is_transfer { short_id(&item) } else { format!("{} {item}", words(job)) },
            transfer: is_transfer.then_some(item),
            reason: waiting.reason,
            signers: names.join(", "),
            since: ago(waiting.since, context.now),
        })
    });
    unvisited.collect()
}

/// The number on the sealed bag with the signer's seed words. If it was another one at the visit before, somebody
/// may have opened the bag.
fn seal(visit: &Row) -> Markup {
    let seal = visit.text("seal");
    match visit.text("seal_before") {
        "" => state_as(Tone::Paid, seal),
        before => state_as(Tone::Held, &format!("{seal}, before {before}")),
    }
}
