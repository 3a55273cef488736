//! The security monitor's events: those of the event log, merged with the authentication log.

use axum::{
    http::header::{CONTENT_TYPE, LINK},
    response::{AppendHeaders, IntoResponse as _, Response},
};
use serde::Deserialize;
use strongroom_api::{
    access::{AUTHENTICATION_RETENTION_DAYS, AuthenticationEvent},
    failure::ApiError,
    op::Op,
    rest::{Problem, csv_cell},
};
use strongroom_domain::{Date, Stream, Timestamp};
use strongroom_projections::{
    Filter, PAGE_LIMIT, Page as RowRange, SECURITY_EVENTS, SecurityCategory as Category,
    SecurityEventRow, SecuritySeverity as Severity, fold_for_search,
};

use super::describe::{self, SecurityEvent};
use crate::{
    escape::Markup,
    frame::PageContext,
    list::{ListFilter, period_bounds, query_text},
};

const EVENTS_PER_PAGE: u32 = 50;
const CSV_PATH: &str = "/security/events.csv";
/// The category of the authentication log's events, which no projection has.
const AUTHENTICATION: &str = "authentication";

const FILTERS: &[ListFilter] = &[
    ListFilter::Search("Actor, IP address or event"),
    ListFilter::Choice(
        SecurityEventRow::severity.name,
        &[
            ("", "All severities"),
            (Severity::High.name(), "High"),
            (Severity::Medium.name(), "Medium"),
            (Severity::Info.name(), "Info"),
        ],
    ),
    ListFilter::Choice(
        SecurityEventRow::category.name,
        &[
            ("", "All categories"),
            (AUTHENTICATION, "Authentication"),
            (Category::Access.name(), "Users and roles"),
            (Category::Policy.name(), "Policy"),
            (Category::Keys.name(), "Keys and signers"),
            (Category::Sanctions.name(), "Sanctions and screening"),
            (Category::Reconciliation.name(), "Reconciliation"),
            (Category::Freezes.name(), "Freezes"),
        ],
    ),
    ListFilter::Period,
];

/// The filters in the URL, each empty if it isn't set, and where the page begins.
#[derive(Default, Deserialize)]
#[serde(default)]
struct EventQuery {
    q: String,
    severity: String,
    category: String,
    period: String,
    /// The last row of [`SECURITY_EVENTS`] that earlier pages have shown in full.
    after: Option<u64>,
    /// The time of the oldest event that earlier pages have shown.
    before: Option<Timestamp>,
}

/// A page of events, newest first.
pub(super) struct EventPage {
    pub(super) events: Vec<SecurityEvent>,
    /// The query of the next page, if there is one.
    pub(super) next: Option<String>,
}

impl EventQuery {
    /// Returns the first and the last day to show.
    fn days(&self, now: Timestamp) -> Result<(Date, Date), ApiError> {
        let (since, until) = if self.period.is_empty() {
            (Date::from_timestamp(Timestamp::EPOCH), Date::from_timestamp(now))
        } else {
            period_bounds(&self.period, now)?
        };
        Ok((since, until.min(Date::from_timestamp(self.before.unwrap_or(now)))))
    }

    fn matches(&self, event: &SecurityEvent) -> bool {
        let wanted = fold_for_search(self.q.trim());
        let texts = [&event.title, &event.detail, &event.actor, &event.address];
        (self.severity.is_empty() || self.severity == event.severity.name())
            && texts.iter().any(|text| fold_for_search(text).contains(&wanted))
    }

    fn next(&self, after: Option<u64>, before: Timestamp) -> String {
        let pairs = [
            ("q", self.q.clone()),
            ("severity", self.severity.clone()),
            ("category", self.category.clone()),
            ("period", self.period.clone()),
            ("after", after.map_or_default(|row| row.to_string())),
            ("before", before.to_string()),
        ];
        let filled = pairs.into_iter().filter(|(_, value)| !value.is_empty());
        query_text(&filled.map(|(name, value)| (name.to_owned(), value)).collect::<Vec<_>>())
    }
}

/// Renders the form with the filters and the export.
pub(super) fn filter_form(context: &PageContext) -> Result<Markup, ApiError> {
    context.filter_form(&SECURITY_EVENTS, FILTERS, CSV_PATH)
}

/// Reads the page of events that the URL selects.
pub(super) async fn page(context: &PageContext) -> Result<EventPage, ApiError> {
    let query: EventQuery = context.query()?;
    // A search applies to the rendered text, so it has to read more rows.
    read(context, &query, if query.q.is_empty() { EVENTS_PER_PAGE } else { PAGE_LIMIT }).await
}

