//! List pages: queries projections as the API does, and renders the form for the filters that a
//! page declares.

use std::{collections::BTreeSet, fmt::Display};

use askama::Template;
use serde::de::DeserializeOwned;
use strongroom_api::{
    failure::ApiError,
    op::Op,
    projections::{ENDPOINTS, Endpoint},
    rest::{Problem, encoded, read_query},
};
use strongroom_api_types::queries;
use strongroom_domain::{Asset, Date, Event, Network, Timestamp, policy::Label};
use strongroom_projections::{
    ClientRow, DestinationRow, EntryRow, Filter, Kind, Page as RowRange, Projection, Row,
    TransferRow, TypedRow, WalletRow,
};

use crate::{
    escape::{Markup, markup},
    format::{MONTHS, asset_name, short_id, words},
    frame::PageContext,
};

const ROWS_PER_PAGE: u32 = 50;
/// The page's parameter that stands for the API's `since` and `until`.
const PERIOD: &str = "period";
/// The page's values of `sort` that stand for the API's `order`.
const NEWEST: &str = "newest";
const OLDEST: &str = "oldest";
/// The most clients or wallets that are offered by name. Users find older ones by searching.
const MAX_NAMES: u32 = 500;

/// A field of the filter form above a list. The projection must support its parameter.
#[derive(Clone, Copy)]
pub(super) enum ListFilter {
    /// The search parameter `q`, with its placeholder text.
    Search(&'static str),
    /// A parameter, with its values and their labels. The first value is the default. For `sort`,
    /// the values are `newest`, `oldest`, `value` or a sortable column.
    Choice(&'static str, &'static [(&'static str, &'static str)]),
    /// A filterable column: a choice among the projection's values for it, or free text.
    Column(&'static str),
    /// Like [`Self::Column`], with this label for the choice of any value.
    ColumnOrAll(&'static str, &'static str),
    /// Like [`Self::Column`], but one value is always selected, and this is the default.
    ColumnWithDefault(&'static str, &'static str),
    /// The parameter `asset`, chosen by name.
    Asset,
    /// A number of recent days or a month, which is translated to `since` and `until`.
    Period,
    /// The parameter `actor` of the audit log, chosen by name.
    Actor,
    /// The parameter `kind` of the audit log.
    EventType,
}

impl ListFilter {
    /// The standard sort orders.
    pub(super) const ORDER: Self = Self::Choice(
        queries::SORT,
        &[
            (NEWEST, "Newest first"),
            (OLDEST, "Oldest first"),
            (TransferRow::value.name, "Largest first"),
        ],
    );
}

/// A page of a projection.
pub(super) struct Listing<R> {
    pub(super) rows: Vec<R>,
    /// The form with the filters, the order, and the link to the CSV file.
    pub(super) filter: Markup,
    /// Whether the user has set a filter or an order, or isn't on the first page.
    pub(super) is_narrowed: bool,
    /// The link to the next page, for `next-page.html`.
    pub(super) next: Option<String>,
}

#[derive(Template)]
#[template(path = "filter.html")]
struct FilterForm<'a> {
    fields: Vec<Field>,
    /// The filters in the URL that have no field of their own.
    hidden: Vec<(String, String)>,
    is_narrowed: bool,
    path: &'a str,
    csv: String,
    projection: &'static str,
}

struct Field {
    name: &'static str,
    label: String,
    value: String,
    /// Empty if the value is free text.
    choices: Vec<Choice>,
}

/// An option of a `select`.
pub(super) struct Choice {
    pub(super) value: String,
    pub(super) words: String,
}

impl Choice {
    pub(super) fn asset(asset: Asset) -> Self {
        Self { value: asset.to_string(), words: asset_name(asset) }
    }

