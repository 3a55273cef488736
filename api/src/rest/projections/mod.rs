//! The routes of projections: lists with filters and pages, in JSON or CSV, and single rows.

mod csv;
mod document;
pub(super) mod statements;

pub(crate) use document::pascal_case;
pub(super) use document::{ID, describe_projections, example};

use std::{collections::BTreeSet, fmt::Write as _};

use axum::{
    Json, Router,
    extract::State,
    http::{
        HeaderMap, Uri,
        header::{ACCEPT, CONTENT_TYPE, LINK},
    },
    response::{IntoResponse as _, Response},
    routing::get,
};
use serde_json::{Value, json};
use strongroom_projections::{Filter, Projection, Row, Sort};

use super::{
    Problem, Shared,
    body::{Id, QueryParameters},
    negotiation::Preference,
};
use crate::{
    application::{Application, Paging, as_written, key_column},
    caller::Caller,
    failure::ApiError,
    projections::{ENDPOINTS, Endpoint},
};

type Parameters = Vec<(String, String)>;

pub(super) fn routes() -> Router<Shared> {
    ENDPOINTS.iter().fold(Router::new(), |router, endpoint| {
        let newest = move |State(application): State<Application>, caller: Caller| async move {
            let row = application.newest_row(&caller, endpoint.projection).await?;
            Ok::<_, Problem>(Json(row))
        };
        let list =
            move |State(application): State<Application>,
                  caller: Caller,
                  uri: Uri,
                  headers: HeaderMap,
                  QueryParameters(parameters): QueryParameters<Parameters>| async move {
                let (filter, paging) = read_query(endpoint, &parameters)?;
                let page = paging.page()?;
                let sort = filter.sort.clone();
                let (rows, next) =
                    application.rows(&caller, endpoint.projection, filter, page).await?;
                let next = next.map(|after| Next::new(after, &rows, sort.as_ref()));
                if wants_csv(&headers) {
                    return Ok(csv_page(
                        &application,
                        endpoint.projection,
                        &rows,
                        next.as_ref(),
                        &uri,
                    ));
                }
                Ok::<_, Problem>(json_page(&rows, next.as_ref()))
            };
        let item = move |State(application): State<Application>,
                         caller: Caller,
                         Id(id): Id<String>| async move {
            if let Some(key) = endpoint.projection.column(key_column(endpoint.projection)) {
                key.parse(&id).map_err(|error| ApiError::Malformed(error.to_string()))?;
            }
            let item = application.item(&caller, endpoint.projection, endpoint.details, id).await?;
            Ok::<_, Problem>(Json(item))
        };
        let handler = if endpoint.newest { get(newest) } else { get(list) };
        let router = router.route(endpoint.path, handler);
        match endpoint.item {
            Some(_) => router.route(&endpoint.item_path(), get(item)),
            None => router,
        }
    })
}

/// Where the next page begins: after the last row of the page before. Rows can have the same value, so a sorted list
/// needs both.
pub struct Next {
    after: u64,
    /// What the last row has in the column by which the list is sorted.
    value: Option<String>,
}

impl Next {
    /// `after` and `rows` are those of the page before.
    pub fn new(after: u64, rows: &[Row], sort: Option<&Sort>) -> Self {
        let value = sort.map(|sort| match rows.last().map(|row| row.get(sort.column)) {
            None | Some(Value::Null) => String::new(),
            Some(Value::String(text)) => text.clone(),
            Some(other) => other.to_string(),
        });
        Self { after, value }
    }

    /// The parameters with which callers get the page.
    pub fn query(&self) -> String {
        let value = self.value.as_ref().map(|value| format!("&after_value={}", encoded(value)));
        format!("after={}{}", self.after, value.unwrap_or_default())
    }
}

fn json_page(rows: &[Row], next: Option<&Next>) -> Response {
    let after = next.map(|next| next.after);
    let value = next.and_then(|next| next.value.as_ref());
    Json(json!({ "items": rows, "next": after, "next_value": value })).into_response()
}

fn csv_page(
    application: &Application,
    projection: &Projection,
    rows: &[Row],
    next: Option<&Next>,
    uri: &Uri,
) -> Response {
    let link = next.map(|next| [(LINK, format!("<{}>; rel=\"next\"", next_page(uri, next)))]);
    let kind = [(CONTENT_TYPE, "text/csv; charset=utf-8")];
    let tokens = application.bus().read(strongroom_domain::State::tokens);
    (kind, link, csv::write(projection, rows, &tokens)).into_response()
}

