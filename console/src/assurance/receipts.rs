//! `/receipts/{position}`: the content of a log entry, and its inclusion proof. `/receipts`
//! verifies receipts from files.

use askama::Template;
use strongroom_api::{
    application::views::LogEntry,
    failure::ApiError,
    rest::{Id, Problem},
};

use crate::{
    escape::Markup,
    format::exact_time,
    frame::{Page, PageContext},
};

#[derive(Template)]
#[template(path = "receipts.html")]
struct Receipts {
    /// `None` if the user is to choose a file instead.
    entry: Option<Entry>,
}

struct Entry {
    position: u64,
    is_cosigned: bool,
    time: Markup,
    /// The command and its events, in JSON.
    content: String,
}

pub(crate) async fn files(context: PageContext) -> Result<Page, Problem> {
    context.page("Receipts", &Receipts { entry: None })
}

pub(crate) async fn entry(context: PageContext, Id(position): Id<u64>) -> Result<Page, Problem> {
    let missing = || ApiError::NotFound { what: "entry", id: position.to_string() };
    let after = position.checked_sub(1).ok_or_else(missing)?;
    let log_entry =
        context.application.log_entries(after, Some(1), None).await?.items.into_iter().next();
    let LogEntry { time, payload, .. } = log_entry.ok_or_else(missing)?;
    let pretty_json =
        serde_json::from_str::<serde_json::Value>(&payload).map(|json| format!("{json:#}"));
    let time = time.parse().map_err(|_| ApiError::Corrupt(format!("`{time}` isn't a time")))?;
    let entry = Entry {
        position,
        is_cosigned: position <= context.cosigned,
        time: exact_time(time, context.now),
        content: pretty_json.unwrap_or(payload),
    };
    context.page("Log entry", &Receipts { entry: Some(entry) })
}
