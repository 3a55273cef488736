//! `/security/log`: the events of the log, newest first. Each leads to its entry's proof.

use askama::Template;
use serde::Deserialize;
use strongroom_api::{
    failure::Failure,
    rest::{Problem, encoded},
};
use strongroom_projections::{ENTRIES, Filter, Page as RowRange, Row};

use crate::{
    escape::Markup,
    format::{count, exact_time, link, short_id, words},
    frame::{Page, PageContext},
};

const ROWS_PER_PAGE: u32 = 50;

/// The parameters of the page's URL. The API has no list of this report, so `PageContext::list` can't read them.
#[derive(Default, Deserialize)]
#[serde(default)]
struct LogQuery {
    /// Empty for all streams.
    stream: String,
    after: Option<u64>,
}

#[derive(Template)]
#[template(path = "log.html")]
struct LogPage {
    size: Markup,
    /// How many of the newest entries the witnesses haven't cosigned yet.
    unsigned: u64,
    /// The name of the stream that the person has chosen, or empty.
    stream: String,
    lines: Vec<Line>,
    next: Option<String>,
}

struct Line {
    position: u64,
    event: String,
    /// A link to all events of the same stream.
    stream: Markup,
    actor: String,
    time: Markup,
    entry: Markup,
}

pub(super) async fn page(context: PageContext) -> Result<Page, Problem> {
    let LogQuery { stream, after } = context.query()?;
    let filter =
        if stream.is_empty() { Filter::default() } else { Filter::equals("stream", &stream) };
    let range = RowRange { after, ..RowRange::newest(ROWS_PER_PAGE) };
    let (rows, next) = context.application.rows(&context.caller, &ENTRIES, filter, range).await?;
    let size = context.application.log_head().position;
    let page = LogPage {
        size: count(size),
        unsigned: size.saturating_sub(context.cosigned),
        stream: stream_name(&stream),
        lines: rows.iter().map(|row| line(&context, row)).collect::<Result<_, _>>()?,
        next: next.map(|after| format!("{}&after={after}", stream_url(&stream))),
    };
    Ok(context.page("Log", &page))
}

fn stream_url(stream: &str) -> String {
    format!("/security/log?stream={}", encoded(stream))
}

/// `Freezes`, `Transfer …19c5ef84`.
fn stream_name(stream: &str) -> String {
    match stream.split_once('-') {
        Some((kind, id)) => format!("{} …{}", words(kind), short_id(id)),
        None => words(stream),
    }
}

fn line(context: &PageContext, row: &Row) -> Result<Line, Failure> {
    let actor = row.text("actor");
    let stream = row.text("stream");
    let person = actor.strip_prefix("person:");
    Ok(Line {
        position: row.position(),
        event: words(&row.text("kind").replace('.', " ")),
        stream: link(&stream_url(stream), &stream_name(stream)),
        actor: person.map_or_else(|| actor.to_owned(), |id| context.person(id)),
        time: exact_time(row.read("time")?, context.now),
        entry: context.entry(row.position()),
    })
}
