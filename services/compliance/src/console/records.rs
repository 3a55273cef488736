//! `/records`: one record of the private store. Reading it adds an entry to the access log.

use askama::Template;
use axum::{
    extract::Path,
    http::header::{CONTENT_DISPOSITION, CONTENT_TYPE},
    response::IntoResponse,
};
use serde_json::Value;
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_console::{
    escape::Markup,
    format::{check_name, copyable_id, full_time, words},
    frame::Page,
};
use strongroom_domain::{ClientId, Digest, SubjectId, data_subjects::Purpose};

use super::{
    Officer,
    clients::{kind_name, purpose_name},
    evidence::{ChosenDecision, OfficerReason},
};
use crate::private::{Kind, Record, StoreError};

#[derive(Template)]
#[template(path = "record.html")]
struct RecordPage {
    commitment: Digest,
    shown_commitment: Markup,
    subject: SubjectId,
    kind: &'static str,
    purpose: &'static str,
    at: Markup,
    /// The record's fields, each with its title. Empty if another party chose its format.
    facts: Vec<(String, String)>,
    /// The content as it is stored. Empty if it isn't text.
    content: String,
    /// The file name for downloading it.
    file: Option<String>,
    /// Whether it is part of a client's own identity data.
    is_of_client: bool,
}

/// Returns a record's content as text, with JSON pretty-printed. Binary content yields an empty
/// string.
pub(super) fn readable(content: &[u8]) -> String {
    let lines = std::str::from_utf8(content).unwrap_or_default().split('\n').map(|line| {
        let value = serde_json::from_str::<Value>(line).ok();
        let pretty = value.and_then(|value| serde_json::to_string_pretty(&value).ok());
        pretty.unwrap_or_else(|| line.to_owned())
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Lists the fields of a record in one of our own formats.
async fn facts(officer: &Officer, record: &Record) -> Result<Vec<(String, String)>, StoreError> {
    let mut facts = Vec::new();
    match record.head.kind {
        Kind::Reason => {
            let OfficerReason { reason, author, proposes, rejects, .. } = record.read()?;
            let decision = match proposes {
                Some(ChosenDecision::Clear(check)) => {
                    Some(format!("Proposed to clear: {}", check_name(&check)))
                }
                Some(ChosenDecision::Hold(outcome, address)) => {
                    Some(format!("Proposed that it be {}, only to {address}", outcome.name()))
                }
                None => rejects.map(|_| "Rejected a colleague’s proposal".to_owned()),
            };
            facts.push(("Written by".to_owned(), officer.users().await.name(author)));
            facts.extend(decision.map(|decision| ("Decision".to_owned(), decision)));
            facts.push(("Reason".to_owned(), reason));
        }
        Kind::Person | Kind::Hold | Kind::NotListed | Kind::Disclosure | Kind::Message => {
            flatten("", &record.read()?, &mut facts);
        }
        Kind::Document | Kind::Finding | Kind::Case | Kind::AccessLog => {}
    }
    Ok(facts)
}

/// Appends a row for each value in `value`. Its title is that of its field, after those of the
/// enclosing objects.
fn flatten(title: &str, value: &Value, facts: &mut Vec<(String, String)>) {
    let text = match value {
        Value::Null => return,
        Value::Object(fields) => {
            for (name, value) in fields {
                let separator = if title.is_empty() { "" } else { " › " };
                flatten(&format!("{title}{separator}{}", words(name)), value, facts);
            }
            return;
        }
        Value::Array(items) => return items.iter().for_each(|item| flatten(title, item, facts)),
        Value::Bool(is_true) => (if *is_true { "Yes" } else { "No" }).to_owned(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => text.clone(),
    };
    facts.push((title.to_owned(), text));
}

/// Finds a record and logs the access.
async fn read_and_note(officer: &Officer, id: &str) -> Result<(Digest, Record), ApiError> {
    let unknown = || ApiError::NotFound { what: "record", id: id.to_owned() };
    let commitment: Digest = id.parse().map_err(|_| unknown())?;
    let reader = officer.user;
    let record = officer.site.run(move |site| {
        // Case records appear only on the case's page, to its assignees.
        let record = site.store.private.find(commitment)?;
        let record = record.filter(|record| record.head.purpose != Purpose::Case);
        if let Some(record) = &record {
            let what = format!("record {commitment} of {}", record.head.subject);
            site.store.log_read(reader, what, record.head.purpose)?;
        }
        Ok(record)
    });
    Ok((commitment, record.await?.ok_or_else(unknown)?))
}

/// Serves a record's content, such as a passport scan, as a download.
pub(super) async fn file(
    officer: Officer,
    Path(id): Path<String>,
) -> Result<impl IntoResponse, Problem> {
    let (_, record) = read_and_note(&officer, &id).await?;
    Ok(download(record.content))
}

/// Serves a file that the browser must not render, because it could be HTML with scripts.
pub(super) fn download(content: Vec<u8>) -> impl IntoResponse {
    ([(CONTENT_TYPE, "application/octet-stream"), (CONTENT_DISPOSITION, "attachment")], content)
}

pub(super) async fn record(officer: Officer, Path(id): Path<String>) -> Result<Page, Problem> {
    let (commitment, record) = read_and_note(&officer, &id).await?;
    let subject = record.head.subject;
    let client = officer.site.run(move |site| site.store.private.client_of(subject)).await?;
    // A client's subject ID equals their client ID.
    let is_client = client == Some(ClientId(subject.0));
    let facts = facts(&officer, &record).await.map_err(ApiError::from)?;
    let content = readable(&record.content);
    let is_file = record.head.kind == Kind::Document || content.is_empty();
    let page = RecordPage {
        commitment,
        shown_commitment: copyable_id(commitment),
        subject,
        kind: kind_name(record.head.kind),
        facts,
        purpose: purpose_name(record.head.purpose),
        at: full_time(record.head.at),
        content,
        file: is_file.then(|| record.head.file.unwrap_or_else(|| "record".to_owned())),
        is_of_client: is_client && record.head.purpose == Purpose::Identity,
    };
    Ok(officer.page("Record", &page, "Clients"))
}
