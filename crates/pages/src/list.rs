//! Reads reports as the API does, with the same filters, and writes the form for them.

use askama::Template;
use strongroom_api::{
    failure::Failure,
    reports::{ENDPOINTS, Endpoint},
    rest::{Next, Problem, read_query},
};
use strongroom_projections::{Column, Filter, Kind, Page as RowRange, Report, Row};

use crate::{
    escape::{Markup, markup},
    format::words,
    frame::PageContext,
};

const ROWS_PER_PAGE: u32 = 50;

/// A page of a report.
pub(super) struct Listing {
    pub(super) rows: Vec<Row>,
    /// The form with the filters, the order, and the link to the CSV file.
    pub(super) filter: Markup,
    /// Whether the person has set a filter, or isn't on the first page.
    pub(super) is_narrowed: bool,
    /// The link to the next page.
    pub(super) next: Option<String>,
}

#[derive(Template)]
#[template(path = "filter.html")]
struct FilterForm {
    is_open: bool,
    fields: Vec<Field>,
    /// The columns by which the list can be sorted.
    sorts: Vec<Choice>,
    oldest_first: bool,
    csv: String,
    report: &'static str,
}

struct Field {
    name: &'static str,
    label: String,
    value: String,
    /// Empty if the value is free text.
    choices: Vec<Choice>,
    /// Whether a list without this filter shows only some rows, so that nobody can choose all.
    has_default: bool,
}

struct Choice {
    value: &'static str,
    words: String,
    is_chosen: bool,
}

impl Choice {
    fn new(value: &'static str, chosen: &str) -> Self {
        Self { value, words: words(value), is_chosen: value == chosen }
    }
}

fn parameter<'a>(parameters: &'a [(String, String)], name: &str) -> Option<&'a str> {
    parameters.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

impl Field {
    fn new(column: &Column, endpoint: &Endpoint, parameters: &[(String, String)]) -> Self {
        let default = endpoint.default.filter(|(name, _)| *name == column.name);
        let value = parameter(parameters, column.name).or(default.map(|(_, value)| value));
        let value = value.unwrap_or_default().to_owned();
        let allowed: &'static [&'static str] =
            if let Kind::OneOf(allowed) = column.kind { allowed } else { &[] };
        let choices = allowed.iter().copied().map(|choice| Choice::new(choice, &value)).collect();
        let name = column.name;
        let label = words(column.name);
        Self { name, label, choices, value, has_default: default.is_some() }
    }
}

/// Finds the API's route for a report.
pub(super) fn endpoint(report: &'static Report) -> Result<&'static Endpoint, Failure> {
    let endpoint =
        ENDPOINTS.iter().find(|endpoint| endpoint.report.name == report.name && !endpoint.newest);
    endpoint.ok_or_else(|| Failure::NotFound { what: "report", id: report.name.to_owned() })
}

impl PageContext {
    /// Reads the rows of a report that the page's URL asks for.
    pub(super) async fn list(&self, report: &'static Report) -> Result<Listing, Problem> {
        let endpoint = endpoint(report)?;
        let parameters: Vec<(String, String)> = self.query()?;
        // A form also sends the fields that are empty.
        let parameters: Vec<_> =
            parameters.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        let (filter, mut paging) = read_query(endpoint, &parameters)?;
        let oldest_first = paging.newest_first == Some(false);
        paging.newest_first = Some(!oldest_first);
        paging.limit = Some(ROWS_PER_PAGE);
        let page = paging.page()?;
        let sort = filter.sort.clone();
        let (rows, next) = self.application.rows(&self.caller, report, filter, page).await?;
        let next = next.map(|after| Next::new(after, &rows, sort.as_ref()));
        let kept_query = kept_parameters(self.uri.query().unwrap_or_default());
        let is_narrowed = parameters.iter().any(|(name, _)| name != "newest_first");
        let sorted_by = parameter(&parameters, "sort").unwrap_or_default();
        let form = FilterForm {
            is_open: is_narrowed,
            fields: endpoint
                .filters()
                .map(|column| Field::new(column, endpoint, &parameters))
                .collect(),
            sorts: endpoint.sortable().map(|column| Choice::new(column.name, sorted_by)).collect(),
            oldest_first,
            csv: format!("{}?{kept_query}", endpoint.path),
            report: report.name,
        };
        Ok(Listing {
            rows,
            filter: markup(&form),
            is_narrowed,
            next: next.map(|next| format!("{}?{kept_query}{}", self.uri.path(), next.query())),
        })
    }

    /// Reads the newest rows of a report.
    pub(super) async fn newest(
        &self,
        report: &'static Report,
        filter: Filter,
        limit: u32,
    ) -> Result<Vec<Row>, Failure> {
        let range = RowRange::newest(limit);
        let (rows, _next) = self.application.rows(&self.caller, report, filter, range).await?;
        Ok(rows)
    }
}

/// The parameters of a query that aren't empty, without those that say where the page begins. Each ends with `&`.
fn kept_parameters(query: &str) -> String {
    let parameters = query.split('&').filter(|parameter| {
        let (name, value) = parameter.split_once('=').unwrap_or_default();
        !["after", "after_value"].contains(&name) && !value.is_empty()
    });
    parameters.flat_map(|parameter| [parameter, "&"]).collect()
}

#[cfg(test)]
mod tests {
    use strongroom_projections::{PROPOSALS, TRANSFERS};

    use super::*;

    #[test]
    fn links_keep_the_filters_and_not_the_place() {
        assert_eq!(
            kept_parameters("state=approved&client=&after=7&after_value=Abc&newest_first=false"),
            "state=approved&newest_first=false&"
        );
        assert_eq!(kept_parameters(""), "");
    }

    #[test]
    fn a_filter_shows_what_was_chosen_as_text() {
        let parameters = [
            ("state".to_owned(), "confirmed".to_owned()),
            ("destination".to_owned(), "\"><script>".to_owned()),
        ];
        let endpoint = endpoint(&TRANSFERS).unwrap();
        let fields = endpoint.filters().map(|column| Field::new(column, endpoint, &parameters));
        let form = FilterForm {
            is_open: true,
            fields: fields.collect(),
            sorts: vec![Choice::new("amount", "amount")],
            oldest_first: false,
            csv: "/api/v1/transactions?".to_owned(),
            report: "transfers",
        };
        let form = markup(&form).0;
        assert!(form.contains("value=\"confirmed\" selected>Confirmed"), "{form}");
        assert!(form.contains("value=\"&quot;&gt;&lt;script&gt;\""), "{form}");
        assert!(form.contains("value=\"amount\" selected>Amount"), "{form}");
    }

    #[test]
    fn a_filter_that_applies_by_default_is_shown_as_chosen() {
        let endpoint = endpoint(&PROPOSALS).unwrap();
        let state = endpoint.filters().find(|column| column.name == "state").unwrap();
        let chosen = |parameters: &[(String, String)]| {
            let field = Field::new(state, endpoint, parameters);
            assert!(field.has_default);
            field.choices.iter().find(|choice| choice.is_chosen).map(|choice| choice.value)
        };
        assert_eq!(chosen(&[]), Some("open"));
        assert_eq!(chosen(&[("state".to_owned(), "vetoed".to_owned())]), Some("vetoed"));
    }
}
