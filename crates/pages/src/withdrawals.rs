//! `/withdrawals`: what is in progress, by state, and then the others. With a filter, only what fits it.

use askama::Template;
use strongroom_api::{failure::Failure, rest::Problem};
use strongroom_domain::{Amount, Asset, Timestamp};
use strongroom_projections::{Filter, Row, TRANSFERS};

use crate::{
    approvals::{agreed, missing_approvers},
    escape::Markup,
    format::{
        amount, confirmations, duration, name, seconds_between, short_address, short_id, state,
        time, words,
    },
    frame::{Page, PageContext},
};

/// The states of a transfer in progress, in their order, and what a person should know of them.
pub(super) const IN_PROGRESS: [(&str, &str); 6] = [
    ("checking", ""),
    ("awaiting-approval", ""),
    ("approved", "an officer can still stop these"),
    ("signing", ""),
    ("signed", "can’t be stopped"),
    ("broadcast", "can’t be stopped"),
];

/// How many transfers in each state are read.
const READ_PER_STATE: u32 = 50;

/// How many transfers in each state the list shows before the finished ones. More could make the page over 100 KB.
const SHOWN_PER_STATE: usize = 5;

#[derive(Template)]
#[template(path = "withdrawals.html")]
struct Withdrawals {
    open: usize,
    is_more: bool,
    filter: Markup,
    can_request: bool,
    groups: Vec<Group>,
    next: Option<String>,
}

struct Group {
    name: String,
    note: &'static str,
    lines: Vec<Line>,
    /// The state, if there are more than `lines`.
    more: Option<&'static str>,
}

struct Line {
    id: String,
    short_id: String,
    amount: Markup,
    worth: Markup,
    destination: Markup,
    /// What the policy called the destination.
    known_as: String,
    /// Moves between our wallets have none.
    client: Option<Client>,
    wallet: Markup,
    state: Markup,
    waiting: String,
    requested: Markup,
}

struct Client {
    id: String,
    name: Markup,
}

/// Transfers in one of the states of [`IN_PROGRESS`].
pub(super) struct InState {
    pub(super) name: &'static str,
    note: &'static str,
    rows: Vec<Row>,
    /// Whether there are more than `rows`.
    pub(super) is_more: bool,
}

impl InState {
    /// How many pay somebody, and don't only move money between our wallets.
    pub(super) fn withdrawals(&self) -> usize {
        self.rows.iter().filter(|row| !row.get("client").is_null()).count()
    }
}

pub(super) fn is_in_progress(row: &Row) -> bool {
    IN_PROGRESS.iter().any(|(name, _)| *name == row.text("state"))
}

pub(super) async fn in_progress(context: &PageContext) -> Result<Vec<InState>, Failure> {
    let mut states = Vec::new();
    for (name, note) in IN_PROGRESS {
        let rows =
            context.newest(&TRANSFERS, Filter::equals("state", name), READ_PER_STATE).await?;
        let is_more = u32::try_from(rows.len()).is_ok_and(|count| count >= READ_PER_STATE);
        states.push(InState { name, note, rows, is_more });
    }
    Ok(states)
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let listing = context.list(&TRANSFERS).await?;
    let states = in_progress(&context).await?;
    let mut groups = Vec::new();
    for InState { name, note, rows, .. } in &states {
        let lines = lines(&context, rows.get(..SHOWN_PER_STATE).unwrap_or(rows))?;
        let more = (rows.len() > lines.len()).then_some(*name);
        groups.push(Group { name: words(name), note, lines, more });
    }
    let (name, rows) = if listing.is_narrowed {
        groups.clear();
        ("Found", listing.rows)
    } else {
        ("Finished", listing.rows.into_iter().filter(|row| !is_in_progress(row)).collect())
    };
    let lines = lines(&context, &rows)?;
    groups.push(Group { name: name.to_owned(), note: "", lines, more: None });
    groups.retain(|group| !group.lines.is_empty());
    let page = Withdrawals {
        open: states.iter().map(InState::withdrawals).sum(),
        is_more: states.iter().any(|state| state.is_more),
        filter: listing.filter,
        can_request: context.may("request-transfer"),
        groups,
        next: listing.next,
    };
    Ok(context.page("Withdrawals", &page))
}

