//! `/compliance/standings/new`: the form with which compliance officers propose a client's standing. The compliance
//! server's pages link here with what they know.

use askama::Template;
use serde::Deserialize;
use serde_json::json;
use strongroom_api::rest::Problem;

use crate::frame::{Page, PageContext};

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
