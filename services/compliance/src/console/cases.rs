//! `/cases`: investigation cases and their timelines. Users see only the cases that they are
//! assigned to.

use crate::private::ExportFiles;
use std::{
    cmp::Reverse,
    collections::BTreeSet,
    io::{Cursor, Write as _},
};
use zip::{ZipWriter, result::ZipResult, write::SimpleFileOptions};

use askama::Template;
use axum::{Json, body::Bytes, extract::Path, response::IntoResponse};
use serde::Deserialize;
use serde_json::{Value, json};
use strongroom_api::{failure::ApiError, rest::Problem};
use strongroom_console::{assets, escape::Markup, format, frame::Page};
use strongroom_domain::{
    ClientId, Digest, UserId, data_subjects::Purpose, screening::ScreeningSubject,
};
use uuid::Uuid;

use super::{
    Officer, not_recorded,
    records::download,
    reviews::{client_name, open_payment},
    transactions::{TransactionLine, open_transactions},
    users::{UserDirectory, compliance_officers},
};
use crate::{
    cases::{Case, CaseEvent, Cases},
    payment::topic_of,
    private::MAX_RECORD_BYTES,
};

/// The longest name of an attached file, as on common file systems.
const MAX_FILE_NAME_BYTES: usize = 255;

#[derive(Template)]
#[template(path = "cases.html")]
struct CaseList {
    /// Each case with its client's name: open ones first, and then newest first.
    cases: Vec<(Case, Markup)>,
}

pub(super) async fn list(officer: Officer) -> Result<Page, Problem> {
    let (user, now) = (officer.user, officer.now);
    let cases = officer.site.run(move |site| {
        let mut cases = Cases { store: &site.store, user, now }.all()?;
        cases.sort_by_key(|case| (case.is_closed, Reverse(case.opened_at())));
        // The access log survives a client's erasure, so it must not show which clients had cases.
        for case in &cases {
            site.store.log_read(user, format!("the summary of case {}", case.id), Purpose::Case)?;
        }
        let named = |case: Case| client_name(site, case.client).map(|name| (case, name));
        cases.into_iter().map(named).collect()
    });
    Ok(officer.page("Cases", &CaseList { cases: cases.await? }, "Cases"))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewCase {
    client: ClientId,
    reason: String,
}

pub(super) async fn open(
    officer: Officer,
    Json(NewCase { client, reason }): Json<NewCase>,
) -> Result<Json<Value>, Problem> {
    let case = officer.with_cases(move |cases| cases.open(client, &reason)).await?;
    Ok(Json(json!({ "to": format!("/cases/{case}") })))
}

#[derive(Template)]
#[template(path = "case.html")]
struct CasePage {
    case: Case,
    client: Markup,
    users: UserDirectory,
    /// The users who can be assigned, and the current assignees.
    candidates: BTreeSet<UserId>,
    /// The client's transactions that can still be held.
    stoppable: Vec<TransactionLine>,
    max_file_bytes: usize,
}

impl CasePage {
    /// Returns the title and the text of a timeline entry.
    fn describe(&self, event: &CaseEvent) -> (&'static str, String) {
        match event {
            CaseEvent::Assigned(users) => ("Assigned", self.users.list(users)),
            CaseEvent::Noted(text) => ("Note", text.clone()),
            CaseEvent::Attached { file, .. } => ("File attached", file.clone()),
            CaseEvent::Stopped(ScreeningSubject::Deposit(_)) => ("Deposit held", String::new()),
            CaseEvent::Stopped(_) => ("Withdrawal held", String::new()),
            CaseEvent::Reported { to, reference } => ("Reported", format!("{to}: {reference}")),
            CaseEvent::Closed(reason) => ("Closed", reason.clone()),
        }
    }
}

/// Returns the ID of the payment that an entry holds.
fn held_payment(event: &CaseEvent) -> Option<Uuid> {
    let CaseEvent::Stopped(about) = event else { return None };
    Some(topic_of(about))
}

fn case_id(id: &str) -> Result<Uuid, ApiError> {
    id.parse().map_err(|_| ApiError::NotFound { what: "case", id: id.to_owned() })
}

pub(super) async fn page(officer: Officer, Path(id): Path<String>) -> Result<Page, Problem> {
    let id = case_id(&id)?;
    let case = officer.with_cases(move |cases| cases.read(id)).await?;
    let client = case.client;
    let page = CasePage {
        client: officer.site.run(move |site| client_name(site, client)).await?,
        users: officer.users().await,
        candidates: &officer.site.custody.read(compliance_officers) | &case.users,
        stoppable: officer.site.custody.read(|state| open_transactions(state, client)),
        max_file_bytes: MAX_RECORD_BYTES - MAX_FILE_NAME_BYTES - 1,
        case,
    };
    Ok(officer.page("Case", &page, "Cases"))
}

/// The forms that add an entry to a case.
#[derive(Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub(super) enum NewEntry {
    Assign { users: BTreeSet<UserId> },
    Note { text: String },
    Stop { payment: String },
    Report { to: String, reference: String },
    Close { reason: String },
}

