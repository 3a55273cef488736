//! `/compliance/client-statuses/new`: the form with which compliance officers propose a client's
//! status: active, with a class and a review date, or closed. The compliance server's pages link
//! here with the fields prefilled.

use std::collections::BTreeSet;

use askama::Template;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_domain::{clients::ClientStatus, proposal::SetClientStatus};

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

impl Chosen {
    /// Returns the proposal, or `None` if the form is incomplete. An error names the invalid field.
    fn proposal(&self) -> Result<Option<SetClientStatus>, ApiError> {
        let Self { client, record, class, date } = self;
        if [client, record, date].iter().any(|text| text.is_empty()) {
            return Ok(None);
        }
        let clients = BTreeSet::from([parse("client", client, "a client’s ID")?]);
        let record = parse("record", record, "a commitment of 64 hexadecimal digits")?;
        let midnight = format!("{date}T00:00:00.000000Z");
        let midnight = parse("date", &midnight, "a date, such as 2027-12-31")?;
        let status = if class.is_empty() {
            ClientStatus::Closed { since: midnight }
        } else {
            let class = parse("class", class, "one of the policy’s classes")?;
            ClientStatus::Active { class, review_by: midnight }
        };
        Ok(Some(SetClientStatus { clients, status, record }))
    }
}

/// Parses a field of the query as the API parses the same string in a request.
fn parse<T: DeserializeOwned>(field: &str, text: &str, expected: &str) -> Result<T, ApiError> {
    serde_json::from_value(Value::from(text))
        .map_err(|_cause| ApiError::invalid_field(field, format!("expected {expected}")))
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
    let question = chosen.proposal()?.map(|proposal| json!(proposal).to_string());
    let classes = context.policy(|policy| {
        let classes = &policy.compliance.as_ref()?.clients.as_ref()?.classes;
        Some(classes.iter().map(ToString::to_string).collect())
    });
    let page = NewClientStatusPage { chosen, classes: classes.unwrap_or_default(), question };
    Ok(context.page("Change a client’s status", &page)?.narrow())
}
