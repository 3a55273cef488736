//! `/compliance/clearances/new` and `/compliance/standings/new`: forms with which compliance officers propose decisions
//! about payments and clients. The compliance server's pages link here with what they know.

use askama::Template;
use serde::Deserialize;
use serde_json::json;
use strongroom_api::rest::Problem;
use strongroom_domain::{State, charter::Role, clearance::About};

use crate::{
    escape::{Markup, markup},
    frame::{Page, PageContext},
    queue::Stop,
};

/// What the page's URL says about a payment.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Evidence {
    payment: String,
    check: String,
    /// The commitment of the compliance server's record.
    record: String,
}

#[derive(Template)]
#[template(path = "new-clearance.html")]
struct NewClearance {
    evidence: Evidence,
    /// `None` if there is nothing to decide yet.
    open: Option<OpenPayment>,
}

/// A payment about which can still be decided.
struct OpenPayment {
    /// The proposal that clears it, in JSON.
    clear: String,
    /// The proposal that withholds a deposit, without the form's fields.
    withhold: String,
    is_deposit: bool,
    /// `None` if this person can't stop it.
    stop: Option<Markup>,
}

/// Finds an open transfer or a deposit that isn't credited.
pub fn open_payment(state: &State, id: &str) -> Option<About> {
    let transfer = id.parse().ok().filter(|id| state.open_transfers.contains(id));
    let deposit = id.parse().ok().filter(|id| state.checked_deposits.contains(id));
    transfer.map(About::Transfer).or(deposit.map(About::Deposit))
}

pub(super) async fn clearance(context: PageContext) -> Result<Page, Problem> {
    let evidence: Evidence = context.query()?;
    let about = context.application.bus().read(|state| open_payment(state, &evidence.payment));
    let is_complete = !evidence.check.is_empty() && !evidence.record.is_empty();
    let open = about.filter(|_| is_complete).map(|about| {
        let is_deposit = matches!(about, About::Deposit(_));
        let can_stop = !is_deposit && context.caller.roles.contains(&Role::Officer);
        let clear = json!({ "about": about, "check": evidence.check, "record": evidence.record });
        OpenPayment {
            clear: clear.to_string(),
            withhold: json!({ "deposit": evidence.payment, "record": evidence.record }).to_string(),
            is_deposit,
            stop: can_stop.then(|| markup(&Stop { transfer: &evidence.payment })),
        }
    });
    Ok(context.page("Clear or refuse a payment", &NewClearance { evidence, open }).narrow())
}

/// What the person has chosen so far.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Chosen {
    client: String,
    /// The commitment of the compliance server's record.
    record: String,
    /// Empty if the relationship has ended.
    class: String,
    /// The date of the next review, or on which the relationship ended.
    date: String,
}

#[derive(Template)]
#[template(path = "new-standing.html")]
struct NewStanding {
    chosen: Chosen,
    classes: Vec<Class>,
    /// The proposal, in JSON. `None` until everything is chosen.
    question: Option<String>,
}

struct Class {
    name: String,
    is_chosen: bool,
}

pub(super) async fn standing(context: PageContext) -> Result<Page, Problem> {
    let chosen: Chosen = context.query()?;
    let Chosen { client, record, class, date } = &chosen;
    let midnight = format!("{date}T00:00:00.000000Z");
    let standing = if class.is_empty() {
        json!({ "closed": { "since": midnight } })
    } else {
        json!({ "active": { "class": class, "review_by": midnight } })
    };
    let question = json!({ "clients": [client], "standing": standing, "record": record });
    let is_complete = [client, record, date].iter().all(|text| !text.is_empty());
    let policy_classes = context.application.bus().read(|state| {
        let policy = &state.charter.in_force().ok()?.policy;
        Some(policy.compliance.as_ref()?.clients.as_ref()?.classes.clone())
    });
    let classes = policy_classes.unwrap_or_default().into_iter().map(|label| {
        let name = label.to_string();
        Class { is_chosen: name == *class, name }
    });
    let classes = classes.collect();
    let question = is_complete.then(|| question.to_string());
    let page = NewStanding { chosen, classes, question };
    Ok(context.page("Change a client’s standing", &page).narrow())
}
