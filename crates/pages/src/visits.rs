//! `/security/visits`: what waits until custodians visit signers without a network, and what they brought back.
//! Alarms for key custodians are always about such visits, so they say what waits.

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_commands::{transfer::Transfers, worker::Job as _};
use strongroom_domain::charter::Role;
use strongroom_projections::{Row, VISITS};

use crate::{
    escape::Markup,
    format::{Tone, ago, short_id, state_as, words},
    frame::{Page, PageContext},
    security::{name_of_signer, signers},
};

#[derive(Template)]
#[template(path = "visits.html")]
struct Visits {
    waiting: Vec<Waiting>,
    can_record: bool,
    filter: Markup,
    lines: Vec<Line>,
    next: Option<String>,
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

struct Line {
    signer: String,
    number: u64,
    visited: Markup,
    custodians: String,
    signed: usize,
    refused: Vec<String>,
    /// The number on the sealed bag with the signer's seed words. If it was another one at the visit before, somebody
    /// may have opened the bag.
    seal: Markup,
    entry: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&VISITS, &[]).await?;
    let signers = signers(&context).await?;
    let page = Visits {
        waiting: waiting(&context, &signers),
        can_record: context.may("import-visit"),
        filter: listing.filter,
        lines: listing
            .rows
            .iter()
            .map(|row| line(&context, row, &signers))
            .collect::<Result<_, _>>()?,
        next: listing.next,
    };
    Ok(context.page("Visits", &page))
}

fn waiting(context: &PageContext, signers: &[Row]) -> Vec<Waiting> {
    let waiting_items = context.application.worker().all_waiting().into_iter();
    let unvisited = waiting_items.filter_map(|((job, item), waiting)| {
        let alarm = waiting.alarm.filter(|alarm| alarm.role == Role::KeyCustodian)?;
        // The alarm is shared by all that wait for the same signers, and names them.
        let ids = alarm.shared.unwrap_or_default();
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

fn line(context: &PageContext, row: &Row, signers: &[Row]) -> Result<Line, Failure> {
    let custodians: Vec<String> = row.read("custodians")?;
    let custodians: Vec<_> = custodians.iter().map(|id| context.person(id)).collect();
    let refused = row.get("refused").as_array().into_iter().flatten();
    let refused = refused.filter_map(|refusal| refusal.get("reason")?.as_str().map(str::to_owned));
    let seal = row.text("seal");
    Ok(Line {
        signer: name_of_signer(row.text("signer"), signers),
        number: row.read("number")?,
        visited: ago(row.read("visited_at")?, context.now),
        custodians: custodians.join(", "),
        signed: row.get("signed").as_array().map_or(0, Vec::len),
        refused: refused.collect(),
        seal: match row.text("seal_before") {
            "" => state_as(Tone::Paid, seal),
            before => state_as(Tone::Held, &format!("{seal}, before {before}")),
        },
        entry: context.entry(row.position()),
    })
}