/// Handles `/security/events.csv`. As in the API, the header `Link` names the next page.
pub(crate) async fn export(context: PageContext) -> Result<Response, Problem> {
    let EventPage { events, next } = read(&context, &context.query()?, PAGE_LIMIT).await?;
    let mut lines = vec![
        "\u{feff}time (UTC),log_entry,severity,event,count,detail,actor,ip_address".to_owned(),
    ];
    for event in events {
        let cells = [
            format!("{:.19}", event.time.to_string()).replace('T', " "),
            event.position.map_or_default(|position| position.to_string()),
            event.severity.to_string(),
            event.title,
            event.count.to_string(),
            event.detail,
            event.actor,
            event.address,
        ];
        lines.push(cells.map(|text| csv_cell(&text.into())).join(","));
    }
    let link = next.map(|next| (LINK, format!("<{CSV_PATH}?{next}>; rel=\"next\"")));
    let kind = [(CONTENT_TYPE, "text/csv; charset=utf-8")];
    Ok((kind, AppendHeaders(link), lines.join("\r\n") + "\r\n").into_response())
}

/// Reads up to `limit` events from each of the two logs, and returns those of the time span that
/// both have covered.
async fn read(
    context: &PageContext,
    query: &EventQuery,
    limit: u32,
) -> Result<EventPage, ApiError> {
    let (rows, next_row) = logged_rows(context, query, limit).await?;
    // `floor` is the oldest time that this page covers. `None` means that there is no next page.
    let mut floor = rows.last().filter(|_| next_row.is_some()).map(|row| row.time);
    let mut after = next_row;
    let mut events = authentication_events(context, query, floor, limit).await?;
    if let Some(last) = events.get(usize::try_from(limit).unwrap_or(usize::MAX)) {
        // The rows below the new floor aren't shown yet, so the next page reads them again.
        (floor, after) = (Some(last.time), query.after);
    }
    for row in rows.iter().filter(|row| may_see(context, row)) {
        let event = describe::logged(context, row)?;
        if query.before.is_none_or(|before| event.time <= before) && query.matches(&event) {
            events.push(event);
        }
    }
    events.retain(|event| floor.is_none_or(|floor| event.time >= floor));
    events.sort_by_key(|event| std::cmp::Reverse(event.time));
    Ok(EventPage { events, next: floor.map(|floor| query.next(after, floor)) })
}

/// Administrators can't see funds, so they get only the events about governance and signers.
pub(super) fn may_see(context: &PageContext, row: &SecurityEventRow) -> bool {
    context.may(Op::ReadSecurityEvents)
        || matches!(row.stream.parse(), Ok(Stream::Governance | Stream::Signer(_)))
}

async fn logged_rows(
    context: &PageContext,
    query: &EventQuery,
    limit: u32,
) -> Result<(Vec<SecurityEventRow>, Option<u64>), ApiError> {
    if context.behind.is_some() || query.category == AUTHENTICATION {
        return Ok((Vec::new(), None));
    }
    let mut filter = Filter::default();
    if !query.period.is_empty() {
        let (since, until) = period_bounds(&query.period, context.now)?;
        filter = filter.in_days(Some(since), Some(until));
    }
    for (column, value) in [
        (SecurityEventRow::severity.name, &query.severity),
        (SecurityEventRow::category.name, &query.category),
    ] {
        if !value.is_empty() {
            filter.cells.push((column, value.clone().into()));
        }
    }
    let range = RowRange { after: query.after, ..RowRange::newest(limit) };
    context.rows(filter, range).await
}

/// Returns the matching authentication events since `floor`, newest first. It reads whole days
/// until it has more than `limit`. Routine sign-ins would drown out the others, so only a search or
/// the category's own filter shows them.
async fn authentication_events(
    context: &PageContext,
    query: &EventQuery,
    floor: Option<Timestamp>,
    limit: u32,
) -> Result<Vec<SecurityEvent>, ApiError> {
    let is_chosen = query.category == AUTHENTICATION;
    if !context.may(Op::ReadAuthenticationEvents) || !(is_chosen || query.category.is_empty()) {
        return Ok(Vec::new());
    }
    let (since, until) = query.days(context.now)?;
    let since = floor.map_or(since, |floor| since.max(Date::from_timestamp(floor)));
    let since = since.max(Date::from_timestamp(context.now).minus(AUTHENTICATION_RETENTION_DAYS));
    let is_shown = |event: &&AuthenticationEvent| {
        query.before.is_none_or(|before| event.time < before)
            && floor.is_none_or(|floor| event.time >= floor)
            && (is_chosen || !query.q.is_empty() || !describe::is_routine(event))
    };
    let log = context.application.authentication_log()?;
    let tokens = context.application.api_tokens(&context.caller).await?;
    let mut found = Vec::new();
    let mut day = until.min(Date::from_timestamp(query.before.unwrap_or(context.now)));
    while day >= since && u32::try_from(found.len()).is_ok_and(|count| count <= limit) {
        let events = log.between(day, day).await?;
        let described = events.iter().filter(is_shown);
        let described = described.map(|event| describe::authentication(context, &tokens, event));
        found.extend(described.filter(|event| query.matches(event)));
        day = day.minus(1);
    }
    Ok(found)
}