    pub(super) fn new(value: &str, words: &str) -> Self {
        Self { value: value.to_owned(), words: words.to_owned() }
    }
}

impl Field {
    /// Creates a field with the value from the URL, even if that isn't among the choices, so that
    /// the form never hides an active filter.
    fn new(name: &'static str, mut choices: Vec<Choice>, parameters: &[(String, String)]) -> Self {
        let first = choices.first().map(|choice| choice.value.as_str());
        let value = parameter(parameters, name).or(first).unwrap_or_default().to_owned();
        if !choices.is_empty() && choices.iter().all(|choice| choice.value != value) {
            choices.push(Choice::new(&value, &value));
        }
        Self { name, label: words(name), value, choices }
    }
}

/// A client or a wallet that users choose by name.
#[derive(Clone)]
pub(super) struct Named {
    pub(super) id: String,
    /// The label, which may be empty and need not be unique.
    pub(super) label: String,
    /// The label, followed by the end of the ID.
    pub(super) name: String,
}

impl Named {
    fn new(id: impl Display, label: Option<&Label>) -> Self {
        let id = id.to_string();
        let label = label.map_or("", Label::as_str).to_owned();
        let name = format!("{label} …{}", short_id(&id)).trim_start().to_owned();
        Self { id, label, name }
    }
}

impl From<ClientRow> for Named {
    fn from(row: ClientRow) -> Self {
        Self::new(row.client, row.label.as_ref())
    }
}

impl From<WalletRow> for Named {
    fn from(row: WalletRow) -> Self {
        Self::new(row.wallet, row.label.as_ref())
    }
}

#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<datalist id="{{ id }}">{% for named in names %}<option value="{{ named.name }}" data-name="{{ named.label }}" data-id="{{ named.id }}"></option>{% endfor %}</datalist>"#
)]
struct NameList<'a> {
    id: &'a str,
    names: &'a [Named],
}

/// Renders the options of an `<input list="id">`. The page's script submits the ID of the chosen
/// name.
pub(super) fn datalist(id: &str, names: &[Named]) -> Markup {
    markup(&NameList { id, names })
}

fn parameter<'a>(parameters: &'a [(String, String)], name: &str) -> Option<&'a str> {
    parameters.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
}

