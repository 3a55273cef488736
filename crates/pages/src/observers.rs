//! `/compliance/observers`: when each observer last agreed with the log, and a form with which compliance officers
//! propose to stand in for observers that don't answer.

use askama::Template;
use serde::Deserialize;
use serde_json::json;
use strongroom_api::{application::views::UnreadBlocks, rest::Problem};
use strongroom_domain::{State, TransferId, fact_content, observation::ChainFact};

use crate::{
    escape::Markup,
    format::ago,
    frame::{Page, PageContext},
};

/// The id that the person has entered.
#[derive(Default, Deserialize)]
#[serde(default)]
struct EnteredId {
    awaited: String,
}

#[derive(Template)]
#[template(path = "observers.html")]
struct ObserversPage {
    observers: Vec<ObserverLine>,
    unread_blocks: Vec<UnreadBlocks>,
    can_propose: bool,
    id: String,
    /// `None` until the person has entered an id that the log has.
    offer: Option<OfferedFact>,
}

struct ObserverLine {
    machine: String,
    last_entry: Option<Markup>,
}

/// A fact that the person can propose to confirm.
struct OfferedFact {
    text: String,
    /// The proposal, in JSON.
    question: String,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let EnteredId { awaited: id } = context.query()?;
    let status = context.application.reconciliation_status();
    let observers = status.observers.into_iter().map(|observer| ObserverLine {
        machine: observer.machine,
        last_entry: observer.last_entry_at.and_then(|at| Some(ago(at.parse().ok()?, context.now))),
    });
    let fact = context.application.bus().read(|state| find_fact(state, id.trim()));
    let offer = fact.map(|fact| OfferedFact {
        text: fact.to_string(),
        question: json!({ "fact": fact }).to_string(),
    });
    let page = ObserversPage {
        observers: observers.collect(),
        unread_blocks: status.unread_blocks,
        can_propose: context.may("propose-confirm-on-chain"),
        id,
        offer,
    };
    Ok(context.page("Observers", &page).narrow())
}

/// Finds the fact about a deposit, a difference or a transfer. The rules refuse the proposal if nothing waits for it.
fn find_fact(state: &State, id: &str) -> Option<ChainFact> {
    let deposit = id.parse().ok().map(ChainFact::Deposit);
    let difference = id.parse().ok().map(ChainFact::Difference);
    let transfer = id.parse::<TransferId>().ok().and_then(|id| state.transfers.get(&id));
    let facts = [deposit, difference, transfer.and_then(ChainFact::of_transfer)];
    facts.into_iter().flatten().find(|fact| fact_content(state, *fact).is_some())
}
