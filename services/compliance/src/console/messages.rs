//! `/messages`: inquiries from counterparty VASPs that await a response.

use askama::Template;
use axum::Json;
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_console::frame::Page;
use strongroom_domain::SubjectId;

use super::Officer;
use crate::{ComplianceStore, travel::Question};

#[derive(Template)]
#[template(path = "messages.html")]
struct Messages {
    open: Vec<Question>,
}

/// An officer's response.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ResponseBody {
    /// The mailbox with the messages about the payment's address.
    mailbox: SubjectId,
    /// The commitment of the inquiry.
    about: String,
    /// `yes` or `no`.
    agree: String,
    reason: String,
}

pub(super) async fn page(officer: Officer) -> Result<Page, Problem> {
    let reader = officer.user;
    let open = officer.site.run(move |site| {
        let mut open = site.store.inquiries(&site.custody.log())?;
        open.retain(|question| question.response.is_none());
        site.store
            .log_names_read(reader, &open.iter().map(|question| question.mailbox).collect())?;
        Ok(open)
    });
    let page = Messages { open: open.await? };
    Ok(officer.page("Travel Rule messages", &page, "Messages"))
}

pub(super) async fn respond(
    officer: Officer,
    Json(ResponseBody { mailbox, about, agree, reason }): Json<ResponseBody>,
) -> Result<Json<Value>, Problem> {
    let reason = format!("{reason} ({})", officer.user);
    let response =
        move |store: &ComplianceStore| store.respond(mailbox, &about, agree == "yes", &reason);
    let record = officer.site.store.run(response).await.map_err(ApiError::from)?;
    Ok(Json(json!({ "record": record })))
}
