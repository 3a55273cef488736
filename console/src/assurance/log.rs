//! `/security/log`: the audit log, which lists every event, newest first. Each links to its entry's
//! receipt, a proof that the log contains the entry.

use askama::Template;
use strongroom_api::rest::{Problem, encoded};
use strongroom_projections::EntryRow;

use crate::{
    format::{self, short_id, words},
    frame::{Page, PageContext},
    list::{ListFilter, Listing},
};

const FILTERS: &[ListFilter] = &[ListFilter::EventType, ListFilter::Actor, ListFilter::Period];

#[derive(Template)]
#[template(path = "log.html")]
struct LogPage<'a> {
    context: &'a PageContext,
    listing: Listing<EntryRow>,
    size: u64,
    /// How many of the newest entries the witnesses haven't cosigned yet.
    unsigned: u64,
}

pub(crate) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(FILTERS).await?;
    let size = context.application.log_head().position;
    let unsigned = size.saturating_sub(context.cosigned);
    context.page("Audit log", &LogPage { context: &context, listing, size, unsigned })
}

fn stream_url(stream: &str) -> String {
    format!("/security/log?{}={}", EntryRow::stream.name, encoded(stream))
}

/// Formats a stream's name: `Freezes`, `Transfer …19c5ef84`.
fn stream_name(stream: &str) -> String {
    match stream.split_once('-') {
        Some((kind, id)) => format!("{} …{}", words(kind), short_id(id)),
        None => words(stream),
    }
}