/// Reads a query: the filters, and which page.
pub fn read_query(
    endpoint: &Endpoint,
    parameters: &[(String, String)],
) -> Result<(Filter, Paging), ApiError> {
    let mut filter = Filter::default();
    let mut paging = Paging::default();
    let mut sort = None;
    let mut after_value = None;
    let mut given = BTreeSet::new();
    for (name, value) in parameters {
        if !given.insert(name.as_str()) {
            return Err(ApiError::Malformed(format!("{name} is given twice: give it once")));
        }
        let is_lookup = endpoint.lookups().any(|lookup| lookup.name == name);
        match name.as_str() {
            "q" if is_lookup && value.trim().is_empty() => {}
            "q" if is_lookup => filter.search = as_written(value.trim()),
            "since" if is_lookup => {
                filter.since = Some(parse(name, value, "a day such as 2026-01-31")?);
            }
            "until" if is_lookup => {
                filter.until = Some(parse(name, value, "a day such as 2026-01-31")?);
            }
            "limit" => paging.limit = Some(parse(name, value, "1 to 500")?),
            "after" => paging.after = Some(parse(name, value, "a number")?),
            "newest_first" => paging.newest_first = Some(parse(name, value, "true or false")?),
            "sort" => {
                let column = endpoint.sortable().find(|column| column.name == value);
                sort = Some(column.ok_or_else(|| unsorted(endpoint, value))?);
            }
            "after_value" => after_value = Some(value.as_str()),
            _ => {
                let column = endpoint.filters().find(|column| column.name == name);
                let column = column.ok_or_else(|| unknown(endpoint, name))?;
                let value =
                    column.parse(value).map_err(|error| ApiError::Malformed(error.to_string()))?;
                filter.cells.push((column.name, value));
            }
        }
    }
    if let Some((column, value)) = endpoint.default.filter(|(column, _)| !given.contains(column)) {
        filter.cells.push((column, value.into()));
    }
    if let Some(column) = sort {
        // Rows without a label have no value, and forms send no empty fields.
        let after = paging.after.map(|_| column.parse(after_value.unwrap_or_default()));
        let after = after.transpose().map_err(|error| ApiError::Malformed(error.to_string()))?;
        filter = filter.sorted_by(column.name, after);
    }
    Ok((filter, paging))
}

fn parse<T: std::str::FromStr>(name: &str, value: &str, expected: &str) -> Result<T, ApiError> {
    let malformed = |_| ApiError::Malformed(format!("{name} can't be `{value}`: use {expected}"));
    value.parse().map_err(malformed)
}

fn unknown(endpoint: &Endpoint, name: &str) -> ApiError {
    let mut parameters: Vec<_> =
        endpoint.filters().chain(endpoint.lookups()).map(|column| column.name).collect();
    parameters.extend(["limit", "after", "newest_first", "sort", "after_value"]);
    ApiError::Malformed(format!(
        "there is no parameter `{name}` here: use {}",
        parameters.join(", ")
    ))
}

fn unsorted(endpoint: &Endpoint, name: &str) -> ApiError {
    let columns: Vec<_> = endpoint.sortable().map(|column| column.name).collect();
    let columns = if columns.is_empty() { "nothing".to_owned() } else { columns.join(", ") };
    ApiError::Malformed(format!("this list can't be sorted by `{name}`, but by {columns}"))
}

/// A caller who likes both formats equally, or neither, gets JSON.
fn wants_csv(headers: &HeaderMap) -> bool {
    let csv = Preference::read(headers, ACCEPT, &["*/*", "text/*", "text/csv"]);
    let json = Preference::read(headers, ACCEPT, &["*/*", "application/*", "application/json"]);
    csv.weight > 0 && csv > json
}

/// The same list, after a row.
fn next_page(uri: &Uri, next: &Next) -> String {
    let parameters = uri.query().unwrap_or_default().split('&');
    let is_kept = |parameter: &&str| {
        !parameter.is_empty()
            && !parameter.starts_with("after=")
            && !parameter.starts_with("after_value=")
    };
    let kept: String = parameters.filter(is_kept).flat_map(|parameter| [parameter, "&"]).collect();
    format!("{}?{kept}{}", uri.path(), next.query())
}

/// Percent-encodes everything but unreserved characters (RFC 3986, section 2.3).
pub fn encoded(text: &str) -> String {
    let mut encoded = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            // Writing to a String doesn't fail.
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    encoded
}
