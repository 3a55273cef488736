//! `/security/offline-sessions`: the work waiting for air-gapped signers, and the results of past
//! offline sessions.

use askama::Template;
use strongroom_api::{application::views::OfflineWorkItem, op::Op, rest::Problem};
use strongroom_domain::signer::OfflineWorkKind;
use strongroom_projections::{OfflineSessionRow, SignerRow};

use crate::{
    escape::Markup,
    format::{Tone, short_id, state_as, words},
    frame::{Page, PageContext},
    list::Listing,
    security::{name_of_signer, signers},
};

#[derive(Template)]
#[template(path = "offline-sessions.html")]
struct OfflineSessionsPage<'a> {
    context: &'a PageContext,
    listing: Listing<OfflineSessionRow>,
    waiting: Vec<OfflineWorkItem>,
    signers: &'a [SignerRow],
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&[]).await?;
    let signers = signers(&context).await?;
    let waiting = context.application.offline_work(&context.presenter)?.items;
    let page = OfflineSessionsPage { context: &context, listing, waiting, signers: &signers };
    context.page("Offline signing", &page)
}

fn is_withdrawal(item: &OfflineWorkItem) -> bool {
    item.kind == OfflineWorkKind::Transaction
}

fn title(item: &OfflineWorkItem) -> String {
    let kind = if is_withdrawal(item) { "withdrawal" } else { item.kind.name() };
    format!("{} …{}", words(kind), short_id(&item.subject))
}

fn progress(item: &OfflineWorkItem) -> String {
    match (&item.reason, item.signatures_needed) {
        (Some(reason), _) => format!("Not ready: {}", reason.message),
        (None, _) if item.signers.is_empty() => "The server is preparing it".to_owned(),
        (None, Some(1)) => "Needs 1 more signature".to_owned(),
        (None, Some(needed)) => format!("Needs {needed} more signatures"),
        (None, None) => "Needs a session with each signer".to_owned(),
    }
}

/// Renders the number on the sealed bag that holds the signer's mnemonic. If it has changed since
/// the previous session, the bag may have been opened.
fn seal(offline_session: &OfflineSessionRow) -> Markup {
    let seal = offline_session.seal.as_str();
    match &offline_session.seal_before {
        None => state_as(Tone::Success, seal),
        Some(before) => state_as(Tone::Warning, &format!("{seal}, before {before}")),
    }
}