fn lines(context: &PageContext, rows: &[Row]) -> Result<Vec<Line>, Failure> {
    rows.iter().map(|row| line(context, row)).collect()
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    let asset: Asset = row.read("asset")?;
    let paid: Amount = row.read("amount")?;
    Ok(Line {
        id: row.text("transaction").to_owned(),
        short_id: short_id(row.text("transaction")),
        amount: amount(&context.tokens, paid, asset),
        worth: context.worth(paid, asset),
        destination: short_address(row.text("destination")),
        known_as: row.text("destination_label").to_owned(),
        client: row
            .get("client")
            .as_str()
            .map(|id| Client { id: id.to_owned(), name: name(row.text("client_label"), id) }),
        wallet: name(row.text("wallet_label"), row.text("wallet")),
        state: state(row.text("state")),
        waiting: waiting(context, row)?,
        requested: time(row.read("requested_at")?, context.now),
    })
}

/// What or whom a transfer waits for.
pub(super) fn waiting(context: &PageContext, row: &Row) -> Result<String, Failure> {
    let proposal =
        context.proposals.iter().find(|proposal| proposal.get("proposal") == row.get("proposal"));
    Ok(match (row.text("state"), proposal) {
        ("awaiting-approval", _) if context.waits_for_me(row) => "you".to_owned(),
        ("awaiting-approval", Some(proposal)) => {
            let who = missing_approvers(&context.names, proposal);
            format!("{}: {}", who.as_deref().unwrap_or("approvers"), agreed(proposal))
        }
        ("awaiting-approval", None) => "approvers".to_owned(),
        ("approved", _) => {
            let approved_at: Timestamp = row.read("approved_at")?;
            match seconds_between(context.now, approved_at.plus_seconds(row.read("delay_s")?)) {
                0 => row.text("waiting").to_owned(),
                seconds => format!("time lock, {}", duration(seconds)),
            }
        }
        _ => confirmations(row).map_or_else(
            // Pages put "Waiting for" before it, and the reason about observers is a whole sentence.
            || row.text("waiting").trim_start_matches("it waits for ").to_owned(),
            |so_far| format!("the blockchain: {so_far}"),
        ),
    })
}

#[cfg(test)]
mod tests {
    use strongroom_domain::{Network, Tokens};

    use super::*;
    use crate::escape::markup;

    #[test]
    fn hostile_texts_stay_texts() {
        let line = |text: &str| Line {
            id: text.to_owned(),
            short_id: short_id(text),
            amount: amount(&Tokens::default(), Amount::new(7), Network::LITECOIN.native_asset()),
            worth: short_address(text),
            destination: short_address(text),
            known_as: text.to_owned(),
            client: Some(Client { id: text.to_owned(), name: name(text, text) }),
            wallet: name(text, text),
            state: state(text),
            waiting: text.to_owned(),
            requested: time(Timestamp::EPOCH, Timestamp::EPOCH),
        };
        let lines = ["<script>alert(1)</script>", "a\u{202e}b\u{200f}", &"long".repeat(50)];
        let lines = lines.map(line).into();
        let page = markup(&Withdrawals {
            open: 1,
            is_more: false,
            filter: short_address(""),
            can_request: false,
            groups: vec![Group { name: "<i>".to_owned(), note: "", lines, more: None }],
            next: None,
        });
        assert!(page.0.contains("<b>1 withdrawal</b> is in progress."));
        assert!(page.0.contains("&lt;script&gt;alert(1)&lt;/script&gt;"));
        for hostile in ["<script", "<i>", "\u{202e}", "\u{200f}"] {
            assert!(!page.0.contains(hostile), "{hostile:?}");
        }
    }
}
