//! `/security/offline-sessions`: what waits until custodians visit air-gapped signers, and what they brought back.
//! Alerts for key custodians are always about such offline sessions, so they say what waits.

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

/// What waits for the next offline session.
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
    context.page("Offline sessions", &page)
}

fn waiting(context: &PageContext, signers: &[Row]) -> Vec<Waiting> {
    let waiting_items = context.application.worker().all_waiting().into_iter();
    let awaiting_session = waiting_items.filter_map(|((job, item), waiting)| {
        let alert = waiting.alert.filter(|alert| alert.role == Role::KeyCustodian)?;
        // The alert is shared by all that wait for the same signers, and names them.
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

/// The number on the sealed bag with the signer's mnemonic. If it was another one at the offline
/// session before, the bag may have been opened.
fn seal(offline_session: &Row) -> Markup {
    let seal = offline_session.text("seal");
    match offline_session.text("seal_before") {
        "" => state_as(Tone::Paid, seal),
        before => state_as(Tone::Held, &format!("{seal}, before {before}")),
    }
}
