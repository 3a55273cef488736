//! `/search`: search by ID, address or label.

use askama::Template;
use serde::Deserialize;
use strongroom_api::{
    application::{LookFor, views::SearchResult},
    failure::ApiError,
    rest::{Problem, encoded},
};
use strongroom_projections::{
    ACCOUNTS, CLIENTS, DEPOSITS, DESTINATIONS, DepositRow, FREEZES, KEYS, PROPOSALS, Projection,
    SIGNERS, SignerRow, TRANSFERS, TransferRow, WALLETS,
};

use crate::{
    escape::Markup,
    format::{full_amount, name, short_address, words},
    frame::{Page, PageContext},
    ledger::{deposits::deposit_state, wallets},
    list::endpoint,
    states::signer_state,
    transfers::withdrawals::transfer_state,
};

#[derive(Default, Deserialize)]
#[serde(default)]
struct SearchQuery {
    text: String,
}

#[derive(Template)]
#[template(path = "search.html")]
struct Search {
    text: String,
    results: Vec<ResultLine>,
}

struct ResultLine {
    kind: String,
    name: Markup,
    id: Markup,
    /// The path of the result's page. Empty if there is none.
    link: String,
    /// The amount and time of a transfer or a deposit.
    movement: Option<Movement>,
    status: Option<Markup>,
}

struct Movement {
    amount: Markup,
    time: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let SearchQuery { text } = context.query()?;
    let results =
        context.application.search(&context.caller, &LookFor { text: text.clone() }).await?;
    let mut lines = Vec::new();
    for result in results {
        let movement = result.movement.as_ref().map(|found| Movement {
            amount: full_amount(&context.tokens, found.amount, found.asset),
            time: context.time(found.created_at),
        });
        let status = status(&context, &result).await?;
        lines.push(ResultLine { movement, status, ..ResultLine::new(result) });
    }
    context.page("Search", &Search { text, results: lines })
}

/// Reads the result's row, so that its status is the one that its list shows. `None` if it has no
/// status, or the user may not read it.
async fn status(context: &PageContext, result: &SearchResult) -> Result<Option<Markup>, ApiError> {
    let SearchResult { kind, id, .. } = result;
    let is_readable = |table: &'static Projection| {
        *kind == table.row && endpoint(table).is_ok_and(|endpoint| context.may(endpoint.action))
    };
    Ok(if *kind == TRANSFERS.row && result.movement.is_some() {
        Some(transfer_state(context, &context.row(id).await?))
    } else if *kind == DEPOSITS.row && result.movement.is_some() {
        Some(deposit_state(context, &context.row(id).await?))
    } else if is_readable(&WALLETS) {
        Some(wallets::status(context, &context.row(id).await?))
    } else if is_readable(&SIGNERS) {
        Some(signer_state(context.row::<SignerRow>(id).await?.status))
    } else {
        None
    })
}

impl ResultLine {
    fn new(result: SearchResult) -> Self {
        let SearchResult { kind, id, label, .. } = result;
        let pages = [
            (TRANSFERS.row, "/withdrawals/".to_owned()),
            (DEPOSITS.row, "/deposits/".to_owned()),
            (PROPOSALS.row, "/approvals/".to_owned()),
            (CLIENTS.row, "/clients/".to_owned()),
            (WALLETS.row, "/wallets/".to_owned()),
            (KEYS.row, "/security/keys/".to_owned()),
            ("user", "/users/".to_owned()),
            (ACCOUNTS.row, format!("/deposits?{}=", DepositRow::account.name)),
            (DESTINATIONS.row, format!("/withdrawals?{}=", TransferRow::destination.name)),
        ];
        let page = pages.into_iter().find(|(row, _)| *row == kind);
        let lists = [
            (SIGNERS.row, "/security#signers"),
            (FREEZES.row, "/security#frozen"),
            ("service_account", "/developers"),
        ];
        let list = lists.into_iter().find(|(row, _)| *row == kind).map_or("", |(_, list)| list);
        let link =
            page.map_or_else(|| list.to_owned(), |(_, page)| format!("{page}{}", encoded(&id)));
        let shown_id = if kind == DESTINATIONS.row { short_address(&id) } else { name("", &id) };
        let kind = if kind == TRANSFERS.row { "Transaction".to_owned() } else { words(&kind) };
        Self {
            kind,
            name: name(&label.unwrap_or_default(), &id),
            id: shown_id,
            link,
            movement: None,
            status: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_found_leads_to_its_page() {
        let link = |kind: &str, id: &str| {
            let kind = kind.to_owned();
            let id = id.to_owned();
            ResultLine::new(SearchResult { kind, id, label: None, movement: None }).link
        };
        assert_eq!(link("wallet", "0193"), "/wallets/0193");
        assert_eq!(link("destination", "a:b&c"), "/withdrawals?destination=a%3Ab%26c");
        assert_eq!(link("deposit", "0193"), "/deposits/0193");
        assert_eq!(link("key", "0193"), "/security/keys/0193");
        assert_eq!(link("signer", "0193"), "/security#signers");
    }
}
