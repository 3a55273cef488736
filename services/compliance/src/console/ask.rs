//! `/ask/…`: a single question to a contact at a VASP that doesn't support the Travel Rule
//! Protocol. The link is the only credential, and the page stops showing names after the response.

use askama::Template;
use axum::{
    Form,
    extract::{Path, State},
};
use serde::Deserialize;
use strongroom_api::{failure::ApiError, rest::Problem, sign_in::Peer};
use strongroom_console::frame::Page;
use strongroom_domain::{SubjectId, TransferId};

use super::Site;
use crate::travel::Question;

/// The maximum length of the responding contact's name.
const MAX_NAME_BYTES: usize = 1_000;

#[derive(Template)]
#[template(path = "ask.html")]
struct Ask<'a> {
    institution: &'a str,
    /// `None` once the contact has responded.
    question: Option<&'a Question>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ResponseForm {
    /// `yes` or `no`.
    agree: String,
    /// The name of the responding contact.
    name: String,
}

/// Looks up a link's question. The mailbox holds all messages about the payment's address. Callers
/// who try invalid links are rate limited.
async fn find(site: &Site, from: Peer, mailbox: &str, transfer: &str) -> Result<Question, Problem> {
    let ids = mailbox.parse::<SubjectId>().ok().zip(transfer.parse::<TransferId>().ok());
    let question = match ids {
        Some((mailbox, transfer)) => {
            let ask = move |site: &Site| {
                site.store.contact_question(&site.custody.log(), mailbox, transfer)
            };
            site.run(ask).await?
        }
        None => None,
    };
    let Some(question) = question else {
        let Peer(address) = from;
        site.sign_in_state.rates.failed(address)?;
        let id = "behind this link".to_owned();
        return Err(ApiError::NotFound { what: "question", id }.into());
    };
    Ok(question)
}

fn question_page(site: &Site, question: &Question) -> Page {
    let question = Some(question).filter(|question| question.response.is_none());
    let ask = Ask { institution: &site.name, question };
    Page::outside("A transfer to your client", &ask, site.is_test())
}

pub(super) async fn page(
    State(site): State<Site>,
    from: Peer,
    Path((mailbox, transfer)): Path<(String, String)>,
) -> Result<Page, Problem> {
    let question = find(&site, from, &mailbox, &transfer).await?;
    Ok(question_page(&site, &question))
}

pub(super) async fn respond(
    State(site): State<Site>,
    from: Peer,
    Path((mailbox, transfer)): Path<(String, String)>,
    Form(ResponseForm { agree, name }): Form<ResponseForm>,
) -> Result<Page, Problem> {
    let question = find(&site, from, &mailbox, &transfer).await?;
    let name = name.trim().to_owned();
    if !["yes", "no"].contains(&agree.as_str()) || name.is_empty() || name.len() > MAX_NAME_BYTES {
        return Err(ApiError::Malformed("write your name, and press yes or no".to_owned()).into());
    }
    let mailbox = question.mailbox;
    let about = question.about.clone();
    let response = move |site: &Site| site.store.respond(mailbox, &about, agree == "yes", &name);
    site.run(response).await?;
    Ok(question_page(&site, &Question { response: Some(true), ..question }))
}