pub(super) async fn add(
    officer: Officer,
    Path(id): Path<String>,
    Json(entry): Json<NewEntry>,
) -> Result<Json<Value>, Problem> {
    let id = case_id(&id)?;
    let event = match entry {
        NewEntry::Assign { users } => CaseEvent::Assigned(users),
        NewEntry::Note { text } => CaseEvent::Noted(text.trim().to_owned()),
        NewEntry::Stop { payment } => CaseEvent::Stopped(find_open(&officer, &payment)?),
        NewEntry::Report { to, reference } => CaseEvent::Reported { to, reference },
        NewEntry::Close { reason } => CaseEvent::Closed(reason),
    };
    if let CaseEvent::Stopped(about) = &event {
        // Only an assignee may stop a payment for this case. A stopped payment waits for review by
        // compliance officers, just like one that was picked for a spot check. It is stopped before
        // the case records that, so a crash in between loses only the case entry.
        officer.with_cases(move |cases| cases.read(id)).await?;
        let stopped = officer.site.custody.review(about.clone()).await;
        stopped.map_err(not_recorded)?;
    }
    let is_leaving = matches!(&event, CaseEvent::Assigned(users) if !users.contains(&officer.user));
    officer.with_cases(move |cases| cases.add(id, event)).await?;
    Ok(Json(if is_leaving { json!({ "to": "/cases" }) } else { json!({}) }))
}

fn find_open(officer: &Officer, id: &str) -> Result<ScreeningSubject, ApiError> {
    let about = officer.site.custody.read(|state| open_payment(state, id));
    about.ok_or_else(|| ApiError::NotFound { what: "open transfer", id: id.to_owned() })
}

/// Attaches a file to a case. The body is the file's name, a line feed and its content, because a
/// name in the URL would end up in a proxy's access log.
pub(super) async fn attach(
    officer: Officer,
    Path(id): Path<String>,
    body: Bytes,
) -> Result<Json<Value>, Problem> {
    let id = case_id(&id)?;
    let mut parts = body.splitn(2, |byte| *byte == b'\n');
    let name = parts.next().filter(|name| (1..=MAX_FILE_NAME_BYTES).contains(&name.len()));
    let (Some(name), Some(content)) = (name, parts.next()) else {
        let reason =
            format!("the file's name must have 1 to {MAX_FILE_NAME_BYTES} bytes: rename it");
        return Err(ApiError::Malformed(reason).into());
    };
    let (name, content) = (String::from_utf8_lossy(name).into_owned(), content.to_vec());
    officer.with_cases(move |cases| cases.attach(id, &name, content)).await?;
    Ok(Json(json!({})))
}

pub(super) async fn file(
    officer: Officer,
    Path((id, document)): Path<(String, String)>,
) -> Result<impl IntoResponse, Problem> {
    let id = case_id(&id)?;
    let unknown = || ApiError::NotFound { what: "file", id: document.clone() };
    let document: Digest = document.parse().map_err(|_| unknown())?;
    Ok(download(officer.with_cases(move |cases| cases.file(id, document)).await?))
}

/// Returns a case's export for an authority, as a ZIP archive.
pub(super) async fn export(
    officer: Officer,
    Path(id): Path<String>,
) -> Result<impl IntoResponse, Problem> {
    let id = case_id(&id)?;
    let users = officer.users().await;
    let files =
        officer.with_cases(move |cases| cases.export(id, |id| users.known_name(id))).await?;
    Ok(download(zipped(&files).map_err(|error| ApiError::Unavailable(error.to_string()))?))
}

fn zipped(files: &ExportFiles) -> ZipResult<Vec<u8>> {
    let mut archive = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in files {
        archive.start_file(name, SimpleFileOptions::default().unix_permissions(0o600))?;
        archive.write_all(content)?;
    }
    Ok(archive.finish()?.into_inner())
}
