//! `/compliance/client-statuses/new`: the form with which compliance officers propose a client's
//! status: active, with a class and a review date, or closed. The compliance server's pages link
//! here with the fields prefilled.

use askama::Template;
use serde::Deserialize;
use serde_json::json;
use strongroom_api::rest::Problem;

use crate::frame::{Page, PageContext};

/// What the user has chosen so far.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Chosen {
    client: String,
    /// The commitment to the compliance server's record.
    record: String,
    /// Empty if the relationship has ended.
    class: String,
    /// The date of the next review, or on which the relationship ended.
    date: String,
}

#[derive(Template)]
#[template(path = "new-client-status.html")]
struct NewClientStatusPage {
    chosen: Chosen,
    classes: Vec<String>,
    /// The proposal, as JSON. `None` until the form is complete.
    question: Option<String>,
}

pub(crate) async fn status(context: PageContext) -> Result<Page, Problem> {
    let chosen: Chosen = context.query()?;
    let Chosen { client, record, class, date } = &chosen;
    let midnight = format!("{date}T00:00:00.000000Z");
    let status = if class.is_empty() {
        json!({ "closed": { "since": midnight } })
    } else {
        json!({ "active": { "class": class, "review_by": midnight } })
    };
    let question = json!({ "clients": [client], "status": status, "record": record });
    let is_complete = [client, record, date].iter().all(|text| !text.is_empty());
    let classes = context.policy(|policy| {
        let classes = &policy.compliance.as_ref()?.clients.as_ref()?.classes;
        Some(classes.iter().map(ToString::to_string).collect())
    });
    let question = is_complete.then(|| question.to_string());
    let page = NewClientStatusPage { chosen, classes: classes.unwrap_or_default(), question };
    Ok(context.page("Change a client’s status", &page)?.narrow())
}