/// Finds the API's route for a projection.
pub(super) fn endpoint(projection: &'static Projection) -> Result<&'static Endpoint, ApiError> {
    let endpoint = ENDPOINTS
        .iter()
        .find(|endpoint| endpoint.projection.name == projection.name && !endpoint.newest);
    endpoint
        .ok_or_else(|| ApiError::NotFound { what: "projection", id: projection.name.to_owned() })
}

/// Converts rows from the API to their struct.
pub(super) fn parse_rows<R: TypedRow>(rows: Vec<Row>) -> Result<Vec<R>, ApiError> {
    Ok(rows.into_iter().map(R::from_row).collect::<Result<_, _>>()?)
}

impl PageContext {
    /// Reads the page of a projection that the URL selects. The URL may also use the API's other
    /// parameters.
    pub(super) async fn list<R: TypedRow>(
        &self,
        filters: &[ListFilter],
    ) -> Result<Listing<R>, Problem> {
        let Listing { rows, filter, is_narrowed, next } =
            self.list_rows(R::PROJECTION, filters).await?;
        Ok(Listing { rows: parse_rows(rows)?, filter, is_narrowed, next })
    }

    /// Reads the row with this key.
    pub(super) async fn row<R: TypedRow>(&self, key: impl Display) -> Result<R, ApiError> {
        Ok(self.application.row(&self.caller, R::PROJECTION, key).await?.parse()?)
    }

    /// Reads the row of type `R` with this key, and its details.
    pub(super) async fn details<R: TypedRow, D: DeserializeOwned>(
        &self,
        key: impl Display,
    ) -> Result<D, ApiError> {
        let details = endpoint(R::PROJECTION)?.details;
        let item =
            self.application.item(&self.caller, R::PROJECTION, details, key.to_string()).await?;
        serde_json::from_value(item).map_err(|error| ApiError::Corrupt(error.to_string()))
    }

    /// Reads the newest rows of a projection, or none if the user may not list it.
    pub(super) async fn readable<R: TypedRow>(
        &self,
        filter: Filter,
        limit: u32,
    ) -> Result<Vec<R>, ApiError> {
        if !self.may(endpoint(R::PROJECTION)?.action) {
            return Ok(Vec::new());
        }
        self.newest(filter, limit).await
    }

    /// Reads the newest rows of a projection, without checking the permission to list it.
    pub(super) async fn newest<R: TypedRow>(
        &self,
        filter: Filter,
        limit: u32,
    ) -> Result<Vec<R>, ApiError> {
        Ok(self.rows(filter, RowRange::newest(limit)).await?.0)
    }

    /// Reads a range of rows, without checking the permission to list them. If there are more, also
    /// returns the row after which they begin.
    pub(super) async fn rows<R: TypedRow>(
        &self,
        filter: Filter,
        range: RowRange,
    ) -> Result<(Vec<R>, Option<u64>), ApiError> {
        let (rows, next) =
            self.application.rows(&self.caller, R::PROJECTION, filter, range).await?;
        Ok((parse_rows(rows)?, next))
    }

    /// Reads the names of clients or wallets, sorted. Empty if the user may not read them.
    pub(super) async fn named<R: TypedRow + Into<Named>>(&self) -> Result<Vec<Named>, ApiError> {
        self.named_where::<R>(Filter::default()).await
    }

    /// Reads the names of the rows that match a filter.
    pub(super) async fn named_where<R: TypedRow + Into<Named>>(
        &self,
        filter: Filter,
    ) -> Result<Vec<Named>, ApiError> {
        let rows: Vec<R> = self.readable(filter, MAX_NAMES).await?;
        let mut choices: Vec<Named> = rows.into_iter().map(R::into).collect();
        choices.sort_by_cached_key(|choice| choice.name.to_lowercase());
        Ok(choices)
    }

    /// The part of [`Self::list`] that needn't be compiled for each row type.
    async fn list_rows(
        &self,
        projection: &'static Projection,
        filters: &[ListFilter],
    ) -> Result<Listing<Row>, Problem> {
        let endpoint = endpoint(projection)?;
        let mut parameters: Vec<(String, String)> = self.query()?;
        // Forms also submit their empty fields.
        parameters.retain(|(_, value)| !value.is_empty());
        let fields: Vec<_> =
            filters.iter().map(|filter| self.field(*filter, endpoint, &parameters)).collect();
        let is_narrowed = !parameters.is_empty();
        // A field's first choice applies without being in the URL.
        let (place, mut hidden): (Vec<_>, Vec<_>) =
            parameters.into_iter().partition(|(name, _)| name == queries::CURSOR);
        hidden.retain(|(name, _)| fields.iter().all(|field| field.name != name));
        let filled = fields.iter().filter(|field| !field.value.is_empty());
        let chosen = filled.map(|field| (field.name.to_owned(), field.value.clone()));
        let chosen: Vec<_> = chosen.chain(hidden.iter().cloned()).collect();
        // The export has the same rows as the list, from the first page on.
        let mut request = api_parameters(&chosen, self.now)?;
        // Pages use column names, while the API uses its own field names.
        for (name, value) in &mut request {
            let column = if name == queries::SORT { value } else { name };
            *column = endpoint.parameter_name(column).to_owned();
        }
        let csv = format!("{}?{}", endpoint.path, query_text(&request));
        request.extend(place);
        let (filter, mut paging) = read_query(endpoint, &request)?;
        paging.limit = Some(ROWS_PER_PAGE);
        let page = paging.page()?;
        let sort = filter.sort.clone();
        let found = self.application.row_page(&self.caller, projection, filter, page).await?;
        let cursor = paging.cursor.advance(&found, sort.as_ref());
        let path = self.uri.path();
        let form =
            FilterForm { fields, hidden, is_narrowed, path, csv, projection: projection.name };
        let kept = query_text(&chosen);
        let separator = if kept.is_empty() { "" } else { "&" };
        let next = found.has_more.then(|| format!("{path}?{kept}{separator}cursor={cursor}"));
        Ok(Listing { rows: found.rows, filter: markup(&form), is_narrowed, next })
    }

    /// Renders the filter form for a page that reads its rows itself. `export` is the path that
    /// returns them as CSV, for the same parameters.
    pub(super) fn filter_form(
        &self,
        projection: &'static Projection,
        filters: &[ListFilter],
        export: &str,
    ) -> Result<Markup, ApiError> {
        let endpoint = endpoint(projection)?;
        let parameters: Vec<(String, String)> = self.query()?;
        let fields: Vec<_> =
            filters.iter().map(|filter| self.field(*filter, endpoint, &parameters)).collect();
        let filled = fields.iter().filter(|field| !field.value.is_empty());
        let chosen: Vec<_> =
            filled.map(|field| (field.name.to_owned(), field.value.clone())).collect();
        Ok(markup(&FilterForm {
            fields,
            hidden: Vec::new(),
            is_narrowed: !chosen.is_empty(),
            path: self.uri.path(),
            csv: format!("{export}?{}", query_text(&chosen)),
            projection: projection.name,
        }))
    }

    /// Returns everyone who can write log entries, including former users whose names are stored.
    fn actor_choices(&self) -> Vec<Choice> {
        let mut actors: BTreeSet<_> = self.names.keys().map(|id| format!("user:{id}")).collect();
        self.state(|state| {
            let Ok(governance) = state.governance.in_force() else { return };
            let users = governance.users.keys().chain(governance.service_accounts.keys());
            actors.extend(users.map(|id| format!("user:{id}")));
            actors.extend(state.signers.keys().map(|id| format!("signer:{id}")));
        });
        let mut choices: Vec<_> =
            actors.iter().map(|actor| Choice::new(actor, &self.actor(actor))).collect();
        choices.sort_by_cached_key(|choice| choice.words.to_lowercase());
        let fixed = [("", "Any actor"), ("worker", "Background jobs"), ("watcher", "Deposit scan")];
        fixed.into_iter().map(|(value, words)| Choice::new(value, words)).chain(choices).collect()
    }

    fn field(
        &self,
        filter: ListFilter,
        endpoint: &Endpoint,
        parameters: &[(String, String)],
    ) -> Field {
        let (name, choices) = match filter {
            ListFilter::Search(hint) => {
                let field = Field::new(queries::SEARCH, Vec::new(), parameters);
                return Field { label: hint.to_owned(), ..field };
            }
            ListFilter::Choice(name, choices) => {
                (name, choices.iter().map(|(value, words)| Choice::new(value, words)).collect())
            }
            ListFilter::Column(name) => {
                let any = Choice::new("", &format!("Any {}", name.replace('_', " ")));
                (name, column_choices(endpoint, name, any))
            }
            ListFilter::ColumnOrAll(name, all) => {
                (name, column_choices(endpoint, name, Choice::new("", all)))
            }
            ListFilter::ColumnWithDefault(name, value) => {
                (name, column_choices(endpoint, name, Choice::new(value, &words(value))))
            }
            ListFilter::Asset => (TransferRow::asset.name, self.asset_choices()),
            ListFilter::Period => (PERIOD, period_choices(self.now)),
            ListFilter::Actor => (EntryRow::actor.name, self.actor_choices()),
            ListFilter::EventType => (EntryRow::kind.name, event_type_choices()),
        };
        Field::new(name, choices, parameters)
    }

    /// Returns the native assets of the networks that have wallets, and the admitted tokens.
    fn asset_choices(&self) -> Vec<Choice> {
        let mut assets = if self.may(Op::ReadWallets) {
            self.native_assets()
        } else {
            self.networks().into_iter().map(Network::native_asset).collect()
        };
        assets.extend(self.tokens.0.keys());
        let choices = assets.into_iter().map(Choice::asset);
        [Choice::new("", "All assets")].into_iter().chain(choices).collect()
    }

    /// Returns the networks that the policy admits.
    pub(super) fn networks(&self) -> Vec<Network> {
        self.policy(|policy| Some(policy.confirmations.keys().copied().collect()))
            .unwrap_or_default()
    }

    /// Returns the native assets of the networks that have a wallet. Empty if the user may not read
    /// wallets.
    pub(super) fn native_assets(&self) -> BTreeSet<Asset> {
        if !self.may(Op::ReadWallets) {
            return BTreeSet::new();
        }
        self.state(|state| {
            let active_wallets = state.wallets.values().filter_map(|wallet| wallet.active().ok());
            active_wallets.map(|active_wallet| active_wallet.network.native_asset()).collect()
        })
    }

    /// Returns the time of the log's first entry. If the projections lag or hide it from the user,
    /// returns the epoch, so that pages don't shorten their periods.
    pub(super) async fn log_start(&self) -> Result<Timestamp, ApiError> {
        if self.behind.is_some() {
            return Ok(Timestamp::EPOCH);
        }
        let (rows, _next) = self.rows::<EntryRow>(Filter::default(), RowRange::oldest(1)).await?;
        let Some(first) = rows.first() else { return Ok(Timestamp::EPOCH) };
        // The clock may have been set back since.
        Ok(first.time.min(self.now))
    }
}

/// Returns the choices for a column, beginning with `first`, which is the default.
fn column_choices(endpoint: &Endpoint, name: &str, first: Choice) -> Vec<Choice> {
    let column = endpoint.filters().find(|column| column.name == name);
    let Some(Kind::OneOf(values)) = column.map(|column| &column.kind) else { return Vec::new() };

    let others = values.iter().filter(|value| **value != first.value);
    let mut choices: Vec<_> = others.map(|value| Choice::new(value, &words(value))).collect();
    choices.insert(0, first);
    choices
}

fn event_type_choices() -> Vec<Choice> {
    let kinds: BTreeSet<_> = Event::KINDS.iter().copied().flatten().collect();
    let choices = kinds.into_iter().map(|kind| Choice::new(kind, &words(&kind.replace('.', " "))));
    [Choice::new("", "Any event")].into_iter().chain(choices).collect()
}

/// Returns the choices for a period: recent days, and the last twelve months.
fn period_choices(now: Timestamp) -> Vec<Choice> {
    let days = [("", "Any time"), ("1", "Today"), ("7", "Last 7 days"), ("30", "Last 30 days")];
    let mut choices = Vec::from(days.map(|(value, words)| Choice::new(value, words)));
    let today = now.to_string();
    let this_year: u32 = today.get(..4).and_then(|year| year.parse().ok()).unwrap_or_default();
    let months = [this_year, this_year.saturating_sub(1)].into_iter().flat_map(|year| {
        MONTHS.into_iter().zip(1..13_u32).rev().map(move |(name, month)| Choice {
            value: format!("{year}-{month:02}"),
            words: format!("{name} {year}"),
        })
    });
    choices.extend(months.filter(|month| month.value <= today).take(12));
    choices
}

/// Returns the first and last day of a period, which is a month (`2026-11`) or a number of days up
/// to today.
pub(super) fn period_bounds(period: &str, now: Timestamp) -> Result<(Date, Date), ApiError> {
    parse_period(period, now).ok_or_else(|| {
        ApiError::Malformed(format!(
            "period can't be `{period}`: use days, or a month like 2026-11"
        ))
    })
}

fn parse_period(period: &str, now: Timestamp) -> Option<(Date, Date)> {
    if let Ok(days) = period.parse::<u64>() {
        let today = Date::from_timestamp(now);
        return Some((today.minus(days.checked_sub(1)?), today));
    }
    let first_day = |month: &str| format!("{month}-01").parse::<Date>().ok();
    let since = first_day(period)?;
    // 31 days after the first of a month is always in the next month.
    let next_month = first_day(since.plus(31).to_string().get(..7)?)?;
    Some((since, next_month.minus(1)))
}

/// Translates the form's values into API parameters.
fn api_parameters(
    chosen: &[(String, String)],
    now: Timestamp,
) -> Result<Vec<(String, String)>, ApiError> {
    let mut parameters = Vec::new();
    for (name, value) in chosen {
        if name == PERIOD {
            let (since, until) = period_bounds(value, now)?;
            parameters.push((queries::SINCE.to_owned(), since.to_string()));
            parameters.push((queries::UNTIL.to_owned(), until.to_string()));
        } else if name != queries::SORT || ![NEWEST, OLDEST].contains(&value.as_str()) {
            parameters.push((name.clone(), value.clone()));
        }
    }
    if parameter(chosen, queries::ORDER).is_none() {
        // Names sort from A to Z. Everything else starts with the newest or largest.
        let is_ascending = parameter(chosen, queries::SORT)
            .is_some_and(|sort| sort == OLDEST || sort == DestinationRow::label.name);
        let order = if is_ascending { "asc" } else { "desc" };
        parameters.push((queries::ORDER.to_owned(), order.to_owned()));
    }
    Ok(parameters)
}

pub(super) fn query_text(parameters: &[(String, String)]) -> String {
    let pairs =
        parameters.iter().map(|(name, value)| format!("{}={}", encoded(name), encoded(value)));
    pairs.collect::<Vec<_>>().join("&")
}

#[cfg(test)]
mod tests {
    use strongroom_projections::{PROPOSALS, TRANSFERS};

    use super::*;

    fn parameters(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn periods_and_orders_become_parameters_of_the_api() {
        let now = "2026-11-26T03:12:07.000000Z".parse().unwrap();
        let query = |name, value| {
            let translated = api_parameters(&parameters(&[(name, value)]), now);
            translated.ok().map(|query| query_text(&query))
        };
        for (name, value, expected) in [
            ("period", "1", "since=2026-11-26&until=2026-11-26&order=desc"),
            ("period", "2026-02", "since=2026-02-01&until=2026-02-28&order=desc"),
            ("period", "2025-12", "since=2025-12-01&until=2025-12-31&order=desc"),
            ("sort", "oldest", "order=asc"),
            ("sort", "value", "sort=value&order=desc"),
            ("q", "a&b", "q=a%26b&order=desc"),
        ] {
            assert_eq!(query(name, value).as_deref(), Some(expected));
        }
        assert_eq!(query("period", "2026-13"), None);
        assert_eq!(period_choices(now)[4].words, "Nov 2026");
    }

    #[test]
    fn a_filter_shows_what_was_chosen_as_text() {
        let chosen = parameters(&[("state", "confirmed"), ("q", "\"><script>"), ("period", "3")]);
        let states =
            column_choices(endpoint(&TRANSFERS).unwrap(), "state", Choice::new("", "Any state"));
        let form = FilterForm {
            fields: vec![
                Field::new("state", states, &chosen),
                Field::new("q", Vec::new(), &chosen),
                Field::new("period", period_choices(Timestamp::EPOCH), &chosen),
            ],
            hidden: Vec::new(),
            is_narrowed: true,
            path: "/withdrawals",
            csv: "/api/v1/transactions?".to_owned(),
            projection: "transfers",
        };
        let form = markup(&form).0;
        assert!(form.contains("value=\"confirmed\" selected>Confirmed"), "{form}");
        assert!(form.contains("value=\"&quot;&gt;&lt;script&gt;\""), "{form}");
        assert!(form.contains("value=\"3\" selected>"), "{form}");
    }

    #[test]
    fn a_filter_that_applies_by_default_is_shown_as_chosen() {
        let states = || {
            column_choices(
                endpoint(&PROPOSALS).unwrap(),
                "state",
                Choice::new("pending", "Pending"),
            )
        };
        assert_eq!(Field::new("state", states(), &[]).value, "pending");
        let chosen = parameters(&[("state", "vetoed")]);
        assert_eq!(Field::new("state", states(), &chosen).value, "vetoed");
    }
}
