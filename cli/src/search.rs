//! `strongroom search`: the console's search, across all kinds of objects.

use anyhow::Result;
use serde::Deserialize;
use strongroom_domain::{Asset, Timestamp};
use strongroom_terminal::CliOutput;

use crate::{
    Received,
    display::{amount, optional, time, words},
    session::{Session, filter, report_list, with_query},
};

/// An item of `GET /search`.
#[derive(Deserialize)]
struct SearchResult {
    kind: String,
    id: String,
    label: Option<String>,
    movement: Option<FoundMovement>,
}

/// The details of a transaction or deposit.
#[derive(Deserialize)]
struct FoundMovement {
    asset: Asset,
    amount_decimal: Option<String>,
    state: String,
    created_at: Timestamp,
}

pub(crate) fn run(session: &Session, text: &str, stdout: &mut CliOutput<'_>) -> Result<()> {
    let results: Vec<Received<SearchResult>> =
        session.get(&with_query("/search", &[filter("text", text)]))?;
    let headings = ["KIND", "NAME", "AMOUNT", "STATE", "CREATED", "ID"];
    report_list(stdout, &results, "matches", headings, |result| {
        let movement = result.movement.as_ref();
        [
            words(&result.kind),
            optional(result.label.as_ref()),
            optional(movement.map(|it| amount(it.amount_decimal.as_deref(), it.asset))),
            optional(movement.map(|it| words(&it.state))),
            optional(movement.map(|it| time(it.created_at))),
            result.id.clone(),
        ]
    })
}
